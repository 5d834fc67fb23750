//! The results of reading a product import file: its errors and warnings, and the API requests that import
//! it.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;

use crate::column_layout::{ColumnLayout, plain_field};
use crate::header::HEADER_CHARS_MAX;
use crate::message::{self, Message};
use crate::options::SizeLimits;
use crate::plain_sheet::OptionalColumns;
use crate::product::FieldChange;
use crate::row::{Cell, Row};

/// The most columns that a report lists.
const LISTED_COLUMNS_MAX: usize = 500;

/// Why a whole file was rejected.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.message())]
pub enum Error {
    TooLarge(SizeLimits),
    Empty,
    /// The columns cannot be read until the user maps or ignores some.
    Columns(Message, Vec<Column>),
    /// The file is damaged or has an unsupported format.
    Unreadable(Message),
    /// An import option is invalid or missing.
    InvalidOption(Message),
}

impl Error {
    pub fn message(&self) -> Message {
        match self {
            Error::TooLarge(limits) => message::TOO_LARGE.after(format!(
                "the file exceeds a limit ({} MiB, {} MiB when expanded, {} rows, {} filled cells)",
                limits.file_bytes_max >> 20,
                limits.expanded_bytes_max >> 20,
                limits.row_count_max,
                limits.cell_count_max
            )),
            Error::Empty => "the file has no product rows".into(),
            Error::Columns(message, _) | Error::Unreadable(message) | Error::InvalidOption(message) => {
                message.clone()
            }
        }
    }

    /// Creates the error for a file whose headers are unknown. `likely_header` is the row that most resembles them.
    pub(crate) fn no_header(likely_header: &Row) -> Error {
        let cause = "no header row found; expected a shop's product export, or the columns sku, name, price and stock";
        let field = |cell: &Cell| plain_field(&cell.text).map(str::to_owned);
        Error::Columns(message::NAME_COLUMNS.after(cause), Column::list(likely_header, field, |_| false))
    }
}

/// How a column of the file is read.
#[derive(Debug, Serialize)]
pub struct Column {
    pub header: String,
    /// `None` if the column is not imported.
    pub field: Option<String>,
    /// Whether the import stops until this column is mapped or ignored.
    pub undecided: bool,
}

impl Column {
    pub(crate) fn list(
        header: &Row,
        field: impl Fn(&Cell) -> Option<String>,
        is_undecided: impl Fn(&Cell) -> bool,
    ) -> Vec<Column> {
        let cells = header.cells.iter().filter(|cell| cell.text.len() <= HEADER_CHARS_MAX);
        let column = |cell: &Cell| Column {
            header: cell.text.to_string(),
            field: field(cell),
            undecided: is_undecided(cell),
        };
        cells.take(LISTED_COLUMNS_MAX).map(column).collect()
    }
}

/// Why a row is invalid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RowError {
    /// The row number shown in a spreadsheet, or the line number in a JSON Lines file.
    pub row: usize,
    /// The column's header, or the field's name if the file has no such column.
    pub column: Option<String>,
    pub message: Message,
    /// [`Message::code`].
    pub code: Option<&'static str>,
}

/// The detected format of a file, its invalid rows and its warnings.
#[derive(Debug, Default, Serialize)]
pub struct ImportReport {
    pub layout: ColumnLayout,
    /// The detected text encoding; `None` for XLSX.
    pub encoding: Option<&'static str>,
    pub columns: Vec<Column>,
    /// Columns that have values but are not imported.
    pub ignored_columns: Vec<String>,
    /// One entry per invalid row, in row order.
    pub invalid: Vec<RowError>,
    /// Each warning with the rows it applies to.
    pub warnings: BTreeMap<Message, Vec<usize>>,
    /// Present for a count.
    #[serde(flatten)]
    pub coverage: Option<CountCoverage>,
    /// The file's header for each product field.
    #[serde(skip)]
    pub(crate) headers: BTreeMap<&'static str, String>,
    #[serde(skip)]
    pub(crate) optional_columns: OptionalColumns,
    /// The error for a new product without stock, if a column that is not read could have it.
    #[serde(skip)]
    pub(crate) stock_doubt: Option<Message>,
}

/// What a count and the cluster's products do not have in common.
#[derive(Debug, Serialize)]
pub struct CountCoverage {
    /// The number of skipped rows, whose products are unknown, archived or outside the chosen group.
    pub unknown_rows: usize,
    /// The ids of the products that keep their stock because the file does not list them.
    pub missing_products: Vec<String>,
}

impl ImportReport {
    pub(crate) fn warn(&mut self, row: usize, message: impl Into<Message>) {
        self.warnings.entry(message.into()).or_default().push(row);
    }

    pub(crate) fn reject(&mut self, row: usize, (field, message): FieldError) {
        let column = self.headers.get(field).map_or(field, String::as_str).to_owned();
        // A merchant's own column can have the name of such a field by chance.
        let is_optional = matches!(field, "on_sale" | "committed" | "unavailable" | "visibility" | "paused");
        let message = match message.code() {
            None if is_optional => message::IGNORE.about(&column, message.to_string()),
            _ => message,
        };
        self.invalid.push(RowError { row, column: Some(column), code: message.code(), message });
    }
}

/// The name of an invalid field, and the message for it.
pub(crate) type FieldError = (&'static str, Message);

/// The API requests that import a file's valid rows.
#[derive(Debug, Serialize)]
pub struct ImportPlan {
    /// Invalid rows and warnings.
    #[serde(flatten)]
    pub report: ImportReport,
    /// One entry per valid row. The entries are independent and may be executed in any order.
    pub products: Vec<PlannedProduct>,
}

/// The planned action for one row.
#[derive(Debug, Serialize)]
pub struct PlannedProduct {
    /// The row in the file.
    pub row: usize,
    pub id: String,
    pub sku: Option<String>,
    /// The requests to send.
    #[serde(flatten)]
    pub action: ImportAction,
}

/// The requests for one product.
#[derive(Debug, Serialize)]
#[serde(tag = "action", rename_all = "snake_case")]
pub enum ImportAction {
    /// The product is new.
    Create {
        /// The body of a `PUT` with `If-None-Match: *`.
        product: Value,
    },
    /// The product differs from the row.
    Update {
        /// Old and new values, for display.
        changes: Vec<FieldChange>,
        /// The product's revision when the import was planned. It is sent as `If-Match`.
        revision: u64,
        /// The body of a `PATCH`.
        patch: Option<Value>,
        /// The body of a stock adjustment, sent after the patch.
        adjustment: Option<Value>,
    },
    /// The product already matches the row.
    Unchanged,
}
