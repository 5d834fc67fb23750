//! Rows of cells: the common representation of a product catalog file, whatever its format. Also recognizes what
//! spreadsheets do to a cell's text.

use crate::values::message::Message;
use crate::values::text;

/// The longest cell that is parsed as a name, an id, a number or a time. Valid ones are far shorter.
pub(crate) const SHORT_CELL_BYTES_MAX: usize = 8 << 10;
/// The texts that spreadsheets show for a failed formula. CSV has no cell types, so only the text reveals the
/// failure.
pub(crate) const FORMULA_ERRORS: [&str; 5] = ["#N/A", "#REF!", "#VALUE!", "#NAME?", "#DIV/0!"];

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

pub(crate) fn values<'a>(sheet: &'a Sheet, header: &'a Cell) -> impl Iterator<Item = &'a str> {
    sheet.rows.iter().filter_map(|row| Some(&*row.cell(header.column)?.text)).filter(|text| !text.is_empty())
}

/// Removes the leading `'` or the `="..."` that stops spreadsheets from reformatting a cell.
pub(crate) fn without_text_marker(text: &str) -> &str {
    text.strip_prefix('\'').or_else(|| text.strip_prefix("=\"")?.strip_suffix('"')).unwrap_or(text)
}

/// Returns whether a spreadsheet has written a long number in scientific notation, losing digits.
pub(crate) fn is_rounded_number(text: &str) -> bool {
    text.contains("E+") && text.replace(',', ".").parse::<f64>().is_ok()
}

pub(crate) fn check_cell(field: &str, cell: &Cell) -> Result<(), Message> {
    let bytes_max = match field {
        // Shops embed whole images or lists in these, and the import keeps only a part.
        "description" | "summary" | "image_url" | "variant_image" | "variants" => usize::MAX,
        // A JSON escape takes up to six bytes for one.
        "metadata" => 8 * engine::limits::METADATA_BYTES_MAX,
        _ => SHORT_CELL_BYTES_MAX,
    };
    if cell.text.len() > bytes_max {
        return Err(format!("is too long ({} bytes); shorten it", cell.text.len()).into());
    }
    if cell.kind == CellKind::Error || FORMULA_ERRORS.contains(&&*cell.text) {
        let text = text::abbreviate(&cell.text);
        return Err(
            format!("the formula has no result ({text}); fix or recalculate it and save the file").into()
        );
    }
    Ok(())
}
