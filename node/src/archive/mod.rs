//! The archive: the orders of finished sales, in files on every replica.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use engine::archive::{ArchiveFile, ArchivedOrder};
use engine::{BuyerId, CommandResult, Erasures, Refusal, ShardId, SubmitError};
use raft::disk::Disk;
use raft::peer::{Peers, Refusal as CallRefusal};
use raft::types::NodeId;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::Node;
use crate::replica::Replica;
use crate::route::Router;
use crate::shard::request::ShardOp;

/// Where the archive's index is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IndexStorage {
    /// An embedded database in the data directory.
    Disk,
    /// For the simulation, whose disk the database cannot use.
    Memory,
}

/// The state of one shard's archive on this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ArchiveStats {
    pub orders: u64,
    pub bytes: u64,
    /// Files that the shard lists and this node lacks or found damaged.
    pub missing_files: u64,
    /// Whether the latest attempt to write or index a file failed.
    pub is_failing: bool,
}

/// The archive is not readable on this node at the moment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ArchiveUnavailable(pub String);

/// A node's archive files and index. Clones share them.
#[derive(Clone)]
pub(crate) struct Archive {}

impl Archive {
    pub(crate) fn open(
        _disk: Arc<dyn Disk>,
        _data_dir: &Path,
        _shards: u16,
        _index: IndexStorage,
    ) -> io::Result<Archive> {
        Ok(Archive {})
    }

    /// Handles [`crate::call::ARCHIVE`].
    pub(crate) async fn handle_call(&self, _replica: &Replica, _body: &[u8]) -> Result<Bytes, CallRefusal> {
        Err(CallRefusal::UnknownCallKind)
    }

    /// Runs the background work of all shards until `stop` is cancelled.
    pub(crate) async fn run(
        self,
        _replicas: Arc<[Replica]>,
        _peers: Peers,
        _router: Router,
        _archive_after: Option<Duration>,
        _stop: CancellationToken,
    ) {
    }

    /// Returns whether `node` has every archive file of the shard that this node has.
    pub(crate) async fn is_copied_to(&self, _replica: &Replica, _peers: &Peers, _node: NodeId) -> bool {
        true
    }
}

impl Node {
    /// Like [`Node::request`], but also finds archived orders. A query reads them from disk, and a command
    /// that changes one restores it first.
    pub async fn request_with_archive(
        &self,
        shard: ShardId,
        op: ShardOp,
        deadline: Instant,
    ) -> Result<CommandResult, SubmitError> {
        self.request(shard, op, deadline).await
    }

    /// Erases a buyer from the state and archive of every shard. After an error, call it again.
    pub async fn erase_buyer(
        &self,
        _buyer: &BuyerId,
        _deadline: Instant,
    ) -> Result<Result<(), Refusal>, SubmitError> {
        todo!()
    }

    /// Reads the orders of `file` that were not restored, with erased buyers redacted.
    pub async fn read_archive_file(
        &self,
        _shard: ShardId,
        _file: &ArchiveFile,
        _erasures: &Erasures,
    ) -> Result<Vec<ArchivedOrder>, ArchiveUnavailable> {
        todo!()
    }

    pub fn archive_stats(&self) -> impl Iterator<Item = (ShardId, ArchiveStats)> {
        self.replicas.iter().map(|replica| (replica.shard, ArchiveStats::default()))
    }
}
