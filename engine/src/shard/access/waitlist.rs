//! A product's waitlist: buyers who wait, in order, for units to become free. An offer is an ordinary hold
//! that the shard creates for a waiting buyer. The product's group may also have a queue or a draw (lottery),
//! which the waitlist must not bypass.

use super::commands::{Join, Order};
use super::{IMMEDIATELY, conflict, queue};
use crate::shard::Shard;
use crate::shard::commands::{attempt, reserve};
use crate::shard::context::ApplyContext;
use crate::state::access::Schedule;
use crate::state::access_list::{List, Tier};
use crate::state::waiting::Waiter;
use crate::state::{Slot, hashing};
use crate::types::access::{AccessConflict, DrawPhase, EntryStatus, ListId, ModeKind, QueueState};
use crate::types::limits::{ACCESS_RETENTION, QUANTITY_MAX};
use crate::types::view::ReservationStatus;
use crate::types::{BuyerId, ConflictState, Field, LogDuration, LogTime, ProductId, Refusal};

impl Shard {
    /// Returns the available units that no waitlist entry is about to get. The result differs from the
    /// available stock only while there are more offers to make than fit in one batch.
    pub(in crate::shard) fn unclaimed_units(&self, product: Slot) -> u64 {
        let available = self.products.at(product).stock.available;
        let waiting = self.waitlist_of(product).map(|id| &self.access.index(id).waiting);
        let claimed = waiting.filter(|waiting| waiting.first_within(available).is_some());
        available.saturating_sub(claimed.map_or(0, |waiting| waiting.units()))
    }

    pub(super) fn waitlists_of_group(&self, product: Slot) -> Vec<ListId> {
        self.lists_of(product).into_iter().flat_map(|lists| lists.waitlists.values().copied()).collect()
    }

    /// Counts the waiting entries on the waitlists of the product's group, except those of ended sales.
    pub(super) fn waitlisted(&self, product: Slot) -> u64 {
        let lists = self.waitlists_of_group(product).into_iter();
        let running = lists.filter(|&id| self.sale_end(self.access.list(id).product).is_none());
        running.map(|id| u64::from(self.access.index(id).waiting.len())).sum()
    }

    /// Validates the product and quantity that a buyer asks to wait for, and returns the product.
    pub(super) fn find_wanted_product(&self, product: &ProductId, quantity: u32) -> Result<Slot, Refusal> {
        if !(1..=QUANTITY_MAX).contains(&quantity) {
            return Err(Refusal::Invalid(Field::Quantity));
        }
        self.find_product(product)
    }

    pub(super) fn find_product(&self, product: &ProductId) -> Result<Slot, Refusal> {
        self.products.find(self.secret.as_ref().ok_or(Refusal::NotReady)?, product).ok_or(Refusal::NotFound)
    }

    /// Refuses if the sale has ended, or if `quantity` would exceed the buyer's limits.
    pub(super) fn check_can_buy(&self, product: Slot, buyer: &BuyerId, quantity: u32) -> Result<(), Refusal> {
        if self.sale_end(product).is_some() {
            return Err(Refusal::SaleEnded);
        }
        attempt::check_limits(self, product, self.find_buyer(buyer), quantity).map(|_| ())
    }

    fn find_buyer(&self, buyer: &BuyerId) -> Option<Slot> {
        self.buyers.find(hashing::of_text(self.secret.as_ref()?, buyer), buyer)
    }

    /// Returns the phase of the group's draw if it is not done yet. Until then, the waitlist makes no offers.
    fn undecided_draw(&self, product: Slot) -> Option<DrawPhase> {
        self.draw_of(product).map(|(_, draw)| draw.progress.phase).filter(|&phase| phase < DrawPhase::Done)
    }
}

pub(super) fn plan_join(
    shard: &Shard,
    product: &ProductId,
    buyer: &BuyerId,
    quantity: u32,
) -> Result<Join, Refusal> {
    let product = shard.find_wanted_product(product, quantity)?;
    let list = shard.waitlist_of(product);
    let is_open =
        |&slot: &Slot| matches!(shard.access.entry(slot).status, EntryStatus::Waiting | EntryStatus::Offered);
    if let Some(slot) = list.and_then(|list| shard.find_entry(list, buyer)).filter(is_open) {
        return shard.same_entry(slot, product, quantity);
    }
    if !shard.products.at(product).details.waitlist {
        return Err(conflict(AccessConflict::WaitlistDisabled));
    }
    let order = order_under_mode(shard, product, buyer)?;
    shard.check_can_buy(product, buyer, quantity)?;
    // After a draw, the waitlist is the only way to get the remaining units.
    let can_reserve = shard.mode_of(product) != ModeKind::Draw
        && shard.now >= shard.products.at(product).terms.opens_at
        && shard.unclaimed_units(product) >= u64::from(quantity);
    if can_reserve {
        attempt::check_sale_open(shard, product)?;
        return Err(conflict(AccessConflict::UnitsAvailable));
    }
    Ok(Join::New { list, product, order })
}

/// Returns the buyer's position on the waitlist, or refuses a buyer who would bypass the group's mode.
fn order_under_mode(shard: &Shard, product: Slot, buyer: &BuyerId) -> Result<Order, Refusal> {
    let last = Ok(Order::Next(Tier::Last));
    if let Some((id, queue)) = shard.queue_of(product) {
        let is_sold_out = shard.queue_state(shard.access.list(id), queue) == QueueState::SoldOut;
        // Once an offer holds units, the queue is no longer in the state `SoldOut`. A waiting buyer must
        // still be able to join if buyers from further back in the queue are already on the waitlist.
        let would_be_overtaken = |key| {
            let waitlist = shard.waitlist_of(product).map(|id| &shard.access.index(id).waiting);
            !Tier::Early.contains(key) && waitlist.is_some_and(|list| list.count_before(key) < list.len())
        };
        return match shard.entry_of(id, buyer).map(|place| (place.status, place.key)) {
            Some((EntryStatus::Admitted, key)) => Ok(Order::Key(key)),
            Some((EntryStatus::Waiting, key)) if is_sold_out || would_be_overtaken(key) => {
                Ok(Order::Key(key))
            }
            // These buyers have had their turn, and must not get returned units before those who still wait.
            Some((EntryStatus::Done | EntryStatus::Expired, _))
                if is_sold_out || shard.access.index(id).waiting.len() == 0 =>
            {
                last
            }
            _ => Err(Refusal::NotAdmitted(ModeKind::Queue)),
        };
    }
    let Some((id, _)) = shard.draw_of(product).filter(|(_, draw)| draw.is_enforced) else { return last };
    let has_won = shard.entry_of(id, buyer).is_some_and(|entry| entry.status == EntryStatus::Won);
    let group = shard.usage_key(product).group;
    let has_units =
        shard.find_buyer(buyer).is_some_and(|buyer| shard.buyers.units_of_group(buyer, group) > 0);
    if shard.undecided_draw(product).is_some() || (has_won && has_units) {
        return Err(Refusal::NotAdmitted(ModeKind::Draw));
    }
    last
}

pub(super) fn clear(shard: &mut Shard, product: &ProductId) -> Result<(), Refusal> {
    let product = shard.find_product(product)?;
    shard.check_not_drawing(product)?;
    shard.waitlist_of(product).into_iter().for_each(|id| shard.drop_list(id));
    Ok(())
}

/// Returns the offered hold that is cancelled if the entry's buyer leaves. Refuses if the buyer is paying for
/// that hold.
pub(super) fn offer_to_cancel(shard: &Shard, entry: Slot) -> Result<Option<Slot>, Refusal> {
    let entry = shard.access.entry(entry);
    let offer = entry.ids().reservation.filter(|_| entry.status == EntryStatus::Offered);
    let Some(hold) = offer.and_then(|id| shard.reservations.find(id)) else { return Ok(None) };
    match shard.reservations.at(hold).status {
        ReservationStatus::Held => Ok(Some(hold)),
        status => Err(Refusal::Conflict(ConflictState::Reservation(status))),
    }
}

/// Returns the entry that gets the next offer.
fn next_offer(shard: &Shard, list: &List) -> Option<Waiter> {
    let can_offer =
        attempt::check_sale_open(shard, list.product).is_ok() && shard.undecided_draw(list.product).is_none();
    let available = if can_offer { shard.products.at(list.product).stock.available } else { 0 };
    shard.access.index(list.id).waiting.first_within(available)
}

fn purge_time(shard: &Shard, list: &List) -> Option<LogTime> {
    shard.access.index(list.id).waiting.first()?;
    Some(shard.sale_end(list.product)?.after(ACCESS_RETENTION))
}

pub(super) fn schedule(shard: &Shard, list: &List) -> Schedule {
    Schedule {
        step_at: next_offer(shard, list).map(|_| IMMEDIATELY),
        purge_at: purge_time(shard, list),
        needs_leader: false,
    }
}

pub(super) fn step(ctx: &mut ApplyContext<'_>, id: ListId) -> bool {
    let list = ctx.shard.access.list(id);
    let product = list.product;
    let Some(Waiter { slot, quantity, .. }) = next_offer(ctx.shard, list) else {
        let is_due = purge_time(ctx.shard, list).is_some_and(|time| time <= ctx.now());
        return is_due && ctx.shard.remove_any_entry(id);
    };
    let buyer = ctx.shard.access.entry(slot).buyer.clone();
    if ctx.shard.check_can_buy(product, &buyer, quantity).is_err() {
        ctx.shard.end_entry(slot, EntryStatus::LimitReached);
    } else if let Some(hold) = ctx.grant(slot, EntryStatus::Offered, None) {
        // The buyer has had a turn. Keeping the place in the queue would let them decline and rejoin at the
        // front forever.
        queue::finish_place(ctx.shard, product, &buyer, &[EntryStatus::Waiting, EntryStatus::Admitted]);
        on_hold_ended(ctx.shard, hold);
    }
    true
}

impl ApplyContext<'_> {
    /// Reserves an entry's units, gives the entry `status` and emits its event. Returns the reservation, or
    /// `None` if the product turned out to be inconsistent and was frozen.
    pub(super) fn grant(
        &mut self,
        slot: Slot,
        status: EntryStatus,
        duration: Option<LogDuration>,
    ) -> Option<Slot> {
        let entry = self.shard.access.entry(slot).clone();
        let product = self.shard.products.at(entry.product);
        let duration = duration.or(product.details.offer).unwrap_or(product.terms.hold);
        let duration = duration.min(product.terms.payment.hold_max());
        let hold = reserve::on_behalf(self, entry.product, &entry.buyer, entry.quantity, duration).ok()?;
        let id = self.shard.reservations.at(hold).id;
        self.shard.change_entry(slot, |entry| {
            entry.status = status;
            entry.set_reservation(id);
        });
        self.emit_entry(slot);
        Some(hold)
    }
}

/// If this reservation was a waitlist offer and has ended, ends the offer's entry.
pub(super) fn on_hold_ended(shard: &mut Shard, reservation: Slot) {
    let hold = shard.reservations.at(reservation);
    let status = match hold.status {
        ReservationStatus::Held | ReservationStatus::Paying => return,
        ReservationStatus::Paid => EntryStatus::Done,
        ReservationStatus::Expired => EntryStatus::Expired,
        ReservationStatus::Cancelled => EntryStatus::Declined,
    };
    let entry =
        shard.waitlist_of(hold.product).and_then(|id| shard.find_entry(id, shard.buyers.id(hold.buyer)));
    if let Some(slot) = entry.filter(|&slot| shard.access.entry(slot).ids().reservation == Some(hold.id)) {
        shard.end_entry(slot, status);
    }
}
