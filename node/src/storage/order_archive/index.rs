//! An index that finds orders in this node's archive files. The index can be deleted, because it is rebuilt
//! from those files. All methods block.
//!
//! An entry is a database key without a value. Its big-endian fields are: shard (2 bytes), kind of
//! [`OrderKey`] (1), hash of that key (8), file number (8) and the order's position in the file (2). Hashes
//! can collide, so readers verify the order that an entry points to.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use engine::archive::{ArchiveFile, ArchiveFileId, ArchivedOrder};
use engine::{ArchiveManifest, BuyerId, MerchantReference, OrderId, RefundId, ReservationId, ShardId};
use raft::disk::Disk;
use redb::backends::InMemoryBackend;
use redb::{Database, DatabaseError, ReadableDatabase, ReadableTable, TableDefinition};
use sha2::{Digest, Sha256};
use tracing::warn;

use super::format::FileOrders;
use super::{ARCHIVE_DIR, ShardArchive, lock};
use crate::base::config::IndexStorage;
use crate::storage::order_archive::{FILES_PER_ROUND, format};

const FILE_NAME: &str = "index.redb";
const CACHE_BYTES: usize = 8 << 20;
const ENTRIES_TABLE: TableDefinition<&IndexEntry, ()> = TableDefinition::new("entries");
/// Maps a shard and file number to that file's value in [`IndexCoverage::file_versions`].
const FILES_TABLE: TableDefinition<(u16, u64), u64> = TableDefinition::new("files-3");
/// These mark an index that an earlier release has opened, which neither adds nor removes all of today's search terms.
const OLD_FILES_TABLES: [TableDefinition<(u16, u64), u64>; 2] =
    [TableDefinition::new("files"), TableDefinition::new("files-2")];

pub(super) type IndexEntry = [u8; 21];
/// Maps a file number to the positions of orders in that file, in ascending order.
pub(super) type PositionsByFile = BTreeMap<u64, Vec<u16>>;

/// A value by which archived orders can be found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OrderKey {
    Order(OrderId),
    Buyer(BuyerId),
    Reference(MerchantReference),
    /// The reservation id of an order that was paid through the payment provider.
    Payment(ReservationId),
    Refund(RefundId),
    SearchTerm(String),
}

impl OrderKey {
    pub(super) fn all_for_order(order: &ArchivedOrder) -> impl Iterator<Item = OrderKey> {
        let keys = [
            Some(OrderKey::Order(order.id())),
            Some(OrderKey::Buyer(order.buyer().clone())),
            order.reference().cloned().map(OrderKey::Reference),
            order.provider_payment_ids().map(|(reservation, _)| OrderKey::Payment(reservation)),
        ];
        let terms = order.view().search_terms().into_iter().map(OrderKey::SearchTerm);
        keys.into_iter().flatten().chain(order.refund_ids().map(OrderKey::Refund)).chain(terms)
    }
}

/// Builds the entries of one shard.
#[derive(Clone, Copy)]
pub(crate) struct IndexEntryBuilder {
    pub(crate) shard: ShardId,
    /// The key for hashing buyer ids, the merchant's order references and search terms, so that clients cannot
    /// cause collisions and the index reveals no buyer.
    pub(crate) hash_key: [u8; 16],
}

impl IndexEntryBuilder {
    pub(crate) fn entries(&self, file_number: u64, file_orders: &FileOrders) -> BTreeSet<IndexEntry> {
        let orders =
            (0..=u16::MAX).zip(file_orders).filter_map(|(position, order)| Some((position, order.as_ref()?)));
        let keys = orders
            .flat_map(|(position, order)| OrderKey::all_for_order(order).map(move |key| (key, position)));
        keys.map(|(key, position)| self.entry(&key, file_number, position)).collect()
    }

    fn entry(&self, key: &OrderKey, file_number: u64, position: u16) -> IndexEntry {
        // An id's hash starts with the id's timestamp. Orders in one file have similar timestamps, so their
        // entries land on few database pages.
        let hash_id = |millis: u64, random: u64| (millis << 20 | random & 0xf_ffff).to_be_bytes();
        let hash_text = |text: &str| {
            let digest = Sha256::new_with_prefix(self.hash_key).chain_update(text).finalize();
            *digest.first_chunk().expect("SHA-256 has 32 bytes")
        };
        let (kind, hash) = match key {
            OrderKey::Order(id) => (0, hash_id(id.timestamp_ms(), id.random_bits())),
            OrderKey::Buyer(buyer) => (1, hash_text(buyer)),
            OrderKey::Reference(reference) => (2, hash_text(reference)),
            OrderKey::Payment(id) => (3, hash_id(id.timestamp_ms(), id.random_bits())),
            OrderKey::Refund(id) => (4, hash_id(id.timestamp_ms(), id.random_bits())),
            OrderKey::SearchTerm(term) => (5, hash_text(term)),
        };
        let parts: [&[u8]; 5] = [
            &self.shard.0.to_be_bytes(),
            &[kind],
            &hash,
            &file_number.to_be_bytes(),
            &position.to_be_bytes(),
        ];
        parts.concat().try_into().expect("the parts have 21 bytes")
    }
}

/// A change to one shard's entries that is committed atomically.
#[derive(Default)]
pub(super) struct IndexUpdate {
    pub(super) added: BTreeSet<IndexEntry>,
    pub(super) removed: BTreeSet<IndexEntry>,
    /// New values for [`IndexCoverage::file_versions`]. `None` removes the file.
    pub(super) file_versions: BTreeMap<u64, Option<u64>>,
}

pub(crate) struct ArchiveIndex {
    disk: Arc<dyn Disk>,
    storage: IndexStorage,
    dir: PathBuf,
    open_index: RwLock<Option<OpenIndex>>,
}

struct OpenIndex {
    database: Database,
    /// The coverage of each shard, by shard number.
    coverage: Mutex<BTreeMap<u16, IndexCoverage>>,
}

/// Which of a shard's archive files are fully indexed.
#[derive(Default)]
struct IndexCoverage {
    /// Maps a file number to the oldest version of that file that is fully indexed. Rewriting a file can only
    /// remove orders, so later versions are fully indexed too.
    file_versions: BTreeMap<u64, u64>,
    /// The last [`ArchiveManifest`] generation (revision number) whose files were all indexed. While the
    /// generation is unchanged, a lookup need not check each file again.
    covered_generation: Option<u64>,
}

impl IndexCoverage {
    fn covers(&mut self, manifest: &ArchiveManifest) -> bool {
        let is_indexed =
            |number, version| self.file_versions.get(&number).is_some_and(|&oldest| oldest <= version);
        let is_covered = self.covered_generation == Some(manifest.generation())
            || manifest.files().all(|file| is_indexed(file.id.number, file.id.version));
        if is_covered {
            self.covered_generation = Some(manifest.generation());
        }
        is_covered
    }
}

impl ArchiveIndex {
    pub(super) fn new(disk: Arc<dyn Disk>, data_dir: &Path, storage: IndexStorage) -> ArchiveIndex {
        ArchiveIndex { disk, storage, dir: data_dir.join(ARCHIVE_DIR), open_index: RwLock::new(None) }
    }

    /// Opens the index unless it is open. Replaces a damaged index with an empty one.
    pub(super) fn open(&self) -> io::Result<()> {
        if self.open_index.read().unwrap_or_else(PoisonError::into_inner).is_some() {
            return Ok(());
        }
        let mut builder = Database::builder();
        // Check integrity now, because redb verifies no checksums on reads and a damaged page could hide an
        // order.
        builder.set_cache_size(CACHE_BYTES).set_check_integrity_on_open(true);
        let load = |create: &dyn Fn() -> Result<Database, DatabaseError>| {
            catch_redb_panic(|| OpenIndex::load(create()?))
        };
        let opened = match self.storage {
            IndexStorage::Memory => load(&|| builder.create_with_backend(InMemoryBackend::new())),
            IndexStorage::Disk => {
                self.disk.create_dir(&self.dir)?;
                let path = self.dir.join(FILE_NAME);
                load(&|| builder.create(&path)).or_else(|error| {
                    if is_corruption(&error) {
                        warn!(path = %path.display(), %error, "rebuilding the damaged archive index");
                        self.disk.remove(&path)?;
                        return load(&|| builder.create(&path));
                    }
                    Err(error)
                })
            }
        };
        let opened = opened.map_err(|error| self.to_io_error(&error))?;
        *self.open_index.write().unwrap_or_else(PoisonError::into_inner) = Some(opened);
        Ok(())
    }

    pub(crate) fn close(&self) {
        let open = self.open_index.write().unwrap_or_else(PoisonError::into_inner).take();
        drop(catch_unwind(AssertUnwindSafe(|| drop(open))));
    }

    /// Returns the shard's [`IndexCoverage::file_versions`].
    pub(crate) fn indexed_file_versions(&self, shard: ShardId) -> io::Result<BTreeMap<u64, u64>> {
        self.with_open_index(|open| {
            Ok(lock(&open.coverage).entry(shard.0).or_default().file_versions.clone())
        })
    }

    /// Returns the positions of the orders that may have `key`. Fails unless all files of `manifest` are
    /// indexed.
    pub(super) fn find(
        &self,
        builder: IndexEntryBuilder,
        manifest: &ArchiveManifest,
        key: &OrderKey,
    ) -> io::Result<PositionsByFile> {
        let first = builder.entry(key, 0, 0);
        let last = builder.entry(key, u64::MAX, u16::MAX);
        let positions = self.with_open_index(|open| {
            // Start the read transaction while `coverage` is locked. Otherwise an update could remove a
            // file's entries between the coverage check and the read.
            let mut coverage = lock(&open.coverage);
            if !coverage.entry(builder.shard.0).or_default().covers(manifest) {
                return Ok(None);
            }
            let transaction = open.database.begin_read()?;
            drop(coverage);
            let table = transaction.open_table(ENTRIES_TABLE)?;
            let mut positions = PositionsByFile::new();
            for row in table.range(&first..=&last)? {
                let [.., a, b, c, d, e, f, g, h, high, low] = *row?.0.value();
                let number = u64::from_be_bytes([a, b, c, d, e, f, g, h]);
                positions.entry(number).or_default().push(u16::from_be_bytes([high, low]));
            }
            Ok(Some(positions))
        })?;
        positions.ok_or_else(|| io::Error::other("the archive index is being updated"))
    }

    /// Checks that the index has all `entries`. If one is missing, closes the index, so that the next
    /// [`ArchiveIndex::open`] checks its integrity.
    pub(crate) fn verify(&self, entries: &BTreeSet<IndexEntry>) -> io::Result<()> {
        self.with_open_index(|open| {
            let table = open.database.begin_read()?.open_table(ENTRIES_TABLE)?;
            for entry in entries {
                table.get(entry)?.ok_or_else(|| redb::Error::Corrupted("an entry is missing".to_owned()))?;
            }
            Ok(())
        })
    }

    pub(super) fn update(&self, shard: ShardId, update: &IndexUpdate) -> io::Result<()> {
        self.with_open_index(|open| {
            let transaction = open.database.begin_write()?;
            let mut entries = transaction.open_table(ENTRIES_TABLE)?;
            let mut files = transaction.open_table(FILES_TABLE)?;
            update.removed.iter().try_for_each(|entry| entries.remove(entry).map(drop))?;
            update.added.iter().try_for_each(|entry| entries.insert(entry, ()).map(drop))?;
            for (&number, &version) in &update.file_versions {
                match version {
                    Some(version) => files.insert((shard.0, number), version)?,
                    None => files.remove((shard.0, number))?,
                };
            }
            drop((entries, files));
            // A file may count as indexed only while all of its entries are committed. Therefore, drop the
            // coverage of removed files before the commit, and add the coverage of new files after it.
            open.set_file_versions(shard, update, |old, new| old.zip(new).map(|(old, new)| old.max(new)));
            transaction.commit()?;
            open.set_file_versions(shard, update, |_, new| new);
            Ok(())
        })
    }

    /// Removes all entries of `shard`.
    pub(super) fn remove_shard(&self, shard: ShardId) -> io::Result<()> {
        let [first, last] = [0, u8::MAX].map(|filler| {
            let mut entry: IndexEntry = [filler; size_of::<IndexEntry>()];
            entry[..2].copy_from_slice(&shard.0.to_be_bytes());
            entry
        });
        self.with_open_index(|open| {
            let transaction = open.database.begin_write()?;
            transaction.open_table(ENTRIES_TABLE)?.retain_in(&first..=&last, |_, ()| false)?;
            transaction
                .open_table(FILES_TABLE)?
                .retain_in((shard.0, 0)..=(shard.0, u64::MAX), |_, _| false)?;
            lock(&open.coverage).remove(&shard.0);
            Ok(transaction.commit()?)
        })
    }

    /// Runs `work` on the open index, and closes the index if that fails.
    fn with_open_index<T>(&self, work: impl FnOnce(&OpenIndex) -> Result<T, redb::Error>) -> io::Result<T> {
        let open = self.open_index.read().unwrap_or_else(PoisonError::into_inner);
        let index = open.as_ref().ok_or_else(|| io::Error::other("the archive index is not open yet"))?;
        let result = catch_redb_panic(|| work(index));
        drop(open);
        result.map_err(|error| {
            self.close();
            self.to_io_error(&error)
        })
    }

    fn to_io_error(&self, error: &redb::Error) -> io::Error {
        io::Error::other(format!("cannot use {}: {error}", self.dir.join(FILE_NAME).display()))
    }
}

impl OpenIndex {
    fn load(database: Database) -> Result<OpenIndex, redb::Error> {
        let mut coverage = BTreeMap::<u16, IndexCoverage>::new();
        // A write transaction creates the tables of a new index.
        let transaction = database.begin_write()?;
        for table in OLD_FILES_TABLES {
            if transaction.delete_table(table)? {
                transaction.delete_table(FILES_TABLE)?;
                transaction.delete_table(ENTRIES_TABLE)?;
            }
        }
        transaction.open_table(ENTRIES_TABLE)?;
        for row in transaction.open_table(FILES_TABLE)?.iter()? {
            let (file, version) = row?;
            let (shard, number) = file.value();
            coverage.entry(shard).or_default().file_versions.insert(number, version.value());
        }
        transaction.commit()?;
        Ok(OpenIndex { database, coverage: Mutex::new(coverage) })
    }

    /// Sets the version of each file in `update` to what `choose` returns for its old and new version.
    fn set_file_versions(
        &self,
        shard: ShardId,
        update: &IndexUpdate,
        choose: fn(Option<u64>, Option<u64>) -> Option<u64>,
    ) {
        let mut coverage = lock(&self.coverage);
        let IndexCoverage { file_versions, covered_generation } = coverage.entry(shard.0).or_default();
        *covered_generation = None;
        for (&number, &new) in &update.file_versions {
            let version = choose(file_versions.remove(&number), new);
            file_versions.extend(version.map(|version| (number, version)));
        }
    }
}

/// Runs `work` and turns a panic into an error. redb can panic on a damaged page, which must not stop the
/// node.
fn catch_redb_panic<T>(work: impl FnOnce() -> Result<T, redb::Error>) -> Result<T, redb::Error> {
    catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_| Err(redb::Error::Corrupted("invalid page".to_owned())))
}

/// Returns whether the file's content caused `error`, as opposed to a full disk or missing permission.
fn is_corruption(error: &redb::Error) -> bool {
    match error {
        redb::Error::Io(error) => {
            matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof)
        }
        redb::Error::DatabaseAlreadyOpen => false,
        _ => true,
    }
}

/// Indexes new files, and deletes obsolete files with their index entries. Returns whether nothing is left to
/// index or delete. Blocks the thread.
pub(crate) fn update_index_and_delete_obsolete_files(
    shard_archive: &ShardArchive,
    index: &ArchiveIndex,
    entry_builder: IndexEntryBuilder,
    manifest: &ArchiveManifest,
) -> io::Result<bool> {
    // An old version of a file stays until this node has the current version, because the two share most of
    // their orders.
    let is_obsolete = |id: &ArchiveFileId| {
        id.version < manifest.generation()
            && manifest
                .file(id.number)
                .is_none_or(|current| current.id != *id && shard_archive.files.has_intact_file(current.id))
    };
    let obsolete_files: Vec<_> =
        shard_archive.files.ids().into_iter().filter(is_obsolete).take(FILES_PER_ROUND).collect();
    if obsolete_files.is_empty() && manifest.files().len() == 0 {
        return Ok(true);
    }
    let is_indexed = update_index(shard_archive, index, entry_builder, manifest, &obsolete_files);
    // Delete the files even if the index update failed, because they may hold personal data that a buyer
    // asked to have erased. Readers ignore the leftover index entries.
    obsolete_files.iter().try_for_each(|&id| shard_archive.files.remove(id))?;
    Ok(is_indexed? && obsolete_files.len() < FILES_PER_ROUND)
}

fn update_index(
    shard_archive: &ShardArchive,
    index: &ArchiveIndex,
    entry_builder: IndexEntryBuilder,
    manifest: &ArchiveManifest,
    obsolete_files: &[ArchiveFileId],
) -> io::Result<bool> {
    index.open()?;
    let indexed_versions = index.indexed_file_versions(shard_archive.id)?;
    let mut update = IndexUpdate::default();
    let entries_of = |file: &ArchiveFile| {
        Some(entry_builder.entries(file.id.number, &shard_archive.files.read_orders(file).ok()?))
    };

    for (old, &indexed_version) in
        obsolete_files.iter().filter_map(|old| Some((old, indexed_versions.get(&old.number)?)))
    {
        let current = manifest.file(old.number);
        let Some(kept_entries) = current.map_or(Some(BTreeSet::new()), |current| entries_of(current)) else {
            continue;
        };
        let old_content =
            shard_archive.files.read_bytes(*old).and_then(|bytes| format::decode_without_manifest(&bytes));
        let old_entries = entry_builder.entries(old.number, &old_content.unwrap_or_default());
        update.removed.extend(old_entries.difference(&kept_entries));
        // A rewrite adds no orders. But if the shard has lost the entry of the old file, the number has been reused.
        update.added.extend(kept_entries.difference(&old_entries));
        update
            .file_versions
            .insert(old.number, current.map(|current| current.id.version.max(indexed_version)));
    }

    let is_new = |file: &&Arc<ArchiveFile>| {
        !indexed_versions.contains_key(&file.id.number) && shard_archive.files.has_intact_file(file.id)
    };
    let mut new_files = manifest.files().filter(is_new);
    let mut is_complete = true;
    for file in new_files.by_ref().take(FILES_PER_ROUND) {
        let Some(entries) = entries_of(file) else {
            is_complete = false;
            continue;
        };
        update.added.extend(entries);
        update.file_versions.insert(file.id.number, Some(file.id.version));
    }

    if !update.file_versions.is_empty() {
        index.update(shard_archive.id, &update)?;
    }
    Ok(is_complete && new_files.next().is_none())
}
