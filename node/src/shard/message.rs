//! Inputs and outputs of a shard's decision logic, [`super::core::Core`].
//!
//! For log time, see [`super::clock`]. For the leadership check, see [`super::leadership_check`].

use std::sync::Arc;

use engine::lanes::{Demand, StockBound};
use engine::{Event, LogTime, ProductId};
use raft::types::{LogId, Payload};

use super::clock::{ClockReading, NodeTime};
use super::request::{LeaderTerm, Reply, Request};
use super::stats::Stage;
use crate::entry::NumberedBatch;

/// Input to the core. `R` is the reply handle type.
#[derive(Debug)]
pub enum Message<R> {
    /// The shard's known leader changed. It may be this node or another.
    LeaderChanged(Option<LeaderTerm>),
    /// This node became the leader, or stopped leading (`None`).
    LocalLeaderChanged(Option<LeaderTerm>),
    /// Committed entries, in log order.
    Committed(Vec<CommittedEntry>),
    /// Client requests, in arrival order.
    Requests {
        /// Arrival time of the first request, as [`ClockReading::boot_us`].
        arrived_at: u64,
        /// Whether this node was confirmed as leader of the addressed term after the requests were made.
        is_confirmed: bool,
        requests: Vec<(Request, R)>,
    },
    /// Raft rejected a batch that this node proposed, or did not report its outcome.
    BatchLost {
        nonce: u64,
        /// Whether the batch is definitely in no node's log. Otherwise it may still commit.
        is_certain: bool,
    },
    /// A round of the leadership check finished.
    CheckFinished {
        round: u64,
        /// The term in which the round started.
        leader_term: LeaderTerm,
        /// Whether a quorum confirmed this node as leader after the round started.
        is_leader: bool,
    },
    /// Clock readings of a quorum that includes this node. Empty if no quorum responded.
    NodeTimes(Vec<NodeTime>),
    /// The shard's leader reported its log time.
    LeaderTime {
        leader_term: LeaderTerm,
        log_time: LogTime,
    },
    /// Requests a batch, even an empty one, so that due timers fire. Ignored while a batch is in flight.
    AdvanceTime,
    /// Whether a node is short of memory. During a shortage, the leader rejects new reservations and requests
    /// to join a waiting list.
    MemoryShortage(bool),
    /// The result of the [`Action::RequestUnits`] with this `number`.
    UnitsAnswered {
        product: ProductId,
        number: u64,
        /// An upper bound on the product's available units in all shards, if there are too few. `None` if
        /// units have arrived or the request failed.
        bound: Option<StockBound>,
    },
    Tick,
}

#[derive(Clone, Debug)]
pub struct CommittedEntry {
    /// The entry's position in the log and its proposer.
    pub log_id: LogId,
    /// The batch, or `None` for a blank or membership entry.
    pub batch: Option<Arc<NumberedBatch>>,
}

/// Side effect that the core requests.
#[derive(Debug)]
pub enum Action<R> {
    /// Proposes a batch, only if the given term is still current.
    Propose {
        nonce: u64,
        leader_term: LeaderTerm,
        /// The encoded batch.
        payload: Payload,
        command_count: usize,
    },
    /// Starts a round of the leadership check.
    CheckLeadership {
        round: u64,
        /// The term to confirm.
        leader_term: LeaderTerm,
    },
    /// Polls a quorum for their clock readings.
    PollNodeTimes,
    /// Polls the remote leader for its log time.
    PollLeaderTime(LeaderTerm),
    /// Requests more units for this shard's lane (its share of a product's stock). The request goes to the
    /// product's coordinator, which moves stock between lanes. The caller must always respond with
    /// [`Message::UnitsAnswered`].
    RequestUnits {
        product: ProductId,
        /// Identifies the request.
        number: u64,
        demand: Demand,
    },
    Reply(R, Reply),
    /// Publishes new events. `None` means that events occurred but were not collected.
    PublishEvents(Option<Vec<Event>>),
    /// Records the latency of requests that completed a stage.
    RecordStage {
        stage: Stage,
        /// Time spent in the stage.
        micros: u64,
        request_count: usize,
    },
}

/// The timers of the applied state, such as reservation expiries. Input to the expiry actor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadlines {
    /// The earliest deadline.
    pub next: LogTime,
    /// Timestamp of the newest applied batch.
    pub applied_time: LogTime,
}

/// The current time and the action buffer for one call into the core.
pub struct Context<'a, R> {
    pub reading: ClockReading,
    /// Actions to perform, in order.
    pub actions: &'a mut Vec<Action<R>>,
}

impl<R> Context<'_, R> {
    pub(super) fn reply(&mut self, reply_to: R, reply: Reply) {
        self.actions.push(Action::Reply(reply_to, reply));
    }

    /// Records that `request_count` requests completed `stage`, which they entered at `started_at`.
    pub(super) fn record_stage(&mut self, stage: Stage, started_at: u64, request_count: usize) {
        if request_count > 0 {
            let micros = self.reading.boot_us.saturating_sub(started_at);
            self.actions.push(Action::RecordStage { stage, micros, request_count });
        }
    }

    /// Records the queue latency of requests that were just proposed or decided, given their arrival times.
    pub(super) fn record_dequeued(&mut self, arrival_times: &[u64]) {
        for run in arrival_times.chunk_by(|previous, next| previous == next) {
            self.record_stage(Stage::Queue, run[0], run.len());
        }
    }
}
