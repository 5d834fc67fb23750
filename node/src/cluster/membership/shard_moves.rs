//! Moves a shard's replicas to other nodes when an operator adds a node, removes a node or rebalances the
//! cluster. Runs on the shard's leader, one step at a time.
//!
//! The incoming nodes are added as learners, catch up, and copy the shard's event files and archived orders.
//! One joint-consensus change then switches to the target voters. Each step depends only on the membership in
//! the Raft log and on the layout. Any leader can therefore resume a move at any time.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use openraft::{BasicNode, ChangeMembers};
use raft::members::{Members, is_quorum};
use raft::types::NodeId;
use tokio::time::Instant;

use crate::cluster::failover::leadership;
use crate::cluster::membership::change_step::{
    ChangeStep, LeaderView, PROMOTION_LAG_MAX, check_leader_has_files, check_node_has_files,
};
use crate::cluster::membership::coordinator::MembershipCoordinator;
use crate::cluster::membership::replica_change::ReplicaChangeStage;
use crate::cluster::membership::state_machine_upgrade::fetch_supported_version;
use crate::cluster::membership::status::STATUS_TIMEOUT;
use crate::replica::Replica;

impl MembershipCoordinator {
    /// Takes the next step in moving the shard of `replica`, and returns the stage that the move has reached.
    ///
    /// The target voters are read from the stored layout, not from the request for this step. The request may
    /// be delayed, or may come from a node that no longer coordinates the cluster change. Such a request must
    /// not move the shard to the target of an earlier change.
    pub(super) async fn take_move_step(
        &self,
        replica: &Replica,
    ) -> Result<ReplicaChangeStage, ReplicaChangeStage> {
        let view = LeaderView::from_replica(replica, &self.peers)?;
        let stored_layout =
            self.read_layout().await.map_err(|error| ReplicaChangeStage::Waiting(error.to_string()))?;
        let outdated_change_error =
            || ReplicaChangeStage::Waiting("the change has ended or was superseded".to_owned());
        let layout = stored_layout.layout.ok_or_else(outdated_change_error)?;
        let change = layout.current_change().ok_or_else(outdated_change_error)?;
        let planned_move =
            change.moves.get(usize::from(replica.shard.0)).ok_or_else(outdated_change_error)?;

        let target_nodes = layout.nodes.iter().filter(|(id, _)| planned_move.target_voters.contains(id));
        let target_addresses: BTreeMap<NodeId, String> =
            target_nodes.map(|(&id, node)| (id, node.peer_address.clone())).collect();
        let lags =
            planned_move.target_voters.iter().filter(|node| view.connected.contains(node)).map(|&node| {
                (
                    node,
                    if node == view.leader { Some(0) } else { leadership::follower_lag(&replica.raft, node) },
                )
            });
        let lags: BTreeMap<NodeId, Option<u64>> = lags.collect();

        let next_step = next_step(&view.members, &target_addresses, view.leader, &lags);
        if matches!(next_step, ChangeStep::Change(ChangeMembers::SetNodes(_), ..)) {
            for &node in planned_move.target_voters.iter().filter(|&&node| !view.members.contains(node)) {
                // Until this leader has registered the new directory, it would accept the retired one.
                if self.known_generation(node) < layout.healing.rejoin(node).generation() {
                    return Err(ReplicaChangeStage::Waiting(format!(
                        "node {node} has not connected with its new data directory"
                    )));
                }
                self.check_version(node).await?;
            }
        }

        if next_step.needs_files_copied(&view.members) {
            let incoming_nodes = &planned_move.target_voters - &view.members.all_voters();
            let mut checked_nodes = planned_move.target_voters.clone();
            // A rejoin restores a voter that the shard already had, so another one's absence must not hold it up.
            if incoming_nodes.is_subset(&layout.rejoining_nodes()) {
                checked_nodes.retain(|node| view.connected.contains(node));
            }
            self.check_connections(&checked_nodes, &incoming_nodes).await?;

            // Check the leader's files first, because the other voters' files are compared with the leader's.
            let outgoing_voters =
                &(&view.members.all_voters() - &planned_move.target_voters) & &view.connected;
            check_leader_has_files(replica, &self.peers, &self.archive, outgoing_voters).await?;
            for node in Vec::from_iter(lags.keys().copied().filter(|&node| node != view.leader)) {
                check_node_has_files(replica, &self.peers, &self.archive, node).await?;
            }
        }

        // The checks above take time. Meanwhile, a newer cluster change may have started and reported this
        // shard as done. So stop if the layout has changed.
        if self.cluster_view.layout().is_some_and(|newest| newest.version > layout.version) {
            return Err(outdated_change_error());
        }
        let successors = Vec::from_iter(lags.into_keys().filter(|&node| view.members.is_voter(node)));
        Ok(view.take_step(replica, next_step, successors).await)
    }

    /// Checks that `node` supports every rules version that this leader could activate. Shards upgrade one by
    /// one, and an older node exits if it joins one that is ahead of it.
    pub(crate) async fn check_version(&self, node: NodeId) -> Result<(), ReplicaChangeStage> {
        let reason = match fetch_supported_version(&self.peers, node, Instant::now() + STATUS_TIMEOUT).await {
            Some(version) if version >= self.config.max_state_machine_version => return Ok(()),
            Some(_) => format!("node {node} runs an older release: upgrade it"),
            None => format!("node {node} is not connected to node {}", self.config.node),
        };
        Err(ReplicaChangeStage::Waiting(reason))
    }

    /// Checks that each of `incoming_nodes` is connected, in both directions, to every other node in
    /// `target_voters`.
    ///
    /// Voters that cannot reach each other tolerate fewer failures than their number suggests. Connecting
    /// also makes each node record the id of the other's data directory, to detect a later loss of its data.
    pub(crate) async fn check_connections(
        &self,
        target_voters: &BTreeSet<NodeId>,
        incoming_nodes: &BTreeSet<NodeId>,
    ) -> Result<(), ReplicaChangeStage> {
        if incoming_nodes.is_empty() {
            return Ok(());
        }
        let find_connection_problem = |node: NodeId| async move {
            let connected = match self.fetch_report(node).await {
                Ok(report) => report.connected_nodes,
                Err(reason) => return Some(format!("node {node} is not responding ({reason})")),
            };
            let required_peers = if incoming_nodes.contains(&node) { target_voters } else { incoming_nodes };
            let missing =
                required_peers.iter().find(|&&other| other != node && !connected.contains(&other))?;
            Some(format!("node {node} cannot reach node {missing} yet"))
        };
        let connection_problem = join_all(target_voters.iter().copied().map(find_connection_problem))
            .await
            .into_iter()
            .flatten()
            .next();
        connection_problem
            .map_or(Ok(()), |connection_problem| Err(ReplicaChangeStage::Waiting(connection_problem)))
    }
}

/// Computes the next step toward the voters in `target_addresses`. `lags` has an entry for
/// each target node that `leader` is connected to: its lag in log entries, if known.
fn next_step(
    members: &Members,
    target_addresses: &BTreeMap<NodeId, String>,
    leader: NodeId,
    lags: &BTreeMap<NodeId, Option<u64>>,
) -> ChangeStep {
    let set_voters = |voters| {
        ChangeStep::Change(ChangeMembers::ReplaceAllVoters(voters), false, ReplicaChangeStage::Swapping)
    };
    let preparatory_step = |change| ChangeStep::Change(change, true, ReplicaChangeStage::Adding);

    if members.is_joint() {
        return set_voters(members.target_voters());
    }

    let voters = members.all_voters();
    let mut target_voters = BTreeSet::from_iter(target_addresses.keys().copied());
    let unplanned_learners =
        members.nodes().filter(|node| !voters.contains(node) && !target_addresses.contains_key(node));
    let unplanned_learners = BTreeSet::from_iter(unplanned_learners);
    if !unplanned_learners.is_empty() {
        return preparatory_step(ChangeMembers::RemoveNodes(unplanned_learners));
    }

    // If the cluster started as a single node, that node's address in the Raft log may be empty or
    // unreachable. Always fill in an empty address. Replace a non-empty one only if the voters are changing.
    let is_outdated = |logged: &String, address: &String| {
        logged != address && (logged.is_empty() || voters != target_voters)
    };
    let nodes_to_record = target_addresses.iter().filter(|(node, address)| {
        members.addresses.get(node).is_none_or(|logged| is_outdated(logged, address))
    });
    let nodes_to_record: BTreeMap<NodeId, BasicNode> =
        nodes_to_record.map(|(&node, address)| (node, BasicNode::new(address))).collect();
    if !nodes_to_record.is_empty() {
        return preparatory_step(ChangeMembers::SetNodes(nodes_to_record));
    }

    if voters == target_voters {
        return ChangeStep::Report(ReplicaChangeStage::Done);
    }

    let is_caught_up =
        |node: &NodeId| lags.get(node).copied().flatten().is_some_and(|lag| lag <= PROMOTION_LAG_MAX);
    let caught_up_nodes = BTreeSet::from_iter(target_addresses.keys().copied().filter(is_caught_up));
    // Every incoming node must have caught up. Existing voters may lag, as long as a quorum of the target
    // voters has caught up.
    let has_quorum = is_quorum(std::slice::from_ref(&target_voters), &caught_up_nodes);
    let lagging_node =
        target_voters.difference(&caught_up_nodes).find(|node| !has_quorum || !voters.contains(node));
    if let Some(node) = lagging_node {
        return ChangeStep::Report(match lags.get(node) {
            Some(&lag) => ReplicaChangeStage::CatchingUp(lag),
            None => ReplicaChangeStage::Waiting(format!("node {node} is not connected to node {leader}")),
        });
    }

    if !target_addresses.contains_key(&leader) && !caught_up_nodes.is_disjoint(&voters) {
        return ChangeStep::TransferLeadership;
    }
    // An outgoing leader that has no caught-up voter to hand over to stays a voter for one more step. If it
    // left now, the shard would have no leader until an election timeout.
    target_voters.insert(leader);
    set_voters(target_voters)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::membership::replica_change::tests::members;

    fn step(members: &Members, target: &[NodeId], leader: NodeId, lags: &[(NodeId, u64)]) -> ChangeStep {
        let target = self::members(&[target], &[]).addresses;
        next_step(members, &target, leader, &lags.iter().map(|&(node, lag)| (node, Some(lag))).collect())
    }

    /// Runs steps until the move is done. Returns the voters and the leader after each change of either.
    fn simulate_move(
        mut members: Members,
        target: &[NodeId],
        mut leader: NodeId,
    ) -> Vec<(Vec<NodeId>, NodeId)> {
        let (lags, mut history) = (Vec::from_iter(target.iter().map(|&node| (node, 0))), Vec::new());
        for _ in 0..10 {
            match step(&members, target, leader, &lags) {
                ChangeStep::Report(ReplicaChangeStage::Done) => {
                    assert_eq!(members, self::members(&[target], &[]));
                    return history;
                }
                ChangeStep::Change(ChangeMembers::SetNodes(nodes), ..) => {
                    members.addresses.extend(nodes.into_iter().map(|(id, node)| (id, node.addr)));
                    continue;
                }
                ChangeStep::Change(ChangeMembers::RemoveNodes(nodes), ..) => {
                    members.addresses.retain(|node, _| !nodes.contains(node));
                    continue;
                }
                ChangeStep::Change(ChangeMembers::ReplaceAllVoters(voters), ..) => {
                    let removed = &members.all_voters() - &voters;
                    members.addresses.retain(|node, _| !removed.contains(node));
                    members.voter_sets = vec![voters];
                }
                ChangeStep::TransferLeadership => {
                    leader = *target.iter().find(|&&node| members.is_voter(node)).expect("a successor");
                }
                other => panic!("{other:?}"),
            }
            history.push((Vec::from_iter(members.all_voters()), leader));
        }
        panic!("the move does not end: {history:?}");
    }

    #[test]
    fn replica_move_finishes_and_leader_stays_a_voter() {
        let mut single_node = members(&[&[1]], &[]);
        single_node.addresses.insert(1, String::new());
        assert_eq!(simulate_move(single_node.clone(), &[1], 1), []);
        assert_eq!(simulate_move(single_node.clone(), &[1, 2, 3], 1), [(vec![1, 2, 3], 1)]);
        assert_eq!(simulate_move(single_node, &[2], 1), [(vec![1, 2], 1), (vec![1, 2], 2), (vec![2], 2)]);
        let with_unplanned_learner = members(&[&[1, 2, 3]], &[9]);
        assert_eq!(
            simulate_move(with_unplanned_learner, &[3, 4, 5], 1),
            [(vec![1, 2, 3], 3), (vec![3, 4, 5], 3)]
        );
        let joint_membership = members(&[&[1, 2, 3], &[1, 2, 4]], &[]);
        assert_eq!(simulate_move(joint_membership, &[1, 2, 3], 1), [(vec![1, 2, 4], 1), (vec![1, 2, 3], 1)]);
    }

    #[test]
    fn promotion_waits_until_incoming_nodes_and_a_quorum_catch_up() {
        let step = |lags: &[(NodeId, u64)]| step(&members(&[&[1, 2, 3]], &[4]), &[1, 2, 4], 1, lags);
        let lagging = ChangeStep::Report(ReplicaChangeStage::CatchingUp(Some(PROMOTION_LAG_MAX + 1)));
        assert_eq!(step(&[(1, 0), (2, 0), (4, PROMOTION_LAG_MAX + 1)]), lagging);
        assert!(matches!(step(&[(1, 0), (2, 0)]), ChangeStep::Report(ReplicaChangeStage::Waiting(_))));
        assert!(matches!(step(&[(1, 0), (4, 0)]), ChangeStep::Change(..)), "node 2 may lag");
        let shrinking = self::step(&members(&[&[1, 2, 3, 4, 5]], &[]), &[1, 2, 3], 1, &[(1, 0)]);
        assert!(matches!(shrinking, ChangeStep::Report(ReplicaChangeStage::Waiting(_))), "{shrinking:?}");
    }
}
