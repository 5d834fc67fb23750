//! The expiry actor, which decides when a shard's leader must propose an empty batch to advance time.
//!
//! Reservations expire, payments time out and sales open when a replica applies a batch of commands with a
//! late enough timestamp. A busy shard applies such batches anyway. On an idle shard, this actor asks the
//! inventory actor, which owns the shard's state, for an empty batch.

use std::sync::Arc;

use actix::{Actor, AsyncContext, Context, StreamHandler};
use engine::{DurationMillis, UnixMillis};
use futures_util::stream;
use tokio::sync::watch;

use super::ActorTimer;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::inbox::{InternalWork, ShardInbox};
use crate::replica::shard::leader::info::LeaderInfo;
use crate::replica::shard::message::{ShardMessage, TimerDeadlines};

/// Maximum time without a batch while a deadline is pending. This limits how far a failover or restart can
/// set the shard's clock back, because a new leader's clock starts at or after the newest batch's timestamp.
const BATCH_INTERVAL_MAX: DurationMillis = DurationMillis(1_000);
/// Minimum time between two requests for a batch, so that deadlines that are close together share a batch.
const BATCH_REQUEST_INTERVAL_MIN_MS: u64 = 10;

/// The result of [`ExpiryScheduler::poll`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpiryDecision {
    /// Whether to send [`ShardMessage::AdvanceTime`] to the shard.
    pub should_advance_time: bool,
    /// When to poll again.
    pub poll_after: DurationMillis,
}

/// The expiry actor's decisions, without clocks or I/O.
#[derive(Debug, Default)]
pub struct ExpiryScheduler {
    /// Earliest time at which the next batch may be requested, on the [`ClockReading::since_boot_ms`] clock.
    next_request_ms: u64,
}

impl ExpiryScheduler {
    /// Decides whether to request a batch that advances the shard's time to `shard_time`. The leader may lose
    /// that batch, so the request is repeated until `deadlines` shows that a batch was applied.
    pub fn poll(
        &mut self,
        clock_reading: ClockReading,
        shard_time: UnixMillis,
        deadlines: TimerDeadlines,
    ) -> ExpiryDecision {
        let due_at = deadlines.earliest_deadline.min(deadlines.last_batch_time.after(BATCH_INTERVAL_MAX));
        let wait_ms =
            due_at.since(shard_time).0.max(self.next_request_ms.saturating_sub(clock_reading.since_boot_ms));
        if wait_ms > 0 {
            return ExpiryDecision { should_advance_time: false, poll_after: DurationMillis(wait_ms) };
        }
        self.next_request_ms = clock_reading.since_boot_ms + BATCH_REQUEST_INTERVAL_MIN_MS;
        ExpiryDecision {
            should_advance_time: true,
            poll_after: DurationMillis(BATCH_REQUEST_INTERVAL_MIN_MS),
        }
    }
}

/// The inventory actor's end of the channel to the expiry actor. Dropping it stops the expiry actor.
pub(crate) struct DeadlineSender(watch::Sender<Option<TimerDeadlines>>);

impl DeadlineSender {
    /// Publishes `deadlines`, which is `None` unless this node leads and a deadline is pending. Wakes the
    /// expiry actor only if there was no deadline before or the next deadline moved earlier. This avoids a
    /// wakeup for every batch.
    pub(super) fn publish(&self, deadlines: Option<TimerDeadlines>) {
        self.0.send_if_modified(|published| {
            let previous = std::mem::replace(published, deadlines);
            deadlines
                .is_some_and(|new| previous.is_none_or(|old| new.earliest_deadline < old.earliest_deadline))
        });
    }
}

pub(crate) struct ExpiryActor {
    scheduler: ExpiryScheduler,
    deadlines: watch::Receiver<Option<TimerDeadlines>>,
    leader_info: watch::Receiver<Option<LeaderInfo>>,
    inventory_inbox: Arc<ShardInbox>,
    timer: ActorTimer,
}

/// Signal that the next deadline has moved closer.
struct EarlierDeadline;

impl ExpiryActor {
    pub(crate) fn new(
        inventory_inbox: Arc<ShardInbox>,
        leader_info: watch::Receiver<Option<LeaderInfo>>,
    ) -> (ExpiryActor, DeadlineSender) {
        let (sender, deadlines) = watch::channel(None);
        let (scheduler, timer) = Default::default();
        (ExpiryActor { scheduler, deadlines, leader_info, inventory_inbox, timer }, DeadlineSender(sender))
    }

    fn poll(&mut self, ctx: &mut Context<ExpiryActor>) {
        self.timer.clear(ctx);
        let clock_reading = ClockReading::now();
        let Some(shard_time) =
            self.leader_info.borrow().as_ref().map(|leader| leader.clock.now(clock_reading))
        else {
            return;
        };
        let Some(deadlines) = *self.deadlines.borrow() else { return };
        let decision = self.scheduler.poll(clock_reading, shard_time, deadlines);
        if decision.should_advance_time {
            self.inventory_inbox.push_work(InternalWork::Message(ShardMessage::AdvanceTime));
        }
        self.timer.fire_within(ctx, decision.poll_after, ExpiryActor::poll);
    }
}

impl Actor for ExpiryActor {
    type Context = Context<ExpiryActor>;

    fn started(&mut self, ctx: &mut Context<ExpiryActor>) {
        ctx.add_stream(stream::unfold(self.deadlines.clone(), async |mut deadlines| {
            deadlines.changed().await.ok().map(|()| (EarlierDeadline, deadlines))
        }));
    }
}

impl StreamHandler<EarlierDeadline> for ExpiryActor {
    fn handle(&mut self, _: EarlierDeadline, ctx: &mut Context<ExpiryActor>) {
        self.poll(ctx);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deadlines(next: u64, applied_time: u64) -> TimerDeadlines {
        TimerDeadlines { earliest_deadline: UnixMillis(next), last_batch_time: UnixMillis(applied_time) }
    }

    #[test]
    fn batch_is_requested_at_deadline_and_again_until_applied() {
        let mut scheduler = ExpiryScheduler::default();
        let mut poll = |now, deadlines| {
            let reading = ClockReading { since_boot_ms: now, wall_ms: 0, since_boot_us: 0 };
            let decision = scheduler.poll(reading, UnixMillis(now), deadlines);
            (decision.should_advance_time, decision.poll_after.0)
        };
        assert_eq!(poll(100, deadlines(1_500, 0)), (false, 900), "the batch interval ends first");
        assert_eq!(poll(1_000, deadlines(1_500, 0)), (true, 10));
        assert_eq!(poll(1_010, deadlines(1_500, 1_000)), (false, 490), "the deadline comes first");
        assert_eq!(poll(1_500, deadlines(1_500, 1_000)), (true, 10));
        assert_eq!(poll(1_504, deadlines(1_500, 1_000)), (false, 6), "too soon to repeat");
        assert_eq!(poll(1_510, deadlines(1_500, 1_000)), (true, 10), "the batch was not applied");
    }

    #[test]
    fn only_an_earlier_deadline_wakes_the_actor() {
        let (mut actor, sender) = ExpiryActor::new(Arc::default(), watch::channel(None).1);
        let mut wakes = |deadlines| {
            sender.publish(deadlines);
            let has_changed = actor.deadlines.has_changed().expect("the sender exists");
            assert_eq!(*actor.deadlines.borrow_and_update(), deadlines);
            has_changed
        };
        assert!(wakes(Some(deadlines(500, 0))));
        assert!(!wakes(Some(deadlines(600, 10))));
        assert!(wakes(Some(deadlines(550, 20))));
        assert!(!wakes(None));
        assert!(wakes(Some(deadlines(900, 30))));
    }
}
