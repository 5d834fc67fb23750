//! Reads and changes the lanes of a product through the leaders of their shards. Lane 0 is the source of the
//! sale terms (price, limits and so on).

use std::sync::Arc;
use std::time::Duration;

use engine::lane::{LaneTransfer, LaneUsage, LaneView, SharedProductState, SyncLane};
use engine::lanes::lane_shard;
use engine::{Command, CommandResult, ProductId, Query, Refusal, ShardResponse, SubmitError};
use futures_util::future::join_all;
use tokio::sync::RwLock;
use tokio::time::{Instant, timeout_at};
use tracing::debug;

use crate::replica::lane_requests::LanesHandle;
use crate::replica::shard::request::ShardOp;
use crate::route::ShardRouter;

/// Timeout for one read or command while stock is rebalanced between lanes. A lane whose shard has no leader
/// delays the other lanes by this long.
pub(super) const LANE_REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub struct LaneClient {
    router: ShardRouter,
    /// Each command holds the read lock, so a backup can pause the commands by taking the write lock.
    backup_pause_lock: Arc<RwLock<()>>,
}

impl LaneClient {
    pub(crate) fn new(router: &ShardRouter, lanes: &LanesHandle) -> LaneClient {
        LaneClient {
            router: router.for_lane_refills(),
            backup_pause_lock: Arc::clone(&lanes.backup_pause_lock),
        }
    }

    /// Reads one lane linearizably. Returns `None` if it does not exist.
    async fn read_lane(
        &self,
        product: &ProductId,
        lane: u16,
        deadline: Instant,
    ) -> Result<Option<LaneView>, SubmitError> {
        match self.request(product, lane, ShardOp::Query(Query::Lane(product.clone())), deadline).await? {
            Some(ShardResponse::Lane(view)) => Ok(Some(*view)),
            Some(_) => Err(SubmitError::Unavailable),
            None => Ok(None),
        }
    }

    /// Reads all lanes concurrently, and returns the results in lane order.
    pub(super) async fn read_all_lanes(
        &self,
        product: &ProductId,
        lane_count: u16,
        deadline: Instant,
    ) -> Vec<Result<Option<LaneView>, SubmitError>> {
        join_all((0..lane_count).map(|lane| self.read_lane(product, lane, deadline))).await
    }

    /// Creates the product's missing lanes, and copies to all of them every edit that was acknowledged before
    /// the call. Does nothing if the product is unknown or has no lanes.
    ///
    /// # Errors
    /// Fails if a lane is not confirmed to be up to date by `deadline`. The coordinator updates that lane
    /// later.
    pub async fn sync_terms(&self, product: &ProductId, deadline: Instant) -> Result<(), SubmitError> {
        let query = ShardOp::Query(Query::LaneTerms(product.clone()));
        let Some(ShardResponse::LaneTerms(source)) = self.request(product, 0, query, deadline).await? else {
            return Ok(());
        };
        let lane_syncs = (1..source.terms.lane_count).map(|lane| self.sync_lane(&source, lane, deadline));
        join_all(lane_syncs).await.into_iter().collect()
    }

    async fn sync_lane(
        &self,
        source: &SharedProductState,
        lane: u16,
        deadline: Instant,
    ) -> Result<(), SubmitError> {
        // Read first and skip the command if the lane is up to date. Many callers may sync at once, and a
        // read, unlike a command, adds no Raft log entry.
        let view = self.read_lane(&source.product, lane, deadline).await?;
        if view.is_some_and(|view| view.sync_version >= source.sync_version) {
            return Ok(());
        }
        let command = Command::SyncLane(Box::new(SyncLane { lane, shared_state: source.clone() }));
        self.submit(&source.product, lane, command, deadline).await
    }

    /// Performs all steps of a transfer of units between lanes. If this fails halfway, the lanes still record
    /// the transfer, so [`Self::finish_transfer`] can complete it later.
    pub(super) async fn run_transfer(&self, transfer: &LaneTransfer) -> Result<(), SubmitError> {
        self.submit_with_timeout(&transfer.product, transfer.from, Command::SendUnits(transfer.clone()))
            .await?;
        self.finish_transfer(transfer).await
    }

    /// Completes a transfer whose source lane is known to have sent the units.
    pub(super) async fn finish_transfer(&self, transfer: &LaneTransfer) -> Result<(), SubmitError> {
        self.submit_with_timeout(&transfer.product, transfer.to, Command::ReceiveUnits(transfer.clone()))
            .await?;
        self.submit_with_timeout(&transfer.product, transfer.from, Command::SettleUnits(transfer.clone()))
            .await
    }

    /// Records the other lanes' held and sold units in lane 0, so that the events that lane 0 emits show the
    /// stock of the whole product.
    pub(super) async fn report_held_and_sold_units(
        &self,
        product: &ProductId,
        usage: Vec<LaneUsage>,
    ) -> Result<(), SubmitError> {
        self.submit_with_timeout(product, 0, Command::ReportLanes(product.clone(), usage)).await
    }

    async fn submit_with_timeout(
        &self,
        product: &ProductId,
        lane: u16,
        command: Command,
    ) -> Result<(), SubmitError> {
        self.submit(product, lane, command, Instant::now() + LANE_REQUEST_TIMEOUT).await
    }

    async fn submit(
        &self,
        product: &ProductId,
        lane: u16,
        command: Command,
        deadline: Instant,
    ) -> Result<(), SubmitError> {
        let _backup_pause_guard = timeout_at(deadline, self.backup_pause_lock.read())
            .await
            .map_err(|_| SubmitError::Unavailable)?;
        let response = self.request(product, lane, ShardOp::Command(command, None), deadline).await?;
        response.map(drop).ok_or(SubmitError::Unavailable)
    }

    /// Sends `op` to the lane's shard. Returns `None` if the lane does not exist.
    ///
    /// Any other refusal becomes a retryable error, because its cause is temporary. Either the lane has sold
    /// the units that it was asked to send, or a concurrent rebalancing changed the lane first, or the
    /// shard's state machine version does not support lanes yet.
    async fn request(
        &self,
        product: &ProductId,
        lane: u16,
        op: ShardOp,
        deadline: Instant,
    ) -> Result<Option<ShardResponse>, SubmitError> {
        match self.router.request(lane_shard(product, lane, self.router.shard_count), op, deadline).await? {
            CommandResult::Done { response, .. } => Ok(Some(response)),
            CommandResult::Refused(Refusal::NotFound) => Ok(None),
            CommandResult::Refused(refusal) => {
                debug!(%product, lane, ?refusal, "a lane refused its coordinator's request");
                Err(SubmitError::Unavailable)
            }
        }
    }
}
