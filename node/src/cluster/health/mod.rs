//! Tracks how well each node's disk, memory and links serve it, so that leaderships can avoid a sick node (ADR 37).

mod disk;
pub(crate) mod history;
mod links;
mod probation;
pub mod upkeep;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::extension;
use futures_util::future::join_all;
use raft::log::LogHandle;
use raft::types::NodeId;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

pub use self::disk::{DiskHealth, DiskProblem};
pub(crate) use self::links::LinkHealth;
use crate::base::peer_call::{ANY_SHARD, Call, call};
use crate::cluster::memory_shortage::MemoryRoom;
use crate::cluster::view::ClusterView;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const POLL_TIMEOUT: Duration = Duration::from_secs(1);
/// The log counts as stuck once a write takes this long. The node's replicas may then be too far behind to
/// serve reads.
const STUCK_AFTER: Duration = Duration::from_secs(2);

call!(pub(crate) FullHealthCall = 49: () => HealthReport);

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct HealthReport {
    pub disk: DiskHealth,
    pub(crate) extension: HealthExtension,
    pub(crate) is_stopping: bool,
    /// The round-trip time to each connected peer that has answered a ping.
    pub round_trips: BTreeMap<NodeId, Duration>,
    /// The node itself, and the members with which it has connections in both directions. `None` if unknown.
    pub(crate) linked_nodes: Option<BTreeSet<NodeId>>,
}

extension! {
    pub(crate) struct HealthExtension {
        1 => pub(crate) links: LinkHealth,
        2 => pub(crate) is_short_of_memory: bool,
        3 => pub(crate) shared_address: Option<String>,
    }
}

impl HealthReport {
    /// Says why the node gives its leaderships away, if its disk or its memory is the reason.
    pub fn describe_problem(&self) -> Option<String> {
        let memory = self.extension.is_short_of_memory.then(|| "it is short of memory".to_owned());
        self.disk.describe_problem().or(memory)
    }

    pub fn is_short_of_memory(&self) -> bool {
        self.extension.is_short_of_memory
    }

    pub fn has_unsteady_links(&self) -> bool {
        self.extension.links != LinkHealth::Steady
    }

    pub fn shared_address(&self) -> Option<String> {
        self.extension.shared_address.clone()
    }
}

/// The health of this node, and what its peers last reported. Clones share it.
#[derive(Clone)]
pub struct Health {
    cluster_view: ClusterView,
    log: LogHandle,
    memory_room: MemoryRoom,
    draining: CancellationToken,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    disk: DiskHealth,
    shortage: Option<Arc<str>>,
    links: LinkHealth,
    shared_address: Option<String>,
    upkeep: Option<Arc<upkeep::UpkeepSource>>,
    service_errors: upkeep::ServiceErrors,
    observations: history::Observations,
    peer_reports: BTreeMap<NodeId, HealthReport>,
}

impl Health {
    pub(crate) fn new(
        cluster_view: ClusterView,
        log: LogHandle,
        memory_room: MemoryRoom,
        draining: CancellationToken,
    ) -> Health {
        Health { cluster_view, log, memory_room, draining, state: Arc::default() }
    }

    pub(crate) async fn run(self) {
        tokio::join!(
            self.watch_disk(),
            self.watch_space(),
            self.remeasure_slow_syncs(),
            self.watch_links(),
            self.poll_peers()
        );
    }

    pub fn disk(&self) -> DiskHealth {
        self.state().disk
    }

    /// Returns why the next log segment cannot be allocated, if so. The node exits when the current one is full.
    pub fn disk_shortage(&self) -> Option<Arc<str>> {
        self.state().shortage.clone()
    }

    pub fn has_unsteady_links(&self) -> bool {
        self.state().links != LinkHealth::Steady
    }

    /// Sets the HTTP layer's warning that buyers share an address. Only the status uses it.
    pub fn set_shared_address(&self, warning: Option<String>) {
        self.state().shared_address = warning;
    }

    pub(crate) fn is_short_of_memory(&self) -> bool {
        self.memory_room.is_short()
    }

    pub(crate) fn can_lead(&self) -> bool {
        self.disk().is_settled && !self.is_short_of_memory() && !self.draining.is_cancelled()
    }

    /// Returns whether this node's log is stuck on its disk, while a quorum of one of its shards has better
    /// disks. That shard can go on without this node, whose Raft state may then be outdated without showing
    /// it.
    pub(crate) fn is_left_behind(&self) -> bool {
        let disk = self.disk();
        if disk.problem.is_none() || disk.log_wait.max(self.log.stats().latest_sync_time) < STUCK_AFTER {
            return false;
        }

        // If every quorum is as slow, the shards wait too, and this node misses nothing.
        let better = self.peer_reports().into_iter().filter(|(_, peer)| peer.disk.is_better_than(&disk));
        let better = better.map(|(node, _)| node).collect();
        self.cluster_view
            .replicas
            .open_replicas()
            .iter()
            .any(|replica| replica.membership.get().is_quorum(&better))
    }

    pub(crate) fn own_report(&self) -> HealthReport {
        let own_id = self.cluster_view.config.node;
        let round_trips = self.cluster_view.peers.round_trips();
        let mut linked = self.cluster_view.nodes();

        let state = self.state();
        // The way back counts as broken only if the peer's own report lacks this node. A missing report may just be
        // late.
        let reaches_back = |node: &NodeId| {
            let report = state.peer_reports.get(node);
            report.is_none_or(|report| report.round_trips.contains_key(&own_id))
        };
        linked.retain(|node| *node == own_id || (round_trips.contains_key(node) && reaches_back(node)));

        HealthReport {
            disk: state.disk,
            is_stopping: self.draining.is_cancelled(),
            round_trips,
            linked_nodes: Some(linked),
            extension: HealthExtension {
                links: state.links,
                is_short_of_memory: self.is_short_of_memory(),
                shared_address: state.shared_address.clone(),
            },
        }
    }

    /// Returns the results of the last poll.
    pub(crate) fn peer_reports(&self) -> BTreeMap<NodeId, HealthReport> {
        self.state().peer_reports.clone()
    }

    /// Returns a new report of this node, and of each peer that responds.
    pub async fn fetch_reports(&self) -> BTreeMap<NodeId, HealthReport> {
        let mut reports = self.fetch_peer_reports().await;
        reports.insert(self.cluster_view.config.node, self.own_report());
        reports
    }

    async fn poll_peers(&self) {
        loop {
            sleep(POLL_INTERVAL).await;
            // Only a node that can lead needs the reports.
            if !self.cluster_view.replicas.open_replicas().is_empty() {
                let reports = self.fetch_peer_reports().await;
                // Replace all reports, so that a peer that has stopped answering is not chosen for its
                // earlier health.
                self.state().peer_reports = reports;
            }
        }
    }

    async fn fetch_peer_reports(&self) -> BTreeMap<NodeId, HealthReport> {
        let nodes = self.cluster_view.peers.connected_nodes();
        let fetches =
            nodes.into_iter().map(|node| async move { Some((node, self.fetch_report(node).await?)) });
        join_all(fetches).await.into_iter().flatten().collect()
    }

    async fn fetch_report(&self, node: NodeId) -> Option<HealthReport> {
        let peers = &self.cluster_view.peers;
        let deadline = Instant::now() + POLL_TIMEOUT;
        FullHealthCall::send(peers, node, ANY_SHARD, &(), deadline).await.ok()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
