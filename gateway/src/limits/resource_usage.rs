//! Prints the rate limiter's CPU cost, which is meaningful only in a release build:
//! `cargo test --release -p gateway --lib limits::resource_usage -- --ignored --nocapture`.

use std::hint::black_box;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use axum::http::{HeaderMap, HeaderValue};
use prometheus_client::registry::Registry;
use rustix::time::{ClockId, clock_gettime};

use super::{Limiter, LimiterConfig};
use crate::identity::{ApiTokens, Role};
use crate::metrics::Metrics;

const MILLION: u32 = 1_000_000;

fn new_limiter() -> Limiter {
    let limits = LimiterConfig { per_ip: "10/s burst 20".parse().ok(), ..LimiterConfig::default() };
    let mut tokens = ApiTokens::default();
    for (role, token) in
        [(Role::Viewer, "viewer-token-1"), (Role::Service, "service-token-1"), (Role::Admin, "admin-token-1")]
    {
        tokens.add(role, None, token).expect("a well-formed token");
    }
    Limiter::new(limits, "100/m".parse().ok(), tokens, 3, &Metrics::register(&mut Registry::default()))
}

fn admit_request(limiter: &Limiter, client: u32, headers: &HeaderMap) {
    let client = IpAddr::V4(Ipv4Addr::from_bits(client));
    // The result is ignored, because admitting and rejecting a request cost about the same.
    drop(black_box(limiter.admit_request(Some(client), headers)));
}

#[test]
#[ignore = "prints timings and asserts nothing"]
fn print_rate_limit_check_timings() {
    let no_token = HeaderMap::new();
    let mut with_token = HeaderMap::new();
    with_token.insert("authorization", HeaderValue::from_static("Bearer service-token-1"));
    for (name, client_count, headers) in [
        ("1 client", 1, &no_token),
        ("1,000 clients", 1_000, &no_token),
        ("1,000,000 clients", MILLION, &no_token),
        ("a shop's token", 1, &with_token),
    ] {
        let limiter = new_limiter();
        let slowest_first_request =
            (0..client_count).map(|client| cpu_time_of(|| admit_request(&limiter, client, headers))).max();
        let single_thread_nanos = nanos_per_check(&limiter, client_count, headers);
        let two_thread_nanos: Vec<f64> = std::thread::scope(|scope| {
            let handles = [0, 1].map(|_| scope.spawn(|| nanos_per_check(&limiter, client_count, headers)));
            handles.into_iter().map(|handle| handle.join().expect("no panic")).collect()
        });
        eprintln!(
            "{name}: {single_thread_nanos:.0} ns; two threads {two_thread_nanos:.0?} ns; slowest first request {slowest_first_request:?}"
        );
    }
}

/// Returns the nanoseconds per rate limit check. It uses thread CPU time to exclude other load on the
/// machine.
fn nanos_per_check(limiter: &Limiter, client_count: u32, headers: &HeaderMap) -> f64 {
    const CHECK_COUNT: u32 = 2_000_000;
    // The large stride defeats CPU prefetching. It is coprime to `client_count`, so it visits every client.
    let mut client = 0;
    let elapsed = cpu_time_of(|| {
        for _ in 0..CHECK_COUNT {
            client = (client + 514_229) % client_count;
            admit_request(limiter, client, headers);
        }
    });
    elapsed.as_secs_f64() * 1e9 / f64::from(CHECK_COUNT)
}

fn cpu_time_of(work: impl FnOnce()) -> Duration {
    let now = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).expect("CPU time is positive");
    let started_at = now();
    work();
    now() - started_at
}
