//! Downloads one shard for a backup: first a snapshot, then the archive files and the journal that match the
//! snapshot. A scheduled backup takes over the unchanged files of the previous one.

use std::collections::BTreeMap;
use std::fs::File;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use engine::ShardId;
use node::backup::restore::{self, JournalPage, VerifiedSnapshot};
use node::storage::event_journal::backup_files::{self, SegmentBuilder};
use node::storage::order_archive;

use crate::download::Source;
use crate::manifest::{self, ManifestEntry, ManifestShard};
use crate::series::Upload;
use crate::{Error, private_files};

/// If the last journal file is smaller, the next backup replaces it with a longer one instead of adding a file.
const JOURNAL_FILE_BYTES_MIN: u64 = 1 << 20;

pub(crate) struct ShardDownload<'a> {
    source: &'a dyn Source,
    dir: &'a Path,
    upload: Option<&'a Upload<'a>>,
    shard: u16,
    /// The shard in the previous scheduled backup.
    previous: Option<&'a ManifestShard>,
    /// The intact files of `previous`, and the archive files of earlier attempts.
    reusable: BTreeMap<PathBuf, ManifestEntry>,
    /// The files of the latest attempt.
    pub(crate) files: ManifestShard,
}

impl<'a> ShardDownload<'a> {
    pub(crate) fn new(
        source: &'a dyn Source,
        dir: &'a Path,
        upload: Option<&'a Upload<'a>>,
        shard: u16,
    ) -> ShardDownload<'a> {
        let previous = upload.and_then(|upload| upload.previous.get(usize::from(shard)));
        let entries = previous.into_iter().flat_map(ManifestShard::entries);
        let intact = entries.filter(|entry| upload.is_some_and(|upload| upload.is_intact(entry)));
        let reusable = intact.map(|entry| (entry.file.clone(), entry)).collect();
        ShardDownload { source, dir, upload, shard, previous, reusable, files: ManifestShard::default() }
    }

    /// Starts an attempt with the snapshot that the cluster took under `name`, or else with a new one.
    pub(crate) fn download_snapshot(&mut self, name: Option<String>) -> Result<VerifiedSnapshot, Error> {
        let file = manifest::snapshot_file_name(self.shard);
        let path = self.dir.join(&file);
        let snapshot = self.source.save_snapshot(self.shard, name, &path)?;
        let bytes = snapshot.size_bytes;
        let crc32c = snapshot.crc32c;
        let log_index = snapshot.log_index;

        let previous_index = self.previous.map_or(0, |previous| previous.log_index);
        let last_loss_id = NonZeroU32::new(snapshot.last_loss_id);
        if log_index < previous_index
            || self.previous.is_some_and(|previous| previous.last_loss_id != last_loss_id)
        {
            // The cluster's disks were rolled back or it lost writes, so its event numbers now belong to other events.
            self.previous = None;
            self.reusable.clear();
        }

        let mut entry = ManifestEntry { file: PathBuf::from(&file), bytes, crc32c, stored_by: None };
        if let Some(upload) = self.upload {
            entry = match self.find_copy(&entry).filter(|_| log_index == previous_index) {
                Some(copy) => copy,
                None => upload.store(entry, &mut File::open(&path).map_err(Error::io("read", &path))?)?,
            };
            std::fs::remove_file(&path).map_err(Error::io("remove", &path))?;
        }

        self.files = ManifestShard {
            file,
            bytes,
            crc32c,
            log_index,
            last_loss_id,
            stored_by: entry.stored_by,
            ..ManifestShard::default()
        };
        Ok(snapshot)
    }

    /// Downloads the snapshot's archive files, except those that are already stored. Returns the name of an
    /// outdated file, if there is one, so that the caller can retry with a newer snapshot. A file is outdated
    /// if the leader has rewritten it or is about to.
    pub(crate) fn download_archive(&mut self, snapshot: &VerifiedSnapshot) -> Result<Option<String>, Error> {
        let mut outdated_file = None;
        for file in &snapshot.archive_files {
            let path = manifest::archive_path(self.shard, file.id);
            if !file.restored_positions.is_empty() {
                // Some of its orders moved back to memory. Until its rewrite, it may contain an erased buyer.
                outdated_file = Some(file.id);
            } else if let Some(entry) = self.reusable.get(&path) {
                self.files.archive.push(entry.clone());
            } else if let Some(bytes) = self.source.archive_file(self.shard, file.id, snapshot.log_index)? {
                order_archive::verify_file(file, &bytes).map_err(Error::io("download", &path))?;
                let entry = self.store(path.clone(), &bytes)?;
                self.reusable.insert(path, entry.clone());
                self.files.archive.push(entry);
            } else {
                outdated_file = Some(file.id);
            }
        }
        Ok(outdated_file.map(order_archive::file_name))
    }

    /// Stores the retained events up to the snapshot's last one as journal files.
    ///
    /// Returns `false` if `can_retry` is set and a newer snapshot is needed: some events still awaited delivery
    /// when the snapshot was taken, but the cluster has since delivered and deleted them.
    pub(crate) fn download_journal(
        &mut self,
        snapshot: &VerifiedSnapshot,
        can_retry: bool,
    ) -> Result<bool, Error> {
        let shard = self.shard;
        let dir = manifest::journal_dir(self.shard);
        let previous = self.previous.into_iter().flat_map(|previous| &previous.journal);
        let mut previous: Vec<_> = previous.filter_map(|entry| Some((entry, sequences(entry)?))).collect();
        // After an erasure, every file is rebuilt, and those that held the buyer come out different.
        let has_erasure =
            previous.last().is_some_and(|(_, (_, last))| *last < snapshot.last_erasure_sequence);
        previous.pop_if(|(entry, _)| entry.bytes < JOURNAL_FILE_BYTES_MIN);
        let mut previous =
            previous.into_iter().filter(|(_, (_, last))| *last <= snapshot.event_sequence).peekable();

        let mut after = 0;
        let mut builder = SegmentBuilder::default();
        while after < snapshot.event_sequence {
            while previous.next_if(|(_, (_, last))| *last <= after).is_some() {}
            // Keep the previous files' boundaries, so that the same events give the same file.
            let (copy, through) = match previous.peek() {
                Some(&(_, (first, _))) if first > after + 1 => (None, first - 1),
                Some(&(entry, (_, last))) => (self.find_copy(entry).filter(|_| !has_erasure), last),
                None => (None, snapshot.event_sequence),
            };

            // Only the cluster knows where the retained events start, so ask it until one is found.
            let page = if copy.is_some() && !self.files.journal.is_empty() {
                None
            } else {
                let bytes = self.source.journal_page(shard, after, through)?;
                Some(JournalPage::from_bytes(&bytes, after, through).map_err(Error::io("download", &dir))?)
            };
            let Some(page) = page.filter(|page| copy.is_none() || page.blocks.is_empty()) else {
                self.files.journal.extend(copy);
                after = through;
                continue;
            };

            let first_undelivered = after.max(snapshot.acknowledged_event_sequence) + 1;
            after = page.last_sequence;
            if page.blocks.is_empty() && first_undelivered <= after {
                if can_retry && page.acknowledged_sequence >= first_undelivered {
                    return Ok(false);
                }
                self.source.note(&format!(
                    "shard {shard}: events {first_undelivered} to {after} are no longer retained; after a restore, \
                     webhooks and sinks that had not acknowledged them will miss them"
                ));
            }

            for block in page.blocks {
                if !builder.accepts(&block) {
                    self.store_segment(&mut builder)?;
                }
                builder.push(block);
            }
            if after == through {
                self.store_segment(&mut builder)?;
            }
        }

        let floor = self.files.journal.first().and_then(sequences).map_or(after, |(first, _)| first - 1);
        let marker = self.store(dir.join(backup_files::floor_name(floor)), &[])?;
        self.files.journal.insert(0, marker);
        Ok(true)
    }

    fn store_segment(&mut self, builder: &mut SegmentBuilder) -> Result<(), Error> {
        if let Some((name, bytes)) = builder.take_file(ShardId(self.shard)) {
            let entry = self.store(manifest::journal_dir(self.shard).join(name), &bytes)?;
            self.files.journal.push(entry);
        }
        Ok(())
    }

    fn store(&self, file: PathBuf, mut content: &[u8]) -> Result<ManifestEntry, Error> {
        let entry = ManifestEntry {
            file,
            bytes: content.len() as u64,
            crc32c: restore::crc32c(content),
            stored_by: None,
        };
        match (self.find_copy(&entry), self.upload) {
            (Some(copy), _) => Ok(copy),
            (None, Some(upload)) => upload.store(entry, &mut content),
            (None, None) => private_files::write(&self.dir.join(&entry.file), content).map(|()| entry),
        }
    }

    fn find_copy(&self, entry: &ManifestEntry) -> Option<ManifestEntry> {
        self.reusable
            .get(&entry.file)
            .filter(|copy| (copy.bytes, copy.crc32c) == (entry.bytes, entry.crc32c))
            .cloned()
    }
}

fn sequences(entry: &ManifestEntry) -> Option<(u64, u64)> {
    backup_files::first_and_last_sequence(entry.file.file_name()?.to_str()?)
}
