//! The loop that delivers one shard's events to one consumer (a webhook or a sink).
//!
//! The consumer's cursor is the sequence number of the last event that it acknowledged. An operator can move
//! the cursor with a replay. Events are "missed" if they were dropped before they could be delivered.

use std::time::Duration;

use engine::command::Acknowledge;
use engine::{Command, ConsumerName, Extension, ShardId};
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};

use super::batch::{self, Run};
use super::consumer::{Consumer, DeliveryPolicy};
use super::destination::{DeliveryError, Destination, EventBatch, Position};
use super::progress::{Progress, ShardReport};
use super::subscriptions::{propose, while_leader};
use crate::Node;
use crate::replica::Replica;

/// Delay before rereading a cursor or events that are not available yet.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Delay after skipping the newest events because the destination does not want them. Without it, a busy
/// shard's unwanted events would be read one by one.
const SKIP_DELAY: Duration = Duration::from_millis(10);
/// Interval between checks for a replay, and between updates of the lag in seconds.
const MONITOR_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum batches of one consumer that are in memory at once.
const BATCHES_MAX: usize = 64;

/// Delivers to `destination` the events of the shards that this node leads, until the future is dropped.
/// Delivery starts once [`super::sync_subscriptions`] has subscribed `consumer`.
pub async fn deliver(
    node: &Node,
    consumer: &Consumer,
    destination: &impl Destination,
    policy: DeliveryPolicy,
) {
    let progress = &*node.delivery_status.register(consumer, node.config.shards);
    let (name, batches) = (&consumer.cursor_name(), &Semaphore::new(BATCHES_MAX));
    let loops = node.replicas.for_each(|replica| async move {
        let replica = &*replica;
        ShardLoop { node, replica, shard: replica.shard, name, destination, policy, progress, batches }
            .run()
            .await;
    });
    loops.await;
}

struct ShardLoop<'a, D> {
    node: &'a Node,
    replica: &'a Replica,
    shard: ShardId,
    name: &'a ConsumerName,
    destination: &'a D,
    policy: DeliveryPolicy,
    progress: &'a Progress,
    /// Limits the consumer's batches in memory, across all shards, to [`BATCHES_MAX`].
    batches: &'a Semaphore,
}

/// The result of one attempt to deliver the events after the cursor.
enum Attempt {
    /// The events up to this sequence number were delivered.
    Delivered(u64),
    /// The destination wants none of the events up to this sequence number.
    Skipped(u64),
    /// No event is readable yet.
    Unavailable,
    /// The events up to this sequence number were dropped. The next batch must report that.
    MissedUntil(u64),
    Failed {
        error: DeliveryError,
        last: u64,
    },
}

impl<D: Destination> ShardLoop<'_, D> {
    async fn run(self) {
        while while_leader(self.replica, self.run_until_cursor_moves()).await {
            self.progress.reset(self.shard);
        }
    }

    /// Delivers from the replicated cursor, until a replay or the destination moves the cursor.
    async fn run_until_cursor_moves(&self) {
        let Some(start) = self.node.consumer_position(self.shard, self.name).await else {
            return sleep(RETRY_DELAY).await;
        };
        self.progress.set_cursor(self.shard, start.cursor);
        let delivered = watch::Sender::new(start.cursor);
        tokio::select! {
            biased;
            () = self.monitor(start.replay_count, &delivered) => {}
            () = self.acknowledge(start, delivered.subscribe()) => {}
            () = self.deliver_from(start, &delivered) => sleep(RETRY_DELAY).await,
        }
    }

    /// Delivers batches in order, and publishes the cursor after each. Returns if the destination's cursor
    /// moves.
    async fn deliver_from(&self, start: Position, delivered: &watch::Sender<u64>) {
        let Some(mut cursor) = self.resume(start).await else { return };
        let mut newest = self.replica.stats.watch_event_sequence();
        // A retry rereads its batch, so that the data of a buyer who is erased during an outage is not sent
        // afterwards. The reread batch ends at the same event, so that the batch keeps its id.
        let (mut retry_until, mut missed_until) = (u64::MAX, 0);
        loop {
            delivered.send_replace(cursor);
            self.progress.set_cursor(self.shard, cursor);
            let new_event =
                async { newest.wait_for(|&newest| newest > cursor.max(missed_until)).await.is_ok() };
            match timeout(self.policy.verify_interval, new_event).await {
                Ok(true) => {}
                Err(_idle)
                    if self.destination.verify(self.shard, Position { cursor, ..start }).await.is_ok() =>
                {
                    continue;
                }
                // After a failed check, `resume` reports the cause and retries.
                Ok(false) | Err(_) => return,
            }
            match self.attempt(Position { cursor, ..start }, retry_until).await {
                Attempt::Delivered(last) => {
                    self.progress.record_delivery(self.shard);
                    (cursor, retry_until) = (last, u64::MAX);
                }
                Attempt::Skipped(last) => {
                    cursor = last;
                    if *newest.borrow() <= last {
                        sleep(SKIP_DELAY).await;
                    }
                }
                Attempt::Unavailable => sleep(RETRY_DELAY).await,
                Attempt::MissedUntil(last) => {
                    missed_until = last;
                    sleep(RETRY_DELAY).await;
                }
                Attempt::Failed { error: DeliveryError::CursorMoved, .. } => return,
                Attempt::Failed { error, last } => {
                    retry_until = last;
                    self.back_off(&error).await;
                }
            }
        }
    }

    /// Returns the cursor after which the destination continues, or `None` if delivery must restart.
    async fn resume(&self, start: Position) -> Option<u64> {
        loop {
            match self.destination.resume(self.shard, start).await {
                Ok(cursor) => {
                    self.progress.record_recovery(self.shard);
                    return Some(cursor);
                }
                Err(DeliveryError::CursorMoved) => return None,
                Err(error) => self.back_off(&error).await,
            }
        }
    }

    async fn back_off(&self, error: &DeliveryError) {
        sleep(self.policy.backoff(self.progress.record_failure(self.shard, error))).await;
    }

    /// Reads and delivers one batch, which ends at the event `until` or earlier.
    async fn attempt(&self, after: Position, until: u64) -> Attempt {
        let _permit = self.batches.acquire().await;
        let Run { missed, events, wanted } =
            batch::read(self.node, self.shard, after.cursor, until, self.destination).await;
        if missed > 0 {
            self.count_missed(after, missed).await;
        }
        let last = events.last().map_or(after.cursor + missed, |event| event.sequence);
        let result = match (events.is_empty(), missed) {
            (true, 0) => return Attempt::Unavailable,
            (false, 0) if wanted == 0 => return Attempt::Skipped(last),
            (true, _) => self.destination.report_missed(self.shard, after, missed).await,
            (false, _) => {
                let batch = EventBatch { shard: self.shard, after, missed, events };
                self.destination.deliver(&batch).await.map(|()| true)
            }
        };
        match result {
            Ok(true) => Attempt::Delivered(last),
            Ok(false) => Attempt::MissedUntil(last),
            Err(error) => Attempt::Failed { error, last },
        }
    }

    /// Counts the missed events that neither this node nor an earlier leader has counted.
    async fn count_missed(&self, after: Position, missed: u64) {
        let counted_until = |report: &ShardReport| match report.missed_until {
            (replay_count, sequence) if replay_count == after.replay_count => sequence,
            _ => 0,
        };
        if counted_until(&self.progress.report(self.shard)) < after.cursor + missed {
            let reports = self.node.delivery_reports(self.shard).await;
            let counted =
                reports.values().filter_map(|report| report.get(self.name)).map(counted_until).max();
            self.progress.record_missed(self.shard, after, missed, counted.unwrap_or(0));
        }
    }

    /// Commits the `delivered` cursor, at most once per [`DeliveryPolicy::acknowledge_interval`].
    async fn acknowledge(&self, start: Position, mut delivered: watch::Receiver<u64>) {
        let mut acknowledged = start.cursor;
        while let Ok(sequence) =
            delivered.wait_for(|&cursor| cursor > acknowledged).await.map(|cursor| *cursor)
        {
            let (consumer, replay_count) = (self.name.clone(), Extension(start.replay_count));
            let command = Command::Acknowledge(Acknowledge { consumer, replay_count, sequence });
            if propose(self.node, self.shard, command).await {
                acknowledged = sequence;
            }
            sleep(self.policy.acknowledge_interval).await;
        }
    }

    /// Tracks the time of the oldest undelivered event, also while the destination is slow or down. Returns
    /// after a replay. On an idle shard it only reads counters.
    async fn monitor(&self, replay_count: u32, delivered: &watch::Sender<u64>) {
        let (stats, mut checked_index, mut cursor_of_pending_time) = (&self.replica.stats, None, None);
        loop {
            sleep(MONITOR_INTERVAL).await;
            let applied_index = stats.applied_index();
            if checked_index.replace(applied_index) != Some(applied_index) {
                let position = self.node.consumer_position(self.shard, self.name).await;
                if position.is_none_or(|position| position.replay_count != replay_count) {
                    return;
                }
            }
            let cursor = *delivered.borrow();
            if *stats.watch_event_sequence().borrow() <= cursor {
                self.progress.set_oldest_pending(self.shard, None);
            } else if cursor_of_pending_time.replace(cursor) != Some(cursor) {
                // If the event cannot be read, its time is unknown, so the lag is measured from now.
                let occurred_at = self.node.next_event_time(self.shard, cursor).await;
                let pending_at = occurred_at.unwrap_or_else(|| self.node.log_time(self.shard));
                self.progress.set_oldest_pending(self.shard, Some(pending_at));
            }
        }
    }
}
