//! Redelivers events at an operator's request, by moving a consumer's cursor in the event log.

use std::time::Duration;

use engine::command::ReplayEvents;
use engine::{Command, CommandResult, ConsumerName, Refusal, ShardId, SubmitError, UnixMillis};
use futures_util::future::{try_join, try_join_all};
use tokio::time::{Instant, sleep};

use crate::jobs::delivery::Delivery;
use crate::reads::events::ConsumerPosition;
use crate::replica::shard::request::ShardOp;

/// Interval between checks of whether a replica has applied the command that moves the cursor.
const APPLY_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Where a replay starts. Only [`ReplayStart::Now`] skips events that were not delivered yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayStart {
    /// Moves the cursor to 0. Events that were already deleted are counted as missed, and delivery continues
    /// after them.
    Beginning,
    OldestRetained,
    /// The first retained event that occurred at or after this time.
    Time(UnixMillis),
    /// The next new event.
    Now,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplayError {
    Refused(Refusal),
    /// A shard is unavailable, or its stored events cannot be read.
    Submit(SubmitError),
}

const UNAVAILABLE: ReplayError = ReplayError::Submit(SubmitError::Unavailable);

impl Delivery {
    /// Moves the cursor of `consumer` on every shard, and returns the number of events after the new cursors.
    ///
    /// # Errors
    /// After an error, some cursors may have moved. Repeating the replay is safe.
    pub async fn replay(
        &self,
        consumer: &ConsumerName,
        start: ReplayStart,
        deadline: Instant,
    ) -> Result<u64, ReplayError> {
        // Plan every shard first, so that no cursor moves if one shard is already unavailable.
        let shards = (0..self.config.shard_count).map(ShardId);
        let plans =
            try_join_all(shards.map(|shard| self.plan_replay(shard, consumer, start, deadline))).await?;
        try_join_all(plans.iter().map(|plan| self.submit_replay(plan, consumer, deadline))).await?;
        Ok(plans.iter().map(|plan| plan.event_count).sum())
    }

    /// Returns the consumer's position as one replica of `shard` sees it, or `None` if the consumer is not
    /// subscribed.
    pub(super) async fn consumer_position(
        &self,
        shard: ShardId,
        consumer: &ConsumerName,
    ) -> Option<ConsumerPosition> {
        self.events.consumer_positions(shard).await?.1.remove(consumer)
    }

    async fn plan_replay(
        &self,
        shard: ShardId,
        consumer: &ConsumerName,
        start: ReplayStart,
        deadline: Instant,
    ) -> Result<ReplayPlan, ReplayError> {
        let newest_sequence =
            self.router.newest_event_sequence(shard, deadline).await.map_err(ReplayError::Submit)?;
        let ConsumerPosition { cursor: current_cursor, replay_count } =
            self.consumer_position(shard, consumer).await.ok_or(UNAVAILABLE)?;
        let cursor = match start {
            ReplayStart::Beginning => Ok(0),
            ReplayStart::OldestRetained => {
                self.events.oldest_cluster_wide_event_cursor(shard).await.map(|at| at.min(current_cursor))
            }
            ReplayStart::Time(time) => try_join(
                self.events.event_cursor_at(shard, time),
                self.events.oldest_cluster_wide_event_cursor(shard),
            )
            .await
            .map(|(at, oldest)| at.max(oldest).min(current_cursor)),
            ReplayStart::Now => Ok(newest_sequence),
        };
        let cursor = cursor.map_err(|_| UNAVAILABLE)?;
        Ok(ReplayPlan { shard, cursor, replay_count, event_count: newest_sequence.saturating_sub(cursor) })
    }

    async fn submit_replay(
        &self,
        plan: &ReplayPlan,
        consumer: &ConsumerName,
        deadline: Instant,
    ) -> Result<(), ReplayError> {
        let replay =
            Command::ReplayEvents(ReplayEvents { consumer: consumer.clone(), sequence: plan.cursor });
        let result = self.router.request(plan.shard, ShardOp::Command(replay, None), deadline).await;
        if let CommandResult::Refused(refusal) = result.map_err(ReplayError::Submit)? {
            return Err(ReplayError::Refused(refusal));
        }
        // Wait until the replica that this node reads from has applied the command, so that a status request
        // to this node shows the new cursor.
        let is_before_replay = |position: ConsumerPosition| position.replay_count == plan.replay_count;
        while Instant::now() + APPLY_POLL_INTERVAL < deadline
            && self.consumer_position(plan.shard, consumer).await.is_some_and(is_before_replay)
        {
            sleep(APPLY_POLL_INTERVAL).await;
        }
        Ok(())
    }
}

/// The planned cursor change on one shard.
struct ReplayPlan {
    shard: ShardId,
    cursor: u64,
    /// The number of earlier replays of this consumer on the shard.
    replay_count: u32,
    event_count: u64,
}
