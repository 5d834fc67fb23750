//! A product's sale terms, catalog details, status and stock.

use bincode::{Decode, Encode};

use super::feature::Feature;
use super::limits::{EXTERNAL_HOLD_DURATION_MAX, HOLD_DURATION_MAX};
use super::metadata::Metadata;
use super::money::Money;
use super::text::{GroupId, ImageUrl, LongText, ProductId, ProductName, Sku};
use super::time::{DurationMillis, UnixMillis};
use crate::codec::OmittedIfDefault;

/// The way a hold becomes an order. Variant order is persisted: add new variants at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PaymentMode {
    /// The merchant collects the payment, then confirms or releases the hold.
    External,
    /// No payment: the hold becomes an order immediately.
    None,
    /// The payment provider authorizes the amount, then the order is created and the amount is captured.
    Provider,
}

impl PaymentMode {
    /// Returns the longest hold that a product with this payment mode can have.
    pub fn hold_duration_max(self) -> DurationMillis {
        if self == PaymentMode::External { EXTERNAL_HOLD_DURATION_MAX } else { HOLD_DURATION_MAX }
    }
}

/// A product's name and sale terms. In a stored product, the times and `max_per_buyer` are those that apply: the result
/// of its [`OwnTerms`] and its sale's.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SaleTerms {
    pub name: ProductName,
    /// The unit price. Existing holds keep their original price.
    pub price: Money,
    /// The initial stock. Later stock adjustments do not change this field.
    pub stock: u64,
    /// The maximum units per buyer, counting both unpaid reservations and orders.
    pub max_per_buyer: u32,
    /// An optional per-buyer limit across all products in the same product group.
    pub max_per_buyer_in_group: Option<u32>,
    /// How long an unpaid reservation keeps its units.
    pub hold_duration: DurationMillis,
    pub opens_at: UnixMillis,
    /// The end of the sale. Existing holds stay valid.
    pub closes_at: Option<UnixMillis>,
    pub payment_mode: PaymentMode,
    /// The number of shards that the stock is split across. Each shard's share is called a lane.
    pub lane_count: u16,
}

crate::extension! {
    /// The terms in which a product differs from its sale. Before rules 8, it has only its [`SaleTerms`].
    #[derive(Copy)]
    pub struct OwnTerms {
        1 => pub opens_at: Option<UnixMillis>,
        2 => pub closes_at: Option<UnixMillis>,
        3 => pub max_per_buyer: Option<u32>,
    }
}

crate::extension! {
    /// The [`SaleTerms`] of a command that the product takes from its sale instead.
    #[derive(Copy)]
    pub struct InheritedTerms {
        1 => pub opens_at: bool,
        2 => pub max_per_buyer: bool,
        3 => pub max_per_buyer_in_group: bool,
        /// Whether `max_per_buyer` becomes the product's own even if it applies already.
        4 => pub is_limit_chosen: bool,
    }
}

impl InheritedTerms {
    pub(super) fn required_state_machine_version(self) -> u16 {
        Feature::SaleSchedules.version_if(self != InheritedTerms::default())
    }
}

/// A product's optional catalog data and checkout settings. A product update that omits them keeps the stored
/// values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ProductDetails {
    /// The merchant's stock keeping unit, copied to each order.
    pub sku: Option<Sku>,
    /// The product's place on the sale page. Lower numbers come first.
    pub position: OmittedIfDefault<Option<u32>>,
    /// The text shown to buyers.
    pub description: Option<LongText>,
    /// The title of the article of which the product is a variant, if its group has several articles.
    pub article: OmittedIfDefault<Option<ProductName>>,
    /// The image shown to buyers.
    pub image_url: Option<ImageUrl>,
    /// The merchant's own data.
    pub metadata: Metadata,
    /// Whether the product is hidden from buyers who have no access code that unlocks it.
    pub requires_code: OmittedIfDefault<bool>,
    /// Whether buyers can change the quantity and metadata of their own holds.
    pub buyer_can_edit: bool,
    /// The provider's least charge, if the price is below it. The total must then reach it.
    pub total_min: OmittedIfDefault<Option<Money>>,
    /// Whether the merchant must set a hold's extra charges, such as shipping, before the hold can be paid.
    pub require_charges: bool,
    pub extension: ProductDetailsExtension,
    /// Whether buyers can join the product's waitlist. Turning this off does not affect buyers who have
    /// already joined.
    pub has_waitlist: bool,
    /// How long the waitlist holds units for a buyer whose turn has come. `None` means the product's normal
    /// hold duration.
    pub offer_duration: Option<DurationMillis>,
}

crate::extension! {
    pub struct ProductDetailsExtension {
        /// Whether the product is neither on sale nor shown to any buyer.
        1 => pub is_draft: bool,
        /// The names under which the product may have been bought, each with its last moment, oldest first. The shard
        /// keeps them, and ignores those in a command.
        2 => pub former_names: Vec<(UnixMillis, ProductName)>,
    }
}

impl ProductDetailsExtension {
    pub(crate) fn add_former_name(&mut self, name: ProductName, now: UnixMillis) {
        let names = &mut self.former_names;
        names.push((now, name));
        // The name that lasted the shortest goes, such as one with a typing error. Its orders get the next.
        if names.len() > super::limits::FORMER_NAMES_MAX
            && let Some(index) =
                (1..names.len()).min_by_key(|&index| names[index].0.since(names[index - 1].0))
        {
            names.remove(index);
        }
    }
}

impl ProductDetails {
    /// Returns whether a buyer without an access code can see the product.
    #[inline(always)]
    pub fn is_public(&self) -> bool {
        !*self.requires_code && !self.extension.is_draft
    }

    pub(super) fn required_state_machine_version(&self) -> u16 {
        Feature::CatalogEdits
            .version()
            .max(Feature::Articles.version_if(self.article.is_some()))
            .max(Feature::AccessCodes.version_if(*self.requires_code))
            .max(Feature::FreeCartLines.version_if(self.total_min.is_some()))
            .max(Feature::ProductPositions.version_if(self.position.is_some()))
            .max(Feature::Drafts.version_if(self.extension.is_draft))
            .max(Feature::PurchaseFacts.version_if(!self.extension.former_names.is_empty()))
    }
}

/// Selects products for a list. A field that is `None` matches every product.
#[derive(Clone, Debug, Default)]
pub struct ProductFilter {
    pub sku: Option<Sku>,
    pub group: Option<GroupId>,
}

impl ProductFilter {
    pub fn matches(&self, id: &ProductId, details: &ProductDetails) -> bool {
        (self.sku.is_none() || self.sku == details.sku)
            && self.group.as_deref().is_none_or(|group| group == id.group())
    }
}

/// A product's sale status. If several apply, the first of these wins: archived, frozen, draft, paused,
/// closed, scheduled, sold out, open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ProductStatus {
    /// Before `opens_at`.
    Scheduled,
    /// Accepting reservation requests.
    Open,
    /// No units are currently available, or a quota is full.
    SoldOut,
    /// Paused by an operator.
    Paused,
    /// An invariant was violated. Sales are stopped so that an operator can investigate.
    Frozen,
    /// After `closes_at`.
    Closed,
    /// Permanently off sale.
    Archived,
    /// Not published yet.
    Draft,
}

/// A product's stock counters. Invariant: `available + held + sold = total`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Stock {
    /// All units.
    pub total: u64,
    /// Units that can be reserved.
    pub available: u64,
    /// Units in holds, including holds with a payment in progress.
    pub held: u64,
    /// Units in orders.
    pub sold: u64,
    pub extension: StockExtension,
    /// A counter that increases with every change to the product.
    pub version: u64,
}

crate::extension! {
    #[derive(Copy)]
    pub struct StockExtension {
        /// The held and sold units that do not exist. While there are any, none is available.
        1 => pub shortfall: u64,
        /// Whether a payment starts only while a unit exists for it. It ends with the shortfall.
        2 => pub protects_payments: bool,
    }
}

impl Stock {
    #[inline]
    pub fn shortfall(&self) -> u64 {
        self.extension.shortfall
    }

    /// Returns the units that exist, including the sold ones. Only an adjustment changes it.
    pub fn counted_total(&self) -> u64 {
        self.total.saturating_sub(self.shortfall())
    }
}
