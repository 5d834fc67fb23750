//! The archive moves the orders of finished sales out of memory, into files on every replica.
//!
//! Each shard has a replicated manifest that lists its files. The leader writes the files (`archiver`). Every
//! replica keeps its own files, and its index for looking up orders, consistent with the manifest
//! (`maintenance`).
//!
//! An archived order must be restored (moved back into memory) before it can change. The leader later
//! rewrites the file without that order.

pub(crate) mod format;
pub(crate) mod index;
mod read;
pub(crate) mod salvage;
mod store;
#[cfg(test)]
mod tests;

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use bytes::Bytes;
use engine::archive::{ArchiveFile, ArchiveFileId, ArchivedOrder};
use engine::{ErasedBuyers, ShardId};
pub use format::{file_name, parse_file_name};
pub(crate) use index::OrderKey;
use index::{ArchiveIndex, IndexEntryBuilder};
use raft::blocking;
use raft::disk::Disk;
pub use read::{ArchiveView, PageQuery};
use store::ArchiveFileStore;
use tokio::sync::{Notify, Semaphore, watch};
use tracing::{error, info, warn};

use crate::base::config::IndexStorage;
use crate::storage::order_archive::format::FileOrders;

/// The archive's subdirectory of the data directory.
const ARCHIVE_DIR: &str = "archive";
/// The maximum number of blocking threads that read the archive for client requests.
const READERS_MAX: usize = 8;

/// Maximum number of files that one round fetches, indexes or deletes for a shard. These files share one
/// index transaction, because a transaction rewrites pages all over the index even for a single file.
pub(crate) const FILES_PER_ROUND: usize = 32;

/// The state of one shard's archive on this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ArchiveStats {
    pub order_count: u64,
    pub bytes: u64,
    /// The number of files in the shard's manifest that are missing or damaged on this node.
    pub missing_file_count: u64,
    /// Whether the latest attempt to write or index a file failed.
    pub is_failing: bool,
}

/// The archive is not readable on this node at the moment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ArchiveUnavailable(pub String);

impl From<io::Error> for ArchiveUnavailable {
    fn from(error: io::Error) -> ArchiveUnavailable {
        ArchiveUnavailable(error.to_string())
    }
}

/// A node's archive files and index. Clones share them.
#[derive(Clone)]
pub struct Archive {
    shards: Arc<[ShardArchive]>,
    pub(crate) index: Arc<ArchiveIndex>,
    /// Notified to start maintenance early, when a reader is waiting for it.
    pub(crate) maintenance_wakeup: Arc<Notify>,
    reader_permits: Arc<Semaphore>,
}

/// One shard's part of the archive.
pub(crate) struct ShardArchive {
    pub(crate) id: ShardId,
    pub(crate) files: ArchiveFileStore,
    /// Builds index entries, which are hashed with the shard's replicated secret key. This field is unset
    /// until the replica has that key.
    pub(crate) entry_builder: OnceLock<IndexEntryBuilder>,
    /// The newest manifest generation (version number) for which this node has stored and indexed all files.
    pub(crate) synced_generation: watch::Sender<u64>,
    /// Whether a file still contains orders that were moved back into memory, and so needs a rewrite.
    pub(crate) needs_rewrite: AtomicBool,
    /// The number of the next file to check for damage. Files are checked in rotation.
    next_file_to_verify: AtomicU64,
    pub(crate) stats: Mutex<ArchiveStats>,
    pub(crate) archiver_outage: OutageTracker,
    pub(crate) maintenance_outage: OutageTracker,
}

/// Tracks whether a recurring job is failing, so that only one error is logged per outage.
#[derive(Default)]
pub(crate) struct OutageTracker(AtomicBool);

impl OutageTracker {
    pub(crate) fn record<T>(&self, shard: ShardId, job: &str, result: &io::Result<T>) {
        match (self.0.swap(result.is_err(), Ordering::Relaxed), result) {
            (false, Err(error)) => error!(%shard, "{job} failed and will be retried: {error}"),
            (true, Ok(_)) => info!(%shard, "{job} works again"),
            _ => {}
        }
    }

    /// Ends an outage because the job has nothing left to do.
    pub(crate) fn clear(&self) {
        self.0.store(false, Ordering::Relaxed);
    }

    pub(crate) fn is_ongoing(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl Archive {
    /// Lists the files on disk, without opening them or the index.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        data_dir: &Path,
        shard_count: u16,
        index_storage: IndexStorage,
    ) -> io::Result<Archive> {
        let open_shard = |id| {
            let files = ArchiveFileStore::new(Arc::clone(&disk), data_dir, id);
            files.load()?;
            Ok(ShardArchive {
                id,
                files,
                entry_builder: OnceLock::new(),
                synced_generation: watch::Sender::new(0),
                needs_rewrite: AtomicBool::new(false),
                next_file_to_verify: AtomicU64::new(0),
                stats: Mutex::default(),
                archiver_outage: OutageTracker::default(),
                maintenance_outage: OutageTracker::default(),
            })
        };
        Ok(Archive {
            shards: (0..shard_count).map(ShardId).map(open_shard).collect::<io::Result<_>>()?,
            index: Arc::new(ArchiveIndex::new(disk, data_dir, index_storage)),
            maintenance_wakeup: Arc::default(),
            reader_permits: Arc::new(Semaphore::new(READERS_MAX)),
        })
    }

    /// Durably removes the files and index entries of a shard whose replica is closed.
    pub(crate) async fn remove_shard(&self, shard: ShardId) -> io::Result<()> {
        let removal = self.run_blocking(shard, |shard, index| {
            shard.synced_generation.send_replace(0);
            shard.needs_rewrite.store(false, Ordering::Relaxed);
            *lock(&shard.stats) = ArchiveStats::default();
            shard.archiver_outage.clear();
            shard.maintenance_outage.clear();
            let file_ids = shard.files.ids();
            // Remove the index entries before the files, because after a crash only the remaining files show
            // that the removal is unfinished. Delete the files even if updating the index fails, so that no
            // orders stay on disk. Leftover entries are harmless: readers verify what an entry points to.
            if !file_ids.is_empty()
                && let Err(error) = index.open().and_then(|()| index.remove_shard(shard.id))
            {
                warn!(shard = %shard.id, "the archive index keeps unused entries: {error}");
            }
            file_ids.into_iter().try_for_each(|id| shard.files.remove(id))
        });
        removal.await
    }

    pub(crate) fn shard(&self, shard: ShardId) -> &ShardArchive {
        &self.shards[usize::from(shard.0)]
    }

    /// Runs `work` on a blocking thread.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        &self,
        shard: ShardId,
        work: impl FnOnce(&ShardArchive, &ArchiveIndex) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let archive = self.clone();
        blocking::run(move || {
            let shard = archive.shards.get(usize::from(shard.0));
            work(shard.ok_or_else(|| io::Error::other("no such shard"))?, &archive.index)
        })
        .await?
    }

    /// Reads the orders in `file`, except those that were moved back into memory. Redacts the personal data
    /// of the buyers in `erasures`.
    ///
    /// # Errors
    /// Fails while this node lacks the file. Fails permanently once a rewrite has replaced the file; in that
    /// case, retry with the file from a newer manifest.
    pub async fn read_archive_file(
        &self,
        shard: ShardId,
        file: &ArchiveFile,
        erasures: &ErasedBuyers,
    ) -> Result<Vec<ArchivedOrder>, ArchiveUnavailable> {
        let file = file.clone();
        let erasures = erasures.clone();
        let orders = self.run_blocking(shard, move |shard, _| {
            let content = shard.files.read_orders(&file)?;
            let mut orders: Vec<_> =
                format::unrestored_orders(&file, &content).map(|(_, order)| order.clone()).collect();
            for order in orders.iter_mut() {
                erasures.redact_order(file.id.number, order);
            }
            Ok(orders)
        });
        Ok(orders.await?)
    }

    /// Reads a file's verified bytes, for a backup. It fails in the same cases as
    /// [`Self::read_archive_file`].
    pub async fn read_archive_bytes(
        &self,
        shard: ShardId,
        id: ArchiveFileId,
    ) -> Result<Bytes, ArchiveUnavailable> {
        Ok(self.run_blocking(shard, move |shard, _| shard.files.read_bytes(id)).await?.into())
    }

    pub fn archive_stats(&self) -> impl Iterator<Item = (ShardId, ArchiveStats)> {
        self.shards.iter().map(|shard| {
            let is_failing = shard.archiver_outage.is_ongoing() || shard.maintenance_outage.is_ongoing();
            (shard.id, ArchiveStats { is_failing, ..*lock(&shard.stats) })
        })
    }
}

/// Returns all files in round-robin order, starting after the file that was verified last.
pub(crate) fn files_to_verify(shard_archive: &ShardArchive, view: &ArchiveView) -> Vec<Arc<ArchiveFile>> {
    let next_file_number = shard_archive.next_file_to_verify.load(Ordering::Relaxed);
    let mut files: Vec<_> = view.manifest.files().cloned().collect();
    files.sort_by_key(|file| file.id.number < next_file_number);
    files
}

/// Reads a file, and marks it as damaged if its checksum or totals are wrong.
pub(crate) async fn verify_stored_file(
    archive: &Archive,
    shard: ShardId,
    file: &Arc<ArchiveFile>,
) -> io::Result<FileOrders> {
    archive.shard(shard).next_file_to_verify.store(file.id.number + 1, Ordering::Relaxed);
    let file = Arc::clone(file);
    archive.run_blocking(shard, move |shard, _| shard.files.read_orders(&file)).await
}

/// Verifies `bytes` against the checksum and totals in `file`.
pub fn verify_file(file: &ArchiveFile, bytes: &[u8]) -> io::Result<()> {
    format::decode(file, bytes)?;
    Ok(())
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
