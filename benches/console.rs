//! Measures the CPU time that an open operator console adds to a sale. With the console open, a sale should
//! use at most 1.03 times as much CPU time as without it.
//!
//! Reservation requests arrive at a fixed rate, and one in 1,000 is granted. Rounds alternate between the
//! sale alone and the sale with a client that polls as the console's live statistics page does. CPU time is
//! summed over the cluster's three nodes. The console's cost does not depend on the request rate, so a lower
//! rate gives a higher ratio.
//!
//! Run with `cargo bench --bench console`. After `--`, `--help` lists the options.

#![allow(clippy::print_stdout, clippy::unwrap_used, reason = "benchmarks print and panic")]

use std::time::{Duration, Instant};

use clap::Parser;
use harness::{
    HttpClients, HttpOptions, IN_STOCK_PRODUCT, RESERVATION_REFUSED_STATUS, RunningDeployment,
    binary_under_test, http_client, min_median_max, ratio_min_median_max,
};
use reqwest::header::{COOKIE, SET_COOKIE};
use serde_json::json;

/// The only path that the console's live statistics page polls. It polls once a second.
const POLL_PATH: &str = "/v1/stats";
const SESSION_HEADER: &str = "flashsale-session";
const CPU_RATIO_MAX: f64 = 1.03;

#[derive(Parser)]
struct Options {
    #[command(flatten)]
    http: HttpOptions,
    /// Reservation requests per second.
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u32).range(100..))]
    rate: u32,
    /// Number of other products in the catalog, each in its own group.
    #[arg(long, default_value_t = 1_000)]
    products: usize,
}

/// A browser tab that is signed in to the first node.
struct ConsoleSession {
    client: reqwest::blocking::Client,
    origin: String,
    cookie: String,
}

impl ConsoleSession {
    fn sign_in(cluster: &RunningDeployment) -> ConsoleSession {
        let (client, origin) = (http_client(), format!("http://{}", cluster.addresses[0]));
        let request = client.post(format!("{origin}/v1/session")).header(SESSION_HEADER, "1");
        let response = request.json(&json!({ "token": cluster.admin_token() })).send().unwrap();
        let response = response.error_for_status().unwrap();
        let cookie = response.headers()[SET_COOKIE].to_str().unwrap().split(';').next().unwrap().to_owned();
        ConsoleSession { client, origin, cookie }
    }

    /// Polls once a second for `seconds`.
    fn poll_live_page(&self, seconds: u64) {
        let started_at = Instant::now();
        for second in 0..seconds {
            std::thread::sleep(Duration::from_secs(second).saturating_sub(started_at.elapsed()));
            let request = self.client.get(format!("{}{POLL_PATH}", self.origin)).header(COOKIE, &self.cookie);
            request.header(SESSION_HEADER, "1").send().unwrap().error_for_status().unwrap().bytes().unwrap();
        }
    }
}

fn main() {
    let Options { http, rate, products } = Options::parse();
    let cluster = RunningDeployment::start_cluster(&binary_under_test(env!("CARGO_BIN_EXE_flashsale")), &[]);
    let other_product_ids = (0..products).map(|number| format!("product-{number}"));
    cluster.create_products(&other_product_ids.chain([IN_STOCK_PRODUCT.to_owned()]).collect::<Vec<_>>());
    // Whole seconds, so that every round has the same number of polls.
    let seconds = http.run.round_duration().as_secs().max(1);
    let mut clients = HttpClients::connect(&cluster.addresses, http.connections);
    // The cluster starts with one product of its own. Sell that product out, so that later requests for it
    // are refused.
    while clients.run_closed_loop(Duration::from_secs(1), RESERVATION_REFUSED_STATUS).unexpected_count > 0 {}
    let console = ConsoleSession::sign_in(&cluster);

    // Returns the nodes' CPU time in milliseconds per second of the sale.
    let mut measure = |is_console_open: bool| {
        let cpu_before = cluster.cpu_nanos();
        let result = std::thread::scope(|scope| {
            if is_console_open {
                scope.spawn(|| console.poll_live_page(seconds));
            }
            clients.run_open_loop(Duration::from_secs(seconds), rate.into())
        });
        assert_eq!(result.unexpected_count, 0, "some responses had an unexpected status; lower --rate");
        (cluster.cpu_nanos() - cpu_before) as f64 / 1e6 / seconds as f64
    };
    // An unmeasured round starts the threads and connections that the console needs.
    measure(true);
    let (mut console_closed_cpu_ms, mut console_open_cpu_ms) = (Vec::new(), Vec::new());
    for round in 0..http.run.round_count() {
        // Alternate the order, so that a drift in the machine's speed affects both cases alike.
        for is_console_open in [round % 2 == 0, round % 2 == 1] {
            let rounds = if is_console_open { &mut console_open_cpu_ms } else { &mut console_closed_cpu_ms };
            rounds.push(measure(is_console_open));
        }
    }
    print_report(&console_closed_cpu_ms, &console_open_cpu_ms, http.run.json);
}

fn print_report(console_closed_cpu_ms: &[f64], console_open_cpu_ms: &[f64], as_json: bool) {
    let [closed_ms, open_ms] =
        [console_closed_cpu_ms, console_open_cpu_ms].map(|rounds| min_median_max(rounds, |cpu| *cpu));
    let ratios = ratio_min_median_max(console_open_cpu_ms, console_closed_cpu_ms, |cpu| *cpu);
    // Compare sums rather than medians, because a median would leave out the rare, expensive polls.
    let total_ratio = console_open_cpu_ms.iter().sum::<f64>() / console_closed_cpu_ms.iter().sum::<f64>();
    if as_json {
        let result = json!({
            "closed_cpu_ms": closed_ms, "open_cpu_ms": open_ms, "round_ratio": ratios, "ratio": total_ratio,
        });
        return println!("{}", json!({ "console": result }));
    }
    for (name, [min, median, max]) in [
        ("CPU ms/s, console closed", closed_ms),
        ("CPU ms/s, console open", open_ms),
        ("open ÷ closed, by round", ratios),
    ] {
        println!("{name:<26} {median:>9.3}   ({min:.3} to {max:.3})");
    }
    println!("{:<26} {total_ratio:>9.3}   (target: at most {CPU_RATIO_MAX})", "open ÷ closed, all rounds");
}
