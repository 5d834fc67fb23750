//! The backup manifest. It is written last, so its presence means that the backup is complete.
//!
//! For each shard, the manifest lists a snapshot, the journal files and the archive files.

use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Component, Path, PathBuf};

use engine::ShardId;
use engine::archive::ArchiveFileId;
use node::restore::{self, BackupFiles, VerifiedSnapshot};
use serde::{Deserialize, Serialize};

use super::{Error, private_files, stock_consistency};

const MANIFEST_FILE_NAME: &str = "manifest.json";
/// The format of a backup that has only snapshots. Releases that predate journal files can restore it.
const SNAPSHOTS_ONLY_FORMAT: u32 = 1;
/// The format that adds journal and archive files.
const JOURNAL_AND_ARCHIVE_FORMAT: u32 = 2;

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
}

/// A node of the source cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestNode {
    pub id: u64,
    pub http: String,
}

/// A shard's snapshot file, journal files and archive files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    journal: Vec<JournalOrArchiveFile>,
    /// The archive files that the snapshot lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    archive: Vec<JournalOrArchiveFile>,
}

/// A journal or archive file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct JournalOrArchiveFile {
    /// The file's relative path, which is the same in the backup and in a node's data directory.
    file: PathBuf,
    bytes: u64,
    crc32c: u32,
}

impl ManifestShard {
    /// Lists the downloaded files of `shard` in `dir`, and makes its journal and archive files accessible
    /// only to their owner. Performs blocking I/O.
    pub fn from_dir(dir: &Path, shard: u16, snapshot: &VerifiedSnapshot) -> Result<ManifestShard, Error> {
        let describe = |file: PathBuf| {
            let path = dir.join(&file);
            private_files::restrict_file(&path).map_err(Error::io("restrict access to", &path))?;
            let (bytes, crc32c) = restore::file_size_and_crc32c(&path).map_err(Error::io("read", &path))?;
            Ok(JournalOrArchiveFile { file, bytes, crc32c })
        };
        let archive = snapshot.archive_files.iter().map(|file| archive_path(shard, file.id));
        Ok(ManifestShard {
            file: snapshot_file_name(shard),
            bytes: snapshot.size_bytes,
            crc32c: snapshot.crc32c,
            log_index: snapshot.log_index,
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

    fn journal_and_archive_files(&self) -> impl Iterator<Item = &JournalOrArchiveFile> {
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
        self.journal_and_archive_files().try_for_each(|file| file.verify(dir, shard))?;
        Ok(snapshot)
    }
}

impl JournalOrArchiveFile {
    fn verify(&self, dir: &Path, shard: u16) -> Result<(), Error> {
        // A restore writes to this path, so it must stay inside the shard's journal or archive directory.
        let has_name = matches!(self.file.components().next_back(), Some(Component::Normal(_)));
        let is_in = |parent: &PathBuf| self.file.parent() == Some(parent);
        if !has_name || ![journal_dir(shard), archive_dir(shard)].iter().any(is_in) {
            let reason = format!("{:?} is not a journal or archive file of shard {shard}", self.file);
            return Err(Error::InvalidManifest { path: dir.join(MANIFEST_FILE_NAME), reason });
        }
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
}

impl Manifest {
    pub fn new(cluster: String, nodes: Vec<ManifestNode>, shards: Vec<ManifestShard>) -> Manifest {
        let has_journal_or_archive_files =
            shards.iter().flat_map(ManifestShard::journal_and_archive_files).next().is_some();
        let format =
            if has_journal_or_archive_files { JOURNAL_AND_ARCHIVE_FORMAT } else { SNAPSHOTS_ONLY_FORMAT };
        let taken_at = humantime::format_rfc3339_millis(std::time::SystemTime::now()).to_string();
        let version = env!("CARGO_PKG_VERSION").to_owned();
        Manifest { format, cluster, taken_at, version, nodes, shards }
    }

    /// Syncs the snapshot files to disk, then writes the manifest to `dir` atomically and durably. The
    /// journal and archive files were already synced when they were written.
    pub fn write(self, dir: &Path) -> Result<(), Error> {
        for shard in &self.shards {
            let path = dir.join(&shard.file);
            let synced = OpenOptions::new().write(true).open(&path).and_then(|file| file.sync_all());
            synced.map_err(Error::io("sync", &path))?;
        }
        let (path, temp_path) =
            (dir.join(MANIFEST_FILE_NAME), dir.join(format!("{MANIFEST_FILE_NAME}.unfinished")));
        let crc32c = self.crc32c();
        let text = serde_json::to_string_pretty(&ManifestFile { manifest: self, crc32c });
        let text = text.expect("a manifest serializes to JSON");
        let written = private_files::create_file(&temp_path).and_then(|mut file| {
            file.write_all(text.as_bytes())?;
            file.sync_all()
        });
        written.map_err(Error::io("write", &temp_path))?;
        std::fs::rename(&temp_path, &path).map_err(Error::io("rename", &temp_path))?;
        File::open(dir).and_then(|dir| dir.sync_all()).map_err(Error::io("sync", dir))
    }

    /// Returns whether `dir` holds an interrupted backup: shard files without a manifest.
    pub fn is_incomplete_backup(dir: &Path) -> bool {
        dir.join(snapshot_file_name(0)).exists() && !dir.join(MANIFEST_FILE_NAME).exists()
    }

    /// Reads the manifest in `dir` and verifies its files. Performs blocking I/O.
    pub fn read_and_verify(dir: &Path) -> Result<(Manifest, BackupFiles), Error> {
        let path = dir.join(MANIFEST_FILE_NAME);
        let invalid = |reason: String| Error::InvalidManifest { path: path.clone(), reason };
        let text = match catalog::text::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(invalid("file not found".to_owned()));
            }
            text => text.map_err(Error::io("read", &path))?,
        };
        let contents: ManifestFile =
            serde_json::from_str(&text).map_err(|error| invalid(error.to_string()))?;
        let ManifestFile { manifest, crc32c } = contents;
        // Check the format before the checksum. A newer format's checksum covers fields that this version
        // ignores, so it would not match.
        if !(SNAPSHOTS_ONLY_FORMAT..=JOURNAL_AND_ARCHIVE_FORMAT).contains(&manifest.format) {
            return Err(invalid(format!(
                "unsupported format {}; this version supports formats up to {JOURNAL_AND_ARCHIVE_FORMAT}",
                manifest.format
            )));
        }
        if manifest.crc32c() != crc32c {
            return Err(invalid("checksum mismatch".to_owned()));
        }
        let mut files = BackupFiles {
            dir: dir.to_owned(),
            snapshot_paths: Vec::new(),
            journal_and_archive_files: Vec::new(),
        };
        let mut snapshots = Vec::new();
        for (shard_id, shard) in (0..).zip(&manifest.shards) {
            snapshots.push(shard.verify(dir, shard_id)?);
            files.snapshot_paths.push(dir.join(snapshot_file_name(shard_id)));
            files
                .journal_and_archive_files
                .extend(shard.journal_and_archive_files().map(|entry| entry.file.clone()));
        }
        stock_consistency::check_lanes_consistent(&snapshots)?;
        Ok((manifest, files))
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
    archive_dir(shard).join(node::order_archive::file_name(id))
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
