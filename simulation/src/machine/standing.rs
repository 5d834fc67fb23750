//! A machine that persists across crashes and restarts of its node process.

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use raft::disk::SimDisk;
use raft::log::Drive;
use raft::node::{Config, Ground};

use super::host::{Host, Pace};
use super::life::{Life, Lives};
use super::process::{Process, Stage};
use crate::bank::Bank;
use crate::check::Watch;
use crate::clock::Clock;
use crate::network::{Dialer, Network};
use crate::strike::Strike;

/// How a process crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// `kill -9`: the machine stays up, so unsynced writes survive.
    Kill,
    /// Power loss: the seed decides what happens to unsynced writes.
    Power(u64),
}

/// A simulated machine.
pub(crate) struct Machine {
    pub(crate) node: u64,
    pub(crate) disk: SimDisk,
    pub(crate) pace: Rc<Pace>,
    config: Config,
    around: Around,
    process: Option<Process>,
    life: Arc<Life>,
    /// End of the current pause, and the fault that caused it.
    asleep_until: u64,
    paused: Option<Strike>,
    slept: u64,
}

/// The environment shared by all machines.
#[derive(Clone)]
pub(crate) struct Around {
    pub(crate) clock: Clock,
    pub(crate) network: Network,
    pub(crate) lives: Lives,
    pub(crate) watch: Rc<RefCell<Watch>>,
    pub(crate) bank: Option<Rc<Bank>>,
}

impl Machine {
    pub(crate) fn new(config: Config, pace: Rc<Pace>, around: Around) -> Machine {
        let disk = SimDisk::new();
        let life = Life::new(disk.clone());
        life.end("not started");
        disk.kill();
        let node = config.node;
        Machine {
            node,
            disk,
            pace,
            config,
            around,
            process: None,
            life,
            asleep_until: 0,
            paused: None,
            slept: 0,
        }
    }

    /// Starts the node, which must not be running.
    pub(crate) fn start(&mut self) {
        assert!(self.process.is_none(), "node {} is already running", self.node);
        self.around.network.reset(self.node);
        self.life = Life::new(self.disk.clone());
        self.around.lives.begin(self.node, Arc::clone(&self.life));
        let Around { clock, network, lives, watch, bank } = self.around.clone();
        let dialer = Dialer::new(self.node, Arc::clone(&self.life), lives, network);
        let host = Rc::new(Host {
            node: self.node,
            clock,
            pace: Rc::clone(&self.pace),
            life: Arc::clone(&self.life),
            watch,
        });
        let disk = self.disk.process();
        disk.create_dir(Path::new("/")).expect("the disk has power");
        let ground = Ground {
            disk,
            drive: Drive::Later,
            on_fatal: Process::on_fatal(&self.life),
            transport: Arc::new(dialer.clone()),
            tls: None,
        };
        self.around.watch.borrow_mut().began(self.node);
        self.process = Some(Process::start(host, ground, &dialer, self.config.clone(), bank));
    }

    /// Advances time by one millisecond.
    pub(crate) fn step(&mut self) {
        let Some(process) = &mut self.process else { return };
        if self.around.clock.now() < self.asleep_until {
            self.slept += 1;
            self.paused.iter().for_each(Strike::lands);
            return;
        }
        if self.slept > 0 {
            process.wake_after(std::mem::take(&mut self.slept));
        }
        process.step();
    }

    /// Pauses the process until the time `until`.
    pub(crate) fn pause(&mut self, until: u64, strike: Strike) {
        (self.asleep_until, self.paused) = (until, Some(strike));
    }

    /// Ends a pause.
    pub(crate) fn wake(&mut self) {
        (self.asleep_until, self.paused) = (0, None);
    }

    pub(crate) fn process(&self) -> Option<&Process> {
        self.process.as_ref()
    }

    /// Returns the liveness of the current or most recent process.
    pub(crate) fn life(&self) -> &Arc<Life> {
        &self.life
    }

    /// Returns whether a process exists and has not crashed.
    pub(crate) fn is_up(&self) -> bool {
        self.process.is_some() && self.life.is_alive()
    }

    /// Returns whether the node accepts requests.
    pub(crate) fn serves(&self) -> bool {
        self.is_up() && self.process.as_ref().is_some_and(|process| matches!(process.stage(), Stage::Up(_)))
    }

    /// Returns whether a process has crashed and is not yet cleaned up.
    pub(crate) fn has_fallen(&self) -> bool {
        self.process.is_some() && !self.life.is_alive()
    }

    /// Returns the node's lifecycle state, or `None` if there is no process.
    pub(crate) fn stage(&self) -> Option<Stage> {
        self.process.as_ref().map(Process::stage)
    }

    /// Crashes and cleans up the process, if there is one. Returns whether it was up.
    pub(crate) fn end(&mut self, how: End) -> bool {
        let ran = self.is_up();
        self.life.end("killed by the simulation");
        if let Some(process) = self.process.take() {
            process.end();
        }
        self.wake();
        self.slept = 0;
        self.around.network.deafen(self.node);
        match how {
            End::Kill => {
                self.disk.kill();
                self.around.network.abandon(self.node);
            }
            // Peers get no reset. Their connections stay silent until the machine restarts and resets them.
            End::Power(seed) => self.disk.crash(seed),
        }
        ran
    }
}
