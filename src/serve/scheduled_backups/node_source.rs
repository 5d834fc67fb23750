//! Gives a backup's thread access to the node.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use backups::download::Source;
use backups::manifest::ManifestNode;
use backups::series::Writer;
use backups::{Error, private_files};
use bytes::Bytes;
use engine::archive::ArchiveFileId;
use engine::{ShardId, UnixMillis};
use futures_util::future::{BoxFuture, try_join_all};
use futures_util::{FutureExt, StreamExt};
use node::backup::restore::{self, BackupReadError, VerifiedSnapshot};
use node::{CutSnapshotId, Node};
use tokio::runtime::Handle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::room::Room;
use crate::cluster_status;

const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);
const COPY_CHUNK_BYTES: usize = 1 << 20;
/// A replica may need a moment to catch up with a snapshot that its leader took.
const READ_RETRIES: usize = 40;
const READ_RETRY_DELAY: Duration = Duration::from_millis(250);

pub(super) struct NodeSource {
    /// Weak, so that hanging storage cannot keep the node from stopping.
    node: Weak<Node>,
    node_runtime: Handle,
    term: u64,
    room: Room,
    shutdown: CancellationToken,
    cut: RefCell<BTreeMap<ShardId, CutSnapshotId>>,
}

impl NodeSource {
    pub(super) fn new(node: &Arc<Node>, term: u64, room: Room, shutdown: &CancellationToken) -> NodeSource {
        let node = Arc::downgrade(node);
        let node_runtime = Handle::current();
        NodeSource { node, node_runtime, term, room, shutdown: shutdown.clone(), cut: RefCell::default() }
    }

    /// Runs `work` on the node's thread and waits for it. Fails once the node has lost its leadership.
    fn call<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Node) -> BoxFuture<'_, T> + Send + 'static,
    ) -> Result<T, Error> {
        let node = self
            .node
            .upgrade()
            .filter(|node| node.backups.backup_term() == Some(self.term))
            .ok_or_else(not_leader)?;
        let (sender, receiver) = std::sync::mpsc::sync_channel(1);
        let task = async move { drop(sender.send(work(&node).await)) }.boxed();
        self.node_runtime.spawn(self.shutdown.clone().run_until_cancelled_owned(task));
        receiver.recv().map_err(|_| not_leader())
    }

    /// Returns `None` for an outdated archive file.
    fn read(
        &self,
        shard: u16,
        read: impl Fn(&Node) -> BoxFuture<'_, Result<Bytes, BackupReadError>> + Copy + Send + 'static,
    ) -> Result<Option<Vec<u8>>, Error> {
        let mut retries = 0..READ_RETRIES;
        loop {
            match self.call(read)? {
                Ok(bytes) => return Ok(Some(bytes.into())),
                Err(BackupReadError::FileOutdated) => return Ok(None),
                Err(_) if retries.next().is_some() => std::thread::sleep(READ_RETRY_DELAY),
                Err(error) => return Err(unreadable(shard, &error)),
            }
        }
    }

    pub(super) fn release_cut(&self) {
        for id in self.cut.take().into_values() {
            drop(self.call(move |node| node.backups.release_cut(id).boxed()));
        }
    }
}

impl Source for NodeSource {
    fn take_cut(&self) -> Result<Vec<(u16, String)>, Error> {
        self.release_cut();
        let cut = self.call(|node| node.backups.take_consistent_cut().boxed())?;
        self.cut.replace(cut.map_err(|error| {
            cluster_error(&format!("cannot capture the shards that have lanes: {error}"))
        })?);
        Ok(self.cut.borrow().iter().map(|(shard, id)| (shard.0, id.to_string())).collect())
    }

    fn save_snapshot(
        &self,
        shard: u16,
        name: Option<String>,
        path: &Path,
    ) -> Result<VerifiedSnapshot, Error> {
        let id = ShardId(shard);
        let deadline = Instant::now() + SNAPSHOT_TIMEOUT;
        let cut = name.as_deref().and_then(CutSnapshotId::parse);
        let failed = |reason: &dyn ToString| match cut {
            Some(_) => Error::NamedSnapshotLost { shard, reason: reason.to_string() },
            None => unreadable(shard, reason),
        };

        let mut copy = private_files::create_file(path).map_err(Error::io("create", path))?;
        let mut write = |chunk: Bytes| copy.write_all(&chunk).map_err(Error::io("write", path));
        if cut.is_none() && self.node.upgrade().is_some_and(|node| node.replicas.serves_shard(id)) {
            let file = self.call(move |node| node.backups.take_throttled_snapshot(id, deadline).boxed())?;
            let file = file.map_err(|error| failed(&error))?;
            self.room.check_copy(file.file_size())?;
            for offset in (0..file.file_size()).step_by(COPY_CHUNK_BYTES) {
                write(file.read_raw_at(offset, COPY_CHUNK_BYTES).map_err(|error| failed(&error))?)?;
            }
        } else {
            let download = self.call(move |node| match cut {
                Some(cut) => node.backups.download_cut_snapshot(id, cut, deadline).boxed(),
                None => node.backups.download_snapshot(id, deadline).boxed(),
            })?;
            let download = download.map_err(|error| failed(&error))?;
            self.room.check_copy(download.size_bytes)?;

            let mut content = download.content;
            while let (Some(chunk), rest) = self.call(move |_| StreamExt::into_future(content).boxed())? {
                write(chunk.map_err(|error| failed(&error))?)?;
                content = rest;
            }
        }

        Ok(restore::summarize_snapshot(path, id)?)
    }

    fn archive_file(&self, shard: u16, id: ArchiveFileId, log_index: u64) -> Result<Option<Vec<u8>>, Error> {
        self.read(shard, move |node| {
            node.backups.archive_file_for_backup(ShardId(shard), id, log_index).boxed()
        })
    }

    fn journal_page(&self, shard: u16, after: u64, through: u64) -> Result<Vec<u8>, Error> {
        self.read(shard, move |node| node.backups.journal_page(ShardId(shard), after, through).boxed())
            .map(Option::unwrap_or_default)
    }

    fn note(&self, message: &str) {
        tracing::debug!("backup: {message}");
    }
}

impl Writer for NodeSource {
    fn confirm_leadership(&self) -> Result<(), Error> {
        let term = self.term;
        self.call(move |node| node.backups.confirm_backup_term(term).boxed())?
            .then_some(())
            .ok_or_else(not_leader)
    }

    fn log_indexes(&self) -> Result<Vec<u64>, Error> {
        self.call(|node| {
            let index = move |shard| async move {
                node.backups
                    .acknowledged_log_index(ShardId(shard))
                    .await
                    .map_err(|error| unreadable(shard, &error))
            };
            try_join_all((0..node.config.shard_count).map(index)).boxed()
        })?
    }

    fn log_time(&self) -> Result<UnixMillis, Error> {
        self.call(|node| async { node.backups.log_time() }.boxed())?.ok_or_else(not_leader)
    }

    fn cluster_name_and_nodes(&self) -> Result<(String, Vec<ManifestNode>), Error> {
        let status =
            self.call(|node| async { cluster_status::collect(node, &BTreeMap::new()).await }.boxed())?;
        let nodes = status.nodes.into_iter().map(|node| ManifestNode { id: node.id, http: node.http });
        Ok((status.name, nodes.collect()))
    }

    fn check_room(&self, bytes: u64) -> Result<(), Error> {
        self.room.check_upload(bytes)
    }
}

fn not_leader() -> Error {
    cluster_error("no quorum confirms that this node leads shard 0")
}

fn unreadable(shard: u16, reason: &dyn ToString) -> Error {
    cluster_error(&format!("cannot read shard {shard}: {}", reason.to_string()))
}

fn cluster_error(cause: &str) -> Error {
    Error::Cluster(format!("{cause}; check `flashsale cluster status`"))
}
