//! A product's waitlist: buyers who wait, in order, for units to become free. When units are free, the shard
//! makes an offer: it creates an ordinary hold for a waiting buyer.
//!
//! The product may belong to a product group that is sold through a queue or a draw. The waitlist must not
//! let buyers bypass that queue or draw.

use super::entries::{EntryPosition, JoinPlan};
use super::lists::{IMMEDIATELY, conflict_refusal};
use super::{draw_entrants, queue};
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::ApplyContext;
use crate::shard::shared::reservation_checks;
use crate::shard::shared::reserve::reserve_on_behalf;
use crate::state::access::access_list::{AccessList, PriorityTier};
use crate::state::access::access_store::ListSchedule;
use crate::state::access::waiting_buyers::Waiter;
use crate::types::ProductStatus;
use crate::types::access::{
    AccessConflict, AccessListId, AccessModeKind, DrawPhase, EntryStatus, QueueState,
};
use crate::types::limits::{ACCESS_RETENTION, DRAW_OFFER_DURATION, QUANTITY_MAX};
use crate::types::quota::QuotaRoom;
use crate::types::view::ReservationStatus;
use crate::types::{
    BuyerId, ConflictingStatus, DurationMillis, Feature, InvalidField, ProductId, Refusal, UnixMillis,
};

impl Shard {
    /// Returns the number of available units that no waiting buyer is about to be offered. This normally
    /// equals the available stock, because free units are offered at once. It is lower only while offers are
    /// backlogged, since one batch of commands makes a limited number of them.
    pub(in crate::shard) fn unclaimed_units(&self, product: StorageSlot) -> u64 {
        // Overdue holds return their units bit by bit, and together these may be enough for a waiting buyer.
        if self.has_overdue_holds() && self.has_waitlisted(product) {
            return 0;
        }

        let record = self.products.at(product);
        let mut available = record.room().available;
        if let Some(quotas) = record.quota_room.filter(|_| available > 0) {
            available = available.min(quotas.available.saturating_sub(self.quota_units_owed(product)));
        }
        available.saturating_sub(self.units_owed(product))
    }

    /// Returns the room for the new units of an exchange, which frees units of another product in the same step.
    pub(in crate::shard) fn room_for_exchange(
        &self,
        product: StorageSlot,
        (other, freed_units): (StorageSlot, u32),
    ) -> QuotaRoom {
        let record = self.products.at(product);
        let room_in = |(quota, room): (StorageSlot, QuotaRoom)| {
            let is_shared = self.quotas.of_product(other).any(|(slot, _)| slot == quota);
            room.available + if is_shared { freed_units.into() } else { 0 }
        };
        let in_quotas = self.quotas.of_product(product).map(room_in).min();
        let in_quotas =
            in_quotas.map_or(u64::MAX, |units| units.saturating_sub(self.quota_units_owed(product)));

        // A waitlist gets no offers before the opening or during a pause, but is served first afterwards.
        let will_be_served =
            matches!(record.status(self.now), ProductStatus::Paused | ProductStatus::Scheduled);
        let waitlist = self.waitlist_of(product).filter(|_| will_be_served || self.has_overdue_holds());
        let owed = waitlist
            .map_or_else(|| self.units_owed(product), |id| self.access.index(id).waiting.total_units());
        let available = record.stock.available.min(in_quotas).saturating_sub(owed);
        QuotaRoom { available, unsold: available.max(record.room().unsold) }
    }

    /// Returns the units that the waitlists of the other products in the product's quotas are about to be offered.
    pub(in crate::shard) fn quota_units_owed(&self, product: StorageSlot) -> u64 {
        let others = self.quota_offers(product).map(|(_, other)| other);
        let others = others.filter(|&other| other != product && self.quotas.share_any(product, other));
        others.map(|other| self.units_owed(other).min(self.products.at(other).room().available)).sum()
    }

    /// Iterates over the next offer of each product of the group that is in a quota.
    fn quota_offers(&self, product: StorageSlot) -> impl Iterator<Item = (Waiter, StorageSlot)> {
        let lists = self.group_lists_of(product);
        let offer_of = move |product: StorageSlot| {
            let &id = lists?.waitlists.get(&product)?;
            self.products.at(product).quota_room?;
            Some((next_waiter_to_offer(self, self.access.list(id))?, product))
        };

        // A sale can have thousands of waitlists. Besides those that owe units, only one that has just changed can have an offer.
        let changed_lists = self.access.lists_to_reschedule.iter().filter_map(|&id| self.access.get_list(id));
        let mut products = Vec::from_iter(changed_lists.map(|list| list.product));
        products.extend(self.products.pending_access_rechecks());
        products.extend(lists.into_iter().flat_map(|lists| &lists.owing_products));
        products.sort_unstable();
        products.dedup();
        debug_assert!(
            lists
                .into_iter()
                .flat_map(|lists| lists.waitlists.keys())
                .all(|&it| products.binary_search(&it).is_ok() || offer_of(it).is_none()),
            "no other waitlist has an offer"
        );
        products.into_iter().filter_map(offer_of)
    }

    pub(in crate::shard) fn waitlist_length(&self, product: StorageSlot) -> u64 {
        self.waitlist_of(product).map_or(0, |id| self.access.index(id).waiting.len().into())
    }

    /// Validates the product and quantity that a buyer asks to wait for, and returns the product.
    pub(super) fn find_product_to_join(
        &self,
        product: &ProductId,
        quantity: u32,
    ) -> Result<StorageSlot, Refusal> {
        if !(1..=QUANTITY_MAX).contains(&quantity) {
            return Err(Refusal::Invalid(InvalidField::Quantity));
        }
        let slot = self.find_product(product)?;
        if self.products.at(slot).details.is_public() { Ok(slot) } else { Err(Refusal::NotFound) }
    }

    /// Refuses if the sale has ended, or if `quantity` would exceed the buyer's purchase limits.
    pub(super) fn check_can_buy(
        &self,
        product: StorageSlot,
        buyer: &BuyerId,
        quantity: u32,
    ) -> Result<(), Refusal> {
        if self.sale_ended_at(product).is_some() {
            return Err(Refusal::SaleEnded);
        }
        reservation_checks::check_limits(self, product, self.find_buyer(buyer), quantity).map(|_| ())
    }

    /// Returns the phase of the product group's draw, if that draw is not done yet. The waitlist makes no
    /// offers until the draw is done.
    fn undecided_draw_phase(&self, product: StorageSlot) -> Option<DrawPhase> {
        self.draw_of(product).map(|(_, draw)| draw.progress.phase).filter(|&phase| phase < DrawPhase::Done)
    }
}

pub(super) fn plan_join(
    shard: &Shard,
    product: &ProductId,
    buyer: &BuyerId,
    quantity: u32,
) -> Result<JoinPlan, Refusal> {
    let product = shard.find_product_to_join(product, quantity)?;
    let list = shard.waitlist_of(product);
    let is_active = |&slot: &StorageSlot| {
        matches!(shard.access.entry(slot).status, EntryStatus::Waiting | EntryStatus::Offered)
    };
    if let Some(slot) = list.and_then(|list| shard.find_entry(list, buyer)).filter(is_active) {
        let entry = shard.access.entry(slot);
        if shard.has(Feature::LowerWaitlistQuantity)
            && entry.status == EntryStatus::Waiting
            && quantity < entry.quantity
        {
            return Ok(JoinPlan::LowerQuantity(slot, quantity));
        }
        return shard.plan_repeated_join(slot, product, quantity);
    }

    if !shard.products.at(product).details.has_waitlist {
        return Err(conflict_refusal(AccessConflict::WaitlistDisabled));
    }
    let position = waitlist_position(shard, product, buyer)?;
    shard.check_can_buy(product, buyer, quantity)?;

    // After a draw, the waitlist is the only way to get the remaining units.
    let can_reserve = shard.access_mode_of(product) != AccessModeKind::Draw
        && shard.now >= shard.products.at(product).terms.opens_at
        && shard.unclaimed_units(product) >= u64::from(quantity);
    if can_reserve {
        reservation_checks::check_sale_open(shard, product)?;
        return Err(conflict_refusal(AccessConflict::UnitsAvailable));
    }

    Ok(JoinPlan::New { list, product, position })
}

/// Returns the position at which the buyer joins the waitlist. Refuses a buyer who would bypass the product
/// group's queue or draw.
fn waitlist_position(shard: &Shard, product: StorageSlot, buyer: &BuyerId) -> Result<EntryPosition, Refusal> {
    let at_end = Ok(EntryPosition::EndOfTier(PriorityTier::Last));
    if let Some((queue_id, queue)) = shard.queue_of(product) {
        let is_sold_out = shard.queue_state(shard.access.list(queue_id), queue) == QueueState::SoldOut;
        // A buyer who waits in the queue may join if the queue is sold out, or if a buyer from further back
        // is already on the waitlist. The second case is needed because the queue stops counting as sold out
        // once an offer holds units.
        let would_be_overtaken = |key| {
            let waitlist = shard.waitlist_of(product).map(|id| &shard.access.index(id).waiting);
            !PriorityTier::Early.contains_key(key)
                && waitlist.is_some_and(|list| list.count_before(key) < list.len())
        };

        return match shard.entry_of(queue_id, buyer).map(|place| (place.status, place.sort_key)) {
            Some((EntryStatus::Admitted, key)) => Ok(EntryPosition::AtSortKey(key)),
            Some((EntryStatus::Waiting, key)) if is_sold_out || would_be_overtaken(key) => {
                Ok(EntryPosition::AtSortKey(key))
            }
            // These buyers have had their turn in the queue. They join at the end, so that they do not get
            // freed units before the buyers who still wait.
            Some((EntryStatus::Done | EntryStatus::Expired, _))
                if is_sold_out || shard.access.index(queue_id).waiting.len() == 0 =>
            {
                at_end
            }
            _ => Err(Refusal::NotAdmitted(AccessModeKind::Queue)),
        };
    }

    let Some((draw_list_id, draw)) = shard.draw_of(product).filter(|(_, draw)| draw.is_current_access_mode)
    else {
        return at_end;
    };

    let has_won = shard.entry_of(draw_list_id, buyer).is_some_and(|entry| entry.status == EntryStatus::Won);
    let product_group = shard.purchase_limit_key(product).group;
    let has_units =
        shard.find_buyer(buyer).is_some_and(|buyer| shard.buyers.units_of_group(buyer, product_group) > 0);
    if shard.undecided_draw_phase(product).is_some() || (has_won && has_units) {
        return Err(Refusal::NotAdmitted(AccessModeKind::Draw));
    }
    draw_entrants::check_eligible(shard, draw_list_id, draw, buyer)?;
    draw_entrants::check_waitlist_mailbox(shard, draw_list_id, draw, buyer)?;
    at_end
}

pub(super) fn clear_waitlist(shard: &mut Shard, product: &ProductId) -> Result<(), Refusal> {
    let product = shard.find_product(product)?;
    shard.check_no_draw_in_progress(product)?;
    if let Some(id) = shard.waitlist_of(product) {
        shard.drop_list(id);
    }
    Ok(())
}

/// Returns the offered hold that must be cancelled if the entry's buyer leaves the waitlist. Refuses if the
/// buyer is paying for that hold.
pub(super) fn offer_to_cancel(shard: &Shard, entry: StorageSlot) -> Result<Option<StorageSlot>, Refusal> {
    let entry = shard.access.entry(entry);
    let offer = entry.details().reservation.filter(|_| entry.status == EntryStatus::Offered);
    let Some(hold) = offer.and_then(|id| shard.reservations.find(id)) else { return Ok(None) };
    match shard.reservations.at(hold).status {
        ReservationStatus::Held => Ok(Some(hold)),
        status => Err(Refusal::Conflict(ConflictingStatus::Reservation(status))),
    }
}

/// Returns the entry that gets the next offer.
fn next_waiter_to_offer(shard: &Shard, list: &AccessList) -> Option<Waiter> {
    let can_offer = reservation_checks::check_sale_open(shard, list.product).is_ok()
        && shard.undecided_draw_phase(list.product).is_none();
    let available = if can_offer { shard.products.at(list.product).room().available } else { 0 };
    shard.access.index(list.id).waiting.first_that_fits(available)
}

fn purge_time(shard: &Shard, list: &AccessList) -> Option<UnixMillis> {
    shard.access.index(list.id).waiting.first()?;
    Some(shard.sale_ended_at(list.product)?.after(ACCESS_RETENTION))
}

pub(super) fn compute_schedule(shard: &Shard, list: &AccessList) -> ListSchedule {
    ListSchedule {
        step_at: next_waiter_to_offer(shard, list).map(|_| IMMEDIATELY),
        purge_at: purge_time(shard, list),
        needs_leader_command: false,
    }
}

pub(super) fn run_due_step(ctx: &mut ApplyContext<'_>, id: AccessListId) -> bool {
    let list = ctx.shard.access.list(id);
    let Some(waiter) = next_waiter_to_offer(ctx.shard, list) else {
        let is_due = purge_time(ctx.shard, list).is_some_and(|time| time <= ctx.now());
        return is_due && ctx.shard.remove_any_entry(id);
    };
    // Room in a quota goes to the earliest entry among its products.
    let is_shared = ctx.shard.products.at(list.product).quota_room.is_some();
    let earliest =
        is_shared.then(|| ctx.shard.quota_offers(list.product).min_by_key(|(waiter, _)| waiter.sort_key));
    let (Waiter { entry_slot, quantity, .. }, product) = earliest.flatten().unwrap_or((waiter, list.product));
    let buyer = ctx.shard.access.entry(entry_slot).buyer.clone();
    if ctx.shard.check_can_buy(product, &buyer, quantity).is_err() {
        ctx.shard.end_entry(entry_slot, EntryStatus::LimitReached);
    } else if let Some(hold) = ctx.reserve_for_entry(entry_slot, EntryStatus::Offered, None) {
        // The offer counts as the buyer's turn, so end their queue entry. If they kept that entry, they could
        // decline every offer and rejoin the waitlist at the front each time.
        queue::mark_entry_done(ctx.shard, product, &buyer, &[EntryStatus::Waiting, EntryStatus::Admitted]);
        on_hold_ended(ctx.shard, hold);
    }
    true
}

impl Shard {
    fn default_offer_duration(&self, product: StorageSlot) -> DurationMillis {
        let hold_duration = self.products.at(product).terms.hold_duration;
        match self.draw_of(product) {
            Some((_, draw)) if self.has(Feature::SafeDefaults) && self.is_sold_by_draw(product) => {
                draw.settings.offer_duration.unwrap_or(hold_duration.max(DRAW_OFFER_DURATION))
            }
            _ => hold_duration,
        }
    }
}

impl ApplyContext<'_> {
    /// Reserves an entry's units, sets the entry to `status` and emits an event about the entry. Returns the
    /// reservation. Returns `None` if an inconsistency was found, which also takes the product off sale.
    pub(super) fn reserve_for_entry(
        &mut self,
        entry_slot: StorageSlot,
        status: EntryStatus,
        hold_duration: Option<DurationMillis>,
    ) -> Option<StorageSlot> {
        let entry = self.shard.access.entry(entry_slot).clone();
        let product = self.shard.products.at(entry.product);
        let duration = hold_duration.or(product.details.offer_duration);
        let duration = duration.unwrap_or_else(|| self.shard.default_offer_duration(entry.product));
        let duration = duration.min(product.terms.payment_mode.hold_duration_max());
        let hold = reserve_on_behalf(self, entry.product, &entry.buyer, entry.quantity, duration).ok()?;
        let reservation_id = self.shard.reservations.at(hold).id;
        self.shard.change_entry(entry_slot, |entry| {
            entry.status = status;
            entry.set_reservation(reservation_id);
        });
        draw_entrants::record_outcome(self.shard, hold);
        self.emit_entry_event(entry_slot);
        Some(hold)
    }
}

/// If this reservation was a waitlist offer and has ended, ends the buyer's waitlist entry too.
pub(super) fn on_hold_ended(shard: &mut Shard, reservation_slot: StorageSlot) {
    let hold = shard.reservations.at(reservation_slot);
    let entry_status = match hold.status {
        ReservationStatus::Held | ReservationStatus::Paying => return,
        ReservationStatus::Paid => EntryStatus::Done,
        ReservationStatus::Expired => EntryStatus::Expired,
        ReservationStatus::Cancelled => EntryStatus::Declined,
    };
    let entry = shard
        .waitlist_of(hold.product_slot)
        .and_then(|id| shard.find_entry(id, shard.buyers.id(hold.buyer_slot)));
    if let Some(slot) = entry.filter(|&slot| shard.access.entry(slot).details().reservation == Some(hold.id))
    {
        shard.end_entry(slot, entry_status);
    }
}
