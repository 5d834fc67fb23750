//! Node configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::ShardId;
use engine::limits::DRAW_ALLOCATION_ENTRIES_MAX;
use futures_util::future::BoxFuture;
use raft::data_dir::DataDirOwner;
use raft::disk::{Disk, RealDisk};
use raft::log::{FatalErrorHook, WriteMode};
use raft::peer::{TcpTransport, Tls, Transport};
use raft::types::NodeId;

use crate::base::placement::{self, ShardPlacement, ZonesByNode};
use crate::base::randomness_beacon::RandomnessBeacon;

#[derive(Clone, Debug)]
pub struct Config {
    /// Cluster name. Peers from a different cluster are rejected.
    pub cluster_name: String,
    pub node: NodeId,
    /// HTTP address for clients. The node also sends this address to its peers, because their configuration
    /// may not list it.
    pub http_address: String,
    /// Peer address of every node, including this one. These nodes bootstrap a new cluster; after that, the
    /// Raft log defines membership. An address here overrides the one in the log, so that an operator can
    /// change a node's address.
    pub peer_addresses: BTreeMap<NodeId, String>,
    /// Zone and role of the nodes in `peer_addresses`. A node without an entry here has the defaults.
    pub node_attributes: BTreeMap<NodeId, NodeAttributes>,
    /// Whether this node may create a new cluster if neither it nor its peers have data.
    pub is_bootstrap_allowed: bool,
    /// How long a node may be unreachable before its replicas move. `None` also keeps this node from rejoining by
    /// itself.
    pub auto_heal_after: Option<Duration>,
    /// Number of replicas of each shard in a new cluster.
    pub replica_count: u16,
    /// Number of shards. Fixed when the cluster is created.
    pub shard_count: u16,
    pub data_dir: PathBuf,
    pub timing: RaftTiming,
    /// Size of a write-ahead log segment, in bytes.
    pub segment_bytes: u32,
    /// Size of the in-memory cache of recent entries, shared by all shards, in bytes.
    pub log_cache_bytes: usize,
    /// Minimum number of log bytes between snapshots. If the last snapshot is larger, its size is the
    /// minimum.
    pub snapshot_log_bytes: u64,
    /// Whether a snapshot that is due may wait for the end of a burst.
    pub postpones_snapshots: bool,
    /// Number of log entries to keep after a snapshot covers them. A follower that lags further receives the
    /// snapshot instead of entries. Normally [`Config::DEFAULT_RETAINED_ENTRY_COUNT`].
    pub retained_entry_count: u64,
    /// How long each shard keeps its events on disk.
    pub journal_retention: JournalRetention,
    /// Delay between archiving a product and moving its orders to disk. `None` keeps the orders in memory.
    pub archive_after: Option<Duration>,
    /// Newest state machine version that this node supports, normally [`engine::MAX_STATE_MACHINE_VERSION`].
    /// Tests override it to simulate an older or newer release during a rolling upgrade.
    pub max_state_machine_version: u16,
}

/// The properties of a node that determine which shards it may hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct NodeAttributes {
    /// Failure domain. A shard's replicas are spread over zones.
    pub zone: Option<String>,
    pub role: Role,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub enum Role {
    /// Holds replicas and serves clients.
    #[default]
    Storage,
    /// Only serves clients.
    Gateway,
}

impl Role {
    /// Returns the name used in the configuration and the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Storage => "storage",
            Role::Gateway => "gateway",
        }
    }
}

/// Election and heartbeat timing.
#[derive(Clone, Copy, Debug)]
pub struct RaftTiming {
    pub heartbeat: Duration,
    /// Lower bound of the randomized election timeout.
    pub election_min: Duration,
    /// Upper bound of the election timeout. A follower grants no vote this soon after hearing from a leader.
    pub election_max: Duration,
    /// Whether a leader that is silent for a few heartbeats is replaced before the election timeout. Slow syncs
    /// then also extend that timeout.
    pub detects_silence: bool,
}

impl RaftTiming {
    /// Returns the interval of each shard's own heartbeats. They need only prevent the election timeout, because a node
    /// that detects silence pings its leaders in between.
    pub(crate) fn shard_heartbeat(&self) -> Duration {
        if self.detects_silence { self.heartbeat.max(self.election_min / 3) } else { self.heartbeat }
    }
}

/// How long the journal keeps events.
#[derive(Clone, Copy, Debug)]
pub struct JournalRetention {
    /// Age after which events are dropped, once every webhook and sink has acknowledged them.
    pub max_age: Duration,
    /// Maximum total size of all shards' journals. Above it, the oldest events are dropped, acknowledged or
    /// not.
    pub max_bytes: u64,
}

impl Default for JournalRetention {
    fn default() -> JournalRetention {
        JournalRetention { max_age: Duration::from_secs(7 * 86_400), max_bytes: 10 << 30 }
    }
}

impl Config {
    /// Default for [`Config::retained_entry_count`]: about one second of writes on a busy shard.
    pub const DEFAULT_RETAINED_ENTRY_COUNT: u64 = 256;

    /// Default for [`Config::auto_heal_after`], if healing is on.
    pub const DEFAULT_AUTO_HEAL_AFTER: Duration = Duration::from_secs(600);

    /// Maximum number of nodes in a cluster, including gateways.
    pub const NODES_MAX: usize = 128;

    /// Supported numbers of replicas. An even number tolerates no more failures than the odd one below it.
    pub const REPLICA_COUNTS: [u16; 4] = [1, 3, 5, 7];

    /// Returns the default for [`Config::replica_count`] in a new cluster with this many storage nodes.
    pub fn default_replica_count(storage_node_count: usize) -> u16 {
        Config::REPLICA_COUNTS
            .into_iter()
            .find(|&count| usize::from(count) == storage_node_count)
            .unwrap_or(3)
    }

    pub fn attributes_of(&self, node: NodeId) -> NodeAttributes {
        self.node_attributes.get(&node).cloned().unwrap_or_default()
    }

    pub fn role(&self) -> Role {
        self.attributes_of(self.node).role
    }

    pub(crate) fn data_dir_owner(&self) -> DataDirOwner {
        DataDirOwner { cluster: self.cluster_name.clone(), node: self.node, shard_count: self.shard_count }
    }

    /// Returns the configured storage nodes with their zones.
    pub(crate) fn storage_nodes(&self) -> ZonesByNode {
        let nodes = self.peer_addresses.keys().map(|&node| (node, self.attributes_of(node)));
        nodes.filter(|(_, node)| node.role == Role::Storage).map(|(id, node)| (id, node.zone)).collect()
    }

    /// Returns whether enough storage nodes are configured to bootstrap a new cluster. If not, the nodes can
    /// only join an existing cluster.
    pub fn can_bootstrap(&self) -> bool {
        self.storage_nodes().len() >= usize::from(self.replica_count)
    }

    /// Returns the initial placement of each shard's replicas in a new cluster. The result is empty if
    /// [`Config::can_bootstrap`] is false.
    pub(crate) fn initial_placement(&self) -> Vec<ShardPlacement> {
        if !self.can_bootstrap() {
            return Vec::new();
        }
        placement::plan_initial(&self.storage_nodes(), self.replica_count, self.shard_count)
    }

    /// Returns the initial voters of `shard` in a new cluster. Each call computes the placement of all
    /// shards.
    pub fn initial_voters(&self, shard: ShardId) -> BTreeSet<NodeId> {
        let placement = self.initial_placement().into_iter().nth(usize::from(shard.0));
        placement.map(|placement| placement.voters).unwrap_or_default()
    }

    /// Returns the ids of the other configured nodes.
    pub(crate) fn peer_ids(&self) -> Vec<NodeId> {
        self.peer_addresses.keys().copied().filter(|&node| node != self.node).collect()
    }

    pub(crate) fn raft_config(&self) -> openraft::Config {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        openraft::Config {
            cluster_name: self.cluster_name.clone(),
            heartbeat_interval: millis(self.timing.shard_heartbeat()),
            election_timeout_min: millis(self.timing.election_min),
            election_timeout_max: millis(self.timing.election_max),
            enable_pre_vote: Some(true),
            // A leader without a quorum stops heartbeats, so that its followers can elect a new leader.
            quorum_loss_probe_interval: Some(2 * millis(self.timing.election_max) + 1),
            // A restarted leader must win a new election before it leads again.
            enable_leader_restore: Some(false),
            // Followers apply only what the leader has applied. Otherwise a buyer could learn of a write from a
            // follower, and then get a refusal from the leader's older state (ADR 5).
            enable_relaxed_read: Some(does_leader_apply_first()),
            // The shard's actor triggers snapshots itself, based on the log's size in bytes.
            snapshot_policy: openraft::SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: self.retained_entry_count,
            max_payload_entries: 64,
            broadcast_submitted_on_append: Some(true),
            install_snapshot_timeout: 60_000,
            ..openraft::Config::default()
        }
    }
}

/// Returns `true`, unless a test has enabled the deliberate bug that lets followers get ahead.
fn does_leader_apply_first() -> bool {
    cfg_select! {
        feature = "injected-bugs" => !engine::injected_bugs::is_active(engine::injected_bugs::Bug::FollowersApplyFirst),
        _ => true,
    }
}

/// Where the archive's index is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IndexStorage {
    /// An embedded database in the data directory.
    Disk,
    /// In memory. The simulation tests use this, because the database cannot run on their simulated disk.
    Memory,
}

/// Looks outside the nodes for an earlier cluster of this name, and returns why none may be founded, if so. It may wait
/// for any time.
pub type FoundingCheck = Arc<dyn Fn() -> BoxFuture<'static, Option<String>> + Send + Sync>;

/// I/O dependencies of a node.
#[derive(Clone)]
pub struct NodeEnvironment {
    /// Disk that holds the data directory.
    pub disk: Arc<dyn Disk>,
    pub write_mode: WriteMode,
    pub on_fatal: FatalErrorHook,
    pub transport: Arc<dyn Transport>,
    /// Mutual TLS for peer connections, if enabled.
    pub tls: Option<Tls>,
    /// Where the index of archived orders is stored.
    pub archive_index_storage: IndexStorage,
    /// The public source of randomness that decides draws.
    pub randomness_beacon: RandomnessBeacon,
    /// How many draw entries get their result in one Raft command, from 1 to
    /// [`DRAW_ALLOCATION_ENTRIES_MAX`]. Tests lower it so that even a small draw needs several commands
    /// and can be interrupted.
    pub draw_entries_per_command: usize,
    /// Runs only if no storage node has data.
    pub founding_check: Option<FoundingCheck>,
}

impl NodeEnvironment {
    /// Returns the production defaults: real disk, writer threads, plain TCP, and no servers from which to
    /// fetch draw randomness.
    pub fn real() -> NodeEnvironment {
        NodeEnvironment {
            disk: Arc::new(RealDisk),
            write_mode: WriteMode::BackgroundThreads,
            on_fatal: FatalErrorHook::exit_process(),
            transport: Arc::new(TcpTransport::default()),
            tls: None,
            archive_index_storage: IndexStorage::Disk,
            randomness_beacon: RandomnessBeacon::default(),
            draw_entries_per_command: DRAW_ALLOCATION_ENTRIES_MAX,
            founding_check: None,
        }
    }
}

#[cfg(test)]
pub(crate) fn test_config(
    node: NodeId,
    peer_addresses: BTreeMap<NodeId, String>,
    replica_count: u16,
    data_dir: &std::path::Path,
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
        journal_retention: JournalRetention::default(),
        archive_after: None,
        auto_heal_after: None,
        is_bootstrap_allowed: true,
        max_state_machine_version: engine::MAX_STATE_MACHINE_VERSION,
    }
}
