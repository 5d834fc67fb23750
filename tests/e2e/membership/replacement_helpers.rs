//! Test helpers that replace nodes as an operator would, and read the resulting membership.

use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::{ApiRequest, CliOutput, Cluster, wait_until};

/// Time limit for a node to start listening.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the arguments of the command that replaces `old` with `new`.
pub(crate) fn replace_command_args(cluster: &Cluster, old: u64, new: u64) -> String {
    format!("cluster replace --old {old} --new {new} --peer {}", cluster.ports.peer(new))
}

/// Runs `cluster replace` against the URLs of `nodes`, and returns its output even if it fails.
pub(crate) async fn try_replace_node(cluster: &Cluster, nodes: &[u64], old: u64, new: u64) -> CliOutput {
    cluster.run_cli(nodes, &replace_command_args(cluster, old, new)).await
}

/// Replaces `old` with `new` and asserts success.
pub(crate) async fn replace_node(cluster: &Cluster, nodes: &[u64], old: u64, new: u64) -> CliOutput {
    let run = try_replace_node(cluster, nodes, old, new).await;
    run.assert_success();
    assert!(run.stdout.contains(&format!("node {new} has replaced node {old}")), "{}", run.stdout);
    cluster.api.client.replace_member(old, new);
    run
}

/// Starts node `new` with a configuration in which it replaces node `old`. Returns the path of that file.
pub(crate) async fn start_replacement_node(cluster: &mut Cluster, old: u64, new: u64) -> PathBuf {
    let config = cluster.write_replacement_config(old, new);
    start_and_wait_for_http(cluster, new, &config).await;
    config
}

/// Starts a node and waits until it returns any HTTP response.
pub(crate) async fn start_and_wait_for_http(cluster: &mut Cluster, node: u64, config: &Path) {
    cluster.start_node_with_config(node, config);
    let health_check = ApiRequest::get("/healthz");
    let is_up = async || cluster.api.client.send(node, &health_check).await.is_ok();
    wait_until("the node responds", STARTUP_TIMEOUT, is_up).await;
}

/// Asserts that each of `nodes` is a voter in every shard, according to node `via`.
pub(crate) async fn assert_voters(cluster: &Cluster, via: u64, nodes: &[u64]) {
    for &node in nodes {
        assert_eq!(shard_roles(cluster, via, node).await, vec![Some("voter".to_owned()); 3], "node {node}");
    }
}

/// Returns the role of `node` in each shard according to node `via`, with `None` where `node` is not a
/// member.
pub(crate) async fn shard_roles(cluster: &Cluster, via: u64, node: u64) -> Vec<Option<String>> {
    let request = ApiRequest::get("/v1/cluster").with_admin_token();
    let Ok(response) = cluster.api.client.send(via, &request).await else { return Vec::new() };
    let shards = response.body["shards"].as_array().cloned().unwrap_or_default();
    let role = |shard: &serde_json::Value| {
        let members = shard["members"].as_array().into_iter().flatten();
        let role_name =
            members.filter(|member| member["node"] == node).find_map(|member| member["role"].as_str());
        role_name.map(str::to_owned)
    };
    shards.iter().map(role).collect()
}
