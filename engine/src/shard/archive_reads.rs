//! Read-only accessors that the server uses to maintain and query the archive. The server also uses them to
//! hide the personal data of erased buyers.

use super::Shard;
use crate::containers::hashing;
use crate::state::buyers::buyer_erasures::ErasedBuyers;
use crate::state::orders::archive::ArchiveManifest;
use crate::types::view::OrderView;
use crate::types::{BuyerId, IntentId, ReservationId, UnixMillis};

impl Shard {
    pub fn archive_manifest(&self) -> &ArchiveManifest {
        &self.archive_manifest
    }

    pub fn erased_buyers(&self) -> ErasedBuyers {
        ErasedBuyers {
            hash_key: self.hash_key.unwrap_or_default(),
            tombstones: self.erasure_tombstones.clone(),
        }
    }

    /// Returns the number of orders in memory.
    pub fn order_count(&self) -> usize {
        self.orders.len()
    }

    /// Estimates the memory that the records take on a node while it loads them, without their texts and images.
    pub fn record_bytes(&self) -> u64 {
        let small_counts = [
            self.reservations.len(),
            self.orders.len(),
            self.buyers.len(),
            self.sagas.len(),
            self.refunds.len(),
            self.idempotency.len() as usize,
        ];
        let large_counts =
            [self.access.entry_count(), self.activity.len(), self.idempotency.stored_results_len()];

        // The sizes are measured, with their indexes. A node also builds two views of each product for its cache.
        let bytes = 64 * self.codes.len()
            + 144 * small_counts.iter().sum::<usize>()
            + 256 * large_counts.iter().sum::<usize>()
            + 1_792 * self.products.len();
        bytes as u64
    }

    /// Returns whether the order with this reservation and payment intent is in memory. The payment
    /// provider's events identify an order by these two ids.
    pub fn has_order_with_payment(&self, reservation: ReservationId, intent: &IntentId) -> bool {
        self.orders.find_by_payment(reservation, intent).is_some()
    }

    /// Returns whether a finished sale still has orders in memory. A sale is finished if its product was
    /// taken off sale for good at or before `cutoff`, has no reserved units awaiting payment, and is not
    /// frozen by an invariant violation. Cost: O(products).
    pub fn has_orders_of_finished_sales(&self, cutoff: UnixMillis) -> bool {
        let mut products = self.orders.products().map(|slot| self.products.at(slot));
        products.any(|product| product.is_sale_finished(cutoff))
    }

    /// Returns the next time at which cleanup is due. Cleanup purges reservations, idempotency records, and
    /// entries of queues, waitlists and draws. It also ends the polling of succeeded refunds.
    ///
    /// Cleanup runs only when a batch of commands is applied, and orders cannot be archived until it has run.
    /// The caller must therefore propose a batch at the returned time if the shard is idle.
    pub fn next_purge_time(&self) -> Option<UnixMillis> {
        let reservation_purge_time =
            self.timers.retained_slots().next().map(|slot| self.reservations.at(slot).retained_until());
        [
            reservation_purge_time,
            self.idempotency.nth_expiry(0),
            self.pending_payment_tasks.refund_poll_expiries().next(),
            self.access.next_purge_time(),
            self.sign_ins.first_to_expire().map(|(expires_at, _)| expires_at),
            self.accounts.first_to_end().map(|(time, _)| time),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Returns a buyer's orders in memory, in no particular order, or `None` if there are more than
    /// `order_count_max`. Cost: O(max).
    pub fn orders_of_buyer(&self, buyer: &BuyerId, order_count_max: usize) -> Option<Vec<OrderView>> {
        let buyer = self.buyers.find(hashing::hash_text(&self.hash_key.unwrap_or_default(), buyer), buyer);
        let slots = || buyer.into_iter().flat_map(|buyer| self.orders.of_buyer(buyer));
        slots().nth(order_count_max).is_none().then(|| slots().map(|slot| self.order_view(slot)).collect())
    }
}
