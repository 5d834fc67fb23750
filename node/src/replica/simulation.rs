//! Hooks that report replica activity to the invariant checkers of the deterministic simulation tests.
//! Release builds do not include this module.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use engine::{Refusal, Shard, ShardId};
use raft::members::Members;
use raft::types::{LogId, StoredMembership};

use crate::replica::shard::message::CommittedEntry;
use crate::replica::shard::reply::ReplyTo;
use crate::replica::shard::request::LeaderRequest;
use crate::replica::shard::state_hash_history::StateHashHistory;

/// The simulated machine that a node runs on.
pub trait SimulatedNodeHost: raft::simulation::SimulatedHost {
    /// Returns how long a replica must wait before it applies its next entries.
    fn apply_delay(&self) -> Duration;

    /// Called when a replica receives `requests`, in order.
    fn on_requests(&self, shard: ShardId, requests: &[(LeaderRequest, ReplyTo)]);

    /// Called when the leader has confirmed a refusal that this node drafted.
    fn on_follower_refusal(&self, refusal: &Refusal);

    /// Called after a replica applies `entry`, with the resulting state hash.
    fn on_applied(&self, shard: ShardId, entry: &CommittedEntry, hash: u64);

    /// Called when a replica is about to apply a committed Raft membership change.
    fn on_membership(&self, shard: ShardId, members: &Members);

    /// Called when a replica opens, before it applies anything. A process can open a shard several times.
    fn on_replica_opened(&self, shard: ShardId);

    /// Called when a node has decided to delete its closed replica.
    fn on_replica_deleted(&self, shard: ShardId);

    /// Called when a replica starts from its own snapshot, which ends at `applied`.
    fn on_snapshot_restored(&self, shard: ShardId, applied: LogId, hash: u64);

    /// Called after a replica installs a snapshot that ends at `last_applied`.
    fn on_snapshot_installed(&self, shard: ShardId, last_applied: LogId, hash: u64);
}

thread_local! {
    static HOST: RefCell<Option<Rc<dyn SimulatedNodeHost>>> = const { RefCell::new(None) };
}

/// Makes `host` the current thread's host until the returned guard is dropped.
#[must_use]
pub fn enter_host(host: Rc<dyn SimulatedNodeHost>) -> HostGuard {
    HostGuard { _raft_guard: raft::simulation::enter(host.clone()), previous_host: HOST.replace(Some(host)) }
}

pub struct HostGuard {
    _raft_guard: raft::simulation::HostGuard,
    previous_host: Option<Rc<dyn SimulatedNodeHost>>,
}

impl Drop for HostGuard {
    fn drop(&mut self) {
        HOST.set(self.previous_host.take());
    }
}

/// Returns the current thread's host, or `None` outside a simulation.
fn current_host() -> Option<Rc<dyn SimulatedNodeHost>> {
    HOST.with_borrow(Clone::clone)
}

pub(crate) fn is_simulating() -> bool {
    current_host().is_some()
}

pub(crate) async fn delay_apply() {
    let delay = current_host().map(|host| host.apply_delay());
    if let Some(delay) = delay.filter(|delay| !delay.is_zero()) {
        tokio::time::sleep(delay).await;
    }
}

pub(crate) fn on_follower_refusals(refusals: &[Option<Refusal>]) {
    if let Some(host) = current_host() {
        for refusal in refusals.iter().flatten() {
            host.on_follower_refusal(refusal);
        }
    }
}

pub(crate) fn on_requests(shard: ShardId, requests: &[(LeaderRequest, ReplyTo)]) {
    if let Some(host) = current_host() {
        host.on_requests(shard, requests);
    }
}

pub(crate) fn on_membership(shard: ShardId, stored_membership: &StoredMembership) {
    if let Some(host) = current_host()
        && let Some(members) = Members::from_log(stored_membership)
    {
        host.on_membership(shard, &members);
    }
}

/// Reports that a replica has opened. If it starts from a snapshot, `last_applied` is the snapshot's last
/// entry.
pub(crate) fn on_replica_opened(shard: ShardId, last_applied: Option<LogId>, state: &Shard) {
    let Some(host) = current_host() else { return };
    host.on_replica_opened(shard);
    if let Some(applied) = last_applied {
        host.on_snapshot_restored(shard, applied, state.state_hash());
    }
}

pub(crate) fn on_replica_deleted(shard: ShardId) {
    if let Some(host) = current_host() {
        host.on_replica_deleted(shard);
    }
}

pub(crate) fn on_snapshot_installed(shard: ShardId, last_applied: LogId, hash: u64) {
    if let Some(host) = current_host() {
        host.on_snapshot_installed(shard, last_applied, hash);
    }
}

/// A copy of the log entries being applied. It is kept so that they can be reported to the host afterwards.
pub(crate) struct ObservedEntries(Vec<CommittedEntry>);

impl ObservedEntries {
    /// Copies `entries`, or returns `None` outside a simulation.
    pub(crate) fn copy_if_simulating(entries: &[CommittedEntry]) -> Option<ObservedEntries> {
        current_host().map(|_| ObservedEntries(entries.to_vec()))
    }

    /// Reports each applied entry to the host, together with the hash of the shard's state after that entry.
    pub(crate) fn report_applied(self, shard: ShardId, state_hashes: &StateHashHistory) {
        let Some(host) = current_host() else { return };
        for entry in &self.0 {
            let hash =
                state_hashes.get(entry.log_id.index).expect("the newest hashes cover what was just applied");
            host.on_applied(shard, entry, hash);
        }
    }
}
