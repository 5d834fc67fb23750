//! Takes the scheduled backups while this node leads shard 0 (ADR 15).

mod node_source;
mod room;

use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use backups::series::{BackupId, Series};
use backups::{Error, private_files, retention, store};
use config::backup::BackupConfig;
use node::Node;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{debug, error, info};

use self::node_source::NodeSource;
use self::room::Room;

/// The directory in the data directory that holds the snapshot being uploaded.
const WORK_DIR: &str = "backup.tmp";
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A pause lasts at least this many times as long as a backup, up to [`SLOW_PAUSE_MAX`].
const PAUSE_FACTOR: u32 = 10;
const SLOW_PAUSE_MAX: Duration = Duration::from_secs(600);
/// Caps the interval after a failure.
const RETRY_INTERVAL_MAX: Duration = Duration::from_secs(60);
/// Pruning reads every manifest, so it runs only once in this many intervals, or hourly.
const INTERVALS_PER_PRUNE: u32 = 10;
const PRUNE_INTERVAL_MAX: Duration = Duration::from_secs(3_600);

pub(super) struct ScheduledBackups {
    config: Option<BackupConfig>,
    age_seconds: Gauge,
    taken: Counter,
    failures: Counter,
    record: watch::Sender<BackupRecord>,
}

/// What this node has learned about the scheduled backups while it led shard 0.
#[derive(Clone, Debug, Default)]
pub(crate) struct BackupRecord {
    /// The id and start of the newest complete backup, which another node or an earlier process may have taken.
    pub last_good: Option<(String, SystemTime)>,
    /// Why the last attempt to take or delete backups failed. `None` after a success.
    pub error: Option<String>,
}

/// The threads that do a backup's I/O. Unlike the node's own, they are abandoned at shutdown, because the
/// storage may hang.
struct IoThreads(Option<Runtime>);

impl Drop for IoThreads {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

/// A backup's id if one was needed, and the result of pruning.
type RoundResult = Result<(Option<String>, Result<(), Error>), Error>;

impl ScheduledBackups {
    pub(super) fn new(config: Option<BackupConfig>, registry: &mut Registry) -> ScheduledBackups {
        let (age_seconds, interval): (Gauge, Gauge) = Default::default();
        let (taken, failures): (Counter, Counter) = Default::default();
        interval.set(config.as_ref().map_or(0, |config| config.interval.as_secs().max(1).cast_signed()));
        registry.register(
            "flashsale_backup_interval_seconds",
            "The configured backup interval, or 0",
            interval,
        );
        let help = "Time since the newest backup was last known to have every write";
        registry.register("flashsale_backup_age_seconds", help, age_seconds.clone());
        registry.register("flashsale_backups", "Scheduled backups that this node completed", taken.clone());
        registry.register(
            "flashsale_backup_failures",
            "Failed attempts to take or delete backups",
            failures.clone(),
        );
        ScheduledBackups { config, age_seconds, taken, failures, record: watch::Sender::default() }
    }

    pub(crate) fn age_seconds(&self) -> Gauge {
        self.age_seconds.clone()
    }

    pub(crate) fn record(&self) -> watch::Receiver<BackupRecord> {
        self.record.subscribe()
    }

    /// Runs until it is dropped. `shutdown` releases the node from a backup in progress.
    pub(super) async fn run(self, node: &Arc<Node>, shutdown: &CancellationToken) {
        let Some(config) = &self.config else { return };
        // A crash may have left a snapshot.
        drop(tokio::fs::remove_dir_all(node.config.data_dir.join(WORK_DIR)).await);
        let current_at = watch::Sender::new(Instant::now());
        tokio::select! {
            _ = self.report_age(node, &current_at) => {}
            _ = self.take_backups(config, node, shutdown, &current_at) => {}
        }
    }

    async fn report_age(&self, node: &Node, current_at: &watch::Sender<Instant>) -> Infallible {
        loop {
            if node.backups.backup_term().is_none() {
                current_at.send_replace(Instant::now());
            }
            self.age_seconds.set(current_at.borrow().elapsed().as_secs().cast_signed());
            sleep(LEADER_POLL_INTERVAL).await;
        }
    }

    async fn take_backups(
        &self,
        config: &BackupConfig,
        node: &Arc<Node>,
        shutdown: &CancellationToken,
        current_at: &watch::Sender<Instant>,
    ) -> Infallible {
        let runtime =
            Builder::new_current_thread().thread_name("backup").build().expect("it needs no resources");
        let io_threads = runtime.handle().clone();
        let _owner = IoThreads(Some(runtime));

        let mut backup_at = Instant::now();
        let mut prune_at = Instant::now();
        let mut last_duration = Duration::ZERO;
        let mut last_problem = None;
        let mut has_backed_up = false;
        let mut last_good_term = None;
        loop {
            sleep(LEADER_POLL_INTERVAL).await;
            let started_at = Instant::now();
            let Some(term) = node.backups.backup_term().filter(|_| started_at >= backup_at) else { continue };
            // After a start, the other shards may still be electing their leaders.
            if node.replicas.leaders().any(|(_, leader)| leader.is_none()) {
                continue;
            }
            let Some(history) = node.history_id() else { continue };

            let name = format!("{}-{history}", node.config.cluster_name);
            let source = NodeSource::new(node, term, Room::new(&node.config, &config.location), shutdown);
            let should_prune = started_at >= prune_at;
            let settings = config.clone();
            let dir = node.config.data_dir.join(WORK_DIR);
            // After a success in this term, no other node can have added a backup.
            let outdated_record = (last_good_term != Some(term)).then(|| self.record.clone());
            let round = io_threads.spawn_blocking(move || {
                run_round(&source, &settings, name, &dir, should_prune, outdated_record.as_ref())
            });
            let result = round.await.unwrap_or_else(|panic| Err(Error::Cluster(panic.to_string())));

            // The shorter of two durations ignores a single slow backup, such as the first upload of the archive.
            let duration = started_at.elapsed();
            let slow_pause = (duration.min(last_duration) * PAUSE_FACTOR).min(SLOW_PAUSE_MAX);
            let interval =
                if result.is_ok() { config.interval } else { config.interval.min(RETRY_INTERVAL_MAX) };
            backup_at = Instant::now() + interval.max(slow_pause);
            last_duration = duration;

            let problem = match result {
                Ok((id, pruned)) => {
                    current_at.send_replace(started_at);
                    last_good_term = Some(term);
                    let id = id.as_deref().and_then(BackupId::parse);
                    let is_first = id.as_ref().is_some_and(|id| id.number == 1);
                    if std::mem::replace(&mut has_backed_up, true) && is_first {
                        self.failures.inc();
                        error!(
                            "the earlier backups have disappeared; check that the storage is mounted and intact"
                        );
                    }
                    if let Some(id) = id {
                        self.taken.inc();
                        debug!(id = id.text, ?duration, "took a scheduled backup");
                        self.record.send_modify(|record| record.last_good = Some((id.text, id.started_at)));
                    }
                    if should_prune && pruned.is_ok() {
                        prune_at =
                            started_at + (config.interval * INTERVALS_PER_PRUNE).min(PRUNE_INTERVAL_MAX);
                    }
                    pruned.err().map(|error| ("cannot delete expired backups", error))
                }
                Err(_) if node.backups.backup_term() != Some(term) => continue,
                Err(error) => {
                    // Remove this attempt's files before the next one adds more.
                    prune_at = started_at;
                    Some(("a scheduled backup failed", error))
                }
            };
            self.report(problem, &mut last_problem);
        }
    }

    /// Counts every failure, but logs only a change of its cause.
    fn report(&self, problem: Option<(&str, Error)>, last_cause: &mut Option<String>) {
        let text = problem.as_ref().map(|(_, error)| error.to_string());
        self.record.send_modify(|record| record.error = text);

        let Some((summary, error)) = problem else {
            if last_cause.take().is_some() {
                info!("scheduled backups work again");
            }
            return;
        };
        // Ignore the object's name, which differs in every attempt.
        let cause = Some(match &error {
            Error::S3 { reason, .. } => reason.clone(),
            Error::Io { source, .. } => source.to_string(),
            other => other.to_string().replace(char::is_numeric, ""),
        });
        if *last_cause != cause {
            error!("{summary}, and the node keeps trying: {error}");
        }
        *last_cause = cause;
        self.failures.inc();
    }
}

/// Sets the last good backup in `outdated_record` to what the store has.
fn run_round(
    source: &NodeSource,
    config: &BackupConfig,
    name: String,
    work_dir: &Path,
    should_prune: bool,
    outdated_record: Option<&watch::Sender<BackupRecord>>,
) -> RoundResult {
    let store = store::open(&config.location)?;
    let series = Series { store: &*store, name };
    if let Some(record) = outdated_record {
        let newest = series.newest_complete()?;
        record.send_modify(|record| record.last_good = newest.map(|id| (id.text, id.started_at)));
    }

    // Pruning comes first, because it may free the space that the backup needs.
    let pruned = if should_prune { retention::prune(&series, source, config.retention) } else { Ok(()) };
    private_files::create_dir(work_dir).map_err(Error::io("create", work_dir))?;
    let id = series.back_up(source, work_dir);
    source.release_cut();
    drop(std::fs::remove_dir_all(work_dir));
    Ok((id?, pruned))
}
