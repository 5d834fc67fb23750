//! Finds the refusals of many attempts in one state. Most of a crowd is unknown to the shard and asks for the same,
//! so the product's checks run once for each run of such attempts.

use super::Shard;
use super::commands::reservation_checks;
use crate::types::Refusal;
use crate::types::command::{ReservationAttempt, Reserve};

pub struct RefusalCheck<'a> {
    shard: &'a Shard,
    /// An attempt whose refusal every buyer without a record would get.
    shared: Option<(ReservationAttempt<'a>, Refusal)>,
}

impl<'a> RefusalCheck<'a> {
    pub fn new(shard: &'a Shard) -> RefusalCheck<'a> {
        RefusalCheck { shard, shared: None }
    }

    /// Returns the refusal of [`Shard::check_reservation_attempt`], unless a result is recorded for the key.
    pub fn refusal(&mut self, attempt: ReservationAttempt<'a>, scope_hash: &[u8; 16]) -> Option<Refusal> {
        let shard = self.shard;
        let is_recorded = shard.idempotency.find(scope_hash).is_some();
        #[cfg(feature = "injected-bugs")]
        let is_recorded =
            is_recorded && !crate::injected_bugs::is_active(crate::injected_bugs::Bug::WinnerRefused);
        if is_recorded {
            return None;
        }
        let hash_key = shard.hash_key.as_ref()?;
        let buyer = reservation_checks::find_buyer(shard, hash_key, attempt.reserve, None);
        if buyer.slot.is_some() || attempt.reserve.extras.is_some() {
            return shard.check_reservation_attempt(attempt, true).err();
        }
        if let Some((earlier, refusal)) = &self.shared
            && asks_for_the_same(earlier, &attempt)
        {
            return Some(refusal.clone());
        }
        let slot = match reservation_checks::find_product(shard, hash_key, &attempt) {
            Ok(slot) => slot,
            Err(refusal) => return Some(refusal),
        };
        let refusal = reservation_checks::check_reservable(shard, &attempt, slot, buyer).err()?;
        let product = shard.products.at(slot);
        let depends_on_buyer = product.lane.is_some() || product.tracking.has_access_lists;
        // A conflict can depend on the ids.
        if !depends_on_buyer && !matches!(refusal, Refusal::Conflict(_)) {
            self.shared = Some((attempt, refusal.clone()));
        }
        Some(refusal)
    }
}

/// Names every field, so that a new one needs a decision.
fn asks_for_the_same(first: &ReservationAttempt<'_>, second: &ReservationAttempt<'_>) -> bool {
    let ReservationAttempt { reserve, has_payment_params, expected_amount } = *first;
    let Reserve {
        product,
        quantity,
        metadata,
        order_immediately,
        extras: _,
        buyer: _,
        reservation: _,
        order: _,
        reference: _,
    } = reserve;
    *product == second.reserve.product
        && *quantity == second.reserve.quantity
        && *metadata == second.reserve.metadata
        && *order_immediately == second.reserve.order_immediately
        && has_payment_params == second.has_payment_params
        && expected_amount == second.expected_amount
}
