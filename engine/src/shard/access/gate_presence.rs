//! Keeps a gate's slots for visitors who are there (ADR 35).
//!
//! Pages poll while they wait, and nodes report the polls. Without them, the gate would give slots to visitors who have
//! closed the page, and each such slot would stand empty for a whole idle time.
//!
//! A visitor is away if they have stopped polling (`Expired`) or their pass went idle (`Done`). Their entry keeps its
//! sort key, so they return to their position. The meaning of an entry's deadline depends on its status:
//!
//! | Status | At the deadline |
//! |---|---|
//! | `Waiting` | The visitor becomes absent. |
//! | `Admitted`, unclaimed | The visitor has missed their turn, and becomes absent. |
//! | `Admitted` | The pass goes idle or ends. |
//! | `Expired`, `Done` | The visitor loses their position. |
//!
//! A [silence](super::gate_silence) of all visitors can postpone the first three.

use super::gate_silence;
use super::gate_silence::time_to_come_back;
use super::lists::{IMMEDIATELY, Scheduled, first_due};
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::state::access::access_list::{GateRecord, PriorityTier, QueueRecord, RollCall};
use crate::state::access::access_store::AccessIndex;
use crate::types::access::{AccessListId, EntryStatus};
use crate::types::gate::{LeaveRate, REPORT_DELAY_MAX};
use crate::types::{DurationMillis, UnixMillis};

const ROLL_CALL_INTERVAL: DurationMillis = DurationMillis::from_secs(1);
/// How long a slot waits for its visitor at most. A background tab polls once a minute.
const TURN_MAX: DurationMillis = DurationMillis::from_secs(75);
/// How long a visitor whose pass went idle can return to the front.
const IDLE_RETURN_MAX: DurationMillis = DurationMillis::from_secs(900);
/// Every batch purges the entries whose deadline has passed. An idle shard wakes up for that only once an entry is
/// overdue by this time, so that it does not write a log entry for each visitor.
const PURGE_INTERVAL: DurationMillis = DurationMillis::from_secs(60);
/// The leave rate covers about this many roll calls.
const REMEMBERED_ROLL_CALLS: u64 = 60;
/// The sums of the leave rate count in thousandths, so that rounding does not dominate their decay.
const ONE_VISITOR: u64 = 1_000;

#[derive(Clone, Copy)]
pub(super) enum GateStep {
    /// Advances the time by which absence is judged, and updates the leave rate.
    CallRoll,
    MarkAbsent(StorageSlot),
    /// Keeps a place until this time, because the opening was postponed.
    Prolong(StorageSlot, UnixMillis),
    Remove(StorageSlot),
    /// Forgets the address that was being evicted, because it has no entries left.
    FinishEviction,
}

/// Returns the gate's next step, or `None` if it has none or the queue is no gate.
pub(super) fn next_step(
    shard: &Shard,
    queue: &QueueRecord,
    index: &AccessIndex,
) -> Option<Scheduled<GateStep>> {
    let gate = queue.gate.as_ref()?;

    // Of several due steps, the first is taken. A place is prolonged before the purge can remove it, and the roll call
    // notices an outage before anyone is marked absent for it.
    let steps = [
        next_prolongation(shard, queue, gate, index),
        next_roll_call(gate, index),
        next_absence(gate, index),
        next_eviction(gate, index),
        next_purge(index),
    ];
    first_due(&steps, shard.now)
}

/// An absent visitor keeps their place for `keep_place_for` after the opening. If the operator postpones the opening,
/// the deadlines that were computed from the old one are too early.
fn next_prolongation(
    shard: &Shard,
    queue: &QueueRecord,
    gate: &GateRecord,
    index: &AccessIndex,
) -> Option<Scheduled<GateStep>> {
    let opens_at = queue.settings.opens_at.filter(|_| !queue.has_opened)?;
    let kept_until = opens_at.after(gate.extension.options.keep_place_for?);

    let first = index.other_entries.first()?;
    let ends_too_early =
        first.deadline < kept_until && shard.access.entry(first.slot).status == EntryStatus::Expired;
    ends_too_early.then_some(Scheduled::immediately(GateStep::Prolong(first.slot, kept_until)))
}

fn next_roll_call(gate: &GateRecord, index: &AccessIndex) -> Option<Scheduled<GateStep>> {
    if !watches_presence(gate) {
        return None;
    }

    match gate.extension.roll_call.last_at {
        Some(last_at) => Some(Scheduled::at(last_at.after(ROLL_CALL_INTERVAL), GateStep::CallRoll)),
        None => expects_polls(index).then_some(Scheduled::immediately(GateStep::CallRoll)),
    }
}

/// Absence is judged by the time of the last roll call instead of log time. Log time jumps after an outage, and
/// everyone whose polls could not be logged meanwhile would be absent.
fn next_absence(gate: &GateRecord, index: &AccessIndex) -> Option<Scheduled<GateStep>> {
    if !watches_presence(gate) {
        return None;
    }

    let RollCall { last_at, excused_until, .. } = gate.extension.roll_call;
    let first = index.visitors.present.first()?;
    let is_absent = first.until.max(excused_until) <= last_at?;
    is_absent.then_some(Scheduled::immediately(GateStep::MarkAbsent(first.slot)))
}

/// Removes one entry in each step, so that an address with many visitors cannot exceed a batch's budget of steps.
fn next_eviction(gate: &GateRecord, index: &AccessIndex) -> Option<Scheduled<GateStep>> {
    let address = *gate.extension.evictions.last()?;
    let step = index.visitors.first_of(address).map_or(GateStep::FinishEviction, GateStep::Remove);
    Some(Scheduled::immediately(step))
}

fn next_purge(index: &AccessIndex) -> Option<Scheduled<GateStep>> {
    let oldest = index.other_entries.first()?;
    Some(Scheduled::at(oldest.deadline.after(PURGE_INTERVAL), GateStep::Remove(oldest.slot)))
}

fn watches_presence(gate: &GateRecord) -> bool {
    gate.extension.options.keep_place_for.is_some()
}

fn expects_polls(index: &AccessIndex) -> bool {
    index.waiting.len() > 0 || index.visitors.unclaimed_count > 0
}

pub(super) fn take_step(shard: &mut Shard, id: AccessListId, step: GateStep) {
    match step {
        GateStep::CallRoll => call_roll(shard, id),
        GateStep::MarkAbsent(slot) => {
            if !gate_silence::extend(shard, slot) {
                mark_absent(shard, slot);
            }
        }
        GateStep::Prolong(slot, time) => shard.change_entry(slot, |entry| entry.deadline = time),
        GateStep::Remove(slot) => {
            count_missed_turn(shard, slot);
            shard.remove_entry(slot);
        }
        GateStep::FinishEviction => shard.access.change_gate(id, |gate| {
            gate.extension.evictions.pop();
        }),
    }
}

fn call_roll(shard: &mut Shard, id: AccessListId) {
    let now = shard.now;
    let waiting_count = u64::from(shard.access.index(id).waiting.len());

    shard.access.change_gate(id, |gate| {
        let call = &mut gate.extension.roll_call;

        // A late roll call means that the shard had no quorum, so no poll could be logged.
        let gap = now.since(call.last_at.unwrap_or(now));
        if gap >= OUTAGE_MIN {
            call.excused_until = now.after(time_to_come_back(gap)).max(call.excused_until);
        }

        call.last_at = Some(now);

        // Both sums decay, so that the rate follows the recent visitors. Rounding up lets them reach zero.
        call.left -= call.left.div_ceil(REMEMBERED_ROLL_CALLS);
        call.waited -= call.waited.div_ceil(REMEMBERED_ROLL_CALLS);
        call.waited = call.waited.saturating_add(waiting_count * ONE_VISITOR);
    });
    stop_needless_roll_call(shard, id);
}

/// Each roll call costs a log entry, so they stop while nobody is expected to poll. Forgetting the last one also keeps
/// the pause from being taken for an outage.
pub(super) fn stop_needless_roll_call(shard: &mut Shard, id: AccessListId) {
    if !expects_polls(shard.access.index(id)) {
        shard.access.change_gate(id, |gate| gate.extension.roll_call = RollCall::default());
    }
}

fn change_left(shard: &mut Shard, id: AccessListId, change: fn(u64, u64) -> u64) {
    shard.access.change_gate(id, |gate| {
        let call = &mut gate.extension.roll_call;
        call.left = change(call.left, ONE_VISITOR);
    });
}

pub(super) fn leave_rate(gate: &GateRecord) -> LeaveRate {
    let RollCall { waited, left, .. } = gate.extension.roll_call;
    let rate = left.saturating_mul(1_000_000).checked_div(waited);
    LeaveRate(gate.extension.options.keep_place_for.and(rate).unwrap_or(0))
}

fn gate_of(shard: &Shard, slot: StorageSlot) -> Option<&GateRecord> {
    shard.access.list(shard.access.entry(slot).list).gate()
}

fn keep_place_for(shard: &Shard, slot: StorageSlot) -> Option<DurationMillis> {
    gate_of(shard, slot)?.extension.options.keep_place_for
}

/// Keeps the slot of a visitor who was just admitted for as long as they count as present.
pub(super) fn offer_turn(shard: &mut Shard, slot: StorageSlot, present_until: UnixMillis) {
    debug_assert!(shard.access.entry(slot).has_admission_slot(), "a turn occupies a slot");

    // A gate that does not watch presence gives the pass at once.
    if keep_place_for(shard, slot).is_none() {
        return start_pass(shard, slot);
    }

    // The lower bound gives a node time to report a visitor who polls right now. The upper bound limits how long the
    // slot can stand empty.
    let deadline = present_until.clamp(shard.now.after(REPORT_DELAY_MAX), shard.now.after(TURN_MAX));
    shard.change_entry(slot, |entry| {
        entry.deadline = deadline;
        entry.details.get_or_insert_default().extension.is_unclaimed = true;
    });
}

/// Handles the deadline of a turn for which no node has reported the visitor.
fn end_unclaimed_turn(shard: &mut Shard, slot: StorageSlot) {
    debug_assert!(shard.access.entry(slot).has_admission_slot(), "an unclaimed turn occupies a slot");

    let excused_until =
        gate_of(shard, slot).map_or(IMMEDIATELY, |gate| gate.extension.roll_call.excused_until);
    if keep_place_for(shard, slot).is_none() {
        // The operator has turned absence off since the turn was offered.
        start_pass(shard, slot);
    } else if shard.now < excused_until {
        // An outage may have kept the visitor from claiming the turn.
        shard.change_entry(slot, |entry| entry.deadline = excused_until);
    } else if !gate_silence::extend(shard, slot) {
        miss_turn(shard, slot);
    }
}

/// Without a limit, a visitor who polls once after each missed turn keeps a slot empty for ever.
fn miss_turn(shard: &mut Shard, slot: StorageSlot) {
    // Count first, because `mark_absent` clears the flag that shows a missed turn.
    count_missed_turn(shard, slot);
    mark_absent(shard, slot);

    let limit = gate_of(shard, slot).and_then(|gate| gate.extension.options.extension.missed_turns_max);
    let Some(limit) = limit else { return };
    let count = shard.access.entry(slot).details().extension.missed_turn_count.saturating_add(1);
    if count >= limit {
        shard.remove_entry(slot);
    } else {
        shard.change_entry(slot, |entry| {
            entry.details.get_or_insert_default().extension.missed_turn_count = count
        });
    }
}

fn count_missed_turn(shard: &mut Shard, slot: StorageSlot) {
    let entry = shard.access.entry(slot);
    if entry.details().extension.is_unclaimed {
        shard
            .access
            .change_queue(entry.list, |queue| queue.no_show_total = queue.no_show_total.saturating_add(1));
    }
}

fn mark_absent(shard: &mut Shard, slot: StorageSlot) {
    debug_assert!(
        matches!(shard.access.entry(slot).status, EntryStatus::Waiting | EntryStatus::Admitted),
        "a visitor who is away is not counted as leaving again"
    );

    let id = shard.access.entry(slot).list;
    change_left(shard, id, u64::saturating_add);

    // Someone who joins days early need not come back before the opening.
    let queue = shard.access.list(id).queue();
    let start = queue.and_then(|queue| queue.settings.opens_at).unwrap_or_default().max(shard.now);
    let until = start.after(keep_place_for(shard, slot).unwrap_or_default());
    set_away(shard, slot, EntryStatus::Expired, until);
}

/// Frees the slot of a pass that has ended or gone idle.
fn free_pass(shard: &mut Shard, slot: StorageSlot) {
    debug_assert!(shard.access.entry(slot).status == EntryStatus::Admitted, "only a pass is freed");

    // A pass that has only gone idle keeps its entry, so that its visitor can return ahead of those who came later.
    let has_time_left = shard.now < shard.access.entry(slot).details().pass.ends_at;
    if let Some(duration) = keep_place_for(shard, slot).filter(|_| has_time_left) {
        set_away(shard, slot, EntryStatus::Done, shard.now.after(duration.min(IDLE_RETURN_MAX)));
    } else {
        shard.remove_entry(slot);
    }
}

fn set_away(shard: &mut Shard, slot: StorageSlot, status: EntryStatus, until: UnixMillis) {
    // The entry's status and flags show whether it has a slot, so release it before they change.
    shard.release_admission_slot(slot);
    shard.change_entry(slot, |entry| {
        let details = entry.details.get_or_insert_default();
        details.pass.0.is_idle = false;
        details.extension.is_unclaimed = false;
        details.extension.was_absent |= status == EntryStatus::Expired;
        entry.deadline = details.pass.end().map_or(until, |end| end.min(until));
        entry.status = status;
    });
}

/// Returns whether the visitor's pass was from a code, and went idle.
pub(super) fn had_code(shard: &Shard, slot: StorageSlot) -> bool {
    let entry = shard.access.entry(slot);
    entry.status == EntryStatus::Done && PriorityTier::Early.contains_key(entry.sort_key)
}

/// Makes a visitor who is waiting or away wait at their position.
pub(super) fn mark_present(shard: &mut Shard, slot: StorageSlot, until: UnixMillis) {
    let entry = shard.access.entry(slot);
    debug_assert!(
        entry.status != EntryStatus::Admitted,
        "a pass releases its slot before its visitor waits again"
    );

    if entry.status == EntryStatus::Expired {
        // The visitor has not left after all. The sum has decayed since it counted them, so this can saturate.
        change_left(shard, entry.list, u64::saturating_sub);
    }

    shard.change_entry(slot, |entry| {
        entry.status = EntryStatus::Waiting;
        // A visitor who returns keeps the maximum age of their first pass, so their place does not outlast it.
        entry.deadline = entry.details().pass.end().map_or(until, |end| end.min(until));
    });
}

/// A deadline that is noticed this late fell into an outage, during which no node could report activity.
const OUTAGE_MIN: DurationMillis = DurationMillis::from_secs(3);

/// A visitor who returns keeps the maximum age of their first pass.
pub(super) fn start_pass(shard: &mut Shard, slot: StorageSlot) {
    let entry = shard.access.entry(slot);
    let list = shard.access.list(entry.list);
    let Some((queue, gate)) = list.queue().zip(list.gate()) else { return };
    let ends_at = entry.details().pass.end().unwrap_or(shard.now.after(gate.settings.pass_duration_max));
    let deadline = shard.now.after(queue.settings.admission_duration).min(ends_at);

    shard.change_entry(slot, |entry| {
        entry.status = EntryStatus::Admitted;
        entry.deadline = deadline;
        let details = entry.details.get_or_insert_default();
        details.pass.0.ends_at = ends_at;
        details.extension.is_unclaimed = false;
    });
}

/// An idle pass ends only after the nodes have had a quorum for long enough to report its use.
pub(super) fn end_pass(shard: &mut Shard, slot: StorageSlot) {
    let entry = shard.access.entry(slot);
    if entry.details().extension.is_unclaimed {
        return end_unclaimed_turn(shard, slot);
    }

    let extended = shard.now.after(REPORT_DELAY_MAX).min(entry.details().pass.ends_at);
    let could_report = entry.details().pass.is_idle && shard.now.since(entry.deadline) < OUTAGE_MIN;
    if !could_report && extended > shard.now {
        shard.change_entry(slot, |entry| {
            entry.deadline = extended;
            entry.details.get_or_insert_default().pass.0.is_idle = true;
        });
    } else if !gate_silence::extend(shard, slot) {
        free_pass(shard, slot);
    }
}
