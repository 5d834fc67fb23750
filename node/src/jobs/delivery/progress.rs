//! Tracks and logs this node's progress and failures in delivering events to one consumer.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::{ShardId, UnixMillis};
use tracing::{info, warn};

use super::consumer::{Consumer, ConsumerKind};
use super::destination::{DeliveryError, FailedRequest};
use crate::reads::events::ConsumerPosition;
use crate::replica::replicas::Replicas;

/// Maximum number of different errors that are logged during one outage of the consumer.
const LOGGED_ERRORS_MAX: usize = 8;
/// Maximum length of a stored error message. The limit is needed because the consumer may supply part of the
/// text.
const ERROR_CHARS_MAX: usize = 1_000;

/// A consumer's counters since this node started, and its lag on the shards that this node leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryStats {
    pub consumer: Consumer,
    /// This field and the next two count delivery attempts by outcome.
    pub successful_attempts: u64,
    pub refused_attempts: u64,
    pub unreachable_attempts: u64,
    pub missed_events: u64,
    /// Indexed by shard. The values are zero for a shard that this node does not lead.
    pub shards: Vec<ShardDeliveryStats>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShardDeliveryStats {
    /// The number of consecutive failed delivery attempts.
    pub consecutive_failures: u32,
    pub lag_events: u64,
    /// The age of the oldest undelivered event.
    pub lag_duration: Duration,
}

/// The part of a shard's delivery progress that other nodes can fetch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ShardDeliveryReport {
    pub(super) consecutive_failures: u32,
    pub(super) last_error: Option<String>,
    /// The number of missed events (dropped before they were delivered) that this node has counted.
    pub(super) missed_events: u64,
    /// The position up to which missed events have been counted, as `(replay_count, sequence number)`.
    /// [`ConsumerPosition::replay_count`] grows when an operator moves the consumer's position in the events,
    /// and the sequence number is then no longer valid.
    pub(super) missed_until: (u32, u64),
}

#[derive(Clone, Default)]
struct ShardProgress {
    report: ShardDeliveryReport,
    /// The sequence number of the last delivered event. Set only while this node leads the shard.
    last_delivered_sequence: Option<u64>,
    oldest_pending_at: Option<UnixMillis>,
}

#[derive(Default)]
struct ProgressState {
    shards: Vec<ShardProgress>,
    successful_attempts: u64,
    refused_attempts: u64,
    unreachable_attempts: u64,
    failing_shard_count: usize,
    /// The errors logged during the current outage. An outage lasts while delivery fails on any shard.
    logged_errors: BTreeSet<String>,
}

impl ProgressState {
    fn shard(&mut self, shard: ShardId) -> &mut ShardProgress {
        &mut self.shards[usize::from(shard.0)]
    }

    /// Clears the shard's failures. If no other shard is failing, returns the number of cleared failures.
    fn clear_failures(&mut self, shard: ShardId) -> Option<u32> {
        let report = &mut self.shard(shard).report;
        report.last_error.take()?;
        let failures = std::mem::take(&mut report.consecutive_failures);
        self.failing_shard_count -= 1;
        (self.failing_shard_count == 0).then(|| {
            self.logged_errors.clear();
            failures
        })
    }
}

pub(crate) struct DeliveryProgress {
    consumer: Consumer,
    state: Mutex<ProgressState>,
}

impl DeliveryProgress {
    pub(super) fn new(consumer: Consumer, shard_count: u16) -> DeliveryProgress {
        let shards = vec![ShardProgress::default(); shard_count.into()];
        DeliveryProgress { consumer, state: Mutex::new(ProgressState { shards, ..ProgressState::default() }) }
    }

    fn state(&self) -> MutexGuard<'_, ProgressState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the values of the log fields `webhook` and `sink`, and the word "webhook" or "sink" for the
    /// message. The field for this consumer's kind holds the consumer's name, and the other is `None`.
    fn log_fields(&self) -> (Option<&str>, Option<&str>, &'static str) {
        let name = &*self.consumer.name;
        let is_webhook = self.consumer.kind == ConsumerKind::Webhook;
        (is_webhook.then_some(name), (!is_webhook).then_some(name), self.consumer.kind.config_section())
    }

    pub(super) fn set_cursor(&self, shard: ShardId, cursor: u64) {
        self.state().shard(shard).last_delivered_sequence = Some(cursor);
    }

    pub(super) fn set_oldest_pending(&self, shard: ShardId, occurred_at: Option<UnixMillis>) {
        self.state().shard(shard).oldest_pending_at = occurred_at;
    }

    /// Forgets the shard's lag and failures. Called when delivery for the shard restarts, possibly on another
    /// node.
    pub(super) fn reset(&self, shard: ShardId) {
        let mut state = self.state();
        state.clear_failures(shard);
        let progress = state.shard(shard);
        progress.last_delivered_sequence = None;
        progress.oldest_pending_at = None;
    }

    pub(super) fn record_delivery(&self, shard: ShardId) {
        self.state().successful_attempts += 1;
        self.record_recovery(shard);
    }

    pub(super) fn record_recovery(&self, shard: ShardId) {
        let Some(failed) = self.state().clear_failures(shard) else { return };
        let (webhook, sink, consumer_kind) = self.log_fields();
        info!(webhook, sink, %shard, failed, "{consumer_kind} delivery recovered");
    }

    /// Counts a failed delivery and returns the shard's number of consecutive failures. Logs each error once
    /// per outage.
    pub(super) fn record_failure(&self, shard: ShardId, error: &DeliveryError) -> u32 {
        let mut state = self.state();
        match error {
            DeliveryError::Unreachable(_)
            | DeliveryError::Request(FailedRequest { has_response: false, .. }) => {
                state.unreachable_attempts += 1
            }
            DeliveryError::Refused(_) | DeliveryError::Request(_) | DeliveryError::CursorMoved => {
                state.refused_attempts += 1
            }
        }
        let error: String = error.to_string().chars().take(ERROR_CHARS_MAX).collect();
        if state.logged_errors.len() < LOGGED_ERRORS_MAX && state.logged_errors.insert(error.clone()) {
            let (webhook, sink, consumer_kind) = self.log_fields();
            let host = self.consumer.host.as_deref();
            warn!(webhook, sink, %shard, host, error, "{consumer_kind} delivery failed, retrying");
        }
        let report = &mut state.shard(shard).report;
        report.consecutive_failures = report.consecutive_failures.saturating_add(1);
        let failures = report.consecutive_failures;
        let is_first = report.last_error.replace(error).is_none();
        state.failing_shard_count += usize::from(is_first);
        failures
    }

    /// Records that the `missed_count` events that follow `start_position` were dropped. Skips the events up
    /// to sequence number `counted_until`, because this node or an earlier leader has already counted them.
    pub(super) fn record_missed(
        &self,
        shard: ShardId,
        start_position: ConsumerPosition,
        missed_count: u64,
        counted_until: u64,
    ) {
        let last_missed_sequence = start_position.cursor + missed_count;
        let uncounted = last_missed_sequence.saturating_sub(start_position.cursor.max(counted_until));
        let mut state = self.state();
        let report = &mut state.shard(shard).report;
        report.missed_events += uncounted;
        report.missed_until = (start_position.replay_count, last_missed_sequence.max(counted_until));
        // Warn only about a new range of missed events, not each time that the range grows during an outage.
        if counted_until <= start_position.cursor {
            let (webhook, sink, consumer_kind) = self.log_fields();
            warn!(webhook, sink, %shard, missed = missed_count, "{consumer_kind} missed events: it fell too far behind, or the shard may have lost writes");
        }
    }

    pub(super) fn report(&self, shard: ShardId) -> ShardDeliveryReport {
        self.state().shard(shard).report.clone()
    }

    pub(super) fn stats(&self, replicas: &Replicas) -> DeliveryStats {
        let state = self.state();
        let shards = state.shards.iter().zip(replicas.shard_stats()).map(|(progress, (shard, stats))| {
            let newest_sequence = *stats.watch_event_sequence().borrow();
            let lag_events =
                progress.last_delivered_sequence.map_or(0, |cursor| newest_sequence.saturating_sub(cursor));
            let pending_at = progress.oldest_pending_at.filter(|_| lag_events > 0);
            let lag_duration =
                Duration::from_millis(pending_at.map_or(0, |at| replicas.log_clock_time(shard).since(at).0));
            ShardDeliveryStats {
                consecutive_failures: progress.report.consecutive_failures,
                lag_events,
                lag_duration,
            }
        });
        DeliveryStats {
            consumer: self.consumer.clone(),
            successful_attempts: state.successful_attempts,
            refused_attempts: state.refused_attempts,
            unreachable_attempts: state.unreachable_attempts,
            missed_events: state.shards.iter().map(|progress| progress.report.missed_events).sum(),
            shards: shards.collect(),
        }
    }
}
