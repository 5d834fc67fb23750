//! Replaces one member of a shard's Raft group, one step at a time, on the shard's leader.
//!
//! The new node is added as a learner and catches up with the log. It copies the shard's event files and
//! archived orders, and then replaces the old voter through joint consensus. Any leader can resume the
//! replacement, because each step depends only on the request and the membership in the Raft log.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
use openraft::{BasicNode, ChangeMembers};
use raft::members::Members;
use raft::types::NodeId;

use crate::cluster::failover::leadership;
use crate::cluster::membership::change_step::{
    ChangeStep, LeaderView, PROMOTION_LAG_MAX, check_node_has_files,
};
use crate::cluster::membership::coordinator::MembershipCoordinator;
use crate::cluster::membership::status;
use crate::replica::Replica;

/// The state that the new node already has for a shard before it joins the shard's Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct NewNodeState {
    /// Whether the new node's own log lists it as a voter.
    pub(crate) is_voter: bool,
    /// The random secret that the shard got at initialization. It differs between clusters. `None` if the
    /// node's replica is not initialized.
    pub(crate) secret: Option<[u8; 16]>,
}

/// Request to take the next replacement step in one shard.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct MembershipChangeRequest {
    /// Nodes to remove. One of them is a voter until the new node is promoted.
    pub(crate) outgoing_nodes: BTreeSet<NodeId>,
    pub(crate) new_node_id: NodeId,
    /// Peer address of the new node.
    pub(crate) new_node_address: String,
    /// Nodes that report a connection to the new node. The new node stays a learner until these nodes include
    /// a quorum of the remaining voters.
    pub(crate) connected_to_new: BTreeSet<NodeId>,
    /// The state that the new node already has, or `None` if it was not queried. The new node is not added
    /// while this is `None`.
    pub(crate) new_node_state: Option<NewNodeState>,
}

/// Progress, in one shard, of replacing a node or of moving a replica to another node.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ReplicaChangeStage {
    /// The new node has replaced the old one.
    Done,
    /// The new node is being added as a learner.
    Adding,
    /// The new node lags by this many log entries. The count is `None` until it has acknowledged an entry.
    CatchingUp(Option<u64>),
    /// The old node is the leader and is transferring leadership.
    TransferringLeadership,
    /// A membership change is being committed.
    Swapping,
    /// The replacement is blocked for the given reason.
    Waiting(String),
    /// The replacement is impossible for the given reason.
    Refused(String),
}

/// Takes the next step of `request` if possible and returns the resulting stage.
pub(crate) async fn take_replacement_step(
    replica: &Replica,
    coordinator: &MembershipCoordinator,
    request: &MembershipChangeRequest,
) -> ReplicaChangeStage {
    let MembershipCoordinator { peers, archive, .. } = coordinator;
    let view = match LeaderView::from_replica(replica, peers) {
        Ok(view) => view,
        Err(stage) => return stage,
    };
    let LeaderView { leader, members, connected, .. } = &view;

    let new = request.new_node_id;
    if !members.contains(new)
        && let Some(stage) =
            check_new_node_state(new, request.new_node_state, status::read_hash_secret(replica).await)
    {
        return stage;
    }

    let next_step =
        next_step(members, request, *leader, leadership::follower_lag(&replica.raft, new), connected);
    // The new node may connect to a leader that it replaces only after it has been added.
    if matches!(next_step, ChangeStep::Change(ChangeMembers::AddNodes(_), ..))
        && (connected.contains(&new) || !request.outgoing_nodes.contains(leader))
        && let Err(stage) = coordinator.check_version(new).await
    {
        return stage;
    }
    if next_step.needs_files_copied(members)
        && let Err(stage) = check_node_has_files(replica, peers, archive, new).await
    {
        return stage;
    }

    // A delayed request must not bring the new node back into a shard that an abort has finished with.
    if matches!(next_step, ChangeStep::Change(..)) && coordinator.is_replacement_aborted(new).await {
        return ReplicaChangeStage::Refused("the replacement was aborted".to_owned());
    }

    let leader_candidates = Vec::from_iter(&(&members.all_voters() - &request.outgoing_nodes) & connected);
    view.take_step(replica, next_step, leader_candidates).await
}

/// Checks that the new node has no data from another cluster, by comparing its shard secret with this
/// cluster's `leader_secret`. Returns the stage to report if the check does not pass. Data from this cluster
/// is allowed: an earlier leader may have added the node and sent it data, and then lost that membership
/// entry in a leader change.
pub(crate) fn check_new_node_state(
    new: NodeId,
    new_node_state: Option<NewNodeState>,
    leader_secret: Option<[u8; 16]>,
) -> Option<ReplicaChangeStage> {
    let Some(new_node_state) = new_node_state else {
        return Some(ReplicaChangeStage::Waiting(format!("the state of node {new} was not queried")));
    };
    let refuse_foreign = || {
        ReplicaChangeStage::Refused(format!(
            "node {new} already has data from a different history: start it with an empty directory and an \
             unused id"
        ))
    };
    match (new_node_state.secret, leader_secret) {
        _ if new_node_state.is_voter => Some(refuse_foreign()),
        (Some(theirs), Some(ours)) if theirs != ours => Some(refuse_foreign()),
        (Some(_), None) => Some(ReplicaChangeStage::Waiting(format!(
            "node {new} has state for this shard, but the leader has none yet"
        ))),
        _ => None,
    }
}

/// Computes the next step for a group led by `leader`. `lag` is the new node's lag in entries, if known.
fn next_step(
    members: &Members,
    request: &MembershipChangeRequest,
    leader: NodeId,
    lag: Option<u64>,
    connected_to_leader: &BTreeSet<NodeId>,
) -> ChangeStep {
    let MembershipChangeRequest { outgoing_nodes, new_node_id, new_node_address, connected_to_new, .. } =
        request;
    let new = *new_node_id;
    let refuse = |reason| ChangeStep::Report(ReplicaChangeStage::Refused(reason));
    let wait = |reason| ChangeStep::Report(ReplicaChangeStage::Waiting(reason));

    if members.is_joint() {
        return ChangeStep::Change(
            ChangeMembers::ReplaceAllVoters(members.target_voters()),
            false,
            ReplicaChangeStage::Swapping,
        );
    }

    let voters = members.all_voters();
    let mut outgoing_voters = voters.intersection(outgoing_nodes);
    // Remove outgoing non-voters: learners that were lost before promotion, and voters that were replaced.
    let non_voters: BTreeSet<NodeId> =
        members.nodes().filter(|node| outgoing_nodes.contains(node) && !voters.contains(node)).collect();
    let remove_non_voters =
        |stage| ChangeStep::Change(ChangeMembers::RemoveNodes(non_voters.clone()), false, stage);

    let old = match (outgoing_voters.next(), voters.contains(&new)) {
        (None, true) if non_voters.is_empty() => return ChangeStep::Report(ReplicaChangeStage::Done),
        (None, true) => return remove_non_voters(ReplicaChangeStage::Done),
        (None, false) => {
            return refuse(format!("neither node {new} nor any of {outgoing_nodes:?} is a member"));
        }
        (Some(_), true) => {
            return refuse(format!("node {new} is already a member: the new node needs an unused id"));
        }
        (Some(&old), false) => old,
    };

    if let Some(second) = outgoing_voters.next() {
        return refuse(format!(
            "nodes {old} and {second} are both voters, but one was meant to replace the other"
        ));
    }
    if !non_voters.is_empty() {
        return remove_non_voters(ReplicaChangeStage::Adding);
    }

    let new_node = || BTreeMap::from([(new, BasicNode::new(new_node_address))]);
    match members.addresses.get(&new) {
        None => {
            return ChangeStep::Change(ChangeMembers::AddNodes(new_node()), true, ReplicaChangeStage::Adding);
        }
        Some(logged_address) if logged_address != new_node_address => {
            return ChangeStep::Change(ChangeMembers::SetNodes(new_node()), true, ReplicaChangeStage::Adding);
        }
        Some(_) => {}
    }

    if lag.is_none_or(|lag| lag > PROMOTION_LAG_MAX) {
        return ChangeStep::Report(ReplicaChangeStage::CatchingUp(lag));
    }

    let mut target_voters = voters;
    target_voters.remove(&old);
    // Wait until a quorum of the remaining voters is connected to both the new node and the leader. Do not
    // require all of them, because a shard with five or seven voters may have lost several.
    if !members.is_quorum(&(&(&target_voters & connected_to_new) & connected_to_leader)) {
        if let Some(missing) = target_voters.difference(connected_to_new).next() {
            return wait(format!("node {missing} cannot reach node {new} yet"));
        }
        if let Some(missing) = target_voters.difference(connected_to_leader).next() {
            return wait(format!("node {missing} is not connected to node {leader}"));
        }
    }

    if leader == old {
        return ChangeStep::TransferLeadership;
    }
    target_voters.insert(new);
    ChangeStep::Change(ChangeMembers::ReplaceAllVoters(target_voters), false, ReplicaChangeStage::Done)
}

#[cfg(test)]
pub(super) mod tests {
    use super::ChangeStep::{Change, Report};
    use super::ReplicaChangeStage::*;
    use super::*;

    const OLD: NodeId = 2;
    const NEW: NodeId = 4;

    pub(in crate::cluster::membership) fn members(voters: &[&[NodeId]], learners: &[NodeId]) -> Members {
        let voters: Vec<BTreeSet<NodeId>> = voters.iter().map(|set| set.iter().copied().collect()).collect();
        let nodes = voters.iter().flatten().chain(learners);
        let addresses = nodes.map(|&node| (node, address(node))).collect();
        Members { log_index: Some(7), voter_sets: voters, addresses }
    }

    fn address(node: NodeId) -> String {
        format!("node-{node}:9080")
    }

    fn request() -> MembershipChangeRequest {
        MembershipChangeRequest {
            outgoing_nodes: [OLD].into(),
            new_node_id: NEW,
            new_node_address: address(NEW),
            connected_to_new: [1, 2, 3].into(),
            new_node_state: None,
        }
    }

    /// Returns the next step when all nodes are connected and the new node has caught up.
    fn step_for(members: &Members) -> ChangeStep {
        next_step(members, &request(), 1, Some(0), &[1, 2, 3, 4].into())
    }

    #[test]
    fn each_membership_has_a_next_step() {
        let replace_voters = ChangeMembers::ReplaceAllVoters([1, 3, NEW].into());
        let node = BTreeMap::from([(NEW, BasicNode::new(address(NEW)))]);
        let steps = [
            (members(&[&[1, 2, 3]], &[]), Change(ChangeMembers::AddNodes(node), true, Adding)),
            (members(&[&[1, 2, 3]], &[NEW]), Change(replace_voters.clone(), false, Done)),
            (members(&[&[1, 2, 3], &[1, 3, NEW]], &[]), Change(replace_voters, false, Swapping)),
            (members(&[&[1, 3, NEW]], &[OLD]), Change(ChangeMembers::RemoveNodes([OLD].into()), false, Done)),
            (members(&[&[1, 3, NEW]], &[]), Report(Done)),
        ];
        for (members, expected) in steps {
            assert_eq!(step_for(&members), expected, "{members:?}");
        }
    }

    #[test]
    fn new_node_with_another_clusters_data_is_refused() {
        let check_prior_state =
            |prior_state, leader_secret| check_new_node_state(NEW, prior_state, leader_secret);
        let prior = |is_voter, secret| Some(NewNodeState { is_voter, secret });
        let (ours, theirs) = (Some([1; 16]), Some([2; 16]));
        assert_eq!(check_prior_state(prior(false, None), ours), None, "empty node");
        assert_eq!(check_prior_state(prior(false, ours), ours), None, "same history");
        for prior_state in [prior(true, None), prior(false, theirs)] {
            assert!(matches!(check_prior_state(prior_state, ours), Some(Refused(_))), "{prior_state:?}");
        }
        for (prior_state, leader_secret) in [(None, ours), (prior(false, theirs), None)] {
            assert!(
                matches!(check_prior_state(prior_state, leader_secret), Some(Waiting(_))),
                "{prior_state:?}"
            );
        }
    }

    #[test]
    fn promotion_waits_until_safe() {
        let (with_learner, all_nodes) = (members(&[&[1, 2, 3]], &[NEW]), BTreeSet::from([1, 2, 3, 4]));
        let lagging_step = next_step(&with_learner, &request(), 1, Some(PROMOTION_LAG_MAX + 1), &all_nodes);
        assert_eq!(lagging_step, Report(CatchingUp(Some(PROMOTION_LAG_MAX + 1))));
        assert!(matches!(next_step(&with_learner, &request(), 1, None, &all_nodes), Report(CatchingUp(_))));
        // The remaining voters must reach the new node; the old node need not.
        let node_3_unconnected = MembershipChangeRequest { connected_to_new: [1, 2].into(), ..request() };
        let Report(Waiting(reason)) = next_step(&with_learner, &node_3_unconnected, 1, Some(0), &all_nodes)
        else {
            panic!("node 3 cannot reach the new node");
        };
        assert!(reason.contains("node 3 cannot reach node 4"), "{reason}");
        let old_node_unconnected = MembershipChangeRequest { connected_to_new: [1, 3].into(), ..request() };
        assert!(matches!(
            next_step(&with_learner, &old_node_unconnected, 1, Some(0), &all_nodes),
            Change(..)
        ));
        let Report(Waiting(reason)) = next_step(&with_learner, &request(), 1, Some(0), &[1, 2, 4].into())
        else {
            panic!("node 3 is disconnected");
        };
        assert!(reason.contains("node 3"), "{reason}");
        // The old node may be down, which is the usual reason to replace it.
        assert!(matches!(next_step(&with_learner, &request(), 1, Some(0), &[1, 3, 4].into()), Change(..)));
        assert_eq!(
            next_step(&with_learner, &request(), OLD, Some(0), &all_nodes),
            ChangeStep::TransferLeadership
        );
    }

    #[test]
    fn refuses_invalid_requests_and_updates_changed_address() {
        let refusal_reason = |members: &Members| match step_for(members) {
            Report(Refused(reason)) => reason,
            other => panic!("{other:?}"),
        };
        assert!(
            refusal_reason(&members(&[&[1, 3, 5]], &[]))
                .contains("neither node 4 nor any of {2} is a member")
        );
        assert!(refusal_reason(&members(&[&[1, 2, NEW]], &[])).contains("node 4 is already a member"));
        let new_address_request =
            MembershipChangeRequest { new_node_address: "elsewhere:1".into(), ..request() };
        let step =
            next_step(&members(&[&[1, 2, 3]], &[NEW]), &new_address_request, 1, Some(0), &[1, 2, 3].into());
        assert!(matches!(step, Change(ChangeMembers::SetNodes(_), true, Adding)));
    }

    /// Node 5 failed permanently while it was replacing node 2. Some shards therefore have node 5 as a voter,
    /// and others still have node 2.
    #[test]
    fn new_node_replaces_whichever_outgoing_node_is_a_voter() {
        let request = MembershipChangeRequest { outgoing_nodes: [OLD, 5].into(), ..request() };
        let step_for = |members: &Members| next_step(members, &request, 1, Some(0), &[1, 3, 4].into());
        let replace_voters = Change(ChangeMembers::ReplaceAllVoters([1, 3, NEW].into()), false, Done);
        assert_eq!(step_for(&members(&[&[1, 3, 5]], &[NEW])), replace_voters);
        assert_eq!(step_for(&members(&[&[1, 2, 3]], &[NEW])), replace_voters);
        let remove_node_5 = |stage| Change(ChangeMembers::RemoveNodes([5].into()), false, stage);
        assert_eq!(
            step_for(&members(&[&[1, 2, 3]], &[5, NEW])),
            remove_node_5(Adding),
            "node 5 was a learner"
        );
        assert_eq!(step_for(&members(&[&[1, 3, NEW]], &[5])), remove_node_5(Done));
        assert_eq!(step_for(&members(&[&[1, 3, NEW]], &[])), Report(Done));
        let two_outgoing_voters_step = step_for(&members(&[&[1, 2, 5]], &[NEW]));
        assert!(
            matches!(two_outgoing_voters_step, Report(Refused(_))),
            "one node must not replace two voters: {two_outgoing_voters_step:?}"
        );
    }

    #[test]
    fn unrelated_learner_is_left_alone() {
        let step = next_step(&members(&[&[1, 2, 3]], &[6, NEW]), &request(), 1, Some(0), &[1, 2, 3].into());
        assert!(matches!(step, Change(ChangeMembers::ReplaceAllVoters(_), ..)), "{step:?}");
    }
}
