//! Initializes the Raft groups of a new cluster, one per shard. The node that is meant to lead a group (its
//! preferred leader) bootstraps it. After a delay, any of the group's initial voters may do so.
//!
//! A group is bootstrapped only after every storage node reports that it neither has the group nor knows of
//! it. An empty disk does not imply a new cluster: the node may be about to join a running one, or its disk
//! may not be mounted. Reports from a quorum are not enough either: two empty nodes would form a quorum while
//! the third node, which has all the data, restarts.
//!
//! All disks may be missing at once, so the first group also waits for the [`FoundingCheck`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::BasicNode;
use raft::peer::{Eviction, EvictionCause, PeerPool};
use raft::types::NodeId;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{debug, info, warn};

use crate::base::config::{Config, FoundingCheck, Role};
use crate::base::placement::ShardPlacement;
use crate::cluster::membership::status::{self, PeerStatus};
use crate::cluster::view::ClusterView;
use crate::replica::Replica;
use crate::replica::replicas::Replicas;

/// Delay before a node that is not the preferred leader bootstraps a group.
const FALLBACK_DELAY: Duration = Duration::from_secs(3);
/// Retry interval while any group is new or its state is unknown.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// A node that must not found the cluster answers its peers for this long, so that they make their own checks and stop
/// too, instead of waiting for it.
const OBJECTION_DELAY: Duration = Duration::from_secs(1);

pub(crate) const FORBIDDEN: &str = "this node has no data and has found no running cluster, and `cluster.bootstrap` \
    is false; mount its volume, list the cluster's current nodes in its configuration, or empty its \
    directory and restore a backup; to create a new, empty cluster, set `cluster.bootstrap = true`";

/// Cluster-wide state of a group that is not initialized on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum GroupState {
    /// At least one peer has the group or knows of it.
    Exists,
    New,
    /// No responding peer knows of the group, but some storage nodes did not respond.
    Unknown,
}

/// Bootstraps the new groups of which this node is an initial voter. Then, if this node is not a cluster
/// member, logs what it is waiting for.
pub(crate) async fn run(
    config: Config,
    replicas: Replicas,
    cluster_view: ClusterView,
    peers: PeerPool,
    founding_check: Option<FoundingCheck>,
) {
    let fallback_at = Instant::now() + FALLBACK_DELAY;
    let has_found_cluster = config.is_bootstrap_allowed
        && config.can_bootstrap()
        && bootstrap_groups(&config, &replicas, &cluster_view, &peers, founding_check, fallback_at).await;
    // Log only after a delay: in a new cluster, this node soon joins groups bootstrapped by peers.
    sleep_until(fallback_at).await;
    // A node that its peers have rejected knows that there is a cluster, and its eviction names the remedy.
    if !cluster_view.is_member() && !cluster_view.peer_registry.is_evicted() {
        let knows_cluster = replicas.slots().iter().any(|slot| cluster_view.is_raft_group_known(slot.shard));
        log_wait_reason(&config, has_found_cluster || knows_cluster);
    }
}

/// Runs until every group that has this node as an initial voter exists. Returns `true` if the last round
/// found all remaining groups on peers, which shows that the cluster already exists. Evicts this node if
/// `founding_check` objects.
async fn bootstrap_groups(
    config: &Config,
    replicas: &Replicas,
    cluster_view: &ClusterView,
    peers: &PeerPool,
    founding_check: Option<FoundingCheck>,
    fallback_at: Instant,
) -> bool {
    let initial_placement = config.initial_placement();
    let mut storage_peers = BTreeSet::from_iter(config.peer_ids());
    storage_peers.retain(|&node| config.attributes_of(node).role == Role::Storage);
    let mut has_logged_wait = false;
    let mut pending_check = founding_check.map(|check| check());
    let mut objection = None;

    loop {
        let mut uninitialized_groups: Vec<(Arc<Replica>, &ShardPlacement)> = Vec::new();
        for (slot, placement) in replicas.slots().iter().zip(&initial_placement) {
            if placement.voters.contains(&config.node)
                && !slot.has_tombstone()
                && !cluster_view.is_raft_group_known(slot.shard)
                && let Some(replica) = slot.replica()
                && !replica.raft.is_initialized().await.unwrap_or(true)
            {
                uninitialized_groups.push((replica, placement));
            }
        }
        if uninitialized_groups.is_empty() {
            return false;
        }

        let statuses = status::fetch_statuses(peers, config.peer_ids(), STATUS_TIMEOUT).await;
        let state_of =
            |replica: &Replica| group_state(&statuses, usize::from(replica.shard.0), &storage_peers);
        if (pending_check.is_some() || objection.is_some())
            && !has_any_group(replicas, cluster_view, &statuses).await
        {
            // These statuses are newer than the check, so it did not find a cluster that the peers founded meanwhile.
            if let Some(reason) = objection {
                cluster_view.peer_registry.evict_with(Eviction { reason, cause: EvictionCause::LostCluster });
                return false;
            }

            if let Some(check) = &mut pending_check
                && uninitialized_groups.iter().any(|(replica, _)| state_of(replica) == GroupState::New)
            {
                // The check may wait for long, and the peers may found the cluster without it.
                if let Ok(result) = timeout(RETRY_INTERVAL, check).await {
                    pending_check = None;
                    objection = result;
                }
                if objection.is_some() {
                    sleep(OBJECTION_DELAY).await;
                }
                continue;
            }
        }

        let is_fallback_due = Instant::now() >= fallback_at;
        let mut all_exist = true;
        for (replica, placement) in uninitialized_groups {
            let state = state_of(&replica);
            all_exist &= state == GroupState::Exists;
            // Initializing starts an election, which a log in doubt must not do.
            let may_initialize = state == GroupState::New && replica.log.doubt().is_none();
            if may_initialize && (placement.leader == config.node || is_fallback_due) {
                initialize_group(config, &replica, &placement.voters).await;
            }
        }
        if all_exist {
            return true;
        }

        let is_unresponsive = |peer: &&NodeId| statuses.iter().all(|status| status.node != **peer);
        let silent = Vec::from_iter(storage_peers.iter().filter(is_unresponsive));
        if is_fallback_due && !silent.is_empty() && !std::mem::replace(&mut has_logged_wait, true) {
            let node = config.node;
            info!(
                node,
                ?silent,
                "waiting for all configured nodes to respond before bootstrapping the cluster"
            );
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Returns whether this node or a peer in `statuses` has any group or knows of one, so that the cluster is founded.
async fn has_any_group(replicas: &Replicas, cluster_view: &ClusterView, statuses: &[PeerStatus]) -> bool {
    statuses.iter().flat_map(|status| &status.shards).any(|report| report.members.is_some())
        || replicas
            .slots()
            .iter()
            .any(|slot| slot.has_tombstone() || cluster_view.is_raft_group_known(slot.shard))
        || has_log(replicas).await
}

/// Asks Raft, because the published memberships lag at startup.
pub(super) async fn has_log(replicas: &Replicas) -> bool {
    for replica in replicas.open_replicas() {
        if replica.raft.is_initialized().await.unwrap_or(true) {
            return true;
        }
    }
    false
}

fn log_wait_reason(config: &Config, cluster_exists: bool) {
    let node = config.node;
    if cluster_exists {
        let peer = config.peer_addresses.get(&node).map_or("HOST:PORT", String::as_str);
        info!(
            node,
            "the cluster already exists; add this node with `flashsale cluster add-node {node}={peer}`, or in \
             place of another with `flashsale cluster replace --old ID --new {node} --peer {peer}`"
        );
    } else if !config.is_bootstrap_allowed {
        warn!(node, "{FORBIDDEN}");
    } else if !config.can_bootstrap() {
        warn!(
            node,
            "the configuration has too few storage nodes for {} replicas, so this node can only join a running \
             cluster; to start a new one, add nodes or lower cluster.replicas",
            config.replica_count
        );
    }
}

/// Derives the state of `shard`'s Raft group from the peers' `statuses`. This node does not have the group.
fn group_state(statuses: &[PeerStatus], shard: usize, storage_peers: &BTreeSet<NodeId>) -> GroupState {
    let reports = || statuses.iter().filter_map(|status| Some((status.node, status.shards.get(shard)?)));
    if reports().any(|(_, report)| report.members.is_some()) {
        return GroupState::Exists;
    }
    let responders: BTreeSet<NodeId> = reports().map(|(node, _)| node).collect();
    if responders.is_superset(storage_peers) { GroupState::New } else { GroupState::Unknown }
}

async fn initialize_group(config: &Config, replica: &Replica, voters: &BTreeSet<NodeId>) {
    debug_assert!(replica.tombstone.is_none(), "a tombstone proves that the group exists");
    debug_assert!(voters.contains(&config.node), "only a voter creates a group");

    let initial_voters = config.peer_addresses.iter().filter(|(node, _)| voters.contains(node));
    let nodes: BTreeMap<_, _> =
        initial_voters.map(|(&node, address)| (node, BasicNode::new(address))).collect();
    if let Err(error) = replica.raft.initialize(nodes).await {
        debug!(shard = %replica.shard, %error, "group is already initialized");
    }
}

#[cfg(test)]
mod tests {
    use raft::members::Members;

    use super::*;
    use crate::cluster::membership::status::PeerShardStatus;

    fn peer_status((node, has_group): (NodeId, bool)) -> PeerStatus {
        let members = has_group.then(Members::default);
        let shards = vec![PeerShardStatus { members, hash_secret: None }];
        PeerStatus {
            node,
            http_address: String::new(),
            connected_peers: Default::default(),
            replacements: Default::default(),
            shards,
        }
    }

    #[test]
    fn group_is_new_only_if_no_node_has_it() {
        // Nodes 2 and 3 store shards, and node 4 is a gateway.
        let state = |reports: &[(NodeId, bool)], shard| {
            group_state(&Vec::from_iter(reports.iter().copied().map(peer_status)), shard, &[2, 3].into())
        };
        assert_eq!(state(&[], 0), GroupState::Unknown);
        assert_eq!(state(&[(2, false), (4, false)], 0), GroupState::Unknown, "node 3 may have the data");
        assert_eq!(state(&[(2, false), (3, false)], 0), GroupState::New);
        assert_eq!(state(&[(2, false), (3, false), (4, true)], 0), GroupState::Exists);
        assert_eq!(state(&[(3, true)], 0), GroupState::Exists);
        assert_eq!(
            state(&[(2, false), (3, false)], 1),
            GroupState::Unknown,
            "peers with fewer shards do not count"
        );
    }
}
