//! Decodes each supported file format into a header and rows of cells.

mod delimited;
mod json;
mod xlsx;

use crate::{EXPANDED_BYTES_MAX, Error, FILE_BYTES_MAX, Options, ROWS_MAX, Report, layout, text};

pub(crate) const CELLS_MAX: usize = 10_000_000;
/// Excel's limit.
const COLUMNS_MAX: usize = 16_384;
/// How many non-blank rows are searched for the header.
const HEADER_WITHIN: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Text,
    /// A typed number, whose decimal separator is always a point.
    Number,
    /// JSON `null`.
    Null,
    /// A formula that failed or has no stored result.
    Error,
}

#[derive(Debug)]
pub(crate) struct Cell {
    pub(crate) column: usize,
    pub(crate) kind: Kind,
    pub(crate) text: Box<str>,
}

#[derive(Debug, Default)]
pub(crate) struct Row {
    /// Counted from 1, including blank rows.
    pub(crate) number: usize,
    /// Only the filled cells, so that memory does not depend on a sheet's dimensions.
    pub(crate) cells: Vec<Cell>,
    /// Why the cells cannot be trusted.
    pub(crate) defect: Option<String>,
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
}

/// Detects the format from the content, because uploads and pipes have no reliable file name.
pub(crate) fn read(bytes: &[u8], options: &Options, report: &mut Report) -> Result<Sheet, Error> {
    if bytes.len() > FILE_BYTES_MAX {
        return Err(Error::TooLarge);
    }
    let sheet = if bytes.starts_with(b"PK\x03\x04") {
        xlsx::read(bytes, options.sheet.as_deref())?
    } else if bytes.starts_with(b"\xD0\xCF\x11\xE0") {
        return Err(Error::Unreadable(
            "this is an XLS or password-protected workbook; save it as XLSX without a password".to_owned(),
        ));
    } else {
        let (text, encoding) = text::decode(bytes, options.encoding.as_deref())?;
        report.encoding = Some(encoding);
        let mut lines = text.lines().map(|line| line.trim_start_matches(|c| is_padding(c) || c == '['));
        let first = lines.find(|line| !line.is_empty() && !line.starts_with(['#', '/', '`']));
        let is_json = first.is_some_and(|line| line.starts_with('{'));
        if is_json { json::read(&text)? } else { delimited::read(&text)? }
    };
    match sheet.rows.len() {
        0 => Err(Error::Empty),
        1..=ROWS_MAX => Ok(sheet),
        _ => Err(Error::TooLarge),
    }
}

/// Whitespace, and the invisible characters that pasting or concatenating files leaves behind.
fn is_padding(c: char) -> bool {
    c.is_whitespace() || matches!(c, '\u{feff}' | '\u{200b}' | '\u{1a}')
}

/// Collects cells in row order and enforces the size limits.
#[derive(Default)]
struct Builder {
    rows: Vec<Row>,
    cells: usize,
    bytes: usize,
}

impl Builder {
    fn row(&mut self, number: usize) -> Result<&mut Row, Error> {
        if self.rows.last().is_none_or(|row| row.number != number) {
            self.rows.push(Row { number, ..Row::default() });
        }
        let fits = self.rows.len() <= ROWS_MAX + HEADER_WITHIN;
        self.rows.last_mut().filter(|_| fits).ok_or(Error::TooLarge)
    }

    fn push(&mut self, row: usize, column: usize, kind: Kind, text: &str) -> Result<(), Error> {
        self.bytes += text.len();
        let text = text.trim_matches(is_padding);
        if self.bytes > EXPANDED_BYTES_MAX || self.cells >= CELLS_MAX {
            return Err(Error::TooLarge);
        }
        if !text.is_empty() || kind != Kind::Text {
            self.cells += 1;
            self.row(row)?.cells.push(Cell { column, kind, text: text::nfc(text).into() });
        }
        Ok(())
    }

    /// Takes the rows from the header on, without repeats of the header. `None` if there is no header.
    fn take_sheet(&mut self) -> Option<Sheet> {
        let mut rows = std::mem::take(&mut self.rows);
        let is_header = |row: &Row| row.cells.len() <= COLUMNS_MAX && layout::detect(row).is_some();
        let position = rows.iter().take(HEADER_WITHIN).position(is_header)?;
        let header = rows.drain(..=position).next_back()?;
        rows.retain(|row| {
            !row.cells.iter().map(|cell| &cell.text).eq(header.cells.iter().map(|cell| &cell.text))
        });
        Some(Sheet { header, rows })
    }
}
