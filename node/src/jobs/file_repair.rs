//! Checks the snapshots and the log in the background, and replaces damaged files from the state in memory.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::ShardId;
use futures_util::future::{join, join_all};
use openraft::async_runtime::watch::WatchReceiver;
use raft::blocking;
use raft::io_throttle::IoThrottle;
use raft::log::LogHandle;
use raft::snapshot::SnapshotStore;
use raft::types::NodeId;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use crate::base::peer_call::{ANY_SHARD, Call, call};
use crate::cluster::view::ClusterView;
use crate::replica::Replica;

const CHECK_INTERVAL: Duration = Duration::from_secs(600);
/// How long an audit waits for a new check. After that, it gets what is known so far.
const AUDIT_WAIT: Duration = Duration::from_secs(2);
const AUDIT_TIMEOUT: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const STEP_INTERVAL: Duration = Duration::from_millis(100);
const REPAIR_TIMEOUT: Duration = Duration::from_secs(600);
const RETRY_DELAY: Duration = Duration::from_secs(10);
const REPAIRED_FILES_MAX: usize = 100;

// Checks the node's files.
call!(pub(crate) CheckFilesCall = 45: () => FileCheck);

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct FileCheck {
    /// Whether the new check has finished.
    pub is_complete: bool,
    pub files: Vec<DamagedFile>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DamagedFile {
    /// Names the file and the damage.
    pub description: String,
    pub is_repaired: bool,
}

#[derive(Default)]
struct Findings {
    started_checks: u64,
    finished_checks: u64,
    found_count: u64,
    /// A segment leaves the log before its file is removed, so it counts as repaired only after the scrub.
    is_scrubbing: bool,
    /// Oldest first.
    files: Vec<DamagedFile>,
}

/// Clones share their findings.
#[derive(Clone)]
pub struct FileRepair {
    cluster_view: ClusterView,
    log: LogHandle,
    snapshots: SnapshotStore,
    check_requested: Arc<Notify>,
    findings: watch::Sender<Findings>,
}

impl FileRepair {
    pub(crate) fn new(cluster_view: ClusterView, log: LogHandle, snapshots: SnapshotStore) -> FileRepair {
        FileRepair {
            cluster_view,
            log,
            snapshots,
            check_requested: Arc::default(),
            findings: watch::Sender::default(),
        }
    }

    pub(crate) async fn run(self) {
        join(self.keep_checking(), self.keep_repairing()).await;
    }

    /// Returns how many damaged files this node has found since it started.
    pub fn found_count(&self) -> u64 {
        self.findings.borrow().found_count
    }

    /// Starts a check, and returns what this node has found since it started.
    pub async fn check(&self) -> FileCheck {
        let mut findings = self.findings.subscribe();
        let earlier_checks = findings.borrow().started_checks;
        self.check_requested.notify_one();

        let finished = findings.wait_for(|now| now.finished_checks > earlier_checks);
        let is_complete = timeout(AUDIT_WAIT, finished).await.is_ok();
        FileCheck { is_complete, files: self.findings.borrow().files.clone() }
    }

    /// Runs [`FileRepair::check`] on every node.
    pub async fn check_all_nodes(&self) -> BTreeMap<NodeId, FileCheck> {
        let deadline = Instant::now() + AUDIT_TIMEOUT;
        let check = |node| async move {
            if node == self.cluster_view.config.node {
                return (node, self.check().await);
            }
            let files = CheckFilesCall::send(&self.cluster_view.peers, node, ANY_SHARD, &(), deadline).await;
            (node, files.unwrap_or_default())
        };
        join_all(self.cluster_view.nodes().into_iter().map(check)).await.into_iter().collect()
    }

    async fn keep_checking(&self) {
        loop {
            let _requested_or_due = timeout(CHECK_INTERVAL, self.check_requested.notified()).await;
            self.findings.send_modify(|findings| findings.started_checks += 1);

            let log = self.log.clone();
            let snapshots = self.snapshots.clone();
            let shards = Vec::from_iter(
                self.cluster_view.replicas.open_replicas().iter().map(|replica| replica.shard),
            );

            // A shutdown waits for blocking work.
            let stop = CancellationToken::new();
            let _stop_on_drop = stop.clone().drop_guard();
            let checked = blocking::run(move || {
                let mut throttle = IoThrottle::new(snapshots.throttle_bypass());
                for shard in shards.into_iter().take_while(|_| !stop.is_cancelled()) {
                    snapshots.verify(shard, &mut throttle);
                }
                log.verify(&mut throttle, &|| !stop.is_cancelled());
            });
            if checked.await.is_err() {
                return;
            }

            self.update_findings().await;
            self.findings.send_modify(|findings| findings.finished_checks += 1);
        }
    }

    /// Also collects the damage that other reads have met. Returns the shards whose snapshot is damaged.
    async fn update_findings(&self) -> Vec<ShardId> {
        let snapshots = self.snapshots.clone();
        let Ok(damaged) = blocking::run(move || snapshots.damage()).await else { return Vec::new() };
        let (shards, mut descriptions): (Vec<_>, Vec<_>) = damaged.into_iter().unzip();
        descriptions.extend(self.log.damage());

        self.findings.send_modify(|findings| findings.update(descriptions));
        shards
    }

    async fn keep_repairing(&self) {
        let mut is_retry = false;
        loop {
            sleep(POLL_INTERVAL).await;
            let result =
                timeout(REPAIR_TIMEOUT, self.repair(is_retry)).await.map_err(io::Error::from).flatten();
            is_retry = result.is_err();
            self.findings.send_modify(|findings| findings.is_scrubbing = false);
            if let Err(error) = result {
                warn!("cannot replace a damaged file yet; do not restart this node: {error}");
                sleep(RETRY_DELAY).await;
            }
        }
    }

    async fn repair(&self, is_retry: bool) -> io::Result<()> {
        let replicas = &self.cluster_view.replicas;
        let shards = self.update_findings().await;
        for replica in shards.into_iter().filter_map(|shard| replicas.get(shard)) {
            replica.while_open(self.rewrite_snapshot(&replica)).await.transpose()?;
        }
        if self.log.damage().is_empty() {
            return Ok(());
        }

        // The first purge may free enough space. Further ones would only keep a full disk busy with snapshots.
        if is_retry {
            self.log.check_scrub_space().await?;
        }

        // The shards share the segments.
        for replica in replicas.open_replicas() {
            replica.while_open(purge_applied_entries(&replica)).await.transpose()?;
        }

        self.findings.send_modify(|findings| findings.is_scrubbing = true);
        self.log.scrub().await
    }

    async fn rewrite_snapshot(&self, replica: &Replica) -> io::Result<()> {
        // A joining replica may be waiting for the file.
        let _bypass = self.snapshots.throttle_bypass().engage();
        let mut trigger = SnapshotRequests::default();
        while self.update_findings().await.contains(&replica.shard) {
            trigger.request_and_pause(replica).await?;
        }
        Ok(())
    }
}

async fn purge_applied_entries(replica: &Replica) -> io::Result<()> {
    let metrics = replica.raft.metrics();
    let Some(applied) = metrics.borrow_watched().last_applied else { return Ok(()) };
    let mut trigger = SnapshotRequests::default();
    while metrics.borrow_watched().snapshot < Some(applied) {
        trigger.request_and_pause(replica).await?;
    }

    replica.purge_log(applied.index).await
}

/// Raft ignores a request during another snapshot, and a full disk postpones one, so requests are repeated.
#[derive(Default)]
struct SnapshotRequests {
    pause: Duration,
}

impl SnapshotRequests {
    async fn request_and_pause(&mut self, replica: &Replica) -> io::Result<()> {
        replica.raft.trigger().snapshot().await.map_err(io::Error::other)?;
        self.pause = (2 * self.pause).clamp(STEP_INTERVAL, RETRY_DELAY);
        sleep(self.pause).await;
        Ok(())
    }
}

impl Findings {
    fn update(&mut self, mut damaged: Vec<String>) {
        for file in self.files.iter_mut().filter(|file| !file.is_repaired) {
            file.is_repaired = !self.is_scrubbing && !damaged.contains(&file.description);
            damaged.retain(|description| *description != file.description);
            if file.is_repaired {
                info!("replaced a damaged file: {}", file.description);
            }
        }

        for description in damaged {
            error!(
                "{description}; replacing the file from memory, so do not restart this node yet; check its disk"
            );
            self.found_count += 1;
            self.files.push(DamagedFile { description, is_repaired: false });
        }

        while self.files.len() > REPAIRED_FILES_MAX
            && let Some(oldest) = self.files.iter().position(|file| file.is_repaired)
        {
            self.files.remove(oldest);
        }
    }
}
