//! Downloads every shard of a cluster for a backup.
//!
//! A product's stock can be split into lanes: shares on different shards, which transfer stock to each other.
//! The shards with lanes are downloaded from one consistent cut, a set of snapshots that agree on those
//! transfers. Other shards are downloaded independently.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use node::restore::VerifiedSnapshot;
use serde::Deserialize;

use super::shard_download::{JournalOutcome, ShardDownload};
use crate::admin_client::api::ApiClient;
use crate::admin_client::{ApiRequest, Error};
use crate::backup::{self, manifest};
use crate::output;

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

#[derive(Deserialize)]
struct ConsistentCut {
    shards: Vec<CutShard>,
}

#[derive(Deserialize)]
struct CutShard {
    id: u16,
    /// The name of the shard's snapshot in the cut.
    capture: String,
}

pub(super) struct BackupDownload<'a> {
    api: &'a ApiClient,
    out_dir: &'a Path,
    shard_count: u16,
    /// The shards whose files are all in `out_dir`.
    completed_shards: BTreeMap<u16, VerifiedSnapshot>,
}

impl<'a> BackupDownload<'a> {
    pub(super) fn new(api: &'a ApiClient, out_dir: &'a Path, shard_count: u16) -> BackupDownload<'a> {
        BackupDownload { api, out_dir, shard_count, completed_shards: BTreeMap::new() }
    }

    pub(super) async fn run(mut self) -> Result<Vec<manifest::ManifestShard>, Error> {
        for attempt_number in 1.. {
            match self.download_from_cut(attempt_number).await {
                Ok(true) => break,
                Ok(false) => {}
                // A product was split into lanes during the backup, a leader changed, or a node failed before
                // its snapshot was downloaded.
                Err(Error::Backup(
                    error @ (backup::Error::InconsistentLanes { .. }
                    | backup::Error::NamedSnapshotLost { .. }),
                )) if attempt_number < SNAPSHOT_ATTEMPTS_MAX => {
                    output::print_note(format!(
                        "starting again with the shards that have lanes, after: {error}"
                    ));
                    tokio::time::sleep(CUT_RETRY_DELAY).await;
                }
                Err(error) => return Err(error),
            }
        }
        let to_manifest_entry =
            |(&shard, snapshot)| manifest::ManifestShard::from_dir(self.out_dir, shard, snapshot);
        Ok(self.completed_shards.iter().map(to_manifest_entry).collect::<Result<_, _>>()?)
    }

    /// Takes a cut and downloads its shards, then every other shard that is not complete yet. Returns `false`
    /// if a newer cut is needed.
    async fn download_from_cut(&mut self, attempt_number: u32) -> Result<bool, Error> {
        let cut_shards = match self.api.call(ApiRequest::post("/v1/cluster/cuts", None)).await {
            Ok(reply) => reply.json::<ConsistentCut>()?.shards,
            // A server release without this route does not support lanes, so it needs no cut.
            Err(Error::Refused { status: 404, .. }) => Vec::new(),
            Err(error) => return Err(error),
        };
        let named_snapshots = cut_shards.into_iter().map(|shard| (shard.id, Some(shard.capture))).collect();
        if !self.download_shards(named_snapshots, attempt_number).await? {
            return Ok(false);
        }
        for shard in 0..self.shard_count {
            let mut shard_attempt_number = 0;
            while !self.completed_shards.contains_key(&shard) {
                shard_attempt_number += 1;
                self.download_shards(vec![(shard, None)], shard_attempt_number).await?;
            }
        }
        backup::stock_consistency::check_lanes_consistent(self.completed_shards.values())?;
        Ok(true)
    }

    /// Downloads the shards, each from the named snapshot, or from a new snapshot if the name is `None`.
    ///
    /// Returns `false` if newer snapshots are needed, because the cluster has deleted or is about to rewrite
    /// data that a snapshot refers to. The last attempt returns an error instead.
    async fn download_shards(
        &mut self,
        snapshot_names_by_shard: Vec<(u16, Option<String>)>,
        attempt_number: u32,
    ) -> Result<bool, Error> {
        let (api, out_dir, mut snapshots) = (self.api, self.out_dir, Vec::new());
        for (shard, snapshot_name) in snapshot_names_by_shard {
            self.completed_shards.remove(&shard);
            let download = ShardDownload { api, out_dir, shard };
            let snapshot = download.download_snapshot(snapshot_name).await?;
            snapshots.push((download, snapshot));
        }
        // An archive file is outdated if the leader has rewritten it or is about to. Download the other files
        // even then. That keeps the next attempt short, so fewer files become outdated during it.
        let mut outdated_file = None;
        for (download, snapshot) in &snapshots {
            outdated_file = download
                .download_archive(snapshot)
                .await?
                .map(|file| (download.shard, file))
                .or(outdated_file);
        }
        if let Some((shard, file)) = outdated_file {
            if attempt_number >= SNAPSHOT_ATTEMPTS_MAX {
                return Err(backup::Error::ArchiveChanging { shard, file, attempts: attempt_number }.into());
            }
            output::print_note(format!("shard {shard}: waiting for the rewrite of an archive file"));
            tokio::time::sleep(ARCHIVE_REWRITE_DELAY * attempt_number).await;
            return Ok(false);
        }
        for (download, snapshot) in snapshots.iter().filter(|(_, snapshot)| snapshot.needs_journal) {
            if download.download_journal(snapshot, attempt_number < FIRST_ATTEMPT_ALLOWING_EVENT_GAP).await?
                == JournalOutcome::SnapshotOutdated
            {
                return Ok(false);
            }
        }
        for (download, snapshot) in snapshots {
            self.completed_shards.insert(download.shard, snapshot);
            output::print_note(format!(
                "downloaded {} of {} shards",
                self.completed_shards.len(),
                self.shard_count
            ));
        }
        Ok(true)
    }
}
