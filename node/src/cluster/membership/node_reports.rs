//! Collects each node's view of the cluster. These reports are used to validate and plan membership changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use futures_util::future::join_all;
use raft::blocking;
use raft::members::Members;
use raft::peer::Error;
use raft::replacement_history::ReplacementHistory;
use raft::types::NodeId;
use tokio::time::Instant;

use crate::base::config::NodeAttributes;
use crate::base::peer_call::{ANY_SHARD, Call, call};
use crate::cluster::membership::capacity::{Capacities, Capacity};
use crate::cluster::membership::change_requests::ChangeError;
use crate::cluster::membership::coordinator::MembershipCoordinator;
use crate::cluster::membership::layout::LayoutNode;
use crate::cluster::membership::status::STATUS_TIMEOUT;
use crate::replica::size::ReplicaSize;

// Fetches what is needed from the node to plan a cluster change.
call!(pub(crate) NodeReportCall = 22: () => NodeReport);

// Asks how much memory and disk space the node and each of its replicas use.
call!(pub(crate) CapacityCall = 70: () => Capacity);

/// What a node knows of itself and of its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct NodeReport {
    pub(crate) node: LayoutNode,
    pub(crate) connected_nodes: BTreeSet<NodeId>,
    pub(crate) replacements: ReplacementHistory,
    /// For each shard, the newest Raft membership that the node knows.
    pub(crate) shard_memberships: Vec<Members>,
    /// The version of the newest cluster layout that the node knows, or 0 for none.
    pub(crate) layout_version: u64,
}

/// Why there is no report of a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ReportError {
    #[error("it was not queried")]
    NotQueried,
    #[error("it runs with a retired data directory")]
    RetiredDirectory,
    #[error(transparent)]
    CallFailed(#[from] Error),
}

#[derive(Debug)]
pub(crate) struct ClusterReport {
    /// For each shard, the newest Raft membership that any member reported.
    pub(crate) shard_memberships: Vec<Members>,
    /// All node replacements that any member knows of.
    pub(crate) replacements: ReplacementHistory,
    /// The report of each queried node, or why there is none.
    pub(crate) reports: BTreeMap<NodeId, Result<NodeReport, ReportError>>,
    /// Empty for a rejoin, which gives a node only what it had.
    pub(crate) capacities: Capacities,
    /// The nodes that ran short during a recent move, and for how much longer healing gives them nothing.
    pub(crate) resting_nodes: BTreeMap<NodeId, Duration>,
}

impl ClusterReport {
    pub(crate) fn report(&self, node: NodeId) -> Result<&NodeReport, ReportError> {
        self.reports.get(&node).ok_or(ReportError::NotQueried)?.as_ref().map_err(ReportError::clone)
    }

    pub(crate) fn is_reachable(&self, node: NodeId) -> bool {
        self.report(node).is_ok()
    }

    /// Returns whether any node that responded has a connection with `node`.
    pub(crate) fn is_connected(&self, node: NodeId) -> bool {
        self.reports.values().flatten().any(|other| other.connected_nodes.contains(&node))
    }

    pub(crate) fn responding_nodes(&self) -> BTreeSet<NodeId> {
        self.reports.keys().copied().filter(|&node| self.is_reachable(node)).collect()
    }

    pub(super) fn unreachable_nodes(&self) -> BTreeSet<NodeId> {
        self.reports.keys().copied().filter(|&node| !self.is_reachable(node)).collect()
    }

    /// Checks that every shard's membership comes from its log.
    pub(super) fn check_shards_known(&self) -> Result<(), ChangeError> {
        match self.shard_memberships.iter().position(|members| members.log_index.is_none()) {
            Some(shard) => {
                Err(ChangeError::Unavailable(format!("no replica of shard {shard} has responded yet")))
            }
            None => Ok(()),
        }
    }
}

impl MembershipCoordinator {
    /// Returns the newest known membership of each shard.
    pub(crate) fn known_shard_memberships(&self) -> Vec<Members> {
        self.replicas.slots().iter().map(|slot| self.cluster_view.members(slot.shard)).collect()
    }

    pub(crate) fn local_report(&self) -> NodeReport {
        let NodeAttributes { zone, role } = self.config.attributes_of(self.config.node);
        let peer_address = self.config.peer_addresses.get(&self.config.node).cloned().unwrap_or_default();
        NodeReport {
            node: LayoutNode { peer_address, http_address: self.config.http_address.clone(), zone, role },
            connected_nodes: self.peers.connected_nodes().into_iter().collect(),
            replacements: self.peer_registry.replacements(),
            shard_memberships: self.known_shard_memberships(),
            layout_version: self.cluster_view.layout().map_or(0, |layout| layout.version),
        }
    }

    pub(super) async fn fetch_report(&self, node: NodeId) -> Result<NodeReport, ReportError> {
        if node == self.config.node {
            return Ok(self.local_report());
        }
        let deadline = Instant::now() + STATUS_TIMEOUT;
        NodeReportCall::send(&self.peers, node, ANY_SHARD, &(), deadline).await.map_err(ReportError::from)
    }

    /// Fetches the reports of `member_ids` and of `joining_nodes`, which maps node ids to addresses. Only the
    /// members' reports go into the merged fields, because a joining node may describe another cluster.
    pub(super) async fn collect_cluster_report(
        &self,
        member_ids: impl Iterator<Item = NodeId>,
        joining_nodes: &BTreeMap<NodeId, String>,
    ) -> ClusterReport {
        let member_fetches = member_ids.map(|node| async move { (node, self.fetch_report(node).await) });
        let joining_fetches = joining_nodes.iter().map(|(&node, peer_address)| async move {
            (node, self.fetch_joining_node_report(node, peer_address).await)
        });
        let (member_reports, joining_reports) =
            tokio::join!(join_all(member_fetches), join_all(joining_fetches));
        let mut newest_memberships = self.known_shard_memberships();
        let mut replacements = self.peer_registry.replacements();
        for report in member_reports.iter().filter_map(|(_, report)| report.as_ref().ok()) {
            for (newest, reported) in newest_memberships.iter_mut().zip(&report.shard_memberships) {
                *newest = std::mem::take(newest).newer(reported.clone());
            }
            replacements = replacements.merge(&report.replacements);
        }
        ClusterReport {
            shard_memberships: newest_memberships,
            replacements,
            reports: member_reports.into_iter().chain(joining_reports).collect(),
            capacities: Capacities::new(),
            resting_nodes: self.resting_nodes(),
        }
    }

    /// Handles [`CapacityCall`].
    pub(crate) async fn local_capacity(&self) -> Capacity {
        let (disk, dir) = (Arc::clone(&self.disk), self.config.data_dir.clone());
        let free = blocking::run(move || disk.available_space(&dir)).await;

        let archive_bytes =
            BTreeMap::from_iter(self.archive.archive_stats().map(|(shard, it)| (shard, it.bytes)));
        let replicas = self.replicas.open_replicas().into_iter().map(|replica| {
            let journal_bytes = replica.event_journal.store.index().stats().bytes;
            let file_bytes = journal_bytes + archive_bytes.get(&replica.shard).copied().unwrap_or(0);
            (replica.shard.0, ReplicaSize { file_bytes, ..self.replicas.size(replica.shard, &self.config) })
        });

        let (memory_used_bytes, memory_limit_bytes) = self.memory_room.usage();
        Capacity {
            memory_used_bytes,
            memory_limit_bytes,
            is_short_of_memory: self.memory_room.is_short(),
            disk_free_bytes: free.ok().and_then(Result::ok).flatten(),
            segment_bytes: self.config.segment_bytes.into(),
            replicas: replicas.collect(),
        }
    }

    /// Returns the capacity of those `nodes` that report it. `joining_nodes` has the address of each that is no member.
    pub(crate) async fn fetch_capacities(
        &self,
        nodes: BTreeSet<NodeId>,
        joining_nodes: &BTreeMap<NodeId, String>,
    ) -> Capacities {
        let deadline = Instant::now() + STATUS_TIMEOUT;
        let fetches = nodes.into_iter().map(|node| async move {
            let capacity = match joining_nodes.get(&node) {
                _ if node == self.config.node => Ok(self.local_capacity().await),
                Some(address) => self.call_joining_node::<CapacityCall>(node, address, &(), deadline).await,
                None => CapacityCall::send(&self.peers, node, ANY_SHARD, &(), deadline).await,
            };
            Some((node, capacity.ok()?))
        });
        join_all(fetches).await.into_iter().flatten().collect()
    }

    /// Fetches the report of a node that is not a member, without recording anything about it.
    pub(super) async fn fetch_joining_node_report(
        &self,
        node: NodeId,
        peer_address: &str,
    ) -> Result<NodeReport, ReportError> {
        if node == self.config.node {
            return Ok(self.local_report());
        }
        let deadline = Instant::now() + STATUS_TIMEOUT;
        self.call_joining_node::<NodeReportCall>(node, peer_address, &(), deadline)
            .await
            .map_err(ReportError::from)
    }

    /// Calls a node that has not been accepted into the cluster yet. The call leaves no stored address, open
    /// connection or record of the other side's identity on either node.
    pub(super) async fn call_joining_node<C: Call>(
        &self,
        node: NodeId,
        peer_address: &str,
        request: &C::Request,
        deadline: Instant,
    ) -> Result<C::Response, Error> {
        if self.peers.connected_nodes().contains(&node)
            && self.peers.address(node).as_deref() == Some(peer_address)
        {
            C::send(&self.peers, node, ANY_SHARD, request, deadline).await
        } else {
            let body = C::body(request);
            let response =
                self.peers.call_via_temporary_connection(node, peer_address, C::KIND, body, deadline);
            C::response(node, response.await)
        }
    }
}
