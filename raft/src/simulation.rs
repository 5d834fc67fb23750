//! Hooks for running a whole cluster on one thread under virtual time. Not part of release builds.
//!
//! Disk and network are injected through [`crate::node::Ground`]. These hooks replace the ambient
//! dependencies: the clock, blocking threads and process exit. They also report replica activity to the
//! simulation's checkers.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use engine::ShardId;

use crate::shard::clock::Moment;
use crate::shard::hashes::Hashes;
use crate::shard::message::Committed;
use crate::shard::reply::ReplyTo;
use crate::shard::request::Request;
use crate::types::LogId;

/// The simulated machine that a node runs on.
pub trait Host {
    /// Reads the machine's clocks.
    fn now(&self) -> Moment;

    /// Returns the duration of the next blocking task.
    fn labour(&self) -> Duration;

    /// Returns the latency of the next log write, from request to completed sync.
    fn sync(&self) -> Duration;

    /// Terminates the node's process. Anything that it does afterwards has no effect.
    fn end(&self);

    /// Called when a replica receives `requests`, in order.
    fn arrived(&self, shard: ShardId, requests: &[(Request, ReplyTo)]);

    /// Called after a replica applies `entry`, with the resulting state hash.
    fn applied(&self, shard: ShardId, entry: &Committed, hash: u64);

    /// Called when a replica starts from its own snapshot, which ends at `applied`.
    fn restored(&self, shard: ShardId, applied: LogId, hash: u64);

    /// Called after a replica installs a snapshot that ends at `applied`.
    fn installed(&self, shard: ShardId, applied: LogId, hash: u64);
}

thread_local! {
    static HOST: RefCell<Option<Rc<dyn Host>>> = const { RefCell::new(None) };
}

/// Makes `host` the current thread's host until the returned guard is dropped.
#[must_use]
pub fn enter(host: Rc<dyn Host>) -> Entered {
    Entered { before: HOST.replace(Some(host)) }
}

/// Guard returned by [`enter`].
pub struct Entered {
    before: Option<Rc<dyn Host>>,
}

impl Drop for Entered {
    fn drop(&mut self) {
        HOST.set(self.before.take());
    }
}

/// Returns the current thread's host, or `None` outside a simulation.
pub(crate) fn host() -> Option<Rc<dyn Host>> {
    HOST.with_borrow(Clone::clone)
}

pub(crate) fn labour() -> Option<Duration> {
    host().map(|host| host.labour())
}

pub(crate) fn sync() -> Option<Duration> {
    host().map(|host| host.sync())
}

pub(crate) fn arrived(shard: ShardId, requests: &[(Request, ReplyTo)]) {
    if let Some(host) = host() {
        host.arrived(shard, requests);
    }
}

pub(crate) fn restored(shard: ShardId, applied: LogId, hash: u64) {
    if let Some(host) = host() {
        host.restored(shard, applied, hash);
    }
}

pub(crate) fn installed(shard: ShardId, applied: LogId, hash: u64) {
    if let Some(host) = host() {
        host.installed(shard, applied, hash);
    }
}

/// Copy of the entries being applied, kept to report them to the host afterwards.
pub(crate) struct Entries(Vec<Committed>);

impl Entries {
    /// Copies `entries`, or returns `None` outside a simulation.
    pub(crate) fn of(entries: &[Committed]) -> Option<Entries> {
        host().map(|_| Entries(entries.to_vec()))
    }

    /// Reports each applied entry to the host with its state hash.
    pub(crate) fn applied(self, shard: ShardId, hashes: &Hashes) {
        let Some(host) = host() else { return };
        for entry in &self.0 {
            let hash = hashes.at(entry.log_id.index).expect("the newest hashes cover what was just applied");
            host.applied(shard, entry, hash);
        }
    }
}
