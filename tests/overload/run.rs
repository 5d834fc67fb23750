//! One run of the overload test: a baseline load, a sustained tenfold load, and then short rounds that
//! alternate between the two loads.
//!
//! The speed of a virtual machine drifts, so measurements taken a minute apart can differ by over 10% under
//! the same load. Alternating in short rounds measures both loads under the same conditions.

use std::time::{Duration, Instant};

use cluster::{
    Api, BackgroundTask, Cluster, ClusterSettings, NODE_IDS, Product, StopSignal, is_full_test_run,
    time_limit,
};

use crate::overload::buyer::{BuyerPool, PRODUCT_ID};
use crate::overload::stats::LoadStats;

/// The ratio of overload buyers to baseline buyers.
const OVERLOAD_FACTOR: usize = 10;
/// Memory growth allowed for each granted reservation, including its buyer, idempotency key, events and index
/// entries.
const BYTES_PER_GRANT: u64 = 1 << 10;
/// Additional memory growth allowed for connection buffers and bounded queues.
const OVERHEAD_BYTES: u64 = 256 << 20;
const STATUS_POLL_INTERVAL: Duration = Duration::from_millis(250);
const STATUS_LATENCY_MAX: Duration = Duration::from_secs(4);
/// The fraction of peak goodput that must remain under overload in the alternating rounds.
const GOODPUT_RATIO_MIN: f64 = 0.8;
/// Like `GOODPUT_RATIO_MIN`, but compares phases that are far apart in time. The minimum is lower, because
/// the machine's speed drifts between those phases.
const SUSTAINED_GOODPUT_RATIO_MIN: f64 = 0.6;
/// Length of a baseline round. A node raises its `Retry-After` delay under overload, and lowers it
/// afterwards. The round is short, so that the delay is still high when the next overload round starts.
const BASELINE_ROUND_DURATION: Duration = Duration::from_millis(500);
/// Length of an overload round: long enough to serve all buyers about a dozen times.
const OVERLOAD_ROUND_DURATION: Duration = Duration::from_millis(1_500);
/// Maximum p99 latency of granted requests.
const P99_LATENCY_MAX: Duration = Duration::from_secs(4);

pub(crate) struct OverloadPlan {
    /// The number of buyers at baseline.
    pub(crate) baseline_buyer_count: usize,
    /// The `[limits]` section of the nodes' configuration. It should limit each node to
    /// `baseline_buyer_count` requests in flight.
    pub(crate) limits_toml: &'static str,
    /// How many buyers share an HTTP/2 connection, or `None` for HTTP/1.1.
    pub(crate) http2_streams: Option<usize>,
    /// Length of the baseline phase.
    pub(crate) baseline_duration: Duration,
    /// Length of the sustained overload phase.
    pub(crate) overload_duration: Duration,
    /// The number of alternating rounds for each load.
    pub(crate) round_count: usize,
}

/// The measurements of a run.
pub(crate) struct OverloadRun {
    _cluster: Cluster,
    baseline_buyer_count: usize,
    baseline_stats: LoadStats,
    pub(crate) overload_stats: LoadStats,
    /// Totals of the baseline rounds and of the overload rounds.
    round_totals: [LoadStats; 2],
    status_polls: PollStats,
    raft_terms_before_and_after: [Vec<u64>; 2],
    /// The memory of each node before and after the overload, in bytes.
    memory_before_and_after: Vec<(u64, u64)>,
}

impl OverloadRun {
    pub(crate) async fn execute(plan: OverloadPlan) -> OverloadRun {
        let OverloadPlan { baseline_buyer_count, limits_toml, http2_streams, .. } = plan;
        let mut cluster =
            Cluster::start(ClusterSettings { limits_toml, ..ClusterSettings::with_exclusive_machine_use() })
                .await;
        cluster.api.put_product(&Product::new(PRODUCT_ID, 100_000_000)).await;
        let addresses = NODE_IDS.map(|node| cluster.ports.http_address(node));
        let baseline_stats = BuyerPool::new(&addresses, baseline_buyer_count, http2_streams)
            .await
            .run_for(plan.baseline_duration)
            .await;
        let raft_terms_before = shard_terms(&cluster).await;
        let memory_before = NODE_IDS.map(|node| cluster.node(node).memory_bytes());
        let poller = BackgroundTask::spawn(|stop| poll_status(cluster.api.clone(), stop));
        let mut overload_pool =
            BuyerPool::new(&addresses, OVERLOAD_FACTOR * baseline_buyer_count, http2_streams).await;
        let mut overload_stats = overload_pool.run_for(plan.overload_duration).await;
        if !is_full_test_run() && overload_stats.shed_count <= shed_count_min(baseline_buyer_count) {
            // Extend the phase, because in a short test run some buyers may not have had a response yet.
            overload_stats += overload_pool.run_for(plan.overload_duration).await;
        }
        let round_totals = run_alternating_rounds(
            BuyerPool::new(&addresses, baseline_buyer_count, http2_streams).await,
            overload_pool,
            plan.round_count,
        )
        .await;
        let memory_before_and_after =
            memory_before.into_iter().zip(NODE_IDS.map(|node| cluster.node(node).memory_bytes())).collect();
        let status_polls = poller.stop().await;
        let raft_terms_before_and_after = [raft_terms_before, shard_terms(&cluster).await];
        let run = OverloadRun {
            _cluster: cluster,
            baseline_buyer_count,
            baseline_stats,
            overload_stats,
            round_totals,
            status_polls,
            raft_terms_before_and_after,
            memory_before_and_after,
        };
        run.print_report();
        run
    }

    fn print_report(&self) {
        let (baseline_buyer_count, overload_buyer_count) =
            (self.baseline_buyer_count, OVERLOAD_FACTOR * self.baseline_buyer_count);
        eprintln!("{baseline_buyer_count} buyers, baseline: {}", self.baseline_stats);
        eprintln!("{overload_buyer_count} buyers, sustained: {}", self.overload_stats);
        eprintln!("{baseline_buyer_count} buyers, alternating: {}", self.round_totals[0]);
        eprintln!("{overload_buyer_count} buyers, alternating: {}", self.round_totals[1]);
        let (ratio, sustained) =
            (100.0 * self.alternating_goodput_ratio(), 100.0 * self.sustained_goodput_ratio());
        eprintln!("share of peak goodput: {ratio:.1} % alternating, {sustained:.1} % sustained");
        let memory = self
            .memory_before_and_after
            .iter()
            .map(|(before, after)| format!("{} to {} MiB", before >> 20, after >> 20));
        eprintln!(
            "terms {:?}; {:?}; memory {:?}",
            self.raft_terms_before_and_after,
            self.status_polls,
            memory.collect::<Vec<_>>()
        );
    }

    fn alternating_goodput_ratio(&self) -> f64 {
        let [baseline_totals, overload_totals] = &self.round_totals;
        overload_totals.goodput() / baseline_totals.goodput()
    }

    fn sustained_goodput_ratio(&self) -> f64 {
        self.overload_stats.goodput() / self.baseline_stats.goodput().midpoint(self.round_totals[0].goodput())
    }

    pub(crate) fn assert_sheds_only_under_overload(&self) {
        let baseline_shed = self.baseline_stats.shed_count + self.round_totals[0].shed_count;
        assert_eq!(baseline_shed, 0, "no request may be shed at baseline load");
        assert!(
            self.overload_stats.shed_count > shed_count_min(self.baseline_buyer_count),
            "{}",
            self.overload_stats
        );
    }

    pub(crate) fn assert_no_elections(&self) {
        let [before, after] = &self.raft_terms_before_and_after;
        assert_eq!(before, after, "shard terms must not change");
    }

    pub(crate) fn assert_status_available(&self) {
        let PollStats { success_count, failure_count, latency_max } = self.status_polls;
        assert!(
            success_count > 0 && failure_count == 0 && latency_max < time_limit(STATUS_LATENCY_MAX),
            "{:?}",
            self.status_polls
        );
    }

    pub(crate) fn assert_memory_bounded(&self) {
        let granted = self.overload_stats.grant_count()
            + self.round_totals.iter().map(LoadStats::grant_count).sum::<u64>();
        for &(before, after) in &self.memory_before_and_after {
            let allowed = before + granted * BYTES_PER_GRANT + OVERHEAD_BYTES;
            assert!(
                after <= allowed,
                "memory grew from {before} to {after} bytes, above the limit of {allowed}"
            );
        }
    }

    pub(crate) fn assert_goodput_kept(&self) {
        let (ratio, sustained) = (self.alternating_goodput_ratio(), self.sustained_goodput_ratio());
        let overload_totals = &self.round_totals[1];
        assert!(
            overload_totals.shed_count > (OVERLOAD_FACTOR * self.baseline_buyer_count) as u64,
            "the alternating rounds should still overload the nodes: {overload_totals}"
        );
        assert!(ratio >= GOODPUT_RATIO_MIN, "goodput is {ratio:.2} of the peak in alternating rounds");
        assert!(
            sustained >= SUSTAINED_GOODPUT_RATIO_MIN,
            "goodput is {sustained:.2} of the peak under sustained overload"
        );
        let baseline_ratio = self.round_totals[0].goodput() / self.baseline_stats.goodput();
        assert!(
            baseline_ratio >= SUSTAINED_GOODPUT_RATIO_MIN,
            "baseline goodput fell to {baseline_ratio:.2} of its initial value"
        );
    }

    pub(crate) fn assert_latency_bounded(&self) {
        let p99 = self.overload_stats.tail_latency(10);
        assert!(p99 <= P99_LATENCY_MAX, "p99 latency is {p99:?}");
    }
}

/// Returns the number of shed requests that an overload must exceed: half the number of buyers.
fn shed_count_min(baseline_buyer_count: usize) -> u64 {
    (OVERLOAD_FACTOR * baseline_buyer_count / 2) as u64
}

/// Alternates between the two pools for `round_count` rounds, and returns the totals of each.
async fn run_alternating_rounds(
    mut baseline_pool: BuyerPool,
    mut overload_pool: BuyerPool,
    round_count: usize,
) -> [LoadStats; 2] {
    // Warm up, so that connection setup does not lower the measured peak.
    baseline_pool.run_for(BASELINE_ROUND_DURATION).await;
    let (mut baseline, mut overload) = (LoadStats::default(), LoadStats::default());
    for _ in 0..round_count {
        overload += overload_pool.run_for(OVERLOAD_ROUND_DURATION).await;
        baseline += baseline_pool.run_for(BASELINE_ROUND_DURATION).await;
    }
    [baseline, overload]
}

/// Returns the Raft term of each shard.
async fn shard_terms(cluster: &Cluster) -> Vec<u64> {
    let shards = cluster.api.shards(1).await.expect("node 1 responds");
    shards.iter().map(|shard| shard.term).collect()
}

/// The results of [`poll_status`].
#[derive(Clone, Debug, Default)]
struct PollStats {
    success_count: u64,
    failure_count: u64,
    latency_max: Duration,
}

/// Polls the cluster status on the nodes in turn, as an operator would.
async fn poll_status(api: Api, stop: StopSignal) -> PollStats {
    // The default timeout would end a slow request before it reaches the limit.
    let api = api.with_timeout(2 * time_limit(STATUS_LATENCY_MAX));
    let mut stats = PollStats::default();
    for node in NODE_IDS.into_iter().cycle() {
        if stop.is_set() {
            break;
        }
        let sent_at = Instant::now();
        let shards = api.shards(node).await;
        stats.latency_max = stats.latency_max.max(sent_at.elapsed());
        // A response in which a shard has no leader counts as a failure.
        let is_healthy = shards.is_some_and(|shards| shards.iter().all(|shard| shard.leader.is_some()));
        stats.success_count += u64::from(is_healthy);
        stats.failure_count += u64::from(!is_healthy);
        tokio::time::sleep(STATUS_POLL_INTERVAL).await;
    }
    stats
}
