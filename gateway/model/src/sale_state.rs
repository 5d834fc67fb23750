//! The one state of a group's sale, which follows from its products and its queue or draw, and the sale's totals.

use engine::access::{AccessModeKind, AccessView, DrawPhase};
use engine::view::ProductView;
use engine::{ProductStatus, Revenue, Stock, UnixMillis};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{Word, api_enum, schemas};

/// In the order in which a list of sales shows them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SaleState {
    OnSale,
    EntriesOpen,
    Drawing,
    Drawn,
    Scheduled,
    Paused,
    SoldOut,
    Ended,
}

api_enum!(SaleState {
    OnSale => "on_sale",
    EntriesOpen => "entries_open",
    Drawing => "drawing",
    Drawn => "drawn",
    Scheduled => "scheduled",
    Paused => "paused",
    SoldOut => "sold_out",
    Ended => "ended",
});

/// Something that an operator would probably change before buyers come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetupWarning {
    TestKeys,
    PausedProducts,
    NoPaymentProvider,
    NoMailServer,
    NoLimit,
}

api_enum!(SetupWarning {
    TestKeys => "test_keys",
    PausedProducts => "paused_products",
    NoPaymentProvider => "no_payment_provider",
    NoMailServer => "no_mail_server",
    NoLimit => "no_limit",
});

/// Something that a new opening time leaves as it was.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScheduleWarning {
    QueueNotMoved,
    DrawClosesEarlier,
    DrawStaysOpen,
    AdmissionsNotExtended,
}

api_enum!(ScheduleWarning {
    QueueNotMoved => "queue_not_moved",
    DrawClosesEarlier => "draw_closes_earlier",
    DrawStaysOpen => "draw_stays_open",
    AdmissionsNotExtended => "admissions_not_extended",
});

/// A sale's state, and the times between which buyers can come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SaleOutlook {
    pub state: SaleState,
    /// A draw's `state` does not show this.
    pub is_paused: bool,
    pub opens_at: Option<UnixMillis>,
    pub closes_at: Option<UnixMillis>,
}

/// Works out a [`SaleOutlook`] from a group's products, which are added one at a time.
#[derive(Clone, Copy, Debug, Default)]
pub struct OutlookBuilder {
    public: Option<ProductSpan>,
    /// Hidden products decide only if no public one is left, so that a presale does not announce the sale as open.
    hidden: Option<ProductSpan>,
    ended: Option<ProductSpan>,
    drafts: Option<ProductSpan>,
}

/// What several products have in common.
#[derive(Clone, Copy, Debug)]
struct ProductSpan {
    /// The state of the product that is closest to being on sale.
    state: SaleState,
    opens_at: UnixMillis,
    closes_at: Option<UnixMillis>,
    has_unsold_units: bool,
}

/// Returns whether a product has stopped selling for good. Its status does not say so while it is also paused.
pub fn has_ended(product: &ProductView, now: UnixMillis) -> bool {
    matches!(product.status, ProductStatus::Archived | ProductStatus::Closed)
        || product.terms.closes_at.is_some_and(|time| time <= now)
}

impl OutlookBuilder {
    pub fn add(&mut self, product: &ProductView, now: UnixMillis) {
        let state = match product.status {
            _ if has_ended(product, now) => SaleState::Ended,
            ProductStatus::Open => SaleState::OnSale,
            ProductStatus::Scheduled => SaleState::Scheduled,
            ProductStatus::Paused | ProductStatus::Frozen | ProductStatus::Draft => SaleState::Paused,
            ProductStatus::SoldOut => SaleState::SoldOut,
            ProductStatus::Closed | ProductStatus::Archived => SaleState::Ended,
        };
        let new = ProductSpan {
            state,
            opens_at: product.terms.opens_at,
            closes_at: product.terms.closes_at,
            has_unsold_units: product.room().unsold > 0,
        };

        let span = match state {
            SaleState::Ended => &mut self.ended,
            _ if product.status == ProductStatus::Draft => &mut self.drafts,
            _ if *product.details.requires_code => &mut self.hidden,
            _ => &mut self.public,
        };
        *span = Some(span.map_or(new, |old| old.join(new)));
    }

    /// `access` is `None` for a group without a queue or draw.
    pub fn finish(&self, access: Option<&AccessView>, now: UnixMillis) -> SaleOutlook {
        let Some(span) = self.public.or(self.hidden).or(self.ended).or(self.drafts) else {
            return SaleOutlook {
                state: SaleState::Ended,
                is_paused: false,
                opens_at: None,
                closes_at: None,
            };
        };
        let opens_at = Some(span.opens_at).filter(|&time| time != UnixMillis::default());
        let outlook = SaleOutlook {
            state: span.state,
            is_paused: span.state == SaleState::Paused,
            opens_at,
            closes_at: span.closes_at,
        };
        let Some(access) = access.filter(|_| span.state != SaleState::Ended) else { return outlook };

        // A draw takes entries and picks winners whatever the status of its products is.
        if let Some(draw) = access.draw.as_ref().filter(|_| access.mode == AccessModeKind::Draw) {
            let state = match draw.progress.phase {
                DrawPhase::Scheduled => SaleState::Scheduled,
                DrawPhase::Open => SaleState::EntriesOpen,
                DrawPhase::Closed | DrawPhase::Committed | DrawPhase::Allocating => SaleState::Drawing,
                DrawPhase::Done | DrawPhase::Purged => {
                    let state = if span.has_unsold_units { SaleState::Drawn } else { SaleState::SoldOut };
                    return SaleOutlook { state, ..outlook };
                }
            };
            return SaleOutlook {
                state,
                opens_at: draw.settings.opens_at,
                closes_at: Some(draw.settings.closes_at),
                ..outlook
            };
        }

        // Until a queue opens, only the buyers of a presale can reserve.
        match access.queue.as_ref().and_then(|queue| queue.settings.opens_at).filter(|&time| time > now) {
            Some(time) => {
                let state = outlook.state.max(SaleState::Scheduled);
                SaleOutlook { state, opens_at: opens_at.max(Some(time)), ..outlook }
            }
            None => outlook,
        }
    }
}

impl ProductSpan {
    fn join(self, other: ProductSpan) -> ProductSpan {
        ProductSpan {
            state: self.state.min(other.state),
            opens_at: self.opens_at.min(other.opens_at),
            closes_at: self.closes_at.zip(other.closes_at).map(|(one, other)| one.max(other)),
            has_unsold_units: self.has_unsold_units || other.has_unsold_units,
        }
    }
}

/// A group in the list of sales.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = GroupSummary)]
pub struct SaleSummaryJson {
    #[schema(schema_with = schemas::product_group_id)]
    pub group: String,
    /// The sale's title, or else the name of its first product.
    pub title: String,
    #[schema(schema_with = schemas::enum_of::<AccessModeKind>)]
    pub mode: Word<AccessModeKind>,
    #[schema(schema_with = schemas::enum_of::<SaleState>)]
    pub state: Word<SaleState>,
    /// As in the group.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub paused: bool,
    /// When the group's oldest product was created.
    #[schema(schema_with = schemas::time)]
    pub created_at: String,
    /// As in the group.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = schemas::time)]
    pub opens_at: Option<String>,
    /// As in the group.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = schemas::time)]
    pub closes_at: Option<String>,
    pub totals: SaleTotalsJson,
}

/// The sums over a group's products. They leave out the available units that the sale no longer offers, or not yet.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = GroupTotals)]
pub struct SaleTotalsJson {
    /// The number of products.
    pub products: u64,
    /// The number of products that are paused and have not ended.
    pub paused_products: u64,
    pub stock: StockTotalsJson,
    /// The revenue in each currency that has orders.
    pub revenue: Vec<CurrencyRevenueJson>,
}

/// The units of several products. `available + held + sold` equals `total`.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = StockTotals)]
pub struct StockTotalsJson {
    pub total: u64,
    pub available: u64,
    /// Present if a product is in a quota: the available units for which the quotas have room.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub buyable: Option<u64>,
    pub held: u64,
    pub sold: u64,
    /// Present if a count has not found some of the held and sold units: their number.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub shortfall: Option<u64>,
}

/// The revenue in one currency. Amounts are in the currency's smallest unit.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Revenue)]
pub struct CurrencyRevenueJson {
    #[schema(schema_with = schemas::currency)]
    pub currency: String,
    /// The total of all orders that were not cancelled.
    pub amount: u64,
    /// The refunded part of `amount`.
    pub refunded: u64,
}

impl StockTotalsJson {
    pub fn new(
        Stock { total, available, held, sold, extension, .. }: Stock,
        units_over_quota: Option<u64>,
    ) -> StockTotalsJson {
        let buyable = units_over_quota.map(|units| available.saturating_sub(units));
        let shortfall = Some(extension.shortfall).filter(|&units| units > 0);
        StockTotalsJson { total, available, buyable, held, sold, shortfall }
    }
}

impl From<&Revenue> for CurrencyRevenueJson {
    fn from(revenue: &Revenue) -> CurrencyRevenueJson {
        CurrencyRevenueJson {
            currency: revenue.currency.to_string(),
            amount: revenue.ordered_amount,
            refunded: revenue.refunded_amount,
        }
    }
}
