//! Cluster status and administration.

use std::io;
use std::time::Instant;

use async_trait::async_trait;
use bytes::Bytes;
use engine::ProductId;
use futures_util::stream::BoxStream;
use serde::Serialize;
use utoipa::ToSchema;

use super::audit::AuditReport;
use super::cluster_change::{ClusterChange, ClusterChangeError, ClusterChangeStatus};
use super::node_replacement::{NodeReplacement, ReplacementError, ReplacementStatus};

/// The operations that the cluster provides to the administration routes and the readiness probe.
#[async_trait]
pub trait ClusterAdmin: Send + Sync + 'static {
    async fn cluster_status(&self) -> ClusterStatus;

    /// Advances a node replacement as far as possible without waiting. Call it repeatedly until the
    /// replacement is done. Cancel safe.
    ///
    /// # Errors
    /// Fails if the replacement is not allowed, or if this node cannot coordinate it.
    async fn replace_node(&self, replacement: NodeReplacement)
    -> Result<ReplacementStatus, ReplacementError>;

    /// Starts `change` unless it is in progress or complete, and returns its progress. The cluster finishes a
    /// started change without further calls. A dry run only reports which replicas would move. Cancel safe.
    ///
    /// # Errors
    /// Fails if the change is not allowed, or cannot be recorded at the moment.
    async fn change_cluster(
        &self,
        change: ClusterChange,
        is_dry_run: bool,
    ) -> Result<ClusterChangeStatus, ClusterChangeError>;

    /// Returns a snapshot of a shard that includes every write acknowledged before the call.
    ///
    /// # Errors
    /// Fails if the shard does not exist, or if this node cannot produce a snapshot at the moment.
    async fn export_snapshot(
        &self,
        shard: u16,
        deadline: Instant,
    ) -> Result<ShardSnapshot, SnapshotExportError>;

    /// Takes snapshots of several shards for a backup, so that their stock adds up. A product's stock can be
    /// split over several shards. This call snapshots all such shards while no units move between them. Each
    /// snapshot includes every write acknowledged before the call.
    ///
    /// # Errors
    /// Fails if one of those shards has no leader, or its leader does not respond in time.
    async fn take_consistent_cut(&self) -> Result<ConsistentCut, SnapshotExportError>;

    /// Returns the shard's snapshot that [`ClusterAdmin::take_consistent_cut`] took and named `name`.
    ///
    /// # Errors
    /// Fails if the snapshot has expired, or if the node that holds it does not respond.
    async fn export_cut_snapshot(
        &self,
        shard: u16,
        name: &str,
        deadline: Instant,
    ) -> Result<ShardSnapshot, SnapshotExportError>;

    /// Returns one encoded page of a shard's events. The page starts at sequence number `after + 1`, and ends
    /// at `through` or earlier.
    ///
    /// # Errors
    /// Fails if the shard does not exist, or if this node cannot read the next event at the moment.
    async fn read_journal_page(
        &self,
        shard: u16,
        after: u64,
        through: u64,
    ) -> Result<Bytes, SnapshotExportError>;

    /// Returns the archive file `name`, which holds orders of a finished sale. Each snapshot lists the
    /// shard's archive files; `log_index` identifies the snapshot in which the caller found `name`.
    ///
    /// # Errors
    /// Fails if the shard does not exist, the file is outdated, or this node cannot read it at the moment.
    async fn read_archive_file(
        &self,
        shard: u16,
        name: &str,
        log_index: u64,
    ) -> Result<Bytes, SnapshotExportError>;

    /// Removes the entries acknowledged so far from every node's log files. Returns each node's id and result
    /// by `deadline`.
    async fn compact_logs(&self, deadline: Instant) -> Vec<(u64, Result<(), String>)>;

    /// Recounts the stock, reservations, orders and payments of one product, or of all products, on every
    /// replica.
    async fn audit(&self, product: Option<ProductId>) -> AuditReport;

    /// Checks that this node can route reservation requests and is not shutting down. The error says why the
    /// node is not ready.
    fn check_ready(&self) -> Result<(), String>;
}

/// The status of the cluster as seen by the responding node.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ClusterStatus {
    /// The name of the cluster.
    pub name: String,
    /// The ID of the responding node.
    pub answered_by: u64,
    /// Whether the responding node's configuration has a `[backup]` section.
    pub scheduled_backups: bool,
    /// Whether it has a `[payment]` section.
    pub payment_provider: bool,
    /// Whether anyone on another machine can act as any buyer, because `auth.buyers` is `open`.
    pub open_buyers_exposed: bool,
    /// Whether any shard that responded is paused after a restore.
    pub paused: bool,
    /// The IDs of those shards.
    pub paused_shards: Vec<u16>,
    /// The IDs of the old and the new node of a replacement that has started and not finished, if any.
    pub unfinished_replacement: Option<Vec<u64>>,
    /// The nodes of the cluster.
    pub nodes: Vec<NodeStatus>,
    /// The shards of the cluster.
    pub shards: Vec<ShardStatus>,
    /// The number of replicas per shard.
    pub replicas: u16,
    /// The cluster change in progress, such as adding a node, if any.
    pub change: Option<ClusterChangeStatus>,
}

/// The status of a node.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct NodeStatus {
    /// The ID of the node.
    pub id: u64,
    /// The address of the node's HTTP API.
    pub http: String,
    /// The address that other nodes connect to.
    pub peer: String,
    /// The peer address that the cluster has recorded for this node. Set only if it differs from the address
    /// in the responding node's configuration.
    pub recorded_peer: Option<String>,
    /// Whether the responding node could reach this node.
    pub reachable: bool,
    /// The node's process ID, if known.
    pub pid: Option<u32>,
    /// Whether the node can hold replicas.
    pub role: NodeRole,
    /// The node's zone, if it has one.
    pub zone: Option<String>,
}

/// The role of a node in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum NodeRole {
    /// A node that holds replicas and serves requests.
    Storage,
    /// A node that only serves requests.
    Gateway,
}

/// The status of a shard.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ShardStatus {
    /// The shard number.
    pub id: u16,
    /// The ID of the leader's node. Null if the leader or a quorum of replicas is unreachable, because the
    /// leader cannot be confirmed then.
    pub leader: Option<u64>,
    /// The leader's Raft term.
    pub term: u64,
    /// The members of the shard's Raft group, according to its log.
    pub members: Vec<MemberStatus>,
    /// The reachable replicas.
    pub replicas: Vec<ReplicaStatus>,
}

/// A member of a shard's Raft group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct MemberStatus {
    /// The ID of the member's node.
    pub node: u64,
    /// The member's role in the group.
    pub role: MemberRole,
}

/// The role of a member in a shard's Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MemberRole {
    /// A voting member.
    Voter,
    /// A member that replicates the log but does not vote.
    Learner,
    /// A voter that the current membership change is adding.
    Joining,
    /// A voter that the current membership change is removing.
    Leaving,
}

/// The status of a shard replica.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ReplicaStatus {
    /// The ID of the replica's node.
    pub node: u64,
    /// The index of the replica's last log entry.
    pub last_log_index: u64,
    /// The index of the last applied log entry.
    pub applied_index: u64,
    /// The number of entries by which this replica trails the most advanced one.
    pub lag: u64,
    /// The last log index included in the replica's snapshot.
    pub snapshot_index: u64,
}

/// A set of shard snapshots for a backup, taken while no stock moved between the shards.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = Cut)]
pub struct ConsistentCut {
    /// The shards that hold a lane of a product that is split across shards.
    pub shards: Vec<CutShardSnapshot>,
}

/// One shard's snapshot in a set that was taken together for a backup.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = CutShard)]
pub struct CutShardSnapshot {
    /// The shard number.
    pub id: u16,
    /// The name under which the shard's snapshot can be downloaded.
    pub capture: String,
}

/// A shard's snapshot file, as a stream.
pub struct ShardSnapshot {
    /// Last log index included in the snapshot.
    pub last_log_index: u64,
    pub size_bytes: u64,
    /// Content of the file. The receiver verifies the embedded checksums.
    pub content: BoxStream<'static, io::Result<Bytes>>,
}

/// Why a snapshot, or its events or archive files, cannot be downloaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotExportError {
    ShardNotFound,
    /// [`ClusterAdmin::take_consistent_cut`] took no snapshot with this name, or the snapshot has expired.
    CutSnapshotNotFound,
    /// The requested name is not a valid archive file name.
    InvalidFileName,
    /// The archive file was replaced by a newer one, or is waiting to be rewritten.
    FileOutdated,
    Unavailable,
}
