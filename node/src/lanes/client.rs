//! Reads and changes the lanes of a product through the leaders of their shards. A lane is one shard's share
//! of the product's stock. Lane 0 is the source of the sale terms (price, limits and so on).

use std::sync::Arc;
use std::time::Duration;

use engine::lane::{LaneTerms, LaneUsage, LaneView, SyncLane, Transfer};
use engine::lanes::lane_shard;
use engine::{Command, CommandResult, ProductId, Query, Refusal, ShardResponse, SubmitError};
use futures_util::future::join_all;
use tokio::sync::RwLock;
use tokio::time::{Instant, timeout_at};
use tracing::debug;

use crate::Node;
use crate::route::Router;
use crate::shard::request::ShardOp;

/// Timeout for one read or command of a coordinator. A lane whose shard has no leader delays the other lanes
/// by this long.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(super) struct LaneClient {
    router: Router,
    shard_count: u16,
    /// Lets a backup pause the commands; see [`super::Lanes::gate`].
    gate: Arc<RwLock<()>>,
}

impl LaneClient {
    pub(super) fn new(node: &Node) -> LaneClient {
        let gate = Arc::clone(&node.lanes.gate);
        LaneClient { router: node.router().for_lane_control(), shard_count: node.config().shards, gate }
    }

    /// Reads one lane linearizably. Returns `None` if it does not exist.
    async fn read(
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
    pub(super) async fn read_all(
        &self,
        product: &ProductId,
        lane_count: u16,
        deadline: Instant,
    ) -> Vec<Result<Option<LaneView>, SubmitError>> {
        join_all((0..lane_count).map(|lane| self.read(product, lane, deadline))).await
    }

    /// Copies lane 0's sale terms to each lane that is missing or has outdated terms.
    pub(super) async fn sync(&self, product: &ProductId, deadline: Instant) -> Result<(), SubmitError> {
        let query = ShardOp::Query(Query::LaneTerms(product.clone()));
        let Some(ShardResponse::LaneTerms(source)) = self.request(product, 0, query, deadline).await? else {
            return Ok(());
        };
        let syncs = (1..source.terms.lanes).map(|lane| self.sync_lane(&source, lane, deadline));
        join_all(syncs).await.into_iter().collect()
    }

    async fn sync_lane(&self, source: &LaneTerms, lane: u16, deadline: Instant) -> Result<(), SubmitError> {
        // Many callers may sync at once, and a read costs no log entry.
        let view = self.read(&source.product, lane, deadline).await?;
        if view.is_some_and(|view| view.terms_version >= source.version) {
            return Ok(());
        }
        let command = Command::SyncLane(Box::new(SyncLane { lane, source: source.clone() }));
        self.submit(&source.product, lane, command, deadline).await
    }

    /// Performs all steps of a transfer of units between lanes. If it stops halfway, a later read of the
    /// lanes finds the unfinished transfer.
    pub(super) async fn start_transfer(&self, transfer: &Transfer) -> Result<(), SubmitError> {
        self.step(&transfer.product, transfer.from, Command::SendUnits(transfer.clone())).await?;
        self.finish_transfer(transfer).await
    }

    /// Completes a transfer whose source lane is known to have sent the units.
    pub(super) async fn finish_transfer(&self, transfer: &Transfer) -> Result<(), SubmitError> {
        self.step(&transfer.product, transfer.to, Command::ReceiveUnits(transfer.clone())).await?;
        self.step(&transfer.product, transfer.from, Command::SettleUnits(transfer.clone())).await
    }

    /// Records the other lanes' held and sold units in lane 0, which shows them in the product's events.
    pub(super) async fn report(&self, product: &ProductId, usage: Vec<LaneUsage>) -> Result<(), SubmitError> {
        self.step(product, 0, Command::ReportLanes(product.clone(), usage)).await
    }

    async fn step(&self, product: &ProductId, lane: u16, command: Command) -> Result<(), SubmitError> {
        self.submit(product, lane, command, Instant::now() + STEP_TIMEOUT).await
    }

    async fn submit(
        &self,
        product: &ProductId,
        lane: u16,
        command: Command,
        deadline: Instant,
    ) -> Result<(), SubmitError> {
        let _gate = timeout_at(deadline, self.gate.read()).await.map_err(|_| SubmitError::Unavailable)?;
        let response = self.request(product, lane, ShardOp::Command(command, None), deadline).await?;
        response.map(drop).ok_or(SubmitError::Unavailable)
    }

    /// Sends `op` to the lane's shard. Returns `None` if the lane does not exist. Any other refusal becomes a
    /// retryable error, because its cause is temporary: the lane has sold the units that it was to send,
    /// another coordinator was faster, or the shard has not activated lanes yet.
    async fn request(
        &self,
        product: &ProductId,
        lane: u16,
        op: ShardOp,
        deadline: Instant,
    ) -> Result<Option<ShardResponse>, SubmitError> {
        match self.router.request(lane_shard(product, lane, self.shard_count), op, deadline).await? {
            CommandResult::Done { response, .. } => Ok(Some(response)),
            CommandResult::Refused(Refusal::NotFound) => Ok(None),
            CommandResult::Refused(refusal) => {
                debug!(%product, lane, ?refusal, "a lane refused its coordinator's request");
                Err(SubmitError::Unavailable)
            }
        }
    }
}
