//! The backup manifest. It is written last, so its presence means that the backup is complete.
//!
//! For each shard, the manifest lists a snapshot, the journal files and the archive files.

use std::collections::BTreeSet;
use std::fs::OpenOptions;
use std::io;
use std::num::NonZeroU32;
use std::path::{Component, Path, PathBuf};

use engine::archive::ArchiveFileId;
use engine::{ShardId, UnixMillis};
use node::backup::restore::{self, BackupFiles, VerifiedSnapshot};
use serde::{Deserialize, Serialize};

use super::{Error, private_files, stock_consistency};

pub const MANIFEST_FILE_NAME: &str = "manifest.json";
/// The format of a backup that has only snapshots. Releases that predate journal files can restore it.
const SNAPSHOTS_ONLY_FORMAT: u32 = 1;
/// The format that adds journal and archive files.
const JOURNAL_AND_ARCHIVE_FORMAT: u32 = 2;
/// The format that adds [`Origin`]. Releases that cannot pause a restored cluster refuse it.
const ORIGIN_FORMAT: u32 = 3;

/// How a backup was made, unless an operator took it from a running cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    Schedule,
    /// From the data directories of stopped nodes. Its lanes may be inconsistent.
    Data,
}

/// The source cluster and files of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub format: u32,
    pub cluster: String,
    /// The time at which the backup finished, by the clock of the machine that took the backup.
    pub taken_at: String,
    /// The flashsale version that took the backup.
    pub version: String,
    /// The cluster's nodes at the time of the backup.
    pub nodes: Vec<ManifestNode>,
    /// The shards, in order.
    pub shards: Vec<ManifestShard>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// Shard 0's log time at the start of a scheduled backup. Releases up to 0.6.0 did not record it.
    #[serde(skip)]
    pub(crate) log_time: Option<UnixMillis>,
}

/// A node of the source cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestNode {
    pub id: u64,
    pub http: String,
}

/// A shard's snapshot file, journal files and archive files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestShard {
    pub file: String,
    pub bytes: u64,
    /// CRC-32C of the file.
    pub crc32c: u32,
    /// The last log index included in the snapshot.
    pub log_index: u64,
    /// The journal files up to the snapshot's last event. An empty list is not serialized, so that a manifest
    /// in `SNAPSHOTS_ONLY_FORMAT` keeps the checksum that older releases compute.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) journal: Vec<ManifestEntry>,
    /// The archive files that the snapshot lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) archive: Vec<ManifestEntry>,
    /// The snapshot's last loss. Only rules that older releases cannot restore anyway record one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) last_loss_id: Option<NonZeroU32>,
    /// The snapshot's [`ManifestEntry::stored_by`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stored_by: Option<String>,
}

/// A file of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ManifestEntry {
    /// The file's relative path. A journal or archive file has the same one in a node's data directory.
    pub(crate) file: PathBuf,
    pub(crate) bytes: u64,
    pub(crate) crc32c: u32,
    /// In a scheduled backup, the id of the backup that uploaded the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stored_by: Option<String>,
}

impl ManifestShard {
    /// Lists the files of `shard` in `dir`, and makes its journal and archive files accessible
    /// only to their owner. Performs blocking I/O.
    pub fn from_dir(dir: &Path, shard: u16, snapshot: &VerifiedSnapshot) -> Result<ManifestShard, Error> {
        let describe = |file: PathBuf| {
            let path = dir.join(&file);
            private_files::restrict_file(&path).map_err(Error::io("restrict access to", &path))?;
            let (bytes, crc32c) = restore::file_size_and_crc32c(&path).map_err(Error::io("read", &path))?;
            Ok(ManifestEntry { file, bytes, crc32c, stored_by: None })
        };
        let archive = snapshot.archive_files.iter().map(|file| archive_path(shard, file.id));
        Ok(ManifestShard {
            file: snapshot_file_name(shard),
            bytes: snapshot.size_bytes,
            crc32c: snapshot.crc32c,
            log_index: snapshot.log_index,
            last_loss_id: NonZeroU32::new(snapshot.last_loss_id),
            stored_by: None,
            journal: list_files(dir, &journal_dir(shard))?
                .into_iter()
                .map(describe)
                .collect::<Result<_, Error>>()?,
            archive: archive.map(describe).collect::<Result<_, Error>>()?,
        })
    }

    pub fn total_bytes(&self) -> u64 {
        self.bytes + self.journal_and_archive_files().map(|file| file.bytes).sum::<u64>()
    }

    pub(crate) fn snapshot_entry(&self) -> ManifestEntry {
        let file = PathBuf::from(&self.file);
        ManifestEntry { file, bytes: self.bytes, crc32c: self.crc32c, stored_by: self.stored_by.clone() }
    }

    /// Returns all files, starting with the snapshot.
    pub(crate) fn entries(&self) -> impl Iterator<Item = ManifestEntry> {
        [self.snapshot_entry()].into_iter().chain(self.journal_and_archive_files().cloned())
    }

    /// A restore writes to the listed paths, so they must stay inside the shard's directories.
    fn check_paths(&self, shard: u16) -> Result<(), String> {
        if self.file != snapshot_file_name(shard) {
            return Err(format!("{:?} is not the snapshot of shard {shard}", self.file));
        }
        let dirs = [journal_dir(shard), archive_dir(shard)];
        for ManifestEntry { file, .. } in self.journal_and_archive_files() {
            let has_name = matches!(file.components().next_back(), Some(Component::Normal(_)));
            if !has_name || !dirs.iter().any(|dir| file.parent() == Some(dir)) {
                return Err(format!("{file:?} is not a journal or archive file of shard {shard}"));
            }
        }
        Ok(())
    }

    fn journal_and_archive_files(&self) -> impl Iterator<Item = &ManifestEntry> {
        self.journal.iter().chain(&self.archive)
    }

    /// Verifies the files of `shard` in `dir`. Also checks that the manifest lists every archive file that
    /// the snapshot refers to.
    fn verify(&self, dir: &Path, shard: u16) -> Result<VerifiedSnapshot, Error> {
        let path = dir.join(snapshot_file_name(shard));
        let snapshot = restore::verify_snapshot(&path, ShardId(shard))?;
        if (snapshot.size_bytes, snapshot.crc32c, snapshot.log_index)
            != (self.bytes, self.crc32c, self.log_index)
        {
            let reason = format!("its size, checksum or log index ({}) differs", snapshot.log_index);
            return Err(Error::ManifestMismatch { path, reason });
        }
        let listed_files: BTreeSet<&PathBuf> = self.archive.iter().map(|entry| &entry.file).collect();
        let mut required_files = snapshot.archive_files.iter().map(|file| archive_path(shard, file.id));
        if let Some(file) = required_files.find(|file| !listed_files.contains(file)) {
            return Err(Error::ArchiveFileUnlisted { path: dir.join(file) });
        }
        self.journal_and_archive_files().try_for_each(|file| file.verify(dir))?;
        Ok(snapshot)
    }
}

impl ManifestEntry {
    fn verify(&self, dir: &Path) -> Result<(), Error> {
        let path = dir.join(&self.file);
        let reason = match restore::file_size_and_crc32c(&path) {
            Ok(actual) if actual == (self.bytes, self.crc32c) => return Ok(()),
            Ok(_) => "its size or checksum differs",
            Err(error) if error.kind() == io::ErrorKind::NotFound => "the file is missing",
            Err(error) => return Err(Error::io("read", &path)(error)),
        };
        Err(Error::ManifestMismatch { path, reason: format!("{reason}; use another copy of the backup") })
    }
}

/// The contents of `manifest.json`.
#[derive(Serialize, Deserialize)]
struct ManifestFile {
    manifest: Manifest,
    /// CRC-32C of the manifest as compact JSON.
    crc32c: u32,
    /// [`Manifest::log_time`]. Within the manifest, it would change the checksum, and releases up to 0.6.0 would
    /// reject the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    log_time_ms: Option<u64>,
}

impl Manifest {
    pub fn new(cluster: String, nodes: Vec<ManifestNode>, shards: Vec<ManifestShard>) -> Manifest {
        let has_journal_or_archive_files =
            shards.iter().flat_map(ManifestShard::journal_and_archive_files).next().is_some();
        let format =
            if has_journal_or_archive_files { JOURNAL_AND_ARCHIVE_FORMAT } else { SNAPSHOTS_ONLY_FORMAT };
        let taken_at = api_model::system_time_text(crate::wall_time());
        let version = env!("CARGO_PKG_VERSION").to_owned();
        Manifest { format, cluster, taken_at, version, nodes, shards, origin: None, log_time: None }
    }

    #[must_use]
    pub fn with_origin(self, origin: Origin) -> Manifest {
        Manifest { format: ORIGIN_FORMAT, origin: Some(origin), ..self }
    }

    pub fn total_bytes(&self) -> u64 {
        self.shards.iter().map(ManifestShard::total_bytes).sum()
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = ManifestEntry> {
        self.shards.iter().flat_map(ManifestShard::entries)
    }

    /// Syncs the snapshot files to disk, then writes the manifest to `dir` atomically and durably. The
    /// journal and archive files were already synced when they were written.
    pub fn write(self, dir: &Path) -> Result<(), Error> {
        for shard in &self.shards {
            let path = dir.join(&shard.file);
            let synced = OpenOptions::new().write(true).open(&path).and_then(|file| file.sync_all());
            synced.map_err(Error::io("sync", &path))?;
        }
        private_files::write(&dir.join(MANIFEST_FILE_NAME), &self.encode())
    }

    pub(crate) fn encode(self) -> Vec<u8> {
        let crc32c = self.crc32c();
        let log_time_ms = self.log_time.map(|time| time.0);
        serde_json::to_vec_pretty(&ManifestFile { manifest: self, crc32c, log_time_ms })
            .expect("a manifest serializes to JSON")
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Manifest, String> {
        let ManifestFile { manifest, crc32c, log_time_ms } =
            serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
        // Check the format before the checksum. A newer format's checksum covers fields that this version
        // ignores, so it would not match.
        if !(SNAPSHOTS_ONLY_FORMAT..=ORIGIN_FORMAT).contains(&manifest.format) {
            return Err(format!(
                "unsupported format {}; this version supports formats up to {ORIGIN_FORMAT}",
                manifest.format
            ));
        }
        if manifest.crc32c() != crc32c {
            return Err("checksum mismatch".to_owned());
        }
        (0..=u16::MAX).zip(&manifest.shards).try_for_each(|(id, shard)| shard.check_paths(id))?;
        Ok(Manifest { log_time: log_time_ms.map(UnixMillis), ..manifest })
    }

    /// Returns whether `dir` holds an interrupted backup: shard files without a manifest.
    pub fn is_incomplete_backup(dir: &Path) -> bool {
        dir.join(snapshot_file_name(0)).exists() && !dir.join(MANIFEST_FILE_NAME).exists()
    }

    /// Reads the manifest in `dir` and verifies its files. Performs blocking I/O.
    pub fn read_and_verify(dir: &Path) -> Result<(Manifest, BackupFiles), Error> {
        let path = dir.join(MANIFEST_FILE_NAME);
        let invalid = |reason: String| Error::InvalidManifest { path: path.clone(), reason };
        let text = match catalog::text::read_up_to(&path, crate::store::OBJECT_BYTES_MAX) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(invalid("file not found".to_owned()));
            }
            text => text.map_err(Error::io("read", &path))?,
        };
        let manifest = Manifest::decode(text.as_bytes()).map_err(invalid)?;
        manifest.verify(dir).map(|files| (manifest, files))
    }

    /// Verifies the backup's files in `dir`.
    pub(crate) fn verify(&self, dir: &Path) -> Result<BackupFiles, Error> {
        let mut files = BackupFiles {
            dir: dir.to_owned(),
            snapshot_paths: Vec::new(),
            journal_and_archive_files: Vec::new(),
        };
        let mut snapshots = Vec::new();
        for (shard_id, shard) in (0..).zip(&self.shards) {
            snapshots.push(shard.verify(dir, shard_id)?);
            files.snapshot_paths.push(dir.join(snapshot_file_name(shard_id)));
            files
                .journal_and_archive_files
                .extend(shard.journal_and_archive_files().map(|entry| entry.file.clone()));
        }
        if self.origin != Some(Origin::Data) {
            stock_consistency::check_lanes_consistent(&snapshots)?;
        }
        Ok(files)
    }

    fn crc32c(&self) -> u32 {
        let text = serde_json::to_vec(self).expect("a manifest serializes to JSON");
        restore::crc32c(&text)
    }
}

pub fn snapshot_file_name(shard: u16) -> String {
    format!("shard-{shard:05}.snapshot")
}

pub fn journal_dir(shard: u16) -> PathBuf {
    format!("journal/{shard}").into()
}

pub fn archive_dir(shard: u16) -> PathBuf {
    format!("archive/{shard}").into()
}

pub fn archive_path(shard: u16, id: ArchiveFileId) -> PathBuf {
    archive_dir(shard).join(node::storage::order_archive::file_name(id))
}

/// Returns the files in `subdir` of `dir`, relative to `dir`. A missing directory counts as empty.
pub fn list_files(dir: &Path, subdir: &Path) -> Result<BTreeSet<PathBuf>, Error> {
    let path = dir.join(subdir);
    let entries = match std::fs::read_dir(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeSet::new()),
        entries => entries.map_err(Error::io("list", &path))?,
    };
    let files = entries.map(|entry| Ok(subdir.join(entry?.file_name())));
    files.collect::<io::Result<_>>().map_err(Error::io("list", &path))
}
