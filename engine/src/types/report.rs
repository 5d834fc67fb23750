//! The lasting results of a group's sale.

use bincode::{Decode, Encode};

use super::money::Currency;
use super::stats::SalesStats;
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
    pub cancelled: u64,
}

impl Funnel {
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
        Funnel { refused, held, checkouts, ordered, expired, cancelled }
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

/// One shard's part of a group's report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ReportView {
    /// The time of the first count.
    pub since: Option<UnixMillis>,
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
    pub waitlisted: u64,
}
