//! Checks many attempts against one state. Most of a crowd is unknown to the shard and asks for the same, so the
//! product's checks run once for each run of such attempts.

use super::Shard;
use super::shared::claims::Availability;
use super::shared::reservation_checks;
use super::shared::reservation_checks::BuyerLookup;
use crate::state::access::admitted_filter::unkeyed_hash;
use crate::types::Refusal;
use crate::types::access::AccessModeKind;
use crate::types::command::{ReservationAttempt, Reserve};

pub struct AttemptCheck<'a> {
    shard: &'a Shard,
    shared: Option<SharedResult>,
}

/// An attempt whose result every buyer without a record would get, unless a queue has admitted them.
struct SharedResult {
    reserve: Reserve,
    has_payment_params: bool,
    expected_amount: Option<u64>,
    group: u32,
    result: Result<Availability, Refusal>,
}

impl<'a> AttemptCheck<'a> {
    pub fn new(shard: &'a Shard) -> AttemptCheck<'a> {
        AttemptCheck { shard, shared: None }
    }

    pub fn shard(&self) -> &'a Shard {
        self.shard
    }

    /// Returns the refusal of [`AttemptCheck::check`], unless a result is recorded for the key.
    pub fn refusal(
        &mut self,
        attempt: ReservationAttempt<'_>,
        scope_hash: &[u8; 16],
        buyer_hash: Option<u64>,
    ) -> Option<Refusal> {
        let is_recorded = self.shard.has_recorded_key(scope_hash);
        #[cfg(feature = "injected-bugs")]
        let is_recorded =
            is_recorded && !crate::injected_bugs::is_active(crate::injected_bugs::Bug::WinnerRefused);
        if is_recorded || self.shard.hash_key.is_none() {
            return None;
        }
        self.check(attempt, true, buyer_hash).err()
    }

    /// Like [`Shard::check_reservation_attempt`], but it may leave an id that is in use for apply to refuse.
    /// `buyer_hash` is from [`Shard::prefetch`].
    pub fn check(
        &mut self,
        attempt: ReservationAttempt<'_>,
        has_idempotency_key: bool,
        buyer_hash: Option<u64>,
    ) -> Result<Availability, Refusal> {
        let hash_key = self.shard.hash_key.as_ref().ok_or(Refusal::NotReady)?;
        let buyer = reservation_checks::find_buyer(self.shard, hash_key, attempt.reserve, buyer_hash);
        let can_share = buyer.slot.is_none() && attempt.reserve.extras.is_none();
        #[cfg(feature = "injected-bugs")]
        let can_share = can_share || crate::injected_bugs::is_active(crate::injected_bugs::Bug::SharedCheck);
        if !can_share {
            return self.shard.check_reservation_attempt(attempt, has_idempotency_key);
        }
        let Some(shared) = self.shared.as_ref().filter(|shared| shared.asks_for_the_same(&attempt)) else {
            return self.check_and_share(hash_key, attempt, buyer);
        };
        match &shared.result {
            Ok(availability) => Ok(Availability {
                claim: availability.claim.for_buyer(shared.group, buyer.hash),
                ..*availability
            }),
            Err(Refusal::NotAdmitted(_))
                if self.shard.admitted_buyers().may_contain(unkeyed_hash(&attempt.reserve.buyer)) =>
            {
                self.check_and_share(hash_key, attempt, buyer)
            }
            Err(refusal) => Err(refusal.clone()),
        }
    }

    #[inline(never)]
    fn check_and_share(
        &mut self,
        hash_key: &[u8; 16],
        attempt: ReservationAttempt<'_>,
        buyer: BuyerLookup,
    ) -> Result<Availability, Refusal> {
        let slot = reservation_checks::find_product(self.shard, hash_key, &attempt)?;
        let result = reservation_checks::check_reservable(self.shard, &attempt, slot, buyer);
        let product = self.shard.products.at(slot);
        let may_be_admitted = product.tracking.has_access_lists
            && !matches!(result, Err(Refusal::NotAdmitted(_)))
            && self.shard.access_mode_of(slot) != AccessModeKind::Open;
        let depends_on_buyer = product.lane.is_some()
            || may_be_admitted
            || (result.is_ok() && self.shard.has_linked_accounts(slot));
        // A conflict can depend on the ids.
        if !depends_on_buyer && !matches!(result, Err(Refusal::Conflict(_))) {
            let ReservationAttempt { reserve, has_payment_params, expected_amount } = attempt;
            self.shared = Some(SharedResult {
                reserve: reserve.clone(),
                has_payment_params,
                expected_amount,
                group: product.group_number,
                result: result.clone(),
            });
        }
        result
    }
}

impl SharedResult {
    /// Names every field, so that a new one needs a decision.
    fn asks_for_the_same(&self, attempt: &ReservationAttempt<'_>) -> bool {
        #[cfg(feature = "injected-bugs")]
        if crate::injected_bugs::is_active(crate::injected_bugs::Bug::SharedCheck) {
            return true;
        }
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
        } = attempt.reserve;
        *product == self.reserve.product
            && *quantity == self.reserve.quantity
            && *metadata == self.reserve.metadata
            && *order_immediately == self.reserve.order_immediately
            && attempt.has_payment_params == self.has_payment_params
            && attempt.expected_amount == self.expected_amount
    }
}

impl Shard {
    /// Returns whether `refusal` is true for a whole crowd that wants `product` (ADR 45). `NotFound`,
    /// `SaleNotStarted` and `NotAdmitted` exclude attempts with a code, and the last also [`Shard::admitted_buyers`].
    pub fn is_crowd_refusal(&self, product: &str, refusal: &Refusal) -> bool {
        let find_without_lanes = || {
            let slot = self.products.find(self.hash_key.as_ref()?, product)?;
            self.products.at(slot).lane.is_none().then_some(slot)
        };
        match refusal {
            Refusal::SoldOut { .. } | Refusal::SaleNotStarted { .. } => {
                self.refusal_for_everyone(product).as_ref() == Some(refusal)
            }
            Refusal::SalePaused | Refusal::SaleEnded => find_without_lanes()
                .is_some_and(|slot| reservation_checks::check_sale_open(self, slot).as_ref() == Err(refusal)),
            Refusal::NotFound => {
                find_without_lanes().is_some_and(|slot| !self.products.at(slot).details.is_public())
            }
            Refusal::NotAdmitted(mode) => {
                find_without_lanes().is_some_and(|slot| self.access_mode_of(slot) == *mode)
            }
            _ => false,
        }
    }

    #[inline]
    pub fn has_recorded_key(&self, scope_hash: &[u8; 16]) -> bool {
        self.idempotency.find(scope_hash).is_some()
    }
}
