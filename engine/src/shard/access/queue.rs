//! A queue: the waiting room of a product group. The queue admits buyers in order. An admitted buyer may
//! reserve for a limited time, and normally takes one of the queue's `max_active` admission slots.

use super::entries::{EntryPosition, JoinPlan};
use super::gate_presence;
use super::gate_presence::GateStep;
use super::lists::{IMMEDIATELY, Scheduled, conflict_refusal, first_due};
use super::queue_state::{admission_interval_us, burst_catch_up_us, is_before_opening, state_for_returning};
use crate::codec::OmittedIfDefault;
use crate::containers::{StorageSlot, hashing};
use crate::shard::Shard;
use crate::shard::context::ApplyContext;
use crate::state::access::access_list::{AccessList, EntryDetails, PriorityTier, QueueRecord};
use crate::state::access::access_store::{AccessIndex, ListSchedule, StockSupply};
use crate::state::reservation::Reservation;
use crate::types::access::{AccessConflict, AccessField, AccessListId, EntryStatus, QueueState};
use crate::types::idempotency::keyed_hash;
use crate::types::limits::{ACCESS_RETENTION, ADMIT_BUYERS_MAX, RECORD_RETENTION};
use crate::types::view::ReservationStatus;
use crate::types::{BuyerId, Feature, GroupId, InvalidField, Refusal, UnixMillis};

/// How far a queue may catch up on admissions that its rate limit has already allowed. The shard admits
/// buyers only when it applies a batch of commands, so a high rate needs several admissions in each batch.
/// This limit bounds the resulting burst.
const ADMISSION_CATCH_UP_MAX_US: u64 = 100_000;

impl Shard {
    /// Returns the entry of the finished turn in which `hold` was made, if the queue would admit its buyer at once.
    fn turn_to_repeat(&self, hold: &Reservation) -> Option<StorageSlot> {
        let (id, queue) = self.queue_of(hold.product_slot).filter(|_| self.has(Feature::LatePayments))?;
        let buyer = self.buyers.id(hold.buyer_slot);
        let slot = self.find_entry(id, buyer)?;
        let entry = self.access.entry(slot);

        // Behind a queue, a hold comes from a turn, a code or a waitlist.
        let offer = self.waitlist_of(hold.product_slot).and_then(|list| self.entry_of(list, buyer));
        let is_from_turn = queue.extension.created_at <= hold.created_at
            && hold.created_at.after(RECORD_RETENTION) <= entry.deadline
            && offer.is_none_or(|offer| offer.details().reservation != Some(hold.id));
        let is_over = matches!(entry.status, EntryStatus::Done | EntryStatus::Expired);
        (is_over && is_from_turn && self.has_room(id, queue)).then_some(slot)
    }
}

impl ApplyContext<'_> {
    /// Runs `reserve` for a late payment of the hold `expired`. Its buyer counts as admitted if they could simply take
    /// another turn. This keeps the exception out of the checks of every attempt.
    pub(in crate::shard) fn with_repeated_turn(
        &mut self,
        expired: StorageSlot,
        reserve: impl FnOnce(&mut Self) -> Result<StorageSlot, Refusal>,
    ) -> Result<StorageSlot, Refusal> {
        let Some(slot) = self.shard.turn_to_repeat(self.shard.reservations.at(expired)) else {
            return reserve(self);
        };
        let status = self.shard.access.entry(slot).status;

        self.shard.change_entry(slot, |entry| entry.status = EntryStatus::Admitted);
        let result = reserve(self);
        self.shard.change_entry(slot, |entry| entry.status = status);
        result
    }
}

/// Validates a request to join. A buyer whose admission expired gets a new entry at the back. A buyer who has
/// used an admission (status `Done`) is not queued again, because a web page may send this request on every
/// load.
pub(super) fn plan_join(shard: &Shard, group: &GroupId, buyer: &BuyerId) -> Result<JoinPlan, Refusal> {
    let product = shard.any_product_of_group(group)?;
    let (id, queue) = shard.require_queue(product)?;
    let entry_slot = shard.find_entry(id, buyer);
    if let Some(slot) = entry_slot.filter(|&slot| shard.access.entry(slot).status != EntryStatus::Expired) {
        return Ok(JoinPlan::ExistingEntry(slot));
    }
    if shard.supply_of_group(product) == StockSupply::SaleEnded {
        return Err(Refusal::SaleEnded);
    }
    Ok(JoinPlan::New { list: Some(id), product, position: last_position(shard, id, queue)? })
}

pub(super) fn last_position(
    shard: &Shard,
    id: AccessListId,
    queue: &QueueRecord,
) -> Result<EntryPosition, Refusal> {
    if shard.access.index(id).waiting.len() >= queue.settings.max_waiting {
        return Err(Refusal::ListFull { limit: queue.settings.max_waiting });
    }
    let tier = if is_before_opening(shard, queue) { PriorityTier::Early } else { PriorityTier::AfterOpening };
    Ok(EntryPosition::EndOfTier(tier))
}

/// A sold-out queue is purged some time after `finished_at`. Restarts that period for a new entry.
pub(super) fn postpone_purge(shard: &mut Shard, id: AccessListId) {
    let now = shard.now;
    shard.access.change_queue(id, |queue| queue.finished_at = queue.finished_at.and(Some(now)));
}

/// Admits `buyers` at an operator's request, for example for a presale. These admissions take no admission
/// slot, so that a long presale cannot stall the queue.
pub(super) fn admit_by_operator(
    ctx: &mut ApplyContext<'_>,
    group: &GroupId,
    buyers: &[BuyerId],
    expires_at: Option<UnixMillis>,
) -> Result<StorageSlot, Refusal> {
    if !(1..=ADMIT_BUYERS_MAX).contains(&buyers.len()) || buyers.iter().any(BuyerId::is_erased) {
        return Err(Refusal::Invalid(InvalidField::Access(AccessField::Buyers)));
    }
    if expires_at.is_some_and(|time| time <= ctx.now() || time == UnixMillis::NEVER) {
        return Err(Refusal::Invalid(InvalidField::Access(AccessField::AdmissionExpiresAt)));
    }

    let product = ctx.shard.any_product_of_group(group)?;
    let (id, QueueRecord { settings, .. }) = ctx.shard.require_queue(product)?;
    ctx.shard.check_entry_capacity(Some(id), u32::try_from(buyers.len()).unwrap_or(u32::MAX))?;

    let starts_at = settings.opens_at.unwrap_or_default().max(ctx.now());
    let deadline = expires_at.unwrap_or(starts_at.after(settings.admission_duration));
    for buyer in buyers {
        let shard = &mut *ctx.shard;
        let (old_deadline, kept_place) = match shard.entry_of(id, buyer) {
            Some(entry) if entry.status == EntryStatus::Admitted => {
                (Some(entry.deadline), entry.details().kept_place.0)
            }
            Some(entry) if entry.status == EntryStatus::Waiting && shard.has(Feature::PresaleKeepsPlace) => {
                (None, Some(entry.sort_key))
            }
            _ => (None, None),
        };

        let details = EntryDetails { kept_place: OmittedIfDefault(kept_place), ..EntryDetails::default() };
        let slot = shard.add_waiting_entry(
            id,
            buyer,
            EntryPosition::EndOfTier(PriorityTier::Early),
            (product, 1),
            kept_place.map(|_| Box::new(details)),
        );
        shard.change_entry(slot, |entry| {
            entry.status = EntryStatus::Admitted;
            entry.deadline = deadline.max(old_deadline.unwrap_or_default());
        });
        if old_deadline.is_none() {
            ctx.emit_entry_event(slot);
        }
    }

    Ok(product)
}

pub(super) fn set_shuffle_seed(shard: &mut Shard, id: AccessListId, seed: [u8; 16]) -> Result<(), Refusal> {
    let queue = shard.access.get_list(id).and_then(AccessList::queue);
    if !queue.is_some_and(|queue| needs_shuffle_seed(shard, id, queue)) {
        return Err(conflict_refusal(AccessConflict::Stale));
    }
    shard.access.change_queue(id, |queue| queue.shuffle_seed = Some(seed));
    Ok(())
}

fn needs_shuffle_seed(shard: &Shard, id: AccessListId, queue: &QueueRecord) -> bool {
    queue.has_opened && queue.shuffle_seed.is_none() && shard.has_unshuffled_entries(id)
}

#[derive(Clone, Copy)]
enum QueueStep {
    Open,
    Gate(GateStep),
    EndAdmission(StorageSlot),
    /// Moves the first waiting entry to its random position. The value is the shuffle seed.
    Shuffle([u8; 16]),
    /// Records that the product group has sold out or its sale has ended (`true`), or that it is on sale
    /// again.
    SetFinished(bool),
    Admit(StorageSlot),
}

/// Returns the earliest time at which a step is due, and the step to take. If several steps are due, an
/// admission comes last.
fn next_step(shard: &Shard, list: &AccessList, queue: &QueueRecord) -> Option<Scheduled<QueueStep>> {
    let index = shard.access.index(list.id);
    let state = shard.queue_state(list, queue);
    // Treat the queue as unopened until `QueueStep::Open` has run, even if the opening time has passed.
    // Otherwise the result would depend on when it is computed. A replica that recomputes it after loading a
    // snapshot could then process the access lists in a different order than the other replicas.
    let state = if queue.has_opened || state == QueueState::Ended { state } else { QueueState::Scheduled };
    let is_finished = matches!(state, QueueState::SoldOut | QueueState::Ended);

    let steps = [
        (!queue.has_opened)
            .then(|| Scheduled::at(queue.settings.opens_at.unwrap_or(IMMEDIATELY), QueueStep::Open)),
        gate_presence::next_step(shard, queue, index)
            .map(|next| Scheduled::at(next.due_at, QueueStep::Gate(next.step))),
        index
            .admitted
            .first()
            .map(|first| Scheduled::at(first.deadline, QueueStep::EndAdmission(first.slot))),
        queue
            .shuffle_seed
            .filter(|_| shard.has_unshuffled_entries(list.id))
            .map(|seed| Scheduled::immediately(QueueStep::Shuffle(seed))),
        (is_finished != queue.finished_at.is_some())
            .then_some(Scheduled::immediately(QueueStep::SetFinished(is_finished))),
        next_to_admit(shard, queue, index, state).map(|slot| {
            Scheduled::at(UnixMillis(queue.next_admission_us.div_ceil(1_000)), QueueStep::Admit(slot))
        }),
    ];
    first_due(&steps, shard.now)
}

/// Returns the entry that is admitted as soon as the rate allows.
fn next_to_admit(
    shard: &Shard,
    queue: &QueueRecord,
    index: &AccessIndex,
    state: QueueState,
) -> Option<StorageSlot> {
    let active_count = queue.admission_slots.active_count;
    if state == QueueState::Admitting && active_count < queue.slot_count() {
        return index.waiting.first().map(|waiter| waiter.entry_slot);
    }

    index.visitors.first_returning().filter(|_| {
        active_count < queue.settings.max_active
            && state_for_returning(shard, queue, state) == Some(QueueState::Admitting)
    })
}

pub(super) fn compute_schedule(shard: &Shard, list: &AccessList, queue: &QueueRecord) -> ListSchedule {
    ListSchedule {
        // Schedule the step later than `IMMEDIATELY`, so that waitlists run first. A waitlist can reserve the
        // free units for its own buyers, which can also mark their queue entries as done.
        step_at: next_step(shard, list, queue).map(|next| next.due_at.max(UnixMillis(IMMEDIATELY.0 + 1))),
        purge_at: purge_time(shard, list.id, queue),
        needs_leader_command: needs_shuffle_seed(shard, list.id, queue),
    }
}

fn purge_time(shard: &Shard, id: AccessListId, queue: &QueueRecord) -> Option<UnixMillis> {
    let has_waiting = shard.access.index(id).waiting.len() > 0;
    queue.finished_at.filter(|_| has_waiting).map(|time| time.after(ACCESS_RETENTION))
}

pub(super) fn run_due_step(ctx: &mut ApplyContext<'_>, id: AccessListId) -> bool {
    let now = ctx.now();
    let shard = &mut *ctx.shard;
    let list = shard.access.list(id);
    let Some(queue) = list.queue() else { return false };
    let is_gate = queue.gate.is_some();

    let first_waiting_slot = shard.access.index(id).waiting.first().map(|waiter| waiter.entry_slot);
    let step = next_step(shard, list, queue).filter(|next| next.due_at <= now).map(|next| next.step);
    match (step, first_waiting_slot) {
        (Some(QueueStep::Open), _) => shard.access.change_queue(id, |queue| queue.has_opened = true),
        (Some(QueueStep::Gate(step)), _) => gate_presence::take_step(shard, id, step),
        (Some(QueueStep::EndAdmission(slot)), _) if is_gate => gate_presence::end_pass(shard, slot),
        (Some(QueueStep::EndAdmission(slot)), _) => end_admission(shard, slot),
        (Some(QueueStep::Shuffle(seed)), Some(slot)) if shard.access.shuffle_budget > 0 => {
            shard.access.shuffle_budget -= 1;
            shard.change_entry(slot, |entry| {
                let [a, b, c, d, ..] = keyed_hash(&seed, &entry.number().to_le_bytes());
                let random = u64::from(u32::from_le_bytes([a, b, c, d]));
                entry.sort_key = PriorityTier::Shuffled.sort_key(random << 32 | u64::from(entry.number()));
            });
        }
        (Some(QueueStep::SetFinished(is_finished)), _) => {
            shard.access.change_queue(id, |queue| queue.finished_at = is_finished.then_some(now));
        }
        (Some(QueueStep::Admit(slot)), _) => {
            let deadline = now.after(queue.settings.admission_duration);
            let present_until = shard.access.entry(slot).deadline;
            admit(shard, id, slot, deadline);
            if is_gate {
                gate_presence::offer_turn(shard, slot, present_until);
            } else {
                ctx.emit_entry_event(slot);
            }
        }
        (None, Some(slot)) if purge_time(shard, id, queue).is_some_and(|time| time <= now) => {
            shard.remove_entry(slot);
        }
        _ => return false,
    }

    true
}

fn admit(shard: &mut Shard, id: AccessListId, entry_slot: StorageSlot, deadline: UnixMillis) {
    debug_assert!(
        !PriorityTier::Early.contains_key(shard.access.entry(entry_slot).sort_key),
        "nobody is admitted before the shuffle, because an early entry would never release its slot"
    );

    let now = shard.now;
    let burst_us = shard.access.list(id).queue().map_or(0, |queue| burst_catch_up_us(shard, queue));
    shard.change_entry(entry_slot, |entry| {
        entry.status = EntryStatus::Admitted;
        entry.deadline = deadline;
    });
    shard.access.change_queue(id, |queue| {
        let earliest_us = now.0.saturating_mul(1_000).saturating_sub(ADMISSION_CATCH_UP_MAX_US.max(burst_us));
        queue.next_admission_us =
            queue.next_admission_us.max(earliest_us).saturating_add(admission_interval_us(&queue.settings));
        queue.admission_slots.acquire(now);
        queue.admitted_total = queue.admitted_total.saturating_add(1);
    });
}

/// Ends an admission whose time is up. A buyer who has an unpaid reservation has used the admission, and can
/// still pay. A buyer who found no units to reserve waits again at the same position. This happens when a
/// single unit goes back on sale and the queue admits many buyers for it. A buyer whom an operator admitted while
/// they waited also waits again, because they have not had their turn.
fn end_admission(shard: &mut Shard, entry_slot: StorageSlot) {
    let entry = shard.access.entry(entry_slot);
    let buyer_hash = hashing::hash_text(&shard.hash_key.unwrap_or_default(), &entry.buyer);
    let buyer = shard.buyers.find(buyer_hash, &entry.buyer);
    let group = shard.purchase_limit_key(entry.product).group;
    let supply = shard.supply_of_group(entry.product);
    if buyer.is_some_and(|buyer| shard.buyers.live_reservations_of_group(buyer, group).next().is_some()) {
        shard.end_entry(entry_slot, EntryStatus::Done);
    } else if let Some(sort_key) = entry.details().kept_place.filter(|_| supply != StockSupply::SaleEnded) {
        shard.change_entry(entry_slot, |entry| {
            entry.status = EntryStatus::Waiting;
            entry.deadline = UnixMillis::NEVER;
            entry.sort_key = sort_key;
            entry.details = None;
        });
    } else if !entry.has_admission_slot() || supply == StockSupply::SaleEnded {
        shard.end_entry(entry_slot, EntryStatus::Expired);
    } else if supply != StockSupply::Available {
        shard.release_admission_slot(entry_slot);
        shard.change_entry(entry_slot, |waiting_entry| {
            waiting_entry.status = EntryStatus::Waiting;
            waiting_entry.deadline = UnixMillis::NEVER;
        });
    } else {
        shard
            .access
            .change_queue(entry.list, |queue| queue.no_show_total = queue.no_show_total.saturating_add(1));
        shard.end_entry(entry_slot, EntryStatus::Expired);
    }
}

/// If the reservation was paid, ends the buyer's admission and frees its admission slot.
pub(super) fn on_hold_ended(shard: &mut Shard, reservation_slot: StorageSlot) {
    let hold = shard.reservations.at(reservation_slot);
    if hold.status == ReservationStatus::Paid {
        mark_entry_done(
            shard,
            hold.product_slot,
            &shard.buyers.id(hold.buyer_slot).clone(),
            &[EntryStatus::Admitted],
        );
    }
}

/// Marks the buyer's queue entry as done if it has one of `statuses`.
pub(super) fn mark_entry_done(
    shard: &mut Shard,
    product_slot: StorageSlot,
    buyer: &BuyerId,
    statuses: &[EntryStatus],
) {
    let entry_slot = shard.queue_of(product_slot).and_then(|(id, _)| shard.find_entry(id, buyer));
    if let Some(slot) = entry_slot.filter(|&slot| statuses.contains(&shard.access.entry(slot).status)) {
        shard.end_entry(slot, EntryStatus::Done);
    }
}
