//! Stores one shard's files of archived orders on disk. Methods that return `io::Result` do blocking I/O.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use engine::ShardId;
use engine::archive::{ArchiveFile, ArchiveFileId, ArchivedOrder};
use raft::disk::{Disk, File};
use tracing::warn;

use super::format::{self, FILE_BYTES_MAX, FileOrders, file_name};
use super::{ARCHIVE_DIR, lock};

/// The name that a file has until it is completely written.
const TEMP_FILE_NAME: &str = "unfinished";

pub(crate) struct ArchiveFileStore {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    files: Mutex<BTreeMap<ArchiveFileId, StoredFile>>,
    /// Allows only one change to the directory at a time.
    write_lock: Mutex<()>,
    has_changed_files: AtomicBool,
}

#[derive(Clone, Copy, Default)]
struct StoredFile {
    /// The file's size. It is measured on first use, so that startup need not open any file.
    size_bytes: Option<u64>,
    /// A damaged file stays on disk until a good copy replaces it, because most of its orders are readable.
    is_damaged: bool,
}

/// Reads individual orders from an open archive file.
pub(super) struct OrderReader<'a> {
    store: &'a ArchiveFileStore,
    id: ArchiveFileId,
    handle: Arc<dyn File>,
    record_ranges: Vec<Range<usize>>,
}

impl ArchiveFileStore {
    /// Returns an empty store. Call [`ArchiveFileStore::load`] to find the files that are already on disk.
    pub(super) fn new(disk: Arc<dyn Disk>, data_dir: &Path, shard: ShardId) -> ArchiveFileStore {
        let dir = data_dir.join(ARCHIVE_DIR).join(shard.0.to_string());
        ArchiveFileStore {
            disk,
            dir,
            files: Mutex::default(),
            write_lock: Mutex::default(),
            has_changed_files: true.into(),
        }
    }

    /// Registers the files that are already on disk, and deletes any partly written file.
    pub(super) fn load(&self) -> io::Result<()> {
        let names = match self.disk.list(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            names => names?,
        };
        if names.iter().any(|name| name == TEMP_FILE_NAME) {
            self.disk.remove(&self.dir.join(TEMP_FILE_NAME))?;
        }
        let ids = names.iter().filter_map(|name| format::parse_file_name(name));
        *lock(&self.files) = ids.map(|id| (id, StoredFile::default())).collect();
        // Sync the directory, because the previous process may have exited before it synced a rename.
        self.disk.sync_dir(&self.dir)
    }

    pub(super) fn ids(&self) -> Vec<ArchiveFileId> {
        lock(&self.files).keys().copied().collect()
    }

    /// Returns whether the file is stored and not known to be damaged.
    pub(crate) fn has_intact_file(&self, id: ArchiveFileId) -> bool {
        lock(&self.files).get(&id).is_some_and(|file| !file.is_damaged)
    }

    /// Returns whether a file was written or found damaged since the last call.
    pub(crate) fn take_changed_flag(&self) -> bool {
        self.has_changed_files.swap(false, Ordering::AcqRel)
    }

    /// Returns the total size of all files. Does blocking I/O for each file whose size is not yet known.
    pub(crate) fn total_bytes(&self) -> u64 {
        let is_unmeasured =
            |id: &ArchiveFileId| lock(&self.files).get(id).is_some_and(|file| file.size_bytes.is_none());
        for id in self.ids().into_iter().filter(is_unmeasured) {
            let bytes =
                self.mark_damaged_on_error(id, self.disk.open(&self.path(id)).and_then(|file| file.len()));
            lock(&self.files).entry(id).and_modify(|file| file.size_bytes = Some(bytes.unwrap_or(0)));
        }
        lock(&self.files).values().filter_map(|file| file.size_bytes).sum()
    }

    /// Verifies the checksum and stores the file durably.
    pub(crate) fn write(&self, id: ArchiveFileId, bytes: &[u8]) -> io::Result<()> {
        let _writing = lock(&self.write_lock);
        let temp_path = self.dir.join(TEMP_FILE_NAME);
        let write = || {
            format::verify_checksum(id, bytes)?;
            self.disk.create_dir(&self.dir)?;
            let file = self.disk.create(&temp_path)?;
            file.write_at(0, bytes)?;
            file.sync()?;
            self.disk.rename(&temp_path, &self.path(id))?;
            // Register the file as damaged until the directory is synced. If the sync fails, the file then
            // does not count as intact, but is still deleted once it is obsolete.
            self.insert(id, StoredFile { size_bytes: Some(bytes.len() as u64), is_damaged: true });
            self.disk.sync_dir(&self.dir)?;
            self.insert(id, StoredFile { size_bytes: Some(bytes.len() as u64), is_damaged: false });
            Ok(())
        };
        write().map_err(|error| {
            drop(self.disk.remove(&temp_path));
            self.with_error_context("write", id, &error)
        })
    }

    pub(super) fn remove(&self, id: ArchiveFileId) -> io::Result<()> {
        let _writing = lock(&self.write_lock);
        let removed = match self.disk.remove(&self.path(id)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| self.disk.sync_dir(&self.dir)),
        };
        removed.map_err(|error| self.with_error_context("delete", id, &error))?;
        lock(&self.files).remove(&id);
        Ok(())
    }

    /// Reads a file's bytes and verifies its checksum.
    pub(crate) fn read_bytes(&self, id: ArchiveFileId) -> io::Result<Vec<u8>> {
        let bytes = self.read_unverified(id);
        self.mark_damaged_on_error(
            id,
            bytes.and_then(|bytes| format::verify_checksum(id, &bytes).map(|()| bytes)),
        )
    }

    /// Reads all orders, and verifies the file's checksum and totals.
    pub(crate) fn read_orders(&self, file: &ArchiveFile) -> io::Result<FileOrders> {
        self.mark_damaged_on_error(
            file.id,
            self.read_unverified(file.id).and_then(|bytes| format::decode(file, &bytes)),
        )
    }

    /// Stores a file again from its local copy, if that copy is intact. This repairs a file that was marked
    /// as damaged only because a read or sync failed.
    pub(crate) fn rewrite_if_intact(&self, file: &ArchiveFile) -> io::Result<()> {
        let bytes = self.read_unverified(file.id)?;
        format::decode(file, &bytes)?;
        self.write(file.id, &bytes)
    }

    pub(super) fn open_reader(&self, file: &ArchiveFile) -> io::Result<OrderReader<'_>> {
        let open = || {
            let handle = self.disk.open(&self.path(file.id))?;
            let offset_table =
                read_range(&*handle, 0..format::offset_table_bytes(file.position_count.into()))?;
            Ok(OrderReader {
                store: self,
                id: file.id,
                handle,
                record_ranges: format::decode_offset_table(&offset_table)?,
            })
        };
        self.mark_damaged_on_error(file.id, open())
    }

    fn read_unverified(&self, id: ArchiveFileId) -> io::Result<Vec<u8>> {
        let file = self.disk.open(&self.path(id))?;
        let len = usize::try_from(file.len()?).ok().filter(|&len| len <= FILE_BYTES_MAX);
        read_range(&*file, 0..len.ok_or_else(|| format::corruption_error("the file is too long"))?)
    }

    fn insert(&self, id: ArchiveFileId, file: StoredFile) {
        lock(&self.files).insert(id, file);
        self.has_changed_files.store(true, Ordering::Release);
    }

    /// Marks the file as damaged if `read_result` is an error, so that a good copy is fetched from another
    /// node.
    fn mark_damaged_on_error<T>(&self, id: ArchiveFileId, read_result: io::Result<T>) -> io::Result<T> {
        read_result.map_err(|error| {
            let error = self.with_error_context("read", id, &error);
            if let Some(file) = lock(&self.files).get_mut(&id).filter(|file| !file.is_damaged) {
                file.is_damaged = true;
                self.has_changed_files.store(true, Ordering::Release);
                warn!("an archive file is damaged and will be fetched from another node: {error}");
            }
            error
        })
    }

    fn with_error_context(&self, action: &str, id: ArchiveFileId, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), format!("cannot {action} {}: {error}", self.path(id).display()))
    }

    fn path(&self, id: ArchiveFileId) -> PathBuf {
        self.dir.join(file_name(id))
    }
}

impl OrderReader<'_> {
    /// Returns whether the file stores an order at index `position`.
    pub(super) fn has_record(&self, position: u16) -> bool {
        self.record_ranges.get(usize::from(position)).is_some_and(|record| !record.is_empty())
    }

    /// Reads the order at index `position`, for which [`OrderReader::has_record`] must be true.
    pub(super) fn read(&self, position: u16) -> io::Result<ArchivedOrder> {
        let bytes = read_range(&*self.handle, self.record_ranges[usize::from(position)].clone());
        self.store.mark_damaged_on_error(self.id, bytes.and_then(|bytes| format::decode_record(&bytes)))
    }
}

fn read_range(file: &dyn File, range: Range<usize>) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; range.len()];
    file.read_at(range.start as u64, &mut bytes)?;
    Ok(bytes)
}
