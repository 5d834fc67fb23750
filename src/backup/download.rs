//! Downloads every shard of a cluster for a backup.
//!
//! A product's stock can be split into lanes: shares on different shards, which transfer stock to each other.
//! The shards with lanes are downloaded from one consistent cut, a set of snapshots that agree on those
//! transfers. Other shards are downloaded independently.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use engine::archive::ArchiveFileId;
use node::backup::restore::VerifiedSnapshot;

use crate::manifest::{self, ManifestShard};
use crate::series::Upload;
use crate::shard_download::ShardDownload;
use crate::{Error, stock_consistency};

/// Maximum number of download attempts. Each retry starts from a newer snapshot.
const SNAPSHOT_ATTEMPTS_MAX: u32 = 8;
/// The first attempt that accepts a gap in a shard's events instead of retrying. Retries may never close the
/// gap: if event retention is short, a busy shard always deletes some events before they are downloaded.
const FIRST_ATTEMPT_ALLOWING_EVENT_GAP: u32 = 3;
/// Delay before the next attempt if the shard's leader is about to rewrite a file of archived orders. The
/// delay is multiplied by the number of attempts so far.
const ARCHIVE_REWRITE_DELAY: Duration = Duration::from_secs(1);
/// Delay before the next cut, so that stock transfers between lanes can finish.
const CUT_RETRY_DELAY: Duration = Duration::from_millis(500);

/// A running cluster, reached through its API or from inside a node.
pub trait Source {
    /// Takes a consistent cut, and returns the snapshot name of each shard that has lanes.
    fn take_cut(&self) -> Result<Vec<(u16, String)>, Error>;

    /// Writes a cut's snapshot to `path`, or a new snapshot if `name` is `None`.
    fn save_snapshot(&self, shard: u16, name: Option<String>, path: &Path)
    -> Result<VerifiedSnapshot, Error>;

    /// Returns an archive file of the snapshot at `log_index`, or `None` if the file is outdated.
    fn archive_file(&self, shard: u16, id: ArchiveFileId, log_index: u64) -> Result<Option<Vec<u8>>, Error>;

    /// Returns an encoded [`node::backup::restore::JournalPage`].
    fn journal_page(&self, shard: u16, after: u64, through: u64) -> Result<Vec<u8>, Error>;

    /// Reports progress.
    fn note(&self, message: &str);
}

/// Downloads all files of a backup into `dir`.
pub fn to_dir(source: &dyn Source, dir: &Path, shard_count: u16) -> Result<Vec<ManifestShard>, Error> {
    let shards = run(source, dir, None, shard_count)?;
    // Remove the files that only the snapshots of earlier attempts needed.
    for (id, shard) in (0..).zip(&shards) {
        let listed: BTreeSet<_> = shard.entries().map(|entry| entry.file).collect();
        for subdir in [manifest::journal_dir(id), manifest::archive_dir(id)] {
            for path in manifest::list_files(dir, &subdir)?.difference(&listed).map(|file| dir.join(file)) {
                std::fs::remove_file(&path).map_err(Error::io("remove", &path))?;
            }
        }
    }
    Ok(shards)
}

/// Downloads all shards. With an `upload`, the files go there, and `dir` holds only one snapshot at a time.
pub(crate) fn run(
    source: &dyn Source,
    dir: &Path,
    upload: Option<&Upload<'_>>,
    shard_count: u16,
) -> Result<Vec<ManifestShard>, Error> {
    let shards = (0..shard_count).map(|shard| ShardDownload::new(source, dir, upload, shard)).collect();
    let mut download = BackupDownload { source, shards, completed_shards: BTreeMap::new() };
    for attempt_number in 1.. {
        match download.download_from_cut(shard_count, attempt_number) {
            Ok(true) => break,
            Ok(false) => {}
            // A product was split into lanes during the backup, a leader changed, or a node failed before its
            // snapshot was downloaded.
            Err(error @ (Error::InconsistentLanes { .. } | Error::NamedSnapshotLost { .. }))
                if attempt_number < SNAPSHOT_ATTEMPTS_MAX =>
            {
                source.note(&format!("starting again with the shards that have lanes, after: {error}"));
                sleep(CUT_RETRY_DELAY);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(download.shards.into_iter().map(|shard| shard.files).collect())
}

struct BackupDownload<'a> {
    source: &'a dyn Source,
    shards: Vec<ShardDownload<'a>>,
    /// The shards whose files are all stored.
    completed_shards: BTreeMap<u16, VerifiedSnapshot>,
}

impl BackupDownload<'_> {
    /// Takes a cut and downloads its shards, then every other shard that is not complete yet. Returns `false`
    /// if a newer cut is needed.
    fn download_from_cut(&mut self, shard_count: u16, attempt_number: u32) -> Result<bool, Error> {
        let cut = self.source.take_cut()?.into_iter().filter(|(shard, _)| *shard < shard_count);
        if !self.download_shards(cut.map(|(shard, name)| (shard, Some(name))).collect(), attempt_number)? {
            return Ok(false);
        }
        for shard in 0..shard_count {
            let mut shard_attempt_number = 0;
            while !self.completed_shards.contains_key(&shard) {
                shard_attempt_number += 1;
                self.download_shards(vec![(shard, None)], shard_attempt_number)?;
            }
        }
        stock_consistency::check_lanes_consistent(self.completed_shards.values())?;
        Ok(true)
    }

    /// Downloads the shards, each from the named snapshot, or from a new snapshot if the name is `None`.
    ///
    /// Returns `false` if newer snapshots are needed, because the cluster has deleted or is about to rewrite
    /// data that a snapshot refers to. The last attempt returns an error instead.
    fn download_shards(
        &mut self,
        snapshot_names_by_shard: Vec<(u16, Option<String>)>,
        attempt_number: u32,
    ) -> Result<bool, Error> {
        let mut snapshots = Vec::new();
        for (shard, name) in snapshot_names_by_shard {
            self.completed_shards.remove(&shard);
            snapshots.push((shard, self.shards[usize::from(shard)].download_snapshot(name)?));
        }

        // An archive file is outdated if the leader has rewritten it or is about to. Download the other files
        // even then. That keeps the next attempt short, so fewer files become outdated during it.
        let mut outdated_file = None;
        for (shard, snapshot) in &snapshots {
            let file = self.shards[usize::from(*shard)].download_archive(snapshot)?;
            outdated_file = file.map(|file| (*shard, file)).or(outdated_file);
        }
        if let Some((shard, file)) = outdated_file {
            if attempt_number >= SNAPSHOT_ATTEMPTS_MAX {
                return Err(Error::ArchiveChanging { shard, file, attempts: attempt_number });
            }
            self.source.note(&format!("shard {shard}: waiting for the rewrite of an archive file"));
            sleep(ARCHIVE_REWRITE_DELAY * attempt_number);
            return Ok(false);
        }

        let can_retry = attempt_number < FIRST_ATTEMPT_ALLOWING_EVENT_GAP;
        for (shard, snapshot) in snapshots.iter().filter(|(_, snapshot)| snapshot.needs_journal) {
            if !self.shards[usize::from(*shard)].download_journal(snapshot, can_retry)? {
                return Ok(false);
            }
        }

        for (shard, snapshot) in snapshots {
            self.completed_shards.insert(shard, snapshot);
            let completed = self.completed_shards.len();
            let total = self.shards.len();
            self.source.note(&format!("downloaded {completed} of {total} shards"));
        }
        Ok(true)
    }
}
