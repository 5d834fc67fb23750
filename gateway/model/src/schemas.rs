//! OpenAPI schemas of individual API fields. Their limits match the validation in the `engine` crate's types.

use engine::limits;
use utoipa::openapi::schema::{
    AdditionalProperties, Array, ArrayBuilder, ObjectBuilder, SchemaFormat, SchemaType, Type,
};
use utoipa::openapi::{KnownFormat, Object};

use crate::ApiEnum;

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

pub fn opens_at() -> Object {
    time_input("2026-11-27T18:00:00Z")
}

pub fn closes_at() -> Object {
    time_input("2026-11-29T18:00:00Z")
}

/// An RFC 3339 time with any offset, or null.
pub fn time_input(example: &str) -> Object {
    let pattern = r"^\d{4}-(0[1-9]|1[0-2])-(0[1-9]|[12]\d|3[01])T([01]\d|2[0-3]):[0-5]\d:[0-5]\d(\.\d{1,9})?(Z|[+-]([01]\d|2[0-3]):[0-5]\d)$";
    or_null(string().pattern(Some(pattern)).examples([example]).build())
}

/// A product id. `.` and `..` are excluded because clients remove them from URL paths.
pub fn product_id() -> Object {
    bounded_string(r"^(?!\.{1,2}$)[A-Za-z0-9_.-]*$", 64).examples(["sample"]).build()
}

pub fn buyer_id() -> Object {
    bounded_string(VISIBLE_ASCII_PATTERN, 255).examples(["alice"]).build()
}

/// A buyer id in a URL path. Excludes `.` and `..`, as [`product_id`] does.
pub fn buyer_id_in_path() -> Object {
    bounded_string(r"^(?!\.{1,2}$)[!-~]*$", 255).examples(["alice"]).build()
}

/// The name of an event destination: a webhook, a PostgreSQL database or a Kafka cluster.
pub fn sink_name() -> Object {
    bounded_string("^[a-z0-9_-]*$", 48).examples(["reports"]).build()
}

pub fn currency() -> Object {
    string().pattern(Some("^[a-z]{3}$")).examples(["usd"]).build()
}

pub fn currency_input() -> Object {
    string().pattern(Some("^[A-Za-z]{3}$")).examples(["usd"]).build()
}

pub fn product_group_id() -> Object {
    bounded_string("^[A-Za-z0-9_-]*$", 64).examples(["sample"]).build()
}

pub fn name_in_group() -> Object {
    bounded_string("^[A-Za-z0-9_-]*$", 64).examples(["early"]).build()
}

pub fn product_ids() -> Array {
    ArrayBuilder::new()
        .items(product_id())
        .max_items(Some(limits::LISTED_PRODUCTS_PER_GROUP))
        .unique_items(true)
        .build()
}

pub fn access_code() -> Object {
    string().min_length(Some(1)).examples(["K7QM-2XWD-9HTB"]).build()
}

pub fn title_or_null() -> Object {
    clearable_string(SINGLE_LINE_PATTERN, 200)
}

pub fn by_country(value_types: impl IntoIterator<Item = Type>) -> Object {
    ObjectBuilder::new()
        .schema_type(SchemaType::from_iter([Type::Object, Type::Null]))
        .additional_properties(Some(ObjectBuilder::new().schema_type(SchemaType::from_iter(value_types))))
        .build()
}

/// An id from the merchant's own systems: a SKU or a reservation's `reference`.
pub fn external_id() -> Object {
    bounded_string(SINGLE_LINE_PATTERN, 255).build()
}

/// A text field that a client clears by sending `null` or an empty string.
pub fn clearable_string(pattern: &str, length_max: usize) -> Object {
    or_null(string().pattern(Some(pattern)).max_length(Some(length_max)).build())
}

pub fn long_text_or_null() -> Object {
    clearable_string(MULTILINE_PATTERN, 20_000)
}

pub fn image_url_or_null() -> Object {
    clearable_string("^(https?://.+)?$", 2_048)
}

pub fn metadata() -> Object {
    ObjectBuilder::new().additional_properties(Some(string())).build()
}

pub fn metadata_input() -> Object {
    let value = clearable_string(r"^[^\x00]*$", limits::METADATA_VALUE_CHARS_MAX);
    ObjectBuilder::new()
        .schema_type(SchemaType::from_iter([Type::Object, Type::Null]))
        .property_names(Some(bounded_string(SINGLE_LINE_PATTERN, limits::METADATA_KEY_CHARS_MAX).build()))
        .additional_properties(Some(ObjectBuilder::from(value)))
        .build()
}

/// One line of text, such as a product name or the reason for a stock adjustment.
pub fn activity_text() -> Object {
    bounded_string(SINGLE_LINE_PATTERN, 100).build()
}

pub fn single_line_text() -> Object {
    bounded_string(SINGLE_LINE_PATTERN, 200).build()
}

/// The merchant's own id for a reservation.
pub fn reference_or_null() -> Object {
    or_null(bounded_string(SINGLE_LINE_PATTERN, 255).examples(["cart-77"]).build())
}

pub fn payment_method_or_null() -> Object {
    or_null(bounded_string(VISIBLE_ASCII_PATTERN, 255).examples(["pm_card_visa"]).build())
}

/// The payment provider's id of an object.
pub fn provider_object_id_or_null() -> Object {
    or_null(bounded_string(VISIBLE_ASCII_PATTERN, 255).build())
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

pub fn return_url_or_null() -> Object {
    let pattern = r"^[A-Za-z][A-Za-z0-9+.-]*:/[!-~]*$";
    or_null(bounded_string(pattern, 2_048).examples(["https://shop.example/back"]).build())
}

pub fn email_or_null() -> Object {
    or_null(string().max_length(Some(254)).examples(["alice@shop.example"]).build())
}

/// A `host:port` address.
pub fn host_and_port() -> Object {
    let pattern = r"^[!-~]+:[1-9]\d{0,4}$";
    string().pattern(Some(pattern)).max_length(Some(300)).examples(["10.0.0.4:9080"]).build()
}

pub fn stream_url() -> Object {
    let description = "URL of a server-sent event stream of changes to this object, for use with `new \
         EventSource(stream_url)`. Open it within one minute. Null in events, or if the node cannot sign \
         the URL yet.";
    or_null(string().description(Some(description)).build())
}

/// An idempotency key, without surrounding quotes.
pub fn idempotency_key() -> Object {
    bounded_string(r"^([ !#-~][ -~]*)?$", 255).examples(["6f1c9f0e-0c1b-4d6f-9d0f-6a2d0b9c7a11"]).build()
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
