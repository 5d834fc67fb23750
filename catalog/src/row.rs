//! Rows of cells: the common representation of a product catalog file, whatever its format.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CellKind {
    Text,
    /// A cell that the file stores as a number. Its decimal separator is always a point.
    Number,
    /// A workbook's date without a time of day. Its text has the time 00:00:00.
    Date,
    /// JSON `null`.
    Null,
    /// A formula that failed or has no stored result.
    Error,
}

#[derive(Debug)]
pub(crate) struct Cell {
    pub(crate) column: usize,
    pub(crate) kind: CellKind,
    pub(crate) text: Box<str>,
}

#[derive(Debug, Default)]
pub(crate) struct Row {
    /// The row's position in the file, counted from 1 and including blank rows.
    pub(crate) number: usize,
    /// Only the filled cells, so that memory does not depend on a sheet's dimensions.
    pub(crate) cells: Vec<Cell>,
    /// The error message, if the row is malformed.
    pub(crate) parse_error: Option<String>,
}

impl Row {
    pub(crate) fn cell(&self, column: usize) -> Option<&Cell> {
        self.cells.iter().find(|cell| cell.column == column)
    }
}

#[derive(Debug)]
pub(crate) struct Sheet {
    pub(crate) header: Row,
    pub(crate) rows: Vec<Row>,
    pub(crate) is_json: bool,
}
