//! Selects the journal segments to delete, by age, total size and free disk space.

use std::collections::BTreeMap;
use std::time::Duration;

use engine::UnixMillis;

use super::Journal;
use super::index::JournalIndex;
use crate::base::config::JournalRetention;

/// Number of newest segments per shard that are kept even if the disk is nearly full, so that a polling
/// client misses no events as long as it keeps up.
const NEWEST_SEGMENTS_KEPT: usize = 2;

/// Returns the sequence number up to which the journal has expired, or 0 if nothing has. A segment has
/// expired if it and all earlier segments are acknowledged and older than `max_age`.
pub(crate) fn expired_through(index: &JournalIndex, max_age: Duration, now: UnixMillis) -> u64 {
    let expired = index.segments().take_while(|segment| {
        segment.last_sequence <= index.watermarks.acknowledged_through
            && Duration::from_millis(now.since(segment.newest_event_at).0) >= max_age
    });
    expired.last().map_or(0, |segment| segment.last_sequence)
}

/// A segment that has not expired. Candidates sort in the order in which they are dropped.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct DropCandidate {
    is_unacknowledged: bool,
    newest_event_at: UnixMillis,
    journal_position: usize,
    last_sequence: u64,
    bytes: u64,
    is_among_newest: bool,
}

/// The segments to drop.
#[derive(Debug, Default)]
pub(crate) struct RetentionPlan {
    /// The last sequence number to drop from each journal. The key is the journal's position in the
    /// `journals` argument of [`plan_retention`].
    pub(crate) drop_through: BTreeMap<usize, u64>,
    pub(crate) warning: Option<&'static str>,
}

/// Selects the segments to drop. Each journal comes with the time at which the age of its events is measured.
/// `shortage_bytes` is the disk space that should be freed.
pub(crate) fn plan_retention(
    journals: &[(Journal, UnixMillis)],
    retention: JournalRetention,
    shortage_bytes: u64,
) -> RetentionPlan {
    let mut plan = RetentionPlan::default();
    let mut candidates = Vec::new();
    let mut freed_bytes = 0;
    for (position, (journal, now)) in journals.iter().enumerate() {
        let index = journal.store.index();
        let expired_through = expired_through(&index, retention.max_age, *now);

        // A journal must drop its segments in sequence order, but the candidates are sorted by time. To make
        // the two orders agree, never give a segment a later time than any segment that follows it.
        let mut newest_event_at = UnixMillis::NEVER;
        for (index_from_newest, segment) in index.segments().rev().enumerate() {
            newest_event_at = newest_event_at.min(segment.newest_event_at);
            if segment.last_sequence <= expired_through {
                freed_bytes += segment.bytes;
                plan.drop_through.insert(position, expired_through);
                continue;
            }
            candidates.push(DropCandidate {
                is_unacknowledged: segment.last_sequence > index.watermarks.acknowledged_through,
                newest_event_at,
                journal_position: position,
                last_sequence: segment.last_sequence,
                bytes: segment.bytes,
                is_among_newest: index_from_newest < NEWEST_SEGMENTS_KEPT,
            });
        }
    }

    let mut kept_bytes: u64 = candidates.iter().map(|candidate| candidate.bytes).sum();
    if kept_bytes <= retention.max_bytes && freed_bytes >= shortage_bytes {
        return plan;
    }

    candidates.sort_unstable();
    for DropCandidate {
        is_unacknowledged, journal_position, last_sequence, bytes, is_among_newest, ..
    } in candidates
    {
        if kept_bytes <= retention.max_bytes {
            if freed_bytes >= shortage_bytes || is_unacknowledged || is_among_newest {
                continue;
            }
            plan.warning.get_or_insert(
                "dropping acknowledged events early because the disk is nearly full; free disk space or lower \
                 events.retention_bytes",
            );
        } else if is_unacknowledged {
            plan.warning = Some(
                "dropping events that a webhook or sink has not acknowledged because the journal exceeds \
                 events.retention_bytes; run `flashsale sink status` and repair the consumer, or raise the limit",
            );
        }

        plan.drop_through.insert(journal_position, last_sequence);
        kept_bytes -= bytes;
        freed_bytes += bytes;
    }
    plan
}
