//! Node configuration.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use engine::limits::ALLOCATE_ENTRIES_MAX;
use raft::disk::{Disk, RealDisk};
use raft::log::{OnFatal, WriteMode};
use raft::peer::{Tcp, Tls, Transport};
use raft::types::NodeId;

use crate::access::Beacon;
use crate::archive::IndexStorage;
use crate::journal::Retention;

#[derive(Clone, Debug)]
pub struct Config {
    /// Cluster name. Peers from a different cluster are rejected.
    pub cluster: String,
    pub node: NodeId,
    /// HTTP address for clients. Advertised to peers that do not have it in their configuration.
    pub http: String,
    /// Peer address of every node, including this one. These nodes bootstrap a new cluster; after that, the
    /// log defines membership. An address here overrides the one in the log, so that a node can move.
    pub members: BTreeMap<NodeId, String>,
    /// Number of shards. Fixed when the cluster is created.
    pub shards: u16,
    pub data_dir: PathBuf,
    /// Election and heartbeat timing.
    pub timing: Timing,
    /// Size of a write-ahead log segment, in bytes.
    pub segment_bytes: u32,
    /// Size of the in-memory cache of recent entries, shared by all shards, in bytes.
    pub cache_bytes: usize,
    /// Minimum number of log bytes between snapshots. The size of the last snapshot applies if it is larger.
    pub snapshot_log_bytes: u64,
    /// Number of log entries to keep after a snapshot covers them. A follower that lags further receives the
    /// snapshot instead of entries. Normally [`Config::RETAINED_ENTRIES`].
    pub retained_entries: u64,
    pub journal: Retention,
    /// Time after a product is archived at which its orders move to disk. `None` keeps them in memory.
    pub archive_after: Option<Duration>,
    /// Newest version of the state machine's logic that this node supports, normally [`engine::MAX_RULES_VERSION`].
    /// Tests override it to simulate an older or newer release during a rolling upgrade.
    pub max_rules: u16,
}

/// Election and heartbeat timing. Must be the same on all nodes.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    pub heartbeat: Duration,
    /// Lower bound of the randomized election timeout.
    pub election_min: Duration,
    /// Upper bound of the election timeout. A follower grants no vote this soon after hearing from a leader.
    pub election_max: Duration,
}

impl Config {
    /// Default for [`Config::retained_entries`]: about one second of writes on a busy shard.
    pub const RETAINED_ENTRIES: u64 = 256;

    /// Returns the ids of the other configured nodes.
    pub(crate) fn peer_ids(&self) -> Vec<NodeId> {
        self.members.keys().copied().filter(|&node| node != self.node).collect()
    }

    /// Returns the node that should bootstrap the group of `shard`.
    pub(crate) fn preferred_leader(&self, shard: u16) -> NodeId {
        preferred_leader(self.members.keys().copied(), shard)
            .expect("the configuration lists at least one node")
    }

    pub(crate) fn raft_config(&self) -> openraft::Config {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        openraft::Config {
            cluster_name: self.cluster.clone(),
            heartbeat_interval: millis(self.timing.heartbeat),
            election_timeout_min: millis(self.timing.election_min),
            election_timeout_max: millis(self.timing.election_max),
            enable_pre_vote: Some(true),
            // A leader without a quorum stops heartbeats, so that its followers can elect another.
            quorum_loss_probe_interval: Some(2 * millis(self.timing.election_max) + 1),
            // A restarted leader must win a new election before it leads again.
            enable_leader_restore: Some(false),
            // The shard actor triggers snapshots by log size in bytes.
            snapshot_policy: openraft::SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: self.retained_entries,
            max_payload_entries: 64,
            broadcast_submitted_on_append: Some(true),
            install_snapshot_timeout: 60_000,
            ..openraft::Config::default()
        }
    }
}

/// Returns the preferred leader of `shard`. Shards are assigned round-robin to `nodes`, which must be sorted.
pub(crate) fn preferred_leader(nodes: impl IntoIterator<Item = NodeId>, shard: u16) -> Option<NodeId> {
    let nodes: Vec<NodeId> = nodes.into_iter().collect();
    nodes.get(usize::from(shard).checked_rem(nodes.len())?).copied()
}

/// I/O dependencies of a node.
#[derive(Clone)]
pub struct Env {
    /// Disk that holds the data directory.
    pub disk: Arc<dyn Disk>,
    pub write_mode: WriteMode,
    pub on_fatal: OnFatal,
    pub transport: Arc<dyn Transport>,
    /// Mutual TLS for peer connections, if enabled.
    pub tls: Option<Tls>,
    pub archive_index: IndexStorage,
    pub beacon: Beacon,
    /// Entries that one command of a draw decides, from 1 to [`ALLOCATE_ENTRIES_MAX`]. Tests lower it to
    /// interrupt small draws.
    pub allocation_entries: usize,
}

impl Env {
    /// Returns the production environment: real disk, writer threads, TCP without TLS, and no beacon relays.
    pub fn real() -> Env {
        Env {
            disk: Arc::new(RealDisk),
            write_mode: WriteMode::Threads,
            on_fatal: OnFatal::exit_process(),
            transport: Arc::new(Tcp),
            tls: None,
            archive_index: IndexStorage::Disk,
            beacon: Beacon::default(),
            allocation_entries: ALLOCATE_ENTRIES_MAX,
        }
    }
}
