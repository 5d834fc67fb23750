//! Reads that the node needs to maintain and query the archive (the files that hold the orders of finished
//! sales), and to hide the personal data of erased buyers.

use super::Shard;
use crate::state::archive::ArchiveManifest;
use crate::state::erasures::ErasedBuyers;
use crate::state::hashing;
use crate::types::view::OrderView;
use crate::types::{BuyerId, IntentId, ReservationId, UnixMillis};

impl Shard {
    pub fn archive_manifest(&self) -> &ArchiveManifest {
        &self.archive
    }

    pub fn erased_buyers(&self) -> ErasedBuyers {
        ErasedBuyers { secret: self.secret.unwrap_or_default(), tombstones: self.tombstones.clone() }
    }

    /// Returns the number of orders in memory.
    pub fn order_count(&self) -> usize {
        self.orders.len()
    }

    /// Returns whether the order with this reservation and payment intent is in memory. The payment
    /// provider's events identify an order by these two ids.
    pub fn has_order_with_payment(&self, reservation: ReservationId, intent: &IntentId) -> bool {
        self.orders.find_by_payment(reservation, intent).is_some()
    }

    /// Returns whether any product was archived at or before `archived_by`, has no held units, and still has
    /// orders in memory. Cost: O(products).
    pub fn has_finished_sales(&self, archived_by: UnixMillis) -> bool {
        let mut products = self.orders.products().map(|slot| self.products.at(slot));
        products.any(|product| product.is_sale_finished(archived_by))
    }

    /// Returns the next time at which a record can be purged, or the polling of a succeeded refund ends. The
    /// records are reservations, idempotency records, and entries of queues, waitlists and lotteries. This
    /// cleanup runs only when a batch is applied, so an idle shard needs a batch before its orders can be
    /// archived.
    pub fn next_purge_time(&self) -> Option<UnixMillis> {
        let reservation =
            self.timers.retained_slots().next().map(|slot| self.reservations.at(slot).retained_until());
        [
            reservation,
            self.idempotency.nth_expiry(0),
            self.pending_tasks.refund_poll_expiries().next(),
            self.waiting_lists.next_purge_time(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Returns a buyer's orders in memory, in no particular order, or `None` if there are more than `max`.
    /// Cost: O(max).
    pub fn orders_of_buyer(&self, buyer: &BuyerId, max: usize) -> Option<Vec<OrderView>> {
        let buyer = self.buyers.find(hashing::hash_text(&self.secret.unwrap_or_default(), buyer), buyer);
        let slots = || buyer.into_iter().flat_map(|buyer| self.orders.of_buyer(buyer));
        slots().nth(max).is_none().then(|| slots().map(|slot| self.order_view(slot)).collect())
    }
}
