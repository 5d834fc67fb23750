//! A product's stock can be split into lanes, each on its own shard. This module presents the lanes as one
//! product. Lane 0 is on the shard that the product id hashes to, and receives every edit first.

use std::time::{Duration, Instant};

use axum::http::HeaderMap;
use engine::command::StockChange;
use engine::lane::LaneUsage;
use engine::lanes::{home_lane, lane_shard, merge_lane_views};
use engine::view::ProductView;
use engine::{
    BuyerId, Command, GroupId, KeyForCommand, ProductId, Query, Refusal, ScopedIdempotencyKey, ShardId,
    ShardResponse, Stock,
};
use futures_util::future::try_join_all;

use super::context::{CommandOutput, HandlerContext, with_deadline};
use super::responses;
use crate::backend_api::SubmitError;
use crate::http::problem::{ErrorCode, Problem};

/// How long after its arrival the gateway may retry a stock reduction. A reduction first moves the units to
/// lane 0, and needs a retry if buyers take them before they are removed.
///
/// The window is short so that it ends before a client would send its own retry. Otherwise the gateway's
/// retry could succeed after the client's retry was refused. The leader cannot prevent that: it rejects only
/// requests that arrived before the refusal, and each gateway retry claims a new arrival time.
const REDUCTION_RETRY_WINDOW: Duration = Duration::from_millis(100);
/// Pause before a stock reduction is retried. The leader rejects a retry unless it arrives clearly after the
/// previous try was refused. The leader compares these times in whole milliseconds.
const REDUCTION_RETRY_PAUSE: Duration = Duration::from_millis(25);
/// Maximum number of products whose lanes are updated concurrently after a change to a product group.
const CONCURRENT_SYNCS_MAX: usize = 16;

impl HandlerContext {
    /// Returns the shard for a buyer's reservation request: the shard of the one lane that this buyer always
    /// uses (the home lane). `buyer` is `None` if authentication failed.
    pub(crate) fn shard_for_reservation(&self, product: &ProductId, buyer: Option<&BuyerId>) -> ShardId {
        let shard_client = &*self.backend.shard_client;
        match (shard_client.lane_count(product), buyer) {
            (lane_count @ 2.., Some(buyer)) => {
                lane_shard(product, home_lane(product, buyer, lane_count), shard_client.shard_count())
            }
            _ => self.shard_of(product),
        }
    }

    pub(crate) fn check_lane_count(&self, lane_count: u16) -> Result<(), Problem> {
        let shard_count = self.backend.shard_client.shard_count();
        if lane_count <= shard_count {
            return Ok(());
        }
        Err(Problem::invalid_request(format!(
            "`lanes` must be at most {shard_count}, the cluster's number of shards, because each lane needs its own; use \
             fewer lanes, or a cluster with more shards"
        )))
    }

    /// Reads one lane from its shard's leader. Only lane 0 is sure to have the product's latest edit. Returns
    /// `None` if the lane does not exist.
    pub(crate) async fn read_lane(
        &self,
        id: &ProductId,
        lane: u16,
        deadline: Instant,
    ) -> Result<Option<Box<ProductView>>, Problem> {
        let shard = lane_shard(id, lane, self.backend.shard_client.shard_count());
        match self.query(shard, Query::Product(id.clone()), deadline).await {
            Err(problem) if problem.code() == ErrorCode::NotFound => Ok(None),
            response => responses::expect_product(response?).map(|(view, _)| Some(view)),
        }
    }

    /// Reads and merges all lanes of a product. The result reflects every change that was acknowledged before
    /// the call.
    pub(crate) async fn read_product(
        &self,
        id: &ProductId,
        deadline: Instant,
    ) -> Result<ProductView, Problem> {
        let first_lane = self.read_lane(id, 0, deadline).await?.ok_or_else(Problem::not_found)?;
        let other_lanes = self.read_other_lanes(id, first_lane.terms.lane_count, deadline).await?;
        merge_lane_views(other_lanes.iter().chain([&*first_lane])).ok_or_else(Problem::internal)
    }

    async fn read_other_lanes(
        &self,
        id: &ProductId,
        lane_count: u16,
        deadline: Instant,
    ) -> Result<Vec<ProductView>, Problem> {
        let views = try_join_all((1..lane_count).map(|lane| self.read_lane(id, lane, deadline))).await?;
        Ok(views.into_iter().flatten().map(|view| *view).collect())
    }

    /// Records the other lanes' current stock counts in lane 0, so that lane 0's next results and events show
    /// the whole product's stock. Returns the views of the other lanes.
    async fn report_lane_usage(
        &self,
        id: &ProductId,
        lane_count: u16,
        deadline: Instant,
    ) -> Result<Vec<ProductView>, Problem> {
        let other_lanes = self.read_other_lanes(id, lane_count, deadline).await?;
        let reports = other_lanes.iter().map(|view| LaneUsage::new(view.lane_index(), view.stock)).collect();
        let result =
            self.submit(self.shard_of(id), Command::ReportLanes(id.clone(), reports), None, deadline).await;
        result.map(|_| other_lanes).map_err(|_| SubmitError::Unavailable.into())
    }

    /// Submits a command that edits a product, and waits until all its lanes have the edit.
    pub(crate) async fn submit_product_edit(
        &self,
        id: &ProductId,
        command: Command,
        scoped_key: Option<ScopedIdempotencyKey>,
        deadline: Instant,
    ) -> Result<CommandOutput, Problem> {
        let lane_count = self.backend.shard_client.lane_count(id);
        if lane_count > 1 {
            // Errors are ignored, because an unreachable lane must not prevent an operator from pausing the
            // product. The result then has that lane's last known counts.
            let now = Instant::now();
            _ = self
                .report_lane_usage(id, lane_count, now + deadline.saturating_duration_since(now) / 4)
                .await;
        }
        let output = self.submit(self.shard_of(id), command, scoped_key, deadline).await?;
        if matches!(&output.response, ShardResponse::Product(product, _) if product.terms.lane_count > 1) {
            self.sync_lanes(id, deadline).await?;
        }
        Ok(output)
    }

    async fn sync_lanes(&self, id: &ProductId, deadline: Instant) -> Result<(), Problem> {
        let result = with_deadline(deadline, self.backend.shard_client.sync_lanes(id, deadline)).await;
        result.and_then(Result::ok).ok_or_else(lanes_behind_problem)
    }

    /// Runs `query` on each shard that has a lane of the group, starting with that of lane 0.
    pub(crate) async fn query_group_lanes(
        &self,
        group: &GroupId,
        query: Query,
        deadline: Instant,
    ) -> Result<Vec<ShardResponse>, Problem> {
        let id = ProductId::from(group);
        let shard_count = self.backend.shard_client.shard_count();
        self.catch_up_shards(vec![self.shard_of(&id)], deadline).await?;
        let products = self.cached_products_of(group);
        let lane_count = products.iter().map(|product| product.terms.lane_count).max().unwrap_or(1);
        let id = &id;
        let query = &query;
        let reads = (0..lane_count.min(shard_count)).map(|lane| async move {
            match self.query(lane_shard(id, lane, shard_count), query.clone(), deadline).await {
                // A new lane may not exist yet.
                Err(problem) if lane > 0 && problem.code() == ErrorCode::NotFound => Ok(None),
                result => result.map(Some),
            }
        });
        Ok(try_join_all(reads).await?.into_iter().flatten().collect())
    }

    /// Waits until the last change to a product group has reached every lane of the group's products.
    pub(crate) async fn sync_group_lanes(
        &self,
        headers: &HeaderMap,
        group: &GroupId,
        deadline: Instant,
    ) -> Result<(), Problem> {
        // Update this node's product cache first, because it may lack the group's newest products.
        self.catch_up_product_group(headers, Some(ProductId::from(group)), deadline)
            .await
            .map_err(|_| lanes_behind_problem())?;
        let mut products = self.cached_products_of(group);
        products.retain(|product| product.terms.lane_count > 1);
        for products in products.chunks(CONCURRENT_SYNCS_MAX) {
            let syncs: Vec<_> =
                products.iter().map(|product| self.sync_lanes(&product.id, deadline)).collect();
            try_join_all(syncs).await?;
        }
        Ok(())
    }

    /// Submits `command`, which applies `change` to the stock. Units to remove are first moved to lane 0.
    pub(crate) async fn submit_stock_adjustment(
        &self,
        id: &ProductId,
        change: StockChange,
        (command, scoped_key): (Command, KeyForCommand),
        deadline: Instant,
    ) -> Result<CommandOutput, Problem> {
        let shard_client = &*self.backend.shard_client;
        let shard = self.shard_of(id);
        let lane_count = match shard_client.cached_product(id) {
            Some(product) => product.terms.lane_count,
            None => self.read_lane(id, 0, deadline).await?.map_or(1, |first| first.terms.lane_count),
        };
        let mut date_us = crate::http::server::request_date_us();
        if lane_count == 1 {
            return self.submit_dated(shard, (command, scoped_key), date_us, deadline).await;
        }

        let arrived_at = self.arrival_time(deadline);
        let mut claimed_arrival = arrived_at;
        loop {
            let other_lanes = self.report_lane_usage(id, lane_count, deadline).await?;
            let first_lane = self.read_lane(id, 0, deadline).await?;
            let stock = merge_lane_views(other_lanes.iter().chain(first_lane.as_deref()))
                .ok_or_else(Problem::internal)?
                .stock;
            let mut command = command.clone();
            let units_to_remove = match fit_to_lanes(&mut command, &stock).unwrap_or(change) {
                StockChange::Delta(delta) => delta.min(0).unsigned_abs(),
                StockChange::Total(total) => stock.total.saturating_sub(total),
                StockChange::OnHand(units) => (stock.available + stock.held).saturating_sub(units),
            };
            let has_enough_units = units_to_remove <= stock.available;
            if claimed_arrival > arrived_at + REDUCTION_RETRY_WINDOW {
                let refusal = Refusal::StockCommitted { held: stock.held, sold: stock.sold };
                return Err(if has_enough_units { reduction_contended_problem() } else { refusal.into() });
            }

            if has_enough_units && units_to_remove > 0 {
                // Lane 0 also gets its share of the remaining units, because its buyers keep reserving in the
                // meantime.
                let units = units_to_remove + (stock.available - units_to_remove) / u64::from(lane_count);
                let gathered = with_deadline(deadline, shard_client.gather_units(id, units, deadline)).await;
                gathered.and_then(Result::ok).ok_or(SubmitError::Unavailable)?;
            }

            match self.submit_dated(shard, (command, scoped_key.clone()), date_us, deadline).await {
                Err(problem) if has_enough_units && problem.code() == ErrorCode::StockCommitted => {}
                // After this node's process was suspended, the node treats requests as if they had arrived
                // when the suspension began. A retry can then seem older than the previous try's refusal, so
                // the leader rejects the retry. Try again in that case.
                Err(problem) if claimed_arrival > arrived_at && problem.code() == ErrorCode::Unavailable => {}
                result => return result,
            }

            tokio::time::sleep(REDUCTION_RETRY_PAUSE).await;
            claimed_arrival = Instant::now();
            date_us = platform::micros_since_boot();
        }
    }
}

/// Applies the options of a count to the `stock` of all lanes, because lane 0 ignores them. Lanes cannot record a
/// shortfall, so such a count removes only the free units. Returns the command's new change, if it has one.
fn fit_to_lanes(command: &mut Command, stock: &Stock) -> Option<StockChange> {
    let Command::ChangeStock(count) = command else { return None };
    let total = count.counted_total(stock.sold)?;
    let options = std::mem::take(&mut count.extension);

    let total_min = if options.allows_shortfall { stock.held + stock.sold } else { 0 };
    count.change = StockChange::Total(total.max(total_min));
    if options.deducts_sales {
        count.expected_sold = None;
    }
    Some(count.change)
}

fn reduction_contended_problem() -> Problem {
    Problem::from(SubmitError::Unavailable).with_detail(
        "buyers took the units while they were collected from the product's lanes; the request had no effect, so \
         retry, or pause the product first",
    )
}

fn lanes_behind_problem() -> Problem {
    Problem::from(SubmitError::OutcomeUnknown).with_detail(
        "the change is stored, but has not reached every lane yet; it will once their shards are available, and \
         repeating the request waits for that",
    )
}
