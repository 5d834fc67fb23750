//! Transfers leadership away while the log cannot allocate its next segment, because the node will exit when
//! the current segment is full.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use engine::codec;
use futures_util::future::join_all;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use super::leadership;
use super::replica::Replica;
use crate::call;
use crate::peer::{Error, Peers, Refusal};
use crate::types::NodeId;

/// Interval between leadership transfer attempts while disk space is short.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Timeout for asking a peer whether it can accept leadership.
const TOLD_WITHIN: Duration = Duration::from_millis(400);

/// Shortages shorter than this are ignored, because a segment is often freed and recycled a moment later.
const COUNTS_AFTER: Duration = Duration::from_millis(250);
/// How long disk space must be available before this node accepts leadership again.
const LEADS_AFTER: Duration = Duration::from_secs(10);

/// The cause of the current disk space shortage, or `None` if there is enough space.
pub(super) type Shortage = watch::Receiver<Option<Arc<str>>>;

/// Debounces the log's disk space signal and reacts to shortages.
pub(super) struct Room {
    /// Raw signal from the log.
    pub(super) log: Shortage,
    /// Debounced signal, published to the rest of the node and to peers.
    pub(super) told: watch::Sender<Option<Arc<str>>>,
}

impl Room {
    /// Publishes each shortage and transfers shards away while it lasts, until `stop` is cancelled.
    ///
    /// The node keeps leading if no caught-up peer has disk space. It also still takes part in elections,
    /// because it may be the only node with all acknowledged entries.
    pub(super) async fn watch(mut self, replicas: Arc<[Replica]>, peers: Peers, stop: CancellationToken) {
        tokio::select! {
            () = self.step_down_and_up(&replicas, &peers) => {}
            () = stop.cancelled() => {}
        }
    }

    /// Runs until the log is closed.
    async fn step_down_and_up(&mut self, replicas: &[Replica], peers: &Peers) {
        while let Some(why) = self.is_short().await {
            error!(
                "no disk space for the next log segment: {why}; free space on this disk: until then this \
                 node transfers leadership where possible, and it will exit when the current segment is full"
            );
            self.told.send_replace(Some(why));
            tokio::select! {
                () = step_down(replicas, peers) => {}
                () = has_lasting_room(&mut self.log) => {}
            }
            self.told.send_replace(None);
            info!("disk space for the log is available again; this node accepts leadership again");
        }
    }

    /// Waits until a shortage outlasts the debounce and returns its cause, or `None` if the log closes.
    async fn is_short(&mut self) -> Option<Arc<str>> {
        loop {
            let why = self.log.wait_for(Option::is_some).await.ok()?.clone();
            let passed = tokio::time::timeout(COUNTS_AFTER, self.log.wait_for(Option::is_none)).await;
            if passed.is_err() {
                return why;
            }
        }
    }
}

async fn has_lasting_room(log: &mut Shortage) {
    // If the log is closed, return and let `wait_for_shortage` detect it.
    while log.wait_for(Option::is_none).await.is_ok() {
        if tokio::time::timeout(LEADS_AFTER, log.wait_for(Option::is_some)).await.is_err() {
            return;
        }
    }
}

async fn step_down(replicas: &[Replica], peers: &Peers) {
    let mut looks = tokio::time::interval(LOOK_EVERY);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        looks.tick().await;
        let deadline = Instant::now() + TOLD_WITHIN;
        let asked = peers.connected().into_iter();
        let asked = asked.map(|node| async move { has_room(peers, node, deadline).await.then_some(node) });
        let fit: BTreeSet<NodeId> = join_all(asked).await.into_iter().flatten().collect();
        leadership::offer(replicas, &fit).await;
    }
}

/// Asks `node` whether it can accept leadership. A release that predates this call always can.
async fn has_room(peers: &Peers, node: NodeId, deadline: Instant) -> bool {
    match peers.call(node, 0, call::ROOM, Vec::new().into(), deadline).await {
        Ok(answer) => codec::decode(&answer).unwrap_or(false),
        Err(error) => matches!(error, Error::Refused { refusal: Refusal::UnknownKind, .. }),
    }
}

/// Returns whether `node` can accept a leadership transfer.
pub(super) async fn is_fit(peers: &Peers, node: NodeId) -> bool {
    has_room(peers, node, Instant::now() + TOLD_WITHIN).await
}
