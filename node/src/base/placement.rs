//! Decides which nodes hold and lead each shard. The result depends only on the arguments.
//!
//! In order of priority: a shard's replicas are spread evenly over zones, nodes hold equal numbers of
//! replicas, and few replicas move. Leaders are balanced last, because a leadership transfer copies no data.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use raft::types::NodeId;

/// The zone of each storage node. A node with no zone counts as a zone of its own.
pub(crate) type ZonesByNode = BTreeMap<NodeId, Option<String>>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShardPlacement {
    pub(crate) voters: BTreeSet<NodeId>,
    /// The preferred leader, one of the voters.
    pub(crate) leader: NodeId,
}

/// Returns the initial placement of a new cluster. Every release must compute the same result, because each
/// node computes it independently during bootstrap.
pub(crate) fn plan_initial(nodes: &ZonesByNode, replica_count: u16, shard_count: u16) -> Vec<ShardPlacement> {
    let leaders = nodes.keys().cycle().take(usize::from(shard_count));
    plan(&Vec::from_iter(leaders.map(|&leader| BTreeSet::from([leader]))), nodes, replica_count)
}

/// Returns a balanced placement on `nodes` that is close to the `current` voters of each shard. The number of
/// replicas per shard is capped at the number of nodes. Without nodes, the result is empty.
pub(crate) fn plan(
    current: &[BTreeSet<NodeId>],
    nodes: &ZonesByNode,
    replica_count: u16,
) -> Vec<ShardPlacement> {
    if nodes.is_empty() {
        return Vec::new();
    }
    let ids = Vec::from_iter(nodes.keys().copied());
    let zones = nodes
        .values()
        .enumerate()
        .map(|(node, zone)| nodes.values().position(|other| zone.is_some() && other == zone).unwrap_or(node));
    let planner = Planner { zones: zones.collect(), current_voters: voter_indexes(current, &ids) };
    let voters = planner.place_replicas(usize::from(replica_count).clamp(1, ids.len()));
    let leaders = planner.place_leaders(&voters);
    let placement = |(voters, leader): (Vec<usize>, usize)| ShardPlacement {
        voters: voters.into_iter().map(|node| ids[node]).collect(),
        leader: ids[leader],
    };
    voters.into_iter().zip(leaders).map(placement).collect()
}

/// Returns a balanced choice of leaders among the `voters` of each shard.
///
/// # Panics
/// Panics if a shard has no voter.
pub(crate) fn choose_leaders(voters: &[BTreeSet<NodeId>]) -> Vec<NodeId> {
    let ids = Vec::from_iter(BTreeSet::from_iter(voters.iter().flatten().copied()));
    let planner = Planner { zones: (0..ids.len()).collect(), current_voters: voter_indexes(voters, &ids) };
    planner.place_leaders(&planner.current_voters).into_iter().map(|node| ids[node]).collect()
}

/// Converts each shard's `voters` to their indexes in `ids`. Leaves out the voters that are not in `ids`.
fn voter_indexes(voters: &[BTreeSet<NodeId>], ids: &[NodeId]) -> Vec<Vec<usize>> {
    voters.iter().map(|voters| voters.iter().filter_map(|id| ids.binary_search(id).ok()).collect()).collect()
}

/// Computes a placement. Nodes are identified by their index in the sorted list of node ids.
struct Planner {
    /// The zone of each node, as the position of the zone's first node.
    zones: Vec<usize>,
    /// The nodes that already hold each shard.
    current_voters: Vec<Vec<usize>>,
}

impl Planner {
    /// Returns the node that would lead `shard` if the nodes took turns. The planner prefers to place a
    /// replica on that node, so that consecutive shards get different leaders. This spreads the load of a
    /// product whose stock is split over consecutive shards.
    fn round_robin_leader(&self, shard: usize) -> usize {
        shard % self.zones.len()
    }

    /// Returns how many of `voters` are in the zone of `node`.
    fn voters_in_zone(&self, voters: &[usize], node: usize) -> usize {
        voters.iter().filter(|&&voter| self.zones[voter] == self.zones[node]).count()
    }

    fn place_replicas(&self, replica_count: usize) -> Vec<Vec<usize>> {
        let mut assignment = Assignment::new(self.current_voters.clone(), self.zones.len());
        for shard in 0..self.current_voters.len() {
            self.resize_and_spread(&mut assignment, shard, replica_count);
        }
        assignment.balance(|shard, voters, from, to| {
            let keeps_spread = self.zones[from] == self.zones[to]
                || self.voters_in_zone(voters, from) > self.voters_in_zone(voters, to);
            keeps_spread.then(|| {
                let is_new = |node: &usize| !self.current_voters[shard].contains(node);
                let added_copy_count = i8::from(is_new(&to)) - i8::from(is_new(&from));
                let leader = self.round_robin_leader(shard);
                (
                    added_copy_count,
                    from == leader,
                    to != leader,
                    voters.iter().filter(|node| is_new(node)).count(),
                )
            })
        });
        assignment.nodes_by_shard
    }

    /// Gives `shard` exactly `replica_count` nodes, as evenly over the zones as their sizes allow.
    fn resize_and_spread(&self, assignment: &mut Assignment, shard: usize, replica_count: usize) {
        let node_count = self.zones.len();
        loop {
            let voters = &assignment.nodes_by_shard[shard];
            let rank = |&node: &usize| {
                let distance = (node + node_count - self.round_robin_leader(shard)) % node_count;
                (self.voters_in_zone(voters, node), assignment.shard_counts[node], distance)
            };
            let worst = voters.iter().copied().max_by_key(rank);
            let best = (0..node_count).filter(|node| !voters.contains(node)).min_by_key(rank);
            match (worst, best) {
                (_, Some(best)) if voters.len() < replica_count => assignment.add(shard, best),
                (Some(worst), _) if voters.len() > replica_count => assignment.remove(shard, worst),
                (Some(worst), Some(best)) if rank(&worst).0 > rank(&best).0 + 1 => {
                    assignment.remove(shard, worst)
                }
                _ => return,
            }
        }
    }

    fn place_leaders(&self, voters: &[Vec<usize>]) -> Vec<usize> {
        let preferred = |(shard, voters): (usize, &Vec<usize>)| {
            Vec::from_iter(voters.iter().copied().filter(|&node| node == self.round_robin_leader(shard)))
        };
        let mut assignment =
            Assignment::new(voters.iter().enumerate().map(preferred).collect(), self.zones.len());
        for (shard, voters) in voters.iter().enumerate() {
            if assignment.nodes_by_shard[shard].is_empty() {
                // Break ties by node id, because the order of `voters` depends on which replicas have just
                // moved.
                let leader = voters.iter().min_by_key(|&&node| (assignment.shard_counts[node], node));
                assignment.add(shard, *leader.expect("every shard has a voter"));
            }
        }
        assignment.balance(|shard, _, from, to| {
            voters[shard].contains(&to).then(|| from == self.round_robin_leader(shard))
        });
        let mut leaders = assignment.nodes_by_shard.concat();
        separate_consecutive_leaders(&mut leaders, voters);
        leaders
    }
}

/// Swaps leaders between shards so that fewer consecutive shards have the same leader. A swap does not change
/// how many shards each node leads.
fn separate_consecutive_leaders(leaders: &mut [usize], voters: &[Vec<usize>]) {
    let count_repeats = |leaders: &[usize]| leaders.windows(2).filter(|pair| pair[0] == pair[1]).count();
    for second_shard in 1..leaders.len() {
        if leaders[second_shard] != leaders[second_shard - 1] {
            continue;
        }
        for shard in [second_shard, second_shard - 1] {
            for other_shard in 0..leaders.len() {
                let own_leader = leaders[shard];
                let other_leader = leaders[other_shard];
                let can_swap = own_leader != other_leader
                    && voters[shard].contains(&other_leader)
                    && voters[other_shard].contains(&own_leader);
                if can_swap && leaders[second_shard] == leaders[second_shard - 1] {
                    let before = count_repeats(leaders);
                    leaders.swap(shard, other_shard);
                    if count_repeats(leaders) >= before {
                        leaders.swap(shard, other_shard);
                    }
                }
            }
        }
    }
}

/// The nodes that each shard is assigned to, and the number of shards that each node has.
struct Assignment {
    nodes_by_shard: Vec<Vec<usize>>,
    shard_counts: Vec<usize>,
}

/// The transfer of `shard` from one node to another.
#[derive(Clone, Copy)]
struct Reassignment {
    shard: usize,
    from: usize,
    to: usize,
}

impl Assignment {
    fn new(nodes_by_shard: Vec<Vec<usize>>, node_count: usize) -> Assignment {
        let mut shard_counts = vec![0; node_count];
        for &node in nodes_by_shard.iter().flatten() {
            shard_counts[node] += 1;
        }
        Assignment { nodes_by_shard, shard_counts }
    }

    fn add(&mut self, shard: usize, node: usize) {
        self.nodes_by_shard[shard].push(node);
        self.shard_counts[node] += 1;
    }

    fn remove(&mut self, shard: usize, node: usize) {
        self.nodes_by_shard[shard].retain(|&other| other != node);
        self.shard_counts[node] -= 1;
    }

    /// Evens out the number of shards per node. `cost(shard, shard_nodes, from, to)` returns the cost of a
    /// reassignment, or `None` to forbid it.
    fn balance<C: Ord>(&mut self, cost: impl Fn(usize, &[usize], usize, usize) -> Option<C>) {
        // A node that cannot give away a shard is never tried again. The most loaded node is always tried
        // first, so later reassignments start at nodes with no higher load and cannot help that node.
        let mut candidate_sources = BTreeSet::from_iter(0..self.shard_counts.len());
        while let Some(&source) =
            candidate_sources.iter().min_by_key(|&&node| Reverse(self.shard_counts[node]))
        {
            let chain = self.find_reassignment_chain(source, &cost);
            if chain.is_empty() {
                candidate_sources.remove(&source);
            }
            for Reassignment { shard, from, to } in chain {
                self.remove(shard, from);
                self.add(shard, to);
            }
        }
    }

    /// Returns a shortest chain of reassignments from `source` to the least loaded node that it can reach.
    /// Returns an empty chain unless that node has at least two shards fewer than `source`. Chains are needed
    /// because zones and voter sets can forbid a direct reassignment.
    fn find_reassignment_chain<C: Ord>(
        &self,
        source: usize,
        cost: &impl Fn(usize, &[usize], usize, usize) -> Option<C>,
    ) -> Vec<Reassignment> {
        let lowest_shard_count = self.shard_counts.iter().copied().min().unwrap_or(0);
        let mut reached_by: Vec<Option<Reassignment>> = vec![None; self.shard_counts.len()];
        let mut queue = VecDeque::from([source]);
        let mut chain_end = source;

        while let Some(from) = queue.pop_front().filter(|_| self.shard_counts[chain_end] > lowest_shard_count)
        {
            let source_shards = Vec::from_iter(
                self.nodes_by_shard.iter().enumerate().filter(|(_, nodes)| nodes.contains(&from)),
            );
            let mut reassignments = Vec::new();
            for to in (0..self.shard_counts.len()).filter(|&to| to != source && reached_by[to].is_none()) {
                let candidates = source_shards.iter().filter(|(_, nodes)| !nodes.contains(&to));
                let costs =
                    candidates.filter_map(|&(shard, nodes)| Some((cost(shard, nodes, from, to)?, shard)));
                reassignments.extend(costs.min().map(|(cost, shard)| (cost, shard, to)));
            }

            reassignments.sort();
            for (_, shard, to) in reassignments {
                reached_by[to] = Some(Reassignment { shard, from, to });
                queue.push_back(to);
                if self.shard_counts[to] < self.shard_counts[chain_end] {
                    chain_end = to;
                }
            }
        }

        if self.shard_counts[chain_end] + 2 > self.shard_counts[source] {
            return Vec::new();
        }
        std::iter::successors(reached_by[chain_end], |reassignment| reached_by[reassignment.from]).collect()
    }
}

#[cfg(test)]
mod tests;
