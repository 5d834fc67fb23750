//! Downloads one shard for a backup: first a snapshot, then the archive files and the journal that match the
//! snapshot.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use engine::{EventBlock, ShardId};
use node::restore::{self, JournalPage, VerifiedSnapshot};
use raft::disk::RealDisk;
use tokio::sync::mpsc;

use crate::admin_client::api::ApiClient;
use crate::admin_client::{ApiRequest, Error};
use crate::backup::{self, manifest};
use crate::output;

/// Number of event blocks, of about 64 KiB each, that may wait to be written.
const QUEUED_BLOCKS_MAX: usize = 64;
/// The temporary file that a response is downloaded to before it is read into memory.
const DOWNLOAD_FILE: &str = "download.unfinished";

pub(super) struct ShardDownload<'a> {
    pub(super) api: &'a ApiClient,
    pub(super) out_dir: &'a Path,
    pub(super) shard: u16,
}

/// Whether a snapshot's events could be downloaded.
#[derive(PartialEq)]
pub(super) enum JournalOutcome {
    Downloaded,
    /// Some events still awaited delivery to a consumer when the snapshot was taken, but the cluster has
    /// since delivered and deleted them. The backup needs a newer snapshot.
    SnapshotOutdated,
}

impl ShardDownload<'_> {
    /// Downloads the snapshot that the cluster already took under `name`, or a new snapshot if `name` is
    /// `None`. Also removes the events that were downloaded for an earlier snapshot.
    pub(super) async fn download_snapshot(&self, name: Option<String>) -> Result<VerifiedSnapshot, Error> {
        let (shard, journal_dir) = (self.shard, self.out_dir.join(manifest::journal_dir(self.shard)));
        if journal_dir.exists() {
            std::fs::remove_dir_all(&journal_dir).map_err(backup::Error::io("remove", &journal_dir))?;
        }
        let path = self.out_dir.join(manifest::snapshot_file_name(shard));
        if name.is_none() {
            self.api.download(&self.shard_request("snapshot"), &path).await?;
        } else {
            let downloaded =
                self.api.download(&self.shard_request("capture").query("name", name), &path).await;
            downloaded.map_err(|error| match error {
                Error::NoResponse { reasons: reason }
                | Error::Refused { status: 404, detail: reason, .. } => {
                    backup::Error::NamedSnapshotLost { shard, reason }.into()
                }
                error => error,
            })?;
        }
        Ok(restore::verify_snapshot(&path, ShardId(shard)).map_err(backup::Error::from)?)
    }

    /// Downloads the snapshot's archive files, except those that are already on disk. Returns the name of an
    /// outdated file, if there is one, so that the caller can retry with a newer snapshot. A file is outdated
    /// if the leader has rewritten it or is about to.
    pub(super) async fn download_archive(
        &self,
        snapshot: &VerifiedSnapshot,
    ) -> Result<Option<String>, Error> {
        let path_of = |id| manifest::archive_path(self.shard, id);
        // Skip a file if some of its orders were moved back to memory (`restored_positions`). The leader is
        // about to rewrite such a file. Until then, the file may contain the id of a buyer whose data was
        // erased.
        let (current_files, outdated_files): (Vec<_>, Vec<_>) =
            snapshot.archive_files.iter().partition(|file| file.restored_positions.is_empty());
        let mut outdated_file_name =
            outdated_files.first().map(|file| node::order_archive::file_name(file.id));
        let stored_paths = manifest::list_files(self.out_dir, &manifest::archive_dir(self.shard))?;
        let required_paths: BTreeSet<_> = current_files.iter().map(|file| path_of(file.id)).collect();
        for path in stored_paths.difference(&required_paths).map(|file| self.out_dir.join(file)) {
            std::fs::remove_file(&path).map_err(backup::Error::io("remove", &path))?;
        }
        // If a file is outdated, still download the other files. The retry is then short, so it is less
        // likely to find another outdated file.
        for file in current_files.into_iter().filter(|file| !stored_paths.contains(&path_of(file.id))) {
            let name = node::order_archive::file_name(file.id);
            let request = self.shard_request("archive").query("file", Some(&name));
            let request = request.query("log_index", Some(snapshot.log_index.to_string()));
            match self.fetch_bytes(&request, &format!("the archive file {name}")).await {
                Ok(bytes) => {
                    node::order_archive::restore_file(
                        Arc::new(RealDisk),
                        self.out_dir,
                        ShardId(self.shard),
                        file,
                        &bytes,
                    )
                    .map_err(backup::Error::io("store", &self.out_dir.join(path_of(file.id))))?;
                }
                Err(Error::Refused { status: 409, .. }) => outdated_file_name = Some(name),
                Err(error) => return Err(error),
            }
        }
        Ok(outdated_file_name)
    }

    /// Downloads the stored events up to the snapshot's last event, and writes them as journal segment files.
    pub(super) async fn download_journal(
        &self,
        snapshot: &VerifiedSnapshot,
        can_retry: bool,
    ) -> Result<JournalOutcome, Error> {
        let (sender, mut receiver) = mpsc::channel::<EventBlock>(QUEUED_BLOCKS_MAX);
        let (out_dir, shard, through_sequence) =
            (self.out_dir.to_owned(), ShardId(self.shard), snapshot.event_sequence);
        let writer = tokio::task::spawn_blocking(move || {
            let mut blocks = std::iter::from_fn(|| receiver.blocking_recv()).fuse().peekable();
            let base_sequence = blocks.peek().map_or(through_sequence, |block| block.first_sequence - 1);
            node::event_journal::restore(Arc::new(RealDisk), &out_dir, shard, base_sequence, blocks.map(Ok))
        });
        let downloaded = self.send_events(snapshot, can_retry, sender).await;
        let dir = self.out_dir.join(manifest::journal_dir(self.shard));
        writer.await.map_err(std::io::Error::other).flatten().map_err(backup::Error::io("write", &dir))?;
        downloaded
    }

    /// Downloads the snapshot's events and passes them to `sender`. Stops early if the receiver is dropped,
    /// which means that writing to disk has failed.
    async fn send_events(
        &self,
        snapshot: &VerifiedSnapshot,
        can_retry: bool,
        sender: mpsc::Sender<EventBlock>,
    ) -> Result<JournalOutcome, Error> {
        let (shard, mut after_sequence, through_sequence) = (self.shard, 0, snapshot.event_sequence);
        while after_sequence < through_sequence && !sender.is_closed() {
            let request = self.shard_request("journal").query("after", Some(after_sequence.to_string()));
            let request = request.query("through", Some(through_sequence.to_string()));
            let bytes =
                self.fetch_bytes(&request, &format!("the events after number {after_sequence}")).await?;
            let page = JournalPage::from_bytes(&bytes, after_sequence, through_sequence)
                .map_err(backup::Error::io("download", &self.out_dir.join(manifest::journal_dir(shard))))?;
            let first_undelivered_sequence = after_sequence.max(snapshot.acknowledged_event_sequence) + 1;
            if page.blocks.is_empty() && first_undelivered_sequence <= page.last_sequence {
                if can_retry && page.acknowledged_sequence >= first_undelivered_sequence {
                    return Ok(JournalOutcome::SnapshotOutdated);
                }
                output::print_note(format!(
                    "shard {shard}: events {first_undelivered_sequence} to {} are no longer retained; after a restore, \
                     webhooks and sinks that had not acknowledged them will miss them",
                    page.last_sequence
                ));
            }
            after_sequence = page.last_sequence;
            for block in page.blocks {
                // Sending fails only if the task that writes to disk has failed, and that task reports the
                // error.
                drop(sender.send(block).await);
            }
        }
        Ok(JournalOutcome::Downloaded)
    }

    /// Downloads a response of at most a few megabytes into memory. Error messages call it `description`.
    async fn fetch_bytes(&self, request: &ApiRequest, description: &str) -> Result<Vec<u8>, Error> {
        let path = self.out_dir.join(DOWNLOAD_FILE);
        let downloaded = self.api.download(request, &path).await.map_err(|error| match error {
            Error::NoResponse { reasons } => backup::Error::DownloadFailed {
                what: format!("{description} of shard {}", self.shard),
                reasons,
            }
            .into(),
            error => error,
        });
        let bytes =
            downloaded.and_then(|()| Ok(std::fs::read(&path).map_err(backup::Error::io("read", &path))?));
        // A failed transfer may also have created the file.
        if path.exists() {
            std::fs::remove_file(&path).map_err(backup::Error::io("remove", &path))?;
        }
        bytes
    }

    fn shard_request(&self, resource: &str) -> ApiRequest {
        ApiRequest::get(format!("/v1/cluster/shards/{}/{resource}", self.shard))
    }
}
