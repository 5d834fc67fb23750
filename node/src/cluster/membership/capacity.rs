//! Estimates whether a node has the memory and the disk space for more replicas. This module does no I/O.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use raft::types::NodeId;

use crate::cluster::membership::layout::PlannedMove;
use crate::replica::size::ReplicaSize;

/// What a node uses, and what it has left.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Capacity {
    pub(crate) memory_used_bytes: u64,
    /// `None` if there is no limit.
    pub(crate) memory_limit_bytes: Option<u64>,
    /// Whether the node stores no new holds. That lasts until its usage is well below the level at which it started.
    pub(crate) is_short_of_memory: bool,
    /// `None` if the file system does not tell.
    pub(crate) disk_free_bytes: Option<u64>,
    pub(crate) segment_bytes: u64,
    pub(crate) replicas: BTreeMap<u16, ReplicaSize>,
}

impl Capacity {
    fn state_bytes(&self) -> u64 {
        self.replicas.values().map(|replica| replica.state_bytes).fold(0, u64::saturating_add)
    }

    /// Returns what this node's replica of `shard` would take on another node.
    fn demand_of(&self, shard: u16) -> Option<Demand> {
        let replica = self.replicas.get(&shard)?;
        Some(Demand {
            memory_bytes: replica.memory_bytes(),
            // A snapshot is deleted only after its successor is written.
            disk_bytes: replica.state_bytes.saturating_mul(2).saturating_add(replica.file_bytes),
        })
    }
}

/// The capacity of each node that has reported it.
pub(crate) type Capacities = BTreeMap<NodeId, Capacity>;

/// What a node must have left after it has taken its replicas.
#[derive(Clone, Copy)]
pub(crate) struct Margin {
    memory_percent_max: u64,
    free_segments_min: u64,
    /// Whether the moves have begun, so that a replica on a new node is one that is arriving.
    is_under_way: bool,
}

impl Margin {
    /// Leaves room to sell, and for an error in the estimate.
    pub(crate) const TO_START: Margin =
        Margin { memory_percent_max: 80, free_segments_min: 8, is_under_way: false };
    /// At these levels, a node refuses holds and drops events early.
    pub(crate) const TO_GO_ON: Margin =
        Margin { memory_percent_max: 90, free_segments_min: 4, is_under_way: true };
}

#[derive(Clone, Copy, Default)]
struct Demand {
    memory_bytes: u64,
    disk_bytes: u64,
}

/// Why a node should get no further replica.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Shortage {
    #[error(
        "node {node} would use about {} MiB of memory, but needs to stay below {} MiB to go on selling; give it more",
        .needed_bytes.div_ceil(1 << 20), .allowed_bytes >> 20
    )]
    Memory { node: NodeId, needed_bytes: u64, allowed_bytes: u64 },
    #[error("node {node} is short of memory; give it more")]
    ShortOfMemory { node: NodeId },
    #[error(
        "node {node} would need about {} MiB of free disk space, but has {} MiB; free some, or enlarge the volume",
        .needed_bytes.div_ceil(1 << 20), .free_bytes >> 20
    )]
    Disk { node: NodeId, needed_bytes: u64, free_bytes: u64 },
    #[error(
        "node {node} ran short during the last move, so it gets no replicas for {seconds} s; give it more memory or disk \
         space, and run `flashsale cluster rebalance`"
    )]
    RanShort { node: NodeId, seconds: u64 },
    #[error("node {node} has not reported its memory and disk space")]
    Unknown { node: NodeId },
}

/// Counts the replicas that a change gives to each node against what the node has left.
pub(crate) struct Budget<'a> {
    capacities: &'a Capacities,
    margin: Margin,
    taken: BTreeMap<NodeId, Demand>,
}

impl Budget<'_> {
    pub(crate) fn new(capacities: &Capacities, margin: Margin) -> Budget<'_> {
        Budget { capacities, margin, taken: BTreeMap::new() }
    }

    /// Sets aside the room for a replica of `shard` on `node`. A replica that leaves the node makes no room, because it
    /// may leave last.
    ///
    /// # Errors
    /// Fails, and sets nothing aside, if the node would be left without the margin.
    pub(crate) fn take(&mut self, node: NodeId, shard: u16) -> Result<(), Shortage> {
        let capacity = self.capacities.get(&node).ok_or(Shortage::Unknown { node })?;
        let mut total = self.taken.get(&node).copied().unwrap_or_default();

        let whole = self.demand_of(shard);

        // The node's memory includes an unknown part of a replica that is arriving, so only the measurement counts then.
        // A replica that is left from earlier makes no room, because a snapshot is loaded beside it.
        let is_arriving =
            self.margin.is_under_way && capacity.replicas.get(&shard).is_some_and(|it| it.state_bytes > 0);
        if !is_arriving {
            total.memory_bytes = total.memory_bytes.saturating_add(whole.memory_bytes);
        }

        let arrived = capacity.demand_of(shard).unwrap_or_default();
        total.disk_bytes =
            total.disk_bytes.saturating_add(whole.disk_bytes.saturating_sub(arrived.disk_bytes));

        self.check(node, capacity, total)?;
        self.taken.insert(node, total);
        Ok(())
    }

    /// Returns the highest estimate among the shard's replicas.
    fn demand_of(&self, shard: u16) -> Demand {
        let demands = self.capacities.values().filter_map(|capacity| capacity.demand_of(shard));
        demands.fold(Demand::default(), |most, demand| Demand {
            memory_bytes: most.memory_bytes.max(demand.memory_bytes),
            disk_bytes: most.disk_bytes.max(demand.disk_bytes),
        })
    }

    fn check(&self, node: NodeId, capacity: &Capacity, added: Demand) -> Result<(), Shortage> {
        if capacity.is_short_of_memory {
            return Err(Shortage::ShortOfMemory { node });
        }

        let needed_bytes = capacity.memory_used_bytes.saturating_add(added.memory_bytes);
        let allowed_bytes =
            capacity.memory_limit_bytes.map(|limit| limit / 100 * self.margin.memory_percent_max);
        if let Some(allowed_bytes) = allowed_bytes.filter(|&allowed| needed_bytes > allowed) {
            return Err(Shortage::Memory { node, needed_bytes, allowed_bytes });
        }

        // The node's present replicas need room for their next snapshots too.
        let for_log = capacity.segment_bytes.saturating_mul(self.margin.free_segments_min);
        let needed_bytes = added.disk_bytes.saturating_add(for_log).saturating_add(capacity.state_bytes());
        match capacity.disk_free_bytes.filter(|&free| free < needed_bytes) {
            Some(free_bytes) => Err(Shortage::Disk { node, needed_bytes, free_bytes }),
            None => Ok(()),
        }
    }
}

/// Returns a warning for each node that lacks room for what an operator's change gives it.
pub(super) fn warnings(moves: &[PlannedMove], capacities: &Capacities) -> Vec<String> {
    let mut budget = Budget::new(capacities, Margin::TO_START);
    let mut shortages = BTreeMap::new();

    for (shard, planned) in (0..).zip(moves) {
        for node in planned.incoming_nodes().into_iter().filter(|node| capacities.contains_key(node)) {
            if let Err(shortage) = budget.take(node, shard) {
                shortages.entry(node).or_insert_with(|| format!("shard {shard} may not fit: {shortage}"));
            }
        }
    }
    shortages.into_values().collect()
}
