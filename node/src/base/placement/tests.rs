//! Tests the placement of shard replicas and leaders on random clusters. A failure prints its seed.

use super::*;

struct SplitMix64(u64);

impl SplitMix64 {
    fn below(&mut self, end: u16) -> u16 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        u16::try_from((mixed ^ (mixed >> 31)) % u64::from(end)).expect("the remainder is below `end`")
    }

    /// Returns up to 12 nodes with ids up to 16. If `zone_count` is 0, no node has an availability zone.
    fn random_nodes(&mut self, zone_count: u16) -> ZonesByNode {
        let count = 1 + self.below(12);
        let node = |_| {
            let zone = self.below(zone_count * 4 + 1).checked_sub(1).map(|zone| format!("zone-{}", zone / 4));
            (NodeId::from(1 + self.below(16)), zone)
        };
        (0..count).map(node).collect()
    }

    fn random_replica_count(&mut self) -> u16 {
        [1, 3, 3, 3, 5, 7][usize::from(self.below(6))]
    }
}

fn nodes_without_zones(count: u16) -> ZonesByNode {
    (1..=NodeId::from(count)).map(|id| (id, None)).collect()
}

fn voters(placement: &[ShardPlacement]) -> Vec<BTreeSet<NodeId>> {
    placement.iter().map(|shard| shard.voters.clone()).collect()
}

fn leaders(placement: &[ShardPlacement]) -> Vec<NodeId> {
    placement.iter().map(|shard| shard.leader).collect()
}

fn replica_count_on(placement: &[ShardPlacement], node: NodeId) -> usize {
    placement.iter().filter(|shard| shard.voters.contains(&node)).count()
}

/// Returns how many replicas must be copied to get from `before` to `after`.
fn copied_replica_count(before: &[ShardPlacement], after: &[ShardPlacement]) -> usize {
    before.iter().zip(after).map(|(before, after)| after.voters.difference(&before.voters).count()).sum()
}

fn differ_by_at_most_one(counts: impl Iterator<Item = usize> + Clone) -> bool {
    counts.clone().max() <= counts.min().map(|least| least + 1)
}

/// Asserts the properties that every placement must have.
fn assert_valid_placement(placement: &[ShardPlacement], nodes: &ZonesByNode, replica_count: u16, seed: u64) {
    let same_zone = |a: NodeId, b: NodeId| a == b || (nodes[&a].is_some() && nodes[&a] == nodes[&b]);
    let led_shard_count = |node: &NodeId| placement.iter().filter(|shard| shard.leader == *node).count();
    for ShardPlacement { voters, leader } in placement {
        assert_eq!(voters.len(), nodes.len().min(replica_count.into()), "seed {seed}");
        assert!(voters.contains(leader) && voters.iter().all(|node| nodes.contains_key(node)), "seed {seed}");
        assert!(
            voters.iter().all(|node| led_shard_count(leader) <= led_shard_count(node) + 1),
            "seed {seed}: leaders"
        );
        let voters_in_zone = |node| voters.iter().filter(|&&voter| same_zone(voter, node)).count();
        for (&voter, &other) in voters.iter().flat_map(|voter| nodes.keys().map(move |other| (voter, other)))
        {
            if !voters.contains(&other) {
                assert!(
                    voters_in_zone(voter) <= voters_in_zone(other) + 1,
                    "seed {seed}: zones of {voters:?}"
                );
                let could_move = same_zone(voter, other) || voters_in_zone(voter) > voters_in_zone(other);
                let is_uneven = replica_count_on(placement, voter) > replica_count_on(placement, other) + 1;
                assert!(!(could_move && is_uneven), "seed {seed}: node {voter} has more than node {other}");
            }
        }
    }
    if differ_by_at_most_one(nodes.keys().map(|&node| replica_count_on(placement, node))) {
        assert!(differ_by_at_most_one(nodes.keys().map(led_shard_count)), "seed {seed}: leaders");
    } else {
        assert!(nodes.values().any(Option::is_some), "seed {seed}: only zones excuse an imbalance");
    }
    assert_eq!(
        plan(&voters(placement), nodes, replica_count),
        placement,
        "seed {seed}: a second plan differs"
    );
}

#[test]
fn placement_stays_balanced_across_nodes_and_zones_after_changes() {
    for seed in 0..500 {
        let mut random = SplitMix64(seed);
        let (zone_count, shard_count) = (random.below(4), 1 + random.below(32));
        let (nodes, replica_count) = (random.random_nodes(zone_count), random.random_replica_count());
        let mut placement = plan_initial(&nodes, replica_count, shard_count);
        assert_valid_placement(&placement, &nodes, replica_count, seed);
        for _ in 0..3 {
            let (nodes, replica_count) = (random.random_nodes(zone_count), random.random_replica_count());
            placement = plan(&voters(&placement), &nodes, replica_count);
            assert_eq!(placement.len(), usize::from(shard_count), "seed {seed}");
            assert_valid_placement(&placement, &nodes, replica_count, seed);
        }
    }
}

#[test]
fn adding_nodes_copies_only_their_share_of_replicas() {
    for seed in 0..300 {
        let mut random = SplitMix64(seed);
        let (replica_count, shard_count) = (random.random_replica_count(), 1 + random.below(48));
        let old_node_count = replica_count + random.below(5);
        let new_node_count = old_node_count + 1 + random.below(6);
        let before = plan_initial(&nodes_without_zones(old_node_count), replica_count, shard_count);
        let after = plan(&voters(&before), &nodes_without_zones(new_node_count), replica_count);
        // The old nodes keep as many replicas as a balanced placement allows.
        let (share, remainder) =
            ((replica_count * shard_count) / new_node_count, (replica_count * shard_count) % new_node_count);
        let kept_max = usize::from(share * old_node_count + remainder.min(old_node_count));
        assert_eq!(
            copied_replica_count(&before, &after),
            usize::from(replica_count * shard_count) - kept_max,
            "seed {seed}"
        );
    }
}

#[test]
fn removing_node_copies_at_most_twice_its_replicas() {
    for seed in 0..300 {
        let mut random = SplitMix64(seed);
        let (replica_count, shard_count) = (random.random_replica_count(), 1 + random.below(48));
        let node_count = replica_count + 1 + random.below(8);
        let (mut nodes, removed) =
            (nodes_without_zones(node_count), NodeId::from(1 + random.below(node_count)));
        let before = plan_initial(&nodes, replica_count, shard_count);
        nodes.remove(&removed);
        let after = plan(&voters(&before), &nodes, replica_count);
        assert!(
            copied_replica_count(&before, &after) <= 2 * replica_count_on(&before, removed),
            "seed {seed}"
        );
    }
}

#[test]
fn leaders_are_round_robin_when_every_node_holds_every_shard() {
    for seed in 0..100 {
        let mut random = SplitMix64(seed);
        let (nodes, shard_count) = (random.random_nodes(2), 1 + random.below(32));
        let all_nodes = BTreeSet::from_iter(nodes.keys().copied());
        let expected =
            all_nodes.iter().cycle().map(|&leader| ShardPlacement { voters: all_nodes.clone(), leader });
        assert_eq!(
            plan_initial(&nodes, 12, shard_count),
            Vec::from_iter(expected.take(shard_count.into())),
            "seed {seed}"
        );
    }
}

#[test]
fn six_consecutive_shards_have_six_leaders_after_bootstrap_or_growth() {
    let nodes_with_zones = |count| (1..=count).map(|id| (id, Some(format!("zone-{}", id % 3)))).collect();
    for (three_nodes, six_nodes) in
        [(nodes_without_zones(3), nodes_without_zones(6)), (nodes_with_zones(3), nodes_with_zones(6))]
    {
        let grown = plan(&voters(&plan_initial(&three_nodes, 3, 12)), &six_nodes, 3);
        for placement in [plan_initial(&six_nodes, 3, 12), grown] {
            assert_eq!(leaders(&placement), [1, 2, 3, 4, 5, 6, 1, 2, 3, 4, 5, 6]);
            assert!(six_nodes.keys().all(|&node| replica_count_on(&placement, node) == 6));
        }
    }
}

#[test]
fn consecutive_shards_with_the_same_leader_get_different_leaders() {
    let mut leaders = [0, 0, 1, 1];
    separate_consecutive_leaders(&mut leaders, &[vec![0], vec![0, 1], vec![0, 1], vec![1]]);
    assert_eq!(leaders, [0, 1, 0, 1]);
}

/// Pins the initial voters, because nodes of different releases must bootstrap the same Raft groups.
#[test]
fn initial_voters_are_the_same_in_every_release() {
    let describe = |nodes: ZonesByNode| {
        let digits = |voters: &BTreeSet<NodeId>| String::from_iter(voters.iter().map(NodeId::to_string));
        Vec::from_iter(voters(&plan_initial(&nodes, 3, 8)).iter().map(digits)).join(" ")
    };
    assert_eq!(describe(nodes_without_zones(5)), "145 234 135 245 125 134 234 135");
    let nodes_with_zones = (1..=7).map(|id| (id, Some(format!("zone-{}", id % 3))));
    assert_eq!(describe(nodes_with_zones.collect()), "123 246 357 456 357 126 237 156");
}
