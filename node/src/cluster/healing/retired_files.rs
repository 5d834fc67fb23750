//! Deletes the files that a rejoin has set aside, because no erasure changes them.
//!
//! Only a directory that is marked as expendable is deleted. Any other may have the only copy of an order.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use engine::{CommandResult, Query, ShardId, ShardResponse};
use raft::blocking;
use raft::disk::Disk;
use raft::disk::atomic_file::AtomicFile;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::cluster::view::ClusterView;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::request::ShardOp;
use crate::route::ShardRouter;

pub(super) const RETIRED_DIR: &str = "retired";
/// Has the wall time of the rejoin, in milliseconds.
pub(super) const EXPENDABLE_FILE: &str = "expendable";
const MAGIC: [u8; 8] = *b"FLASHEXP";
/// The pause between checks doubles from the first value to the second.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Marks or unmarks the files in `dir`. Blocks the thread, like the other functions that take a disk.
pub(super) fn set_expendable(disk: &dyn Disk, dir: &Path, is_expendable: bool) -> io::Result<()> {
    if is_expendable {
        return mark(dir).write(disk, &ClockReading::now().wall_ms).map_err(io::Error::other);
    }
    match disk.remove(&mark(dir).path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.and_then(|()| disk.sync_dir(dir)),
    }
}

pub(super) fn names(disk: &dyn Disk, data_dir: &Path) -> io::Result<Vec<String>> {
    match disk.list_dirs(&data_dir.join(RETIRED_DIR)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        names => names,
    }
}

/// Returns whether the node has old files that only an operator deletes.
pub(super) fn has_kept_files(disk: &dyn Disk, data_dir: &Path) -> io::Result<bool> {
    Ok(directories(disk, data_dir)?.iter().any(|(_, retired_at_ms)| retired_at_ms.is_none()))
}

/// Returns each retired directory, and the time in its mark.
fn directories(disk: &dyn Disk, data_dir: &Path) -> io::Result<Vec<(PathBuf, Option<u64>)>> {
    let dirs = names(disk, data_dir)?.into_iter().map(|name| data_dir.join(RETIRED_DIR).join(name));
    Ok(dirs.map(|dir| (dir.clone(), mark(&dir).read(disk).ok().flatten())).collect())
}

fn mark(dir: &Path) -> AtomicFile {
    AtomicFile { magic: MAGIC, path: dir.join(EXPENDABLE_FILE) }
}

/// Runs until no expendable directory is left. Another appears only when the node starts again.
pub(crate) async fn delete_when_expired(view: ClusterView, router: ShardRouter) {
    let mut pause = PAUSE_MIN;
    loop {
        sleep(pause).await;
        pause = PAUSE_MAX.min(pause * 2);

        let disk = view.disk();
        let data_dir = view.config.data_dir.clone();
        let Ok(Ok(found)) = blocking::run(move || directories(&*disk, &data_dir)).await else { continue };
        let expendable = Vec::from_iter(found.into_iter().filter_map(|(dir, time)| Some((dir, time?))));
        if expendable.is_empty() {
            return;
        }

        let Some(has_loss) = has_any_loss(view.config.shard_count, &router).await else { continue };
        let has_rejoined = view.layout().is_some_and(|layout| layout.active_change.is_none());
        for (dir, retired_at_ms) in expendable {
            let age = Duration::from_millis(ClockReading::now().wall_ms.saturating_sub(retired_at_ms));
            let is_due = has_rejoined && age >= view.config.journal_retention.max_age;
            let disk = view.disk();
            if let Ok(Err(error)) = blocking::run(move || settle(&*disk, &dir, has_loss, is_due)).await {
                warn!(%error, "cannot change the old files in `{RETIRED_DIR}`");
            }
        }
    }
}

fn settle(disk: &dyn Disk, dir: &Path, has_loss: bool, is_due: bool) -> io::Result<()> {
    if has_loss {
        warn!("keeping {}, because it may have orders that a shard has lost", dir.display());
        set_expendable(disk, dir, false)?;
    } else if is_due && !disk.is_displaced() {
        // `Disk` removes no directories. The path is the node's own as long as it is not displaced.
        std::fs::remove_dir_all(dir)?;
        info!("deleted the old files in {}", dir.display());
    }
    Ok(())
}

/// Returns whether any shard has gone on after a loss of writes, or `None` unless every shard answers.
async fn has_any_loss(shard_count: u16, router: &ShardRouter) -> Option<bool> {
    for shard in (0..shard_count).map(ShardId) {
        let result =
            router.request(shard, ShardOp::Query(Query::Recovery), Instant::now() + QUERY_TIMEOUT).await;
        let Ok(CommandResult::Done { response: ShardResponse::Recovery(recovery), .. }) = result else {
            return None;
        };
        if !recovery.losses().is_empty() {
            return Some(true);
        }
    }
    Some(false)
}
