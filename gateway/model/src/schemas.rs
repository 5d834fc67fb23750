//! OpenAPI schemas of parameters and of the fields of responses. Those of request bodies come from [`crate::request`].

use engine::{ActivityText, BuyerId, GroupId, ProductId, QuotaName, Sku};
use utoipa::openapi::schema::{AdditionalProperties, ObjectBuilder, SchemaFormat, SchemaType, Type};
use utoipa::openapi::{KnownFormat, Object};

use crate::ApiEnum;
use crate::request::IDEMPOTENCY_KEY_CHARS_MAX;

/// Text without control characters, as defined by [`char::is_control`].
pub const SINGLE_LINE_PATTERN: &str = r"^[^\x00-\x1f\x7f-\x9f]*$";
/// Like [`SINGLE_LINE_PATTERN`], but allows line breaks and tabs.
pub const MULTILINE_PATTERN: &str = r"^[^\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]*$";
pub const VISIBLE_ASCII_PATTERN: &str = r"^[!-~]*$";
/// `.` and `..` are excluded because clients remove them from URL paths.
pub const PRODUCT_ID_PATTERN: &str = r"^(?!\.{1,2}$)[A-Za-z0-9_.-]*$";
pub const NAME_PATTERN: &str = "^[A-Za-z0-9_-]*$";

pub fn string() -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::String)
}

pub fn bounded_string(pattern: &str, length_max: usize) -> ObjectBuilder {
    string().pattern(Some(pattern)).min_length(Some(1)).max_length(Some(length_max))
}

pub fn or_null(object: Object) -> Object {
    let types = SchemaType::from_iter([Type::String, Type::Null]);
    ObjectBuilder::from(object).schema_type(types).build()
}

/// The id of a reservation, an order, a refund, a return or a stock adjustment.
pub fn uuid() -> Object {
    string().format(Some(SchemaFormat::Custom("uuid".to_owned()))).build()
}

pub fn uuid_or_null() -> Object {
    or_null(uuid())
}

/// An RFC 3339 timestamp.
pub fn time() -> Object {
    string().format(Some(SchemaFormat::KnownFormat(KnownFormat::DateTime))).build()
}

pub fn time_or_null() -> Object {
    or_null(time())
}

pub fn product_id() -> Object {
    bounded_string(PRODUCT_ID_PATTERN, ProductId::CHARS_MAX).examples(["sample"]).build()
}

pub fn buyer_id() -> Object {
    bounded_string(VISIBLE_ASCII_PATTERN, BuyerId::CHARS_MAX).examples(["alice"]).build()
}

/// A buyer id in a URL path. Excludes `.` and `..`, as [`product_id`] does.
pub fn buyer_id_in_path() -> Object {
    bounded_string(r"^(?!\.{1,2}$)[!-~]*$", BuyerId::CHARS_MAX).examples(["alice"]).build()
}

/// The name of an event destination: a webhook, a PostgreSQL database or a Kafka cluster.
pub fn sink_name() -> Object {
    bounded_string("^[a-z0-9_-]*$", 48).examples(["reports"]).build()
}

pub fn currency() -> Object {
    string().pattern(Some("^[a-z]{3}$")).examples(["usd"]).build()
}

pub fn product_group_id() -> Object {
    bounded_string(NAME_PATTERN, GroupId::CHARS_MAX).examples(["sample"]).build()
}

pub fn name_in_group() -> Object {
    bounded_string(NAME_PATTERN, QuotaName::CHARS_MAX).examples(["early"]).build()
}

/// An id from the merchant's own systems: a SKU or a reservation's `reference`.
pub fn external_id() -> Object {
    bounded_string(SINGLE_LINE_PATTERN, Sku::CHARS_MAX).build()
}

pub fn metadata() -> Object {
    ObjectBuilder::new().additional_properties(Some(string())).build()
}

pub fn activity_text() -> Object {
    bounded_string(SINGLE_LINE_PATTERN, ActivityText::CHARS_MAX).build()
}

/// The payment provider's `next_action` object. Lists only the fields that clients need, and allows others.
pub fn next_action_or_null() -> Object {
    let description = "The action that the buyer must take to continue, in the payment provider's format. Callers \
         that are not acting for the buyer see only its `type`.";
    let open_object =
        || ObjectBuilder::new().additional_properties(Some(AdditionalProperties::FreeForm(true)));
    let text = |description: &str| string().description(Some(description));
    open_object()
        .schema_type(SchemaType::from_iter([Type::Object, Type::Null]))
        .description(Some(description))
        .property("type", text("Such as `redirect_to_url` or `use_stripe_sdk`."))
        .property(
            "client_secret",
            text("Unless the action has a URL to redirect to, the argument of `stripe.handleNextAction`."),
        )
        .property("redirect_to_url", open_object().property("url", text("The page to send the buyer to.")))
        .build()
}

pub fn stream_url() -> Object {
    let description = "URL of a server-sent event stream of changes to this object, for use with `new \
         EventSource(stream_url)`. Open it within one minute. Null in events, or if the node cannot sign \
         the URL yet.";
    or_null(string().description(Some(description)).build())
}

/// An idempotency key, without surrounding quotes.
pub fn idempotency_key() -> Object {
    bounded_string(r"^([ !#-~][ -~]*)?$", IDEMPOTENCY_KEY_CHARS_MAX)
        .examples(["6f1c9f0e-0c1b-4d6f-9d0f-6a2d0b9c7a11"])
        .build()
}

pub fn integer(min: u64, max: u64) -> Object {
    let integer = ObjectBuilder::new().schema_type(Type::Integer);
    integer.minimum(Some(min)).maximum(Some(max)).build()
}

/// The signed `ticket` query parameter that authorizes a client to open an event stream.
pub fn stream_ticket() -> Object {
    string().build()
}

/// The value of `If-Match`.
pub fn etags() -> Object {
    string().pattern(Some(r#"^(\*|"[!#-~]*"( *, *"[!#-~]*")*)$"#)).examples(["\"3\""]).build()
}

/// The content of a file.
pub fn file_content() -> Object {
    string().format(Some(SchemaFormat::KnownFormat(KnownFormat::Binary))).build()
}

pub fn refund_source() -> Object {
    let description = "`provider` if the refund was made at the payment provider, such as in its dashboard.";
    string().enum_values(Some(["api", "provider"])).description(Some(description)).build()
}

/// The status of a buyer's place in a queue.
pub fn queue_entry_status() -> Object {
    string().enum_values(Some(["waiting", "admitted", "expired", "done"])).build()
}

pub fn waitlist_status() -> Object {
    let names = ["waiting", "offered", "purchased", "declined", "expired", "limit_reached", "sale_ended"];
    string().enum_values(Some(names)).build()
}

pub fn draw_entry_status() -> Object {
    string().enum_values(Some(["entered", "won", "lost"])).build()
}

/// The API names of all variants of `T`.
pub fn enum_of<T: ApiEnum>() -> Object {
    string().enum_values(Some(T::ALL.iter().map(|variant| variant.api_name()))).build()
}

pub fn enum_or_null<T: ApiEnum>() -> Object {
    let names = T::ALL.iter().map(|variant| serde_json::Value::from(variant.api_name()));
    or_null(string().enum_values(Some(names.chain([serde_json::Value::Null]))).build())
}
