//! A queue: the waiting room of a group of products. A buyer's entry is called a place. An admission lets a
//! buyer reserve for a limited time, and normally takes one of the queue's `max_active` admission slots.
//! Those are unrelated to the type [`Slot`], which is a record's storage index.

use super::commands::{Join, Order};
use super::{IMMEDIATELY, conflict};
use crate::shard::Shard;
use crate::shard::context::ApplyContext;
use crate::state::access::{Schedule, Supply};
use crate::state::access_list::{List, Queue, Tier};
use crate::state::{Slot, hashing};
use crate::types::access::{AccessConflict, AccessField, EntryStatus, ListId, QueueSettings, QueueState};
use crate::types::idempotency::keyed_hash;
use crate::types::limits::{ACCESS_RETENTION, ADMIT_BUYERS_MAX};
use crate::types::view::ReservationStatus;
use crate::types::{BuyerId, Field, GroupId, LogTime, Refusal};

/// How far the admission schedule may lag behind the clock, which bounds a burst of admissions. Batches are
/// some milliseconds apart, so a high rate needs several admissions in each batch.
const RATE_TOLERANCE_US: u64 = 100_000;

impl Shard {
    pub(super) fn require_queue(&self, product: Slot) -> Result<(ListId, &Queue), Refusal> {
        self.queue_of(product).ok_or_else(|| conflict(AccessConflict::Mode(self.mode_of(product))))
    }

    pub(super) fn queue_state(&self, list: &List, queue: &Queue) -> QueueState {
        match self.supply_of_group(list.product) {
            Supply::Ended => QueueState::Ended,
            _ if is_before_opening(self, queue) => QueueState::Scheduled,
            _ if self.has_unshuffled(list.id) => QueueState::Shuffling,
            Supply::SoldOut => QueueState::SoldOut,
            _ if queue.settings.paused => QueueState::Paused,
            Supply::Later => QueueState::WaitingForStock,
            Supply::Free => QueueState::Admitting,
        }
    }

    /// Returns whether any buyer who joined before the opening has yet to get a random position.
    pub(super) fn has_unshuffled(&self, queue: ListId) -> bool {
        self.access.index(queue).waiting.first().is_some_and(|first| Tier::Early.contains(first.key))
    }

    /// Frees the admission slot, if any, of the entry stored at `slot`. Call it before the admission ends.
    pub(super) fn release_slot(&mut self, slot: Slot) {
        let (entry, now) = (self.access.entry(slot), self.now);
        if entry.has_slot() {
            self.access.change_queue(entry.list, |queue| queue.slots.release(now, queue.settings.max_active));
        }
    }
}

fn is_before_opening(shard: &Shard, queue: &Queue) -> bool {
    queue.settings.opens_at.is_some_and(|opens_at| shard.now < opens_at)
}

/// Returns the time between admissions under the rate limit, or 0 if there is no limit.
pub(super) fn interval_us(settings: &QueueSettings) -> u64 {
    settings.admit_per_minute.map_or(0, |rate| 60_000_000_u64.div_ceil(rate.max(1).into()))
}

/// Validates a request to join. A buyer whose admission expired gets a new place at the back. A buyer with
/// the status `Done` keeps it, so that a page that joins on every load does not queue a finished buyer again.
pub(super) fn plan_join(shard: &Shard, group: &GroupId, buyer: &BuyerId) -> Result<Join, Refusal> {
    let product = shard.find_group(group)?;
    let (id, queue) = shard.require_queue(product)?;
    let place = shard.find_entry(id, buyer);
    if let Some(slot) = place.filter(|&slot| shard.access.entry(slot).status != EntryStatus::Expired) {
        return Ok(Join::Existing(slot));
    }
    if shard.supply_of_group(product) == Supply::Ended {
        return Err(Refusal::SaleEnded);
    }
    if shard.access.index(id).waiting.len() >= queue.settings.max_waiting {
        return Err(Refusal::ListFull { limit: queue.settings.max_waiting });
    }
    let tier = if is_before_opening(shard, queue) { Tier::Early } else { Tier::InOrder };
    Ok(Join::New { list: Some(id), product, order: Order::Next(tier) })
}

/// Admits `buyers` at an operator's request, for example for a presale. These admissions take no admission
/// slot, so that a long presale cannot stall the queue.
pub(super) fn admit_early(
    ctx: &mut ApplyContext<'_>,
    group: &GroupId,
    buyers: &[BuyerId],
    expires_at: Option<LogTime>,
) -> Result<Slot, Refusal> {
    if !(1..=ADMIT_BUYERS_MAX).contains(&buyers.len()) || buyers.iter().any(BuyerId::is_erased) {
        return Err(Refusal::Invalid(Field::Access(AccessField::Buyers)));
    }
    if expires_at.is_some_and(|time| time <= ctx.now() || time == LogTime::NEVER) {
        return Err(Refusal::Invalid(Field::Access(AccessField::AdmissionExpiresAt)));
    }
    let product = ctx.shard.find_group(group)?;
    let (id, Queue { settings, .. }) = ctx.shard.require_queue(product)?;
    ctx.shard.check_room(Some(id), u32::try_from(buyers.len()).unwrap_or(u32::MAX))?;
    let starts_at = settings.opens_at.unwrap_or_default().max(ctx.now());
    let deadline = expires_at.unwrap_or(starts_at.after(settings.admission));
    for buyer in buyers {
        let shard = &mut *ctx.shard;
        let old = shard.entry_of(id, buyer).filter(|place| place.status == EntryStatus::Admitted);
        let old_deadline = old.map(|place| place.deadline);
        let slot = shard.add_waiting(id, buyer, Order::Next(Tier::Early), (product, 1), None);
        shard.change_entry(slot, |place| {
            (place.status, place.deadline) =
                (EntryStatus::Admitted, deadline.max(old_deadline.unwrap_or_default()));
        });
        if old_deadline.is_none() {
            ctx.emit_entry(slot);
        }
    }
    Ok(product)
}

pub(super) fn shuffle(shard: &mut Shard, id: ListId, seed: [u8; 16]) -> Result<(), Refusal> {
    let queue = shard.access.get(id).and_then(List::queue);
    if !queue.is_some_and(|queue| needs_seed(shard, id, queue)) {
        return Err(conflict(AccessConflict::Stale));
    }
    shard.access.change_queue(id, |queue| queue.seed = Some(seed));
    Ok(())
}

fn needs_seed(shard: &Shard, id: ListId, queue: &Queue) -> bool {
    queue.has_opened && queue.seed.is_none() && shard.has_unshuffled(id)
}

#[derive(Clone, Copy)]
enum Step {
    Open,
    EndAdmission(Slot),
    /// Moves the first place to its random position.
    Shuffle([u8; 16]),
    /// Records that the group has sold out or ended, or that it is on sale again.
    SetFinished(bool),
    Admit,
}

/// Returns the earliest time at which a step is due, and the step to take. If several steps are due, an
/// admission comes last.
fn next_step(shard: &Shard, list: &List, queue: &Queue) -> Option<(LogTime, Step)> {
    let index = shard.access.index(list.id);
    let state = shard.queue_state(list, queue);
    // `queue_state` changes as soon as the clock reaches the opening time, but the schedule must change only
    // with `Step::Open`. Otherwise a replica that recomputes the schedule after loading a snapshot could
    // order the lists differently.
    let state = if queue.has_opened || state == QueueState::Ended { state } else { QueueState::Scheduled };
    let is_finished = matches!(state, QueueState::SoldOut | QueueState::Ended);
    let can_admit = state == QueueState::Admitting
        && index.waiting.len() > 0
        && queue.slots.active < queue.settings.max_active;
    let steps = [
        (!queue.has_opened).then(|| (queue.settings.opens_at.unwrap_or(IMMEDIATELY), Step::Open)),
        index.admitted.first().map(|&(deadline, _, slot)| (deadline, Step::EndAdmission(slot))),
        queue.seed.filter(|_| shard.has_unshuffled(list.id)).map(|seed| (IMMEDIATELY, Step::Shuffle(seed))),
        (is_finished != queue.finished_at.is_some()).then_some((IMMEDIATELY, Step::SetFinished(is_finished))),
        can_admit.then(|| (LogTime(queue.next_admission_us.div_ceil(1_000)), Step::Admit)),
    ];
    let earliest = steps.iter().flatten().map(|&(time, _)| time).min()?;
    let step = steps.into_iter().flatten().find(|&(time, _)| time <= earliest.max(shard.now))?;
    Some((earliest, step.1))
}

pub(super) fn schedule(shard: &Shard, list: &List, queue: &Queue) -> Schedule {
    Schedule {
        // Later than `IMMEDIATELY`, so that waitlist offers run first. An offer can take the free units or
        // mark a place as done.
        step_at: next_step(shard, list, queue).map(|(time, _)| time.max(LogTime(IMMEDIATELY.0 + 1))),
        purge_at: purge_time(shard, list.id, queue),
        needs_leader: needs_seed(shard, list.id, queue),
    }
}

fn purge_time(shard: &Shard, id: ListId, queue: &Queue) -> Option<LogTime> {
    let has_waiting = shard.access.index(id).waiting.len() > 0;
    queue.finished_at.filter(|_| has_waiting).map(|time| time.after(ACCESS_RETENTION))
}

pub(super) fn step(ctx: &mut ApplyContext<'_>, id: ListId) -> bool {
    let (now, shard) = (ctx.now(), &mut *ctx.shard);
    let list = shard.access.list(id);
    let Some(queue) = list.queue() else { return false };
    let first = shard.access.index(id).waiting.first().map(|waiter| waiter.slot);
    let step = next_step(shard, list, queue).filter(|&(time, _)| time <= now).map(|(_, step)| step);
    match (step, first) {
        (Some(Step::Open), _) => shard.access.change_queue(id, |queue| queue.has_opened = true),
        (Some(Step::EndAdmission(slot)), _) => end_admission(shard, slot),
        (Some(Step::Shuffle(seed)), Some(slot)) => shard.change_entry(slot, |place| {
            let [a, b, c, d, ..] = keyed_hash(&seed, &place.number().to_le_bytes());
            let random = u64::from(u32::from_le_bytes([a, b, c, d]));
            place.key = Tier::Shuffled.key(random << 32 | u64::from(place.number()));
        }),
        (Some(Step::SetFinished(is_finished)), _) => {
            shard.access.change_queue(id, |queue| queue.finished_at = is_finished.then_some(now));
        }
        (Some(Step::Admit), Some(slot)) => {
            let deadline = now.after(queue.settings.admission);
            admit(shard, id, slot, deadline);
            ctx.emit_entry(slot);
        }
        (None, Some(slot)) if purge_time(shard, id, queue).is_some_and(|time| time <= now) => {
            shard.remove_entry(slot);
        }
        _ => return false,
    }
    true
}

fn admit(shard: &mut Shard, id: ListId, slot: Slot, deadline: LogTime) {
    let now = shard.now;
    shard.change_entry(slot, |place| (place.status, place.deadline) = (EntryStatus::Admitted, deadline));
    shard.access.change_queue(id, |queue| {
        let earliest_us = now.0.saturating_mul(1_000).saturating_sub(RATE_TOLERANCE_US);
        queue.next_admission_us =
            queue.next_admission_us.max(earliest_us).saturating_add(interval_us(&queue.settings));
        queue.slots.acquire(now);
        queue.admitted_total = queue.admitted_total.saturating_add(1);
    });
}

/// Ends an admission whose time is up. A buyer with a hold has used the admission, and can still pay for the
/// hold. If there is nothing to reserve, the buyer is not at fault and waits again at the same position. That
/// happens because a single returned unit can cause many buyers to be admitted.
fn end_admission(shard: &mut Shard, slot: Slot) {
    let place = shard.access.entry(slot);
    let hash = hashing::of_text(&shard.secret.unwrap_or_default(), &place.buyer);
    let (buyer, group) = (shard.buyers.find(hash, &place.buyer), shard.usage_key(place.product).group);
    let supply = shard.supply_of_group(place.product);
    if buyer.is_some_and(|buyer| shard.buyers.live_of_group(buyer, group).next().is_some()) {
        shard.end_entry(slot, EntryStatus::Done);
    } else if !place.has_slot() || supply == Supply::Ended {
        shard.end_entry(slot, EntryStatus::Expired);
    } else if supply != Supply::Free {
        shard.release_slot(slot);
        shard.change_entry(slot, |place| {
            (place.status, place.deadline) = (EntryStatus::Waiting, LogTime::NEVER)
        });
    } else {
        shard
            .access
            .change_queue(place.list, |queue| queue.no_show_total = queue.no_show_total.saturating_add(1));
        shard.end_entry(slot, EntryStatus::Expired);
    }
}

/// If the hold was paid, ends the buyer's admission and frees its admission slot.
pub(super) fn on_hold_ended(shard: &mut Shard, reservation: Slot) {
    let hold = shard.reservations.at(reservation);
    if hold.status == ReservationStatus::Paid {
        finish_place(shard, hold.product, &shard.buyers.id(hold.buyer).clone(), &[EntryStatus::Admitted]);
    }
}

/// Marks the buyer's place as done if it has one of `statuses`.
pub(super) fn finish_place(shard: &mut Shard, product: Slot, buyer: &BuyerId, statuses: &[EntryStatus]) {
    let place = shard.queue_of(product).and_then(|(id, _)| shard.find_entry(id, buyer));
    if let Some(slot) = place.filter(|&slot| statuses.contains(&shard.access.entry(slot).status)) {
        shard.end_entry(slot, EntryStatus::Done);
    }
}
