//! The cluster layout: the cluster's nodes, and any addition, removal or rebalancing that is in progress. It
//! is stored as a versioned value in the replicated state of shard 0.
//!
//! Each shard's Raft log remains the source of that shard's membership. The layout adds what the logs lack:
//! gateways, availability zones, the replica count, the preferred leaders, and the target voters of a change.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use bincode::{Decode, Encode};
use engine::codec::OmittedIfDefault;
use raft::members::Members;
use raft::replacement_history::ReplacementHistory;
use raft::types::NodeId;

use crate::base::config::{Config, NodeAttributes, Role};
use crate::base::placement::{self, ZonesByNode};
use crate::cluster::membership::cures::records::{Cure, HealingRecords};

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ClusterLayout {
    /// The cluster's name. Release 0.2.0 keeps the layout in a restore, and the new cluster ignores it by its name.
    pub cluster_name: String,
    /// The version of the stored layout, or 0 if none is stored and this value comes from
    /// `ClusterLayout::derive`.
    pub version: u64,
    /// Number of replicas of each shard, once the change in progress is complete.
    pub replica_count: u16,
    /// All nodes, including those that are being added or removed.
    pub nodes: BTreeMap<NodeId, LayoutNode>,
    /// The peer addresses that each node has moved away from, oldest first.
    pub former_addresses: OmittedIfDefault<BTreeMap<NodeId, Vec<String>>>,
    /// The node that should lead each shard, in shard order. Empty until the first change.
    pub preferred_leaders: Vec<NodeId>,
    pub healing: HealingRecords,
    pub active_change: Option<ActiveChange>,
    /// The nodes that were added by completed changes. A request to add such a node again is treated as a
    /// retry, not as reuse of its id.
    pub added_nodes: BTreeSet<NodeId>,
    /// The nodes that have been removed or replaced. Every node that receives this layout marks these ids as
    /// retired, so that they can never be used again.
    pub removed_nodes: BTreeSet<NodeId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct LayoutNode {
    pub peer_address: String,
    /// Empty if the node has not reported it.
    pub http_address: String,
    pub zone: Option<String>,
    pub role: Role,
}

/// A change to the cluster. If `replica_count` is `None`, the replica count stays the same.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ClusterChange {
    /// Adds the nodes at these peer addresses, and moves their share of the replicas to them.
    Add { nodes: BTreeMap<NodeId, String>, replica_count: Option<u16> },
    /// Moves a node's replicas to the others and retires its id.
    Remove { node: NodeId },
    /// Evens out replicas and leaders over the present nodes and zones.
    Rebalance { replica_count: Option<u16> },
    /// Ends the change or the replacements in progress, and retires their new nodes.
    Abort,
    /// Records the peer address at which a member now runs.
    SetAddress { node: NodeId, address: String },
    /// Continues the change in progress with node `new` in place of `old`.
    Substitute { old: NodeId, new: NodeId, address: String },
    /// Retires a node's data directory, and lets the node come back with a new one.
    Rejoin { node: NodeId },
    /// The only change that no operator requests.
    Heal { cure: Cure, node: NodeId },
}

/// A change that is recorded and not complete.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ActiveChange {
    /// The stored form of [`ActiveChange::requested_change`].
    pub request: ClusterChange,
    /// One move for each shard, in shard order.
    pub moves: Vec<PlannedMove>,
    /// The nodes that this change adds, including those of the changes that it superseded.
    pub joining_nodes: BTreeSet<NodeId>,
    /// The nodes that this change removes, including those of the changes that it superseded.
    pub leaving_nodes: BTreeSet<NodeId>,
    /// The replica count after the last completed change.
    pub previous_replica_count: u16,
}

/// A shard's voters before and after a change. They are equal if the shard stays where it is.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PlannedMove {
    pub original_voters: BTreeSet<NodeId>,
    pub target_voters: BTreeSet<NodeId>,
}

impl PlannedMove {
    /// Returns the nodes that the move gives a replica.
    pub(crate) fn incoming_nodes(&self) -> BTreeSet<NodeId> {
        &self.target_voters - &self.original_voters
    }

    /// Returns whether the shard's Raft group consists of exactly the target voters.
    pub(crate) fn is_complete(&self, members: &Members) -> bool {
        !members.is_joint()
            && members.target_voters() == self.target_voters
            && members.nodes().eq(self.target_voters.iter().copied())
    }
}

impl ClusterLayout {
    /// Derives a layout from the Raft membership of each shard, for a cluster that has not stored a layout.
    /// Nodes without replicas come from the configuration, unless `history` lists them as removed or
    /// replaced.
    pub(crate) fn derive(
        config: &Config,
        members: &[Members],
        history: &ReplacementHistory,
    ) -> ClusterLayout {
        let logged_addresses = members.iter().flat_map(|members| members.addresses.clone());
        let mut peer_addresses: BTreeMap<NodeId, String> = logged_addresses.collect();

        // A configured storage node without replicas is a member only if the cluster's initial placement gave
        // it none. Any other such node has yet to be added to the cluster.
        let initially_empty =
            initially_empty_nodes(&config.storage_nodes(), config.replica_count, config.shard_count, history);
        for (&node, address) in
            config.peer_addresses.iter().filter(|(node, _)| !history.retired_nodes().contains(node))
        {
            let is_gateway = config.attributes_of(node).role == Role::Gateway;
            if is_gateway || initially_empty.contains(&node) || peer_addresses.contains_key(&node) {
                peer_addresses.insert(node, address.clone());
            }
        }

        let nodes = peer_addresses.into_iter().map(|(node, peer_address)| {
            let NodeAttributes { zone, role } = config.attributes_of(node);
            (node, LayoutNode { peer_address, http_address: String::new(), zone, role })
        });
        let voter_count = members.iter().map(|members| members.target_voters().len()).max();
        let replica_count =
            voter_count.and_then(|count| u16::try_from(count).ok()).filter(|&count| count > 0);
        ClusterLayout {
            cluster_name: config.cluster_name.clone(),
            replica_count: replica_count.unwrap_or(config.replica_count),
            nodes: nodes.collect(),
            ..ClusterLayout::default()
        }
    }

    /// Returns the storage nodes other than those that are `leaving` or evacuated.
    pub(crate) fn storage_nodes(&self, leaving: &BTreeSet<NodeId>) -> ZonesByNode {
        let is_left_out = |id| leaving.contains(id) || self.healing.evacuated_nodes.contains(id);
        let nodes = self.nodes.iter().filter(|(id, node)| node.role == Role::Storage && !is_left_out(*id));
        nodes.map(|(&id, node)| (id, node.zone.clone())).collect()
    }

    /// Returns whether most of `voters` are in one zone.
    pub(crate) fn has_zone_majority(&self, voters: &BTreeSet<NodeId>) -> bool {
        let zones = Vec::from_iter(voters.iter().filter_map(|node| self.nodes.get(node)?.zone.as_deref()));
        zones.iter().any(|zone| zones.iter().filter(|&other| other == zone).count() * 2 > voters.len())
    }

    /// Returns whether `node` has moved away from `address`. A configuration that still has it is outdated.
    pub fn is_former_address(&self, node: NodeId, address: &str) -> bool {
        self.former_addresses.get(&node).is_some_and(|former| former.iter().any(|former| former == address))
    }

    /// Returns whether `node` is retired, or will be when the change in progress completes.
    pub(crate) fn is_leaving_or_removed(&self, node: NodeId) -> bool {
        self.removed_nodes.contains(&node)
            || self.active_change.as_ref().is_some_and(|change| change.leaving_nodes.contains(&node))
    }

    /// Records that the change in progress is complete.
    pub(crate) fn complete_change(&mut self) {
        let Some(ActiveChange { joining_nodes, leaving_nodes, .. }) = self.active_change.take() else {
            return;
        };
        self.nodes.retain(|node, _| !leaving_nodes.contains(node));
        self.added_nodes.extend(joining_nodes);
        self.forget_absent_nodes();
        self.removed_nodes.extend(leaving_nodes);

        for record in self.healing.rejoins.values_mut() {
            record.is_requested = false;
        }
    }

    fn forget_absent_nodes(&mut self) {
        self.added_nodes.retain(|node| self.nodes.contains_key(node));
        self.former_addresses.0.retain(|node, _| self.nodes.contains_key(node));
        self.healing.rejoins.retain(|node, _| self.nodes.contains_key(node));
        self.healing.evacuated_nodes.retain(|node| self.nodes.contains_key(node));
        self.healing.aborted_evacuations.retain(|node| self.nodes.contains_key(node));
    }

    /// Replaces the `outgoing` nodes with `new_node_id`, both in the list of nodes and in the preferred
    /// leaders.
    pub(crate) fn replace_nodes(
        &mut self,
        outgoing: &BTreeSet<NodeId>,
        new_node_id: NodeId,
        node: LayoutNode,
    ) {
        self.nodes.retain(|id, _| !outgoing.contains(id));
        self.nodes.insert(new_node_id, node);
        self.forget_absent_nodes();
        self.removed_nodes.extend(outgoing);
        for leader in self.preferred_leaders.iter_mut().filter(|leader| outgoing.contains(leader)) {
            *leader = new_node_id;
        }
    }

    /// Returns whether `request` has been carried out. Always `false` for the changes that are planned
    /// again on every request.
    pub(crate) fn has_completed(&self, request: &ClusterChange) -> bool {
        match request {
            ClusterChange::Add { nodes, replica_count } => {
                let is_added = |(id, peer): (&NodeId, &String)| {
                    self.added_nodes.contains(id)
                        && self.nodes.get(id).is_some_and(|node| node.peer_address == *peer)
                };
                !nodes.is_empty()
                    && nodes.iter().all(is_added)
                    && replica_count.is_none_or(|replicas| replicas == self.replica_count)
            }
            ClusterChange::Remove { node } => self.removed_nodes.contains(node),
            ClusterChange::Substitute { old, new, .. } => {
                self.removed_nodes.contains(old) && self.added_nodes.contains(new)
            }
            ClusterChange::Rebalance { .. }
            | ClusterChange::Abort
            | ClusterChange::SetAddress { .. }
            | ClusterChange::Rejoin { .. }
            | ClusterChange::Heal { .. } => false,
        }
    }

    /// Returns whether the change in progress carries out `request`.
    pub(crate) fn is_in_progress(&self, request: &ClusterChange) -> bool {
        self.active_change.as_ref().is_some_and(|change| match request {
            ClusterChange::Remove { node } => change.leaving_nodes.contains(node),
            ClusterChange::Substitute { old, new, .. } => {
                change.leaving_nodes.contains(old)
                    && change.joining_nodes.contains(new)
                    && !change.leaving_nodes.contains(new)
            }
            ClusterChange::Rejoin { node } => self.healing.rejoin(*node).is_requested,
            ClusterChange::Heal { cure: Cure::Rejoin, node } => self.healing.rejoin(*node).is_retiring,
            _ => change.requested_change() == *request,
        })
    }
}

/// Returns the `configured_nodes` nodes that were given no replica when the cluster was bootstrapped. The
/// initial placement depends on the node ids, so a replacement node is counted under the id of the original
/// node that it replaced.
fn initially_empty_nodes(
    configured_nodes: &ZonesByNode,
    replica_count: u16,
    shard_count: u16,
    history: &ReplacementHistory,
) -> BTreeSet<NodeId> {
    let original_id_of = |node: NodeId| {
        let mut retired = history.retired_nodes().iter().copied();
        retired
            .find(|&old| !history.is_replacement(old) && history.is_same_lineage(old, node))
            .unwrap_or(node)
    };
    let original_nodes: ZonesByNode =
        configured_nodes.iter().map(|(&node, zone)| (original_id_of(node), zone.clone())).collect();
    if original_nodes.len() < usize::from(replica_count) {
        return BTreeSet::new();
    }
    let initial_placement = placement::plan_initial(&original_nodes, replica_count, shard_count);
    let has_no_replica =
        |node: &NodeId| initial_placement.iter().all(|shard| !shard.voters.contains(&original_id_of(*node)));
    configured_nodes.keys().copied().filter(has_no_replica).collect()
}

impl ActiveChange {
    /// The stored form of [`ClusterChange::Abort`]. No operator can request an addition of no nodes.
    pub(crate) const STORED_ABORT: ClusterChange =
        ClusterChange::Add { nodes: BTreeMap::new(), replica_count: None };

    pub fn requested_change(&self) -> ClusterChange {
        if self.request == Self::STORED_ABORT { ClusterChange::Abort } else { self.request.clone() }
    }

    /// Returns whether a shard is to have a replica on `node`.
    pub(crate) fn has_target(&self, node: NodeId) -> bool {
        self.moves.iter().any(|planned| planned.target_voters.contains(&node))
    }

    /// Returns the node that is being healed or is rejoining, if that is the purpose of this change.
    pub(crate) fn healed_node(&self) -> Option<NodeId> {
        match self.request {
            ClusterChange::Rejoin { node } | ClusterChange::Heal { node, .. } => Some(node),
            _ => None,
        }
    }

    /// Returns whether the cluster has chosen by itself where the replicas go.
    pub(crate) fn is_evacuation_or_readmission(&self) -> bool {
        matches!(self.request, ClusterChange::Heal { cure: Cure::Evacuate | Cure::Readmit, .. })
    }

    /// Returns the error message for an operator who requests another change or a node replacement while this
    /// change is in progress.
    pub(crate) fn conflict_reason(&self) -> String {
        let request = self.requested_change();
        if matches!(request, ClusterChange::Heal { .. }) {
            return format!("the cluster is healing itself, by {request}; retry when that is complete");
        }

        let can_abort = request != ClusterChange::Abort && self.healed_node().is_none();
        let abort = if can_abort { ", or `flashsale cluster abort` to end it" } else { "" };
        format!(
            "another change is in progress: run `{request}` to wait for it{abort}; if it waits for a node that is \
             permanently lost, continue with a spare: `flashsale cluster replace --old LOST --new ID --peer HOST:PORT`"
        )
    }
}

/// Formats the change as the CLI command that requests it, if there is one.
impl fmt::Display for ClusterChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let replicas = match self {
            ClusterChange::Add { nodes, replica_count } => {
                f.write_str("flashsale cluster add-node")?;
                nodes.iter().try_for_each(|(node, peer)| write!(f, " {node}={peer}"))?;
                replica_count
            }
            ClusterChange::Remove { node } => return write!(f, "flashsale cluster remove-node {node}"),
            ClusterChange::Rejoin { node } => return write!(f, "flashsale cluster rejoin {node}"),
            ClusterChange::Heal { cure: Cure::Rejoin, node } => {
                return write!(f, "the rejoin of node {node}");
            }
            ClusterChange::Heal { cure: Cure::Evacuate, node } => {
                return write!(f, "the evacuation of node {node}");
            }
            ClusterChange::Heal { cure: Cure::Readmit, node } => {
                return write!(f, "the readmission of node {node}");
            }
            ClusterChange::Abort => return f.write_str("flashsale cluster abort"),
            ClusterChange::SetAddress { node, address } => {
                return write!(f, "flashsale cluster set-address {node}={address}");
            }
            ClusterChange::Substitute { old, new, address } => {
                return write!(f, "flashsale cluster replace --old {old} --new {new} --peer {address}");
            }
            ClusterChange::Rebalance { replica_count } => {
                f.write_str("flashsale cluster rebalance")?;
                replica_count
            }
        };
        replicas.map_or(Ok(()), |replicas| write!(f, " --replicas {replicas}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn initially_empty_node_is_recognized_after_a_replacement() {
        let find_empty_nodes = |nodes: [NodeId; 4], history: &ReplacementHistory| {
            Vec::from_iter(initially_empty_nodes(
                &nodes.into_iter().map(|node| (node, None)).collect(),
                3,
                1,
                history,
            ))
        };
        assert_eq!(find_empty_nodes([1, 2, 3, 4], &ReplacementHistory::default()), [4]);
        let history =
            ReplacementHistory::from_pair(3, 5).merge(&ReplacementHistory::from_retired([3].into()));
        assert_eq!(find_empty_nodes([1, 2, 4, 5], &history), [4]);
    }
}
