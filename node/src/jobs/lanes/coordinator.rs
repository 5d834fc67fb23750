//! Moves units of one product between its stock lanes.
//!
//! The coordinator works in rounds. Each round reads all lanes and performs the transfers that [`Rebalancer`]
//! plans. A lane that runs short sends the coordinator a request for units. The coordinator answers once that
//! lane has enough, or once the reads prove that the whole product has too few.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use engine::ProductId;
use engine::lane::{LaneTransfer, LaneUsage, LaneView};
use engine::lanes::{LaneDemand, RebalancePlan, Rebalancer, StockBound};
use futures_util::future::{join, join_all, join3};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};

use super::client::{LANE_REQUEST_TIMEOUT, LaneClient};
use crate::replica::lane_requests::{LaneStats, PendingUnitsRequest};

/// Minimum time between the starts of rounds. Under load, one round therefore serves the requests of all
/// lanes.
const ROUND_INTERVAL_MIN: Duration = Duration::from_millis(5);
/// Maximum pause before unfinished work is tried again, if no request arrives.
const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// An operator can remove stock only from lane 0, so units are gathered there first. This is how long lane 0
/// keeps them while it waits for the removal.
const GATHERED_UNITS_TTL: Duration = Duration::from_secs(1);
/// Maximum jobs in a coordinator's queue, and maximum requests in a round. A product has up to 64 lanes, and
/// each lane sends one request at a time.
pub(super) const QUEUED_JOBS_MAX: usize = 256;

pub(super) enum CoordinatorJob {
    Request(PendingUnitsRequest),
    /// Runs a round to create missing lanes, update outdated sale terms (such as the price), and refill lanes
    /// that are low on units.
    CheckLanes,
    /// Like `CheckLanes`, but also sends the other lanes' held and sold counts to lane 0, which reports the
    /// product's totals.
    ReportHeldAndSold,
}

/// Units that were gathered in lane 0 for a stock reduction.
struct GatheredUnits {
    demand: LaneDemand,
    expires_at: Instant,
    /// The product's total before the reduction.
    total_stock: u64,
}

pub(super) struct LaneCoordinator {
    product: ProductId,
    lane_count: u16,
    client: LaneClient,
    stats: Arc<LaneStats>,
    rebalancer: Rebalancer,
    /// The unanswered requests, in arrival order.
    pending_requests: Vec<PendingUnitsRequest>,
    /// The units kept in lane 0 for a stock reduction. Only the newest reduction is tracked, so that a
    /// retried request does not gather its units twice.
    gathered_units: Option<GatheredUnits>,
    should_report_held_and_sold: bool,
    /// The held and sold counts that this coordinator last reported to lane 0.
    reported_held_and_sold: Vec<LaneUsage>,
}

impl LaneCoordinator {
    pub(super) fn new(
        product: ProductId,
        lane_count: u16,
        client: LaneClient,
        stats: Arc<LaneStats>,
    ) -> LaneCoordinator {
        LaneCoordinator {
            rebalancer: Rebalancer::new(product.clone()),
            product,
            lane_count,
            client,
            stats,
            pending_requests: Vec::new(),
            gathered_units: None,
            should_report_held_and_sold: false,
            reported_held_and_sold: Vec::new(),
        }
    }

    /// Runs until the sender of `jobs` is dropped.
    pub(super) async fn run(mut self, mut jobs: mpsc::Receiver<CoordinatorJob>) {
        let mut backoff = None;
        let mut next_round_at = Instant::now();
        let mut should_skip_interval = false;

        loop {
            if self.pending_requests.is_empty() {
                let job = match backoff {
                    Some(backoff) => {
                        timeout(backoff, jobs.recv()).await.unwrap_or(Some(CoordinatorJob::CheckLanes))
                    }
                    None => jobs.recv().await,
                };
                if let Some(job) = job {
                    self.accept_job(job);
                }
            }

            if !should_skip_interval && Instant::now() < next_round_at {
                sleep_until(next_round_at).await;
            }
            if jobs.is_closed() {
                return;
            }

            // Accept requests only between rounds. A round computes an upper bound on the available stock,
            // which is valid only for requests that arrived before the round.
            while self.pending_requests.len() < QUEUED_JOBS_MAX
                && let Ok(job) = jobs.try_recv()
            {
                self.accept_job(job);
            }
            self.pending_requests.retain(|pending| !pending.reply_to.is_closed());

            next_round_at = Instant::now() + ROUND_INTERVAL_MIN;
            let are_lanes_settled = self.run_round().await;
            // Proving that the product is sold out takes two rounds, and fails if a lane gains units between
            // them. To make that unlikely, start the second round at once.
            should_skip_interval = !should_skip_interval && !self.pending_requests.is_empty();
            backoff = (!are_lanes_settled).then(|| {
                backoff.map_or(ROUND_INTERVAL_MIN, |backoff: Duration| BACKOFF_MAX.min(backoff * 2))
            });
        }
    }

    fn accept_job(&mut self, job: CoordinatorJob) {
        match job {
            CoordinatorJob::Request(pending) => self.pending_requests.push(pending),
            CoordinatorJob::CheckLanes => {}
            CoordinatorJob::ReportHeldAndSold => self.should_report_held_and_sold = true,
        }
    }

    /// Runs one round. Returns whether every lane was read and no lane needed a change.
    async fn run_round(&mut self) -> bool {
        let reads = self
            .client
            .read_all_lanes(&self.product, self.lane_count, Instant::now() + LANE_REQUEST_TIMEOUT)
            .await;
        let is_any_missing = reads.iter().any(|read| matches!(read, Ok(None)));
        let lane_views: Vec<Option<LaneView>> = reads.into_iter().map(|read| read.ok().flatten()).collect();
        let terms_versions = || lane_views.iter().flatten().map(|view| view.sync_version);
        let should_sync_terms = is_any_missing || terms_versions().min() != terms_versions().max();

        let now = Instant::now();
        self.gathered_units.take_if(|kept| {
            now >= kept.expires_at || total_stock(&lane_views).is_some_and(|total| total != kept.total_stock)
        });
        self.gathered_units
            .take_if(|_| self.pending_requests.iter().any(|pending| pending.request.should_keep_units));
        let requested = self.pending_requests.iter().map(|pending| pending.request.demand);
        let demands: Vec<LaneDemand> =
            self.gathered_units.iter().map(|kept| kept.demand).chain(requested).collect();
        let plan = self.rebalancer.plan_from_reads(&lane_views, &demands);
        if !self.pending_requests.is_empty() {
            self.answer_sold_out(plan.stock_bound);
        }

        let usage = self.held_and_sold_to_report(&lane_views);
        let sync = async {
            if should_sync_terms {
                // If this fails to update a lane, the next round notices and retries.
                let _result = self.client.sync_terms(&self.product, now + LANE_REQUEST_TIMEOUT).await;
            }
        };
        let report = async {
            let usage = usage?;
            self.client.report_held_and_sold_units(&self.product, usage.clone()).await.ok().map(|()| usage)
        };
        let (completed_transfers, (), reported) = join3(self.run_transfers(&plan), sync, report).await;
        if let Some(reported) = reported {
            self.should_report_held_and_sold = false;
            self.reported_held_and_sold = reported;
        }
        self.answer_satisfied_requests(&lane_views, &completed_transfers);

        let is_balanced = plan.new_transfers.is_empty()
            && plan.unfinished_transfers.is_empty()
            && self.gathered_units.is_none();
        is_balanced
            && lane_views.iter().all(Option::is_some)
            && !should_sync_terms
            && !self.should_report_held_and_sold
    }

    /// Performs the transfers of `plan`, and returns the new transfers that completed. The result omits
    /// transfers resumed from an earlier round, because this round's read may already include their units.
    async fn run_transfers(&self, plan: &RebalancePlan) -> Vec<LaneTransfer> {
        let unfinished =
            plan.unfinished_transfers.iter().map(|transfer| self.client.finish_transfer(transfer));
        let new_transfers = plan.new_transfers.iter().map(|transfer| self.client.run_transfer(transfer));
        let (resumed_results, new_results) = join(join_all(unfinished), join_all(new_transfers)).await;
        for (transfer, result) in plan
            .unfinished_transfers
            .iter()
            .zip(&resumed_results)
            .chain(plan.new_transfers.iter().zip(&new_results))
        {
            if result.is_ok() {
                self.stats.completed_transfers.fetch_add(1, Ordering::Relaxed);
                self.stats.transferred_units.fetch_add(transfer.units, Ordering::Relaxed);
            } else {
                self.stats.failed_transfers.fetch_add(1, Ordering::Relaxed);
            }
        }
        let completed = plan.new_transfers.iter().zip(new_results).filter(|(_, result)| result.is_ok());
        completed.map(|(transfer, _)| transfer.clone()).collect()
    }

    fn answer_sold_out(&mut self, stock_bound: Option<StockBound>) {
        let Some(bound) = stock_bound else {
            self.stats.inconclusive_checks.fetch_add(1, Ordering::Relaxed);
            return;
        };
        let mut outcome_counter = &self.stats.in_stock_checks;
        let is_sold_out = |pending: &mut PendingUnitsRequest| {
            bound.sold_out_refusal(pending.request.demand.first_request_units).is_some()
        };
        for pending in self.pending_requests.extract_if(.., is_sold_out) {
            // The sender may have stopped waiting.
            let _ignored = pending.reply_to.send(Some(bound));
            outcome_counter = &self.stats.sold_out_checks;
        }
        outcome_counter.fetch_add(1, Ordering::Relaxed);
    }

    /// Answers the requests whose lane has enough units, counting the `completed_transfers`. Reading the lane
    /// again would not show the transferred units, because waiting buyers reserve them at once.
    fn answer_satisfied_requests(
        &mut self,
        lane_views: &[Option<LaneView>],
        completed_transfers: &[LaneTransfer],
    ) {
        let is_satisfied = |pending: &mut PendingUnitsRequest| {
            let LaneDemand { lane, first_request_units, .. } = pending.request.demand;
            let received = completed_transfers
                .iter()
                .filter(|transfer| transfer.to == lane)
                .map(|transfer| transfer.units);
            let view = lane_views.get(usize::from(lane)).and_then(Option::as_ref);
            view.is_some_and(|view| view.stock.available + received.sum::<u64>() >= first_request_units)
        };
        for PendingUnitsRequest { request, reply_to, .. } in
            self.pending_requests.extract_if(.., is_satisfied)
        {
            if let Some(total_stock) = total_stock(lane_views).filter(|_| request.should_keep_units) {
                self.gathered_units = Some(GatheredUnits {
                    demand: request.demand,
                    expires_at: Instant::now() + GATHERED_UNITS_TTL,
                    total_stock,
                });
            }
            let _ignored = reply_to.send(None);
        }
    }

    /// Returns the held and sold counts of every lane except lane 0, if a report is due and the counts have
    /// changed.
    fn held_and_sold_to_report(&mut self, lane_views: &[Option<LaneView>]) -> Option<Vec<LaneUsage>> {
        let usage: Vec<LaneUsage> = lane_views.iter().skip(1).flatten().map(LaneUsage::from).collect();
        // Skip the report only if each lane's stock version is unchanged too. HTTP gateways also report
        // counts to lane 0. If the counts changed and then changed back, lane 0 may have the values from in
        // between.
        self.should_report_held_and_sold &= usage != self.reported_held_and_sold;
        self.should_report_held_and_sold.then_some(usage)
    }
}

/// Returns the product's total stock over all lanes, or `None` if lane 0 was not read.
fn total_stock(lane_views: &[Option<LaneView>]) -> Option<u64> {
    lane_views.first()?.as_ref().map(|view| view.stock.total.saturating_add_signed(view.net_exported_units))
}
