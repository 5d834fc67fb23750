//! Inputs and outputs of a shard's decision logic, [`super::core::ShardCore`] ("the core").

use std::sync::Arc;

use engine::lanes::{LaneDemand, StockBound};
use engine::{DurationMillis, Event, ProductId, UnixMillis};
use raft::types::{LogId, Payload};

use super::clock::{ClockReading, NodeClockReport};
pub use super::leader::memory_allowance::MemoryAllowance;
use super::request::{LeaderReply, LeaderRequest, LeaderTerm};
use super::stats::RequestStage;
use crate::base::log_entry::BatchWithNonce;

/// Input to the core. `R` is the type of the handle through which a request is answered.
#[derive(Debug)]
pub enum ShardMessage<R> {
    /// The shard's known leader changed. It may be this node or another.
    LeaderChanged(Option<LeaderTerm>),
    /// This node became the leader, or stopped leading (`None`).
    LocalLeaderChanged(Option<LeaderTerm>),
    /// Committed entries, in log order.
    Committed(Vec<CommittedEntry>),
    /// Client requests, in arrival order.
    Requests {
        /// Arrival time of the first request, as [`ClockReading::since_boot_us`].
        arrived_at_us: u64,
        /// Whether a quorum confirmed this node as leader after the requests were made. The confirmation is
        /// for the term that the requests are addressed to.
        is_leadership_confirmed: bool,
        requests: Vec<(LeaderRequest, R)>,
    },
    /// Asks for an empty success once a quorum has confirmed that this node still leads.
    ConfirmLeadership {
        reply_to: R,
        timeout: DurationMillis,
    },
    /// Raft rejected a batch of commands that this node proposed, or did not report its outcome.
    BatchLost {
        nonce: u64,
        loss: BatchLoss,
    },
    /// The result of the [`ShardAction::CheckLeadership`] with this `check_number`.
    LeadershipCheckFinished {
        check_number: u64,
        /// The term in which the check started.
        leader_term: LeaderTerm,
        /// Whether a quorum confirmed this node as leader after the check started.
        is_leader: bool,
    },
    /// The result of [`ShardAction::PollNodeTimes`]: the clock readings of a quorum that includes this node.
    /// Empty if no quorum responded.
    NodeTimes(Vec<NodeClockReport>),
    /// The shard's leader reported its log time.
    LeaderTime {
        leader_term: LeaderTerm,
        log_time: UnixMillis,
    },
    /// Asks the leader to propose a batch, even an empty one, because timers fire only when a batch is
    /// applied. Ignored while a batch is in flight.
    AdvanceTime,
    /// Moves the leader's clock forward to this time, at an operator's request.
    StepClock(UnixMillis),
    /// How much more the shard's members can store. Beyond that, the leader rejects new reservations and
    /// requests to join an access list.
    MemoryAllowance(MemoryAllowance),
    /// The result of the [`ShardAction::RequestUnits`] with this `request_number`.
    UnitRequestAnswered {
        product: ProductId,
        request_number: u64,
        /// If the product has too few units, an upper bound on its available units in all shards together.
        /// `None` if this shard has received more units or the request failed.
        stock_bound: Option<StockBound>,
    },
    Tick,
}

/// What is known about a batch that Raft did not report as applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchLoss {
    /// The batch is in no node's log.
    Certain,
    MayStillCommit,
}

#[derive(Clone, Debug)]
pub struct CommittedEntry {
    /// The entry's term and index, and the node that proposed it.
    pub log_id: LogId,
    /// The batch, or `None` for a blank or membership entry.
    pub batch: Option<Arc<BatchWithNonce>>,
}

/// Side effect that the core requests.
#[derive(Debug)]
pub enum ShardAction<R> {
    /// Proposes a batch, only if the given term is still current.
    Propose {
        nonce: u64,
        leader_term: LeaderTerm,
        /// The encoded batch.
        payload: Payload,
        command_count: usize,
    },
    /// Asks a quorum whether this node still leads.
    CheckLeadership {
        check_number: u64,
        /// The term to confirm.
        leader_term: LeaderTerm,
    },
    /// Polls a quorum for their clock readings.
    PollNodeTimes,
    /// Polls the remote leader for its log time.
    PollLeaderTime(LeaderTerm),
    /// Requests more units for this shard's lane. The request goes to the coordinator that moves the
    /// product's stock between lanes. The code that performs this action must always respond with
    /// [`ShardMessage::UnitRequestAnswered`].
    RequestUnits {
        product: ProductId,
        request_number: u64,
        demand: LaneDemand,
    },
    Reply(R, LeaderReply),
    /// Publishes new events. `None` means that there are new events, but the core did not keep copies.
    PublishEvents(Option<Vec<Event>>),
    /// Records the latency of requests that completed a processing stage.
    RecordStage {
        stage: RequestStage,
        /// Time spent in the stage.
        elapsed_us: u64,
        request_count: usize,
    },
}

/// The state of the shard's timers, such as reservation expiries. A background task reads it to decide when
/// to send [`ShardMessage::AdvanceTime`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimerDeadlines {
    /// The earliest deadline.
    pub earliest_deadline: UnixMillis,
    /// Timestamp of the newest applied batch.
    pub last_batch_time: UnixMillis,
}

/// The current time and the action buffer for one call into the core.
pub struct CoreContext<'a, R> {
    pub clock_reading: ClockReading,
    /// Actions to perform, in order.
    pub actions: &'a mut Vec<ShardAction<R>>,
}

impl<R> CoreContext<'_, R> {
    pub(super) fn reply(&mut self, reply_to: R, reply: LeaderReply) {
        self.actions.push(ShardAction::Reply(reply_to, reply));
    }

    /// Records that `request_count` requests completed `stage`, which they entered at `started_at_us`.
    pub(super) fn record_stage(&mut self, stage: RequestStage, started_at_us: u64, request_count: usize) {
        if request_count > 0 {
            let elapsed_us = self.clock_reading.since_boot_us.saturating_sub(started_at_us);
            self.actions.push(ShardAction::RecordStage { stage, elapsed_us, request_count });
        }
    }

    /// Records how long requests waited between their arrival and now, when they were proposed or answered.
    pub(super) fn record_queue_latency(&mut self, arrival_times: &[u64]) {
        for same_arrival_times in arrival_times.chunk_by(|previous, next| previous == next) {
            self.record_stage(RequestStage::Queue, same_arrival_times[0], same_arrival_times.len());
        }
    }
}
