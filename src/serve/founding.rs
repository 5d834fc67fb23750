//! Keeps nodes that have lost their volumes from founding an empty cluster in place of one that has backups (ADR 15).

use std::io::ErrorKind;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use backups::series::Series;
use backups::store;
use config::backup::Location;
use config::{Config, NodeSection};
use futures_util::FutureExt;
use node::FoundingCheck;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::Error;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// A location that has not answered by then is logged as the reason for the wait.
const SLOW_AFTER: Duration = Duration::from_secs(3);

/// Returns the check that a node makes once it knows that no peer has data.
pub(super) fn check(config: &Config, node: &NodeSection) -> Option<FoundingCheck> {
    let location = config.backup.as_ref()?.location.clone();
    let cluster = config.cluster.name.clone();
    let first_step = format!("move {} away, ", node.data_dir.display());

    Some(Arc::new(move || find_objection(location.clone(), cluster.clone(), first_step.clone()).boxed()))
}

/// Makes that check for a cluster's only node before it creates its data directory, which would be in the way of a restore.
pub(super) async fn check_single_node(config: &Config, node: &NodeSection) -> Result<(), Error> {
    let Some(backup) = &config.backup else { return Ok(()) };
    if config.nodes.len() > 1 || !config.cluster.bootstrap || !is_blank(&node.data_dir) {
        return Ok(());
    }

    let volume_appears = async {
        while is_blank(&node.data_dir) {
            sleep(RETRY_INTERVAL).await;
        }
    };
    let objection = tokio::select! {
        objection = find_objection(backup.location.clone(), config.cluster.name.clone(), String::new()) => objection,
        () = volume_appears => None,
    };

    // One late mount may have brought both the backups and the data.
    match objection.filter(|_| is_blank(&node.data_dir)) {
        Some(reason) => Err(Error::LostCluster { node: node.id, reason }),
        None => Ok(()),
    }
}

/// Returns whether `dir` is missing, or has only what a new volume has.
fn is_blank(dir: &Path) -> bool {
    let is_of_volume = |path: &Path| {
        path.ends_with("lost+found") || path.extension().is_some_and(|extension| extension == "mark")
    };

    match std::fs::read_dir(dir) {
        Ok(mut entries) => entries.all(|entry| entry.is_ok_and(|entry| is_of_volume(&entry.path()))),
        Err(error) => error.kind() == ErrorKind::NotFound,
    }
}

/// Waits until `location` is readable. If it has backups of `cluster`, returns the remedies, which begin with `first_step`.
async fn find_objection(location: Location, cluster: String, first_step: String) -> Option<String> {
    let mut last_cause = None;
    let mut log_wait = |cause: String| {
        if last_cause.as_ref() != Some(&cause) {
            warn!(
                "this node has no data, and waits to found cluster {cluster:?} until it can tell that `backup.url` has no \
                 backups of it: {cause}"
            );
        }
        last_cause = Some(cause);
    };

    let place = loop {
        let mut search = pin!(find_backups(location.clone(), cluster.clone()));
        let result = if let Ok(result) = timeout(SLOW_AFTER, &mut search).await {
            result
        } else {
            log_wait("the storage has not answered yet".to_owned());
            search.await
        };

        match result {
            Ok(place) => break place?,
            Err(error) => log_wait(error.to_string()),
        }
        sleep(RETRY_INTERVAL).await;
    };
    Some(format!(
        "it has no data, but {place} has backups of cluster {cluster:?}, so an empty cluster could sell the same units \
         again; mount its volume; if the data is lost, keep all nodes stopped, {first_step}set a new \
         `cluster.name` and `cluster.bootstrap = false`, and run \
         `flashsale restore --from {place} --backup {cluster} --config FILE`; to start over with an empty shop, \
         {first_step}set a new `cluster.name` and start again; see docs/operate/recovery.md#lost-volumes"
    ))
}

/// Returns the path or URL of `location` if it has backups of `cluster`.
async fn find_backups(location: Location, cluster: String) -> Result<Option<String>, backups::Error> {
    let search = move || {
        let store = store::open(&location)?;
        Ok(Series::any_of_cluster(&*store, &cluster)?.then(|| store.describe("")))
    };

    // The runtime would wait at shutdown for one of its own threads, and the storage may hang.
    let (sender, receiver) = oneshot::channel();
    std::thread::spawn(move || sender.send(search()));
    receiver.await.expect("a panic ends the process")
}
