//! Starts in-process nodes for unit tests.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use node::shard::payment_admission::AdmitAll;
use node::{Config, Node, Timing};
use tokio::net::TcpListener;

/// Starts node `id` of a single-shard cluster.
pub(super) async fn start(
    id: u64,
    listener: TcpListener,
    members: &BTreeMap<u64, String>,
    data: &Path,
) -> Arc<Node> {
    let millis = Duration::from_millis;
    let config = Config {
        cluster: "test".to_owned(),
        node: id,
        http: String::new(),
        members: members.clone(),
        shards: 1,
        data: data.join(id.to_string()),
        timing: Timing { heartbeat: millis(100), election_min: millis(1_000), election_max: millis(2_000) },
        segment_bytes: 1 << 20,
        cache_bytes: 1 << 20,
        snapshot_log_bytes: 1 << 20,
        retained_entries: Config::RETAINED_ENTRIES,
        rules: engine::RULES,
    };
    Arc::new(Node::start(config, listener, Arc::new(AdmitAll)).await.expect("the node starts"))
}
