//! Reads CSV separated by commas, semicolons, tabs or pipes.

use super::builder::{HEADER_SEARCH_ROWS_MAX, SheetBuilder, widest};
use crate::column_layout::detect_layout;
use crate::options::ParseOptions;
use crate::report::Error;
use crate::values::cell::{CellKind, Row, Sheet};

const SEPARATORS: [u8; 4] = *b",;\t|";
/// A parsed row takes memory for each cell, even an empty one. Spreadsheets have far fewer columns, but a wrong
/// separator also splits the text within cells.
const ROW_CELLS_MAX: usize = 1_000_000;
/// A line of a list has one entry, and perhaps the other columns of a customer record.
const LIST_LINE_BYTES_MAX: usize = 1 << 20;

/// Parses `text` with each separator in turn. Returns the first result that has the header row of a supported
/// product import file.
pub(super) fn read_sheet(text: &str, options: &ParseOptions) -> Result<Sheet, Error> {
    let mut likely_headers = Vec::new();
    let text = unify_line_breaks(text);
    for separator in SEPARATORS {
        check_cell_counts(text.as_bytes(), separator).map_err(|cause| Error::Unreadable(cause.into()))?;
        let (bytes, unclosed_quote_row) = normalize_csv(&text, separator);
        let sheet = match parse_with_separator(&bytes, separator, options)? {
            Ok(sheet) => sheet,
            Err(likely_header) => {
                likely_headers.push(likely_header);
                continue;
            }
        };
        return match unclosed_quote_row {
            None => Ok(sheet),
            Some(row) => Err(Error::Unreadable(format!(
                "row {row} has a quote that is not closed; close it, or export the file again if it was cut off"
            ).into())),
        };
    }
    Err(Error::no_header(&widest(likely_headers)))
}

/// Refuses a list whose rows would take too much memory to parse. It needs no decoding, so it is quick.
pub fn check_list_rows(bytes: &[u8]) -> Result<(), String> {
    if bytes.split(|byte| matches!(byte, b'\n' | b'\r')).any(|line| line.len() > LIST_LINE_BYTES_MAX) {
        return Err(format!(
            "a line is longer than {} MiB; put each entry on a line of its own",
            LIST_LINE_BYTES_MAX >> 20
        ));
    }
    SEPARATORS.into_iter().try_for_each(|separator| check_cell_counts(bytes, separator))
}

/// A row can span lines, because a quoted cell can.
fn check_cell_counts(bytes: &[u8], separator: u8) -> Result<(), String> {
    let mut state = ParserState::FieldStart;
    let mut cell_count = 1;
    // Without its zeros, UTF-16 has the punctuation of ASCII.
    for &byte in bytes.iter().filter(|&&byte| byte != 0) {
        let byte = if byte == b'\r' { b'\n' } else { byte };
        state = state.next(byte, separator);
        if state == ParserState::FieldStart && byte == b'\n' {
            cell_count = 1;
        } else if state == ParserState::FieldStart && byte == separator {
            cell_count += 1;
        }
        if cell_count > ROW_CELLS_MAX {
            return Err(format!(
                "a row has more than {ROW_CELLS_MAX} cells; put each entry on a line of its own"
            ));
        }
    }
    Ok(())
}

pub(crate) fn unify_line_breaks(text: &str) -> String {
    text.replace("\r\r\n", "\n").replace("\r\n", "\n").replace('\r', "\n")
}

/// Returns a CSV reader for `bytes`, which must come from [`normalize_csv`].
pub(crate) fn csv_reader(bytes: &[u8], separator: u8) -> csv::Reader<&[u8]> {
    csv::ReaderBuilder::new().delimiter(separator).has_headers(false).flexible(true).from_reader(bytes)
}

fn parse_with_separator(
    bytes: &[u8],
    separator: u8,
    options: &ParseOptions,
) -> Result<Result<Sheet, Row>, Error> {
    let mut builder = SheetBuilder::new(options.limits);
    let mut cell_counts_by_row = std::collections::HashMap::new();
    for (row_number, record) in (1..).zip(csv_reader(bytes, separator).into_records()) {
        let record = record.map_err(|error| Error::Unreadable(error.to_string().into()))?;
        for (column, text) in record.iter().enumerate() {
            builder.push_cell(row_number, column, CellKind::Text, text)?;
        }
        if builder.rows.len() > cell_counts_by_row.len() {
            cell_counts_by_row.insert(row_number, record.len());
            if cell_counts_by_row.len() == HEADER_SEARCH_ROWS_MAX
                && builder.rows.iter().all(|row| detect_layout(row, options).is_none())
            {
                break;
            }
        }
    }

    let mut sheet = match builder.take_sheet(options) {
        Ok(sheet) => sheet,
        no_header => return Ok(no_header),
    };

    let header_width = cell_counts_by_row[&sheet.header.number];
    // Some programs add a trailing separator to every row except the header. Others omit trailing empty
    // cells. Neither is an error.
    let are_all_rows_wider = sheet.rows.iter().all(|row| cell_counts_by_row[&row.number] > header_width);
    let narrow_row_count =
        sheet.rows.iter().filter(|row| cell_counts_by_row[&row.number] < header_width).count();
    let truncated_row =
        sheet.rows.last().map(|row| row.number).filter(|_| narrow_row_count == 1 && !bytes.ends_with(b"\n"));

    for row in &mut sheet.rows {
        let width = cell_counts_by_row[&row.number];
        let remedy = if width > header_width
            && (!are_all_rows_wider || row.cells.iter().any(|cell| cell.column >= header_width))
        {
            "put quotes around values that contain the separator"
        } else if width < header_width && truncated_row == Some(row.number) {
            "check whether the file was cut off"
        } else {
            continue;
        };
        row.parse_error =
            Some(format!("the row has {width} cells but the header has {header_width}; {remedy}"));
    }
    Ok(Ok(sheet))
}

/// Works around three limitations of the `csv` crate:
///
/// - It does not recognize an opening quote after spaces. The Vendure shop system uses such quotes.
/// - It skips empty lines, which shifts row numbers.
/// - It lets an unclosed quote consume the following rows.
///
/// Returns the fixed input and the number of the first row with an unclosed quote.
pub(crate) fn normalize_csv(text: &str, separator: u8) -> (Vec<u8>, Option<usize>) {
    let mut bytes = Vec::with_capacity(text.len());
    let mut state = ParserState::FieldStart;
    let mut row = 1;
    let mut is_field_multiline = false;
    let mut unclosed_quote_row = None;
    for byte in text.bytes() {
        let previous = state;
        state = previous.next(byte, separator);
        match (previous, state) {
            (_, ParserState::FieldStart) if byte == b'\n' => {
                bytes.push(b' ');
                row += 1;
            }
            (_, ParserState::FieldStart) if byte != separator => continue,
            (ParserState::AfterQuote, ParserState::Unquoted) if is_field_multiline && byte != b' ' => {
                unclosed_quote_row.get_or_insert(row);
            }
            _ => {}
        }
        is_field_multiline = state != ParserState::FieldStart && (is_field_multiline || byte == b'\n');
        bytes.push(byte);
    }
    (bytes, unclosed_quote_row.or((state == ParserState::Quoted).then_some(row)))
}

#[derive(Clone, Copy, PartialEq)]
enum ParserState {
    FieldStart,
    Unquoted,
    Quoted,
    AfterQuote,
}

impl ParserState {
    fn next(self, byte: u8, separator: u8) -> ParserState {
        match (self, byte) {
            (ParserState::Quoted, b'"') => ParserState::AfterQuote,
            (ParserState::Quoted, _) | (ParserState::FieldStart | ParserState::AfterQuote, b'"') => {
                ParserState::Quoted
            }
            (_, b'\n') | (ParserState::FieldStart, b' ' | b'\t') => ParserState::FieldStart,
            _ if byte == separator => ParserState::FieldStart,
            _ => ParserState::Unquoted,
        }
    }
}
