//! Applies a run of holds for new buyers, with each product checked and counted once.
//!
//! A run is a sequence of proposals in one batch that each create a hold. A product's first hold takes the usual path,
//! through the command's handler. Its success shows that the checks pass which depend only on the product, such as
//! whether the sale is open. Later holds therefore check only their quantity, deadline, buyer, key and id, and the stock.
//!
//! A run never refuses or replays. It leaves such a proposal to the usual path, so the outcomes, the state and the
//! events are the same as without runs.

use std::ops::RangeInclusive;

use smallvec::SmallVec;

use super::Shard;
use super::context::ApplyContext;
use super::shared::reservation_checks;
use crate::containers::{NO_SLOT, StorageSlot, hashing};
use crate::state::buyers::purchase_limit_usage::UsageKey;
use crate::state::idempotency::{IdempotencyRecord, ResultKind};
use crate::state::optional_fields::OptionalFields;
use crate::state::products::stock;
use crate::state::products::stock::StockCounter;
use crate::state::reservation::Reservation;
use crate::state::state_hash;
use crate::state::timers::TimerKey;
use crate::types::command::Reserve;
use crate::types::view::ReservationStatus;
use crate::types::{
    ApplyOutcome, CommandSuccess, Event, IdempotencyFingerprint, ProductId, Proposal, ReservationId,
};

/// The most products in a run. The limit keeps their linear search short. Holds of further products take the usual path.
const PRODUCTS_MAX: usize = 64;

#[derive(Default)]
pub(super) struct HoldRun<'b> {
    products: SmallVec<CheckedProduct<'b>, 2>,
    /// The position in `products` that was used last.
    last_used: usize,
    /// The product and quantity of the previous proposal, if the run granted it. While this is `None`, the products'
    /// counters include all holds.
    previous: Option<(StorageSlot, u32)>,
}

struct CheckedProduct<'b> {
    id: &'b ProductId,
    slot: StorageSlot,
    /// From the least to the greatest quantity that the usual path has granted. A quantity between them is within the
    /// limits of a buyer who has no units yet, and reaches the minimum total.
    quantities: RangeInclusive<u32>,
    /// The holds and units that the product's counters do not include yet.
    hold_count: u64,
    units: u64,
}

impl<'b> HoldRun<'b> {
    /// Grants `proposal` if it continues the run, and otherwise changes nothing.
    #[inline]
    pub(super) fn grant(
        &mut self,
        shard: &mut Shard,
        proposal: &Proposal,
        buyer_hash: Option<u64>,
        events: Option<&mut Vec<Event>>,
    ) -> Option<ReservationId> {
        let (hold, key) = proposal.plain_hold()?;
        let checked = self.find(shard, &hold.product)?;
        let product = shard.products.at(checked.slot);
        // The product's own copy of the room can lag within a batch, so it only says whether there is a quota.
        let quota_room = product.quota_room.and_then(|_| shard.quotas.room_for(checked.slot));
        let hash_key = shard.hash_key.as_ref()?;
        let buyer_hash = buyer_hash.unwrap_or_else(|| hashing::hash_text(hash_key, &hold.buyer));

        // The stock still includes the units that this run has granted. A buyer who is not stored has no units and no
        // keys, so no limit needs to be looked up.
        let units = u64::from(hold.quantity);
        let is_granted = checked.quantities.contains(&hold.quantity)
            && proposal.not_after >= shard.now
            && product.stock.available >= checked.units + units
            && quota_room.is_none_or(|room| room.available >= units)
            && shard.buyers.find(buyer_hash, &hold.buyer).is_none()
            && shard.idempotency.find(&key.scope_hash).is_none()
            && shard.reservations.find(hold.reservation).is_none();
        if !is_granted {
            return None;
        }

        debug_assert!(
            reservation_checks::check_sale_open(shard, checked.slot).is_ok(),
            "whatever can stop a sale also ends the run"
        );
        debug_assert_eq!(
            buyer_hash,
            hashing::hash_text(hash_key, &hold.buyer),
            "the precomputed hash must match the buyer"
        );

        let line = (checked.slot, hold.quantity);
        checked.hold_count += 1;
        checked.units += units;
        // Quotas are counted at once, because another product of the run may share them.
        if quota_room.is_some() {
            shard.quotas.move_units(line, StockCounter::Available, StockCounter::Held, &mut shard.products);
        }

        let slot = store(shard, checked.slot, hold, key, buyer_hash);
        let is_repeat = self.previous.replace(line) == Some(line);
        ApplyContext::new(shard, events).emit_new_hold_event(slot, hold, is_repeat);
        Some(hold.reservation)
    }

    /// Adds the granted holds to their products' counters. Call it before anything else reads the shard.
    pub(super) fn count(&mut self, shard: &mut Shard) {
        if self.previous.take().is_none() {
            return;
        }

        for checked in self.products.iter_mut().filter(|checked| checked.hold_count > 0) {
            let hold_count = std::mem::take(&mut checked.hold_count);
            let units = std::mem::take(&mut checked.units);

            // The stock version rises once for each hold, as on the usual path, because it is part of the state hash.
            let counters = &mut shard.products.mark_changed_times_mut(checked.slot, hold_count).stock;
            debug_assert!(counters.available >= units, "a run grants only available units");
            counters.available -= units;
            counters.held += units;
            debug_assert!(
                stock::check_invariant(counters).is_ok(),
                "the product's first hold has shown that its counters add up"
            );

            shard.stats.add_holds(checked.slot, hold_count);
            shard.reports.pending_mut(checked.slot, shard.now).held += hold_count;
        }
    }

    /// Notes what a proposal that took the usual path has shown about its product. Unless it was a granted hold, the run
    /// forgets all products, because the proposal may have paused one or changed its terms.
    pub(super) fn observe(&mut self, shard: &Shard, proposal: &'b Proposal, outcome: &ApplyOutcome) {
        debug_assert!(self.previous.is_none(), "the run is counted before a proposal takes the usual path");

        let (Some((hold, _)), ApplyOutcome::Done(CommandSuccess::Reserved(_))) =
            (proposal.plain_hold(), outcome)
        else {
            return self.products.clear();
        };

        if let Some(CheckedProduct { quantities, .. }) = self.find(shard, &hold.product) {
            *quantities = hold.quantity.min(*quantities.start())..=hold.quantity.max(*quantities.end());
        } else if self.products.len() < PRODUCTS_MAX
            && let Some(slot) = find_slot(shard, &hold.product)
            && treats_buyers_alike(shard, slot)
        {
            let quantities = hold.quantity..=hold.quantity;
            self.products.push(CheckedProduct {
                id: &hold.product,
                slot,
                quantities,
                hold_count: 0,
                units: 0,
            });
        }
    }

    #[inline(always)]
    fn find(&mut self, shard: &Shard, id: &ProductId) -> Option<&mut CheckedProduct<'b>> {
        if self.products.get(self.last_used).is_none_or(|checked| checked.id != id) {
            // Without a run, a proposal must not pay for a second lookup of its product.
            self.products.first()?;
            let slot = find_slot(shard, id)?;
            self.last_used = self.products.iter().position(|checked| checked.slot == slot)?;
        }
        self.products.get_mut(self.last_used)
    }
}

fn find_slot(shard: &Shard, id: &ProductId) -> Option<StorageSlot> {
    shard.products.find(shard.hash_key.as_ref()?, id)
}

/// Returns whether one new buyer's success says that another would succeed. It does not if the result depends on the
/// buyer's home lane, on their admission, on their account, or on the charges for their address.
fn treats_buyers_alike(shard: &Shard, slot: StorageSlot) -> bool {
    let product = shard.products.at(slot);
    product.lane.is_none()
        && !product.tracking.has_access_lists
        && shard.rates_of(slot).is_none()
        && !shard.has_linked_accounts(slot)
}

/// Stores the buyer, the hold, its timer and its key. This must build the same records and digests as
/// `insert_reservation` and `record_result`, or the state would depend on how the proposals were batched.
#[inline(always)]
fn store(
    shard: &mut Shard,
    product_slot: StorageSlot,
    hold: &Reserve,
    key: &IdempotencyFingerprint,
    buyer_hash: u64,
) -> StorageSlot {
    let product = shard.products.at(product_slot);
    let buyer_slot = shard.buyers.add(buyer_hash, &hold.buyer);
    let reservation = Reservation {
        id: hold.reservation,
        sequence_or_purge_time: shard.event_sequence + 1,
        created_at: shard.now,
        amount: product.terms.price.amount.saturating_mul(hold.quantity.into()),
        optional: OptionalFields::without_details(hold.reference.as_ref(), &hold.metadata),
        product_slot,
        buyer_slot,
        quantity: hold.quantity,
        order_slot: NO_SLOT,
        hold_ms: u32::try_from(product.terms.hold_duration.0).unwrap_or(u32::MAX),
        currency: product.terms.price.currency,
        status: ReservationStatus::Held,
    };

    let timer = TimerKey { deadline: reservation.expires_at(), created_at: shard.now };
    shard.digest.add(reservation.digest(product.id_hash, buyer_hash));
    let slot = shard.reservations.add(reservation);
    shard.timers.arm(timer, slot);
    let usage_key = UsageKey { group: product.group_number, product: product_slot };
    shard.buyers.count_first_hold(buyer_slot, usage_key, hold.quantity, slot);

    let record = IdempotencyRecord {
        key_fingerprint: *key,
        created_at: shard.now,
        subject: slot,
        owner: buyer_slot,
        kind: ResultKind::Reserved,
    };
    shard.digest.add(record.digest(state_hash::id_digest(hold.reservation.0), buyer_hash));
    shard.idempotency.add(record);
    slot
}
