//! The results of reading a product import file: its errors and warnings, and the API requests that import
//! it.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;

use crate::product::FieldChange;
use crate::{ColumnLayout, SizeLimits};

/// Why a whole file was rejected.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "the file exceeds a limit ({} MiB, {} MiB when expanded, {} rows, {} filled cells); split it",
        .0.file_bytes_max >> 20, .0.expanded_bytes_max >> 20, .0.row_count_max, .0.cell_count_max
    )]
    TooLarge(SizeLimits),
    #[error(
        "no header row found; expected a Shopify, WooCommerce or Vendure export with English headers, or the columns sku, name, price and stock"
    )]
    NoHeader,
    #[error("the file has no product rows")]
    Empty,
    #[error("the columns {0:?} and {1:?} hold the same field; remove or rename one")]
    DuplicateColumn(String, String),
    /// The file is damaged or has an unsupported format.
    #[error("{0}")]
    Unreadable(String),
    /// An import option is invalid or missing.
    #[error("{0}")]
    InvalidOption(String),
}

/// Why a row is invalid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RowError {
    /// The row number shown in a spreadsheet, or the line number in a JSON Lines file.
    pub row: usize,
    /// The column's header, or the field's name if the file has no such column.
    pub column: Option<String>,
    /// The cause and the remedy.
    pub message: String,
}

/// The detected format of a file, its invalid rows and its warnings.
#[derive(Debug, Default, Serialize)]
pub struct ImportReport {
    pub layout: ColumnLayout,
    /// The detected text encoding; `None` for XLSX.
    pub encoding: Option<&'static str>,
    /// Columns that have values but are not imported.
    pub ignored_columns: Vec<String>,
    /// One entry per invalid row, in row order.
    pub invalid: Vec<RowError>,
    /// Each warning with the rows it applies to.
    pub warnings: BTreeMap<&'static str, Vec<usize>>,
    /// The file's header for each product field.
    #[serde(skip)]
    pub(crate) headers: BTreeMap<&'static str, String>,
}

impl ImportReport {
    pub(crate) fn warn(&mut self, row: usize, message: &'static str) {
        self.warnings.entry(message).or_default().push(row);
    }

    pub(crate) fn reject(&mut self, row: usize, (field, message): FieldError) {
        let column = self.headers.get(field).map_or(field, String::as_str).to_owned();
        self.invalid.push(RowError { row, column: Some(column), message });
    }
}

/// The name of an invalid field, and the message for it.
pub(crate) type FieldError = (&'static str, String);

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
