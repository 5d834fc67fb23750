//! Ten times as many buyers as before, and three times as many as a node lets in at once: nobody is elected, those who are
//! let in are served in time, operators get their answers, and memory stays where it was.
//!
//! `cargo test --release -p flashsale --test overload -- --ignored --nocapture` runs the long one, two minutes, and prints the
//! figures; `FLASHSALE_BIN` runs another binary than the one that was built with the test.

mod buyer;
mod crowd;
mod growth;
mod load;
mod operator;
mod run;

use std::time::Duration;

use run::{Plan, Run};

/// As many buyers as sell the most on two cores: fewer fill smaller batches, and with more only waits get longer.
const MOST: usize = 1_024;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn too_many_buyers_unseat_nobody() {
    let (before, overload) = (Duration::from_secs(2), Duration::from_secs(6));
    let run = Run::make(Plan { buyers: 128, limits: "in_flight = 128\n", before, overload, turns: 1 }).await;
    run.only_of_the_many_some_were_turned_away();
    run.nobody_was_elected();
    run.operators_were_answered();
    run.memory_stayed();
    assert!(run.overload.granted() > 0, "some were served: {}", run.overload);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes over two minutes, and figures mean something for a release build alone"]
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
