//! Test helpers that replace nodes as an operator would, and read the resulting membership.

use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::{ApiRequest, CliOutput, Cluster, wait_until};

/// Time limit for a node to start listening.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the arguments of the command that replaces `old` with `new`.
pub(crate) fn replace_command_args(cluster: &Cluster, old: u64, new: u64) -> String {
    format!("cluster replace --old {old} --new {new} --peer {}", cluster.ports.peer_address(new))
}

/// Runs `cluster replace` against the URLs of `api_nodes`, and returns its output even if it fails.
pub(crate) async fn try_replace_node(cluster: &Cluster, api_nodes: &[u64], old: u64, new: u64) -> CliOutput {
    cluster.run_cli(api_nodes, &replace_command_args(cluster, old, new)).await
}

/// Replaces `old` with `new` and asserts success.
pub(crate) async fn replace_node(cluster: &Cluster, api_nodes: &[u64], old: u64, new: u64) -> CliOutput {
    let output = try_replace_node(cluster, api_nodes, old, new).await;
    output.assert_success();
    assert!(output.stdout.contains(&format!("node {new} has replaced node {old}")), "{}", output.stdout);
    cluster.api.client.replace_member(old, new);
    output
}

/// Starts node `new` with a configuration in which it replaces node `old`. Returns the path of that file.
pub(crate) async fn start_replacement_node(cluster: &mut Cluster, old: u64, new: u64) -> PathBuf {
    let config_path = cluster.write_replacement_config(old, new);
    start_and_wait_for_http(cluster, new, &config_path).await;
    config_path
}

/// Starts a node and waits until it returns any HTTP response.
pub(crate) async fn start_and_wait_for_http(cluster: &mut Cluster, node: u64, config_path: &Path) {
    cluster.start_node_with_config(node, config_path);
    let health_check = ApiRequest::get("/healthz");
    let is_up = async || cluster.api.client.send(node, &health_check).await.is_ok();
    wait_until("the node responds", STARTUP_TIMEOUT, is_up).await;
}

/// Asserts that each of `nodes` is a voter in every shard, according to node `queried_node`.
pub(crate) async fn assert_voters(cluster: &Cluster, queried_node: u64, nodes: &[u64]) {
    for &node in nodes {
        assert_eq!(
            fetch_shard_roles(cluster, queried_node, node).await,
            vec![Some("voter".to_owned()); 3],
            "node {node}"
        );
    }
}

/// Returns the role of `node` in each shard according to node `queried_node`, with `None` where `node` is not
/// a member.
pub(crate) async fn fetch_shard_roles(
    cluster: &Cluster,
    queried_node: u64,
    node: u64,
) -> Vec<Option<String>> {
    let request = ApiRequest::get("/v1/cluster").with_admin_token();
    let Ok(response) = cluster.api.client.send(queried_node, &request).await else { return Vec::new() };
    let shards = response.body["shards"].as_array().cloned().unwrap_or_default();
    let role = |shard: &serde_json::Value| {
        let members = shard["members"].as_array().into_iter().flatten();
        let role_name =
            members.filter(|member| member["node"] == node).find_map(|member| member["role"].as_str());
        role_name.map(str::to_owned)
    };
    shards.iter().map(role).collect()
}
