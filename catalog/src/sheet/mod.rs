//! Decodes a product catalog file (delimited text, JSON or XLSX) into a header and rows of cells.

pub(crate) mod builder;
pub(crate) mod delimited;
mod json;
mod xlsx;

use std::collections::HashSet;

use crate::options::ParseOptions;
use crate::report::{Error, ImportReport};
use crate::sheet::builder::{COLUMNS_MAX, is_padding};
use crate::values::cell::{Cell, CellKind, Sheet};
use crate::values::header::HEADER_CHARS_MAX;
use crate::values::{message, text};

/// Decodes a file. The format is detected from the content, because uploads and pipes have no reliable file
/// name.
pub(crate) fn read_sheet(
    bytes: &[u8],
    options: &ParseOptions,
    report: &mut ImportReport,
) -> Result<Sheet, Error> {
    let limits = options.limits;
    if bytes.len() > limits.file_bytes_max {
        return Err(Error::TooLarge(limits));
    }

    let mut sheet = if bytes.starts_with(b"PK\x03\x04") {
        xlsx::read(bytes, options, report)?
    } else if bytes.starts_with(b"\xD0\xCF\x11\xE0") {
        return Err(Error::Unreadable(
            "this is an XLS or password-protected workbook; save it as XLSX without a password".into(),
        ));
    } else {
        let encoding = options.encoding.as_deref().map(text::parse_encoding).transpose();
        let encoding = encoding.map_err(|error| Error::InvalidOption(error.into()))?;
        let (text, encoding) = text::decode(bytes, encoding)
            .map_err(|error| Error::Unreadable(message::ENCODING.after(error.to_string())))?;
        report.encoding = Some(encoding);
        let mut lines = text.lines().map(|line| line.trim_start_matches(|c| is_padding(c) || c == '['));
        let first_line = lines.find(|line| !line.is_empty() && !line.starts_with(['#', '/', '`']));
        let is_json = first_line.is_some_and(|line| line.starts_with('{'));
        if is_json { json::read_sheet(&text, limits)? } else { delimited::read_sheet(&text, options)? }
    };

    if let Some(cell) = sheet.header.cells.iter().find(|cell| cell.text.chars().count() > HEADER_CHARS_MAX) {
        return Err(Error::Unreadable(
            format!(
                "the header {:?} has more than {HEADER_CHARS_MAX} characters; shorten it",
                text::abbreviate(&cell.text)
            )
            .into(),
        ));
    }
    name_unnamed_columns(&mut sheet);
    match sheet.rows.len() {
        0 => Err(Error::Empty),
        count if count <= limits.row_count_max => Ok(sheet),
        _ => Err(Error::TooLarge(limits)),
    }
}

/// Gives each filled column a header, so that it can be doubted, mapped and ignored like any other.
fn name_unnamed_columns(Sheet { header, rows, .. }: &mut Sheet) {
    let cells = rows.iter().filter(|row| row.parse_error.is_none()).flat_map(|row| &row.cells);
    let mut unnamed: HashSet<_> =
        cells.map(|cell| cell.column).filter(|&column| column < COLUMNS_MAX).collect();
    for cell in &header.cells {
        unnamed.remove(&cell.column);
    }

    for column in unnamed {
        let text = format!("unnamed column {}", column + 1).into();
        header.cells.push(Cell { column, kind: CellKind::Text, text });
    }
    header.cells.sort_by_key(|cell| cell.column);
}
