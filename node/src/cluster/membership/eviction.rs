//! Decides whether this node must exit because its data directory does not belong to the running cluster.
//!
//! Two nodes in a [`Dispute`] never exchange a message, and that alone protects acknowledged writes. The exit
//! only tells the operator which node to repair. A node with a log therefore stays unless a majority rejects
//! it: it may have the only copy.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft::instance_id;
use raft::peer::{Dispute, Eviction, EvictionCause};
use raft::types::NodeId;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::bootstrap::has_log;
use super::coordinator::MembershipCoordinator;
use super::{bootstrap, status};
use crate::base::config::Role;
use crate::base::peer_call::call;
use crate::replica::replicas::ReplicaSlot;

const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Outlasts a witness's connection to a peer that has just come back with another directory, and the time that a
/// gateway needs to find its cluster.
const SUSPICION_DELAY: Duration = Duration::from_secs(3);

// Tells a node that shard 0's leader knows it by another data directory, which has this id.
call!(pub(crate) DirectoryRejectedCall = 54: u128 => ());

enum Finding {
    Rejected(Eviction),
    /// Counts only if it lasts for [`SUSPICION_DELAY`].
    Suspected(Eviction),
}

pub(crate) async fn run(node: MembershipCoordinator) {
    let MembershipCoordinator { config, replicas, cluster_view, peer_registry, .. } = &node;
    if !config.is_bootstrap_allowed
        && config.peer_ids().is_empty()
        && !cluster_view.is_raft_group_known(engine::ShardId(0))
        && !has_log(replicas).await
    {
        let reason = bootstrap::FORBIDDEN.to_owned();
        return peer_registry.evict_with(Eviction { reason, cause: EvictionCause::MissingCluster });
    }

    let mut logged = BTreeMap::new();
    let mut unsuspected_at = Instant::now();
    loop {
        peer_registry.set_is_voter(replicas.slots().iter().any(ReplicaSlot::is_serving));
        let disputes = peer_registry.disputes();
        match find_retirement(&node).map(Finding::Rejected).or(examine(&node, &disputes).await) {
            Some(Finding::Rejected(eviction)) => return peer_registry.evict_with(eviction),
            Some(Finding::Suspected(eviction)) if unsuspected_at.elapsed() >= SUSPICION_DELAY => {
                return peer_registry.evict_with(eviction);
            }
            Some(Finding::Suspected(_)) => {}
            None => unsuspected_at = Instant::now(),
        }

        for (peer, dispute) in disputes {
            if logged.insert(peer, dispute.clone()).as_ref() != Some(&dispute) {
                warn!(node = config.node, "{}", describe(peer, &dispute));
            }
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// Handles [`DirectoryRejectedCall`]. A node that belongs to another cluster of the same name ignores it.
pub(crate) async fn on_directory_rejected(node: &MembershipCoordinator, latest: u128) {
    let own = node.peer_registry.own_instance_id();
    let is_empty =
        !node.cluster_view.is_raft_group_known(engine::ShardId(0)) && !has_log(&node.replicas).await;

    // The call may have been delayed until after a rejoin, whose new directory is empty too.
    let is_unregistered = own != latest && instance_id::generation(own) == 0;
    if instance_id::succeeds(latest, own) || (is_empty && is_unregistered) {
        let own_id = node.config.node;
        let reason = format!(
            "node {own_id} is registered with a different data directory; run `flashsale cluster rejoin {own_id}` and \
             start it again"
        );
        node.peer_registry.evict_with(Eviction { reason, cause: EvictionCause::RejectedDirectory });
    }
}

pub(crate) fn describe(peer: NodeId, dispute: &Dispute) -> String {
    match dispute {
        Dispute::Rejected { .. } => format!(
            "node {peer} is refused, because it does not accept this node's id and data directory; if node {peer} \
             is left from an earlier cluster of this name, stop it and empty its data directory"
        ),
        Dispute::PeerChanged => format!(
            "node {peer} is refused, because its data directory has changed; either it has lost its data, or this \
             node is left from an earlier cluster of this name and must be stopped"
        ),
        Dispute::PeerApplies => format!("node {peer} cannot use its data directory, and applies to rejoin"),
        Dispute::PeerOutdated => raft::peer::OutdatedPeer(peer).to_string(),
    }
}

/// A directory that is being retired keeps running while a shard has it, because that shard may need it for a quorum.
fn find_retirement(node: &MembershipCoordinator) -> Option<Eviction> {
    let own_id = node.config.node;
    if !node.cluster_view.is_directory_retired() {
        return None;
    }

    let has_successor =
        node.cluster_view.layout()?.healing.rejoin(own_id).generation() > node.known_generation(own_id);
    let is_needed = node.known_shard_memberships().iter().any(|members| members.contains(own_id));
    (has_successor || !is_needed).then(|| Eviction {
        reason: format!(
            "its data directory is retired; run `flashsale cluster rejoin {own_id}` and start it again"
        ),
        cause: EvictionCause::RejectedDirectory,
    })
}

async fn examine(node: &MembershipCoordinator, disputes: &BTreeMap<NodeId, Dispute>) -> Option<Finding> {
    if disputes.is_empty() {
        return None;
    }
    let MembershipCoordinator { config, replicas, cluster_view, peers, .. } = node;
    let mut rejections = BTreeMap::new();
    let mut changed_peers = Vec::new();
    for (&peer, dispute) in
        disputes.iter().filter(|(peer, _)| config.attributes_of(**peer).role == Role::Storage)
    {
        match dispute {
            &Dispute::Rejected { ref reason, demands_exit: true, may_rejoin } => {
                rejections.insert(peer, Eviction::demanded(reason.clone(), may_rejoin));
            }
            Dispute::Rejected { .. } | Dispute::PeerApplies | Dispute::PeerOutdated => {}
            Dispute::PeerChanged => changed_peers.push(peer),
        }
    }
    let mut voters: BTreeSet<NodeId> =
        replicas.slots().iter().flat_map(|slot| cluster_view.members(slot.shard).all_voters()).collect();
    if voters.is_empty() {
        voters.extend(config.storage_nodes().into_keys());
    }
    // Only voters demand an exit, and this node's memberships may be too old to list them.
    voters.extend(rejections.keys());

    let has_log = has_log(replicas).await;
    let may_be_wiped_voter = !has_log && config.role() == Role::Storage;
    if let Some(eviction) = rejections.values().next()
        && (may_be_wiped_voter || rejections.len() * 2 > voters.len())
    {
        return Some(Finding::Rejected(eviction.clone()));
    }

    // A wiped gateway knows only the nodes in its configuration. If most have been replaced, no majority can reject it.
    if let Some(eviction) = rejections.values().next()
        && !has_log
        && !cluster_view.is_raft_group_known(engine::ShardId(0))
    {
        return Some(Finding::Suspected(eviction.clone()));
    }

    changed_peers.retain(|peer| voters.contains(peer));
    if has_log || changed_peers.is_empty() {
        return None;
    }
    // If a voter accepts a changed peer, this node's record is the wrong one. Were this node to join a shard,
    // the conflict with the leader's record would exclude that peer.
    let is_stale = changed_peers.len() * 2 > voters.len() || {
        let witnesses = peers.connected_nodes().into_iter().filter(|peer| voters.contains(peer)).collect();
        let statuses = status::fetch_statuses(peers, witnesses, status::STATUS_TIMEOUT).await;
        statuses.iter().any(|status| changed_peers.iter().any(|peer| status.connected_peers.contains(peer)))
    };
    is_stale.then(|| {
        let reason = format!(
            "it knows nodes {changed_peers:?} with other data directories, so it is probably left from an earlier \
             cluster of this name; check that their volumes are mounted, then empty {}, which holds no shard",
            config.data_dir.display()
        );
        Finding::Suspected(Eviction { reason, cause: EvictionCause::MissingCluster })
    })
}
