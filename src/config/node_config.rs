//! Maps the configuration file to the node's settings.

use node::{Config as NodeConfig, RaftTiming};

use crate::{Config, NodeSection};

pub fn build_node_config(config: &Config, node: &NodeSection) -> NodeConfig {
    NodeConfig {
        cluster_name: config.cluster.name.clone(),
        node: node.id,
        http_address: node.http.advertise.clone(),
        peer_addresses: config.peer_addresses(),
        node_attributes: config.nodes.iter().map(|node| (node.id, node.attributes.clone())).collect(),
        is_bootstrap_allowed: config.cluster.bootstrap,
        auto_heal_after: config.cluster.auto_heal.then_some(config.cluster.auto_heal_after),
        replica_count: config.replica_count(),
        shard_count: config.cluster.shards,
        data_dir: node.data_dir.clone(),
        timing: RaftTiming {
            heartbeat: config.cluster.heartbeat,
            election_min: config.cluster.election_timeout_min,
            election_max: config.cluster.election_timeout_max,
            detects_silence: !config.cluster.has_explicit_election_timeout,
        },
        segment_bytes: u32::try_from(config.storage.segment_bytes).unwrap_or(u32::MAX),
        log_cache_bytes: usize::try_from(config.storage.cache_bytes).unwrap_or(usize::MAX),
        snapshot_log_bytes: config.storage.snapshot_log_bytes,
        postpones_snapshots: !config.storage.has_explicit_snapshot_log_bytes,
        retained_entry_count: NodeConfig::DEFAULT_RETAINED_ENTRY_COUNT,
        journal_retention: config.journal_retention,
        archive_after: config.archive_orders_after,
        max_state_machine_version: engine::MAX_STATE_MACHINE_VERSION,
    }
}
