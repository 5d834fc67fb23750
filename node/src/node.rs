//! A running node: its accessors and its shutdown.

use std::sync::Arc;
use std::time::Duration;

use engine::{CommandResult, ShardId, SubmitError, UnixMillis};
use raft::data_dir::DataDir;
use raft::log::{self, Log};
use raft::members::Members;
use raft::peer::{PeerPool, PeerRegistry, PeerServer};
use raft::snapshot::SnapshotStore;
use raft::types::NodeId;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::Config;
use crate::access::{BeaconFetchStats, RandomnessBeacon};
use crate::cluster_view::ClusterView;
use crate::delivery::DeliveryProgressByConsumer;
use crate::failover::disk_problem_handover::DiskShortageReceiver;
use crate::failover::leadership;
use crate::lanes::LanesHandle;
use crate::membership::coordinator::MembershipCoordinator;
use crate::order_archive::Archive;
use crate::payment_tasks::PaymentTaskQueue;
use crate::product_cache::ProductCache;
use crate::remote_cache::RemoteShardCache;
use crate::remote_reads::RemoteReadState;
use crate::replicas::{ReplicaSlot, Replicas};
use crate::reservation_attempt_counts::AttemptCountsReader;
use crate::route::ShardRouter;
use crate::shard::clock::ClockReading;
use crate::shard::request::ShardOp;
use crate::shard::stats::ShardStats;

/// Interval between checks for connected peers during the shutdown leadership transfer.
const PEER_CHECK_INTERVAL: Duration = Duration::from_millis(20);

pub struct Node {
    pub(crate) config: Config,
    pub(crate) replicas: Replicas,
    /// The leader and members of every shard, as known to this node.
    pub(crate) cluster_view: ClusterView,
    pub(crate) router: ShardRouter,
    /// Records and carries out cluster changes: adding nodes, removing nodes and rebalancing.
    pub(crate) membership_coordinator: MembershipCoordinator,
    pub(crate) product_cache: Arc<ProductCache>,
    /// Cached reads of the shards that this node does not serve.
    pub(crate) remote_cache: RemoteShardCache,
    /// Requests units from other shards when a product's stock lane is short.
    pub(crate) stock_lanes: LanesHandle,
    pub(crate) payment_tasks: Arc<PaymentTaskQueue>,
    pub(crate) peer_pool: PeerPool,
    /// The recorded identities of this node and its peers, and the history of node replacements.
    pub(crate) peer_registry: PeerRegistry,
    pub(crate) peer_server: PeerServer,
    pub(crate) raft_log: Log,
    pub(crate) disk_shortage: DiskShortageReceiver,
    pub(crate) stale_reads_reason: tokio::sync::watch::Sender<Option<String>>,
    pub(crate) snapshot_store: SnapshotStore,
    pub(crate) order_archive: Archive,
    pub(crate) delivery_progress: DeliveryProgressByConsumer,
    /// Reads the HTTP layer's counters of reservation and purchase requests.
    pub(crate) attempt_counts_reader: AttemptCountsReader,
    /// The state of the reads that this node sends to, or serves for, other nodes.
    pub(crate) remote_reads: RemoteReadState,
    pub(crate) memory_room: crate::memory_shortage::MemoryRoom,
    /// The public randomness beacon whose signatures decide draws.
    pub(crate) randomness_beacon: RandomnessBeacon,
    pub(crate) beacon_fetch_stats: Arc<BeaconFetchStats>,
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
    /// Sends an operation to the leader of `shard`; see [`ShardRouter::request`].
    ///
    /// # Errors
    /// [`SubmitError`] indicates whether the operation may have taken effect.
    pub async fn request(
        &self,
        shard: ShardId,
        op: ShardOp,
        deadline: Instant,
    ) -> Result<CommandResult, SubmitError> {
        self.router.request(shard, op, deadline).await
    }

    /// Returns the router to the shard leaders.
    pub fn router(&self) -> &ShardRouter {
        &self.router
    }

    /// Returns whether this process has just resumed from a stall; see [`ShardRouter::was_recently_paused`].
    pub fn was_recently_paused(&self) -> bool {
        self.router.was_recently_paused()
    }

    /// Returns the local product cache, which may be stale.
    pub fn product_cache(&self) -> &ProductCache {
        &self.product_cache
    }

    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Returns the statistics of every shard, including those that this node does not hold.
    pub fn shard_stats(&self) -> impl Iterator<Item = (ShardId, &ShardStats)> {
        self.replicas.slots().iter().map(|slot| (slot.shard, &*slot.stats))
    }

    pub fn log_stats(&self) -> log::Stats {
        self.raft_log.stats()
    }

    /// Returns the reason why the next Raft log segment cannot be allocated, if any. While disk space is
    /// short, the node transfers leadership where possible. The node exits when the current segment is full.
    pub fn disk_shortage(&self) -> Option<Arc<str>> {
        self.disk_shortage.borrow().clone()
    }

    /// Returns the outgoing peer connections.
    pub fn peers(&self) -> &PeerPool {
        &self.peer_pool
    }

    /// Returns the last known leader of each shard.
    pub fn leaders(&self) -> impl Iterator<Item = (ShardId, Option<NodeId>)> {
        self.replicas.slots().iter().map(|slot| (slot.shard, *slot.leader.borrow()))
    }

    /// Returns the time of the clock that timestamps the shard's log entries, if this node leads the shard.
    /// Otherwise returns the wall clock time.
    pub fn log_clock_time(&self, shard: ShardId) -> UnixMillis {
        let reading = ClockReading::now();
        let leader_time = self.replicas.slot(shard).and_then(|slot| {
            slot.leader_info.borrow().as_ref().map(|leader_info| leader_info.clock.now(reading))
        });
        leader_time.unwrap_or(UnixMillis(reading.wall_ms))
    }

    /// Waits until a peer reports that this node was replaced or is registered with a different data
    /// directory, and returns the reason. The node's data is then invalid, so the process must exit.
    pub async fn wait_for_eviction(&self) -> String {
        self.peer_registry.wait_for_eviction().await
    }

    /// Returns whether this node and its connected peers form a quorum of at least one shard. If not, the
    /// node cannot serve any shard.
    pub fn can_reach_quorum(&self) -> bool {
        let reachable = self.peer_pool.connected_nodes().into_iter().chain([self.config.node]).collect();
        self.replicas.slots().iter().any(|slot| slot.membership.get().is_quorum(&reachable))
    }

    /// Returns the locally known membership of `shard`.
    pub fn members(&self, shard: ShardId) -> Members {
        self.replicas.slot(shard).map(|slot| slot.membership.get()).unwrap_or_default()
    }

    /// Returns whether this node belongs to the cluster.
    pub fn is_member(&self) -> bool {
        self.cluster_view.is_member()
    }

    /// Returns whether this node has a voting replica of `shard` that can serve reads.
    pub fn serves_shard(&self, shard: ShardId) -> bool {
        self.replicas.slot(shard).is_some_and(ReplicaSlot::is_serving)
    }

    /// Transfers leadership of all shards to other nodes, as the first step of a graceful shutdown. Returns
    /// early if no peer is connected, as when the whole cluster stops at once.
    pub async fn transfer_leadership(&self) {
        self.draining_token.cancel();
        self.replica_lifecycle_stop.cancel();
        tokio::select! {
            () = leadership::transfer_all_leaderships(&self.replicas, &self.peer_pool) => {}
            () = self.wait_until_isolated() => tracing::info!("skipping leadership transfer: no peer is connected"),
        }
    }

    async fn wait_until_isolated(&self) {
        let mut ticks = tokio::time::interval(PEER_CHECK_INTERVAL);
        while !self.peer_pool.connected_nodes().is_empty() {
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
        self.peer_pool.shutdown().await;
        drop(self.router);
        drop(self.membership_coordinator);
        self.background_tasks.close();
        self.background_tasks.wait().await;
        self.raft_log.close().await;
    }
}
