//! Runs a cluster under normal load (the baseline), and then overloads it with ten times as many buyers. Each
//! node then gets about three times its limit of in-flight requests. There must be no Raft elections,
//! admitted requests must be served in time, operator requests must succeed, and memory must stay bounded.
//!
//! Each long test takes two minutes and prints its measurements. Set `FLASHSALE_BIN` to test another binary.
//!
//! ```text
//! .ci/extended overload
//! ```

mod buyer;
mod memory_growth;
mod run;
mod stats;

use std::time::Duration;

use cluster::if_short_run_else;
use run::{OverloadPlan, OverloadRun};

/// The number of buyers that maximizes throughput on two cores. Fewer produce smaller batches, and more only
/// add latency.
const PEAK_THROUGHPUT_BUYER_COUNT: usize = 1_024;
const HTTP2_STREAMS: usize = 100;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/slow-tests"]
async fn overload_causes_no_elections() {
    check_short_overload(None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/slow-tests"]
async fn http2_overload_causes_no_elections() {
    check_short_overload(Some(HTTP2_STREAMS)).await;
}

async fn check_short_overload(http2_streams: Option<usize>) {
    let (baseline_duration, overload_duration) =
        (Duration::from_secs(if_short_run_else(1, 2)), Duration::from_secs(if_short_run_else(3, 6)));
    let run = OverloadRun::execute(OverloadPlan {
        baseline_buyer_count: 128,
        limits_toml: "in_flight = 128\n",
        http2_streams,
        baseline_duration,
        overload_duration,
        round_count: 1,
    })
    .await;
    run.assert_sheds_only_under_overload();
    run.assert_no_elections();
    run.assert_status_available();
    run.assert_memory_bounded();
    assert!(run.overload_stats.grant_count() > 0, "no attempt was granted: {}", run.overload_stats);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes over two minutes and is meaningful only in a release build"]
async fn sustained_overload_keeps_goodput() {
    check_sustained_overload(None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes over two minutes and is meaningful only in a release build"]
async fn http2_sustained_overload_keeps_goodput() {
    check_sustained_overload(Some(HTTP2_STREAMS)).await;
}

async fn check_sustained_overload(http2_streams: Option<usize>) {
    let (baseline_duration, overload_duration) = (Duration::from_secs(10), Duration::from_secs(60));
    let run = OverloadRun::execute(OverloadPlan {
        baseline_buyer_count: PEAK_THROUGHPUT_BUYER_COUNT,
        limits_toml: "in_flight = 1024\n",
        http2_streams,
        baseline_duration,
        overload_duration,
        round_count: 30,
    })
    .await;
    run.assert_sheds_only_under_overload();
    run.assert_no_elections();
    run.assert_status_available();
    run.assert_memory_bounded();
    run.assert_goodput_kept();
    run.assert_latency_bounded();
}
