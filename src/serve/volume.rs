//! Keeps a node off a volume that is not its own, and notices one that is mounted after the node has started.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use node::Node;
use raft::disk::{Disk, RealDisk};
use raft::{blocking, data_dir, instance_id};
use tokio::time::sleep;
use tracing::{error, info, warn};

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Waits instead of failing, because a supervisor may give up before a late volume is mounted.
pub(super) async fn wait_for_mark(id: u64, path: &Path) {
    let mut logged = None;
    while let Err(error) = tokio::fs::metadata(path).await {
        if logged.replace(error.kind()) != Some(error.kind()) {
            let cause = match error.kind() {
                io::ErrorKind::NotFound => "does not exist".to_owned(),
                _ => format!("cannot be read: {error}"),
            };
            warn!(
                "node {id} waits for its volume, because `storage.require_mark` is on and {} {cause}; mount the \
                 volume, or correct the configured path; only if this is the right volume, create that file",
                path.display()
            );
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// Returns once `path` no longer leads to the directory that `disk` is pinned to.
pub(super) async fn wait_for_other_directory(disk: &Arc<dyn Disk>, path: &Path) {
    wait_until_displaced(disk).await;
    log_new_start(path);
}

/// Like [`wait_for_other_directory`], for a running node. One that the cluster may count on keeps its directory: if
/// several left theirs at once, a shard could lose its quorum.
pub(super) async fn wait_for_better_directory(node: &Node) {
    let disk = node.cluster_view.disk();
    let path = &node.config.data_dir;

    let mut has_logged = false;
    loop {
        wait_until_displaced(&disk).await;
        let is_waiting = node.has_never_had_data() && !node.cluster_view.is_member();
        if is_waiting || has_successor(&disk, path).await {
            return log_new_start(path);
        }

        if !std::mem::replace(&mut has_logged, true) {
            error!(
                "{} is no longer the directory that this node started with, and the node goes on with the earlier \
                 one; see docs/operate/healing.md#late-volumes before you restart it",
                path.display()
            );
        }
    }
}

fn log_new_start(path: &Path) {
    info!("another directory has appeared at {}; starting from it", path.display());
}

/// Checks twice, so that no node creates a directory while an operator is between two moves.
async fn wait_until_displaced(disk: &Arc<dyn Disk>) {
    let mut was_displaced = false;
    loop {
        sleep(CHECK_INTERVAL).await;

        let disk = Arc::clone(disk);
        let is_displaced = blocking::run(move || disk.is_displaced()).await.unwrap_or(false);
        if is_displaced && was_displaced {
            return;
        }
        was_displaced = is_displaced;
    }
}

/// Returns whether a rejoin has put the directory that is now at `path` in place of the one that `disk` is pinned to.
async fn has_successor(disk: &Arc<dyn Disk>, path: &Path) -> bool {
    let disk = Arc::clone(disk);
    let path = path.to_owned();

    let read_ids =
        move || data_dir::read_instance_id(&RealDisk, &path).zip(data_dir::read_instance_id(&*disk, &path));
    let ids = blocking::run(read_ids).await.ok().flatten();
    ids.is_some_and(|(appeared, own)| instance_id::succeeds(appeared, own))
}
