//! A machine that persists across crashes and restarts of its node process.

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use node::base::randomness_beacon::RandomnessBeacon;
use node::{Config, NodeEnvironment};
use raft::disk::SimDisk;
use raft::log::WriteMode;

use super::liveness::{LiveProcesses, ProcessLiveness};
use super::node_environment::{JointConsensusCrashTrigger, MachineTiming, SimNodeEnvironment};
use super::process::{NodeState, SimProcess};
use crate::clock::SimClock;
use crate::event_receiver::SimEventReceiver;
use crate::fault_stats::FaultHandle;
use crate::invariant_checks::InvariantChecker;
use crate::network::{Dialer, SimNetwork};
use crate::payment_provider::SimPaymentProvider;

/// Number of draw entries that one Raft command marks as won or lost. The number is low so that even a
/// small draw takes several commands, and a fault can interrupt the draw.
const DRAW_ENTRIES_PER_COMMAND: usize = 2;

/// How a process crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CrashKind {
    /// `kill -9`: the machine stays up, so unsynced writes survive.
    Kill,
    /// Power loss. The value is a random seed that decides what happens to unsynced writes.
    PowerLoss(u64),
}

pub(crate) struct SimMachine {
    pub(crate) node_id: u64,
    pub(crate) disk: SimDisk,
    pub(crate) timing: Rc<MachineTiming>,
    config: Config,
    env: MachineEnv,
    process: Option<SimProcess>,
    liveness: Arc<ProcessLiveness>,
    /// The time at which the current pause ends, in milliseconds.
    paused_until_ms: u64,
    pause_fault: Option<FaultHandle>,
    elapsed_pause_ms: u64,
}

/// The environment shared by all machines.
#[derive(Clone)]
pub(crate) struct MachineEnv {
    pub(crate) clock: SimClock,
    pub(crate) network: SimNetwork,
    pub(crate) processes: LiveProcesses,
    pub(crate) checker: Rc<RefCell<InvariantChecker>>,
    pub(crate) payment_provider: Option<Rc<SimPaymentProvider>>,
    pub(crate) event_receiver: SimEventReceiver,
    pub(crate) randomness_beacon: RandomnessBeacon,
    pub(crate) joint_consensus_crash_trigger: JointConsensusCrashTrigger,
}

impl SimMachine {
    pub(crate) fn new(config: Config, timing: Rc<MachineTiming>, env: MachineEnv) -> SimMachine {
        let disk = SimDisk::new();
        let liveness = ProcessLiveness::new(disk.clone());
        liveness.terminate("not started");
        disk.kill();
        let node_id = config.node;
        SimMachine {
            node_id,
            disk,
            timing,
            config,
            env,
            process: None,
            liveness,
            paused_until_ms: 0,
            pause_fault: None,
            elapsed_pause_ms: 0,
        }
    }

    /// Starts the node, which must not be running.
    pub(crate) fn start(&mut self) {
        assert!(self.process.is_none(), "node {} is already running", self.node_id);
        self.env.network.reset_connections(self.node_id);
        self.liveness = ProcessLiveness::new(self.disk.clone());
        self.env.processes.register(self.node_id, Arc::clone(&self.liveness));
        let MachineEnv {
            clock,
            network,
            processes,
            checker,
            payment_provider,
            event_receiver,
            randomness_beacon,
            joint_consensus_crash_trigger,
        } = self.env.clone();
        let dialer = Dialer::new(self.node_id, Arc::clone(&self.liveness), processes, network);
        let host = Rc::new(SimNodeEnvironment {
            node: self.node_id,
            clock,
            timing: Rc::clone(&self.timing),
            liveness: Arc::clone(&self.liveness),
            checker,
            joint_consensus_crash_trigger,
        });
        let disk = self.disk.process_handle();
        disk.create_dir(Path::new("/")).expect("the disk has power");
        let node_env = NodeEnvironment {
            archive_index_storage: node::IndexStorage::Memory,
            disk,
            write_mode: WriteMode::Deferred,
            on_fatal: SimProcess::fatal_error_hook(&self.liveness),
            transport: Arc::new(dialer.clone()),
            tls: None,
            randomness_beacon,
            draw_entries_per_command: DRAW_ENTRIES_PER_COMMAND,
            founding_check: None,
        };
        self.env.checker.borrow_mut().on_process_start(self.node_id);
        self.process = Some(SimProcess::start(
            host,
            node_env,
            &dialer,
            self.config.clone(),
            payment_provider,
            event_receiver,
        ));
    }

    /// Gives the machine another disk, and returns the former one. The node must not be running.
    pub(crate) fn swap_disk(&mut self, disk: SimDisk) -> SimDisk {
        assert!(self.process.is_none(), "node {} is running", self.node_id);
        // Ending a process cuts the power of the disk that it ran with.
        disk.kill();
        disk.set_capacity(None);
        std::mem::replace(&mut self.disk, disk)
    }

    /// Makes the next process support the newest state machine version.
    pub(crate) fn upgrade(&mut self) {
        self.config.max_state_machine_version = engine::MAX_STATE_MACHINE_VERSION;
    }

    /// Advances time by one millisecond.
    pub(crate) fn step(&mut self) {
        let Some(process) = &mut self.process else { return };
        if self.env.clock.now_ms() < self.paused_until_ms {
            self.elapsed_pause_ms += 1;
            self.pause_fault.iter().for_each(FaultHandle::mark_effective);
            return;
        }
        if self.elapsed_pause_ms > 0 {
            process.resume_after(std::mem::take(&mut self.elapsed_pause_ms));
        }
        process.step();
    }

    /// Pauses the process until the time `until`.
    pub(crate) fn pause(&mut self, until: u64, fault: FaultHandle) {
        (self.paused_until_ms, self.pause_fault) = (until, Some(fault));
    }

    pub(crate) fn resume(&mut self) {
        (self.paused_until_ms, self.pause_fault) = (0, None);
    }

    pub(crate) fn process(&self) -> Option<&SimProcess> {
        self.process.as_ref()
    }

    /// Returns the liveness of the current or most recent process.
    pub(crate) fn liveness(&self) -> &Arc<ProcessLiveness> {
        &self.liveness
    }

    /// Returns whether a process exists and has not crashed.
    pub(crate) fn is_up(&self) -> bool {
        self.process.is_some() && self.liveness.is_alive()
    }

    /// Returns whether the node accepts requests.
    pub(crate) fn is_serving(&self) -> bool {
        self.is_up()
            && self.process.as_ref().is_some_and(|process| matches!(process.state(), NodeState::Up(_)))
    }

    /// Returns whether a process has crashed and is not yet cleaned up.
    pub(crate) fn has_crashed(&self) -> bool {
        self.process.is_some() && !self.liveness.is_alive()
    }

    /// Returns the node's lifecycle state, or `None` if there is no process.
    pub(crate) fn state(&self) -> Option<NodeState> {
        self.process.as_ref().map(SimProcess::state)
    }

    /// Crashes and cleans up the process, if there is one. Returns whether it was up.
    pub(crate) fn crash(&mut self, kind: CrashKind) -> bool {
        let was_up = self.is_up();
        self.liveness.terminate("killed by the simulation");
        if let Some(process) = self.process.take() {
            process.destroy();
        }
        self.resume();
        self.elapsed_pause_ms = 0;
        self.env.network.stop_listening(self.node_id);
        match kind {
            CrashKind::Kill => {
                self.disk.kill();
                self.env.network.on_process_killed(self.node_id);
            }
            // Peers get no reset. Their connections stay silent until the machine restarts and resets them.
            CrashKind::PowerLoss(seed) => self.disk.crash(seed),
        }
        was_up
    }
}
