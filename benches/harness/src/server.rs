//! A running three-node cluster or baseline.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use cluster::{ApiRequest, Cluster, ClusterSettings, LinkState, NODE_IDS, PaymentProviderSimulator};
use reqwest::Method;
use rustix::process::Signal;
use serde_json::json;

use crate::baselines::BaselineProcess;
use crate::measure::cpu_time;
use crate::nodes::{Nodes, RUNTIME, Topology};

pub(crate) struct Server {
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) pids: Vec<i32>,
    processes: Processes,
}

enum Processes {
    Cluster { nodes: Box<Nodes>, _provider: Box<PaymentProviderSimulator> },
    Baseline(BaselineProcess),
}

impl Server {
    /// Starts three nodes that have a payment provider.
    pub(crate) fn start_cluster(
        binary: &Path,
        settings: ClusterSettings,
        environment: &[(&str, &str)],
        uses_default_scheduler: bool,
        link_delay: Option<Duration>,
    ) -> Server {
        let topology = Topology::default();
        let mut nodes =
            Nodes::create(binary, topology, ClusterSettings { has_payment_provider: true, ..settings });
        environment.iter().for_each(|(name, value)| nodes.launcher.set_env(name, value));
        if !uses_default_scheduler {
            for node in &mut nodes.launcher.nodes {
                node.set_wrapper_command(["chrt", "--batch", "0"].map(String::from).into());
            }
        }

        if let Some(delay) = link_delay {
            let _runtime = RUNTIME.enter();
            nodes.launcher.install_proxies();
            for from in NODE_IDS {
                for to in NODE_IDS.into_iter().filter(|&to| to != from) {
                    nodes.launcher.set_link(from, to, LinkState::Delayed(delay));
                }
            }
        }

        let provider = RUNTIME.block_on(PaymentProviderSimulator::start(&nodes.launcher, ""));
        RUNTIME.block_on(nodes.launcher.start_all());
        Server {
            addresses: topology.initial_nodes().map(|node| nodes.http_address(node)).collect(),
            pids: nodes.pids(),
            processes: Processes::Cluster { nodes: Box::new(nodes), _provider: Box::new(provider) },
        }
    }

    pub(crate) fn from_baseline(process: BaselineProcess) -> Server {
        Server {
            addresses: vec![process.address],
            pids: process.pids(),
            processes: Processes::Baseline(process),
        }
    }

    pub(crate) fn cluster(&self) -> &Cluster {
        let Processes::Cluster { nodes, .. } = &self.processes else { panic!("not a cluster") };
        &nodes.launcher
    }

    /// Stops a cluster gracefully and starts it again with the same data.
    pub(crate) fn restart(&mut self) {
        let Processes::Cluster { nodes, .. } = &mut self.processes else { panic!("not a cluster") };
        nodes.stop(Signal::TERM);
        RUNTIME.block_on(nodes.launcher.start_all());
        self.pids = nodes.pids();
    }

    /// Creates a product that is paid through the provider, and whose holds outlast the run.
    pub(crate) fn put_product(&self, id: &str, stock: u64) {
        let price = json!({ "amount": 1_999, "currency": "usd" });
        let terms = json!({ "name": id, "price": price, "stock": stock, "payment": "provider", "hold_seconds": 3_600 });
        self.call_as_admin(Method::PUT, &format!("/v1/products/{id}"), terms);
    }

    pub(crate) fn call_as_admin(&self, method: Method, path: &str, body: serde_json::Value) {
        let request = ApiRequest::new(method, path).with_admin_token().body(body);
        let response = RUNTIME.block_on(self.cluster().api.call(1, &request));
        assert!(response.is_success(), "{response:?}");
    }

    /// Waits up to six seconds for background work, such as a snapshot, to finish. That work would otherwise
    /// slow the server that is measured next.
    pub(crate) fn wait_until_idle(&self) {
        cpu_time::wait_until_idle(&self.pids, || match &self.processes {
            // Redis rewrites its log in a child process.
            Processes::Baseline(process) => process.pids().iter().any(|pid| !self.pids.contains(pid)),
            Processes::Cluster { .. } => false,
        });
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // An instrumented binary writes its profile only if it exits normally.
        if let Processes::Cluster { nodes, .. } = &mut self.processes
            && !std::thread::panicking()
        {
            nodes.stop(Signal::TERM);
        }
    }
}
