//! Tests that healing gives a node only what it has room for, and that an evacuation can be ended.

use std::time::Duration;

use super::*;
use crate::cluster::membership::capacity;
use crate::cluster::membership::cures::room::give_back;
use crate::replica::size::ReplicaSize;

const MIB: u64 = 1 << 20;
/// The node that dies. In a cluster of four, it holds four of the six shards, like node 1. The others hold five.
const DEAD: NodeId = 2;
const EVACUATE: ClusterChange = ClusterChange::Heal { cure: Cure::Evacuate, node: DEAD };

impl Cluster {
    /// Returns a cluster without node [`DEAD`], in which a replica takes 100 MiB of memory and 40 MiB of disk space, and
    /// a node can hold `replicas_max` within its margin.
    fn with_dead_node(node_count: NodeId, replicas_max: u64) -> Cluster {
        let mut cluster = Cluster::of_members(node_count);
        cluster.stop_node(DEAD);
        cluster.measure(replicas_max);
        cluster
    }

    fn measure(&mut self, replicas_max: u64) {
        let report = &mut self.cluster_report;
        let size = ReplicaSize { state_bytes: 20 * MIB, weight: 70 * MIB / 128, file_bytes: 0 };
        assert_eq!(size.memory_bytes(), 100 * MIB);

        let measure_node = |node| {
            let shards = (0..).zip(&report.shard_memberships).filter(|(_, members)| members.contains(node));
            let replicas = BTreeMap::from_iter(shards.map(|(shard, _)| (shard, size)));
            let capacity = Capacity {
                memory_used_bytes: replicas.len() as u64 * 100 * MIB,
                memory_limit_bytes: Some(replicas_max * 125 * MIB),
                segment_bytes: MIB,
                replicas,
                ..Capacity::default()
            };
            (node, capacity)
        };
        report.capacities = report.responding_nodes().into_iter().map(measure_node).collect();
    }

    fn capacity_mut(&mut self, node: NodeId) -> &mut Capacity {
        self.cluster_report.capacities.get_mut(&node).expect("the node runs")
    }

    fn moves(&self) -> &[PlannedMove] {
        &self.layout.active_change.as_ref().expect("a change is in progress").moves
    }

    /// Returns how many replicas each of nodes 1 to 4 has after the change in progress.
    fn planned_counts(&self) -> [usize; 4] {
        for (planned, leader) in self.moves().iter().zip(&self.layout.preferred_leaders) {
            assert!(planned.target_voters.contains(leader), "{planned:?} lacks its leader {leader}");
        }
        [1, 2, 3, 4].map(|node| self.moves().iter().filter(|it| it.target_voters.contains(&node)).count())
    }

    /// Returns the first shard that the change in progress moves to `node`.
    fn shard_moving_to(&self, node: NodeId) -> usize {
        self.moves().iter().position(|planned| planned.incoming_nodes().contains(&node)).expect("a move")
    }

    fn finish_move(&mut self, shard: usize) {
        self.cluster_report.shard_memberships[shard] =
            members_with_voters(&self.moves()[shard].target_voters);
    }

    fn give_back(&mut self) -> Vec<NodeId> {
        let report = &self.cluster_report;
        give_back(&mut self.layout, &report.shard_memberships, &report.capacities).into_keys().collect()
    }
}

#[test]
fn evacuation_moves_only_what_fits_and_the_rest_when_there_is_room() {
    Cluster::with_dead_node(4, 4).assert_refuses(&EVACUATE, "MiB of memory, but needs to stay below 400 MiB");

    let mut cluster = Cluster::with_dead_node(4, 5);
    cluster.start_change(&EVACUATE);
    assert_eq!(cluster.planned_counts(), [5, 3, 5, 5]);

    cluster.complete_change();
    cluster.measure(5);
    cluster.assert_refuses(&EVACUATE, "would use about 600 MiB of memory");

    cluster.measure(6);
    cluster.start_change(&EVACUATE);
    assert_eq!(cluster.planned_counts(), [6, 0, 6, 6]);
}

#[test]
fn shard_with_a_long_log_does_not_hide_the_memory_of_the_others() {
    let mut cluster = Cluster::with_dead_node(4, 4);
    let staying = cluster.cluster_report.shard_memberships.iter().position(|members| !members.contains(DEAD));
    let staying = u16::try_from(staying.expect("two shards lack the node")).expect("a small number");

    for capacity in cluster.cluster_report.capacities.values_mut() {
        capacity.memory_limit_bytes = Some(600 * MIB);
        capacity.replicas.get_mut(&staying).expect("the running nodes have it").state_bytes = 500 * MIB;
    }
    cluster.assert_refuses(&EVACUATE, "needs to stay below 480 MiB");
}

#[test]
fn evacuation_leaves_disk_space_for_the_log_and_the_snapshots() {
    let with_free_space = |mebibytes: u64| {
        let mut cluster = Cluster::with_dead_node(4, 6);
        for node in [1, 3, 4] {
            cluster.capacity_mut(node).disk_free_bytes = Some(mebibytes * MIB);
        }
        cluster
    };

    // Two snapshots of the new replica, one of each of the four present ones, and eight segments.
    with_free_space(127).assert_refuses(&EVACUATE, "MiB of free disk space, but has 127 MiB");

    let mut cluster = with_free_space(128);
    cluster.start_change(&EVACUATE);
    assert_eq!(cluster.planned_counts(), [5, 3, 5, 5]);
}

#[test]
fn replicas_go_to_the_nodes_that_have_room() {
    let mut cluster = Cluster::with_dead_node(6, 6);
    cluster.capacity_mut(1).is_short_of_memory = true;
    cluster.cluster_report.resting_nodes.insert(3, Duration::from_secs(60));

    assert_eq!(cluster.start_change(&EVACUATE), [1, 3, 4, 5, 6]);
    for planned in cluster.moves() {
        assert_eq!(planned.target_voters.len(), 3);
        assert!(planned.incoming_nodes().is_disjoint(&[1, 3].into()), "{planned:?}");
    }

    let mut cluster = Cluster::with_dead_node(4, 6);
    cluster.cluster_report.capacities.clear();
    cluster.assert_refuses(&EVACUATE, "has not reported its memory");
}

#[test]
fn readmission_waits_until_the_whole_share_fits() {
    let mut cluster = Cluster::with_dead_node(4, 6);
    cluster.start_change(&EVACUATE);
    cluster.complete_change();
    cluster.start_node(DEAD);

    cluster.measure(2);
    cluster.assert_refuses(&heal(Cure::Readmit, DEAD), "no room for shard");

    cluster.measure(6);
    cluster.start_change(&heal(Cure::Readmit, DEAD));
    assert_eq!(cluster.planned_counts()[1], 4);
    assert!(cluster.moves().iter().all(|planned| planned.target_voters.len() == 3));
}

#[test]
fn operator_is_warned_of_a_shortage_but_not_stopped() {
    for (replicas_max, warning_count) in [(6, 0), (5, 3)] {
        let mut cluster = Cluster::with_dead_node(4, replicas_max);
        assert_eq!(cluster.start_change(&remove_node_request(DEAD)), [1, 3, 4]);

        let warnings = capacity::warnings(cluster.moves(), &cluster.cluster_report.capacities);
        assert_eq!(warnings.len(), warning_count, "{warnings:?}");
    }
}

#[test]
fn unfinished_moves_to_a_node_that_runs_short_are_given_back() {
    let mut cluster = Cluster::with_dead_node(4, 6);
    cluster.start_change(&EVACUATE);
    assert_eq!(cluster.give_back(), [0; 0]);

    cluster.finish_move(cluster.shard_moving_to(1));
    cluster.measure(6);
    cluster.capacity_mut(1).memory_used_bytes = 600 * MIB;
    assert_eq!(cluster.give_back(), [1]);
    assert_eq!(cluster.planned_counts(), [5, 1, 6, 6]);
}

#[test]
fn replica_that_is_being_loaded_is_not_counted_twice() {
    let mut cluster = Cluster::with_dead_node(4, 6);
    cluster.start_change(&EVACUATE);
    let shard = u16::try_from(cluster.shard_moving_to(3)).expect("a small number");

    let loading = ReplicaSize { state_bytes: 20 * MIB, ..ReplicaSize::default() };
    cluster.capacity_mut(3).replicas.insert(shard, loading);
    cluster.capacity_mut(3).memory_used_bytes = 670 * MIB;
    assert_eq!(cluster.give_back(), [0; 0]);

    cluster.capacity_mut(3).memory_used_bytes = 680 * MIB;
    assert_eq!(cluster.give_back(), [3]);
}

#[test]
fn replica_that_is_left_from_earlier_makes_no_room() {
    let mut cluster = Cluster::with_dead_node(4, 6);
    cluster.start_change(&EVACUATE);
    cluster.complete_change();
    cluster.start_node(DEAD);
    cluster.measure(6);

    let replicas = cluster.capacity_mut(1).replicas.clone();
    cluster.capacity_mut(DEAD).replicas = replicas;
    cluster.capacity_mut(DEAD).memory_used_bytes = 600 * MIB;
    cluster.assert_refuses(&heal(Cure::Readmit, DEAD), "would use about 700 MiB");
}

#[test]
fn move_that_ends_as_it_is_given_back_does_not_wait_for_the_dead_node() {
    let mut cluster = Cluster::with_dead_node(4, 6);
    cluster.start_change(&EVACUATE);
    let shard = cluster.shard_moving_to(1);
    let moved = members_with_voters(&cluster.moves()[shard].target_voters);

    cluster.capacity_mut(1).is_short_of_memory = true;
    assert_eq!(cluster.give_back(), [1]);
    assert_eq!(cluster.planned_counts(), [4, 2, 6, 6]);

    cluster.cluster_report.shard_memberships[shard] = moved;
    assert_eq!(cluster.give_back(), [0; 0]);
    assert_eq!(cluster.planned_counts(), [5, 1, 6, 6]);
}

#[test]
fn shard_that_stays_does_not_wait_for_a_node_that_died_during_its_rejoin() {
    let mut cluster = Cluster::with_dead_node(4, 5);
    cluster.start_rejoin(DEAD, &heal(Cure::Rejoin, DEAD)).expect("the others have a quorum");

    cluster.start_change(&EVACUATE);
    assert_eq!(cluster.planned_counts(), [5, 0, 5, 5]);
    assert!(cluster.layout.rejoining_nodes().is_empty());
}

#[test]
fn rejoin_replaces_the_evacuation_of_its_node_and_cannot_be_aborted() {
    for request in [heal(Cure::Rejoin, DEAD), ClusterChange::Rejoin { node: DEAD }] {
        let mut cluster = Cluster::with_dead_node(4, 6);
        cluster.start_change(&EVACUATE);
        cluster.finish_move(cluster.shard_moving_to(1));

        cluster.start_rejoin(DEAD, &request).expect("the evacuation gives way");
        assert!(cluster.layout.is_in_progress(&request));
        assert_eq!(cluster.planned_counts(), [5, 3, 5, 5]);
        cluster.assert_refuses(&ClusterChange::Abort, "a rejoin cannot be aborted");
    }
}

#[test]
fn aborted_evacuation_keeps_what_has_moved_and_waits_for_an_operator() {
    let mut cluster = Cluster::with_dead_node(4, 6);
    cluster.start_change(&EVACUATE);
    cluster.finish_move(cluster.shard_moving_to(1));

    cluster.start_change(&ClusterChange::Abort);
    assert_eq!(cluster.planned_counts(), [5, 3, 5, 5]);
    cluster.complete_change();
    cluster.assert_refuses(&EVACUATE, "its evacuation was aborted");

    assert_eq!(cluster.start_change(&ClusterChange::Rebalance { replica_count: None }), [1, 3, 4]);
    assert!(cluster.layout.healing.aborted_evacuations.is_empty());
}

#[test]
fn aborted_readmission_does_not_start_again() {
    let mut cluster = Cluster::with_dead_node(4, 6);
    cluster.start_change(&EVACUATE);
    cluster.complete_change();
    cluster.start_node(DEAD);
    cluster.measure(6);
    cluster.start_change(&heal(Cure::Readmit, DEAD));

    assert_eq!(cluster.start_change(&ClusterChange::Abort), [1, 3, 4]);
    assert!(cluster.layout.healing.evacuated_nodes.is_empty());
}
