//! Test helpers that add and remove nodes as an operator would, and read where each shard's replicas are.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use crate::cli::CliOutput;
use crate::client::ApiRequest;
use crate::local_cluster::Cluster;
use crate::wait::{wait_until_empty, wait_until_some};

/// Time allowed for a membership change, including elections, on a loaded machine.
const MEMBERSHIP_CHANGE_TIMEOUT: Duration = Duration::from_secs(90);

impl Cluster {
    /// Returns the arguments of the command that adds `nodes`.
    pub fn add_node_args(&self, nodes: &[u64]) -> String {
        let nodes: Vec<String> =
            nodes.iter().map(|&node| format!("{node}={}", self.ports.peer_address(node))).collect();
        format!("cluster add-node {}", nodes.join(" "))
    }

    /// Adds `nodes`, which must be running, to the cluster and to the test client's list of members.
    pub async fn add_nodes(&self, nodes: &[u64], flags: &str) -> CliOutput {
        let members = self.api.client.members();
        let output = self.run_cli(&members, &format!("{} {flags}", self.add_node_args(nodes))).await;
        output.assert_success();
        self.api.client.set_members(members.into_iter().chain(nodes.iter().copied()));
        self.wait_for_cluster_change().await;
        output
    }

    /// Removes `node` from the test client's list of members and from the cluster. Does not wait for its
    /// process to exit.
    pub async fn remove_node(&self, node: u64) {
        let client = &self.api.client;
        client.set_members(client.members().into_iter().filter(|&member| member != node));
        self.run_cli(&client.members(), &format!("cluster remove-node {node}")).await.assert_success();
        self.wait_for_cluster_change().await;
    }

    /// Starts adding `nodes`, and returns the API's progress report without waiting.
    pub async fn start_adding_nodes(&self, nodes: &[u64]) -> Value {
        let nodes: Vec<Value> = nodes
            .iter()
            .map(|&id| json!({ "id": id, "peer": self.ports.peer_address(id).to_string() }))
            .collect();
        self.start_cluster_change(json!({ "type": "add_nodes", "nodes": nodes })).await
    }

    /// Starts the change that `body` describes, and returns the API's progress report without waiting.
    pub async fn start_cluster_change(&self, body: Value) -> Value {
        self.timeline.record(format!("start change {body}"));
        let request = ApiRequest::new(Method::PUT, "/v1/cluster/change").with_admin_token().body(body);
        let response = self.api.call(self.api.client.members()[0], &request).await;
        assert_eq!(response.status, 200, "{request:?}: {response:?}");
        response.body
    }

    /// Waits until every member that the test client knows is ready. Each must also report that no change is
    /// in progress, and that the cluster consists of exactly those members, all reachable.
    pub async fn wait_for_cluster_change(&self) {
        let members = self.api.client.members();
        wait_until_empty("every node has seen the end of the change", MEMBERSHIP_CHANGE_TIMEOUT, || async {
            for &node in &members {
                let status = self
                    .api
                    .try_fetch_json(node, &ApiRequest::get("/v1/cluster").with_admin_token())
                    .await
                    .unwrap_or_default();
                if !is_change_complete(&status, &members) || !self.api.is_ready(node).await {
                    return vec![format!("node {node} is not ready, or reports {status}")];
                }
            }
            Vec::new()
        })
        .await;
        self.timeline.record(format!("nodes: {members:?}"));
    }

    /// Returns the voters of each shard.
    pub async fn voters_by_shard(&self) -> Vec<Vec<u64>> {
        let node = self.api.client.members()[0];
        let shards =
            wait_until_some("a node reports its shards", MEMBERSHIP_CHANGE_TIMEOUT, || self.api.shards(node))
                .await;
        shards.into_iter().map(|shard| shard.voters).collect()
    }

    /// Returns all events that `node` serves, ordered by id. Returns `None` if a request fails.
    pub async fn fetch_all_events(&self, node: u64) -> Option<Vec<Value>> {
        let (mut events, mut after_param) = (Vec::new(), String::new());
        loop {
            let page = self
                .api
                .try_fetch_json(
                    node,
                    &ApiRequest::get(format!("/v1/events?limit=100{after_param}")).with_admin_token(),
                )
                .await?;
            events.extend_from_slice(page["data"].as_array()?);
            if page["has_more"] == false {
                events.sort_by_cached_key(|event| event["id"].to_string());
                return Some(events);
            }
            after_param = format!("&after={}", page["next_cursor"].as_str()?);
        }
    }
}

fn is_change_complete(status: &Value, members: &[u64]) -> bool {
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let nodes = items(&status["nodes"]);
    let is_member = |node: &Value| members.iter().any(|&member| node["id"] == member);
    let is_stable = |shard: &Value| {
        let shard_members = items(&shard["members"]);
        let has_voters_only = shard_members.iter().all(|member| member["role"] == "voter");
        !shard["leader"].is_null() && has_voters_only && status["replicas"] == shard_members.len()
    };
    status["change"].is_null()
        && nodes.len() == members.len()
        && nodes.iter().all(|node| is_member(node) && node["reachable"] == true)
        && items(&status["shards"]).iter().all(is_stable)
}
