//! Transfers Raft leadership to other nodes while this node has one of two disk problems:
//! - The Raft log cannot allocate its next segment. The node will exit when the current segment is full.
//! - A shard's journal cannot be written. The shard then stops applying its Raft log.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use raft::peer::PeerPool;
use raft::types::NodeId;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use crate::cluster::failover::leadership;
use crate::replica::replicas::Replicas;

/// Interval between leadership transfer retries while disk space is short.
const LEADERSHIP_TRANSFER_INTERVAL: Duration = Duration::from_millis(500);
/// Minimum duration of a shortage that the node reacts to. Shorter shortages are ignored, because the log
/// often frees an old segment a moment later and reuses it.
const SHORTAGE_DEBOUNCE: Duration = Duration::from_millis(250);
/// How long disk space must be available before this node accepts leadership again.
const RECOVERY_DELAY: Duration = Duration::from_secs(10);
const JOURNAL_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The cause of the current disk space shortage, or `None` if there is enough space.
pub(crate) type DiskShortageReceiver = watch::Receiver<Option<Arc<str>>>;

/// Debounces the Raft log's disk space signal and reacts to shortages.
pub(crate) struct DiskSpaceMonitor {
    /// Raw signal from the log.
    pub(crate) raft_log_shortage: DiskShortageReceiver,
    /// Debounced signal, published to the rest of the node and to peers.
    pub(crate) shortage_sender: watch::Sender<Option<Arc<str>>>,
}

impl DiskSpaceMonitor {
    /// Publishes each shortage and transfers leadership away while it lasts, until `stop` is cancelled.
    ///
    /// The node keeps leading if no caught-up peer has disk space. The node also still takes part in
    /// elections, because it may be the only one with all acknowledged entries.
    pub(crate) async fn run(mut self, replicas: Replicas, peers: PeerPool, stop: CancellationToken) {
        tokio::select! {
            () = self.monitor_raft_log(&replicas, &peers) => {}
            () = monitor_journals(&replicas, &peers) => {}
            () = stop.cancelled() => {}
        }
    }

    /// Runs until the log is closed.
    async fn monitor_raft_log(&mut self, replicas: &Replicas, peers: &PeerPool) {
        while let Some(reason) = self.wait_for_shortage().await {
            error!(
                "cannot allocate the next log segment: {reason}; if the disk is full, free some space; until \
                 allocation succeeds, this node transfers leadership where possible, and it will exit when \
                 the current segment is full"
            );
            self.shortage_sender.send_replace(Some(reason));
            tokio::select! {
                () = keep_transferring_leadership(replicas, peers) => {}
                () = wait_for_recovery(&mut self.raft_log_shortage) => {}
            }
            self.shortage_sender.send_replace(None);
            info!("disk space for the log is available again; this node accepts leadership again");
        }
    }

    /// Waits until a shortage outlasts the debounce and returns its cause, or `None` if the log closes.
    async fn wait_for_shortage(&mut self) -> Option<Arc<str>> {
        loop {
            let reason = self.raft_log_shortage.wait_for(Option::is_some).await.ok()?.clone();
            let recovery =
                tokio::time::timeout(SHORTAGE_DEBOUNCE, self.raft_log_shortage.wait_for(Option::is_none))
                    .await;
            if recovery.is_err() {
                return reason;
            }
        }
    }
}

async fn wait_for_recovery(log_shortage: &mut DiskShortageReceiver) {
    // If the log is closed, return and let `wait_for_shortage` detect it.
    while log_shortage.wait_for(Option::is_none).await.is_ok() {
        if tokio::time::timeout(RECOVERY_DELAY, log_shortage.wait_for(Option::is_some)).await.is_err() {
            return;
        }
    }
}

async fn keep_transferring_leadership(replicas: &Replicas, peers: &PeerPool) {
    let mut ticks = tokio::time::interval(LEADERSHIP_TRANSFER_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        transfer_leadership(replicas, peers).await;
    }
}

async fn monitor_journals(replicas: &Replicas, peers: &PeerPool) {
    loop {
        tokio::time::sleep(JOURNAL_CHECK_INTERVAL).await;
        if is_journal_failing(replicas) {
            transfer_leadership(replicas, peers).await;
        }
    }
}

/// Returns whether the latest write to any shard's journal failed.
pub(crate) fn is_journal_failing(replicas: &Replicas) -> bool {
    replicas.open_replicas().iter().any(|replica| replica.event_journal.is_write_failing())
}

/// Starts leadership transfers to the connected peers that report that they can lead.
async fn transfer_leadership(replicas: &Replicas, peers: &PeerPool) {
    let connected = peers.connected_nodes().into_iter();
    let requests =
        connected.map(|node| async move { leadership::can_lead(peers, node).await.then_some(node) });
    let eligible: BTreeSet<NodeId> = join_all(requests).await.into_iter().flatten().collect();
    leadership::start_leadership_transfers(replicas, &eligible).await;
}
