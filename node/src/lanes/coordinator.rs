//! The coordinator of one product whose stock is split into lanes, one per shard. It works in rounds. Each
//! round reads all lanes and performs the transfers of units that [`Rebalancer`] plans. A lane's request for
//! units is answered once the lane has enough, or the reads prove that the whole product has too few.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use engine::ProductId;
use engine::lane::{LaneUsage, LaneView, Transfer};
use engine::lanes::{Demand, Plan, Rebalancer, StockBound};
use futures_util::future::{join, join_all, join3};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};

use super::client::{LaneClient, STEP_TIMEOUT};
use super::{LaneStats, PendingRequest};

/// Minimum time between the starts of rounds. Under load, one round therefore serves the requests of all
/// lanes.
const ROUND_INTERVAL: Duration = Duration::from_millis(5);
/// Maximum pause before unfinished work is tried again, if no request arrives.
const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// Time for which gathered units stay in lane 0 if no stock adjustment follows.
const KEEP_DURATION: Duration = Duration::from_secs(1);
/// Maximum jobs in a coordinator's queue, and maximum requests in a round. A product has up to 64 lanes, and
/// each lane sends one request at a time.
pub(super) const JOBS_MAX: usize = 256;

pub(super) enum Job {
    Request(PendingRequest),
    /// Runs a round, because a lane may be missing, have outdated sale terms, or be low on units.
    Check,
    /// Like `Check`, and also reports the lanes' counts to lane 0.
    Report,
}

/// Units that were gathered in lane 0 for a stock reduction.
struct GatheredUnits {
    demand: Demand,
    until: Instant,
    /// The product's total before the reduction.
    total: u64,
}

pub(super) struct Coordinator {
    product: ProductId,
    lane_count: u16,
    client: LaneClient,
    stats: Arc<LaneStats>,
    rebalancer: Rebalancer,
    /// The unanswered requests, in arrival order.
    requests: Vec<PendingRequest>,
    /// The units kept in lane 0 for the newest stock reduction only, because a caller that repeats its
    /// request needs the units just once.
    kept: Option<GatheredUnits>,
    should_report: bool,
    /// The counts that this coordinator last reported to lane 0.
    reported: Vec<LaneUsage>,
}

impl Coordinator {
    pub(super) fn new(
        product: ProductId,
        lane_count: u16,
        client: LaneClient,
        stats: Arc<LaneStats>,
    ) -> Coordinator {
        Coordinator {
            rebalancer: Rebalancer::new(product.clone()),
            product,
            lane_count,
            client,
            stats,
            requests: Vec::new(),
            kept: None,
            should_report: false,
            reported: Vec::new(),
        }
    }

    /// Runs until the sender of `jobs` is dropped.
    pub(super) async fn run(mut self, mut jobs: mpsc::Receiver<Job>) {
        let (mut backoff, mut next_round_at, mut is_immediate) = (None, Instant::now(), false);
        loop {
            if self.requests.is_empty() {
                let job = match backoff {
                    Some(backoff) => timeout(backoff, jobs.recv()).await.unwrap_or(Some(Job::Check)),
                    None => jobs.recv().await,
                };
                job.into_iter().for_each(|job| self.accept(job));
            }
            if !is_immediate && Instant::now() < next_round_at {
                sleep_until(next_round_at).await;
            }
            if jobs.is_closed() {
                return;
            }
            // A round's upper bound on the stock is valid only for requests that arrived before the round, so
            // no request is accepted during a round.
            while self.requests.len() < JOBS_MAX
                && let Ok(job) = jobs.try_recv()
            {
                self.accept(job);
            }
            self.requests.retain(|pending| !pending.answer.is_closed());
            next_round_at = Instant::now() + ROUND_INTERVAL;
            let is_finished = self.round().await;
            // A sold-out check compares two rounds, and fails if a lane gains units between them. The second
            // round therefore starts at once.
            is_immediate = !is_immediate && !self.requests.is_empty();
            backoff = (!is_finished)
                .then(|| backoff.map_or(ROUND_INTERVAL, |backoff: Duration| BACKOFF_MAX.min(backoff * 2)));
        }
    }

    fn accept(&mut self, job: Job) {
        match job {
            Job::Request(pending) => self.requests.push(pending),
            Job::Check => {}
            Job::Report => self.should_report = true,
        }
    }

    /// Runs one round. Returns whether every lane was read and no lane needed a change.
    async fn round(&mut self) -> bool {
        let reads = self.client.read_all(&self.product, self.lane_count, Instant::now() + STEP_TIMEOUT).await;
        let is_any_missing = reads.iter().any(|read| matches!(read, Ok(None)));
        let views: Vec<Option<LaneView>> = reads.into_iter().map(|read| read.ok().flatten()).collect();
        let versions = || views.iter().flatten().map(|view| view.terms_version);
        let should_sync = is_any_missing || versions().min() != versions().max();

        let now = Instant::now();
        self.kept.take_if(|kept| now >= kept.until || total(&views).is_some_and(|total| total != kept.total));
        self.kept.take_if(|_| self.requests.iter().any(|pending| pending.request.should_keep));
        let requested = self.requests.iter().map(|pending| pending.request.demand);
        let demands: Vec<Demand> = self.kept.iter().map(|kept| kept.demand).chain(requested).collect();
        let plan = self.rebalancer.on_round(&views, &demands);
        if !self.requests.is_empty() {
            self.answer_sold_out(plan.bound);
        }

        let usage = self.usage_to_report(&views);
        let sync = async {
            if should_sync {
                // If this fails to update a lane, the next round notices and retries.
                let _result = self.client.sync(&self.product, now + STEP_TIMEOUT).await;
            }
        };
        let report = async {
            let usage = usage?;
            self.client.report(&self.product, usage.clone()).await.ok().map(|()| usage)
        };
        let (completed, (), reported) = join3(self.transfer(&plan), sync, report).await;
        if let Some(reported) = reported {
            (self.should_report, self.reported) = (false, reported);
        }
        self.answer_served(&views, &completed);

        let is_balanced = plan.new.is_empty() && plan.unfinished.is_empty() && self.kept.is_none();
        is_balanced && views.iter().all(Option::is_some) && !should_sync && !self.should_report
    }

    /// Performs the transfers of `plan`, and returns the new transfers that completed. Resumed transfers are
    /// left out: their destination may have received the units before this round's read, so only the next
    /// round can tell what it gained.
    async fn transfer(&self, plan: &Plan) -> Vec<Transfer> {
        let unfinished = plan.unfinished.iter().map(|transfer| self.client.finish_transfer(transfer));
        let new = plan.new.iter().map(|transfer| self.client.start_transfer(transfer));
        let (resumed, results) = join(join_all(unfinished), join_all(new)).await;
        for (transfer, result) in plan.unfinished.iter().zip(&resumed).chain(plan.new.iter().zip(&results)) {
            if result.is_ok() {
                self.stats.completed_transfers.fetch_add(1, Ordering::Relaxed);
                self.stats.transferred_units.fetch_add(transfer.units, Ordering::Relaxed);
            } else {
                self.stats.failed_transfers.fetch_add(1, Ordering::Relaxed);
            }
        }
        let completed = plan.new.iter().zip(results).filter(|(_, result)| result.is_ok());
        completed.map(|(transfer, _)| transfer.clone()).collect()
    }

    fn answer_sold_out(&mut self, bound: Option<StockBound>) {
        let Some(bound) = bound else {
            self.stats.inconclusive_checks.fetch_add(1, Ordering::Relaxed);
            return;
        };
        let mut checks = &self.stats.in_stock_checks;
        let is_sold_out =
            |pending: &mut PendingRequest| bound.refusal(pending.request.demand.quantity).is_some();
        for pending in self.requests.extract_if(.., is_sold_out) {
            // The sender may have stopped waiting.
            let _ignored = pending.answer.send(Some(bound));
            checks = &self.stats.sold_out_checks;
        }
        checks.fetch_add(1, Ordering::Relaxed);
    }

    /// Answers the requests whose lane has enough units, counting the `completed` transfers. Another read
    /// would not show those units, because buyers waiting in the lane take them as soon as they arrive.
    fn answer_served(&mut self, views: &[Option<LaneView>], completed: &[Transfer]) {
        let is_served = |pending: &mut PendingRequest| {
            let Demand { lane, quantity, .. } = pending.request.demand;
            let received =
                completed.iter().filter(|transfer| transfer.to == lane).map(|transfer| transfer.units);
            let view = views.get(usize::from(lane)).and_then(Option::as_ref);
            view.is_some_and(|view| view.stock.available + received.sum::<u64>() >= quantity)
        };
        for PendingRequest { request, answer, .. } in self.requests.extract_if(.., is_served) {
            if let Some(total) = total(views).filter(|_| request.should_keep) {
                self.kept = Some(GatheredUnits {
                    demand: request.demand,
                    until: Instant::now() + KEEP_DURATION,
                    total,
                });
            }
            let _ignored = answer.send(None);
        }
    }

    /// Returns the counts of the lanes other than lane 0, if a report is due and they have changed.
    fn usage_to_report(&mut self, views: &[Option<LaneView>]) -> Option<Vec<LaneUsage>> {
        let usage: Vec<LaneUsage> = views.iter().skip(1).flatten().map(LaneUsage::from).collect();
        // The comparison includes the versions. Equal counts are not enough: a gateway may have reported
        // different counts in the meantime, and the counts may since have changed back.
        self.should_report &= usage != self.reported;
        self.should_report.then_some(usage)
    }
}

/// Returns the product's total stock over all lanes, or `None` if lane 0 was not read.
fn total(views: &[Option<LaneView>]) -> Option<u64> {
    views.first()?.as_ref().map(|view| view.stock.total.saturating_add_signed(view.exported))
}
