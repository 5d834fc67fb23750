mod deletion;
mod shard_moves;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use engine::ShardId;
use raft::types::{LeaderId, LogId, NodeId};

use crate::base::config::{Config, RaftTiming};

const SHARD: ShardId = ShardId(0);

pub(crate) fn node_config(
    node: NodeId,
    peer_addresses: BTreeMap<NodeId, String>,
    replica_count: u16,
    data_dir: &Path,
) -> Config {
    Config {
        cluster_name: "test".to_owned(),
        node,
        http_address: String::new(),
        peer_addresses,
        node_attributes: BTreeMap::new(),
        replica_count,
        shard_count: 1,
        data_dir: data_dir.to_owned(),
        timing: RaftTiming {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_secs(1),
            election_max: Duration::from_secs(2),
            detects_silence: false,
        },
        segment_bytes: 1 << 20,
        log_cache_bytes: 1 << 20,
        snapshot_log_bytes: 64 << 20,
        postpones_snapshots: false,
        retained_entry_count: Config::DEFAULT_RETAINED_ENTRY_COUNT,
        journal_retention: crate::base::config::JournalRetention::default(),
        archive_after: None,
        auto_heal_after: None,
        is_bootstrap_allowed: true,
        max_state_machine_version: engine::MAX_STATE_MACHINE_VERSION,
    }
}

fn log_id(term: u64, index: u64) -> LogId {
    LogId { leader_id: LeaderId { term, node_id: 1 }, index }
}
