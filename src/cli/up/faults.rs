//! Breaks the nodes of a local cluster, and undoes that. Only the cluster's own child processes are touched.

use std::collections::BTreeSet;
use std::time::Duration;

use relay::{LinkState, ProxyNetwork};
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

use super::{Error, LocalCluster};
use crate::cluster_watch::{ClusterWatch, check_healthy};

/// How long a node may take to be healthy again. That includes a rejoin.
pub const HEALING_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// End the node with SIGKILL, like a crash.
    Kill,
    /// End the node with SIGTERM, so that it hands over first.
    Stop,
    /// Freeze the node with SIGSTOP, like a hung machine.
    Pause,
    /// Drop all traffic between the node and its peers. Clients still reach it.
    Isolate,
    /// Kill the node and delete its data, like a lost disk.
    Wipe,
}

impl Fault {
    /// Returns a sentence such as "node 2 is killed".
    pub fn describe(self, node: u64) -> String {
        let state = match self {
            Fault::Kill => "killed",
            Fault::Stop => "stopped",
            Fault::Pause => "paused",
            Fault::Isolate => "isolated from its peers",
            Fault::Wipe => "killed, and its data is deleted",
        };
        format!("node {node} is {state}")
    }
}

/// The faults of running nodes. A node that has exited is simply absent from [`LocalCluster::nodes`].
#[derive(Debug, Default)]
pub(super) struct ActiveFaults {
    paused: BTreeSet<u64>,
    isolated: BTreeSet<u64>,
    /// Carries the traffic between the nodes. It starts only when an isolation needs it.
    pub(super) relay: Option<ProxyNetwork>,
}

impl LocalCluster {
    /// Checks that `fault` is possible in the node's current state.
    pub(super) fn check_fault(&mut self, fault: Fault, id: u64) -> Result<(), Error> {
        let path = self.cluster_dir.node_data_path(id);
        match fault {
            Fault::Kill | Fault::Stop | Fault::Pause if self.node(id).is_none() => {
                Err(Error::NodeNotRunning { node: id })
            }
            Fault::Isolate if self.ports.node_count == 1 => Err(Error::NoPeers),
            Fault::Wipe if !path.exists() => Err(Error::NothingToWipe { node: id, path }),
            _ => Ok(()),
        }
    }

    /// Returns once the fault has taken effect. An isolation needs the relay, and a wipe does not check that other nodes
    /// have the data.
    pub async fn inject(&mut self, fault: Fault, id: u64) -> Result<(), Error> {
        self.check_fault(fault, id)?;

        match fault {
            Fault::Kill => self.kill(id).await,
            Fault::Stop => self.terminate(id).await,
            Fault::Pause => {
                self.signal(id, Signal::STOP);
                self.faults.paused.insert(id);
            }
            Fault::Isolate => {
                self.faults.isolated.insert(id);
                self.update_links();
            }
            Fault::Wipe => {
                self.kill(id).await;
                let path = self.cluster_dir.node_data_path(id);
                std::fs::remove_dir_all(&path).map_err(Error::file(&path))?;
            }
        }
        Ok(())
    }

    /// Undoes every fault of a node, and also starts it if it has exited by itself. Returns a sentence such as "node 2 is
    /// started again", or `None` if the node had no fault.
    pub fn undo(&mut self, id: u64) -> Result<Option<String>, Error> {
        let mut steps = Vec::new();
        if self.faults.isolated.remove(&id) {
            self.update_links();
            steps.push("connected");
        }

        // The user may have paused the node by hand.
        self.signal(id, Signal::CONT);
        if self.faults.paused.remove(&id) {
            steps.push("running");
        }

        if self.node(id).is_none() {
            self.start_node(id)?;
            steps.push("started");
        }
        Ok((!steps.is_empty()).then(|| format!("node {id} is {} again", steps.join(" and "))))
    }

    /// Returns the nodes that have exited, or are paused or isolated.
    pub(super) fn faulty_nodes(&self) -> Vec<u64> {
        let is_faulty = |id: &u64| {
            self.faults.paused.contains(id)
                || self.faults.isolated.contains(id)
                || self.nodes.iter().all(|node| node.id != *id)
        };
        self.ports.node_ids().filter(is_faulty).collect()
    }

    /// Resumes and reconnects the running nodes, so that they can shut down gracefully.
    pub(super) fn lift_faults(&mut self) {
        for id in std::mem::take(&mut self.faults.paused) {
            self.signal(id, Signal::CONT);
        }
        if !self.faults.isolated.is_empty() {
            self.faults.isolated.clear();
            self.update_links();
        }
    }

    /// Starts the relay, which only nodes that start later use.
    pub(super) fn start_relay(&mut self) -> Result<(), Error> {
        let addresses = self.ports.node_ids().map(|id| (id, self.ports.peer_address(id))).collect();
        let relay = ProxyNetwork::start(&addresses, 0).map_err(|source| Error::RelayStart { source })?;
        self.faults.relay = Some(relay);
        Ok(())
    }

    /// Returns whether every running node reaches its peers through the relay.
    pub(super) fn is_relayed(&self) -> bool {
        self.faults.relay.is_some() && self.nodes.iter().all(|node| node.is_relayed)
    }

    /// Puts the relay between the nodes of a healthy cluster. A node reads its peers' addresses when it starts, so this
    /// is a rolling restart.
    pub(super) async fn restart_through_relay(&mut self, watch: &mut ClusterWatch) -> Result<(), Error> {
        if self.faults.relay.is_none() {
            self.start_relay()?;
        }

        let direct_nodes: Vec<u64> =
            self.nodes.iter().filter(|node| !node.is_relayed).map(|node| node.id).collect();
        for id in direct_nodes {
            self.terminate(id).await;
            self.start_node(id)?;
            let healthy = watch.wait_for(HEALING_TIMEOUT, |status| check_healthy(status, None)).await;
            healthy.map_err(|reason| Error::NotHealed { reason })?;
        }
        Ok(())
    }

    /// Records that a node's process has exited.
    pub(super) fn forget(&mut self, id: u64) {
        self.nodes.retain(|node| node.id != id);
        self.faults.paused.remove(&id);
        self.set_relay_listening(id, false);
    }

    pub(super) fn set_relay_listening(&self, id: u64, is_listening: bool) {
        if let Some(relay) = &self.faults.relay {
            relay.set_listening(id, is_listening);
        }
    }

    async fn kill(&mut self, id: u64) {
        // The peers try to connect again as soon as the process is gone.
        self.set_relay_listening(id, false);
        if let Some(node) = self.node(id) {
            node.kill().await;
        }
        self.forget(id);
    }

    async fn terminate(&mut self, id: u64) {
        self.signal(id, Signal::TERM);
        self.signal(id, Signal::CONT);
        if let Some(node) = self.node(id) {
            node.wait_or_kill().await;
        }
        self.forget(id);
    }

    fn signal(&mut self, id: u64, signal: Signal) {
        if let Some(node) = self.node(id) {
            node.send_signal(signal);
        }
    }

    fn update_links(&self) {
        let relay = self.faults.relay.as_ref().expect("a node is isolated only once there is a relay");
        for from in self.ports.node_ids() {
            for to in self.ports.node_ids().filter(|&to| to != from) {
                let is_cut = self.faults.isolated.contains(&from) || self.faults.isolated.contains(&to);
                relay.set_link_state(
                    from,
                    to,
                    if is_cut { LinkState::Blackhole } else { LinkState::Healthy },
                );
            }
        }
    }
}
