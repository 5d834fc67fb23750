//! The simulated operator's record of the cluster's nodes. Clients choose nodes from this record. The
//! simulation starts and stops machines as `machine_requests` asks.

use std::collections::BTreeSet;

use engine::ShardId;

#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterLayout {
    /// The nodes that clients send requests to, in id order.
    pub(crate) nodes: Vec<u64>,
    /// Every gateway, including gateways that are not yet or no longer in `nodes`.
    pub(crate) gateways: BTreeSet<u64>,
    pub(crate) replica_count: u16,
    /// The nodes that the operator has begun to remove or replace. The cluster must not expel any other node.
    pub(crate) leaving_nodes: BTreeSet<u64>,
    /// The nodes that have ever started with another data directory. The cluster may reject their directories.
    pub(crate) rejoined_nodes: BTreeSet<u64>,
    /// The nodes that may be waiting for a rejoin now.
    pub(crate) rejoining_nodes: BTreeSet<u64>,
    /// The nodes that were wiped, and have neither been admitted nor got their disk back.
    pub(crate) empty_nodes: BTreeSet<u64>,
    /// The only node that gets a wrong clock or damaged files, in a run in which it may also lose its directory.
    pub(crate) faulty_node: Option<u64>,
    /// Whether the simulation is injecting faults, so that the operator may cause some too.
    pub(crate) is_fault_phase: bool,
    /// Whether the operator is still adding, removing or replacing nodes.
    pub(crate) is_changing: bool,
    /// A fault that a client wants for a shard's leader. Only a fault phase obliges.
    pub(crate) leader_fault: Option<(ShardId, LeaderFault)>,
    /// Requests that the simulation has not carried out yet.
    pub(crate) machine_requests: Vec<MachineRequest>,
    last_node_id: u64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum LeaderFault {
    /// A kill, a graceful restart or a pause.
    Outage,
    /// Pauses this node while all others restart, so that the next leader has just started.
    RestartAllBut(u64),
    SlowApply,
}

#[derive(Clone, Debug)]
pub(crate) enum MachineRequest {
    /// Starts a node without data. Its configuration lists the nodes of the given layout.
    Start(u64, Box<ClusterLayout>),
    /// Stops a node that has left the cluster.
    Stop(u64),
    /// Cuts the power of a node permanently, while it is still a member of the cluster.
    FailPermanently(u64),
    /// Crashes a node, and restarts it with an empty disk.
    Wipe(u64),
    /// Crashes a node, and restarts it with the disk that it had before the current one.
    ReturnDisk(u64),
    /// Keeps a node down for this many milliseconds.
    Outage(u64, u64),
}

impl ClusterLayout {
    /// Returns the nodes of a new cluster. The gateways have the highest ids.
    pub(crate) fn initial(replica_count: u16, storage_count: u64, gateway_count: u64) -> ClusterLayout {
        let last_node_id = storage_count + gateway_count;
        let (nodes, gateways) = ((1..=last_node_id).collect(), (storage_count + 1..=last_node_id).collect());
        ClusterLayout { nodes, gateways, replica_count, last_node_id, ..ClusterLayout::default() }
    }

    pub(crate) fn storage_nodes(&self) -> Vec<u64> {
        self.nodes.iter().copied().filter(|node| !self.gateways.contains(node)).collect()
    }

    /// Requests `count` new nodes without data, and returns their ids. Clients do not use them yet.
    pub(crate) fn request_new_nodes(&mut self, count: u64, are_gateways: bool) -> Vec<u64> {
        let new_nodes = Vec::from_iter(self.last_node_id + 1..=self.last_node_id + count);
        self.last_node_id += count;
        if are_gateways {
            self.gateways.extend(&new_nodes);
        }
        let nodes = [self.nodes.as_slice(), new_nodes.as_slice()].concat();
        let configured_layout =
            Box::new(ClusterLayout { nodes, machine_requests: Vec::new(), ..self.clone() });
        self.machine_requests
            .extend(new_nodes.iter().map(|&node| MachineRequest::Start(node, configured_layout.clone())));
        new_nodes
    }

    /// Stops the clients from using `node`.
    pub(crate) fn remove_node(&mut self, node: u64) {
        self.nodes.retain(|&other| other != node);
    }
}
