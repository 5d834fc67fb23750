//! Implements the simulation hooks of a node's process: clocks, blocking work, and callbacks for the
//! invariant checker.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use engine::ShardId;
use raft::shard::clock::Moment;
use raft::shard::message::Committed;
use raft::shard::reply::ReplyTo;
use raft::shard::request::Request;
use raft::types::LogId;

use super::life::Life;
use crate::chance::Chance;
use crate::check::Watch;
use crate::clock::{Clock, EPOCH};
use crate::strike::Strike;

/// A machine's sync latency and wall-clock offset, which outlive its processes.
#[derive(Debug)]
pub(crate) struct Pace {
    /// Minimum and maximum duration of a log write and its sync, in milliseconds.
    sync: Cell<(u64, u64)>,
    stalled: RefCell<Option<Strike>>,
    /// Error of the wall clock, in milliseconds.
    wall_offset: Cell<i64>,
    set: RefCell<Option<Strike>>,
    chance: Chance,
}

/// Sync latency of a healthy disk.
const SYNC: (u64, u64) = (1, 3);
/// Duration of work on a blocking thread.
const LABOUR: (u64, u64) = (1, 40);

impl Pace {
    pub(crate) fn new(chance: Chance) -> Rc<Pace> {
        Rc::new(Pace {
            sync: Cell::new(SYNC),
            stalled: RefCell::default(),
            wall_offset: Cell::new(0),
            set: RefCell::default(),
            chance,
        })
    }

    /// Slows syncs down to `sync_latency`.
    pub(crate) fn stall(&self, sync: (u64, u64), strike: Strike) {
        self.sync.set(sync);
        self.stalled.replace(Some(strike));
    }

    /// Restores normal sync latency.
    pub(crate) fn unstall(&self) {
        self.sync.set(SYNC);
        self.stalled.replace(None);
    }

    /// Offsets the wall clock by `offset` milliseconds.
    pub(crate) fn set_wall(&self, offset: i64, strike: Strike) {
        self.wall_offset.set(offset);
        self.set.replace(Some(strike));
    }

    /// Restores the correct wall-clock time.
    pub(crate) fn right_wall(&self) {
        self.wall_offset.set(0);
        self.set.replace(None);
    }

    fn wall(&self, right: u64) -> u64 {
        self.set.borrow().iter().for_each(Strike::lands);
        right.saturating_add_signed(self.wall_offset.get())
    }
}

/// Difference in uptime between consecutive machines, so that their monotonic clocks cannot be compared by
/// accident.
const ON_FOR_LONGER: u64 = 3_600_000;

/// The simulated host of one process.
pub(crate) struct Host {
    pub(crate) node: u64,
    pub(crate) clock: Clock,
    pub(crate) pace: Rc<Pace>,
    pub(crate) life: Arc<Life>,
    pub(crate) watch: Rc<RefCell<Watch>>,
}

impl Host {
    fn draw(&self, (least, most): (u64, u64)) -> Duration {
        Duration::from_millis(self.pace.chance.within(least..=most))
    }
}

impl raft::simulation::Host for Host {
    fn now(&self) -> Moment {
        let boot = self.clock.now() + self.node * ON_FOR_LONGER;
        let wall = self.pace.wall(EPOCH + self.clock.now());
        Moment { boot, wall, micros: boot * 1_000 }
    }

    fn labour(&self) -> Duration {
        self.draw(LABOUR)
    }

    fn sync(&self) -> Duration {
        self.pace.stalled.borrow().iter().for_each(Strike::lands);
        self.draw(self.pace.sync.get())
    }

    fn end(&self) {
        self.life.end("terminated by the node");
    }

    fn arrived(&self, shard: ShardId, requests: &[(Request, ReplyTo)]) {
        let requests = requests.iter().map(|(request, _)| request);
        self.watch.borrow_mut().arrived(self.node, shard, requests);
    }

    fn applied(&self, shard: ShardId, entry: &Committed, hash: u64) {
        if self.life.is_alive() {
            self.watch.borrow_mut().applied(self.node, shard, entry, hash);
        }
    }

    fn restored(&self, shard: ShardId, applied: LogId, hash: u64) {
        if self.life.is_alive() {
            self.watch.borrow_mut().restored(self.node, shard, applied, hash);
        }
    }

    fn installed(&self, shard: ShardId, applied: LogId, hash: u64) {
        if self.life.is_alive() {
            self.watch.borrow_mut().installed(self.node, shard, applied, hash);
        }
    }
}
