//! The body of `POST /v1/reservations/batch`.
//!
//! Each item of the `attempts` list is one reservation request. The list is first split into unparsed items,
//! so that a malformed item does not fail the others. Strings borrow from the body unless they contain
//! escapes.

use std::borrow::Cow;
use std::fmt;

use engine::{BuyerId, ProductId};
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use super::json_body::{FieldSpec, JsonBody, parse_str};
use super::reader::payload_too_large;
use super::reservation::{ACCESS_CODE_FIELD, REFERENCE_FIELD, ReservationBody, ReservationFields};
use super::shared_fields::{METADATA_FIELD, MetadataInput, QUANTITY_FIELD, deserialize_integer};
use crate::idempotency::IdempotencyKey;
use crate::identity::parse_buyer_id_field;
use crate::problem::Problem;
use crate::schemas;

const ATTEMPTS_MAX: usize = 1_000;
/// Bytes by which an attempt may exceed the body size limit, for its ids, idempotency key and CAPTCHA token.
/// The single-reservation endpoint receives those values in the path and headers, outside its body.
const NON_BODY_BYTES_MAX: usize = 9_000;

/// Parameters for creating several reservations.
#[derive(Deserialize, ToSchema)]
#[schema(as = Batch)]
#[serde(deny_unknown_fields)]
pub(crate) struct BatchBody<'a> {
    /// The attempts, which succeed or fail independently.
    #[schema(value_type = Vec<AttemptBody>, max_items = 1_000)]
    #[serde(borrow, deserialize_with = "deserialize_attempts")]
    pub(crate) attempts: Vec<&'a RawValue>,
}

impl JsonBody for BatchBody<'_> {
    const FIELDS: &'static [FieldSpec] = &[("attempts", "a list of at most 1000 attempts")];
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
                if items.len() == ATTEMPTS_MAX {
                    return Err(A::Error::custom("too many attempts"));
                }
                items.push(item);
            }
            Ok(items)
        }
    }

    deserializer.deserialize_seq(ListVisitor)
}

/// One attempt of a batch: the path, headers and body of a request to create a reservation.
#[derive(Deserialize, ToSchema)]
#[schema(as = BatchAttempt)]
#[serde(deny_unknown_fields)]
struct AttemptBody<'a> {
    #[schema(schema_with = schemas::product_id)]
    #[serde(borrow)]
    product_id: StringOrInteger<'a>,
    // `buyer_id` and `idempotency_key` are required. They are `Option`s so that omitting one returns the same
    // error as the single-reservation endpoint.
    #[schema(schema_with = schemas::buyer_id, required = true)]
    #[serde(borrow)]
    buyer_id: Option<StringOrInteger<'a>>,
    #[schema(schema_with = schemas::idempotency_key, required = true)]
    #[serde(borrow)]
    idempotency_key: Option<StringOrInteger<'a>>,
    #[schema(minimum = 1, maximum = 1_000_000)]
    #[serde(deserialize_with = "deserialize_integer")]
    quantity: u32,
    #[schema(schema_with = schemas::reference_or_null)]
    reference: Option<String>,
    #[schema(schema_with = schemas::metadata_input)]
    metadata: Option<MetadataInput>,
    access_code: Option<String>,
    /// The solution to the `challenge` from a `challenge_required` result.
    #[schema(value_type = Option<String>)]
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

impl JsonBody for AttemptBody<'_> {
    const ERROR_SUBJECT: &'static str = "an attempt";
    const FIELDS: &'static [FieldSpec] = &[
        ("product_id", ProductId::EXPECTED),
        ("buyer_id", BuyerId::EXPECTED),
        ("idempotency_key", IdempotencyKey::EXPECTED_FORMAT),
        QUANTITY_FIELD,
        REFERENCE_FIELD,
        METADATA_FIELD,
        ACCESS_CODE_FIELD,
        ("challenge_solution", "a solved challenge, or null"),
    ];
}

/// An attempt with a valid product id. Errors in the other fields are stored, because the caller reports them
/// only if the attempt passes the rate limits.
pub(crate) struct BatchAttempt<'a> {
    pub(crate) product: ProductId,
    pub(crate) buyer: Result<BuyerId, Problem>,
    pub(crate) idempotency_key: Result<IdempotencyKey, Problem>,
    pub(crate) fields: Result<ReservationFields, Problem>,
    pub(crate) challenge_solution: Option<Cow<'a, str>>,
}

impl<'a> BatchAttempt<'a> {
    /// Parses an item of [`BatchBody::attempts`]. `body_bytes_max` is the body size limit of the
    /// single-reservation endpoint.
    pub(crate) fn parse(item: &'a RawValue, body_bytes_max: usize) -> Result<BatchAttempt<'a>, Problem> {
        let json = item.get();
        let check_size = |non_body_bytes: usize| {
            let fits = json.len() <= body_bytes_max + non_body_bytes;
            if fits { Ok(()) } else { Err(payload_too_large(AttemptBody::ERROR_SUBJECT, body_bytes_max)) }
        };
        // Check the size roughly before parsing, because parsed metadata is many times larger than its JSON.
        check_size(NON_BODY_BYTES_MAX)?;
        let body: AttemptBody<'a> = parse_str(json)?;
        check_size(body.non_body_bytes_min())?;
        let challenge_solution = body.challenge_solution.map(|solution| solution.0);
        let AttemptBody { quantity, reference, metadata, access_code, .. } = body;
        Ok(BatchAttempt {
            product: AttemptBody::parse_field("product_id", &body.product_id.0)?,
            buyer: parse_buyer_id_field(body.buyer_id.as_ref().map(|buyer| &*buyer.0)),
            idempotency_key: IdempotencyKey::from_batch_field(
                body.idempotency_key.as_ref().map(|key| &*key.0),
            ),
            fields: ReservationBody { quantity, reference, metadata, access_code }.validate(),
            challenge_solution,
        })
    }
}
