//! Replaces one member of a shard's Raft group, one step at a time, on the shard's leader.
//!
//! The new node is added as a learner, catches up and replaces the old voter through joint consensus. Each
//! step depends only on the logged membership and the request, so any leader can resume at any time.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{BasicNode, ChangeMembers, Precondition, ServerState};
use tracing::info;

use super::replica::Replica;
use super::{about, leadership};
use crate::members::Members;
use crate::peer::Peers;
use crate::types::{NodeId, Types};

/// Maximum lag, in entries, at which the new node is promoted to voter.
const BEHIND_MAX: u64 = 64;

/// The new node's state of a shard before it is added to the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Past {
    /// Whether its own log lists it as a voter.
    pub(crate) votes: bool,
    /// The secret that identifies its shard history, if the shard is initialized.
    pub(crate) origin: Option<[u8; 16]>,
}

/// Request to take the next replacement step in one shard.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct SwapRequest {
    /// Nodes to remove. One of them is a voter until the new node is promoted.
    pub(crate) going: BTreeSet<NodeId>,
    pub(crate) new: NodeId,
    /// Peer address of the new node.
    pub(crate) address: String,
    /// Nodes that report a connection to the new node. It stays a learner until these include a quorum of
    /// remaining voters.
    pub(crate) reaching: BTreeSet<NodeId>,
    /// The new node's existing state, if it was queried. Required to add it to the group.
    pub(crate) past: Option<Past>,
}

/// Progress of a replacement in one shard.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Stage {
    /// The new node has replaced the old one.
    Done,
    /// The new node is being added as a learner.
    Adding,
    /// The new node lags by this many entries; `None` until it has acknowledged one.
    CatchingUp(Option<u64>),
    /// The old node is the leader and is transferring leadership.
    HandingOver,
    /// A membership change is being committed.
    Swapping,
    /// The replacement is blocked for the given reason.
    Waiting(String),
    /// The replacement is impossible for the given reason.
    Refused(String),
}

/// Takes the next step of `request` if possible and returns the resulting stage.
pub(super) async fn step(replica: &Replica, peers: &Peers, request: &SwapRequest) -> Stage {
    let raft = &replica.raft;
    let metrics = raft.metrics().borrow_watched().clone();
    if metrics.state != ServerState::Leader || !metrics.vote.committed {
        return Stage::Waiting(no_leader(metrics.id));
    }
    if metrics.membership_config.log_id() != metrics.committed_membership_config.log_id() {
        return Stage::Swapping;
    }
    let Some(members) = Members::logged(&metrics.membership_config) else { return Stage::Adding };
    let connected: BTreeSet<NodeId> = peers.connected().into_iter().chain([metrics.id]).collect();
    if !members.contains(request.new)
        && let Some(stage) = objection(request.new, request.past, about::origin(replica).await)
    {
        return stage;
    }
    match next(&members, request, metrics.id, leadership::lag(raft, request.new), &connected) {
        Next::Is(stage) => stage,
        Next::Change(change, retain, stage) => {
            info!(shard = %replica.shard, going = ?request.going, new = request.new, ?change, "changing membership");
            // The change was computed from this membership, so it must not overwrite a concurrent change.
            let last_membership_log_id = *metrics.membership_config.log_id();
            let seen = Precondition::LastMembershipLogId { last_membership_log_id };
            match raft.change_membership_if(change, retain, [seen]).await {
                Ok(_) => stage,
                Err(error) => Stage::Waiting(unchanged(metrics.id, &error)),
            }
        }
        Next::HandOver => {
            let others = members.all_voters().into_iter().filter(|node| !request.going.contains(node));
            if let Some(node) = leadership::fittest(raft, others.filter(|node| connected.contains(node))) {
                leadership::transfer(raft, node).await;
            }
            Stage::HandingOver
        }
    }
}

/// Describes a failed membership change for the operator.
fn unchanged(leader: NodeId, error: &RaftError<Types, ClientWriteError<Types>>) -> String {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(_)) => no_leader(leader),
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) => {
            format!("node {leader} lost leadership; the change may still be committed")
        }
        RaftError::APIError(ClientWriteError::PreconditionFailed(_)) => {
            "the membership changed concurrently".to_owned()
        }
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => match error {
            ChangeMembershipError::InProgress(_) => "another membership change is in progress".to_owned(),
            ChangeMembershipError::UncommittedLeaderLog(_) => {
                format!("node {leader} has only just become the leader")
            }
            other => format!("node {leader} cannot change the membership: {other}"),
        },
        RaftError::Fatal(_) => format!("node {leader} is shutting down"),
    }
}

fn no_leader(node: NodeId) -> String {
    format!("node {node} is no longer the leader")
}

/// Returns the stage to report if the new node's history cannot be shown to match the group's `origin`. The
/// node may already have part of this history, if an entry that added it was lost in a leader change.
pub(super) fn objection(new: NodeId, past: Option<Past>, origin: Option<[u8; 16]>) -> Option<Stage> {
    let Some(past) = past else {
        return Some(Stage::Waiting(format!("the state of node {new} was not queried")));
    };
    let foreign = || {
        Stage::Refused(format!(
            "node {new} already has data from a different history: start it with an empty directory and an \
             unused id"
        ))
    };
    match (past.origin, origin) {
        _ if past.votes => Some(foreign()),
        (Some(theirs), Some(own)) if theirs != own => Some(foreign()),
        (Some(_), None) => {
            Some(Stage::Waiting(format!("node {new} has state for this shard, but the leader has none yet")))
        }
        _ => None,
    }
}

/// The next step of a replacement.
#[derive(Debug, PartialEq, Eq)]
enum Next {
    /// Nothing to do now; report this stage.
    Is(Stage),
    /// A membership change, whether removed voters stay as learners, and the stage after it commits.
    Change(ChangeMembers<NodeId, BasicNode>, bool, Stage),
    /// Transfer leadership to another node.
    HandOver,
}

/// Computes the next step for a group led by `leader`. `lag` is the new node's lag in entries, if known.
fn next(
    members: &Members,
    request: &SwapRequest,
    leader: NodeId,
    lag: Option<u64>,
    connected: &BTreeSet<NodeId>,
) -> Next {
    let SwapRequest { going, new, address, reaching, .. } = request;
    let new = *new;
    if members.is_changing() {
        return Next::Change(ChangeMembers::ReplaceAllVoters(members.goal()), false, Stage::Swapping);
    }
    let voters = members.all_voters();
    let mut votes = voters.intersection(going);
    // Remove outgoing non-voters: learners that were lost before promotion, and voters that were replaced.
    let idle: BTreeSet<NodeId> =
        members.nodes().filter(|node| going.contains(node) && !voters.contains(node)).collect();
    let clear = |stage| Next::Change(ChangeMembers::RemoveNodes(idle.clone()), false, stage);
    let old = match (votes.next(), voters.contains(&new)) {
        (None, true) if idle.is_empty() => return Next::Is(Stage::Done),
        (None, true) => return clear(Stage::Done),
        (None, false) => {
            return Next::Is(Stage::Refused(format!("neither node {new} nor any of {going:?} is a member")));
        }
        (Some(_), true) => {
            return Next::Is(Stage::Refused(format!(
                "node {new} is already a member: the new node needs an unused id"
            )));
        }
        (Some(&old), false) => old,
    };
    if let Some(other) = votes.next() {
        return Next::Is(Stage::Refused(format!(
            "nodes {old} and {other} are both voters, but one was meant to replace the other"
        )));
    }
    if !idle.is_empty() {
        return clear(Stage::Adding);
    }
    let node = || BTreeMap::from([(new, BasicNode::new(address))]);
    match members.addresses.get(&new) {
        None => return Next::Change(ChangeMembers::AddNodes(node()), true, Stage::Adding),
        Some(known) if known != address => {
            return Next::Change(ChangeMembers::SetNodes(node()), true, Stage::Adding);
        }
        Some(_) => {}
    }
    match lag {
        None => return Next::Is(Stage::CatchingUp(None)),
        Some(lag) if lag > BEHIND_MAX => return Next::Is(Stage::CatchingUp(Some(lag))),
        Some(_) => {}
    }
    let mut goal = voters;
    goal.remove(&old);
    // A cluster of five or seven can permanently lose several nodes, so do not wait for every voter.
    if !members.is_majority(&(&(&goal & reaching) & connected)) {
        if let Some(missing) = goal.difference(reaching).next() {
            return Next::Is(Stage::Waiting(format!("node {missing} cannot reach node {new} yet")));
        }
        if let Some(missing) = goal.difference(connected).next() {
            return Next::Is(Stage::Waiting(format!("node {missing} is not connected to node {leader}")));
        }
    }
    if leader == old {
        return Next::HandOver;
    }
    goal.insert(new);
    Next::Change(ChangeMembers::ReplaceAllVoters(goal), false, Stage::Done)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: NodeId = 2;
    const NEW: NodeId = 4;

    fn members(voters: &[&[NodeId]], learners: &[NodeId]) -> Members {
        let voters: Vec<BTreeSet<NodeId>> = voters.iter().map(|set| set.iter().copied().collect()).collect();
        let nodes = voters.iter().flatten().chain(learners);
        let addresses = nodes.map(|&node| (node, address(node))).collect();
        Members { entry: Some(7), voters, addresses }
    }

    fn address(node: NodeId) -> String {
        format!("node-{node}:9080")
    }

    fn request() -> SwapRequest {
        SwapRequest {
            going: [OLD].into(),
            new: NEW,
            address: address(NEW),
            reaching: [1, 2, 3].into(),
            past: None,
        }
    }

    /// Returns the next step when all nodes are connected and the new node has caught up.
    fn after(members: &Members) -> Next {
        next(members, &request(), 1, Some(0), &[1, 2, 3, 4].into())
    }

    #[test]
    fn the_steps_follow_each_other_from_wherever_it_stands() {
        let voters = ChangeMembers::ReplaceAllVoters([1, 3, NEW].into());
        let node = BTreeMap::from([(NEW, BasicNode::new(address(NEW)))]);
        let steps = [
            (members(&[&[1, 2, 3]], &[]), Next::Change(ChangeMembers::AddNodes(node), true, Stage::Adding)),
            (members(&[&[1, 2, 3]], &[NEW]), Next::Change(voters.clone(), false, Stage::Done)),
            (members(&[&[1, 2, 3], &[1, 3, NEW]], &[]), Next::Change(voters, false, Stage::Swapping)),
            (
                members(&[&[1, 3, NEW]], &[OLD]),
                Next::Change(ChangeMembers::RemoveNodes([OLD].into()), false, Stage::Done),
            ),
            (members(&[&[1, 3, NEW]], &[]), Next::Is(Stage::Done)),
        ];
        for (members, expected) in steps {
            assert_eq!(after(&members), expected, "{members:?}");
        }
    }

    #[test]
    fn who_brings_another_history_stays_out() {
        let objection = |past, own| objection(NEW, past, own);
        let with = |votes, origin| Some(Past { votes, origin });
        let (ours, theirs) = (Some([1; 16]), Some([2; 16]));
        assert_eq!(objection(with(false, None), ours), None, "empty node");
        assert_eq!(objection(with(false, ours), ours), None, "same history");
        for past in [with(true, None), with(false, theirs)] {
            assert!(matches!(objection(past, ours), Some(Stage::Refused(_))), "{past:?}");
        }
        for (past, own) in [(None, ours), (with(false, theirs), None)] {
            assert!(matches!(objection(past, own), Some(Stage::Waiting(_))), "{past:?}");
        }
    }

    #[test]
    fn nobody_votes_before_it_is_safe() {
        let (learning, all) = (members(&[&[1, 2, 3]], &[NEW]), BTreeSet::from([1, 2, 3, 4]));
        let behind = next(&learning, &request(), 1, Some(BEHIND_MAX + 1), &all);
        assert_eq!(behind, Next::Is(Stage::CatchingUp(Some(BEHIND_MAX + 1))));
        assert!(matches!(next(&learning, &request(), 1, None, &all), Next::Is(Stage::CatchingUp(_))));
        // The remaining voters must reach the new node; the old node need not.
        let early = SwapRequest { reaching: [1, 2].into(), ..request() };
        let Next::Is(Stage::Waiting(why)) = next(&learning, &early, 1, Some(0), &all) else {
            panic!("node 3 cannot reach the new node");
        };
        assert!(why.contains("node 3 cannot reach node 4"), "{why}");
        let without_old = SwapRequest { reaching: [1, 3].into(), ..request() };
        assert!(matches!(next(&learning, &without_old, 1, Some(0), &all), Next::Change(..)));
        let Next::Is(Stage::Waiting(why)) = next(&learning, &request(), 1, Some(0), &[1, 2, 4].into()) else {
            panic!("node 3 is disconnected");
        };
        assert!(why.contains("node 3"), "{why}");
        // The old node may be down, which is the usual reason to replace it.
        assert!(matches!(next(&learning, &request(), 1, Some(0), &[1, 3, 4].into()), Next::Change(..)));
        assert_eq!(next(&learning, &request(), OLD, Some(0), &all), Next::HandOver);
    }

    #[test]
    fn what_makes_no_sense_is_refused_and_who_moved_is_found() {
        let refused = |members: &Members| match after(members) {
            Next::Is(Stage::Refused(why)) => why,
            other => panic!("{other:?}"),
        };
        assert!(refused(&members(&[&[1, 3, 5]], &[])).contains("neither node 4 nor any of {2} is a member"));
        assert!(refused(&members(&[&[1, 2, NEW]], &[])).contains("node 4 is already a member"));
        let elsewhere = SwapRequest { address: "elsewhere:1".into(), ..request() };
        let moved = next(&members(&[&[1, 2, 3]], &[NEW]), &elsewhere, 1, Some(0), &[1, 2, 3].into());
        assert!(matches!(moved, Next::Change(ChangeMembers::SetNodes(_), true, Stage::Adding)));
    }
    /// Node 5 was lost while replacing node 2, so some shards have node 5 as a voter and others node 2.
    #[test]
    fn whoever_of_those_that_go_votes_is_the_one_that_is_exchanged() {
        let request = SwapRequest { going: [OLD, 5].into(), ..request() };
        let after = |members: &Members| next(members, &request, 1, Some(0), &[1, 3, 4].into());
        let voters = Next::Change(ChangeMembers::ReplaceAllVoters([1, 3, NEW].into()), false, Stage::Done);
        assert_eq!(after(&members(&[&[1, 3, 5]], &[NEW])), voters);
        assert_eq!(after(&members(&[&[1, 2, 3]], &[NEW])), voters);
        let cleared = |stage| Next::Change(ChangeMembers::RemoveNodes([5].into()), false, stage);
        assert_eq!(after(&members(&[&[1, 2, 3]], &[5, NEW])), cleared(Stage::Adding), "node 5 was a learner");
        assert_eq!(after(&members(&[&[1, 3, NEW]], &[5])), cleared(Stage::Done));
        assert_eq!(after(&members(&[&[1, 3, NEW]], &[])), Next::Is(Stage::Done));
        let both = after(&members(&[&[1, 2, 5]], &[NEW]));
        assert!(
            matches!(both, Next::Is(Stage::Refused(_))),
            "one node must not replace two voters: {both:?}"
        );
    }

    #[test]
    fn who_comes_in_another_ones_place_is_let_be() {
        let beside = next(&members(&[&[1, 2, 3]], &[6, NEW]), &request(), 1, Some(0), &[1, 2, 3].into());
        assert!(matches!(beside, Next::Change(ChangeMembers::ReplaceAllVoters(_), ..)), "{beside:?}");
    }
}
