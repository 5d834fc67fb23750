//! Measures memory use and fan-out latency with 20,000 subscribers to one product's stock stream.
//!
//! The HTTP server runs in this process, backed by the real shard state machine. The subscribers run in a
//! child process on the same machine. The benchmark prints the memory per stream and the time from a
//! reservation until the last subscriber sees it. It also prints this process's CPU time per stock change and
//! while idle.
//!
//! Run with `cargo bench -p gateway --bench streams -- 5000`. The argument is the number of subscribers.

#![allow(clippy::print_stdout, clippy::unwrap_used)]

#[allow(dead_code, unused_imports, reason = "only the tests use all of it")]
#[path = "../tests/gateway/fake_backend/mod.rs"]
mod fake_backend;
mod subscribers;

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

use axum::body::Body;
use axum::http::{Method, Request};
use gateway::{ApiTokens, App, BuyerAuth, Config, ConnectionConfig, Role, serve};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::ClockId;
use subscribers::{clock_ms, now_ms};
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tower::ServiceExt;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// File descriptors reserved for uses other than streams.
const RESERVED_FILE_DESCRIPTORS: u64 = 50;
const STOCK_CHANGE_COUNT: u64 = 20;
/// How long idle CPU time is measured. It is long enough for every stream to send one heartbeat.
const IDLE_PERIOD: Duration = Duration::from_secs(15);

fn main() {
    // Disable huge pages, as the production server does. With them, untouched memory counts as resident.
    rustix::thread::disable_transparent_huge_pages(true).unwrap();
    let files_max = raise_open_file_limit();
    let arguments: Vec<String> = std::env::args().collect();
    if let Some(flag_index) = arguments.iter().position(|argument| argument == "--subscribers") {
        return subscribers::run(&arguments[flag_index + 1], arguments[flag_index + 2].parse().unwrap());
    }
    let requested_subscriber_count =
        arguments.iter().filter_map(|argument| argument.parse().ok()).next().unwrap_or(20_000);
    let subscriber_count = requested_subscriber_count.min(files_max - RESERVED_FILE_DESCRIPTORS);
    tokio::runtime::Runtime::new().unwrap().block_on(run(subscriber_count));
}

/// Raises the open-file limit to the hard limit and returns it.
fn raise_open_file_limit() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let max = limit.maximum.unwrap_or(1 << 20);
    setrlimit(Resource::Nofile, Rlimit { current: Some(max), maximum: limit.maximum }).unwrap();
    max
}

async fn run(subscriber_count: u64) {
    let app = build_app();
    send(&app, Method::PUT, "/v1/products/phone", "", PRODUCT_BODY).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (stop, stopped) = oneshot::channel::<()>();
    let server = tokio::spawn(serve(listener, app.clone(), async { stopped.await.unwrap() }));
    let kib_before = resident_kib();
    let mut subscriber_process = Command::new(std::env::current_exe().unwrap())
        .args(["--subscribers", &address, &subscriber_count.to_string()])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines =
        BufReader::new(subscriber_process.stdout.take().unwrap()).lines().map(|line| line.unwrap());
    assert_eq!(lines.next().as_deref(), Some("all subscribed"));
    let kib_after = resident_kib();
    println!(
        "{subscriber_count} streams: {} MiB resident, {} MiB before opening them",
        kib_after >> 10,
        kib_before >> 10
    );
    println!("per stream: {:.1} KiB", (kib_after - kib_before) as f64 / subscriber_count as f64);

    let (mut latencies, cpu_before) = (Vec::new(), cpu_ms());
    for change in 1..=STOCK_CHANGE_COUNT {
        let started_at = now_ms();
        send(&app, Method::POST, "/v1/products/phone/reservations", &format!("b-{change}"), RESERVATION_BODY)
            .await;
        latencies.push(lines.next().unwrap().parse::<f64>().unwrap() - started_at);
    }
    let cpu_ms_per_change = (cpu_ms() - cpu_before) / STOCK_CHANGE_COUNT as f64;
    latencies.sort_by(f64::total_cmp);
    let (median, max) = (latencies[latencies.len() / 2], latencies[latencies.len() - 1]);
    println!(
        "fan-out latency: median {median:.0} ms, max {max:.0} ms; {cpu_ms_per_change:.0} ms of CPU time per change"
    );

    let cpu_before = cpu_ms();
    tokio::time::sleep(IDLE_PERIOD).await;
    println!("{} s idle: {:.0} ms of CPU time", IDLE_PERIOD.as_secs(), cpu_ms() - cpu_before);
    println!("resident at the end: {} MiB", resident_kib() >> 10);
    stop.send(()).unwrap();
    println!("{:?}", server.await.unwrap());
    subscriber_process.wait().unwrap();
}

const PRODUCT_BODY: &str =
    r#"{"name":"Phone","price":{"amount":1,"currency":"usd"},"stock":1000,"payment":"external"}"#;
const RESERVATION_BODY: &str = r#"{"quantity":1}"#;

fn build_app() -> App {
    let mut api_tokens = ApiTokens::default();
    api_tokens.add(Role::Admin, None, "admin").unwrap();
    let connection_config = ConnectionConfig { connections_max: 1 << 20, ..ConnectionConfig::default() };
    let config = Config {
        buyer_auth: BuyerAuth::Open,
        api_tokens,
        connection_config,
        streams_max: 1 << 20,
        ..Config::default()
    };
    fake_backend::FakeBackend::new().into_gateway(config).public_app()
}

async fn send(app: &App, method: Method, path: &str, buyer: &str, body: &'static str) {
    let request = Request::builder().method(method).uri(path).header("content-type", "application/json");
    let request = request.header("authorization", "Bearer admin").header("idempotency-key", "k");
    let request = if buyer.is_empty() { request } else { request.header("buyer-id", buyer) };
    let response = app.clone().oneshot(request.body(Body::from(body)).unwrap()).await.unwrap();
    assert_eq!(response.status(), 201);
}

fn cpu_ms() -> f64 {
    clock_ms(ClockId::ProcessCPUTime)
}

fn resident_kib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().trim_end_matches(" kB").parse().unwrap()
}
