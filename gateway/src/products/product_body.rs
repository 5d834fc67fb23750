//! The request bodies of `PUT /v1/products/{id}` and `POST /v1/groups/{group}/schedule`.

use std::str::FromStr;

use api_model::{ApiEnum, schemas};
use engine::command::GroupChange;
use engine::{
    Currency, DurationMillis, ImageUrl, LongText, Metadata, Money, OmittedIfDefault, PaymentMode,
    ProductDetails, ProductName, SaleTerms, Sku, UnixMillis, limits,
};
use serde::Deserialize;
use serde::de::IgnoredAny;
use utoipa::ToSchema;
use utoipa::openapi::Object;

use crate::handler::shared_fields::{
    EXPECTED_CURRENCY, EXPECTED_SINGLE_LINE, METADATA_FIELD, MetadataInput, deserialize_integer,
    deserialize_integer_or_null, deserialize_some, deserialize_some_integer, validate_metadata,
};
use crate::http::body::json_body::{FieldSpec, JsonBody, JsonObject};
use crate::http::problem::Problem;
use crate::http::time;
use crate::reservations::payment_body::is_http_url;

const HOLD_SECONDS_DEFAULT: u64 = 600;
const OPENS_AT: FieldSpec = (
    "opens_at",
    "an RFC 3339 time with `Z` or an offset, like \"2026-11-27T18:00:00+01:00\", or null to open immediately",
);
const CLOSES_AT: FieldSpec =
    ("closes_at", "an RFC 3339 time with `Z` or an offset, after `opens_at`, or null to never close");

/// Parameters for creating or replacing a product.
#[derive(Deserialize, ToSchema)]
#[schema(as = ProductDescription)]
#[serde(deny_unknown_fields)]
pub(crate) struct ProductBody {
    #[schema(schema_with = schemas::single_line_text)]
    name: String,
    #[schema(value_type = PriceInput)]
    price: JsonObject<PriceInput>,
    #[schema(maximum = 1_000_000_000)]
    #[serde(deserialize_with = "deserialize_integer")]
    stock: u64,
    #[schema(minimum = 1, maximum = 4_294_967_295_u64, format = Int64)]
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    max_per_buyer: Option<u32>,
    #[schema(minimum = 1, maximum = 4_294_967_295_u64, format = Int64)]
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    max_per_buyer_in_group: Option<u32>,
    #[schema(minimum = 1, maximum = 1_209_600)]
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    hold_seconds: Option<u64>,
    #[schema(schema_with = schemas::opens_at)]
    opens_at: Option<String>,
    #[schema(schema_with = schemas::closes_at)]
    closes_at: Option<String>,
    #[schema(schema_with = schemas::enum_or_null::<PaymentMode>)]
    payment: Option<String>,
    /// The number of shards that share the stock, at most the cluster's number of shards. It cannot be
    /// changed.
    #[schema(minimum = 1, maximum = 64)]
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    lanes: Option<u64>,
    #[schema(schema_with = sku_or_null_schema)]
    #[serde(default, deserialize_with = "deserialize_some")]
    sku: Option<Option<String>>,
    #[schema(schema_with = schemas::long_text_or_null)]
    #[serde(default, deserialize_with = "deserialize_some")]
    description: Option<Option<String>>,
    #[schema(schema_with = schemas::image_url_or_null)]
    #[serde(default, deserialize_with = "deserialize_some")]
    image_url: Option<Option<String>>,
    #[schema(schema_with = schemas::metadata_input)]
    #[serde(default, deserialize_with = "deserialize_some")]
    metadata: Option<Option<MetadataInput>>,
    paused: Option<bool>,
    #[serde(default, deserialize_with = "deserialize_some")]
    buyer_can_edit: Option<Option<bool>>,
    #[serde(default, deserialize_with = "deserialize_some")]
    require_charges: Option<Option<bool>>,
    #[serde(default, deserialize_with = "deserialize_some")]
    waitlist: Option<Option<bool>>,
    #[schema(minimum = 1, maximum = 1_209_600)]
    #[serde(default, deserialize_with = "deserialize_some_integer")]
    offer_seconds: Option<Option<u64>>,
    #[schema(schema_with = schemas::title_or_null)]
    #[serde(default, deserialize_with = "deserialize_some")]
    article: Option<Option<String>>,
    #[schema(maximum = 4_294_967_295_u64, format = Int64)]
    #[serde(default, deserialize_with = "deserialize_some_integer")]
    position: Option<Option<u32>>,
    #[serde(default, deserialize_with = "deserialize_some")]
    requires_code: Option<Option<bool>>,
    // Read-only fields, accepted so that a client can send back a product that it retrieved.
    #[schema(ignore, value_type = Option<String>)]
    id: Option<String>,
    #[schema(ignore, value_type = Option<String>)]
    status: Option<IgnoredAny>,
    #[schema(ignore, value_type = Option<String>)]
    current_stock: Option<IgnoredAny>,
    #[schema(ignore, value_type = Option<String>)]
    stream_url: Option<IgnoredAny>,
    #[schema(ignore, value_type = Option<String>)]
    pub(crate) revision: Option<u64>,
    #[schema(ignore, value_type = Option<String>)]
    created_at: Option<IgnoredAny>,
}

/// A validated `PUT` body. In each optional field, `None` keeps the stored value.
#[derive(Clone)]
pub(crate) struct ValidatedProduct {
    pub(crate) terms: SaleTerms,
    pub(crate) paused: Option<bool>,
    pub(crate) total_min: Option<Money>,
    sku: Option<Option<Sku>>,
    description: Option<Option<LongText>>,
    image_url: Option<Option<ImageUrl>>,
    metadata: Option<Metadata>,
    buyer_can_edit: Option<bool>,
    require_charges: Option<bool>,
    has_waitlist: Option<bool>,
    offer_duration: Option<Option<DurationMillis>>,
    article: Option<Option<ProductName>>,
    position: Option<Option<u32>>,
    requires_code: Option<bool>,
}

impl ValidatedProduct {
    /// Returns whether the request has only [`SaleTerms`] (name, price, limits and so on). Such a request
    /// need not be merged with the stored product.
    pub(crate) fn has_only_terms(&self) -> bool {
        matches!(
            self,
            ValidatedProduct {
                terms: _,
                paused: None,
                total_min: None,
                sku: None,
                description: None,
                image_url: None,
                metadata: None,
                buyer_can_edit: None,
                require_charges: None,
                has_waitlist: None,
                offer_duration: None,
                article: None,
                position: None,
                requires_code: None,
            }
        )
    }

    /// Returns the `stored` details with this request's fields applied.
    pub(crate) fn merge_details(&self, stored: ProductDetails) -> ProductDetails {
        ProductDetails {
            sku: self.sku.clone().unwrap_or(stored.sku),
            description: self.description.clone().unwrap_or(stored.description),
            image_url: self.image_url.clone().unwrap_or(stored.image_url),
            metadata: self.metadata.clone().unwrap_or(stored.metadata),
            buyer_can_edit: self.buyer_can_edit.unwrap_or(stored.buyer_can_edit),
            total_min: OmittedIfDefault(self.total_min.or(*stored.total_min)),
            require_charges: self.require_charges.unwrap_or(stored.require_charges),
            has_waitlist: self.has_waitlist.unwrap_or(stored.has_waitlist),
            offer_duration: self.offer_duration.unwrap_or(stored.offer_duration),
            article: OmittedIfDefault(self.article.clone().unwrap_or(stored.article.0)),
            position: self.position.map_or(stored.position, OmittedIfDefault),
            requires_code: self.requires_code.map_or(stored.requires_code, OmittedIfDefault),
        }
    }
}

#[derive(Deserialize, ToSchema)]
#[schema(as = PriceDescription)]
#[serde(deny_unknown_fields)]
pub(super) struct PriceInput {
    #[schema(maximum = 5_000_000_000_u64)]
    #[serde(deserialize_with = "deserialize_integer")]
    amount: u64,
    #[schema(schema_with = schemas::currency_input)]
    currency: String,
}

impl JsonBody for ProductBody {
    const FIELDS: &'static [FieldSpec] = &[
        ("name", EXPECTED_SINGLE_LINE),
        ("price", "an object with `amount` and `currency`"),
        ("price.amount", "an integer from 0 to 5000000000, in the smallest currency unit"),
        ("price.currency", EXPECTED_CURRENCY),
        ("stock", "an integer from 0 to 1000000000"),
        ("max_per_buyer", "an integer from 1 to 4294967295, or null for the default of 1"),
        ("max_per_buyer_in_group", "an integer from 1 to 4294967295, or null for no limit"),
        (
            "hold_seconds",
            "an integer from 1 to 86400 (1209600 if `payment` is \"external\"), or null for the default of 600",
        ),
        OPENS_AT,
        CLOSES_AT,
        ("payment", "one of \"provider\", \"external\", \"none\", or null for the default of \"provider\""),
        (
            "lanes",
            "an integer from 1 to 64 and at most the cluster's number of shards, or null for the default of 1",
        ),
        ("sku", Sku::EXPECTED),
        ("description", LongText::EXPECTED),
        ("image_url", ImageUrl::EXPECTED),
        METADATA_FIELD,
        ("paused", "true to pause the sale or false to resume it"),
        ("buyer_can_edit", "true to let buyers change their own reservations, or false"),
        ("require_charges", "true to refuse payment until a reservation's `charges` are set, or false"),
        ("waitlist", "true to let buyers join a waitlist, or false"),
        (
            "offer_seconds",
            "an integer from 1 to 86400 (1209600 if `payment` is \"external\"), or null to use `hold_seconds`",
        ),
        ("article", "up to 200 characters of text without control characters, or null"),
        ("position", "an integer from 0 to 4294967295 by which the sale page sorts, or null"),
        ("requires_code", "true to hide the product from buyers without an access code, or false"),
    ];
}

impl ProductBody {
    /// Rejects a body whose `id` differs from the id in the path. Such a body describes another product, and
    /// would overwrite this product's name, price and SKU.
    pub(crate) fn check_id(self, id: &str) -> Result<ProductBody, Problem> {
        if self.id.as_ref().is_some_and(|body_id| body_id != id) {
            return Err(Problem::invalid_request(
                "`id` differs from the id in the path; correct the path, or remove the read-only fields to \
                 copy the product",
            ));
        }
        Ok(self)
    }

    pub(crate) fn validate(self) -> Result<ValidatedProduct, Problem> {
        self.reject_read_only_fields()?;
        let image_url = parse_clearable::<ImageUrl>("image_url", &self.image_url)?;
        Self::check_field("image_url", image_url.iter().flatten().all(is_image_url))?;
        let terms = self.validate_terms()?;
        let offer_seconds_range = 1..=terms.payment_mode.hold_duration_max().0 / 1_000;
        Self::check_field(
            "offer_seconds",
            self.offer_seconds.flatten().is_none_or(|secs| offer_seconds_range.contains(&secs)),
        )?;
        Ok(ValidatedProduct {
            terms,
            paused: self.paused,
            total_min: None,
            sku: parse_clearable("sku", &self.sku)?,
            description: parse_clearable("description", &self.description)?,
            image_url,
            metadata: self.metadata.map(validate_metadata).transpose()?,
            buyer_can_edit: self.buyer_can_edit.map(Option::unwrap_or_default),
            require_charges: self.require_charges.map(Option::unwrap_or_default),
            has_waitlist: self.waitlist.map(Option::unwrap_or_default),
            offer_duration: self.offer_seconds.map(|seconds| seconds.map(DurationMillis::from_secs)),
            article: parse_clearable("article", &self.article)?,
            position: self.position,
            requires_code: self.requires_code.map(Option::unwrap_or_default),
        })
    }

    /// Rejects read-only fields in a body without `id`. Responses always include `id`, so such a body was not
    /// copied from one. Its sender expects every field to take effect, so none may be silently ignored.
    fn reject_read_only_fields(&self) -> Result<(), Problem> {
        let fields = [
            ("status", self.status),
            ("current_stock", self.current_stock),
            ("stream_url", self.stream_url),
            ("revision", self.revision.map(|_| IgnoredAny)),
            ("created_at", self.created_at),
        ];
        let read_only_field = fields.into_iter().find(|(_, value)| value.is_some() && self.id.is_none());
        read_only_field.and_then(|(name, _)| read_only_error(name)).map_or(Ok(()), Err)
    }

    fn validate_terms(&self) -> Result<SaleTerms, Problem> {
        let max_per_buyer = self.max_per_buyer.unwrap_or(1);
        let name: ProductName = Self::parse_field("name", &self.name)?;
        let price = parse_price(&self.price.0)?;
        Self::check_field("stock", self.stock <= limits::STOCK_MAX)?;
        Self::check_field("max_per_buyer", max_per_buyer > 0)?;
        Self::check_field("max_per_buyer_in_group", self.max_per_buyer_in_group != Some(0))?;
        let (opens_at, closes_at) = parse_sale_window(self.opens_at.as_deref(), self.closes_at.as_deref())?;
        let payment_mode = match self.payment.as_deref() {
            None => PaymentMode::Provider,
            Some(mode) => PaymentMode::from_api_name(mode).ok_or_else(|| Self::invalid_field("payment"))?,
        };
        let hold_duration = parse_hold_duration(self.hold_seconds, payment_mode)?;
        let lane_count = u16::try_from(self.lanes.unwrap_or(1)).unwrap_or(u16::MAX);
        Self::check_field("lanes", (1..=limits::LANES_MAX).contains(&lane_count))?;
        Ok(SaleTerms {
            name,
            price,
            stock: self.stock,
            max_per_buyer,
            max_per_buyer_in_group: self.max_per_buyer_in_group,
            hold_duration,
            opens_at,
            closes_at,
            payment_mode,
            lane_count,
        })
    }
}

/// Returns the error for a request that sets the read-only field `name`, or `None` if the field is writable.
pub(super) fn read_only_error(name: &str) -> Option<Problem> {
    let remedy = match name {
        "status" => "set `paused` or `opens_at` instead",
        "stock" | "current_stock" => "use POST /v1/products/{id}/stock-adjustments",
        "revision" => "send it in the If-Match header to make the change conditional",
        "id" | "lanes" | "stream_url" | "created_at" => "remove it",
        _ => return None,
    };
    Some(Problem::invalid_request(format!("`{name}` cannot be changed here; {remedy}")))
}

/// Parses an optional text field. An empty string clears it, like `null`.
fn parse_clearable<T: FromStr>(
    name: &str,
    field: &Option<Option<String>>,
) -> Result<Option<Option<T>>, Problem> {
    let Some(value) = field else { return Ok(None) };
    let text = value.as_deref().filter(|text| !text.is_empty());
    text.map(|text| ProductBody::parse_field(name, text)).transpose().map(Some)
}

/// Like [`is_http_url`], but allows unescaped spaces and non-ASCII characters. Product exports from online
/// shops contain such URLs, and browsers escape them.
pub(crate) fn is_image_url(url: &ImageUrl) -> bool {
    is_http_url(&url.replace(|c: char| !c.is_ascii_graphic(), "_"))
}

fn parse_price(price: &PriceInput) -> Result<Money, Problem> {
    ProductBody::check_field("price.amount", price.amount <= limits::UNIT_PRICE_MAX)?;
    let currency: Currency = ProductBody::parse_field("price.currency", &price.currency)?;
    Ok(Money { amount: price.amount, currency })
}

fn parse_hold_duration(seconds: Option<u64>, payment_mode: PaymentMode) -> Result<DurationMillis, Problem> {
    let seconds = seconds.unwrap_or(HOLD_SECONDS_DEFAULT);
    ProductBody::check_field(
        "hold_seconds",
        (1..=payment_mode.hold_duration_max().0 / 1_000).contains(&seconds),
    )?;
    Ok(DurationMillis::from_secs(seconds))
}

/// Parses the times at which the sale opens and closes. `opens_at` defaults to the Unix epoch. With the
/// current time as the default, clock skew could delay the opening, and a repeated `PUT` would change the
/// product.
fn parse_sale_window(
    opens_at: Option<&str>,
    closes_at: Option<&str>,
) -> Result<(UnixMillis, Option<UnixMillis>), Problem> {
    let opens_at = parse_time("opens_at", opens_at)?.unwrap_or_default();
    let closes_at = parse_time("closes_at", closes_at)?;
    ProductBody::check_field("closes_at", closes_at.is_none_or(|closes_at| closes_at > opens_at))?;
    Ok((opens_at, closes_at))
}

fn parse_time(name: &str, text: Option<&str>) -> Result<Option<UnixMillis>, Problem> {
    let parse = |text| time::parse_rfc3339(text).ok_or_else(|| ProductBody::invalid_field(name));
    text.map(parse).transpose()
}

/// The times at which the sale of a product group opens and closes. If a field is omitted, each product keeps
/// its current value.
#[derive(Deserialize, ToSchema)]
#[schema(as = Schedule)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScheduleBody {
    #[schema(schema_with = schemas::opens_at)]
    #[serde(default, deserialize_with = "deserialize_some")]
    opens_at: Option<Option<String>>,
    #[schema(schema_with = schemas::closes_at)]
    #[serde(default, deserialize_with = "deserialize_some")]
    closes_at: Option<Option<String>>,
}

impl JsonBody for ScheduleBody {
    const FIELDS: &'static [FieldSpec] = &[OPENS_AT, CLOSES_AT];
}

impl ScheduleBody {
    pub(crate) fn validate(self) -> Result<GroupChange, Problem> {
        if self.opens_at.is_none() && self.closes_at.is_none() {
            return Err(Problem::invalid_request("provide `opens_at`, `closes_at` or both"));
        }
        let opens_at = self.opens_at.map(|text| parse_time("opens_at", text.as_deref())).transpose()?;
        let closes_at = self.closes_at.map(|text| parse_time("closes_at", text.as_deref())).transpose()?;
        Ok(GroupChange { paused: None, opens_at: opens_at.map(Option::unwrap_or_default), closes_at })
    }
}

fn sku_or_null_schema() -> Object {
    schemas::clearable_string(schemas::SINGLE_LINE_PATTERN, 255)
}
