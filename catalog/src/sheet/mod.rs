//! Decodes a product catalog file (delimited text, JSON or XLSX) into a header and rows of cells.

pub(crate) mod builder;
pub(crate) mod delimited;
mod json;
mod xlsx;

use std::borrow::Cow;
use std::collections::HashSet;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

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
