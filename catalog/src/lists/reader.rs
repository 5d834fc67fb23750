//! Reads a list with one item per line, or one column of a CSV file.

use std::collections::{BTreeSet, HashSet};

use engine::limits::ACCESS_ENTRIES_MAX;

use crate::options::FILE_BYTES_MAX;
use crate::sheet::builder::{HEADER_SEARCH_ROWS_MAX, is_padding};
use crate::sheet::delimited;
use crate::values::cell::{FORMULA_ERRORS, is_rounded_number, without_text_marker};
use crate::values::header::normalize_header;
use crate::values::text;

/// What a list contains.
pub struct ListKind {
    /// An item in messages, such as "buyer id".
    pub(crate) noun: &'static str,
    /// The header that messages suggest.
    pub(crate) column: &'static str,
    pub(crate) headers: &'static [&'static str],
    pub(crate) single_column_headers: &'static [&'static str],
    /// Finds the header among the first rows, if none has one of the above.
    pub(crate) guess_header: fn(&mut dyn Iterator<Item = Row>) -> Option<Header>,
    pub(crate) parse: fn(&str) -> Result<String, String>,
}

/// Why a file was rejected.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("the file has more than {} MiB or {ACCESS_ENTRIES_MAX} entries; split it", FILE_BYTES_MAX >> 20)]
    TooLarge,
    #[error("the file is not a list or a CSV file; save it as CSV (UTF-8)")]
    UnknownFormat,
    #[error("the file has no {0}s")]
    Empty(&'static str),
    #[error("no header row has the column {0:?}; check --column")]
    NoColumn(String),
    /// The row's number as a spreadsheet shows it, and a message with the cause and the remedy.
    #[error("row {0}: {1}")]
    InvalidRow(usize, String),
}

/// The items of a file, and what else it has.
pub(crate) struct List {
    pub(crate) items: Vec<String>,
    pub(crate) header: Option<Header>,
    /// The titles and headers that stand alone in their rows, as an item would.
    pub(crate) skipped_cells: BTreeSet<String>,
    /// The columns with a value below the header.
    pub(crate) filled_columns: BTreeSet<usize>,
}

pub(crate) fn read_list(text: &str, kind: &ListKind, column_name: Option<&str>) -> Result<List, Error> {
    if text.len() > FILE_BYTES_MAX {
        return Err(Error::TooLarge);
    }
    // Reject JSON explicitly. Otherwise a line with only a bracket would be accepted as a buyer id.
    if text.trim_start().starts_with(['[', '{']) {
        return Err(Error::UnknownFormat);
    }

    let text = delimited::unify_line_breaks(text);
    let (separator, header) = detect_layout(&text, kind, column_name);
    let (bytes, unclosed_row) = delimited::normalize_csv(&text, separator);
    if let Some(row) = unclosed_row {
        return Err(Error::InvalidRow(row, "a quote is not closed; close it".to_owned()));
    }
    if let (Some(column), None) = (column_name, &header) {
        return Err(Error::NoColumn(column.to_owned()));
    }

    let mut ids = Vec::new();
    let mut skipped_cells = BTreeSet::new();
    let mut filled_columns = BTreeSet::new();
    for row in non_blank_rows(&bytes, separator) {
        let id = match &header {
            Some(header) => header.read_id(&row, kind),
            None => row.only_cell().map(Some).ok_or_else(|| several_values_message(kind)),
        };
        let id = id.and_then(|id| id.map(|id| parse_cell(id, kind)).transpose());
        match id.map_err(|message| Error::InvalidRow(row.number, message))? {
            Some(id) => {
                ids.push(id);
                filled_columns.extend((0..row.cells.len()).filter(|&column| !row.cells[column].is_empty()));
            }
            None => skipped_cells.extend(row.only_cell().map(text::abbreviate)),
        }
        if ids.len() > ACCESS_ENTRIES_MAX as usize {
            return Err(Error::TooLarge);
        }
    }

    if ids.is_empty() {
        return Err(Error::Empty(kind.noun));
    }
    Ok(List { items: without_duplicates(ids), header, skipped_cells, filled_columns })
}

/// Keeps the first occurrence of each id.
pub fn without_duplicates(mut ids: Vec<String>) -> Vec<String> {
    let mut seen = HashSet::new();
    ids.retain(|id| seen.insert(id.clone()));
    ids
}

fn parse_cell(text: &str, ListKind { noun, parse, .. }: &ListKind) -> Result<String, String> {
    if FORMULA_ERRORS.contains(&text) || is_rounded_number(text) {
        return Err(format!(
            "a spreadsheet has replaced the {noun} with {text}; format the column as text and enter it again"
        ));
    }
    parse(without_text_marker(text))
}

fn several_values_message(ListKind { noun, column, .. }: &ListKind) -> String {
    format!(
        "expected one {noun}, found several values; name their column {column} or pass --column, or put quotes around \
         a {noun} that contains the separator"
    )
}

/// A row that is not blank.
pub(crate) struct Row {
    number: usize,
    pub(crate) cells: Vec<String>,
}

impl Row {
    fn filled_cells(&self) -> impl Iterator<Item = &str> {
        self.cells.iter().map(String::as_str).filter(|cell| !cell.is_empty())
    }

    pub(crate) fn only_cell(&self) -> Option<&str> {
        let mut cells = self.filled_cells();
        cells.next().filter(|_| cells.next().is_none())
    }
}

fn non_blank_rows(bytes: &[u8], separator: u8) -> impl Iterator<Item = Row> {
    // Reading cannot fail: the input is in memory and valid UTF-8, and rows may differ in length.
    let records = delimited::csv_reader(bytes, separator).into_records().map_while(Result::ok);
    let rows = (1..).zip(records).map(|(number, record)| Row {
        number,
        cells: record.iter().map(|cell| cell.trim_matches(is_padding).to_owned()).collect(),
    });
    // Skip blank rows, and a first line such as `sep=;`, which only tells Excel the separator.
    rows.filter(|row| {
        row.filled_cells().next().is_some_and(|cell| row.number > 1 || !cell.starts_with("sep="))
    })
}

pub(crate) struct Header {
    pub(crate) row: Row,
    /// The index of the column of ids.
    pub(crate) id_column_index: usize,
}

impl Header {
    fn find(row: Row, kind: &ListKind, column_name: Option<&str>) -> Option<Header> {
        let is_id_header = |cell: &String| {
            let name = normalize_header(cell);
            match column_name {
                Some(wanted) => !name.is_empty() && name == normalize_header(wanted),
                None => {
                    kind.headers.contains(&&*name)
                        || (row.only_cell().is_some() && kind.single_column_headers.contains(&&*name))
                }
            }
        };
        Some(Header { id_column_index: row.cells.iter().position(is_id_header)?, row })
    }

    /// Returns the id in `row`. Returns `None` for the header row, a repeat of it, or a title row above it.
    fn read_id<'r>(&self, row: &'r Row, kind: &ListKind) -> Result<Option<&'r str>, String> {
        let ListKind { noun, column, parse, .. } = kind;
        if row.number < self.row.number {
            // In a single-column list, a supposed header such as `user` could really be a buyer's id. The
            // rows above it could then be ids too, so report an error instead of skipping them.
            let could_be_id = row.only_cell().is_some_and(|cell| !cell.contains(' ') && parse(cell).is_ok());
            let is_ambiguous = could_be_id && self.row.only_cell().is_some();
            let message = format!(
                "it could be a {noun}, but is above the header; remove it, or start the file with {column}"
            );
            return if is_ambiguous { Err(message) } else { Ok(None) };
        }

        if row.cells == self.row.cells {
            return Ok(None);
        }
        if row.cells.iter().skip(self.row.cells.len()).any(|cell| !cell.is_empty()) {
            return Err(
                "it has more cells than the header; put quotes around values that contain the separator"
                    .to_owned(),
            );
        }

        let id = row.cells.get(self.id_column_index).filter(|id| !id.is_empty());
        id.map(|id| Some(id.as_str()))
            .ok_or_else(|| format!("the {noun} is empty; fill it in or remove the row"))
    }
}

/// Detects the separator and the header row. Prefers the separator that gives the widest header, and then the
/// separator that gives the most cells.
fn detect_layout(text: &str, kind: &ListKind, column_name: Option<&str>) -> (u8, Option<Header>) {
    let candidates = b"|\t;,".iter().filter_map(|&separator| {
        let (bytes, _) = delimited::normalize_csv(text, separator);
        let first_rows = || non_blank_rows(&bytes, separator).take(HEADER_SEARCH_ROWS_MAX);
        let header = first_rows().find_map(|row| Header::find(row, kind, column_name));
        let header = match (header, column_name) {
            (None, None) => (kind.guess_header)(&mut first_rows()),
            (header, _) => header,
        };
        let header_width = header.as_ref().map_or(0, |header| header.row.cells.len());
        let width = first_rows().map(|row| row.cells.len()).max();
        // Ids such as `auth0|123` contain a pipe, so accept the pipe as separator only if it splits a header.
        (separator != b'|' || header_width > 1).then_some(((header_width, width), (separator, header)))
    });
    candidates.max_by_key(|(rank, _)| *rank).map_or((b',', None), |(_, layout)| layout)
}
