//! Benchmarks a node that is overloaded by clients that request a sold-out product, ignore `Retry-After` and
//! reconnect at once. Meanwhile other buyers pay for their reservations, to measure whether payments still
//! get through.

pub(crate) mod connections;
mod load;

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use clap::Args;
use cluster::{SERVICE_TOKEN, raw_request};
use futures_util::future::join_all;
use serde::Serialize;
use serde_json::{Value, json};

use self::load::{ClusterFixture, OutcomeRates, new_client};
use crate::load::{current_thread_runtime, next_id_number};
use crate::measure::{min_median_max, ratio_min_median_max};
use crate::nodes::http_client;
use crate::options::RunOptions;
use crate::report::{RatioRow, ScenarioReport, format_thousands};

/// Time between payments. It keeps the payment rate within the rate limit of the simulated payment provider.
const PAYMENT_INTERVAL: Duration = Duration::from_millis(100);
/// A payment that takes longer, including the time to connect, counts as failed.
const PAYMENT_TIMEOUT: Duration = Duration::from_secs(10);
/// `--quick` divides the connection limit by this.
const QUICK_CONNECTION_LIMIT_DIVISOR: usize = 20;

const RATES_HEADER: &str = "| Clients | Refusals/s | ÷ first row | Shed/s | Lost/s | Reconnects/s |";

#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) run: RunOptions,
    /// The node's `limits.connections`.
    #[arg(long, default_value_t = 4_000)]
    limit: usize,
    /// Numbers of clients to test, in percent of the connection limit. Each result is compared with the
    /// first.
    #[arg(long, value_delimiter = ',', default_value = "50,125,200")]
    percent: Vec<usize>,
    /// The node's `limits.in_flight`. A value below the connection limit makes the node shed reservation
    /// requests.
    #[arg(long)]
    in_flight: Option<usize>,
}

/// The measurements for one number of clients.
#[derive(Default, Serialize)]
struct ClientCountResults {
    clients: usize,
    rounds: Vec<OutcomeRates>,
    /// The milliseconds that each payment took, or `None` if it failed.
    payments: Vec<Option<f64>>,
}

pub(crate) fn run(options: &Options, binary: &Path) -> ScenarioReport {
    let connection_limit = if options.run.quick {
        options.limit.div_ceil(QUICK_CONNECTION_LIMIT_DIVISOR)
    } else {
        options.limit
    };
    let fixture = ClusterFixture::start(binary, Some(connection_limit), options.in_flight);
    let (address, duration) = (fixture.address, options.run.round_duration());
    let empty_results = |percent| ClientCountResults {
        clients: fixture.connections_max * percent / 100,
        ..ClientCountResults::default()
    };
    let mut cases: Vec<ClientCountResults> = options.percent.iter().map(empty_results).collect();
    for _ in 0..options.run.round_count() {
        for case in &mut cases {
            let requests = prepare_payments(&fixture, duration.as_millis() / PAYMENT_INTERVAL.as_millis());
            let (rates, payment_latencies_ms) =
                fixture.run_load(case.clients, duration, move || send_payments(address, &requests));
            eprintln!("{} clients: {:.0} refusals/s", case.clients, rates.refusals);
            case.rounds.push(rates);
            case.payments.extend(payment_latencies_ms);
        }
    }
    build_report(fixture.connections_max, &cases)
}

/// Reserves a unit for each of `count` buyers, and returns their payment requests.
fn prepare_payments(fixture: &ClusterFixture, count: u128) -> Vec<String> {
    let (client, url) =
        (http_client(), format!("http://{}/v1/products/plenty/reservations", fixture.address));
    let prepare = |_| {
        let buyer = format!("payer-{}", next_id_number());
        let request = client.post(&url).bearer_auth(SERVICE_TOKEN).json(&json!({ "quantity": 1 }));
        let response = request.header("buyer-id", &buyer).header("idempotency-key", &buyer).send().unwrap();
        let reservation: Value = response.error_for_status().unwrap().json().unwrap();
        let path = format!("/v1/reservations/{}/payment", reservation["id"].as_str().unwrap());
        let headers = format!(
            "authorization: Bearer {SERVICE_TOKEN}\r\nbuyer-id: {buyer}\r\nidempotency-key: {buyer}\r\n"
        );
        raw_request("POST", &path, &headers, r#"{"payment_method":"pm_card_visa"}"#)
    };
    (0..count).map(prepare).collect()
}

/// Sends each request once, on a new connection and at a fixed rate. Returns the milliseconds that each took,
/// or `None` if the payment did not start.
fn send_payments(address: SocketAddr, requests: &[String]) -> Vec<Option<f64>> {
    let started_at = Instant::now();
    let payments = (0..).zip(requests).map(async |(index, request): (u32, _)| {
        let due = started_at + index * PAYMENT_INTERVAL;
        tokio::time::sleep_until(due.into()).await;
        let mut client = new_client(address);
        let status = tokio::time::timeout(PAYMENT_TIMEOUT, client.send(request.as_bytes())).await;
        match status {
            Ok(Ok(202)) => return Some(due.elapsed().as_secs_f64() * 1e3),
            Ok(Ok(_)) => eprintln!("a payment failed: {}", client.body()),
            Ok(Err(error)) => eprintln!("a payment failed: {error}"),
            Err(_) => eprintln!("a payment timed out"),
        }
        None
    });
    current_thread_runtime().block_on(join_all(payments))
}

fn build_report(connection_limit: usize, cases: &[ClientCountResults]) -> ScenarioReport {
    let (first_case, limit_text) = (&cases[0], format_thousands(connection_limit as f64));
    let mut text = format!(
        "Connection limit: {limit_text}\n\n{RATES_HEADER} Payments started | Median (ms) | Slowest (ms) |\n{}|\n",
        "|---".repeat(9)
    );
    let mut ratio_rows = Vec::new();
    for case in cases {
        let latencies: Vec<f64> = case.payments.iter().flatten().copied().collect();
        let [_, median, slowest] = match latencies.as_slice() {
            [] => ["–"; 3].map(String::from),
            latencies => min_median_max(latencies, |millis| *millis).map(format_thousands),
        };
        let started_payments_text = format!("{} of {}", latencies.len(), case.payments.len());
        let cells = format_rate_cells(case.clients, &case.rounds, &first_case.rounds);
        text += &format!("{cells} {started_payments_text} | {median} | {slowest} |\n");
        if case.clients > connection_limit {
            let [clients, base_clients] =
                [case, first_case].map(|case| format_thousands(case.clients as f64));
            ratio_rows.push(RatioRow {
                measurement: format!(
                    "Refusals/s with {clients} clients for {limit_text} connections ÷ with {base_clients}"
                ),
                figures: format_refusal_medians(&case.rounds, &first_case.rounds),
                ratio: ratio_min_median_max(&case.rounds, &first_case.rounds, |rates| rates.refusals),
            });
            ratio_rows.push(RatioRow {
                measurement: format!("Payments started ÷ sent on new connections, beside {clients} clients"),
                figures: format!("{started_payments_text}; median {median} ms, slowest {slowest} ms"),
                ratio: [latencies.len() as f64 / case.payments.len() as f64; 3],
            });
        }
    }
    ScenarioReport { text, json: json!({ "limit": connection_limit, "cases": cases }), ratio_rows }
}

fn format_median(rounds: &[OutcomeRates], rate: impl Fn(&OutcomeRates) -> f64) -> String {
    format_thousands(min_median_max(rounds, rate)[1])
}

/// Formats the cells under [`RATES_HEADER`].
fn format_rate_cells(
    client_count: usize,
    rounds: &[OutcomeRates],
    first_case_rounds: &[OutcomeRates],
) -> String {
    format!(
        "| {} | {} | {:.2} | {} | {} | {} |",
        format_thousands(client_count as f64),
        format_median(rounds, |rates| rates.refusals),
        ratio_min_median_max(rounds, first_case_rounds, |rates| rates.refusals)[1],
        format_median(rounds, |rates| rates.shed),
        format_median(rounds, |rates| rates.lost),
        format_median(rounds, |rates| rates.reconnects)
    )
}

fn format_refusal_medians(rounds: &[OutcomeRates], first_case_rounds: &[OutcomeRates]) -> String {
    [rounds, first_case_rounds]
        .map(|rounds| format!("{}/s", format_median(rounds, |rates| rates.refusals)))
        .join(" ÷ ")
}
