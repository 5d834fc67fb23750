//! Measures the costs of a waiting-room queue. Compares the CPU time of joining the queue with the CPU time
//! of a hold. Compares a status poll with a sold-out refusal in the same way. Also measures the memory per
//! waiting buyer.
//!
//! The queue is filled first. Each round then sends the same number of requests of each kind, so that a
//! change in the machine's speed affects all kinds alike. CPU time is the sum over the three nodes.

use std::path::Path;
use std::time::{Duration, SystemTime};

use cluster::let_time_pass;
use serde_json::{Value, json};

use super::fixture::{ClusterFixture, json_f64};
use crate::load::{
    BuyerRequest, RESERVATION_GRANTED_STATUS, RESERVATION_REFUSED_STATUS, distribute_requests,
};
use crate::measure::min_median_max;

const CONNECTION_COUNT: usize = 256;
/// A round sends one request of each kind per this many waiting buyers.
const WAITING_BUYERS_PER_REQUEST: u64 = 50;
/// Minimum requests of each kind per round, because CPU times have a resolution of only 10 ms.
const REQUESTS_PER_ROUND_MIN: u64 = 2_000;
/// Time for followers to apply the last log entries.
const SETTLE_TIME: Duration = Duration::from_millis(100);
/// The step between the numbers of the buyers who poll. It is a large prime, so that successive polls read
/// distant places in the queue.
const POLL_STRIDE: u64 = 7_368_787;

/// Microseconds of CPU time per request.
struct CpuMicrosPerRequest {
    hold: f64,
    join: f64,
    refusal: f64,
    poll: f64,
}

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Number of waiting buyers.
    #[arg(long, default_value_t = 1_000_000, default_value_if("quick", "true", "2000"))]
    #[arg(value_parser = clap::value_parser!(u64).range(1_000..=1_500_000))]
    buyers: u64,
    /// Number of rounds.
    #[arg(long, default_value_t = 9, default_value_if("quick", "true", "1"))]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=24))]
    rounds: u64,
    /// Use few buyers, as a smoke test.
    #[arg(long)]
    quick: bool,
    /// Print the results as one JSON object.
    #[arg(long)]
    json: bool,
}

pub(crate) async fn run(options: &Options, binary: &Path) {
    let (buyer_count, round_count) = (options.buyers, options.rounds);
    let fixture = ClusterFixture::start(binary).await;
    let product_group = fixture.add_product("queue", 1_000).await;
    // The queue admits 100 buyers, who never reserve. All later buyers therefore keep waiting, and each of
    // their polls makes the server estimate a waiting time.
    fixture.set_queue(&product_group, 100, 3_600, SystemTime::now()).await;
    let hold = BuyerRequest::reserve(&fixture.add_product("plenty", 100_000_000).await);
    let refusal = BuyerRequest::reserve(&fixture.add_product("gone", 0).await);
    let (join, poll) = (BuyerRequest::join_queue(&product_group), BuyerRequest::poll_queue(&product_group));
    let requests_per_round = (buyer_count / WAITING_BUYERS_PER_REQUEST).max(REQUESTS_PER_ROUND_MIN);

    let mut connections = fixture.connect(CONNECTION_COUNT).await;
    let cpu_time = || fixture.cluster.nodes.iter().map(|node| node.cpu_time()).sum::<Duration>();
    let mut measure = async |template: &BuyerRequest, status: u16, count: u64, buyer: &dyn Fn(u64) -> u64| {
        let before = cpu_time();
        distribute_requests(&mut connections, count, async |connection, index| {
            connection.call_expecting(template, buyer(index), status).await;
        })
        .await;
        let_time_pass(SETTLE_TIME).await;
        (cpu_time() - before).as_secs_f64() * 1e6 / count as f64
    };

    // Exclude the first joins from the memory measurement. They allocate connection and log buffers, which do
    // not grow with the queue.
    let memory = || fixture.cluster.nodes.iter().map(|node| node.memory_bytes() as f64).collect::<Vec<_>>();
    let warm_up_join_count = buyer_count / 20;
    measure(&join, 200, warm_up_join_count, &|index| index).await;
    let memory_before = memory();
    let cpu_micros_per_filling_join =
        measure(&join, 200, buyer_count - warm_up_join_count, &|index| warm_up_join_count + index).await;
    let memory_growth: Vec<f64> =
        memory().iter().zip(memory_before).map(|(after, before)| after - before).collect();

    let mut results = Vec::new();
    // The first round warms up the other kinds of request.
    for round in 0..=round_count {
        let new_buyer = |index| buyer_count + round * requests_per_round + index;
        let waiting_buyer = |index| new_buyer(index) * POLL_STRIDE % buyer_count;
        results.push(CpuMicrosPerRequest {
            hold: measure(&hold, RESERVATION_GRANTED_STATUS, requests_per_round, &new_buyer).await,
            join: measure(&join, 200, requests_per_round, &new_buyer).await,
            refusal: measure(&refusal, RESERVATION_REFUSED_STATUS, requests_per_round, &new_buyer).await,
            poll: measure(&poll, 200, requests_per_round, &waiting_buyer).await,
        });
    }
    let summary = |metric: fn(&CpuMicrosPerRequest) -> f64| min_median_max(&results[1..], metric);
    let result = json!({
        "buyers": buyer_count, "rounds": round_count, "requests_per_round": requests_per_round,
        "waiting_at_end": fixture.get_access_mode_and_state(&product_group).await["queue"]["waiting"],
        "hold_us": summary(|round| round.hold), "join_us": summary(|round| round.join),
        "refusal_us": summary(|round| round.refusal), "poll_us": summary(|round| round.poll),
        "join_per_hold": summary(|round| round.join / round.hold),
        "poll_per_refusal": summary(|round| round.poll / round.refusal),
        "join_while_filling_us": cpu_micros_per_filling_join,
        "resident_bytes_per_buyer": min_median_max(&memory_growth, |bytes| bytes / (buyer_count - warm_up_join_count) as f64),
    });
    if options.json { println!("{result}") } else { print(&result) }
}

fn print(result: &Value) {
    println!("{} buyers waiting, {} rounds", result["buyers"], result["rounds"]);
    println!("{:<34} {:>8} {:>8} {:>8}", "", "min", "median", "max");
    for (label, field) in [
        ("hold, µs", "hold_us"),
        ("join, µs", "join_us"),
        ("join ÷ hold", "join_per_hold"),
        ("refusal, µs", "refusal_us"),
        ("poll, µs", "poll_us"),
        ("poll ÷ refusal", "poll_per_refusal"),
        ("resident bytes per buyer and node", "resident_bytes_per_buyer"),
    ] {
        let [min, median, max] = [0, 1, 2].map(|index| json_f64(&result[field][index]));
        println!("{label:<34} {min:>8.2} {median:>8.2} {max:>8.2}");
    }
}
