//! JSON representations of products, stock levels and stock adjustments.

use std::collections::BTreeMap;

use engine::view::{Adjustment, ProductView};
use engine::{PaymentMode, ProductDetails, ProductStatus, SaleTerms, Stock, UnixMillis};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa::openapi::schema::{Array, ArrayBuilder};

use crate::ScheduleWarning;
use crate::{Word, metadata_map, schemas, time_text};

/// An item for sale.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Product)]
pub struct ProductJson {
    pub id: String,
    pub name: String,
    pub price: PriceJson,
    /// The initial stock.
    #[serde(default)]
    #[schema(required)]
    pub stock: u64,
    /// The product's own limit, or else its sale's, or else 1.
    pub max_per_buyer: u32,
    pub max_per_buyer_in_group: Option<u32>,
    pub hold_seconds: u64,
    /// The later of the product's own opening and its sale's. With `requires_code`, its own can be earlier.
    #[schema(schema_with = schemas::time_or_null)]
    pub opens_at: Option<String>,
    /// The earlier of the product's own closing and its sale's.
    #[schema(schema_with = schemas::time_or_null)]
    pub closes_at: Option<String>,
    /// The way that payment is collected.
    #[schema(schema_with = schemas::enum_of::<PaymentMode>)]
    pub payment: Word<PaymentMode>,
    /// The number of shards that share the stock.
    #[serde(default = "one_lane")]
    #[schema(required)]
    pub lanes: u16,
    #[schema(schema_with = schemas::enum_of::<ProductStatus>)]
    pub status: Word<ProductStatus>,
    pub current_stock: StockJson,
    #[schema(schema_with = schemas::stream_url)]
    pub stream_url: Option<String>,
    /// A counter that increases with each edit of the product's fields. Also returned as the `ETag`.
    pub revision: u64,
    #[serde(default)]
    #[schema(schema_with = schemas::time, required)]
    pub created_at: String,
    pub sku: Option<String>,
    /// The product's description, as plain text.
    pub description: Option<String>,
    pub image_url: Option<String>,
    #[serde(default)]
    #[schema(schema_with = schemas::metadata, required)]
    pub metadata: BTreeMap<String, String>,
    /// Whether buyers can change the quantity and metadata of their own reservations.
    #[serde(default)]
    #[schema(required)]
    pub buyer_can_edit: bool,
    /// Whether you must set a reservation's `charges` before it can be paid.
    #[serde(default)]
    #[schema(required)]
    pub require_charges: bool,
    /// Whether buyers can join the product's waitlist.
    #[serde(default)]
    #[schema(required)]
    pub waitlist: bool,
    /// The duration of the hold that a waitlisted buyer gets when units become free. Null means
    /// `hold_seconds`.
    pub offer_seconds: Option<u64>,
    /// The title under which the sale page shows the product with its other variants.
    pub article: Option<String>,
    /// The sale page shows lower numbers first, and null last.
    #[schema(required, format = Int64)]
    pub position: Option<u32>,
    /// Whether the product is hidden from buyers without an access code.
    #[serde(default)]
    #[schema(required)]
    pub requires_code: bool,
    /// Whether the product is neither on sale nor shown to any buyer.
    #[serde(default)]
    #[schema(required)]
    pub draft: bool,
}

fn one_lane() -> u16 {
    1
}

/// The result of a change to a whole sale.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = GroupChange)]
pub struct ProductGroupChangeJson {
    pub group: String,
    /// The number of products in the group.
    pub products: u32,
    /// The number of products that changed.
    pub changed: u32,
    /// The number of products skipped because they are archived, or frozen after a failed stock check.
    pub skipped: u32,
    /// How the group's queue or draw does not fit a new opening time. Omitted if it does.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub warnings: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    #[schema(schema_with = warning_codes_schema)]
    pub warning_codes: Vec<Word<ScheduleWarning>>,
}

fn warning_codes_schema() -> Array {
    let description = "The code of each of the `warnings`, in their order.";
    ArrayBuilder::new().items(schemas::enum_of::<ScheduleWarning>()).description(Some(description)).build()
}

/// The gross price of one unit.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Price)]
pub struct PriceJson {
    /// The amount in the smallest currency unit, such as cents.
    pub amount: u64,
    #[schema(schema_with = schemas::currency)]
    pub currency: String,
}

impl ProductJson {
    pub fn new(product: &ProductView, stream_url: Option<String>) -> ProductJson {
        let &ProductView {
            ref id,
            ref terms,
            ref details,
            revision,
            lane: _,
            status,
            quota_room: _,
            stock: _,
            own_terms: _,
            created_at,
        } = product;
        let &SaleTerms {
            ref name,
            price,
            stock,
            max_per_buyer,
            max_per_buyer_in_group,
            hold_duration,
            opens_at,
            closes_at,
            payment_mode,
            lane_count,
        } = terms;
        let ProductDetails {
            ref sku,
            ref description,
            ref article,
            position,
            ref image_url,
            ref metadata,
            requires_code,
            buyer_can_edit,
            require_charges,
            has_waitlist,
            offer_duration,
            total_min: _,
            ref extension,
        } = **details;

        ProductJson {
            id: id.to_string(),
            name: name.to_string(),
            price: PriceJson { amount: price.amount, currency: price.currency.to_string() },
            stock,
            max_per_buyer,
            max_per_buyer_in_group,
            hold_seconds: hold_duration.0 / 1_000,
            opens_at: optional_opens_at(opens_at),
            closes_at: closes_at.map(time_text),
            payment: payment_mode.into(),
            lanes: lane_count,
            status: status.into(),
            current_stock: product.into(),
            stream_url,
            revision,
            created_at: time_text(created_at),
            sku: sku.as_deref().map(String::from),
            description: description.as_deref().map(String::from),
            image_url: image_url.as_deref().map(String::from),
            metadata: metadata_map(metadata),
            buyer_can_edit,
            require_charges,
            waitlist: has_waitlist,
            offer_seconds: offer_duration.map(|offer| offer.0 / 1_000),
            article: article.as_deref().map(String::from),
            position: *position,
            requires_code: *requires_code,
            draft: extension.is_draft,
        }
    }
}

/// Returns `None` for the Unix epoch, which is the value stored for an omitted `opens_at`. The response then
/// has null, so a client can send it back in a `PUT` without changing the product.
pub fn optional_opens_at(time: UnixMillis) -> Option<String> {
    (time != UnixMillis::default()).then(|| time_text(time))
}

/// A product's stock levels. `available + held + sold` always equals `total`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Stock)]
pub struct StockJson {
    pub total: u64,
    pub available: u64,
    pub held: u64,
    pub sold: u64,
    /// A counter that increases with every change to the product.
    #[serde(default)]
    #[schema(required)]
    pub version: u64,
    /// Present if the product is in a quota: the available units for which all its quotas have room. The result of
    /// a stock adjustment omits it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub buyable: Option<u64>,
    /// The held and sold units that a count has not found. Units that come back pay it off first.
    #[serde(default)]
    #[schema(required)]
    pub shortfall: u64,
    /// Whether a payment starts only while a real unit is left for it. It ends when the shortfall is paid off.
    #[serde(default)]
    #[schema(required)]
    pub payments_protected: bool,
}

impl From<&ProductView> for StockJson {
    fn from(product: &ProductView) -> StockJson {
        StockJson { buyable: product.quota_room.map(|_| product.room().available), ..product.stock.into() }
    }
}

impl From<Stock> for StockJson {
    fn from(stock: Stock) -> StockJson {
        let Stock { total, available, held, sold, extension, version } = stock;
        StockJson {
            total,
            available,
            held,
            sold,
            version,
            buyable: None,
            shortfall: extension.shortfall,
            payments_protected: extension.protects_payments,
        }
    }
}

/// A stock adjustment and the resulting stock.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Adjustment)]
pub struct AdjustmentJson {
    #[schema(schema_with = schemas::uuid)]
    pub id: String,
    pub product_id: String,
    pub delta: i64,
    pub reason: String,
    pub stock: StockJson,
    #[schema(schema_with = schemas::time)]
    pub created_at: String,
    /// In the response to an adjustment, what it could not do. Omitted if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub warnings: Vec<String>,
}

impl From<&Adjustment> for AdjustmentJson {
    fn from(adjustment: &Adjustment) -> AdjustmentJson {
        AdjustmentJson {
            id: adjustment.id.to_string(),
            product_id: adjustment.product.to_string(),
            delta: adjustment.delta,
            reason: adjustment.reason.to_string(),
            stock: adjustment.stock.into(),
            created_at: time_text(adjustment.created_at),
            warnings: Vec::new(),
        }
    }
}

/// How a column of a file is read.
#[derive(Clone, Debug, Deserialize, Serialize, ToSchema)]
pub struct ImportColumn {
    pub header: String,
    /// The product's field, or null if the column is not imported.
    #[schema(required)]
    pub field: Option<String>,
    /// Whether the file is refused until this column is mapped or ignored.
    pub undecided: bool,
}
