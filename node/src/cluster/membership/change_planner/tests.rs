mod room;

use raft::peer::Error;
use raft::replacement_history::ReplacementHistory;

use super::*;
use crate::cluster::membership::capacity::Capacity;
use crate::cluster::membership::change_warnings;
use crate::cluster::membership::replica_change::tests::members;

const SHARD_COUNT: u16 = 6;

/// A cluster in which nodes 1 to 9 are running. The nodes that are not members have no data.
struct Cluster {
    layout: ClusterLayout,
    cluster_report: ClusterReport,
}

fn layout_node(id: NodeId) -> LayoutNode {
    LayoutNode { peer_address: format!("node-{id}:9080"), ..LayoutNode::default() }
}

fn add_nodes_request(ids: &[NodeId], replica_count: Option<u16>) -> ClusterChange {
    ClusterChange::Add {
        nodes: ids.iter().map(|&id| (id, layout_node(id).peer_address)).collect(),
        replica_count,
    }
}

fn remove_node_request(node: NodeId) -> ClusterChange {
    ClusterChange::Remove { node }
}

fn members_with_voters(voters: &BTreeSet<NodeId>) -> Members {
    members(&[&Vec::from_iter(voters.iter().copied())], &[])
}

impl Cluster {
    fn new(node_count: NodeId, replica_count: u16) -> Cluster {
        let nodes = (1..=node_count).map(|id| (id, layout_node(id))).collect();
        let layout = ClusterLayout { replica_count, nodes, ..ClusterLayout::default() };
        let placement =
            placement::plan_initial(&layout.storage_nodes(&BTreeSet::new()), replica_count, SHARD_COUNT);
        let empty_report = NodeReport {
            shard_memberships: vec![Members::default(); SHARD_COUNT.into()],
            ..NodeReport::default()
        };
        let cluster_report = ClusterReport {
            shard_memberships: placement.iter().map(|shard| members_with_voters(&shard.voters)).collect(),
            replacements: ReplacementHistory::default(),
            reports: (1..=9)
                .map(|id| (id, Ok(NodeReport { node: layout_node(id), ..empty_report.clone() })))
                .collect(),
            capacities: (1..=9).map(|id| (id, Capacity::default())).collect(),
            resting_nodes: BTreeMap::new(),
        };
        Cluster { layout, cluster_report }
    }

    fn node_report_mut(&mut self, id: NodeId) -> &mut NodeReport {
        self.cluster_report
            .reports
            .get_mut(&id)
            .and_then(|report| report.as_mut().ok())
            .expect("the node runs")
    }

    fn stop_node(&mut self, id: NodeId) {
        let error = Error::Unreachable { node: id, reason: "connection refused".into() };
        self.cluster_report.reports.insert(id, Err(error.into()));
    }

    /// Starts the requested cluster change, and returns the nodes that will hold replicas afterwards.
    #[track_caller]
    fn start_change(&mut self, request: &ClusterChange) -> Vec<NodeId> {
        self.layout =
            plan_change(&self.layout, request, &self.cluster_report).expect("the change is accepted");
        assert!(self.layout.is_in_progress(request) && !self.layout.has_completed(request));
        let moves = self.layout.active_change.iter().flat_map(|change| &change.moves);
        Vec::from_iter(BTreeSet::from_iter(moves.flat_map(|planned| planned.target_voters.clone())))
    }

    fn complete_change(&mut self) {
        let moves = self.layout.active_change.iter().flat_map(|change| &change.moves);
        self.cluster_report.shard_memberships =
            moves.map(|planned| members_with_voters(&planned.target_voters)).collect();
        self.layout.complete_change();
    }

    /// Moves every shard to its target, and leaves the change in progress.
    fn move_shards(&mut self) {
        let layout = self.layout.clone();
        self.complete_change();
        self.layout = layout;
    }

    fn warnings(&self) -> String {
        change_warnings::warnings(&self.layout, &self.cluster_report.unreachable_nodes()).join("\n")
    }

    #[track_caller]
    fn assert_refuses(&self, request: &ClusterChange, expected_reason: &str) {
        let reason = plan_change(&self.layout, request, &self.cluster_report)
            .expect_err("the change is refused")
            .to_string();
        assert!(reason.contains(expected_reason), "{reason}");
    }
}

#[test]
fn cluster_grows_and_shrinks_one_change_at_a_time() {
    let mut cluster = Cluster::new(1, 1);
    cluster.assert_refuses(&remove_node_request(1), "the only storage node");
    cluster.assert_refuses(&add_nodes_request(&[2], Some(2)), "2 replicas are not supported");
    cluster.assert_refuses(&add_nodes_request(&[2], Some(3)), "3 replicas need 3 storage nodes");
    assert_eq!(cluster.start_change(&add_nodes_request(&[2, 3], Some(3))), [1, 2, 3]);
    for other in [
        add_nodes_request(&[4], None),
        remove_node_request(1),
        ClusterChange::Rebalance { replica_count: None },
    ] {
        cluster.assert_refuses(&other, "add-node 2=node-2:9080 3=node-3:9080 --replicas 3`");
    }
    cluster.complete_change();
    assert!(
        cluster.layout.has_completed(&add_nodes_request(&[2, 3], Some(3)))
            && !cluster.layout.has_completed(&add_nodes_request(&[1], None))
    );
    cluster.assert_refuses(&add_nodes_request(&[1], None), "already a member");
    cluster.assert_refuses(&remove_node_request(3), "would leave 2 storage nodes for 3 replicas");
    cluster.assert_refuses(&remove_node_request(8), "not a member");
    cluster.node_report_mut(5).node.role = Role::Gateway;
    assert_eq!(cluster.start_change(&add_nodes_request(&[4, 5], None)), [1, 2, 3, 4]);
    cluster.complete_change();
    assert_eq!(cluster.start_change(&remove_node_request(3)), [1, 2, 4]);
    cluster.complete_change();
    assert!(
        cluster.layout.has_completed(&remove_node_request(3))
            && cluster.layout.nodes.keys().eq(&[1, 2, 4, 5])
    );
    cluster.assert_refuses(&add_nodes_request(&[3], None), "cannot be reused");
    cluster.cluster_report.replacements = ReplacementHistory::from_pair(2, 6);
    cluster.assert_refuses(&add_nodes_request(&[7], None), "--old 2 --new 6 --peer HOST:PORT`");
}

#[test]
fn node_of_another_cluster_is_refused() {
    let mut cluster = Cluster::new(3, 3);
    cluster.node_report_mut(4).shard_memberships.pop();
    cluster.assert_refuses(&add_nodes_request(&[4], None), "has 5 shards");
    cluster.node_report_mut(1).connected_nodes.insert(4);
    cluster.assert_refuses(&add_nodes_request(&[4], None), "an empty directory and an unused id");
    cluster.node_report_mut(5).shard_memberships[0] = members_with_voters(&[5].into());
    cluster.node_report_mut(6).shard_memberships[0] = members_with_voters(&[20].into());
    cluster.node_report_mut(7).layout_version = 1;
    for id in 5..=7 {
        cluster.assert_refuses(&add_nodes_request(&[id], None), "data from another cluster");
    }
    cluster.stop_node(8);
    cluster.assert_refuses(
        &add_nodes_request(&[8], None),
        "cannot join: node 8 is unreachable, request not sent: connection refused; check that node-8:9080 is",
    );
    // An empty node learns this cluster's memberships as soon as it connects.
    cluster.node_report_mut(9).shard_memberships[0] = members_with_voters(&[1, 2, 3].into());
    cluster.start_change(&add_nodes_request(&[9], None));
}

#[test]
fn unreachable_node_blocks_changes_that_depend_on_it() {
    let mut cluster = Cluster::new(4, 3);
    cluster.stop_node(2);
    cluster.assert_refuses(&remove_node_request(3), "node 2 is not responding");
    assert_eq!(cluster.start_change(&remove_node_request(2)), [1, 3, 4]);
    let mut cluster = Cluster::new(3, 3);
    cluster.stop_node(2);
    for request in [remove_node_request(2), ClusterChange::Rebalance { replica_count: Some(1) }] {
        cluster.assert_refuses(&request, "replace --old 2 --new ID --peer HOST:PORT`, or add a storage node");
    }
    cluster.start_change(&add_nodes_request(&[4], None));
    cluster.complete_change();
    let has_nodes_2_and_4 = |members: &Members| members.contains(2) && members.contains(4);
    assert!(
        !cluster.cluster_report.shard_memberships.iter().any(has_nodes_2_and_4),
        "node 4 cannot connect to node 2"
    );
    let mut leaders = cluster.cluster_report.shard_memberships.iter().zip(&cluster.layout.preferred_leaders);
    assert!(leaders.all(|(members, &leader)| members.is_voter(leader)));
    assert_eq!(cluster.start_change(&remove_node_request(2)), [1, 3, 4]);
    let mut cluster = Cluster::new(3, 3);
    cluster.stop_node(2);
    cluster.assert_refuses(&add_nodes_request(&[4, 5], Some(5)), "node 2 is not responding");
    let mut cluster = Cluster::new(3, 1);
    cluster.stop_node(2);
    cluster.assert_refuses(&remove_node_request(2), "the only replica of shard 1");
    cluster.assert_refuses(&remove_node_request(3), "node 2 is not responding");
}

#[test]
fn lost_nodes_can_be_removed_only_after_enough_nodes_are_added() {
    let mut cluster = Cluster::new(7, 7);
    (5..=7).for_each(|node| cluster.stop_node(node));
    cluster.start_change(&add_nodes_request(&[8, 9], None));
    cluster.complete_change();
    cluster.assert_refuses(&remove_node_request(7), "replace --old 5 --new ID");

    let mut cluster = Cluster::new(5, 5);
    (4..=5).for_each(|node| cluster.stop_node(node));
    cluster.start_change(&add_nodes_request(&[6], None));
    cluster.complete_change();
    cluster.assert_refuses(&remove_node_request(5), "replace --old 4 --new ID");
    cluster.start_change(&add_nodes_request(&[7], None));
    cluster.complete_change();
    cluster.start_change(&remove_node_request(5));
    assert_eq!(
        (cluster.start_change(&remove_node_request(4)), cluster.layout.replica_count),
        (vec![1, 2, 3, 6, 7], 5)
    );
}

#[test]
fn removal_of_a_lost_node_supersedes_any_change() {
    let mut cluster = Cluster::new(1, 1);
    cluster.start_change(&add_nodes_request(&[2, 3], Some(3)));
    assert_eq!(
        (cluster.start_change(&remove_node_request(3)), cluster.layout.replica_count),
        (vec![1, 2], 1)
    );
    assert_eq!(cluster.start_change(&remove_node_request(2)), [1]);
    cluster.complete_change();
    assert_eq!((cluster.layout.removed_nodes, cluster.layout.added_nodes), ([2, 3].into(), [].into()));

    let mut cluster = Cluster::new(4, 3);
    cluster.start_change(&remove_node_request(4));
    cluster.stop_node(2);
    assert_eq!(cluster.start_change(&remove_node_request(2)), [1, 3, 4], "node 4 is needed after all");

    let mut cluster = Cluster::new(3, 3);
    cluster.start_change(&add_nodes_request(&[4], None));
    cluster.stop_node(2);
    assert_eq!(cluster.start_change(&remove_node_request(2)), [1, 3, 4]);
    cluster.assert_refuses(&remove_node_request(4), "would leave 2 storage nodes");
}

#[test]
fn abort_retires_new_nodes_and_keeps_leaving_ones() {
    let mut cluster = Cluster::new(3, 3);
    cluster.start_change(&add_nodes_request(&[4, 5], Some(5)));
    cluster.move_shards();
    cluster.stop_node(5);
    assert_eq!(cluster.start_change(&ClusterChange::Abort), [1, 2, 3]);
    assert!(cluster.warnings().contains("will drop to 3 replicas"), "{}", cluster.warnings());
    cluster.complete_change();
    assert_eq!((cluster.layout.replica_count, cluster.layout.removed_nodes), (3, [4, 5].into()));

    let mut cluster = Cluster::new(4, 3);
    cluster.start_change(&remove_node_request(4));
    cluster.stop_node(2);
    assert_eq!(cluster.start_change(&ClusterChange::Abort), [1, 2, 3, 4]);
    assert!(cluster.warnings().contains("unreachable node 2"), "{}", cluster.warnings());
    cluster.complete_change();
    assert_eq!(cluster.layout.removed_nodes, [].into());
}

#[test]
fn abort_that_cannot_complete_is_refused_with_a_way_out() {
    let mut cluster = Cluster::new(1, 1);
    cluster.start_change(&add_nodes_request(&[2, 3], Some(3)));
    assert!(cluster.warnings().contains("will depend on new nodes 2, 3"), "{}", cluster.warnings());
    cluster.move_shards();
    cluster.stop_node(1);
    cluster.assert_refuses(&ClusterChange::Abort, "replace --old 1 --new ID");
    let substitute = ClusterChange::Substitute { old: 1, new: 4, address: layout_node(4).peer_address };
    assert_eq!(cluster.start_change(&substitute), [2, 3, 4]);
    cluster.stop_node(2);
    cluster.assert_refuses(&ClusterChange::Abort, "recovery.md#lost-quorum");
}

#[test]
fn abort_that_continued_with_a_lost_spare_can_be_aborted() {
    let mut cluster = Cluster::new(3, 3);
    cluster.start_change(&add_nodes_request(&[4, 5], Some(5)));
    cluster.move_shards();
    cluster.start_change(&ClusterChange::Abort);
    cluster.stop_node(3);
    let substitute = ClusterChange::Substitute { old: 3, new: 6, address: layout_node(6).peer_address };
    assert_eq!(cluster.start_change(&substitute), [1, 2, 6]);
    assert!(
        cluster.layout.is_in_progress(&substitute) && !cluster.layout.is_in_progress(&ClusterChange::Abort)
    );
    cluster.stop_node(6);
    assert_eq!(cluster.start_change(&ClusterChange::Abort), [1, 2, 4]);
    cluster.complete_change();
    assert_eq!(cluster.layout.removed_nodes, [6].into());
}

#[test]
fn abort_of_a_replacement_keeps_the_oldest_node_that_still_votes() {
    let replacing = |swapped_shard_count: usize| {
        let mut cluster = Cluster::new(3, 3);
        cluster.cluster_report.replacements =
            ReplacementHistory::from_pair(3, 4).merge(&ReplacementHistory::from_pair(4, 5));
        cluster.cluster_report.shard_memberships[..swapped_shard_count].fill(members(&[&[1, 2, 4]], &[5]));
        cluster
    };
    for (swapped_shard_count, staying, retired) in [(0, 3, [4, 5]), (2, 3, [4, 5]), (6, 4, [3, 5])] {
        let mut cluster = replacing(swapped_shard_count);
        assert_eq!(cluster.start_change(&ClusterChange::Abort), [1, 2, staying]);
        cluster.complete_change();
        assert!(cluster.layout.nodes.keys().eq(&[1, 2, staying]));
        assert_eq!(cluster.layout.removed_nodes, retired.into());
    }
    let mut cluster = replacing(2);
    cluster.stop_node(3);
    cluster.assert_refuses(&ClusterChange::Abort, "replace --old 4 --new 5");
}

#[test]
fn only_a_removal_that_empties_a_zone_warns() {
    for (removed, is_warned) in [(3, true), (4, false)] {
        let mut cluster = Cluster::new(4, 3);
        (1..=4).for_each(|id| cluster.node_report_mut(id).node.zone = Some(format!("zone-{}", id % 3)));
        cluster.start_change(&ClusterChange::Rebalance { replica_count: None });
        cluster.complete_change();
        cluster.start_change(&remove_node_request(removed));
        let warnings = cluster.warnings();
        assert_eq!((warnings.contains("loss of a zone"), warnings.is_empty()), (is_warned, !is_warned));
    }
}

fn heal(cure: Cure, node: NodeId) -> ClusterChange {
    ClusterChange::Heal { cure, node }
}

impl Cluster {
    /// Returns a cluster with three replicas, in which only the members are queried.
    fn of_members(node_count: NodeId) -> Cluster {
        let mut cluster = Cluster::new(node_count, 3);
        cluster.cluster_report.reports.retain(|&id, _| id <= node_count);
        cluster
    }

    fn start_node(&mut self, id: NodeId) {
        let shard_memberships = vec![Members::default(); SHARD_COUNT.into()];
        let report = NodeReport { node: layout_node(id), shard_memberships, ..NodeReport::default() };
        self.cluster_report.reports.insert(id, Ok(report));
    }

    fn start_rejoin(&mut self, node: NodeId, request: &ClusterChange) -> Result<(), ChangeRefusal> {
        self.layout = policy::plan_rejoin(&self.layout, node, request, &self.cluster_report, 0)?;
        Ok(())
    }
}

#[test]
fn evacuation_needs_a_spare_one_lost_node_and_agreement_of_the_others() {
    let mut cluster = Cluster::of_members(3);
    cluster.stop_node(2);
    cluster.assert_refuses(&heal(Cure::Evacuate, 2), "no other storage node");

    let mut cluster = Cluster::of_members(5);
    cluster.stop_node(2);
    cluster.stop_node(4);
    cluster.assert_refuses(&heal(Cure::Evacuate, 2), "node 4 is lost too");

    cluster.start_node(4);
    cluster.node_report_mut(4).connected_nodes.insert(2);
    cluster.assert_refuses(&heal(Cure::Evacuate, 2), "other nodes still reach it");

    cluster.node_report_mut(4).connected_nodes.clear();
    assert_eq!(cluster.start_change(&heal(Cure::Evacuate, 2)), [1, 3, 4, 5]);
}

#[test]
fn evacuation_gives_no_zone_a_majority() {
    let mut cluster = Cluster::of_members(4);
    for (id, zone) in [(1, "a"), (2, "b"), (3, "c"), (4, "c")] {
        cluster.node_report_mut(id).node.zone = Some(zone.to_owned());
    }
    cluster.start_change(&ClusterChange::Rebalance { replica_count: None });
    cluster.complete_change();

    cluster.stop_node(1);
    cluster.assert_refuses(&heal(Cure::Evacuate, 1), "in one zone");

    cluster.start_node(1);
    cluster.stop_node(3);
    assert_eq!(cluster.start_change(&heal(Cure::Evacuate, 3)), [1, 2, 4]);
}

#[test]
fn cure_waits_for_an_operator_but_not_for_a_cure_that_needs_the_lost_node() {
    let mut cluster = Cluster::of_members(5);
    cluster.start_change(&remove_node_request(5));
    cluster.stop_node(2);
    cluster.assert_refuses(&heal(Cure::Evacuate, 2), "another change must finish first");

    let mut cluster = Cluster::of_members(5);
    cluster.stop_node(2);
    cluster.start_change(&heal(Cure::Evacuate, 2));
    cluster.start_node(2);
    cluster.stop_node(4);
    assert_eq!(cluster.start_change(&heal(Cure::Evacuate, 4)), [1, 2, 3, 5]);
}

#[test]
fn change_that_needs_a_lost_node_names_remedies_that_work() {
    let stuck_cluster = || {
        let mut cluster = Cluster::of_members(5);
        cluster.start_change(&remove_node_request(5));
        cluster.stop_node(2);
        cluster
    };

    let mut cluster = stuck_cluster();
    let refusal =
        cluster.start_rejoin(2, &heal(Cure::Rejoin, 2)).expect_err("the operator's change is first");
    assert!(refusal.to_string().ends_with("run `flashsale cluster rejoin 2`"), "{refusal}");

    cluster.start_rejoin(2, &ClusterChange::Rejoin { node: 2 }).expect("the operator may ask for it");
    assert_eq!(cluster.layout.rejoining_nodes(), [2].into());
    assert_eq!(cluster.layout.active_change.expect("it goes on").request, remove_node_request(5));

    let mut cluster = stuck_cluster();
    cluster.assert_refuses(&heal(Cure::Evacuate, 2), "or `remove-node`");
    assert_eq!(cluster.start_change(&remove_node_request(2)), [1, 3, 4]);
}

#[test]
fn added_node_takes_the_place_of_one_that_died_during_its_rejoin() {
    let mut cluster = Cluster::of_members(3);
    cluster.stop_node(2);
    cluster.start_rejoin(2, &heal(Cure::Rejoin, 2)).expect("the others have a quorum");
    cluster.cluster_report.shard_memberships.fill(members_with_voters(&[1, 3].into()));

    cluster.start_node(4);
    assert_eq!(cluster.start_change(&add_nodes_request(&[4], None)), [1, 3, 4]);
}

#[test]
fn operator_retires_no_directory_that_is_connected_or_was_just_admitted() {
    let request = ClusterChange::Rejoin { node: 2 };
    let mut cluster = Cluster::of_members(3);
    cluster.stop_node(2);
    cluster.node_report_mut(3).connected_nodes.insert(2);
    assert!(matches!(cluster.start_rejoin(2, &request), Err(ChangeRefusal::ReachedByOthers { node: 2 })));

    cluster.start_rejoin(2, &heal(Cure::Rejoin, 2)).expect("an application proves the loss");
    cluster.layout.healing.rejoins.get_mut(&2).expect("recorded").is_retiring = false;
    cluster.start_rejoin(2, &request).expect("it follows the rejoin");
    assert!(!cluster.layout.healing.rejoin(2).is_retiring);

    cluster.start_rejoin(2, &heal(Cure::Rejoin, 2)).expect("the admission was lost");
    assert!(cluster.layout.healing.rejoin(2).is_retiring);
}

impl Cluster {
    /// Returns the nodes for whose vote a shard waits.
    fn awaited_voters(&self) -> Vec<NodeId> {
        let is_awaited = |&node: &NodeId| {
            let mut shards = (0..).map(engine::ShardId).zip(&self.cluster_report.shard_memberships);
            shards.any(|(shard, members)| {
                let voters = members.all_voters();
                !voters.contains(&node) && self.layout.awaits_vote(node, shard, &voters)
            })
        };
        (1..=9).filter(is_awaited).collect()
    }

    fn remove_voter(&mut self, node: NodeId) {
        for members in &mut self.cluster_report.shard_memberships {
            *members = members_with_voters(&(&members.all_voters() - &[node].into()));
        }
    }
}

#[test]
fn shards_await_the_vote_of_a_node_that_rejoins() {
    for request in [heal(Cure::Rejoin, 2), ClusterChange::Rejoin { node: 2 }] {
        let mut cluster = Cluster::of_members(4);
        cluster.stop_node(2);
        cluster.start_rejoin(2, &request).expect("the others have a quorum");
        cluster.remove_voter(2);
        cluster.layout.healing.rejoins.get_mut(&2).expect("recorded").is_retiring = false;
        assert_eq!(cluster.awaited_voters(), [2]);

        cluster.move_shards();
        assert_eq!(cluster.awaited_voters(), [0; 0]);
    }
}

#[test]
fn shards_await_no_vote_during_growth_or_an_evacuation() {
    for (node_count, replica_count) in [(1, 1), (3, 3)] {
        let mut cluster = Cluster::new(node_count, replica_count);
        cluster.start_change(&add_nodes_request(&[4, 5], Some(3)));
        assert_eq!(cluster.awaited_voters(), [0; 0]);
    }

    let mut cluster = Cluster::of_members(4);
    cluster.stop_node(2);
    cluster.start_change(&heal(Cure::Evacuate, 2));
    cluster.remove_voter(2);
    assert_eq!(cluster.awaited_voters(), [0; 0], "every remaining node takes over a replica");
}
