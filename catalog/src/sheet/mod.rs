//! Decodes a product catalog file (delimited text, JSON or XLSX) into a header and rows of cells.

pub(crate) mod delimited;
mod json;
mod xlsx;

use std::borrow::Cow;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

use crate::header::HEADER_CHARS_MAX;
use crate::options::{ParseOptions, SizeLimits};
use crate::report::{Error, ImportReport};
use crate::row::{Cell, CellKind, Row, Sheet};
use crate::{column_layout, message, text};

/// Excel's column limit.
const COLUMNS_MAX: usize = 16_384;
/// How many non-blank rows are searched for the header.
pub(crate) const HEADER_SEARCH_ROWS_MAX: usize = 100;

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

    let sheet = if bytes.starts_with(b"PK\x03\x04") {
        xlsx::read(bytes, options, report)?
    } else if bytes.starts_with(b"\xD0\xCF\x11\xE0") {
        return Err(Error::Unreadable(
            "this is an XLS or password-protected workbook; save it as XLSX without a password".into(),
        ));
    } else {
        let (text, encoding) = decode_text(bytes, options.encoding.as_deref())?;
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
    match sheet.rows.len() {
        0 => Err(Error::Empty),
        count if count <= limits.row_count_max => Ok(sheet),
        _ => Err(Error::TooLarge(limits)),
    }
}

/// Returns whether `c` is whitespace or an invisible character left behind by pasting or concatenating files.
pub(crate) fn is_padding(c: char) -> bool {
    c.is_whitespace() || matches!(c, '\u{feff}' | '\u{200b}' | '\u{1a}')
}

/// Collects cells in row order and enforces the size limits.
struct SheetBuilder {
    limits: SizeLimits,
    rows: Vec<Row>,
    cell_count: usize,
    byte_count: usize,
}

impl SheetBuilder {
    fn new(limits: SizeLimits) -> SheetBuilder {
        SheetBuilder { limits, rows: Vec::new(), cell_count: 0, byte_count: 0 }
    }

    fn get_or_add_row(&mut self, number: usize) -> Result<&mut Row, Error> {
        if self.rows.last().is_none_or(|row| row.number != number) {
            self.rows.push(Row { number, ..Row::default() });
        }
        let fits = self.rows.len() <= self.limits.row_count_max + HEADER_SEARCH_ROWS_MAX;
        self.rows.last_mut().filter(|_| fits).ok_or(Error::TooLarge(self.limits))
    }

    fn push_cell(&mut self, row: usize, column: usize, kind: CellKind, text: &str) -> Result<(), Error> {
        self.byte_count += text.len();
        let text = text.trim_matches(is_padding);
        if self.byte_count > self.limits.expanded_bytes_max || self.cell_count >= self.limits.cell_count_max {
            return Err(Error::TooLarge(self.limits));
        }
        if !text.is_empty() || kind != CellKind::Text {
            self.cell_count += 1;
            self.get_or_add_row(row)?.cells.push(Cell { column, kind, text: text::to_nfc(text).into() });
        }
        Ok(())
    }

    /// Takes the collected rows as a sheet. It drops the rows above the header and any repetitions of the
    /// header. If there is no header, returns the first of the widest rows, which is likely to be one.
    fn take_sheet(&mut self, options: &ParseOptions) -> Result<Sheet, Row> {
        let mut rows = std::mem::take(&mut self.rows);
        let is_header = |row: &Row| {
            row.cells.len() <= COLUMNS_MAX && column_layout::detect_layout(row, options).is_some()
        };
        let Some(position) = rows.iter().take(HEADER_SEARCH_ROWS_MAX).position(is_header) else {
            rows.truncate(HEADER_SEARCH_ROWS_MAX);
            return Err(widest(rows));
        };
        // A title row, such as `ID, 7, Location, Berlin`, can resemble a header.
        let mut later_rows = rows.iter().take(HEADER_SEARCH_ROWS_MAX).skip(position);
        let basic = later_rows.position(|row| column_layout::is_basic_header_row(row) && is_header(row));
        let position = position + basic.unwrap_or(0);
        let header = rows.drain(..=position).next_back().unwrap_or_default();
        rows.retain(|row| {
            !row.cells.iter().map(|cell| &cell.text).eq(header.cells.iter().map(|cell| &cell.text))
        });
        Ok(Sheet { header, rows, is_json: false })
    }
}

fn widest(rows: Vec<Row>) -> Row {
    rows.into_iter().rev().max_by_key(|row| row.cells.len()).unwrap_or_default()
}

/// Decodes `bytes` as text, and also returns the name of the encoding. A byte order mark decides the encoding
/// if there is one. Otherwise `encoding_label` names the encoding. Without either, the encoding is guessed.
pub(crate) fn decode_text<'a>(
    bytes: &'a [u8],
    encoding_label: Option<&str>,
) -> Result<(Cow<'a, str>, &'static str), Error> {
    let encoding = match encoding_label {
        Some(label) => Encoding::for_label(label.as_bytes()).ok_or_else(|| {
            Error::InvalidOption(
                format!("unknown encoding {label:?}; use a name such as windows-1252").into(),
            )
        })?,
        None => detect_encoding(bytes),
    };

    let (text, encoding, is_malformed) = encoding.decode(bytes);
    if is_malformed {
        let line =
            1 + text.chars().take_while(|&c| c != char::REPLACEMENT_CHARACTER).filter(|&c| c == '\n').count();
        let cause = format!("line {line} is not valid {}", encoding.name());
        return Err(Error::Unreadable(message::ENCODING.after(cause)));
    }
    if text.contains('\0') {
        return Err(Error::Unreadable(
            "the file is neither text nor XLSX; save it as CSV (UTF-8) or XLSX".into(),
        ));
    }
    Ok((text, encoding.name()))
}

fn detect_encoding(bytes: &[u8]) -> &'static Encoding {
    match bytes {
        [_, 0, ..] => return UTF_16LE,
        [0, _, ..] => return UTF_16BE,
        _ => {}
    }
    // Choose UTF-8 even if a few bytes are invalid, so that decoding reports the damage. A legacy code page
    // would accept the file and garble all its non-ASCII characters.
    let (valid_count, invalid_count) = bytes.utf8_chunks().fold((0, 0), |(valid, invalid), chunk| {
        (valid + chunk.valid().chars().filter(|c| !c.is_ascii()).count(), invalid + chunk.invalid().len())
    });
    if valid_count >= invalid_count {
        return UTF_8;
    }
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(bytes, true);
    detector.guess(None, Utf8Detection::Deny)
}
