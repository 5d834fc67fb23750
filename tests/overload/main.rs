//! Overloads a cluster with ten times the baseline number of buyers, which is about three times the in-flight
//! limit of each node. There must be no elections, admitted requests must be served in time, operator
//! requests must succeed, and memory must stay bounded.
//!
//! The long test takes two minutes and prints its measurements. Set `FLASHSALE_BIN` to test another binary.
//!
//! ```text
//! cargo test --release -p flashsale --test overload -- --ignored --nocapture
//! ```

mod buyer;
mod crowd;
mod growth;
mod load;
mod operator;
mod run;

use std::time::Duration;

use run::{Plan, Run};

/// The number of buyers that maximizes throughput on two cores. Fewer produce smaller batches, and more only
/// add latency.
const MOST: usize = 1_024;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn too_many_buyers_unseat_nobody() {
    let (before, overload) = (Duration::from_secs(2), Duration::from_secs(6));
    let run = Run::make(Plan { buyers: 128, limits: "in_flight = 128\n", before, overload, turns: 1 }).await;
    run.only_of_the_many_some_were_turned_away();
    run.nobody_was_elected();
    run.operators_were_answered();
    run.memory_stayed();
    assert!(run.overload.granted() > 0, "no attempt was granted: {}", run.overload);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes over two minutes and is meaningful only in a release build"]
async fn a_minute_of_ten_times_too_many_buyers() {
    let (before, overload) = (Duration::from_secs(10), Duration::from_secs(60));
    let run =
        Run::make(Plan { buyers: MOST, limits: "in_flight = 1024\n", before, overload, turns: 30 }).await;
    run.only_of_the_many_some_were_turned_away();
    run.nobody_was_elected();
    run.operators_were_answered();
    run.memory_stayed();
    run.most_was_sold_all_the_same();
    run.who_was_let_in_was_served_in_time();
}
