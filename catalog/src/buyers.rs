//! Reads buyer ids or access codes from a list with one per line, or from one column of a CSV file.

use std::collections::{BTreeSet, HashSet};

use engine::limits::ACCESS_ENTRIES_MAX;
use engine::{BuyerId, access_code};

use crate::header::normalize_header;
use crate::options::FILE_BYTES_MAX;
use crate::row::{FORMULA_ERRORS, is_rounded_number, without_text_marker};
use crate::sheet::builder::{HEADER_SEARCH_ROWS_MAX, is_padding};
use crate::sheet::{self, delimited};
use crate::{email, text};

/// Headers that identify the column of buyer ids, even in a file with several columns. Headers are compared
/// in lowercase, without spaces or punctuation.
const BUYER_ID_HEADERS: [&str; 4] = ["buyerid", "buyerids", "buyer", "buyers"];
/// Headers that identify the buyer ids only if the file has a single column. With several columns they would
/// be ambiguous: a file could have both `id` and `email`.
const SINGLE_COLUMN_HEADERS: [&str; 12] = [
    "id",
    "ids",
    "sub",
    "user",
    "userid",
    "username",
    "customer",
    "customerid",
    "customernumber",
    "memberid",
    "email",
    "emailaddress",
];

/// What a list contains.
pub struct ListKind {
    /// An item in messages, such as "buyer id".
    noun: &'static str,
    /// The header that messages suggest.
    column: &'static str,
    headers: &'static [&'static str],
    single_column_headers: &'static [&'static str],
    /// Finds the header among the first rows, if none has one of the above.
    guess_header: fn(&mut dyn Iterator<Item = Row>) -> Option<Header>,
    parse: fn(&str) -> Result<String, String>,
}

pub const BUYER_IDS: ListKind = ListKind {
    noun: "buyer id",
    column: "buyer_id",
    headers: &BUYER_ID_HEADERS,
    single_column_headers: &SINGLE_COLUMN_HEADERS,
    guess_header: |_| None,
    parse: parse_id,
};

pub(crate) const ACCESS_CODES: ListKind = ListKind {
    noun: "code",
    column: "code",
    headers: &["code", "codes", "accesscode", "accesscodes", "vouchercode", "promocode", "presalecode"],
    single_column_headers: &["voucher", "vouchers", "coupon", "couponcode", "discountcode", "gutscheincode"],
    guess_header: crate::codes::guess_header,
    parse: parse_code,
};

/// Codes whose header, if they have one, is a known one.
pub(crate) const CODES_WITHOUT_GUESS: ListKind = ListKind { guess_header: |_| None, ..ACCESS_CODES };

/// Why a file was rejected.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("the file has more than {} MiB or {ACCESS_ENTRIES_MAX} entries; split it", FILE_BYTES_MAX >> 20)]
    TooLarge,
    #[error("the file is not a list or a CSV file in a known encoding; save it as CSV (UTF-8)")]
    UnknownFormat,
    #[error("the file has no {0}s")]
    Empty(&'static str),
    #[error("no header row has the column {0:?}; check --column")]
    NoColumn(String),
    /// The row's number as a spreadsheet shows it, and a message with the cause and the remedy.
    #[error("row {0}: {1}")]
    InvalidRow(usize, String),
}

/// Returns the items of a file, in order and without duplicates. If `column_name` is given, reads them
/// from the column with that header.
pub fn parse_file(bytes: &[u8], kind: &ListKind, column_name: Option<&str>) -> Result<Vec<String>, Error> {
    read_list(bytes, kind, column_name).map(|list| list.items)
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

pub(crate) fn read_list(bytes: &[u8], kind: &ListKind, column_name: Option<&str>) -> Result<List, Error> {
    if bytes.len() > FILE_BYTES_MAX {
        return Err(Error::TooLarge);
    }
    let (text, _) = sheet::decode_text(bytes, None).map_err(|_| Error::UnknownFormat)?;
    // Reject JSON explicitly. Otherwise a line with only a bracket would be accepted as a buyer id.
    if text.trim_start().starts_with(['[', '{']) {
        return Err(Error::UnknownFormat);
    }

    let text = delimited::unify_line_breaks(&text);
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

/// Validates a buyer id as the server does. An address with an international domain becomes ASCII.
pub fn parse_id(text: &str) -> Result<String, String> {
    match BuyerId::new(text) {
        Ok(id) if id.is_erased() => Err(format!("{text} stands for erased buyers; remove it")),
        Ok(_) => Ok(text.to_owned()),
        Err(expected) => {
            let prefix = if text.starts_with(BuyerId::EMAIL_PREFIX) { BuyerId::EMAIL_PREFIX } else { "" };
            let address = email::parse_address(&text[prefix.len()..]).filter(|_| !text.is_ascii());
            let id =
                address.map(|address| format!("{prefix}{}", &*address)).filter(|id| BuyerId::new(id).is_ok());
            id.ok_or_else(|| format!("{:?} is not a buyer id, which has {expected}", text::abbreviate(text)))
        }
    }
}

/// Validates an access code as the server does.
pub fn parse_code(text: &str) -> Result<String, String> {
    access_code::normalize(text).ok_or_else(|| format!("expected {}", access_code::EXPECTED_CODE))
}

/// Returns a warning if `ids` has whole numbers that a spreadsheet or pandas has written as decimals.
pub fn decimal_ids_warning(ids: &[String]) -> Option<String> {
    let whole_number = |id: &str| {
        let (whole, fraction) = id.split_once(['.', ','])?;
        let is_whole = whole.parse::<u128>().is_ok() && matches!(fraction, "0" | "00");
        is_whole.then(|| whole.to_owned())
    };
    let mut decimals = ids.iter().filter_map(|id| Some((id, whole_number(id)?)));
    let (id, whole) = decimals.next()?;
    Some(format!(
        "{id} does not admit the buyer {whole}; if a spreadsheet added the decimals, format the column as text \
         (ids like this: {})",
        1 + decimals.count()
    ))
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

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Vec<String>, Error> {
        parse_file(text.as_bytes(), &BUYER_IDS, None)
    }

    #[test]
    fn common_list_and_csv_formats_parse_to_the_same_ids() {
        for text in [
            "auth0|1\n007\n",
            "\u{feff}\r\n auth0|1 \r\n\r\n\"007\"\r\nauth0|1",
            "Buyer ID\rauth0|1\r=\"007\"\r",
            "E-mail\nauth0|1,\n'007,\n,\n",
            "auth0|1;\n007;\n",
            "sep=;\nPresale list\n\nname;buyer_id\nDoe, Jo;auth0|1\nname;buyer_id\n\"A\nB\";007\n",
            "buyer\tid\nauth0|1\t1\n007\t2\n",
        ] {
            assert_eq!(parse(text), Ok(vec!["auth0|1".to_owned(), "007".to_owned()]), "{text:?}");
        }
        assert_eq!(parse_file(b"id|Email\n1|a@b.c", &BUYER_IDS, Some("email")), Ok(vec!["a@b.c".to_owned()]));
        assert_eq!(parse("\"a,b\""), Ok(vec!["a,b".to_owned()]));
    }

    #[test]
    fn codes_are_normalized_before_duplicates_are_dropped() {
        let codes = parse_file(b"Name;Voucher code\nJo;fan-club 1\nAl;FANCLUB1\nEd;007", &ACCESS_CODES, None);
        assert_eq!(codes, Ok(vec!["FANCLUB1".to_owned(), "007".to_owned()]));
    }

    #[test]
    fn ambiguous_or_damaged_files_are_rejected() {
        for (text, expected) in [
            ("id,email\n1,a@b.c", "row 1: expected one buyer id"),
            ("a\nb;Jo", "row 2: expected one buyer id"),
            ("a\n\nJo Doe", "row 3: \"Jo Doe\" is not a buyer id"),
            ("a\nuser\nb", "row 1: it could be a buyer id"),
            ("buyer_id,name\n,Jo", "row 2: the buyer id is empty"),
            ("name,buyer_id\nDoe,Jo,a", "row 2: it has more cells"),
            ("a\n\"b\nc", "a quote is not closed"),
            ("1.23457E+11", "a spreadsheet has replaced"),
            ("a\n#N/A", "a spreadsheet has replaced"),
            ("a\n[erased]", "erased buyers"),
            ("[\n\"a\"\n]", "save it as CSV"),
            ("buyer_id\n\n", "no buyer ids"),
        ] {
            let result = parse(text).map_err(|error| error.to_string());
            assert!(result.as_ref().is_err_and(|error| error.contains(expected)), "{text:?}: {result:?}");
        }
        assert_eq!(parse_file(b"a\nb", &BUYER_IDS, Some("email")), Err(Error::NoColumn("email".to_owned())));
    }
}
