//! The body of `POST /v1/reservations/batch`.
//!
//! An attempt is one reservation request in the batch. The list is first split into unparsed attempts, so
//! that a malformed attempt does not fail the others. Strings borrow from the body unless they contain
//! escapes.

use std::borrow::Cow;
use std::fmt;

use engine::{BuyerId, ProductId};
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use super::bytes::too_large;
use super::fields::{METADATA, MetadataForm, QUANTITY, integer};
use super::form::{Field, Form, parse_text};
use super::reservation::{REFERENCE, ReservationFields, ReservationForm};
use crate::idempotency::IdempotencyKey;
use crate::identity::named_buyer;
use crate::problem::Problem;
use crate::schemas;

const ATTEMPTS_MAX: usize = 1_000;
/// Maximum size of an attempt's ids, idempotency key and CAPTCHA token. The non-batch endpoint receives them
/// in the path and headers, so they do not count towards the body size limit.
const NON_BODY_BYTES_MAX: usize = 9_000;

/// Parameters for creating several reservations.
#[derive(Deserialize, ToSchema)]
#[schema(as = Batch)]
#[serde(deny_unknown_fields)]
pub(crate) struct BatchForm<'a> {
    /// The attempts, which succeed or fail independently.
    #[schema(value_type = Vec<AttemptForm>, max_items = 1_000)]
    #[serde(borrow, deserialize_with = "bounded_list")]
    pub(crate) attempts: Vec<&'a RawValue>,
}

impl Form for BatchForm<'_> {
    const FIELDS: &'static [Field] = &[("attempts", "a list of at most 1000 attempts")];
}

/// Stops at the first item beyond the limit, so that a body of tiny items cannot fill memory.
fn bounded_list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<&'de RawValue>, D::Error> {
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
struct AttemptForm<'a> {
    #[schema(schema_with = schemas::product_id)]
    #[serde(borrow)]
    product_id: StringOrInteger<'a>,
    // `buyer_id` and `idempotency_key` are required. They are `Option`s so that omitting one returns the same
    // error as the non-batch endpoint.
    #[schema(schema_with = schemas::buyer_id, required = true)]
    #[serde(borrow)]
    buyer_id: Option<StringOrInteger<'a>>,
    #[schema(schema_with = schemas::idempotency_key, required = true)]
    #[serde(borrow)]
    idempotency_key: Option<StringOrInteger<'a>>,
    #[schema(minimum = 1, maximum = 1_000_000)]
    #[serde(deserialize_with = "integer")]
    quantity: u32,
    #[schema(schema_with = schemas::reference_or_null)]
    reference: Option<String>,
    #[schema(schema_with = schemas::metadata_input)]
    metadata: Option<MetadataForm>,
    /// The solution to the `challenge` from a `challenge_required` result.
    #[schema(value_type = Option<String>)]
    #[serde(borrow)]
    challenge_solution: Option<StringOrInteger<'a>>,
}

impl AttemptForm<'_> {
    /// Returns a lower bound on the JSON size of the fields that the non-batch endpoint receives outside its
    /// body. An attempt that a batch accepts therefore also fits that endpoint's body limit.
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

/// A string, or an integer as its decimal digits, because many shops have numeric user and product ids.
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

impl Form for AttemptForm<'_> {
    const SUBJECT: &'static str = "an attempt";
    const FIELDS: &'static [Field] = &[
        ("product_id", ProductId::EXPECTED),
        ("buyer_id", BuyerId::EXPECTED),
        ("idempotency_key", IdempotencyKey::EXPECTED),
        QUANTITY,
        REFERENCE,
        METADATA,
        ("challenge_solution", "a solved challenge, or null"),
    ];
}

/// An attempt with a valid product id. Errors in the other fields are stored and reported later, because a
/// rate limit error takes precedence over them.
pub(crate) struct BatchAttempt<'a> {
    pub(crate) product: ProductId,
    pub(crate) buyer: Result<BuyerId, Problem>,
    pub(crate) key: Result<IdempotencyKey, Problem>,
    pub(crate) fields: Result<ReservationFields, Problem>,
    pub(crate) solution: Option<Cow<'a, str>>,
}

impl<'a> BatchAttempt<'a> {
    /// Parses an item of [`BatchForm::attempts`]. `body_bytes_max` is the non-batch endpoint's body limit.
    pub(crate) fn parse(item: &'a RawValue, body_bytes_max: usize) -> Result<BatchAttempt<'a>, Problem> {
        let json = item.get();
        let check_size = |non_body_bytes: usize| {
            let fits = json.len() <= body_bytes_max + non_body_bytes;
            if fits { Ok(()) } else { Err(too_large(AttemptForm::SUBJECT, body_bytes_max)) }
        };
        // Also checked before parsing, because parsed metadata is many times larger than its JSON.
        check_size(NON_BODY_BYTES_MAX)?;
        let form: AttemptForm<'a> = parse_text(json)?;
        check_size(form.non_body_bytes_min())?;
        let solution = form.challenge_solution.map(|solution| solution.0);
        let AttemptForm { quantity, reference, metadata, .. } = form;
        Ok(BatchAttempt {
            product: AttemptForm::parse_field("product_id", &form.product_id.0)?,
            buyer: named_buyer(form.buyer_id.as_ref().map(|buyer| &*buyer.0)),
            key: IdempotencyKey::from_field(form.idempotency_key.as_ref().map(|key| &*key.0)),
            fields: ReservationForm { quantity, reference, metadata }.validate(),
            solution,
        })
    }
}
