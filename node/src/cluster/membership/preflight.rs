//! Collects the members' status before node `new` replaces node `old`, and decides which shards can proceed.
//!
//! The nodes to remove are called outgoing. They are `old` and, if `old` was itself still replacing another
//! node, that node too.

use std::collections::{BTreeMap, BTreeSet};

use raft::members::Members;
use raft::peer::Error;
use raft::replacement_history::ReplacementHistory;
use raft::types::NodeId;
use tokio::time::Instant;

use crate::base::peer_call::{ANY_SHARD, Call};
use crate::cluster::membership::change_refusal::ChangeRefusal;
use crate::cluster::membership::coordinator::MembershipCoordinator;
use crate::cluster::membership::layout::ClusterLayout;
use crate::cluster::membership::status::{NodeStatusCall, PeerStatus, STATUS_TIMEOUT, StatusRequest};

/// The state of the cluster before a step of a node replacement, merged from the responses of its members.
#[derive(Debug, Default)]
pub(crate) struct ReplacementPreflight {
    /// Newest reported membership of each shard.
    pub(crate) shard_memberships: Vec<Members>,
    /// Union of the replacement histories of all responding nodes.
    pub(crate) replacements: ReplacementHistory,
    /// Response or error from each queried node.
    responses: BTreeMap<NodeId, Result<MemberView, Error>>,
}

/// The parts of a node's status that are not merged with those of other nodes.
#[derive(Debug)]
struct MemberView {
    connected_nodes: BTreeSet<NodeId>,
    replacements: ReplacementHistory,
}

impl MembershipCoordinator {
    /// Requests the status of every voter except `new` and the nodes that `new` replaces.
    pub(crate) async fn run_replacement_preflight(&self, old: NodeId, new: NodeId) -> ReplacementPreflight {
        let replacements = self.peer_registry.replacements();
        let mut skipped = replacements.nodes_to_remove(old, new).unwrap_or_default();
        skipped.extend([old, new]);
        let shard_memberships = self.known_shard_memberships();
        let mut preflight =
            ReplacementPreflight { shard_memberships, replacements, responses: BTreeMap::new() };
        let deadline = Instant::now() + STATUS_TIMEOUT;
        // Responses may reveal more voters, so repeat until all are queried.
        loop {
            let nodes = preflight.voters().into_iter().chain([self.config.node]);
            let pending: BTreeSet<NodeId> = nodes
                .filter(|node| !skipped.contains(node) && !preflight.responses.contains_key(node))
                .collect();
            if pending.is_empty() {
                return preflight;
            }
            let requests = pending
                .into_iter()
                .map(|node| async move { (node, self.fetch_status(node, deadline).await) });
            for (node, status) in futures_util::future::join_all(requests).await {
                preflight.record(node, status);
            }
        }
    }

    async fn fetch_status(&self, node: NodeId, deadline: Instant) -> Result<PeerStatus, Error> {
        let request = StatusRequest { include_hash_secrets: false };
        if node == self.config.node {
            return Ok(self.cluster_view.local_status(request).await);
        }
        NodeStatusCall::send(&self.peers, node, ANY_SHARD, &request, deadline).await
    }
}

impl ReplacementPreflight {
    fn record(&mut self, node: NodeId, status: Result<PeerStatus, Error>) {
        let response =
            status.map(|PeerStatus { connected_peers: connected_nodes, replacements, shards, .. }| {
                for (members, reported) in self.shard_memberships.iter_mut().zip(shards) {
                    *members = std::mem::take(members).newer(reported.members.unwrap_or_default());
                }
                self.replacements = std::mem::take(&mut self.replacements).merge(&replacements);
                MemberView { connected_nodes, replacements }
            });
        self.responses.insert(node, response);
    }

    /// Returns the nodes that vote in at least one shard.
    pub(crate) fn voters(&self) -> BTreeSet<NodeId> {
        self.shard_memberships.iter().flat_map(Members::all_voters).collect()
    }

    /// Returns the nodes to remove when `new` replaces `old`.
    ///
    /// # Errors
    /// Fails if another replacement must finish first. Unless this replacement has already started, it also
    /// fails if `old` is not a member or `new` is already a member.
    pub(crate) fn outgoing_nodes(&self, old: NodeId, new: NodeId) -> Result<BTreeSet<NodeId>, ChangeRefusal> {
        let outgoing =
            self.replacements.nodes_to_remove(old, new).map_err(ChangeRefusal::ConflictingReplacement)?;
        if self.replacements.is_same_lineage(old, new) {
            return Ok(outgoing);
        }
        let voters = self.voters();
        let is_joining =
            self.replacements.is_replacement(old) && !self.replacements.retired_nodes().contains(&old);
        if !voters.contains(&old) && !is_joining {
            return Err(ChangeRefusal::NothingToReplace { old, new });
        }
        if voters.contains(&new) {
            return Err(ChangeRefusal::AlreadyMember { node: new });
        }
        Ok(outgoing)
    }

    /// Refuses a replacement if a cluster change (adding, removing or rebalancing nodes) is in progress, if
    /// `new` is already a member, or if `old` has the only replica of a shard.
    pub(crate) fn check_layout(
        &self,
        layout: Option<&ClusterLayout>,
        old: NodeId,
        new: NodeId,
    ) -> Result<(), ChangeRefusal> {
        if let Some(change) = layout.and_then(|layout| layout.active_change.as_ref()) {
            return Err(ChangeRefusal::ChangeInProgress { reason: change.conflict_reason() });
        }
        if !self.replacements.is_same_lineage(old, new)
            && layout.is_some_and(|layout| layout.nodes.contains_key(&new))
        {
            return Err(ChangeRefusal::AlreadyMember { node: new });
        }
        match self.shard_memberships.iter().position(|members| members.all_voters() == BTreeSet::from([old]))
        {
            Some(shard) => Err(ChangeRefusal::OnlyReplica { old, shard }),
            None => Ok(()),
        }
    }

    /// Returns whether the replacement is complete in every shard.
    pub(crate) fn is_complete(&self, outgoing: &BTreeSet<NodeId>, new: NodeId) -> bool {
        self.shard_memberships.iter().all(|members| is_complete(members, outgoing, new))
    }

    /// Returns the reason each shard must wait, in shard order, or `None` where it can proceed.
    ///
    /// A shard proceeds only if a quorum responds without counting the outgoing nodes or `new`. A shard that
    /// is already in joint consensus is always allowed to finish.
    pub(crate) fn wait_reasons(&self, outgoing: &BTreeSet<NodeId>, new: NodeId) -> Vec<Option<String>> {
        let wait_reason = |members: &Members| {
            if members.is_joint() || is_complete(members, outgoing, new) {
                return None;
            }
            let voters = members.all_voters();
            let removed = voters.intersection(outgoing).next();
            let mut remaining = voters.iter().filter(|node| !outgoing.contains(node) && **node != new);
            let responding =
                remaining.clone().copied().filter(|node| matches!(self.responses.get(node), Some(Ok(_))));
            if members.is_quorum(&responding.collect()) {
                return None;
            }
            remaining.find_map(|node| {
                let reason = match self.responses.get(node) {
                    Some(Ok(_)) => return None,
                    Some(Err(error)) => error.to_string(),
                    None => "not queried".to_owned(),
                };
                let removed_suffix = removed.map_or_else(String::new, |removed| format!(" and node {removed}"));
                Some(format!(
                    "node {node} is not responding ({reason}): there is no quorum without it{removed_suffix}; bring \
                     it back first"
                ))
            })
        };
        self.shard_memberships.iter().map(wait_reason).collect()
    }

    /// If every unfinished shard must wait, returns the first such shard's reason. Otherwise returns `None`.
    pub(crate) fn wait_reason_if_all_blocked(
        &self,
        outgoing: &BTreeSet<NodeId>,
        new: NodeId,
    ) -> Option<String> {
        let reasons_by_shard = self.wait_reasons(outgoing, new);
        let mut unfinished = self
            .shard_memberships
            .iter()
            .zip(&reasons_by_shard)
            .filter(|(members, _)| !is_complete(members, outgoing, new));
        let all_blocked = unfinished.clone().all(|(_, blocker)| blocker.is_some());
        unfinished.next().and_then(|(_, blocker)| blocker.clone()).filter(|_| all_blocked)
    }

    /// Returns the nodes that report a connection to `new`.
    pub(crate) fn nodes_connected_to(&self, new: NodeId) -> BTreeSet<NodeId> {
        let responses =
            self.responses.iter().filter_map(|(&node, response)| Some((node, response.as_ref().ok()?)));
        responses
            .filter(|(_, response)| response.connected_nodes.contains(&new))
            .map(|(node, _)| node)
            .collect()
    }

    /// Returns, in id order, the responding nodes that lack part of `history`, excluding `outgoing` nodes.
    pub(crate) fn outdated_nodes(
        &self,
        history: &ReplacementHistory,
        outgoing: &BTreeSet<NodeId>,
    ) -> Vec<NodeId> {
        let responses = self.responses.iter().filter(|(node, _)| !outgoing.contains(node));
        let outdated = responses.filter(|(_, response)| {
            response.as_ref().is_ok_and(|response| !response.replacements.is_superset(history))
        });
        outdated.map(|(&node, _)| node).collect()
    }
}

/// Returns whether a Raft group includes `new` or an `outgoing` node. Also returns `true` if no membership
/// from the group's log is known, because the group might include them.
pub(crate) fn is_involved(members: &Members, outgoing: &BTreeSet<NodeId>, new: NodeId) -> bool {
    members.log_index.is_none() || members.nodes().any(|node| node == new || outgoing.contains(&node))
}

/// Returns whether the replacement has nothing left to do in a Raft group. Either the group is not involved,
/// or `new` is a voter, all `outgoing` nodes are removed and joint consensus has ended.
fn is_complete(members: &Members, outgoing: &BTreeSet<NodeId>, new: NodeId) -> bool {
    !is_involved(members, outgoing, new)
        || !members.is_joint()
            && members.is_voter(new)
            && !members.nodes().any(|node| outgoing.contains(&node))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::membership::replica_change::tests::members;
    use crate::cluster::membership::status::PeerShardStatus;

    /// Builds a preflight in which the `up` nodes responded and the `down` nodes did not.
    fn preflight(
        shard_memberships: Vec<Members>,
        replacements: ReplacementHistory,
        up: &[NodeId],
        down: &[NodeId],
    ) -> ReplacementPreflight {
        let mut preflight = ReplacementPreflight {
            shard_memberships,
            replacements: replacements.clone(),
            responses: BTreeMap::new(),
        };
        for &node in up {
            preflight.record(node, Ok(peer_status(node, replacements.clone(), Vec::new())));
        }
        for &node in down {
            preflight.record(node, Err(Error::Unreachable { node, reason: "connection refused".into() }));
        }
        preflight
    }

    fn peer_status(
        node: NodeId,
        replacements: ReplacementHistory,
        shards: Vec<PeerShardStatus>,
    ) -> PeerStatus {
        PeerStatus { node, http_address: String::new(), connected_peers: [5].into(), replacements, shards }
    }

    /// Node 4 has replaced node 3 in the first shard and is still a learner in the second.
    fn half_replaced_shards() -> Vec<Members> {
        vec![members(&[&[1, 2, 4]], &[]), members(&[&[1, 2, 3]], &[4])]
    }

    #[test]
    fn replacing_an_unfinished_replacement_also_removes_the_original_node() {
        let preflight = preflight(half_replaced_shards(), ReplacementHistory::from_pair(3, 4), &[1, 2], &[]);
        let outgoing = preflight.outgoing_nodes(4, 5).expect("valid replacement");
        assert_eq!(outgoing, [3, 4].into());
        assert_eq!(preflight.wait_reasons(&outgoing, 5), [None, None], "neither outgoing node is needed");
        assert!(!preflight.is_complete(&outgoing, 5));
        let reason = preflight.outgoing_nodes(3, 5).expect_err("refused").to_string();
        assert!(reason.contains("node 4 is still replacing node 3"), "{reason}");
    }

    #[test]
    fn quorum_is_checked_separately_for_each_shard() {
        // Node 2 is lost while node 4 is replacing node 3.
        let mut preflight =
            preflight(half_replaced_shards(), ReplacementHistory::from_pair(3, 4), &[1, 4], &[2, 3]);
        let outgoing = preflight.outgoing_nodes(2, 6).expect("independent replacement");
        let reasons_by_shard = preflight.wait_reasons(&outgoing, 6);
        assert_eq!(reasons_by_shard[0], None, "nodes 1 and 4 are up");
        let reason = reasons_by_shard[1].as_deref().expect("node 3 is down");
        assert!(reason.starts_with("node 3 is not responding") && reason.contains("and node 2"), "{reason}");
        assert_eq!(preflight.wait_reason_if_all_blocked(&outgoing, 6), None, "one shard can proceed");
        preflight.shard_memberships.reverse();
        assert_eq!(preflight.wait_reason_if_all_blocked(&outgoing, 6), None, "the last shard can proceed");
        let outgoing = preflight.outgoing_nodes(3, 4).expect("in progress");
        let reason =
            preflight.wait_reason_if_all_blocked(&outgoing, 4).expect("all unfinished shards are blocked");
        assert!(reason.starts_with("node 2 is not responding"), "{reason}");
    }

    #[test]
    fn replacement_ignores_shards_without_old_or_new_node() {
        let shards = vec![members(&[&[1, 2, 4]], &[]), members(&[&[5, 6, 7]], &[])];
        let preflight = preflight(shards, ReplacementHistory::from_pair(3, 4), &[1, 2], &[5, 6]);
        assert!(preflight.is_complete(&[3].into(), 4));
        assert_eq!(preflight.wait_reasons(&[3].into(), 4), [None, None]);
    }

    #[test]
    fn joint_configuration_is_never_blocked() {
        let shards = vec![members(&[&[1, 2, 3], &[1, 2, 4]], &[]), members(&[&[1, 2, 3]], &[])];
        let preflight = preflight(shards, ReplacementHistory::from_pair(3, 4), &[1], &[2]);
        let reasons_by_shard = preflight.wait_reasons(&[3].into(), 4);
        assert!(reasons_by_shard[0].is_none() && reasons_by_shard[1].is_some(), "{reasons_by_shard:?}");
    }

    #[test]
    fn invalid_unrecorded_replacement_is_refused() {
        let shards = vec![members(&[&[1, 2, 3]], &[])];
        let preflight = preflight(shards, ReplacementHistory::default(), &[1, 2, 3], &[]);
        let reason = preflight.outgoing_nodes(9, 3).expect_err("refused").to_string();
        assert!(reason.contains("node 9 is not a member") && reason.contains("`--old`"), "{reason}");
        assert!(
            preflight
                .outgoing_nodes(4, 3)
                .expect_err("refused")
                .to_string()
                .contains("node 4 is not a member"),
            "old and new are swapped"
        );
        assert!(
            preflight
                .outgoing_nodes(2, 3)
                .expect_err("refused")
                .to_string()
                .contains("node 3 is already a member")
        );
        assert_eq!(preflight.outgoing_nodes(2, 4), Ok([2].into()));
    }

    #[test]
    fn replacement_recorded_by_any_member_is_recognized() {
        let shards = vec![members(&[&[1, 2, 4]], &[])];
        let mut preflight = preflight(shards, ReplacementHistory::default(), &[1], &[]);
        assert!(preflight.outgoing_nodes(3, 4).is_err(), "node 4 may have replaced a different node");
        preflight.record(2, Ok(peer_status(2, ReplacementHistory::from_pair(3, 4), Vec::new())));
        let outgoing = preflight.outgoing_nodes(3, 4).expect("node 2 recorded the replacement");
        assert!(preflight.is_complete(&outgoing, 4));
        assert_eq!(preflight.outdated_nodes(&ReplacementHistory::from_pair(3, 4), &outgoing), [1]);
        assert_eq!(preflight.outdated_nodes(&ReplacementHistory::from_pair(3, 4), &[1].into()), [0; 0]);
    }

    #[test]
    fn merges_newest_membership_and_reported_connections() {
        let mut preflight =
            preflight(vec![members(&[&[1, 2, 3]], &[])], ReplacementHistory::default(), &[1], &[2]);
        let newer = Members { log_index: Some(8), ..members(&[&[1, 2, 4]], &[]) };
        let shards = vec![PeerShardStatus { members: Some(newer.clone()), hash_secret: None }];
        preflight.record(4, Ok(peer_status(4, ReplacementHistory::default(), shards)));
        assert_eq!(preflight.shard_memberships, [newer]);
        assert_eq!(preflight.nodes_connected_to(5), [1, 4].into());
        assert_eq!(preflight.nodes_connected_to(6), [].into());
    }

    #[test]
    fn replacement_among_five_voters_needs_three_others_to_respond() {
        let wait_reason = |up: &[NodeId], down: &[NodeId]| {
            preflight(vec![members(&[&[1, 2, 3, 4, 5]], &[])], ReplacementHistory::default(), up, down)
                .wait_reason_if_all_blocked(&[5].into(), 6)
        };
        assert_eq!(wait_reason(&[1, 2, 3], &[4]), None);
        assert!(wait_reason(&[1, 2, 5], &[3, 4]).is_some());
    }
}
