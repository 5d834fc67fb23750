//! JSON representations of products, stock levels and stock adjustments.

use engine::view::{Adjustment, ProductView};
use engine::{AdjustmentId, Currency, PaymentMode, ProductStatus, Stock, UnixMillis};
use serde::Serialize;
use utoipa::ToSchema;

use crate::api_enum::ApiEnum;
use crate::json::{MetadataJson, SerializeAsString, Timestamp};
use crate::schemas;
use crate::stream_ticket::StreamUrlSigner;

/// An item for sale.
#[derive(Serialize, ToSchema)]
#[schema(as = Product)]
pub(crate) struct ProductJson<'a> {
    id: &'a str,
    name: &'a str,
    price: PriceJson<'a>,
    /// The initial stock.
    stock: u64,
    max_per_buyer: u32,
    max_per_buyer_in_group: Option<u32>,
    hold_seconds: u64,
    #[schema(schema_with = schemas::time_or_null)]
    opens_at: Option<Timestamp>,
    #[schema(schema_with = schemas::time_or_null)]
    closes_at: Option<Timestamp>,
    /// The way that payment is collected.
    #[schema(schema_with = schemas::enum_of::<PaymentMode>)]
    payment: &'static str,
    /// The number of shards that share the stock.
    lanes: u16,
    #[schema(schema_with = schemas::enum_of::<ProductStatus>)]
    status: &'static str,
    current_stock: StockJson,
    #[schema(schema_with = schemas::stream_url)]
    stream_url: Option<String>,
    /// A counter that increases with each edit of the product's fields. Also returned as the `ETag`.
    revision: u64,
    #[schema(schema_with = schemas::time)]
    created_at: Timestamp,
    sku: Option<&'a str>,
    /// The product's description, as plain text.
    description: Option<&'a str>,
    image_url: Option<&'a str>,
    #[schema(schema_with = schemas::metadata)]
    metadata: MetadataJson<'a>,
    /// Whether buyers can change the quantity and metadata of their own reservations.
    buyer_can_edit: bool,
    /// Whether you must set a reservation's `charges` before it can be paid.
    require_charges: bool,
    /// Whether buyers can join the product's waitlist.
    waitlist: bool,
    /// The duration of the hold that a waitlisted buyer gets when units become free. Null means
    /// `hold_seconds`.
    offer_seconds: Option<u64>,
    /// The title under which the sale page shows the product with its other variants.
    article: Option<&'a str>,
    /// Whether the product is hidden from buyers without an access code.
    requires_code: bool,
}

/// The result of a change to all products of a product group.
#[derive(Serialize, ToSchema)]
#[schema(as = GroupChange)]
pub(crate) struct ProductGroupChangeJson<'a> {
    pub(crate) group: &'a str,
    /// The number of products in the group.
    pub(crate) products: u32,
    /// The number of products that changed.
    pub(crate) changed: u32,
    /// The number of products skipped because they are archived, or frozen after a failed stock check.
    pub(crate) skipped: u32,
}

/// The gross price of one unit.
#[derive(Serialize, ToSchema)]
#[schema(as = Price)]
pub(super) struct PriceJson<'a> {
    /// The amount in the smallest currency unit, such as cents.
    pub(super) amount: u64,
    #[schema(schema_with = schemas::currency)]
    pub(super) currency: SerializeAsString<'a, Currency>,
}

impl<'a> ProductJson<'a> {
    /// Renders a product with a signed URL for its stock stream.
    pub(crate) fn new(product: &'a ProductView, signer: &StreamUrlSigner<'_>) -> ProductJson<'a> {
        let terms = &product.terms;
        ProductJson {
            id: &product.id,
            name: &terms.name,
            price: PriceJson {
                amount: terms.price.amount,
                currency: SerializeAsString(&terms.price.currency),
            },
            stock: terms.stock,
            max_per_buyer: terms.max_per_buyer,
            max_per_buyer_in_group: terms.max_per_buyer_in_group,
            hold_seconds: terms.hold_duration.0 / 1_000,
            opens_at: optional_opens_at(terms.opens_at),
            closes_at: terms.closes_at.map(Timestamp),
            payment: terms.payment_mode.api_name(),
            lanes: terms.lane_count,
            status: product.status.api_name(),
            current_stock: product.into(),
            stream_url: signer.stock_url(product),
            revision: product.revision,
            created_at: Timestamp(product.created_at),
            sku: product.details.sku.as_deref(),
            description: product.details.description.as_deref(),
            image_url: product.details.image_url.as_deref(),
            metadata: MetadataJson(&product.details.metadata),
            buyer_can_edit: product.details.buyer_can_edit,
            require_charges: product.details.require_charges,
            waitlist: product.details.has_waitlist,
            offer_seconds: product.details.offer_duration.map(|offer| offer.0 / 1_000),
            article: product.details.article.as_deref(),
            requires_code: *product.details.requires_code,
        }
    }
}

/// Returns `None` for the Unix epoch, which is the value stored for an omitted `opens_at`. The response then
/// has null, so a client can send it back in a `PUT` without changing the product.
pub(super) fn optional_opens_at(time: UnixMillis) -> Option<Timestamp> {
    (time != UnixMillis::default()).then_some(Timestamp(time))
}

/// A product's stock levels. `available + held + sold` always equals `total`.
#[derive(Clone, Copy, Serialize, ToSchema)]
#[schema(as = Stock)]
pub(crate) struct StockJson {
    total: u64,
    available: u64,
    held: u64,
    sold: u64,
    /// A counter that increases with every change to the product.
    pub(crate) version: u64,
    /// Present if the product is in a quota: the available units for which all its quotas have room. The result of
    /// a stock adjustment omits it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    buyable: Option<u64>,
}

impl From<&ProductView> for StockJson {
    fn from(product: &ProductView) -> StockJson {
        StockJson { buyable: product.quota_room.map(|_| product.room().available), ..product.stock.into() }
    }
}

impl From<Stock> for StockJson {
    fn from(stock: Stock) -> StockJson {
        let Stock { total, available, held, sold, version } = stock;
        StockJson { total, available, held, sold, version, buyable: None }
    }
}

/// A stock adjustment and the resulting stock.
#[derive(Serialize, ToSchema)]
#[schema(as = Adjustment)]
pub(crate) struct AdjustmentJson<'a> {
    #[schema(schema_with = schemas::uuid)]
    id: SerializeAsString<'a, AdjustmentId>,
    product_id: &'a str,
    delta: i64,
    reason: &'a str,
    stock: StockJson,
    #[schema(schema_with = schemas::time)]
    created_at: Timestamp,
}

impl<'a> From<&'a Adjustment> for AdjustmentJson<'a> {
    fn from(adjustment: &'a Adjustment) -> AdjustmentJson<'a> {
        AdjustmentJson {
            id: SerializeAsString(&adjustment.id),
            product_id: &adjustment.product,
            delta: adjustment.delta,
            reason: &adjustment.reason,
            stock: adjustment.stock.into(),
            created_at: Timestamp(adjustment.created_at),
        }
    }
}
