//! The simulated environment of a node's process. It provides clocks and delays for blocking work, and
//! reports what the node does to the invariant checker.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use engine::{Refusal, ShardId};
use node::replica::shard::message::CommittedEntry;
use node::replica::shard::reply::ReplyTo;
use node::replica::shard::request::LeaderRequest;
use raft::members::Members;
use raft::types::LogId;

use super::liveness::ProcessLiveness;
use crate::clock::SimClock;
use crate::fault_stats::FaultHandle;
use crate::invariant_checks::InvariantChecker;
use crate::rng::SimRng;

/// A machine's disk sync latency and wall-clock offset. Both persist when its process restarts.
#[derive(Debug)]
pub(crate) struct MachineTiming {
    /// Minimum and maximum duration of a log write and its sync, in milliseconds.
    sync_latency_range_ms: Cell<(u64, u64)>,
    disk_stall_fault: RefCell<Option<FaultHandle>>,
    /// No sync or blocking work finishes before this time.
    hung_until_ms: Cell<u64>,
    /// Until this time, blocking work is as fast as it can be.
    fast_until_ms: Cell<u64>,
    /// How long replicas wait before each apply, in milliseconds.
    slow_apply: RefCell<Option<(u64, FaultHandle)>>,
    /// Error of the wall clock, in milliseconds.
    wall_offset_ms: Cell<i64>,
    wall_clock_fault: RefCell<Option<FaultHandle>>,
    rng: SimRng,
}

/// Sync latency of a healthy disk.
const SYNC_LATENCY_RANGE_MS: (u64, u64) = (1, 3);
/// Duration of work on a blocking thread.
const BLOCKING_WORK_RANGE_MS: (u64, u64) = (1, 40);

impl MachineTiming {
    pub(crate) fn new(rng: SimRng) -> Rc<MachineTiming> {
        Rc::new(MachineTiming {
            sync_latency_range_ms: Cell::new(SYNC_LATENCY_RANGE_MS),
            disk_stall_fault: RefCell::default(),
            hung_until_ms: Cell::new(0),
            fast_until_ms: Cell::new(0),
            slow_apply: RefCell::default(),
            wall_offset_ms: Cell::new(0),
            wall_clock_fault: RefCell::default(),
            rng,
        })
    }

    /// Slows syncs down to `sync_latency`.
    pub(crate) fn stall_disk(&self, sync_latency: (u64, u64), fault: FaultHandle) {
        self.sync_latency_range_ms.set(sync_latency);
        self.disk_stall_fault.replace(Some(fault));
    }

    pub(crate) fn hang_disk_until(&self, time_ms: u64) {
        self.hung_until_ms.set(time_ms);
    }

    pub(crate) fn work_fast_until(&self, time_ms: u64) {
        self.fast_until_ms.set(time_ms);
    }

    pub(crate) fn unstall_disk(&self) {
        self.sync_latency_range_ms.set(SYNC_LATENCY_RANGE_MS);
        self.disk_stall_fault.replace(None);
    }

    pub(crate) fn delay_applies(&self, delay_ms: u64, fault: FaultHandle) {
        self.slow_apply.replace(Some((delay_ms, fault)));
    }

    pub(crate) fn stop_delaying_applies(&self) {
        self.slow_apply.replace(None);
    }

    /// Offsets the wall clock by `offset_ms` milliseconds.
    pub(crate) fn skew_wall_clock(&self, offset_ms: i64, fault: FaultHandle) {
        self.wall_offset_ms.set(offset_ms);
        self.wall_clock_fault.replace(Some(fault));
    }

    pub(crate) fn reset_wall_clock(&self) {
        self.wall_offset_ms.set(0);
        self.wall_clock_fault.replace(None);
    }

    fn read_wall_clock(&self, true_time: u64) -> u64 {
        self.wall_clock_fault.borrow().iter().for_each(FaultHandle::mark_effective);
        true_time.saturating_add_signed(self.wall_offset_ms.get())
    }
}

/// Difference in uptime between consecutive machines, so that their monotonic clocks cannot be compared by
/// accident.
const UPTIME_STEP_MS: u64 = 3_600_000;

/// A one-shot trigger for a crash. If the cell holds a fault, the next leader that commits a Raft joint
/// membership crashes before it can send the final membership.
pub(crate) type JointConsensusCrashTrigger = Rc<Cell<Option<FaultHandle>>>;

/// The simulated host of one process.
pub(crate) struct SimNodeEnvironment {
    pub(crate) node: u64,
    pub(crate) clock: SimClock,
    pub(crate) timing: Rc<MachineTiming>,
    pub(crate) liveness: Arc<ProcessLiveness>,
    pub(crate) checker: Rc<RefCell<InvariantChecker>>,
    pub(crate) joint_consensus_crash_trigger: JointConsensusCrashTrigger,
}

impl SimNodeEnvironment {
    fn random_duration(&self, (min, max): (u64, u64)) -> Duration {
        let hang_ms = self.timing.hung_until_ms.get().saturating_sub(self.clock.now_ms());
        Duration::from_millis(hang_ms + self.timing.rng.in_range(min..=max))
    }
}

impl raft::simulation::SimulatedHost for SimNodeEnvironment {
    fn ms_since_boot(&self) -> u64 {
        self.clock.now_ms() + self.node * UPTIME_STEP_MS
    }

    fn wall_clock_ms(&self) -> u64 {
        self.timing.read_wall_clock(self.clock.wall_ms())
    }

    fn blocking_delay(&self) -> Duration {
        let (min, max) = BLOCKING_WORK_RANGE_MS;
        let is_fast = self.clock.now_ms() < self.timing.fast_until_ms.get();
        self.random_duration((min, if is_fast { min } else { max }))
    }

    fn sync_delay(&self) -> Duration {
        self.timing.disk_stall_fault.borrow().iter().for_each(FaultHandle::mark_effective);
        self.random_duration(self.timing.sync_latency_range_ms.get())
    }

    fn terminate(&self) {
        self.liveness.terminate("terminated by the node");
    }
}

impl node::replica::simulation::SimulatedNodeHost for SimNodeEnvironment {
    fn apply_delay(&self) -> Duration {
        let Some((delay_ms, fault)) = &*self.timing.slow_apply.borrow() else { return Duration::ZERO };
        fault.mark_effective();
        Duration::from_millis(*delay_ms)
    }

    fn on_requests(&self, shard: ShardId, requests: &[(LeaderRequest, ReplyTo)]) {
        let requests = requests.iter().map(|(request, _)| request);
        self.checker.borrow_mut().on_requests(self.node, shard, requests);
    }

    fn on_follower_refusal(&self, refusal: &Refusal) {
        self.checker.borrow().on_follower_refusal(refusal);
    }

    fn on_applied(&self, shard: ShardId, entry: &CommittedEntry, state_hash: u64) {
        if self.liveness.is_alive() {
            self.checker.borrow_mut().on_applied(self.node, shard, entry, state_hash);
        }
    }

    fn on_membership(&self, shard: ShardId, members: &Members) {
        let is_new = self.liveness.is_alive() && self.checker.borrow_mut().on_membership(shard, members);
        if is_new
            && members.is_joint()
            && let Some(fault) = self.joint_consensus_crash_trigger.take()
        {
            self.liveness.crash_after_sends(0);
            fault.mark_effective();
        }
    }

    fn on_replica_opened(&self, shard: ShardId) {
        if self.liveness.is_alive() {
            self.checker.borrow_mut().on_replica_opened(self.node, shard);
        }
    }

    fn on_replica_deleted(&self, shard: ShardId) {
        if self.liveness.is_alive() {
            self.checker.borrow_mut().on_replica_deleted(self.node, shard);
        }
    }

    fn on_snapshot_restored(&self, shard: ShardId, applied: LogId, state_hash: u64) {
        if self.liveness.is_alive() {
            self.checker.borrow_mut().on_snapshot_restored(self.node, shard, applied, state_hash);
        }
    }

    fn on_snapshot_installed(&self, shard: ShardId, applied: LogId, state_hash: u64) {
        if self.liveness.is_alive() {
            self.checker.borrow_mut().on_snapshot_installed(self.node, shard, applied, state_hash);
        }
    }
}
