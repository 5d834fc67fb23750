//! The cluster-wide status of event delivery to consumers. Any node can report it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use engine::{ConsumerName, ShardId};
use futures_util::future::join_all;
use raft::peer::PeerPool;
use raft::types::NodeId;
use tokio::time::Instant;

use super::consumer::Consumer;
use super::progress::{DeliveryProgress, DeliveryStats, ShardDeliveryReport};
use crate::base::config::Config;
use crate::base::peer_call::{Call, call};
use crate::cluster::view::ClusterView;
use crate::reads::events::EventReader;
use crate::replica::replicas::Replicas;
use crate::route::ShardRouter;

/// Timeout for a call to a peer. It is short, so that a client that requests the delivery status gets a
/// response in time even if a peer hangs.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);

const NO_REPLICA_ERROR: &str = "no replica reported the cursor; run `flashsale cluster status`";

// Fetches the node's errors from delivering a shard's events.
call!(pub(crate) DeliveryStatusCall = 13: () => NodeDeliveryReport);

/// One node's response to [`DeliveryStatusCall`]: an entry for each consumer in its configuration.
pub(crate) type NodeDeliveryReport = BTreeMap<ConsumerName, ShardDeliveryReport>;

/// Reports and changes the delivery of events. Clones share the progress of this node's consumers.
#[derive(Clone)]
pub struct Delivery {
    pub(crate) config: Arc<Config>,
    pub(crate) replicas: Replicas,
    pub(crate) peers: PeerPool,
    pub(crate) cluster_view: ClusterView,
    pub(crate) router: ShardRouter,
    pub(crate) events: EventReader,
    pub(crate) progress: Arc<Mutex<BTreeMap<ConsumerName, Arc<DeliveryProgress>>>>,
}

impl Delivery {
    fn consumers(&self) -> MutexGuard<'_, BTreeMap<ConsumerName, Arc<DeliveryProgress>>> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn register(&self, consumer: &Consumer) -> Arc<DeliveryProgress> {
        let new_progress = || Arc::new(DeliveryProgress::new(consumer.clone(), self.config.shard_count));
        Arc::clone(self.consumers().entry(consumer.cursor_name()).or_insert_with(new_progress))
    }

    pub(crate) fn report(&self, shard: ShardId) -> NodeDeliveryReport {
        self.consumers().iter().map(|(name, progress)| (name.clone(), progress.report(shard))).collect()
    }

    /// Returns this node's counters and lag for each consumer.
    pub fn delivery_stats(&self) -> Vec<DeliveryStats> {
        self.consumers().values().map(|progress| progress.stats(&self.replicas)).collect()
    }

    /// Returns the status of each of `consumers` on `shard`, in the same order.
    pub async fn consumer_statuses(&self, shard: ShardId, consumers: &[Consumer]) -> Vec<ConsumerStatus> {
        let newest_sequence_fetch = self.router.newest_event_sequence(shard, Instant::now() + PEER_TIMEOUT);
        let (leader_sequence, reports, replica_state) = tokio::join!(
            newest_sequence_fetch,
            self.delivery_reports(shard),
            self.events.consumer_positions(shard)
        );
        let has_replica_state = replica_state.is_some();
        let (replica_sequence, positions) = replica_state.unwrap_or_default();
        let newest_sequence = leader_sequence.unwrap_or(replica_sequence);
        let leader = self.replicas.slot(shard).and_then(|slot| *slot.leader.borrow());

        let mut statuses = Vec::new();
        for consumer in consumers {
            let name = consumer.cursor_name();
            let cursor = positions.get(&name).map_or(newest_sequence, |position| position.cursor);
            let oldest_pending_event_time = if newest_sequence > cursor {
                self.events.next_event_time(shard, cursor).await
            } else {
                None
            };

            let (consecutive_failures, error) = leader_delivery_failures(&name, leader, &reports);
            let error = error.or_else(|| (!has_replica_state).then(|| NO_REPLICA_ERROR.to_owned()));
            let consumer_reports = reports.values().filter_map(|report| report.get(&name));
            statuses.push(ConsumerStatus {
                leader,
                cursor,
                lag_events: newest_sequence.saturating_sub(cursor),
                lag: Duration::from_millis(
                    oldest_pending_event_time.map_or(0, |at| self.replicas.log_clock_time(shard).since(at).0),
                ),
                missed_events: consumer_reports
                    .map(|report| report.missed_events)
                    .fold(0, u64::saturating_add),
                consecutive_failures,
                error,
            });
        }
        statuses
    }

    /// Collects the delivery reports of this node and of each member of the shard that responds.
    pub(super) async fn delivery_reports(&self, shard: ShardId) -> BTreeMap<NodeId, NodeDeliveryReport> {
        let deadline = Instant::now() + PEER_TIMEOUT;
        let fetch = |peer| async move {
            Some((peer, DeliveryStatusCall::send(&self.peers, peer, shard, &(), deadline).await.ok()?))
        };
        let members = self.cluster_view.members(shard);
        let mut peers = self.peers.connected_nodes();
        peers.retain(|&peer| members.contains(peer));
        let peer_reports = join_all(peers.into_iter().map(fetch)).await;
        let own_report = (self.config.node, self.report(shard));
        peer_reports.into_iter().flatten().chain([own_report]).collect()
    }
}

/// A consumer's status on one shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerStatus {
    pub leader: Option<NodeId>,
    /// The sequence number of the last event that the consumer acknowledged.
    pub cursor: u64,
    pub lag_events: u64,
    /// The age of the oldest retained event that is not acknowledged.
    pub lag: Duration,
    /// The number of events that were dropped before delivery, as counted by the reachable nodes since they
    /// started.
    pub missed_events: u64,
    /// The number of consecutive failed delivery attempts.
    pub consecutive_failures: u32,
    pub error: Option<String>,
}

/// Returns how many of the leader's deliveries to `consumer` have failed in a row, and the reason why events
/// are not being delivered, if any.
fn leader_delivery_failures(
    consumer: &ConsumerName,
    leader: Option<NodeId>,
    reports: &BTreeMap<NodeId, NodeDeliveryReport>,
) -> (u32, Option<String>) {
    let Some(leader) = leader else {
        return (0, Some("the shard has no leader; run `flashsale cluster status`".to_owned()));
    };
    let error = match reports.get(&leader).map(|report| report.get(consumer)) {
        Some(Some(report)) => return (report.consecutive_failures, report.last_error.clone()),
        Some(None) => format!(
            "the leader, node {leader}, does not have this webhook or sink; restart it with the same configuration"
        ),
        None => format!("the leader, node {leader}, reported no status; it may be down"),
    };
    (0, Some(error))
}
