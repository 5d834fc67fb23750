//! Unit test helpers that start in-process nodes and provide sample sale terms.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use engine::{DurationMillis, Money, PaymentMode, SaleTerms, UnixMillis};
use node::replica::shard::leader::payment_admission::AdmitAllPayments;
use node::{Config, Node, RaftTiming};
use tokio::net::TcpListener;

/// Starts the nodes of a single-shard cluster.
pub(super) async fn start_cluster(node_count: u64, data_dir: &Path) -> Vec<Arc<Node>> {
    let mut listeners = Vec::new();
    let mut members = BTreeMap::new();
    for id in 1..=node_count {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        members.insert(id, listener.local_addr().expect("an address").to_string());
        listeners.push((id, listener));
    }
    let mut nodes = Vec::new();
    for (id, listener) in listeners {
        let node =
            Node::start(node_config(id, &members, data_dir), listener, Arc::new(AdmitAllPayments)).await;
        nodes.push(Arc::new(node.expect("the node starts")));
    }
    nodes
}

fn node_config(id: u64, members: &BTreeMap<u64, String>, parent_dir: &Path) -> Config {
    let millis = Duration::from_millis;
    Config {
        cluster_name: "test".to_owned(),
        node: id,
        http_address: String::new(),
        peer_addresses: members.clone(),
        node_attributes: BTreeMap::new(),
        replica_count: Config::default_replica_count(members.len()),
        shard_count: 1,
        data_dir: parent_dir.join(id.to_string()),
        timing: RaftTiming {
            heartbeat: millis(100),
            election_min: millis(1_000),
            election_max: millis(2_000),
            detects_silence: false,
        },
        segment_bytes: 1 << 20,
        log_cache_bytes: 1 << 20,
        snapshot_log_bytes: 1 << 20,
        postpones_snapshots: false,
        retained_entry_count: Config::DEFAULT_RETAINED_ENTRY_COUNT,
        journal_retention: node::JournalRetention::default(),
        archive_after: None,
        auto_heal_after: None,
        is_bootstrap_allowed: true,
        max_state_machine_version: engine::MAX_STATE_MACHINE_VERSION,
    }
}

pub(super) fn sample_sale_terms() -> SaleTerms {
    SaleTerms {
        name: "Shoe".parse().expect("valid name"),
        price: Money { amount: 100, currency: "usd".parse().expect("valid currency") },
        stock: 10,
        max_per_buyer: 10,
        max_per_buyer_in_group: None,
        hold_duration: DurationMillis::from_secs(600),
        opens_at: UnixMillis(0),
        closes_at: None,
        payment_mode: PaymentMode::External,
        lane_count: 1,
    }
}
