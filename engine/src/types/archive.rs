//! Types for the archive, which moves the orders of finished sales out of memory into files on each replica's
//! disk.
//!
//! The state machine never reads these files. It only records which files exist, and its commands carry the
//! order data that it needs. Each command that changes the archive increments a counter, the generation. A
//! command that was prepared from an older state of the archive can thus be refused.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};

use super::cart::LineTotals;
use super::id::OrderId;
use super::money::Currency;
use super::text::ProductId;
use super::time::UnixMillis;
use super::view::OrderStatus;
use crate::codec::OmittedIfDefault;
pub use crate::state::orders::archived_order::ArchivedOrder;

/// Identifies one version of an archive file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct ArchiveFileId {
    /// The generation in which the file was first written. A rewrite keeps it.
    pub number: u64,
    /// The generation in which this version was written. A command can add the version to the shard's state
    /// only during that generation. After that, a file that the state does not list can safely be deleted.
    pub version: u64,
    /// A hash of the file's content.
    pub checksum: [u8; 16],
}

/// The replicated description of an archive file. Its orders have the same first product and currency, and are sorted
/// as the API lists them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ArchiveFile {
    pub id: ArchiveFileId,
    pub product: ProductId,
    pub currency: Currency,
    /// The part of other products in the file's carts, excluding those in `restored_positions`.
    pub line_totals: OmittedIfDefault<BTreeMap<ProductId, LineTotals>>,
    /// The number of positions (indexes) for orders in the file. An order keeps its position in every version
    /// of the file, so the count includes the positions of removed orders.
    pub position_count: u16,
    /// The positions of the orders that were restored to memory. Readers must skip these orders, and the next
    /// version of the file omits them.
    pub restored_positions: BTreeSet<u16>,
    /// No order in the file was created after `newest_at` or before `oldest_at`.
    pub newest_at: UnixMillis,
    pub oldest_at: UnixMillis,
    /// The totals of the file's orders, excluding those in `restored_positions`.
    pub totals: ArchiveTotals,
}

impl ArchiveFile {
    /// Returns whether any order of the file may have a line of `product`.
    pub fn has_product(&self, product: &ProductId) -> bool {
        self.product == *product || self.line_totals.contains_key(product)
    }

    pub(crate) fn combine_line_totals(&mut self, order: &ArchivedOrder, op: fn(u64, u64) -> u64) {
        for (product, totals) in order.line_totals() {
            self.line_totals.0.entry(product).or_default().combine(totals, op);
        }
    }
}

/// The sums that statistics and audits need from archived orders. Amounts are in minor units.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ArchiveTotals {
    /// Indexed by [`OrderStatus`].
    pub(crate) order_counts: [u64; 4],
    pub(crate) sold_units: u64,
    /// The amounts of the orders that were not cancelled.
    pub(crate) ordered_amount: u64,
    pub(crate) refunded_amount: u64,
    /// This field and the following fields count only payments made through the payment provider.
    pub(crate) capture_count: u64,
    pub(crate) failed_captures: u64,
    pub(crate) failed_refunds: u64,
    pub(crate) captured_amount: u64,
    pub(crate) provider_refunded_amount: u64,
}

impl ArchiveTotals {
    /// Computes the totals of `orders`.
    pub fn from_orders<'a>(orders: impl IntoIterator<Item = &'a ArchivedOrder>) -> ArchiveTotals {
        orders.into_iter().fold(ArchiveTotals::default(), |sum, order| sum.plus(&order.totals()))
    }

    /// Returns the number of orders with `status`, or the number of all orders if `status` is `None`.
    pub fn order_count(&self, status: Option<OrderStatus>) -> u64 {
        let all = || self.order_counts.iter().copied().fold(0, u64::saturating_add);
        status.map_or_else(all, |status| self.order_counts[status as usize])
    }

    /// Returns whether each sum in `self` is at least the same sum in `other`.
    pub(crate) fn is_at_least(&self, other: &ArchiveTotals) -> bool {
        self.combine(other, u64::max) == *self
    }

    pub(crate) fn plus(&self, other: &ArchiveTotals) -> ArchiveTotals {
        self.combine(other, u64::saturating_add)
    }

    pub(crate) fn minus(&self, other: &ArchiveTotals) -> ArchiveTotals {
        debug_assert!(self.is_at_least(other), "a file's totals include each of its orders");
        self.combine(other, u64::saturating_sub)
    }

    fn combine(&self, other: &ArchiveTotals, op: fn(u64, u64) -> u64) -> ArchiveTotals {
        ArchiveTotals {
            order_counts: std::array::from_fn(|status| {
                op(self.order_counts[status], other.order_counts[status])
            }),
            sold_units: op(self.sold_units, other.sold_units),
            ordered_amount: op(self.ordered_amount, other.ordered_amount),
            refunded_amount: op(self.refunded_amount, other.refunded_amount),
            capture_count: op(self.capture_count, other.capture_count),
            failed_captures: op(self.failed_captures, other.failed_captures),
            failed_refunds: op(self.failed_refunds, other.failed_refunds),
            captured_amount: op(self.captured_amount, other.captured_amount),
            provider_refunded_amount: op(self.provider_refunded_amount, other.provider_refunded_amount),
        }
    }
}

/// The command that removes orders and their refunds from memory. Propose it only after a quorum of replicas
/// has synced the archive file to disk.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ArchiveOrders {
    /// The new file. Its `number` and `version` must both equal the archive's current generation.
    pub file: ArchiveFileId,
    /// The orders, by position in the file.
    pub orders: Vec<OrderId>,
    /// A hash of the orders as they were written. The command is refused if an order has changed since then.
    pub digest: u64,
}

impl ArchiveOrders {
    /// Creates the command for a file that holds `orders`.
    pub fn new(file: ArchiveFileId, orders: &[ArchivedOrder]) -> ArchiveOrders {
        let digest = orders.iter().map(ArchivedOrder::digest).fold(0, u64::wrapping_add);
        ArchiveOrders { file, orders: orders.iter().map(ArchivedOrder::id).collect(), digest }
    }
}

/// The command that moves an archived order and its refunds back into memory, where they can be changed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RestoreOrder {
    /// The current version of the file that the order was read from.
    pub file: ArchiveFileId,
    pub position: u16,
    pub order: ArchivedOrder,
}
