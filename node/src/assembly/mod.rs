//! A running node: its subsystems and its shutdown.

#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod peer_request_handler;
mod remote_read_handler;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests may panic")]
mod sample_messages;
pub(crate) mod start;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests may panic")]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use engine::ShardId;
use raft::data_dir::DataDir;
use raft::log::{self, Log};
use raft::peer::{self, PeerPool, PeerRegistry, PeerServer};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::backup::Backups;
use crate::base::config::Config;
use crate::base::randomness_beacon::{BeaconFetchStats, RandomnessBeacon};
use crate::cluster::failover::leadership;
use crate::cluster::healing::messages::DataLoss;
use crate::cluster::health::Health;
use crate::cluster::membership::coordinator::MembershipCoordinator;
use crate::cluster::memory_shortage::MemoryRoom;
use crate::cluster::payment_announcements::PaymentAnnouncements;
use crate::cluster::reservation_attempt_counts::AttemptCountsReader;
use crate::cluster::view::ClusterView;
use crate::jobs::delivery::Delivery;
use crate::jobs::file_repair::FileRepair;
use crate::jobs::lanes::LaneClient;
use crate::reads::events::EventReader;
use crate::reads::orders::Orders;
use crate::reads::readiness::Readiness;
use crate::reads::remote::RemoteReadState;
use crate::reads::remote_cache::RemoteShardCache;
use crate::replica::lane_requests::LanesHandle;
use crate::replica::payment_tasks::PaymentTaskQueue;
use crate::replica::product_cache::ProductCache;
use crate::replica::replicas::{ReplicaSlot, Replicas};
use crate::route::ShardRouter;
use crate::storage::order_archive::Archive;

/// Interval between checks for connected peers during the shutdown leadership transfer.
const PEER_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Why a node must stop.
#[derive(Clone, Debug)]
pub struct Eviction {
    pub reason: String,
    /// `Some` if only the data directory is excluded, so that the node can [apply] to rejoin.
    ///
    /// [apply]: crate::cluster::healing::applicant::apply
    pub loss: Option<DataLoss>,
    /// Whether the node was removed or replaced, which no restart changes.
    pub is_retired: bool,
    /// Whether the node was about to found a cluster, and its [`FoundingCheck`](crate::FoundingCheck) objected.
    pub is_cluster_lost: bool,
}

/// The handles of a running node's subsystems.
pub struct Node {
    pub config: Arc<Config>,
    pub peers: PeerPool,
    pub archive: Archive,
    pub replicas: Replicas,
    pub product_cache: Arc<ProductCache>,
    pub payment_tasks: Arc<PaymentTaskQueue>,
    pub stock_lanes: LanesHandle,
    pub router: ShardRouter,
    pub cluster_view: ClusterView,
    pub membership: MembershipCoordinator,
    pub health: Health,
    pub file_repair: FileRepair,
    pub memory_room: MemoryRoom,
    pub attempt_counts: AttemptCountsReader,
    pub payment_announcements: PaymentAnnouncements,
    pub remote_cache: RemoteShardCache,
    pub remote_reads: RemoteReadState,
    pub events: EventReader,
    /// Hold it weakly if it may outlive the node, because [`Node::stop`] waits until every router is dropped.
    pub orders: Arc<Orders>,
    pub readiness: Readiness,
    pub lane_client: LaneClient,
    pub delivery: Delivery,
    pub randomness_beacon: RandomnessBeacon,
    pub beacon_fetch_stats: Arc<BeaconFetchStats>,
    pub backups: Backups,
    /// The tokens that later backups have revoked, which the log of a restored shard may not have yet.
    pub repeated_revocations: Vec<engine::operator::CredentialHash>,
    pub(crate) peer_registry: PeerRegistry,
    pub(crate) peer_server: PeerServer,
    pub(crate) raft_log: Log,
    /// The task that opens and deletes replicas.
    pub(crate) replica_lifecycle_task: JoinHandle<()>,
    /// Cancelled at the start of shutdown, so that no replica opens afterwards.
    pub(crate) replica_lifecycle_stop: CancellationToken,
    pub(crate) background_tasks: TaskTracker,
    pub(crate) stop_token: CancellationToken,
    /// Cancelled at the start of shutdown. Disables leader balancing and incoming leadership transfers.
    pub(crate) draining_token: CancellationToken,
    // Holds the lock on the data directory for the lifetime of the node.
    pub(crate) data_dir: DataDir,
}

impl Node {
    /// Returns an id that is the same on every node, and differs for each bootstrap and each restore.
    pub fn history_id(&self) -> Option<String> {
        let name = self.product_cache.with_restore_id(ShardId(0), &self.config.cluster_name)?;
        let key = self.product_cache.derive_key(ShardId(0), &format!("history of {name}"))?;
        Some(format!("{:016x}", u64::from_be_bytes(*key.first_chunk()?)))
    }

    pub fn log_stats(&self) -> log::Stats {
        self.raft_log.stats()
    }

    /// Waits until the cluster excludes this node or its data directory. The node must then stop.
    pub async fn wait_for_eviction(&self) -> Eviction {
        let peer::Eviction { reason, cause } = self.peer_registry.wait_for_eviction().await;

        let loss = if self.has_never_had_data() { DataLoss::Empty } else { DataLoss::Rejected };
        let loss = (cause == peer::EvictionCause::RejectedDirectory).then_some(loss);
        Eviction {
            reason,
            loss,
            is_retired: cause == peer::EvictionCause::RetiredId,
            is_cluster_lost: cause == peer::EvictionCause::LostCluster,
        }
    }

    /// Returns whether no shard has ever counted on this node's data directory.
    pub fn has_never_had_data(&self) -> bool {
        self.replicas.slots().iter().all(ReplicaSlot::has_never_had_data)
    }

    /// Returns whether this node and its connected peers form a quorum of at least one shard. If not, the
    /// node cannot serve any shard.
    pub fn can_reach_quorum(&self) -> bool {
        let reachable = self.peers.connected_nodes().into_iter().chain([self.config.node]).collect();
        self.replicas.slots().iter().any(|slot| slot.membership.get().is_quorum(&reachable))
    }

    /// Transfers leadership of all shards to other nodes, as the first step of a graceful shutdown. Returns
    /// early if no peer is connected, as when the whole cluster stops at once.
    pub async fn transfer_leadership(&self) {
        self.draining_token.cancel();
        self.replica_lifecycle_stop.cancel();
        tokio::select! {
            () = leadership::transfer_all_leaderships(&self.replicas, &self.peers, &self.health) => {}
            () = self.wait_until_isolated() => tracing::info!("skipping leadership transfer: no peer is connected"),
        }
        leadership::announce_stop(&self.peers, &self.health).await;
    }

    async fn wait_until_isolated(&self) {
        let mut ticks = tokio::time::interval(PEER_CHECK_INTERVAL);
        while !self.peers.connected_nodes().is_empty() {
            ticks.tick().await;
        }
    }

    /// Stops all components in order and waits for them. All acknowledged writes are on disk.
    pub async fn stop(self) {
        self.stop_token.cancel();
        self.peer_server.shutdown().await;
        // The join error can be ignored. A panic in the task aborts the process, so an error only means that
        // the task's runtime has shut down.
        let _finished = self.replica_lifecycle_task.await;
        for replica in self.replicas.open_replicas() {
            replica.stop().await;
        }
        self.peers.shutdown().await;
        // Each of these holds a router, whose tasks end when the last one is dropped.
        drop((self.router, self.membership, self.orders, self.lane_client, self.delivery, self.backups));
        self.background_tasks.close();
        self.background_tasks.wait().await;
        self.raft_log.close().await;
    }
}
