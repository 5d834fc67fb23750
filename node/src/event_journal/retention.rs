//! Deletes the oldest segment files of a node's event journals, based on age, total size and free disk space.
//! Each shard has one journal, which stores its events on disk.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use engine::UnixMillis;
use raft::blocking;
use raft::disk::Disk;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::index::JournalIndex;
use super::{Journal, JournalRetention};
use crate::Config;
use crate::replicas::Replicas;
use crate::shard::clock::ClockReading;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between checks of the free disk space while the journals do not change.
const IDLE_SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(15);
/// Minimum interval between warnings that events were dropped early.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// When the free disk space is less than the size of this many Raft log segments, events are dropped before
/// they expire. This affects only events that every consumer (such as a webhook) has acknowledged.
const FREE_LOG_SEGMENTS_MIN: u64 = 4;
/// Number of newest segments per shard that are kept even if the disk is nearly full, so that a polling
/// client misses no events as long as it keeps up.
const NEWEST_SEGMENTS_KEPT: usize = 2;

/// Returns the sequence number up to which the journal has expired, or 0 if nothing has. A segment has
/// expired if it and all earlier segments are acknowledged and older than `max_age`.
pub(super) fn expired_through(index: &JournalIndex, max_age: Duration, now: UnixMillis) -> u64 {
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
pub(super) struct RetentionPlan {
    /// The last sequence number to drop from each journal. The key is the journal's position in the
    /// `journals` argument of [`plan_retention`].
    pub(super) drop_through: BTreeMap<usize, u64>,
    warning: Option<&'static str>,
}

/// Selects the segments to drop. `shortage_bytes` is the disk space that should be freed.
pub(super) fn plan_retention(
    journals: &[Journal],
    retention: JournalRetention,
    now: UnixMillis,
    shortage_bytes: u64,
) -> RetentionPlan {
    let mut plan = RetentionPlan::default();
    let mut candidates = Vec::new();
    let mut freed_bytes = 0;
    for (position, journal) in journals.iter().enumerate() {
        let index = journal.store.index();
        let expired_through = expired_through(&index, retention.max_age, now);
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

/// Enforces the retention of all open journals. Never returns.
pub(super) async fn run(replicas: &Replicas, disk: &Arc<dyn Disk>, config: &Config) {
    let free_bytes_min = FREE_LOG_SEGMENTS_MIN * u64::from(config.segment_bytes);
    let mut previous_bytes = 0;
    let mut next_space_check = Instant::now();
    let mut next_warning = Instant::now();
    loop {
        sleep(CHECK_INTERVAL).await;
        let journals =
            Vec::from_iter(replicas.open_replicas().iter().map(|replica| replica.event_journal.clone()));
        let journal_bytes: u64 = journals.iter().map(|journal| journal.store.index().stats().bytes).sum();
        let mut shortage_bytes = 0;
        if journal_bytes > 0 && (journal_bytes != previous_bytes || Instant::now() >= next_space_check) {
            let free_bytes = available_space(Arc::clone(disk), config.data_dir.clone()).await;
            shortage_bytes = free_bytes.map_or(0, |free_bytes| free_bytes_min.saturating_sub(free_bytes));
            previous_bytes = journal_bytes;
            next_space_check = Instant::now() + IDLE_SPACE_CHECK_INTERVAL;
        }
        let plan = plan_retention(
            &journals,
            config.journal_retention,
            UnixMillis(ClockReading::now().wall_ms),
            shortage_bytes,
        );
        if let Some(warning) = plan.warning.filter(|_| Instant::now() >= next_warning) {
            warn!("{warning}");
            next_warning = Instant::now() + WARNING_INTERVAL;
        }
        for (position, last_sequence) in plan.drop_through {
            let journal = &journals[position];
            if let Err(error) =
                journal.run_blocking(move |store| store.drop_through(last_sequence)).await.flatten()
            {
                warn!(shard = %journal.store.shard, %error, "cannot remove old journal segments");
            }
        }
    }
}

async fn available_space(disk: Arc<dyn Disk>, dir: PathBuf) -> Option<u64> {
    blocking::run(move || disk.available_space(&dir)).await.ok()?.ok()?
}
