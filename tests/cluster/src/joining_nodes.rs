//! Starts nodes that have no data and wait to be added to a running cluster.

use std::collections::BTreeMap;

use crate::client::ApiRequest;
use crate::local_cluster::{Cluster, READY_TIMEOUT};
use crate::settings::NodeRole;
use crate::wait::wait_until;

impl Cluster {
    /// Starts `nodes` and waits until they respond. They must be among the `spare_nodes` of the cluster's
    /// settings.
    ///
    /// Each gets a configuration file that lists `nodes` and the members that the test client currently
    /// knows. [`Cluster::start_node`] reuses that file for restarts. The new nodes connect to their peers
    /// directly, not through the test's fault-injecting proxies.
    pub async fn start_joining_nodes(&mut self, nodes: &[u64], role: NodeRole) {
        let role_of = |node| self.joined_nodes.get(&node).map_or(self.settings.role(node), |(role, _)| *role);
        let mut roles: BTreeMap<u64, NodeRole> =
            self.api.client.members().into_iter().map(|node| (node, role_of(node))).collect();
        roles.extend(nodes.iter().map(|&node| (node, role)));
        let config_toml = self.settings.to_toml_with_roles(self.ports, &Vec::from_iter(roles));
        for &node in nodes {
            let path = self.file_path(&format!("cluster-with-{node}.toml"));
            std::fs::write(&path, &config_toml).expect("file is written");
            self.joined_nodes.insert(node, (role, path));
            self.start_node(node);
        }
        let request = ApiRequest::get("/healthz");
        for &node in nodes {
            let responds = || async { self.api.try_fetch_json(node, &request).await.is_some() };
            wait_until(&format!("node {node} responds"), READY_TIMEOUT, responds).await;
        }
    }
}
