//! The body of `POST /v1/reservations/batch`.
//!
//! Each item of the `attempts` list is one reservation request. A well-formed body is parsed in one pass. Any other
//! is first split into unparsed items, so that a malformed item does not fail the others. Strings borrow from the
//! body unless they contain escapes.

use std::borrow::Cow;
use std::fmt;

use api_model::request::{
    BATCH_ATTEMPTS_MAX, BatchAttemptBody, BatchBody, Body, MetadataInput, Quantity, ReservationBody, Rule,
};
use engine::{BuyerId, ProductId};
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::hold_body::ReservationFields;
use crate::http::body::json_body::{JsonObject, parse_as, parse_part};
use crate::http::body::reader::payload_too_large;
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::parse_buyer_id_field;
use crate::http::problem::Problem;

const ATTEMPT_ERROR_SUBJECT: &str = "an attempt";
/// Bytes by which an attempt may exceed the body size limit, for its ids, idempotency key and CAPTCHA token.
/// The single-reservation endpoint receives those values in the path and headers, outside its body.
const NON_BODY_BYTES_MAX: usize = 9_000;

/// Splits a [`BatchBody`] into its unparsed attempts.
pub(crate) fn split_attempts(body: &[u8]) -> Result<Vec<&RawValue>, Problem> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Batch<'a> {
        #[serde(borrow, deserialize_with = "deserialize_attempts")]
        attempts: Vec<&'a RawValue>,
    }

    parse_as(body, BatchBody::declaration()).map(|JsonObject(Batch { attempts })| attempts)
}

/// Stops at the first item beyond the limit, so that a body of tiny items cannot fill memory.
fn deserialize_attempts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<&'de RawValue>, D::Error> {
    struct ListVisitor;

    impl<'de> Visitor<'de> for ListVisitor {
        type Value = Vec<&'de RawValue>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a list of attempts")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Vec<&'de RawValue>, A::Error> {
            let mut items = Vec::new();
            while let Some(item) = list.next_element()? {
                if items.len() == BATCH_ATTEMPTS_MAX {
                    return Err(A::Error::custom("too many attempts"));
                }
                items.push(item);
            }
            Ok(items)
        }
    }

    deserializer.deserialize_seq(ListVisitor)
}

/// A [`BatchAttemptBody`] that borrows its strings.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AttemptBody<'a> {
    #[serde(borrow)]
    product_id: StringOrInteger<'a>,
    // `buyer_id` and `idempotency_key` are required. They are `Option`s so that omitting one returns the same
    // error as the single-reservation endpoint.
    #[serde(borrow)]
    buyer_id: Option<StringOrInteger<'a>>,
    #[serde(borrow)]
    idempotency_key: Option<StringOrInteger<'a>>,
    #[serde(deserialize_with = "Quantity::read")]
    quantity: u32,
    reference: Option<String>,
    metadata: Option<MetadataInput>,
    access_code: Option<String>,
    #[serde(borrow)]
    challenge_solution: Option<StringOrInteger<'a>>,
}

impl AttemptBody<'_> {
    /// Returns a lower bound on the JSON size of the fields that the single-reservation endpoint receives
    /// outside its body. Only this many bytes are exempt from the body size limit, so a batch never accepts a
    /// request that is too large for that endpoint.
    fn non_body_bytes_min(&self) -> usize {
        let fields = [
            (r#""product_id":,"#, Some(&self.product_id)),
            (r#""buyer_id":,"#, self.buyer_id.as_ref()),
            (r#""idempotency_key":,"#, self.idempotency_key.as_ref()),
            (r#""challenge_solution":,"#, self.challenge_solution.as_ref()),
        ];
        fields.into_iter().filter_map(|(syntax, text)| Some(syntax.len() + text?.json_bytes_min())).sum()
    }
}

/// A JSON string or integer, stored as text. Integers are accepted because many shops have numeric ids.
struct StringOrInteger<'a>(Cow<'a, str>);

impl StringOrInteger<'_> {
    /// Returns a lower bound on the value's size in JSON. Quotes count only for a borrowed string, because an
    /// owned value may have been an integer.
    fn json_bytes_min(&self) -> usize {
        self.0.len() + if matches!(self.0, Cow::Borrowed(_)) { 2 } else { 0 }
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for StringOrInteger<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<StringOrInteger<'a>, D::Error> {
        struct StringOrIntegerVisitor;

        impl<'de> Visitor<'de> for StringOrIntegerVisitor {
            type Value = Cow<'de, str>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string or an integer")
            }

            fn visit_borrowed_str<E: Error>(self, text: &'de str) -> Result<Cow<'de, str>, E> {
                Ok(text.into())
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Cow<'de, str>, E> {
                Ok(text.to_owned().into())
            }

            fn visit_u64<E: Error>(self, number: u64) -> Result<Cow<'de, str>, E> {
                Ok(number.to_string().into())
            }
        }

        Ok(StringOrInteger(deserializer.deserialize_any(StringOrIntegerVisitor)?))
    }
}

/// An attempt with a valid product id. Errors in the other fields are stored, because the caller reports them
/// only if the attempt passes the rate limits.
pub(crate) struct BatchAttempt<'a> {
    pub(crate) product: ProductId,
    // The errors are boxed, because they would double the size of every attempt.
    pub(crate) buyer: Result<BuyerId, Box<Problem>>,
    pub(crate) idempotency_key: Result<IdempotencyKey, Box<Problem>>,
    pub(crate) fields: Result<ReservationFields, Box<Problem>>,
    pub(crate) challenge_solution: Option<Cow<'a, str>>,
}

/// An attempt with only the required fields, which are not validated yet. Its strings have no spaces to trim.
#[derive(Clone, Copy)]
pub(crate) struct PlainAttempt<'a> {
    pub(crate) product: &'a str,
    buyer: &'a str,
    key: &'a str,
    quantity: u32,
}

pub(crate) enum BatchItem<'a> {
    Plain(PlainAttempt<'a>),
    Other(Box<Result<BatchAttempt<'a>, Problem>>),
}

pub(crate) type BatchAttempts<'a> = Vec<BatchItem<'a>>;

impl PlainAttempt<'_> {
    /// Returns `None` if a field is invalid. [`BatchItem::into_attempt`] then has the error.
    #[inline(always)]
    pub(crate) fn validate(&self) -> Option<(BuyerId, IdempotencyKey, ReservationFields)> {
        let buyer = BuyerId::new(self.buyer).ok().filter(|buyer| !buyer.is_erased())?;
        Some((buyer, IdempotencyKey::parse(self.key)?, ReservationFields::of_quantity(self.quantity)?))
    }
}

impl<'a> BatchItem<'a> {
    pub(crate) fn into_attempt(self) -> Result<BatchAttempt<'a>, Problem> {
        match self {
            BatchItem::Other(attempt) => *attempt,
            BatchItem::Plain(PlainAttempt { product, buyer, key, quantity }) => {
                BatchAttempt::validate_fields(AttemptBody {
                    product_id: StringOrInteger(product.into()),
                    buyer_id: Some(StringOrInteger(buyer.into())),
                    idempotency_key: Some(StringOrInteger(key.into())),
                    quantity,
                    reference: None,
                    metadata: None,
                    access_code: None,
                    challenge_solution: None,
                })
            }
        }
    }
}

impl<'a> BatchAttempt<'a> {
    /// Parses an item of [`split_attempts`]. `body_bytes_max` is the body size limit of the
    /// single-reservation endpoint.
    pub(crate) fn parse(item: &'a RawValue, body_bytes_max: usize) -> Result<BatchAttempt<'a>, Problem> {
        let json = item.get();
        // Check the size roughly before parsing, because parsed metadata is many times larger than its JSON.
        if json.len() > body_bytes_max + NON_BODY_BYTES_MAX {
            return Err(payload_too_large(ATTEMPT_ERROR_SUBJECT, body_bytes_max));
        }

        let JsonObject(body) = parse_part(json, BatchAttemptBody::declaration(), ATTEMPT_ERROR_SUBJECT)?;
        BatchAttempt::validate(body, json.len(), body_bytes_max)
    }

    /// Returns an upper bound on the attempts that [`BatchAttempt::parse_well_formed`] finds in `body`.
    pub(crate) fn count_max(body: &[u8]) -> usize {
        memchr::memchr_iter(b'{', body).count().saturating_sub(1).min(BATCH_ATTEMPTS_MAX)
    }

    /// Parses a whole body in one pass. Returns `None` if that needs [`split_attempts`], for example for an error.
    ///
    /// It walks the list itself, because serde does not tell the size of an item.
    pub(crate) fn parse_well_formed(
        body: &'a [u8],
        count_max: usize,
        body_bytes_max: usize,
    ) -> Option<BatchAttempts<'a>> {
        let text = skip_whitespace(str::from_utf8(body).ok()?);
        let mut rest = ["{", "\"attempts\"", ":", "["].into_iter().try_fold(text, skip_token)?;
        let mut attempts = Vec::with_capacity(count_max);
        while attempts.len() < count_max {
            let (item, length) = match scan_plain_attempt(rest) {
                Some((plain, length)) if length <= body_bytes_max => (BatchItem::Plain(plain), length),
                _ => deserialize_attempt(rest, body_bytes_max)?,
            };
            attempts.push(item);
            rest = skip_whitespace(&rest[length..]);
            match skip_token(rest, ",") {
                Some(next) => rest = next,
                None => {
                    return ["]", "}"].into_iter().try_fold(rest, skip_token)?.is_empty().then_some(attempts);
                }
            }
        }
        None
    }

    fn validate(
        body: AttemptBody<'a>,
        json_bytes: usize,
        body_bytes_max: usize,
    ) -> Result<BatchAttempt<'a>, Problem> {
        if json_bytes > body_bytes_max && json_bytes - body_bytes_max > body.non_body_bytes_min() {
            return Err(payload_too_large(ATTEMPT_ERROR_SUBJECT, body_bytes_max));
        }
        BatchAttempt::validate_fields(body)
    }

    fn validate_fields(body: AttemptBody<'a>) -> Result<BatchAttempt<'a>, Problem> {
        let AttemptBody { quantity, reference, metadata, access_code, .. } = body;
        let fields = ReservationBody { quantity, reference, metadata, access_code }.check();
        let buyer = body.buyer_id.as_ref().map(|buyer| &*buyer.0);
        let key = body.idempotency_key.as_ref().map(|key| &*key.0);
        Ok(BatchAttempt {
            product: body.product_id.0.parse().map_err(|_| BatchAttemptBody::invalid_field("product_id"))?,
            buyer: parse_buyer_id_field(buyer).map_err(Box::new),
            idempotency_key: IdempotencyKey::from_batch_field(key).map_err(Box::new),
            fields: fields.map(ReservationFields::new).map_err(|error| Box::new(error.into())),
            challenge_solution: body.challenge_solution.map(|solution| solution.0),
        })
    }
}

/// Returns the attempt at the start of `json`, and its length.
#[inline(never)]
fn deserialize_attempt(json: &str, body_bytes_max: usize) -> Option<(BatchItem<'_>, usize)> {
    let longest_item = &json[..json.floor_char_boundary(body_bytes_max + NON_BODY_BYTES_MAX)];
    let mut items = serde_json::Deserializer::from_str(longest_item).into_iter();
    let JsonObject(item) = items.next()?.ok()?;
    let length = items.byte_offset();
    Some((BatchItem::Other(Box::new(BatchAttempt::validate(item, length, body_bytes_max))), length))
}

/// Like [`deserialize_attempt`] at a fraction of its cost, for an attempt with only the required fields and without
/// escapes, spaces or `!` in its strings.
#[inline]
fn scan_plain_attempt(json: &str) -> Option<(PlainAttempt<'_>, usize)> {
    let mut product = None;
    let mut buyer = None;
    let mut key = None;
    let mut quantity = None;
    let mut rest = json;
    // A repeated field leaves another one missing.
    for position in 0..4 {
        rest = if position == 0 { skip_token(rest, "{") } else { skip_token(rest, ",") }?;
        rest = if let Some(value) = skip_token(rest, "\"product_id\":") {
            scan_plain_string(value, &mut product)?
        } else if let Some(value) = skip_token(rest, "\"buyer_id\":") {
            scan_plain_string(value, &mut buyer)?
        } else if let Some(value) = skip_token(rest, "\"idempotency_key\":") {
            scan_plain_string(value, &mut key)?
        } else {
            let value = skip_token(rest, "\"quantity\":").filter(|value| !value.starts_with('0'))?;
            let (digits, after) = value.split_at(value.bytes().take_while(u8::is_ascii_digit).count());
            quantity = digits.parse().ok();
            after
        };
    }
    let length = json.len() - skip_whitespace(rest).strip_prefix('}')?.len();
    Some((PlainAttempt { product: product?, buyer: buyer?, key: key?, quantity: quantity? }, length))
}

/// Stores the string at the start of `json` in `field`, and returns what follows it.
#[inline(always)]
fn scan_plain_string<'a>(json: &'a str, field: &mut Option<&'a str>) -> Option<&'a str> {
    let json = json.strip_prefix('"')?;
    let (text, rest) = json.split_at(plain_length(json.as_bytes())?);
    *field = Some(text);
    rest.strip_prefix('"')
}

/// Returns the position of the first backslash, quote or lower byte. It tests eight bytes at a time.
#[inline(always)]
fn plain_length(bytes: &[u8]) -> Option<usize> {
    let repeated = |byte| u64::from_le_bytes([byte; 8]);
    // Sets the high bit of the first byte below `limit`, and of no earlier one.
    let below = |word: u64, limit| word.wrapping_sub(repeated(limit)) & !word & repeated(0x80);
    let (words, rest) = bytes.as_chunks();
    for (index, &word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(word);
        let found = below(word, b'"' + 1) | below(word ^ repeated(b'\\'), 1);
        if found != 0 {
            return Some(index * 8 + found.trailing_zeros() as usize / 8);
        }
    }
    Some(words.len() * 8 + rest.iter().position(|byte| matches!(byte, 0..=b'"' | b'\\'))?)
}

#[inline(always)]
fn skip_token<'a>(json: &'a str, token: &str) -> Option<&'a str> {
    json.strip_prefix(token).map(skip_whitespace)
}

#[inline(always)]
fn skip_whitespace(json: &str) -> &str {
    if json.as_bytes().first().is_some_and(|&byte| byte > b' ') {
        return json;
    }
    let length = json.bytes().take_while(|byte| matches!(byte, b' ' | b'\n' | b'\r' | b'\t')).count();
    &json[length..]
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::{Index, select};
    use proptest::test_runner::RngSeed;

    use super::*;

    /// The first attempt of `BODY` is exactly at this limit.
    const BODY_BYTES_MAX: usize = 31;
    const BODY: &str = r#" { "attempts" : [{"product_id":"a","buyer_id":7,"quantity":1,"reference":"é"} ,
        {"quantity": 10, "buyer_id":"é","product_id":"c","idempotency_key":"k" },
        {"product_id":"c","buyer_id":"a-longer-buyer","idempotency_key":"k","quantity":1},
        {"product_id":"b","idempotency_key":"\"}\"","quantity":2.0,"metadata":{}} ] } "#;

    fn describe(attempt: Result<BatchAttempt<'_>, Problem>) -> String {
        let parts = attempt.map(|it| {
            let fields = it.fields.map(|fields| (fields.quantity, fields.reference, fields.metadata));
            (it.product, it.buyer, it.idempotency_key, fields)
        });
        format!("{parts:?}")
    }

    /// Takes a plain attempt's fields as the route does.
    fn describe_item(item: BatchItem<'_>) -> String {
        let valid = if let BatchItem::Plain(plain) = &item { plain.validate() } else { None };
        describe(item.into_attempt().map(|attempt| match valid {
            Some((buyer, key, fields)) => {
                BatchAttempt { buyer: Ok(buyer), idempotency_key: Ok(key), fields: Ok(fields), ..attempt }
            }
            None => attempt,
        }))
    }

    fn in_one_pass(body: &[u8], bytes_max: usize) -> Option<Vec<String>> {
        let attempts = BatchAttempt::parse_well_formed(body, BatchAttempt::count_max(body), bytes_max)?;
        Some(attempts.into_iter().map(describe_item).collect())
    }

    fn in_two_passes(body: &[u8], bytes_max: usize) -> Option<Vec<String>> {
        let attempts = split_attempts(body).ok()?;
        Some(attempts.into_iter().map(|item| describe(BatchAttempt::parse(item, bytes_max))).collect())
    }

    #[test]
    fn one_pass_reads_a_body_with_whitespace_and_limits_each_item() {
        let first =
            |body: &str| in_one_pass(body.as_bytes(), BODY_BYTES_MAX).map(|mut attempts| attempts.remove(0));
        assert!(first(BODY).expect("well formed").starts_with("Ok("));
        assert!(first(&BODY.replace('é', "é1")).expect("well formed").contains("must not exceed"));
        assert_eq!(first(&BODY.replace('é', &"é".repeat(NON_BODY_BYTES_MAX))), None);
    }

    #[test]
    fn scan_takes_each_required_field_once() {
        let plain = r#"{"product_id": "a", "quantity": 12, "idempotency_key": "k", "buyer_id": "b"}"#;
        let (attempt, length) = scan_plain_attempt(plain).expect("a plain attempt");
        assert_eq!((attempt.quantity, length), (12, plain.len()));
        for (from, to) in
            [("buyer_id", "product_id"), ("12", "012"), ("12", "4294967296"), ("\"k\"", "\"\\n\"")]
        {
            assert!(scan_plain_attempt(&plain.replace(from, to)).is_none(), "{to}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 4_000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn one_pass_agrees_with_two_on_damaged_bodies(
            edits in prop::collection::vec((any::<Index>(), 0..2_usize, prop::option::of(select(&b" \t\x0c,:[]{}\"\\01.-e\xff"[..]))), 1..3),
            bytes_max in select(&[BODY_BYTES_MAX, 1_024][..]),
        ) {
            let mut body = BODY.as_bytes().to_vec();
            for (position, removed_count, inserted) in edits {
                let start = position.index(body.len());
                body.splice(start..start + removed_count, inserted);
            }
            if let Some(attempts) = in_one_pass(&body, bytes_max) {
                prop_assert_eq!(Some(attempts), in_two_passes(&body, bytes_max));
            }
        }
    }
}
