//! Reads a list of access codes, and says what it leaves out. Any text can be a code, so headers need care.
//! An imported header is a code that is easy to guess, and a skipped code does not work for its buyer.

use std::collections::BTreeSet;

use crate::lists::buyers::parse_code;
use crate::lists::reader::{Error, Header, ListKind, Row, read_list};
use crate::values::header::{is_among, normalize_header};
use crate::values::text;

// As in web/src/console/products/code-list.ts. A word stands before those with which it starts.
const PLURAL_NOUNS: &str = "codes passwords vouchers coupons gutscheine codigos cupones codici";
const NOUNS: &str = "code voucher coupon gutschein codigo cupon codice";
const QUALIFIERS: &str = "promotional promotion promocional promo discount access presale invitation invite unique \
    gift ticket liste list name number rabatt aktions zugangs reduction descuento sconto de of";

/// Parts of the headers of columns that restrict a code, and the remedy. The first match counts.
const TERM_HEADERS: [(&str, &str); 5] = [
    ("start from begin gultigab", "set the start for all codes with --valid-from"),
    ("expir until end validto ablauf gultigbis", "set the end for all codes with --valid-until"),
    (
        "status active enabled disabled revoked used redeemed usagecount eingelost",
        "used and disabled codes work again, so revoke them with `flashsale code revoke`",
    ),
    ("limit max uses usage quantity", "set the limit for all codes with --max-uses"),
    ("product produkt ticket", "choose the products for all codes with --unlock"),
];

const ACCESS_CODES: ListKind = ListKind {
    noun: "code",
    column: "code",
    headers: &["code", "codes", "accesscode", "accesscodes", "vouchercode", "promocode", "presalecode"],
    single_column_headers: &["voucher", "vouchers", "coupon", "couponcode", "discountcode", "gutscheincode"],
    guess_header,
    parse: parse_code,
};

/// Codes whose header, if they have one, is a known one.
const CODES_WITHOUT_GUESS: ListKind = ListKind { guess_header: |_| None, ..ACCESS_CODES };

/// The contents of a file of codes.
#[derive(Debug)]
pub struct CodeList {
    /// Normalized, in order and without duplicates.
    pub codes: Vec<String>,
    /// Which rows were taken for headers, or might be a header or a footer.
    pub notes: Vec<String>,
    /// The columns that are not read, although they can restrict a code.
    pub column_warnings: Vec<String>,
}

/// Reads one code per line, or one column of a CSV file.
pub fn parse_file(text: &str, column_name: Option<&str>) -> Result<CodeList, Error> {
    let read = |kind| read_list(text, kind, column_name);
    let mut notes = Vec::new();
    // A guess must not refuse a list: `GIFTVOUCHER` can be a code.
    let list = match read(&ACCESS_CODES) {
        Ok(list) => list,
        Err(error) => {
            let list = read(&CODES_WITHOUT_GUESS).map_err(|_| error)?;
            let doubtful =
                list.items.iter().map(String::as_str).filter(|code| has_noun(&normalize_header(code)));
            notes.push(format!(
                "read as a code: {}; if that is a header, revoke that code and remove the row",
                text::list(doubtful)
            ));
            list
        }
    };

    if !list.skipped_cells.is_empty() {
        notes.push(format!(
            "skipped as a header: {}; if that is a code, pass it as an argument",
            text::list(list.skipped_cells.iter().map(String::as_str))
        ));
    }
    if list.header.is_none() && starts_with_odd_code(&list.items) {
        notes.push(format!(
            "the first row is read as the code {:?}; if it is a header, revoke that code and remove the row",
            list.items[0]
        ));
    }
    let is_footer = |code: &&String| {
        let name = normalize_header(code);
        name.is_empty() || is_among(&name, "total totals grandtotal sum summe gesamt")
    };
    if let Some(code) = list.items.last().filter(is_footer) {
        notes.push(format!("the last row is read as the code {code:?}; if it is a footer, revoke that code and remove the row"));
    }

    let column_warnings = list.header.map(|header| column_warnings(&header, &list.filled_columns));
    Ok(CodeList { codes: list.items, notes, column_warnings: column_warnings.unwrap_or_default() })
}

/// Finds a header such as `Promo Codes`, or else a title such as `Fan club codes 2030`, in the first rows of a file.
fn guess_header(rows: &mut dyn Iterator<Item = Row>) -> Option<Header> {
    let mut best = None::<Header>;
    let mut title = None;
    for (index, row) in rows.enumerate() {
        // Beside other cells, `voucher` can be the kind of a code.
        let is_alone = row.only_cell().is_some();
        let names_column = |cell: &String| {
            let name = normalize_header(cell);
            has_only_header_words(&name) && (is_alone || name.contains("cod"))
        };
        match row.cells.iter().position(names_column) {
            Some(id_column_index) if !is_alone => return Some(Header { row, id_column_index }),
            Some(id_column_index) => best = best.or(Some(Header { row, id_column_index })),
            None if index == 0 && row.only_cell().is_some_and(is_title) => {
                let column = row.cells.iter().position(|cell| !cell.is_empty());
                title = column.map(|id_column_index| Header { row, id_column_index });
            }
            None => {}
        }
    }
    best.or(title)
}

fn has_only_header_words(name: &str) -> bool {
    let words = || [PLURAL_NOUNS, NOUNS, QUALIFIERS].into_iter().flat_map(|list| list.split(' '));
    let mut rest = name;
    while let Some(shorter) = words().find_map(|word| rest.strip_prefix(word)) {
        rest = shorter;
    }
    rest.is_empty() && has_noun(name)
}

fn has_noun(name: &str) -> bool {
    NOUNS.split(' ').chain(PLURAL_NOUNS.split(' ')).any(|noun| name.contains(noun))
}

fn is_title(cell: &str) -> bool {
    !cell.contains([',', ';', '\t'])
        && cell.split(' ').any(|word| is_among(&normalize_header(word), PLURAL_NOUNS))
}

/// Returns whether the first code differs from the others as a header in any language would.
fn starts_with_odd_code(codes: &[String]) -> bool {
    let [first, second, rest @ ..] = codes else { return false };
    let has_digit = |code: &String| code.contains(|c: char| c.is_ascii_digit());
    let are_others_uniform = !rest.is_empty() && rest.iter().all(|code| code.len() == second.len());
    let stands_out = first.len() != second.len() && (are_others_uniform || codes[1..].iter().all(has_digit));
    (has_noun(&normalize_header(first)) && !has_noun(&normalize_header(second)))
        || (stands_out && !has_digit(first))
}

/// All codes of a set have the same terms, so a file cannot give each its own.
fn column_warnings(header: &Header, filled_columns: &BTreeSet<usize>) -> Vec<String> {
    let others = filled_columns.iter().filter(|&&column| column != header.id_column_index);
    let mut names = Vec::from_iter(others.filter_map(|&column| header.row.cells.get(column)));
    let mut warnings = Vec::new();
    for (parts, remedy) in TERM_HEADERS.into_iter().chain([("", "only the terms of the set apply")]) {
        let matches = |name: &mut &String| {
            let name = normalize_header(name);
            // `Attendee` is no end.
            parts
                .split(' ')
                .any(|part| if part == "end" { name.starts_with(part) } else { name.contains(part) })
        };
        let matching = Vec::from_iter(names.extract_if(.., matches).map(String::as_str));
        if !matching.is_empty() {
            warnings.push(format!("ignored columns: {}; {remedy}", text::list(matching.into_iter())));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> CodeList {
        parse_file(text, None).expect(text)
    }

    #[test]
    fn codes_are_normalized_before_duplicates_are_dropped() {
        let codes = read_list("Name;Voucher code\nJo;fan-club 1\nAl;FANCLUB1\nEd;007", &ACCESS_CODES, None);
        assert_eq!(codes.map(|list| list.items), Ok(vec!["FANCLUB1".to_owned(), "007".to_owned()]));
    }

    #[test]
    fn header_is_skipped_with_a_note() {
        for header in [
            "Promo Codes",
            "DISCOUNT_CODES",
            "Presale Passwords",
            "Rabattcode",
            "Code de réduction",
            "Fan club codes 2030",
            "Winter codes\nCoupon codes:",
            "FAN CLUB\nVOUCHER",
        ] {
            let list = parse(&format!("{header}\nfan-1\nfan-2"));
            assert_eq!(list.codes, ["FAN1", "FAN2"], "{header}");
            assert!(header.lines().all(|line| list.notes[0].contains(line)), "{list:?}");
        }
    }

    #[test]
    fn code_that_resembles_a_header_is_kept() {
        for (text, first, has_note) in [
            ("VIP-CODE\nFRIENDS", "VIPCODE", true),
            ("Kody\nAB12CD\nEF34GH", "KODY", true),
            ("PROMO\nFRIENDS", "PROMO", false),
            ("CODE-1\nCODE-2", "CODE1", false),
            ("code\nPromo Codes", "PROMOCODES", false),
        ] {
            let list = parse(text);
            assert_eq!(list.codes[0], first);
            assert_eq!(list.notes.concat().contains(first), has_note, "{list:?}");
        }
        assert!(parse("code,uses\nFAN1,2\nTotal,2").notes[0].contains("TOTAL"));

        let list = parse("FRIENDS\nGIFTVOUCHER\nVIP");
        assert_eq!(list.codes, ["FRIENDS", "GIFTVOUCHER", "VIP"]);
        assert!(list.notes[0].contains("GIFTVOUCHER"), "{list:?}");
    }

    #[test]
    fn columns_that_can_restrict_a_code_get_a_warning() {
        for (header, remedy) in [
            ("Valid until", "--valid-until"),
            ("End", "--valid-until"),
            ("Starts at", "--valid-from"),
            ("Maximum usages", "--max-uses"),
            ("Times Used In Total", "code revoke"),
            ("Product", "--unlock"),
            ("Attendee", "terms of the set"),
        ] {
            let list = parse(&format!("Promo codes\n{header};Coupon Code;Status\n1;fan-1;"));
            assert_eq!(list.codes, ["FAN1"]);
            let [warning] = &list.column_warnings[..] else { panic!("{list:?}") };
            assert!(warning.contains(header) && warning.contains(remedy), "{warning}");
        }
    }
}
