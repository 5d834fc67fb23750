//! Schemas of texts and numbers that the engine's own types stand for.

use engine::limits;
use utoipa::openapi::schema::{ObjectBuilder, OneOfBuilder, Schema, SchemaFormat, SchemaType, Type};
use utoipa::openapi::{KnownFormat, Object};

use crate::problem::Code;
use crate::view::Word;

/// Text without control characters, as [`char::is_control`] has them.
const PLAIN: &str = r"^[^\x00-\x1f\x7f-\x9f]*$";
/// Visible ASCII characters.
const VISIBLE: &str = r"^[!-~]*$";

fn text() -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::String)
}

fn bounded(pattern: &str, length_max: usize) -> ObjectBuilder {
    text().pattern(Some(pattern)).min_length(Some(1)).max_length(Some(length_max))
}

fn or_null(object: Object) -> Object {
    let types = SchemaType::from_iter([Type::String, Type::Null]);
    ObjectBuilder::from(object).schema_type(types).build()
}

/// The id of a reservation, an order, a refund or an adjustment.
pub(crate) fn id() -> Object {
    text().format(Some(SchemaFormat::Custom("uuid".to_owned()))).build()
}

pub(crate) fn id_or_null() -> Object {
    or_null(id())
}

/// A moment, in RFC 3339.
pub(crate) fn time() -> Object {
    text().format(Some(SchemaFormat::KnownFormat(KnownFormat::DateTime))).build()
}

pub(crate) fn time_or_null() -> Object {
    or_null(time())
}

/// When a sale opens.
pub(crate) fn opens_at() -> Object {
    time_input("2026-11-27T18:00:00Z")
}

/// When it closes.
pub(crate) fn closes_at() -> Object {
    time_input("2026-11-29T18:00:00Z")
}

/// An RFC 3339 time with any offset, or null.
fn time_input(example: &str) -> Object {
    let pattern = r"^\d{4}-(0[1-9]|1[0-2])-(0[1-9]|[12]\d|3[01])T([01]\d|2[0-3]):[0-5]\d:[0-5]\d(\.\d{1,9})?(Z|[+-]([01]\d|2[0-3]):[0-5]\d)$";
    or_null(text().pattern(Some(pattern)).examples([example]).build())
}

/// Clients take `.` and `..` out of paths, so there are no products of that name.
pub(crate) fn product_id() -> Object {
    bounded(r"^(?!\.{1,2}$)[A-Za-z0-9_.-]*$", 64).examples(["sneaker.42"]).build()
}

pub(crate) fn buyer_id() -> Object {
    bounded(VISIBLE, 255).examples(["alice"]).build()
}

pub(crate) fn currency() -> Object {
    text().pattern(Some("^[a-z]{3}$")).examples(["usd"]).build()
}

pub(crate) fn currency_input() -> Object {
    text().pattern(Some("^[A-Za-z]{3}$")).examples(["usd"]).build()
}

pub(crate) fn group() -> Object {
    bounded("^[A-Za-z0-9_-]*$", 64).examples(["sneaker"]).build()
}

/// A SKU or a reference.
pub(crate) fn external_id() -> Object {
    bounded(PLAIN, 255).build()
}

/// A field that `null` or an empty string clears.
fn clearable(pattern: &str, length_max: usize) -> Object {
    or_null(text().pattern(Some(pattern)).max_length(Some(length_max)).build())
}

pub(crate) fn sku_or_null() -> Object {
    clearable(PLAIN, 255)
}

pub(crate) fn long_text_or_null() -> Object {
    clearable(r"^[^\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]*$", 20_000)
}

pub(crate) fn image_url_or_null() -> Object {
    clearable("^(https?://.+)?$", 2_048)
}

pub(crate) fn metadata() -> Object {
    ObjectBuilder::new().additional_properties(Some(text())).build()
}

pub(crate) fn metadata_input() -> Object {
    let value = clearable(r"^[^\x00]*$", limits::METADATA_VALUE_CHARS_MAX);
    ObjectBuilder::new()
        .schema_type(SchemaType::from_iter([Type::Object, Type::Null]))
        .additional_properties(Some(ObjectBuilder::from(value)))
        .build()
}

/// A name or a reason.
pub(crate) fn line() -> Object {
    bounded(PLAIN, 200).build()
}

/// The shop's own id for something.
pub(crate) fn reference_or_null() -> Object {
    or_null(bounded(PLAIN, 255).examples(["cart-77"]).build())
}

/// How many units more, or fewer: not none.
pub(crate) fn delta() -> Schema {
    let number = |least: i64, most: i64| {
        let number = ObjectBuilder::new().schema_type(Type::Integer);
        number.minimum(Some(least)).maximum(Some(most))
    };
    OneOfBuilder::new()
        .item(number(-1_000_000_000, -1))
        .item(number(1, 1_000_000_000))
        .item(Object::with_type(Type::Null))
        .build()
        .into()
}

/// What a payment or a card is called elsewhere.
pub(crate) fn name_elsewhere() -> Object {
    bounded(VISIBLE, 255).build()
}

pub(crate) fn card_or_null() -> Object {
    or_null(card())
}

pub(crate) fn card() -> Object {
    bounded(VISIBLE, 255).examples(["pm_card_visa"]).build()
}

pub(crate) fn url_or_null() -> Object {
    let pattern = r"^https?://[!-~]+$";
    or_null(bounded(pattern, 2_048).examples(["https://shop.example/back"]).build())
}

/// A host and a port.
pub(crate) fn address() -> Object {
    let pattern = r"^[!-~]+:[1-9]\d{0,4}$";
    text().pattern(Some(pattern)).max_length(Some(300)).examples(["10.0.0.4:9080"]).build()
}

/// Where a browser watches something.
pub(crate) fn stream_url() -> Object {
    let what = "Where a browser watches it as it changes (`new EventSource(stream_url)`), to be opened within a minute; \
                null if this node cannot sign one yet, and in events.";
    or_null(text().description(Some(what)).build())
}

/// An idempotency key, without quotes around it.
pub(crate) fn key() -> Object {
    bounded(r"^([ !#-~][ -~]*)?$", 255).examples(["6f1c9f0e-0c1b-4d6f-9d0f-6a2d0b9c7a11"]).build()
}

/// The code of a problem.
pub(crate) fn code() -> Object {
    text().enum_values(Some(Code::ALL.iter().map(|code| code.as_str()))).build()
}

/// A whole number.
pub(crate) fn number(least: u64, most: u64) -> Object {
    let number = ObjectBuilder::new().schema_type(Type::Integer);
    number.minimum(Some(least)).maximum(Some(most)).build()
}

/// Where a reader of events is.
pub(crate) fn event_cursor() -> Object {
    text().pattern(Some("^[A-Za-z0-9_-]+$")).examples(["now"]).build()
}

/// The ticket of a `stream_url`.
pub(crate) fn ticket() -> Object {
    text().build()
}

/// A challenge that was solved, as the solvers encode it.
pub(crate) fn solution() -> Object {
    text().build()
}

/// ETags as `If-Match` takes them.
pub(crate) fn etags() -> Object {
    text().pattern(Some(r#"^(\*|"[!#-~]*"( *, *"[!#-~]*")*)$"#)).examples(["\"3\""]).build()
}

/// A star and nothing else.
pub(crate) fn star() -> Object {
    text().enum_values(Some(["*"])).build()
}

/// A signature of the payment provider's.
pub(crate) fn signature() -> Object {
    text().examples(["t=1764262800,v1=5257a869..."]).build()
}

/// The words of a state.
pub(crate) fn word<T: Word>() -> Object {
    text().enum_values(Some(T::ALL.iter().map(|state| state.word()))).build()
}

pub(crate) fn word_or_null<T: Word>() -> Object {
    let words = T::ALL.iter().map(|state| serde_json::Value::from(state.word()));
    or_null(text().enum_values(Some(words.chain([serde_json::Value::Null]))).build())
}
