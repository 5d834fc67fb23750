//! Reads a list of buyer ids, and validates the ids and access codes that an operator enters.

use engine::{BuyerId, access_code};

use crate::lists::reader::read_list;
use crate::values::{email, text};

pub use crate::lists::reader::{Error, ListKind, without_duplicates};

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

pub const BUYER_IDS: ListKind = ListKind {
    noun: "buyer id",
    column: "buyer_id",
    headers: &BUYER_ID_HEADERS,
    single_column_headers: &SINGLE_COLUMN_HEADERS,
    guess_header: |_| None,
    parse: parse_id,
};

/// Returns the items of a file, in order and without duplicates. If `column_name` is given, reads them
/// from the column with that header.
pub fn parse_file(text: &str, kind: &ListKind, column_name: Option<&str>) -> Result<Vec<String>, Error> {
    read_list(text, kind, column_name).map(|list| list.items)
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

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Vec<String>, Error> {
        parse_file(text, &BUYER_IDS, None)
    }

    #[test]
    fn common_list_and_csv_formats_parse_to_the_same_ids() {
        for text in [
            "auth0|1\n007\n",
            "\r\n auth0|1 \r\n\r\n\"007\"\r\nauth0|1",
            "Buyer ID\rauth0|1\r=\"007\"\r",
            "E-mail\nauth0|1,\n'007,\n,\n",
            "auth0|1;\n007;\n",
            "sep=;\nPresale list\n\nname;buyer_id\nDoe, Jo;auth0|1\nname;buyer_id\n\"A\nB\";007\n",
            "buyer\tid\nauth0|1\t1\n007\t2\n",
        ] {
            assert_eq!(parse(text), Ok(vec!["auth0|1".to_owned(), "007".to_owned()]), "{text:?}");
        }
        assert_eq!(parse_file("id|Email\n1|a@b.c", &BUYER_IDS, Some("email")), Ok(vec!["a@b.c".to_owned()]));
        assert_eq!(parse("\"a,b\""), Ok(vec!["a,b".to_owned()]));
    }

    #[test]
    fn international_domain_is_converted() {
        let list = "email\npat@bücher.example\nemail:kim@bücher.example\nAnn@Example.org\n";
        assert_eq!(
            parse(list).expect("a list"),
            ["pat@xn--bcher-kva.example", "email:kim@xn--bcher-kva.example", "Ann@Example.org"]
        );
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
        assert_eq!(parse_file("a\nb", &BUYER_IDS, Some("email")), Err(Error::NoColumn("email".to_owned())));
    }
}
