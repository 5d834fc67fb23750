//! The bodies that create, change and schedule products, and that adjust their stock.

use engine::limits::{
    EXTERNAL_HOLD_DURATION_MAX, HOLD_DURATION_MAX, LANES_MAX, LISTED_PRODUCTS_PER_GROUP, PHOTOS_PER_ARTICLE,
    UNIT_PRICE_MAX,
};
use engine::storefront::ImageId;
use engine::{
    AdjustmentReason, Currency, ImageUrl, LongText, Metadata, PaymentMode, ProductId, ProductName, Sku,
};

use super::body::{Nested, bodies};
use super::groups::ProductIds;
use super::numbers::{Delta, Integer, NonNegative, OrDefault, Positive, Seconds, Units};
use super::rule::{Flag, Ignored, List, Omittable, ReadOnly, Required};
use super::texts::{Clearable, EndTime, StartTime};
use crate::Word;

/// The limit of a product with another `payment` than `external` is lower.
pub(super) type HoldSeconds = Seconds<1, { EXTERNAL_HOLD_DURATION_MAX.0 / 1_000 }>;
pub(super) type UnitPrice = Integer<u64, 0, UNIT_PRICE_MAX>;

fn hold_seconds_wording() -> String {
    let max = HOLD_DURATION_MAX.0 / 1_000;
    let external_max = EXTERNAL_HOLD_DURATION_MAX.0 / 1_000;
    format!("an integer from 1 to {max} ({external_max} if `payment` is \"external\")")
}

// A patch of a product is a `ProductBody` with only some of its fields.
bodies! {
    /// Parameters for creating or replacing a product.
    pub struct ProductBody as "ProductDescription" {
        name: Required<ProductName>,
        price: Required<Nested<PriceBody>>,
        stock: Required<Units>,
        max_per_buyer: Omittable<Option<Positive>> => "{}, or null for the sale's limit, or else 1",
        max_per_buyer_in_group: Omittable<Option<Positive>> => "{}, or null for no limit",
        hold_seconds: OrDefault<HoldSeconds, 600> => hold_seconds_wording(),
        opens_at: Omittable<Option<StartTime>> => "{}, or null to open as soon as the sale does",
        closes_at: Omittable<Option<EndTime>> => "{}, after `opens_at`, or null to close with the sale",
        payment: Option<Word<PaymentMode>> => "{}, or null for the default of \"provider\"",
        /// The number of shards that share the stock, at most the cluster's number of shards. It cannot be changed.
        lanes: OrDefault<Integer<u16, 1, { LANES_MAX as u64 }>, 1> => "{} and at most the cluster's number of shards",
        sku: Omittable<Clearable<Sku>>,
        description: Omittable<Clearable<LongText>>,
        image_url: Omittable<Clearable<ImageUrl>>,
        metadata: Omittable<Option<Metadata>>,
        paused: Option<bool> => "true to pause the product or false to resume it",
        draft: Omittable<Flag> => "true to keep the product off sale and from all buyers, or false to publish it",
        buyer_can_edit: Omittable<Flag> => "true to let buyers change their own reservations, or false",
        require_charges: Omittable<Flag> => "true to refuse payment until a reservation's `charges` are set, or false",
        waitlist: Omittable<Flag> => "true to let buyers join a waitlist, or false",
        offer_seconds: Omittable<Option<HoldSeconds>> => hold_seconds_wording() + ", or null to use `hold_seconds`",
        article: Omittable<Clearable<ProductName>>,
        position: Omittable<Option<Integer<u32, 0, { u32::MAX as u64 }>>> => "{} by which the sale page sorts",
        requires_code: Omittable<Flag> => "true to hide the product from buyers without an access code, or false",
        id: ReadOnly<String>,
        status: ReadOnly<Ignored>,
        current_stock: ReadOnly<Ignored>,
        stream_url: ReadOnly<Ignored>,
        revision: ReadOnly<u64>,
        created_at: ReadOnly<Ignored>,
    }

    /// The gross price of one unit.
    pub struct PriceBody as "PriceDescription" {
        amount: Required<UnitPrice> => "{}, in the smallest currency unit",
        currency: Required<Currency>,
    }

    /// The times at which a sale opens and closes. An omitted field keeps its value.
    pub struct ScheduleBody as "Schedule" {
        opens_at: Omittable<Option<StartTime>> => "{}, or null to open immediately",
        closes_at: Omittable<Option<EndTime>> => "{}, after `opens_at`, or null to never close",
        /// Moves the group's draw too. Its entries close at this time, and open at `opens_at` unless it already has
        /// some. A draw with entries can only close later.
        draw_closes_at: Option<EndTime> => "{}, in the future and after the draw opens",
    }

    /// One price for several products of a sale.
    pub struct PricesBody as "PriceChange" {
        price: Nested<PriceBody>,
        /// The products to change. The default is all that are not archived.
        products: Omittable<ProductIds<List<ProductId, 1, LISTED_PRODUCTS_PER_GROUP>>> => "{} ids of the group's products",
    }

    /// A stock change. Provide exactly one of `delta`, `total` and `on_hand`.
    pub struct StockAdjustmentBody as "StockAdjustment" {
        delta: Option<Delta>,
        total: Option<Units> => "{} (available + held + sold)",
        on_hand: Option<Units> => "{} (available + held)",
        expected_sold: Option<NonNegative> => "{} (the sold units that `on_hand` leaves out, or else the required `sold`)",
        /// The default is true, except with `delta`.
        allow_shortfall: Option<bool> => "true to accept fewer units than are held and sold, or false",
        /// The default is true with `on_hand`. If it is false, `sold` must equal `expected_sold`.
        deduct_sales: Option<bool> => "true to deduct the sales since `expected_sold` from `on_hand`, which it needs, or false",
        /// The default is true if a shortfall is allowed.
        protect_payments: Option<bool> => "true to start a payment only while a real unit is left for it, or false",
        reason: AdjustmentReason,
    }

    /// An article's photos, in the order in which the sale page shows them.
    pub struct PhotosBody as "PhotosRequest" {
        /// The ids of uploaded images. A repeated one counts once.
        photos: List<ImageId, 0, PHOTOS_PER_ARTICLE> => "{} ids from POST /v1/images",
    }
}

impl PriceBody {
    pub fn new(amount: u64, currency: &str) -> PriceBody {
        PriceBody { amount: Some(amount), currency: Some(currency.to_owned()) }
    }
}
