//! Compares each shard's log time with the nodes' wall clocks, and moves it forward at an operator's request (ADR 8).

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::view::DueWork;
use engine::{DurationMillis, ShardId, UnixMillis};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join_all};
use raft::peer::PeerPool;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use crate::base::peer_call::{Call, call};
use crate::cluster::view::ClusterView;
use crate::replica::Replica;
use crate::replica::replicas::ReplicaSlot;
use crate::replica::shard::clock::poller::ClockPoller;
use crate::replica::shard::clock::{ClockReading, NodeClockReport, offset_from_wall_clocks};
use crate::replica::shard::inbox::InternalWork;
use crate::replica::shard::message::ShardMessage;

/// A smaller lag is left to slewing, because a step makes the requests in flight fail.
const STEP_MIN: DurationMillis = DurationMillis(1_000);
/// The status waits this long for a leader that hangs.
const COMPARE_TIMEOUT: Duration = Duration::from_millis(500);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(3);
const COMMIT_CHECK_INTERVAL: Duration = Duration::from_millis(10);

// `None` means that the node does not lead the shard, or cannot reach a quorum.
call!(pub(crate) LogTimeCall = 51: LogTimeAction => Option<LogTimeReport>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum LogTimeAction {
    Compare,
    /// Also moves log time to the wall clocks, if it is behind them.
    Advance,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LogTimeReport {
    /// By how much log time was ahead of most wall clocks before the action, or behind them if negative.
    pub offset_ms: i64,
    /// What the step to the wall clocks does. `None` if no step is needed.
    pub step: Option<DueWork>,
}

impl ClusterView {
    /// Runs `action` on the leader of each shard. Leaves out the shards whose leader does not respond.
    /// An advance may then have happened or not.
    pub fn log_times(&self, action: LogTimeAction) -> BoxFuture<'_, BTreeMap<ShardId, LogTimeReport>> {
        let ask =
            move |slot| async move { self.ask_leader(slot, action).await.map(|report| (slot.shard, report)) };
        let reports = join_all(self.replicas.slots().iter().map(ask));
        Box::pin(reports.map(|reports| reports.into_iter().flatten().collect()))
    }

    async fn ask_leader(&self, slot: &ReplicaSlot, action: LogTimeAction) -> Option<LogTimeReport> {
        let time_limit = match action {
            LogTimeAction::Compare => COMPARE_TIMEOUT,
            LogTimeAction::Advance => COMPARE_TIMEOUT + COMMIT_TIMEOUT,
        };

        let leader = (*slot.leader.borrow())?;
        if leader == self.config.node {
            let replica = slot.replica()?;
            return timeout(time_limit, run_as_leader(&replica, &self.peers, action)).await.ok()?;
        }
        LogTimeCall::send(&self.peers, leader, slot.shard, &action, Instant::now() + time_limit).await.ok()?
    }
}

/// Handles [`LogTimeCall`].
pub(crate) async fn run_as_leader(
    replica: &Replica,
    peers: &PeerPool,
    action: LogTimeAction,
) -> Option<LogTimeReport> {
    let poller =
        ClockPoller::new(peers.clone(), replica.shard, *replica.raft.node_id(), replica.membership.clone());
    let read_at = ClockReading::now();
    let own_time = NodeClockReport { estimate: None, wall: UnixMillis(read_at.wall_ms) };
    let times = poller.poll_quorum(read_at, own_time).await?;

    let now = replica.leader_info.borrow().as_ref()?.clock.now(ClockReading::now());
    let offset_ms = offset_from_wall_clocks(&times, now);
    let target = UnixMillis(now.0.saturating_add(offset_ms.min(0).unsigned_abs()));
    if target.since(now) < STEP_MIN {
        return Some(LogTimeReport { offset_ms, step: None });
    }

    let due = replica.inbox.inspect(move |core| core.engine().work_due_by(target)).await?;
    if action == LogTimeAction::Advance {
        warn!(shard = %replica.shard, by_ms = -offset_ms, "moving log time forward, as an operator asked");
        replica.inbox.push_work(InternalWork::Message(ShardMessage::StepClock(target)));
        timeout(COMMIT_TIMEOUT, wait_for_batch_at(replica, target)).await.ok()??;
    }
    Some(LogTimeReport { offset_ms, step: Some(due) })
}

/// Waits until the log has reached `time`. Until then, a failover would undo the step.
async fn wait_for_batch_at(replica: &Replica, time: UnixMillis) -> Option<()> {
    while replica.inbox.inspect(|core| core.engine().now()).await? < time {
        replica.inbox.push_work(InternalWork::Message(ShardMessage::AdvanceTime));
        sleep(COMMIT_CHECK_INTERVAL).await;
    }
    Some(())
}
