//! Runs one coordinator for each product whose stock is split into lanes. The coordinator moves units between
//! the lanes, and runs on the node that leads lane 0's shard.
//!
//! The dispatcher wakes a coordinator when the product cache shows that a lane has changed. When a lane
//! requests more units, the dispatcher routes the request to the coordinator, on this node or another.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engine::lanes::needs_refill;
use engine::view::ProductView;
use engine::{ProductId, ShardId};
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use raft::peer::PeerPool;
use raft::types::NodeId;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::client::LaneClient;
use super::coordinator::{CoordinatorJob, LaneCoordinator, QUEUED_JOBS_MAX};
use crate::base::peer_call::Call;
use crate::replica::lane_requests::{LaneStats, PendingUnitsRequest, REQUEST_TIMEOUT, RequestLaneStockCall};
use crate::replica::product_cache::ProductCache;
use crate::replica::replicas::{ReplicaSlot, Replicas};

/// Interval between scans of the product cache. A scan does not wake the coordinator of an unchanged product.
const SCAN_INTERVAL: Duration = Duration::from_millis(100);
/// Minimum time between the [`CoordinatorJob::ReportHeldAndSold`] jobs of one product. Such a job checks the
/// lanes and reports their stock counts to lane 0. A lane that needs attention before then triggers only the
/// check.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum coordinators that one scan starts, so that a new leader does not read all its products at once.
const STARTS_PER_SCAN_MAX: usize = 64;

pub(crate) struct LaneDispatcher {
    shard_count: u16,
    replicas: Replicas,
    peers: PeerPool,
    product_cache: Arc<ProductCache>,
    lane_client: LaneClient,
    stats: Arc<LaneStats>,
    coordinators: BTreeMap<ProductId, CoordinatorHandle>,
    /// The futures of the running coordinators and of the requests that are being forwarded to other nodes.
    tasks: FuturesUnordered<BoxFuture<'static, ()>>,
}

/// The handle of a coordinator on this node. Dropping the handle stops the coordinator.
struct CoordinatorHandle {
    jobs: mpsc::Sender<CoordinatorJob>,
    /// The sum of the lanes' stock versions when the last [`CoordinatorJob::ReportHeldAndSold`] was sent.
    reported_stock_version: Option<u64>,
    next_report_at: Instant,
}

impl LaneDispatcher {
    pub(crate) fn new(
        shard_count: u16,
        replicas: Replicas,
        peers: PeerPool,
        product_cache: Arc<ProductCache>,
        lane_client: LaneClient,
        stats: Arc<LaneStats>,
    ) -> LaneDispatcher {
        LaneDispatcher {
            shard_count,
            replicas,
            peers,
            product_cache,
            lane_client,
            stats,
            coordinators: BTreeMap::new(),
            tasks: FuturesUnordered::new(),
        }
    }

    pub(crate) async fn run(mut self, mut requests: mpsc::Receiver<PendingUnitsRequest>) {
        let mut scan_ticks = interval(SCAN_INTERVAL);
        scan_ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                _ = scan_ticks.tick() => self.scan_product_cache(),
                Some(pending) = requests.recv() => self.dispatch_units_request(pending),
                Some(()) = self.tasks.next() => {}
            }
        }
    }

    /// Returns this node's handles for the shard that has the product's lane 0.
    fn first_lane_replica_slot(&self, product: &ProductId) -> Option<&ReplicaSlot> {
        self.replicas.slot(product.shard(self.shard_count))
    }

    fn leads_first_lane(&self, product: &ProductId) -> bool {
        self.first_lane_replica_slot(product).is_some_and(|slot| slot.leader_info.borrow().is_some())
    }

    /// Returns the product's coordinator, and starts it if necessary.
    fn get_or_start_coordinator(&mut self, product: &ProductId) -> &mut CoordinatorHandle {
        self.coordinators.entry(product.clone()).or_insert_with(|| {
            let (jobs, job_receiver) = mpsc::channel(QUEUED_JOBS_MAX);
            let lane_count = self.product_cache.lane_count(product);
            let client = self.lane_client.clone();
            let stats = Arc::clone(&self.stats);
            self.tasks.push(
                LaneCoordinator::new(product.clone(), lane_count, client, stats).run(job_receiver).boxed(),
            );
            CoordinatorHandle { jobs, reported_stock_version: None, next_report_at: Instant::now() }
        })
    }

    fn scan_product_cache(&mut self) {
        let now = Instant::now();
        let mut start_count = 0;
        for product in self.product_cache.multi_lane_products() {
            if !self.leads_first_lane(&product) {
                self.coordinators.remove(&product);
                continue;
            }
            if !self.coordinators.contains_key(&product) {
                if start_count == STARTS_PER_SCAN_MAX {
                    continue;
                }
                start_count += 1;
            }

            let lanes = self.product_cache.lane_views(&product);
            let stock_version = Some(lanes.iter().flatten().map(|lane| lane.stock.version).sum::<u64>());
            let handle = self.get_or_start_coordinator(&product);
            if handle.reported_stock_version == stock_version {
                continue;
            }

            // Send a job after any change, not only if a lane needs attention. The job reads all lanes, so it
            // also finds and finishes any stock transfer that an earlier leader started.
            if now >= handle.next_report_at && handle.jobs.try_send(CoordinatorJob::ReportHeldAndSold).is_ok()
            {
                handle.reported_stock_version = stock_version;
                handle.next_report_at = now + REPORT_INTERVAL;
            } else if needs_lane_check(&lanes) {
                // If the queue is full, the queued jobs make the coordinator check the lanes anyway.
                drop(handle.jobs.try_send(CoordinatorJob::CheckLanes));
            }
        }
    }

    fn dispatch_units_request(&mut self, pending: PendingUnitsRequest) {
        let product = pending.request.product.clone();
        if !self.leads_first_lane(&product) {
            if let Some(slot) = self.first_lane_replica_slot(&product).filter(|_| !pending.is_forwarded) {
                let shard = slot.shard;
                let leader = slot.leader.subscribe();
                self.tasks.push(forward_to_leader(self.peers.clone(), shard, leader, pending).boxed());
            }
            return;
        }
        // This node leads lane 0's shard, so the cached lane count is known for any product that exists.
        let lane_count = self.product_cache.lane_count(&product);
        if pending.request.demand.lane >= lane_count {
            return;
        }
        if lane_count == 1 {
            let _ignored = pending.reply_to.send(None);
        } else {
            // If the queue is full, the sender retries.
            drop(self.get_or_start_coordinator(&product).jobs.try_send(CoordinatorJob::Request(pending)));
        }
    }
}

/// Returns whether a lane is missing, has outdated sale terms, or is low on units.
fn needs_lane_check(lanes: &[Option<Arc<ProductView>>]) -> bool {
    let cached_lanes = || lanes.iter().flatten();
    let terms_versions = || cached_lanes().map(|lane| lane.lane.0.map(|share| share.sync_version));
    let average_available =
        cached_lanes().map(|lane| lane.stock.available).sum::<u64>() / lanes.len().max(1) as u64;
    cached_lanes().count() < lanes.len()
        || terms_versions().min() != terms_versions().max()
        || cached_lanes().any(|lane| needs_refill(lane.stock.available, average_available))
}

/// Passes a request to the leader of `shard`. Drops it if the call fails or the leader changes.
async fn forward_to_leader(
    peers: PeerPool,
    shard: ShardId,
    mut leader: watch::Receiver<Option<NodeId>>,
    PendingUnitsRequest { request, reply_to, .. }: PendingUnitsRequest,
) {
    let Some(node) = *leader.borrow() else { return };
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let call = RequestLaneStockCall::send(&peers, node, shard, &request, deadline);
    let leader_replaced =
        async { leader.wait_for(|leader| leader.is_some_and(|leader| leader != node)).await.is_ok() };
    let response = tokio::select! {
        biased;
        response = call => response.ok(),
        _ = leader_replaced => None,
    };
    if let Some(stock_bound) = response {
        // The sender may have stopped waiting.
        let _ignored = reply_to.send(stock_bound);
    }
}
