//! Gives a gate's visitors more time when they all fall silent together (ADR 35).
//!
//! While the proxy is down, the shard keeps its quorum and hears of nobody. A crowd that has left looks the same, and
//! a few visitors can act it out, so each visitor gets the extension only once.

use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::state::access::access_list::Silence;
use crate::types::access::AccessListId;
use crate::types::gate::REPORT_DELAY_MAX;
use crate::types::{DurationMillis, UnixMillis};

/// Longer than the time between the reports of one visitor at the front, and shorter than what any visitor who polls
/// as advised has left when a silence begins.
const SILENCE_MIN: DurationMillis = DurationMillis::from_secs(6);
/// Nodes report every poll of this many visitors at the front, so that a line with anyone in it is not silent.
pub(super) const LISTENED_VISITOR_COUNT: u32 = 10;

/// Notes that a visitor has reached a node.
pub(super) fn hear(shard: &mut Shard, id: AccessListId) {
    let list = shard.access.list(id);
    if list.gate().is_none_or(|gate| gate.extension.options.extension.silence_grace.is_none()) {
        return;
    }

    let now = shard.now;
    let next_number = list.next_entry_number;
    shard.access.change_gate(id, |gate| {
        let silence = &mut gate.extension.silence;

        // The first visitor to get through must not cost the others their time.
        if let Some(duration) = duration_of(silence, now) {
            silence.excused_until = now.after(time_to_come_back(duration)).max(silence.excused_until);
            silence.excused_numbers_end = next_number;
        }
        silence.heard_at = Some(now);
    });
}

/// Returns `None` unless the gate is silent.
fn duration_of(silence: &Silence, now: UnixMillis) -> Option<DurationMillis> {
    Some(now.since(silence.heard_at?)).filter(|&duration| duration >= SILENCE_MIN)
}

/// Postpones the deadline of a place, a turn or a pass if a silence excuses its visitor. Returns whether it did.
pub(super) fn extend(shard: &mut Shard, slot: StorageSlot) -> bool {
    let now = shard.now;
    let entry = shard.access.entry(slot);
    let Some(gate) = shard.access.list(entry.list).gate() else { return false };
    let Some(grace) = gate.extension.options.extension.silence_grace else { return false };

    // The steps double while the silence lasts. A short one then wastes little of a slot's time, and a long one takes
    // few steps for each visitor.
    let silence = &gate.extension.silence;
    let excused_until = match duration_of(silence, now) {
        Some(duration) => now.after(duration),
        None if entry.number() < silence.excused_numbers_end => silence.excused_until,
        None => return false,
    };

    let details = entry.details();
    let grace_ends_at = details.extension.grace_ends_at.unwrap_or(now.after(grace));
    let deadline = excused_until.min(grace_ends_at).min(details.pass.end().unwrap_or(UnixMillis::NEVER));
    if deadline <= now {
        return false;
    }

    shard.change_entry(slot, |entry| {
        entry.deadline = deadline;
        entry.details.get_or_insert_default().extension.grace_ends_at = Some(grace_ends_at);
    });
    true
}

/// The longest time that pages get to come back after an outage. It exceeds their longest backoff.
const EXCUSE_MAX: DurationMillis = DurationMillis::from_secs(120);

/// Returns how long after an outage all pages have polled, and the nodes have reported that. A page doubles its pause
/// after each failure, so it can stay away for longer than the outage took.
pub(super) fn time_to_come_back(outage: DurationMillis) -> DurationMillis {
    DurationMillis(outage.0.saturating_mul(2).min(EXCUSE_MAX.0) + REPORT_DELAY_MAX.0)
}
