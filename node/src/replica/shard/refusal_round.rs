//! Lets a follower refuse attempts for a product that nobody can reserve. The follower drafts the refusals from its
//! own state, and the leader confirms them in one round. `docs/adr/0005-refusals.md` has the argument.

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::{AttemptCheck, ProductId, Refusal, Shard};

use super::clock::ClockReading;
use super::leader_state::LeaderState;
use super::request::LeaderTerm;
use super::short_path::{Refusable, decide_each};

/// Maximum products per shard that followers refuse for. The leader checks each after every commit.
const PRODUCTS_MAX: usize = 1_024;
/// A product without a round for this long is forgotten.
const IDLE_MAX_US: u64 = 60_000_000;
/// If a product gets units this soon after a round, followers are still drafting refusals for it.
const RECENT_ROUND_US: u64 = 1_000_000;
const OWN_DELAY_MAX: Duration = Duration::from_millis(250);

/// A follower's question to the leader, asked after all of its attempts arrived.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RefusalRound {
    pub leader_term: LeaderTerm,
    /// The last log entry in the state from which the refusals were drafted.
    pub applied_index: u64,
    /// As in [`ForwardRequest`](crate::route::ForwardRequest).
    pub sender_votes_for_leader: bool,
    /// How long the sender needs to forward attempts after a decline, judging by its previous round.
    pub round_trip_us: u64,
    pub drafts: Vec<DraftRefusal>,
}

/// The refusal of one product's attempts.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DraftRefusal {
    pub product: ProductId,
    pub refusal: Refusal,
    /// The `scope_hash` of each attempt's idempotency key.
    pub key_hashes: Vec<[u8; 16]>,
}

/// Returns the drafts, and for each request the index of the draft that covers it. A draft covers no request
/// that has another answer, such as a stored result or the buyer's limit.
pub fn draft_refusals(
    engine: &Shard,
    requests: &[impl Refusable],
) -> (Vec<DraftRefusal>, Vec<Option<usize>>) {
    let mut drafts = Vec::<DraftRefusal>::new();
    let mut index_by_product = BTreeMap::new();
    let mut check = AttemptCheck::new(engine);
    let draft_indexes = decide_each(engine, requests, |command, scope_hash, buyer_hash| {
        let attempt = command.reservation_attempt().filter(|attempt| !attempt.reserve.is_cart())?;
        let product = &attempt.reserve.product;
        let index = (*index_by_product.entry(product).or_insert_with(|| {
            let refusal = engine.refusal_for_everyone(product)?;
            drafts.push(DraftRefusal { product: product.clone(), refusal, key_hashes: Vec::new() });
            Some(drafts.len() - 1)
        }))?;
        let draft = &mut drafts[index];
        if check.refusal(attempt, scope_hash, buyer_hash)? != draft.refusal {
            return None;
        }
        draft.key_hashes.push(*scope_hash);
        Some(index)
    });
    (drafts, draft_indexes)
}

/// The products that followers have asked about, for as long as nobody can reserve them. The leader refuses every
/// attempt for such a product, so none has been proposed since the product was added.
#[derive(Default)]
pub(super) struct RefusedProducts {
    products: BTreeMap<ProductId, RefusedProduct>,
    /// Set once a batch's outcome is unknown. It may yet grant attempts that the leader no longer tracks.
    pub(super) has_untracked_batch: bool,
    /// How long the leader's own clients must wait, because a product has just got units.
    pub(super) own_delay: Option<Duration>,
}

struct RefusedProduct {
    /// The applied index when the product was added.
    since_index: u64,
    asked_at_us: u64,
    round_trip_us: u64,
}

impl RefusedProducts {
    /// Removes the products that can be reserved again. Call it after applying entries, before admitting a request.
    pub(super) fn on_applied(&mut self, engine: &Shard, reading: ClockReading) {
        self.products.retain(|product, refused| {
            let idle_us = reading.since_boot_us.saturating_sub(refused.asked_at_us);
            let is_refused = engine.refusal_for_everyone(product).is_some();
            if !is_refused && idle_us < RECENT_ROUND_US {
                let delay = Duration::from_micros(refused.round_trip_us).min(OWN_DELAY_MAX);
                self.own_delay = self.own_delay.max(Some(delay));
            }
            is_refused && idle_us < IDLE_MAX_US
        });
    }
}

impl<R> LeaderState<R> {
    /// Returns for each draft whether the follower may send it, and fences the keys of those. The caller must have
    /// confirmed the leadership after the round was sent.
    pub(super) fn confirm_refusals(
        &mut self,
        (engine, applied_index): (&Shard, u64),
        reading: ClockReading,
        round: &RefusalRound,
    ) -> Vec<bool> {
        let is_sure = round.leader_term == self.leader_term && self.tracks_all_attempts();
        let Some(now) = self.now(reading).filter(|_| is_sure) else { return vec![false; round.drafts.len()] };
        let confirm = |DraftRefusal { product, refusal, key_hashes }: &DraftRefusal| {
            let is_current = engine.refusal_for_everyone(product).as_ref() == Some(refusal)
                && self
                    .track_refused_product((engine, applied_index), product, reading, round.round_trip_us)
                    .is_some_and(|since_index| round.applied_index >= since_index);
            #[cfg(feature = "injected-bugs")]
            let is_current =
                is_current || engine::injected_bugs::is_active(engine::injected_bugs::Bug::StaleRefusal);
            #[cfg(feature = "injected-bugs")]
            if engine::injected_bugs::is_active(engine::injected_bugs::Bug::UnfencedRound) {
                return is_current;
            }
            if is_current {
                for &hash in key_hashes.iter() {
                    self.refused_key_fence.record_refusal(hash, now);
                }
            }
            is_current
        };
        round.drafts.iter().map(confirm).collect()
    }

    /// Returns whether every attempt that may yet be granted is among those in flight.
    pub(super) fn tracks_all_attempts(&self) -> bool {
        !self.is_backing_off && !self.refused_products.has_untracked_batch
    }

    /// Returns an applied index that includes every grant of `product`, or `None` if an attempt is undecided.
    fn track_refused_product(
        &mut self,
        (engine, applied_index): (&Shard, u64),
        product: &ProductId,
        reading: ClockReading,
        round_trip_us: u64,
    ) -> Option<u64> {
        let products = &mut self.refused_products.products;
        let since_index = match products.get(product) {
            Some(refused) => refused.since_index,
            None if products.len() >= PRODUCTS_MAX
                || self.parked_requests.has_group(product.group())
                || self.stock_claims.has_product(&engine.stock_availability(product, 0)?.claim) =>
            {
                return None;
            }
            None => applied_index,
        };
        let asked_at_us = reading.since_boot_us;
        products.insert(product.clone(), RefusedProduct { since_index, asked_at_us, round_trip_us });
        Some(since_index)
    }
}
