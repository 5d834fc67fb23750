//! Cluster status and administration.

use std::io;
use std::time::Instant;

use api_model::{
    AcceptedLoss, AuditReport, ClusterChange, ClusterChangeStatus, ClusterStatus, ConsistentCut, LogTime,
    ReplacementStatus,
};
use async_trait::async_trait;
use bytes::Bytes;
use engine::{GroupId, ProductId};
use futures_util::stream::BoxStream;

/// The operations that the cluster provides to the administration routes and the readiness probe.
#[async_trait]
pub trait ClusterAdmin: Send + Sync + 'static {
    /// Works without a quorum. `group` limits the listed sales to that one.
    async fn cluster_status(&self, group: Option<GroupId>) -> ClusterStatus;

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

    /// Makes each shard that waits for absent voters go on without them, if it has a quorum.
    async fn accept_loss(&self) -> AcceptedLoss;

    async fn compare_log_time(&self) -> LogTime;

    /// Moves each shard's log time forward to the nodes' clocks, if it is behind them.
    async fn advance_log_time(&self) -> LogTime;

    /// Recounts the stock, reservations, orders and payments of one product, or of all products, on every
    /// replica.
    async fn audit(&self, product: Option<ProductId>) -> AuditReport;

    /// Checks that this node can route reservation requests and is not shutting down. The error says why the
    /// node is not ready.
    fn check_ready(&self) -> Result<(), String>;

    /// Checks that no shard waits for this node to vote, after it has rejoined or replaced another node.
    fn check_voting(&self) -> Result<(), String>;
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

/// A request to replace the node with id `old_node` by the node with id `new_node`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeReplacement {
    pub old_node: u64,
    pub new_node: u64,
    /// Peer address of the new node, as `host:port`.
    pub peer_address: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplacementError {
    /// The replacement is not allowed. Contains a human-readable reason.
    Refused(String),
    /// This node cannot coordinate the replacement. The client should use another node.
    WrongNode,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterChangeError {
    /// The change is not allowed, and nothing has changed. The text says why, and what the operator can do.
    Refused(String),
    /// The change may or may not have been recorded. Contains the reason.
    Unavailable(String),
}
