//! Background maintenance of the archive.
//!
//! A shard's replicated manifest lists its archive files. Every replica keeps its local files, their index
//! and its Raft snapshot consistent with that manifest. Each replica also slowly rereads (scrubs) its files
//! to find damage.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use engine::archive::ArchiveFile;
use engine::{ArchiveManifest, ShardId};
use openraft::async_runtime::watch::WatchReceiver;
use raft::peer;
use raft::types::NodeId;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, warn};

use crate::cluster::archive_calls;
use crate::jobs::archive::ArchiveContext;
use crate::reads::orders;
use crate::replica::Replica;
use crate::storage::order_archive::index::{IndexEntryBuilder, update_index_and_delete_obsolete_files};
use crate::storage::order_archive::{FILES_PER_ROUND, files_to_verify, format, lock, verify_stored_file};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum pause between two maintenance rounds, even if reads of the archive are waiting for the next round.
const ROUND_PAUSE_MIN: Duration = Duration::from_millis(10);
/// Pause after each file that the scrub has read.
const SCRUB_INTERVAL: Duration = Duration::from_secs(10);
/// A snapshot is taken once the archive has not changed for this long.
const SNAPSHOT_DEBOUNCE: Duration = Duration::from_secs(1);
/// Maximum time from a change of the archive to the next snapshot, if the archive keeps changing.
const SNAPSHOT_DELAY_MAX: Duration = Duration::from_secs(300);
/// The minimum interval between archive-triggered snapshots grows by this much for each order in memory. This
/// keeps a large shard from writing snapshots continuously.
const SNAPSHOT_INTERVAL_PER_ORDER: Duration = Duration::from_micros(100);

/// The progress of one replica's maintenance.
struct MaintenanceState {
    replica: Weak<Replica>,
    /// The applied log index at which the last round left nothing to do.
    idle_at_index: Option<u64>,
    /// The earliest time of the next round. A failure delays it.
    next_round_at: Instant,
    /// The manifest's generation (its count of changes to the archive) in the last round.
    manifest_generation: u64,
    in_memory_order_count: usize,
    pending_snapshot: Option<PendingSnapshot>,
    /// The earliest time at which another snapshot is requested.
    next_snapshot_at: Instant,
}

impl MaintenanceState {
    fn new(replica: &Arc<Replica>) -> MaintenanceState {
        MaintenanceState {
            replica: Arc::downgrade(replica),
            idle_at_index: None,
            next_round_at: Instant::now(),
            manifest_generation: 0,
            in_memory_order_count: 0,
            pending_snapshot: None,
            next_snapshot_at: Instant::now(),
        }
    }
}

/// Changes of the archive that no snapshot covers yet.
struct PendingSnapshot {
    log_index: u64,
    first_change_at: Instant,
    last_change_at: Instant,
}

/// Maintains the archives of all local replicas until the future is dropped. A shard that has not changed is
/// skipped, so that its actor is not woken.
pub(super) async fn run(context: &ArchiveContext) {
    let mut states_by_shard: BTreeMap<ShardId, MaintenanceState> = BTreeMap::new();
    let mut is_reader_waiting = false;
    loop {
        let mut has_more_work = false;
        for replica in context.replicas.open_replicas() {
            let state =
                states_by_shard.entry(replica.shard).or_insert_with(|| MaintenanceState::new(&replica));
            if state.replica.as_ptr() != Arc::as_ptr(&replica) {
                *state = MaintenanceState::new(&replica);
            }
            let round = maintain(context, &replica, state, is_reader_waiting);
            has_more_work |= replica.while_open(round).await == Some(true);
        }
        if has_more_work {
            sleep(ROUND_PAUSE_MIN).await;
        } else {
            is_reader_waiting =
                timeout(POLL_INTERVAL, context.archive.maintenance_wakeup.notified()).await.is_ok();
            if is_reader_waiting {
                sleep(ROUND_PAUSE_MIN).await;
            }
        }
    }
}

/// Does what is due for one replica. Returns whether more work can be done immediately.
async fn maintain(
    context: &ArchiveContext,
    replica: &Replica,
    state: &mut MaintenanceState,
    is_reader_waiting: bool,
) -> bool {
    let shard_archive = context.archive.shard(replica.shard);
    let applied_index = replica.raft.metrics().borrow_watched().last_applied.map_or(0, |last| last.index);
    // Run a round if a read is waiting: a failed read may have closed the index, and a round reopens it.
    let needs_index = is_reader_waiting && state.manifest_generation > 0;
    if shard_archive.files.take_changed_flag() || needs_index || state.idle_at_index != Some(applied_index) {
        state.idle_at_index = None;
    }
    let mut has_more_work = false;
    if state.idle_at_index.is_none() && Instant::now() >= state.next_round_at {
        let result = sync_with_manifest(context, replica, state).await;
        shard_archive.maintenance_outage.record(shard_archive.id, "updating the archive", &result);
        match result {
            Ok(true) => state.idle_at_index = Some(applied_index),
            Ok(false) => has_more_work = true,
            Err(_) => state.next_round_at = Instant::now() + POLL_INTERVAL,
        }
    }
    snapshot_if_due(replica, state).await;
    has_more_work
}

/// Fetches, indexes and deletes files to match the shard's manifest. Returns whether nothing is left to do.
async fn sync_with_manifest(
    context: &ArchiveContext,
    replica: &Replica,
    state: &mut MaintenanceState,
) -> io::Result<bool> {
    let inspection = replica.inbox.inspect(|core| {
        let engine = core.engine();
        let applied = core.last_applied().map_or(0, |applied| applied.index);
        Some((engine.archive_manifest().clone(), *engine.hash_key()?, applied, engine.order_count()))
    });
    let Some((manifest, hash_key, applied_index, order_count)) = inspection.await.flatten() else {
        return Ok(true);
    };
    let generation = manifest.generation();
    let shard_archive = context.archive.shard(replica.shard);
    if generation == 0 {
        return Ok(true);
    }
    state.in_memory_order_count = order_count;
    if state.manifest_generation != generation {
        // A crash can lose the log's last frame, and would then bring back a manifest whose files are deleted below.
        replica.log.write_commit_index().await?;
        state.manifest_generation = generation;

        let now = Instant::now();
        let first_change_at = state.pending_snapshot.as_ref().map_or(now, |pending| pending.first_change_at);
        state.pending_snapshot =
            Some(PendingSnapshot { log_index: applied_index, first_change_at, last_change_at: now });
    }
    let entry_builder =
        *shard_archive.entry_builder.get_or_init(|| IndexEntryBuilder { shard: shard_archive.id, hash_key });
    shard_archive
        .needs_rewrite
        .store(manifest.files().any(|file| !file.restored_positions.is_empty()), Ordering::Relaxed);

    let fetch_result = fetch_missing_files(context, replica, &manifest).await;
    let index_update = context.archive.run_blocking(shard_archive.id, move |shard, index| {
        let update_result = update_index_and_delete_obsolete_files(shard, index, entry_builder, &manifest);
        let bytes = shard.files.total_bytes();
        let mut stats = lock(&shard.stats);
        stats.order_count = manifest.files().map(|file| file.totals.order_count(None)).sum();
        stats.missing_file_count =
            manifest.files().filter(|file| !shard.files.has_intact_file(file.id)).count() as u64;
        stats.bytes = bytes;
        update_result
    });
    let is_done = index_update.await? & fetch_result?;
    if is_done {
        shard_archive.synced_generation.send_replace(generation);
    }
    Ok(is_done)
}

/// Fetches the files of the manifest that this node lacks or found damaged. Returns whether it now has them
/// all.
async fn fetch_missing_files(
    context: &ArchiveContext,
    replica: &Replica,
    manifest: &ArchiveManifest,
) -> io::Result<bool> {
    let shard_archive = context.archive.shard(replica.shard);
    let members = replica.membership.get();
    let mut source_nodes: Vec<NodeId> =
        context.peers.connected_nodes().into_iter().filter(|&node| members.contains(node)).collect();

    let mut fetched_count = 0;
    let mut lost_file_id = None;
    for file in manifest.files().filter(|file| !shard_archive.files.has_intact_file(file.id)) {
        if fetched_count == FILES_PER_ROUND {
            return Ok(false);
        }
        if recover_or_fetch_file(context, shard_archive.id, file, &mut source_nodes).await? {
            fetched_count += 1;
        } else {
            lost_file_id = Some(file.id);
        }
    }
    let Some(lost_file_id) = lost_file_id else { return Ok(true) };

    // A replica that is behind can list a file that the other replicas have already replaced. In that case,
    // retry later instead of reporting the file as lost.
    let metrics = replica.raft.metrics().borrow_watched().clone();
    let is_behind = metrics.current_leader.is_none()
        || metrics.last_applied.map(|last| last.index) < metrics.last_log_index;
    let current_view = archive_calls::archive_view(replica).await;
    let is_listed = current_view.is_some_and(|view| {
        view.manifest.file(lost_file_id.number).is_some_and(|file| file.id == lost_file_id)
    });
    if !is_listed || (is_behind && !shard_archive.maintenance_outage.is_ongoing()) {
        sleep(POLL_INTERVAL / 10).await;
        return Ok(false);
    }

    Err(io::Error::other(format!(
        "no reachable node has a good copy of {}; start the other nodes, or copy the file from a backup",
        format::file_name(lost_file_id)
    )))
}

/// Looks for an intact copy of `file`, first on the local disk and then on the nodes in `source_nodes`.
/// Returns whether it found one. Removes the nodes that do not respond from `source_nodes`.
async fn recover_or_fetch_file(
    context: &ArchiveContext,
    shard: ShardId,
    file: &Arc<ArchiveFile>,
    source_nodes: &mut Vec<NodeId>,
) -> io::Result<bool> {
    let file_to_recover = Arc::clone(file);
    if context
        .archive
        .run_blocking(shard, move |shard, _| shard.files.rewrite_if_intact(&file_to_recover))
        .await
        .is_ok()
    {
        return Ok(true);
    }

    for node in source_nodes.clone() {
        match archive_calls::fetch_file(&context.peers, node, shard, file.id).await {
            Ok(bytes) => {
                let file = Arc::clone(file);
                let stored = context.archive.run_blocking(shard, move |shard, _| {
                    match format::decode(&file, &bytes) {
                        Ok(_) => shard.files.write(file.id, &bytes).map(|()| true),
                        Err(_) => Ok(false),
                    }
                });
                if stored.await? {
                    return Ok(true);
                }
            }
            Err(error @ peer::Error::Refused { .. }) => {
                debug!(%shard, %error, "cannot fetch an archive file")
            }
            Err(_) => source_nodes.retain(|&source| source != node),
        }
    }
    Ok(false)
}

/// Requests a Raft snapshot after the archive has changed. Without a new snapshot, a restart would load and
/// archive the same orders again, and the old snapshot would keep the personal data of erased buyers.
async fn snapshot_if_due(replica: &Replica, state: &mut MaintenanceState) {
    let Some(pending) = &state.pending_snapshot else { return };
    if replica.raft.metrics().borrow_watched().snapshot.is_some_and(|last| last.index >= pending.log_index) {
        state.pending_snapshot = None;
        return;
    }
    let due_at =
        (pending.last_change_at + SNAPSHOT_DEBOUNCE).min(pending.first_change_at + SNAPSHOT_DELAY_MAX);
    if Instant::now() >= due_at.max(state.next_snapshot_at) {
        let order_count = u32::try_from(state.in_memory_order_count).unwrap_or(u32::MAX);
        state.next_snapshot_at =
            Instant::now() + 2 * SNAPSHOT_DEBOUNCE + SNAPSHOT_INTERVAL_PER_ORDER * order_count;
        // This fails only while the shard is shutting down.
        drop(replica.raft.trigger().snapshot().await);
    }
}

/// Verifies one file at a time, with its index entries, until the future is dropped. An interrupted erasure
/// can leave a buyer's personal data in a file. The shard's leader resumes such erasures here.
pub(super) async fn verify_files_in_rotation(context: &ArchiveContext) {
    loop {
        sleep(SCRUB_INTERVAL).await;
        for replica in context.replicas.open_replicas() {
            if lock(&context.archive.shard(replica.shard).stats).order_count > 0 {
                replica.while_open(scrub_next_file(context, &replica)).await;
                sleep(SCRUB_INTERVAL).await;
            }
        }
    }
}

async fn scrub_next_file(context: &ArchiveContext, replica: &Replica) -> Option<()> {
    let view = archive_calls::archive_view(replica).await?;
    let shard = replica.shard;
    let file = files_to_verify(context.archive.shard(shard), &view).into_iter().next()?;
    let content = verify_stored_file(&context.archive, shard, &file).await.ok()?;
    let unfinished_erasures = context.archive.run_blocking(shard, move |shard, index| {
        let entries = shard.entry_builder.get().map(|builder| builder.entries(file.id.number, &content));
        let is_indexed = || {
            index
                .indexed_file_versions(shard.id)
                .is_ok_and(|all| all.get(&file.id.number) == Some(&file.id.version))
        };
        if let Some(Err(error)) = entries.filter(|_| is_indexed()).map(|entries| index.verify(&entries)) {
            warn!("the archive index will be checked: {error}");
        }
        Ok(view.commands_to_finish_erasures(&file, &content))
    });
    for restore_command in unfinished_erasures.await.ok()? {
        replica.leader_info.borrow().as_ref()?;
        orders::restore_order(&context.router, shard, restore_command, Instant::now() + SCRUB_INTERVAL)
            .await
            .ok()?;
    }
    Some(())
}
