//! The lasting results of a group's sale.

use bincode::{Decode, Encode};

use super::money::Currency;
use super::sale::TaxCountry;
use super::stats::{Revenue, SalesStats};
use super::text::{ProductId, ProductName};
use super::time::UnixMillis;

/// Counts the steps from an attempt to an order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Funnel {
    /// Attempts that were refused as sold out.
    pub refused: u64,
    pub held: u64,
    /// Payment attempts.
    pub checkouts: u64,
    pub ordered: u64,
    pub expired: u64,
    pub extension: FunnelExtension,
    pub cancelled: u64,
}

crate::extension! {
    #[derive(Copy)]
    pub struct FunnelExtension {
        /// The `checkouts` that were not their reservation's first. Counted from rules 6.
        1 => pub repeated_checkouts: u64,
    }
}

impl Funnel {
    /// Returns the number of reservations with at least one payment attempt.
    pub fn started_paying(&self) -> u64 {
        self.checkouts.saturating_sub(self.extension.repeated_checkouts)
    }

    /// Leaves out the extension, because released state hashes and the thinning of timelines depend on this list.
    pub(crate) fn counts(&self) -> [u64; 6] {
        [self.refused, self.held, self.checkouts, self.ordered, self.expired, self.cancelled]
    }

    /// Combines each count with that of `other`.
    #[must_use]
    pub fn combine(self, other: Funnel, op: fn(u64, u64) -> u64) -> Funnel {
        let these = self.counts();
        let others = other.counts();
        let [refused, held, checkouts, ordered, expired, cancelled] =
            std::array::from_fn(|index| op(these[index], others[index]));
        let repeated_checkouts = op(self.extension.repeated_checkouts, other.extension.repeated_checkouts);
        let extension = FunnelExtension { repeated_checkouts };
        Funnel { refused, held, checkouts, ordered, expired, extension, cancelled }
    }
}

/// The totals at one time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TimelinePoint {
    pub at: UnixMillis,
    pub totals: Funnel,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TaxTotal {
    pub currency: Currency,
    pub amount: u64,
    /// Each refund counts in proportion to its order's tax.
    pub refunded_amount: u64,
}

/// The orders that were taxed in one country at one rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TaxRateTotal {
    pub currency: Currency,
    pub country: TaxCountry,
    pub rate: u32,
    /// What buyers paid, including the tax.
    pub amount: u64,
    pub refunded_amount: u64,
    pub tax_amount: u64,
    pub refunded_tax_amount: u64,
}

impl TaxRateTotal {
    pub(crate) fn key(&self) -> (Currency, TaxCountry, u32) {
        (self.currency, self.country, self.rate)
    }

    /// Combines each amount with that of `other`.
    #[must_use]
    pub fn combine(self, other: TaxRateTotal, op: fn(u64, u64) -> u64) -> TaxRateTotal {
        TaxRateTotal {
            amount: op(self.amount, other.amount),
            refunded_amount: op(self.refunded_amount, other.refunded_amount),
            tax_amount: op(self.tax_amount, other.tax_amount),
            refunded_tax_amount: op(self.refunded_tax_amount, other.refunded_tax_amount),
            ..self
        }
    }
}

crate::extension! {
    pub struct ReportViewExtension {
        /// It lacks the orders that record no country.
        1 => pub tax_rates: Vec<TaxRateTotal>,
        2 => pub is_sale_cancelled: bool,
    }
}

/// One shard's part of a group's report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ReportView {
    /// The time of the first count.
    pub since: Option<UnixMillis>,
    /// Reported from rules 8.
    pub extension: ReportViewExtension,
    /// Oldest first.
    pub timeline: Vec<TimelinePoint>,
    pub taxes: Vec<TaxTotal>,
    pub stats: SalesStats,
    /// A page of the group's products, in id order.
    pub products: Vec<ProductReport>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ProductReport {
    pub id: ProductId,
    pub name: ProductName,
    pub opens_at: UnixMillis,
    pub sold_units: u64,
    /// The units that the stock and the quotas have left, including held ones.
    pub unsold_units: u64,
    /// When an order took the last unit.
    pub sold_out_at: Option<UnixMillis>,
    pub refused: u64,
    pub extension: ProductReportExtension,
    pub waitlisted: u64,
}

crate::extension! {
    pub struct ProductReportExtension {
        /// Reported from rules 6, because an older node could not decode it.
        1 => pub shortfall: u64,
        /// The sold units that were refunded or exchanged, but not restocked. Reported from rules 8, like the next.
        2 => pub given_up_units: u64,
        3 => pub revenues: Vec<Revenue>,
    }
}
