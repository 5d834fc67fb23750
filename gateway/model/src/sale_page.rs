//! The products of a sale page, and their stock.

use engine::access::AccessModeKind;
use engine::quota::QuotaRoom;
use engine::view::ProductView;
use engine::{PaymentMode, ProductDetails, ProductStatus, SaleTerms};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{DrawJson, PriceJson, QueueStatusJson, SaleState, Word, optional_opens_at, schemas, time_text};

/// Maximum number of products on a sale page.
pub const PAGE_PRODUCTS_MAX: usize = 500;

/// The public fields of a product.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = SalePageProduct)]
pub struct SalePageProductJson {
    pub id: String,
    pub name: String,
    #[schema(required)]
    pub article: Option<String>,
    /// The sale page shows lower numbers first, and null last.
    #[schema(required, format = Int64)]
    pub position: Option<u32>,
    #[schema(required)]
    pub description: Option<String>,
    #[schema(required)]
    pub image_url: Option<String>,
    /// The paths of the article's uploaded photos. Omitted if it has none.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub photos: Vec<String>,
    pub price: PriceJson,
    pub max_per_buyer: u32,
    #[schema(required)]
    pub max_per_buyer_in_group: Option<u32>,
    pub hold_seconds: u64,
    /// The time to pay for a waitlist's offer or a draw's win. Omitted if `hold_seconds` applies.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub offer_seconds: Option<u64>,
    #[schema(schema_with = schemas::enum_of::<PaymentMode>)]
    pub payment: Word<PaymentMode>,
    pub waitlist: bool,
    pub require_charges: bool,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub opens_at: Option<String>,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub closes_at: Option<String>,
    pub revision: u64,
}

impl SalePageProductJson {
    pub fn new(product: &ProductView, photos: Vec<String>) -> SalePageProductJson {
        let &ProductView {
            ref id,
            ref terms,
            ref details,
            revision,
            lane: _,
            status: _,
            quota_room: _,
            stock: _,
            own_terms: _,
            created_at: _,
        } = product;
        let &SaleTerms {
            ref name,
            price,
            stock: _,
            max_per_buyer,
            max_per_buyer_in_group,
            hold_duration,
            opens_at,
            closes_at,
            payment_mode,
            lane_count: _,
        } = terms;
        let ProductDetails {
            sku: _,
            ref description,
            ref article,
            position,
            ref image_url,
            metadata: _,
            requires_code: _,
            buyer_can_edit: _,
            require_charges,
            has_waitlist,
            offer_duration,
            total_min: _,
            extension: _,
        } = **details;

        SalePageProductJson {
            id: id.to_string(),
            name: name.to_string(),
            article: article.as_deref().map(String::from),
            position: *position,
            description: description.as_deref().map(String::from),
            image_url: image_url.as_deref().map(String::from),
            photos,
            price: PriceJson { amount: price.amount, currency: price.currency.to_string() },
            max_per_buyer,
            max_per_buyer_in_group,
            hold_seconds: hold_duration.0 / 1_000,
            offer_seconds: offer_duration.map(|offer| offer.0 / 1_000),
            payment: payment_mode.into(),
            waitlist: has_waitlist,
            require_charges,
            opens_at: optional_opens_at(opens_at),
            closes_at: closes_at.map(time_text),
            revision,
        }
    }
}

/// A product's status and stock.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = SalePageProductStock)]
pub struct ProductStockJson {
    pub id: String,
    #[schema(schema_with = schemas::enum_of::<ProductStatus>)]
    pub status: Word<ProductStatus>,
    /// The units for which both the stock and all quotas have room.
    pub available: u64,
    /// The further units that become available if every hold ends unpaid.
    pub held: u64,
    /// Whether one of the product's quotas has no room. Omitted if false.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub quota_full: bool,
    pub revision: u64,
}

impl ProductStockJson {
    pub fn new(product: &ProductView) -> ProductStockJson {
        let QuotaRoom { available, unsold } = product.room();
        let status = product.status.into();
        let revision = product.revision;
        ProductStockJson {
            id: product.id.to_string(),
            status,
            available,
            held: unsold - available,
            quota_full: product.quota_room.is_some_and(|room| room.available == 0),
            revision,
        }
    }
}

/// The parts of a sale page that change during the sale.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = SalePageStock)]
pub struct SalePageStockJson {
    /// The server's time. Add the `Age` header if a cache served the response.
    #[schema(schema_with = schemas::time)]
    pub now: String,
    #[schema(schema_with = schemas::enum_of::<AccessModeKind>)]
    pub mode: Word<AccessModeKind>,
    /// The state of the whole sale, as in the group.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = schemas::enum_of::<SaleState>)]
    pub state: Option<Word<SaleState>>,
    pub products: Vec<ProductStockJson>,
    /// The `revision` of the group's settings.
    #[serde(default)]
    #[schema(required)]
    pub sale_revision: u64,
    /// Present if the group has access codes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub has_codes: Option<bool>,
    /// The queue's status, if `mode` is `queue`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub queue: Option<QueueStatusJson>,
    /// The draw, if `mode` is `draw`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub draw: Option<DrawJson>,
    /// The longest time to wait before the next request. It depends on the state of the sale and on the load.
    #[schema(required = false, value_type = u64)]
    pub poll_after_seconds: Option<u64>,
}
