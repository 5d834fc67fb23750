//! The results of reading a product import file: its columns, errors and warnings.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::column_layout::{ColumnLayout, is_basic_header, plain_field};
use crate::options::SizeLimits;
use crate::values::cell::{Cell, Row};
use crate::values::header::HEADER_CHARS_MAX;
use crate::values::message::{self, Message};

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
    /// The text encoding; `None` for XLSX.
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
        // A merchant's own column can have the name of a field by chance.
        let is_optional = self.headers.contains_key(field)
            && !is_basic_header(&column)
            && !matches!(field, "sku" | "name" | "price" | "stock" | "group");
        let message = match message.code() {
            None if is_optional => message::IGNORE.about(&column, message.to_string()),
            _ => message,
        };
        self.invalid.push(RowError { row, column: Some(column), code: message.code(), message });
    }

    /// Rejects a row of a count. Names the product, because its old stock stays on sale.
    pub(crate) fn reject_count(&mut self, row: usize, product_id: &str, (field, message): FieldError) {
        self.reject(row, (field, message.with_effect(&format!("{product_id} is not counted"))));
    }
}

/// The name of an invalid field, and the message for it.
pub(crate) type FieldError = (&'static str, Message);
