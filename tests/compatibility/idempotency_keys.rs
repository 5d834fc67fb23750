//! Tests that this build replays the idempotency keys that a release stored, on every route that takes one. A key is
//! stored with a hash of its command, so a request must lead to the same hash in every release.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cluster::{Cluster, ClusterSettings, PaymentProviderSimulator};

use super::openapi::{KeyedRoute, keyed_routes};
use super::recorded_call::RecordedCall;
use super::release::{RELEASES, Release};
use super::released_data::start_at;
use super::sample_sale::{incidents, keyed_requests, rules_3};

/// The keys of older releases are recorded only for the requests of the sample sale.
const OLDEST_RECORDED_RULES: u64 = 5;
const CALLS_FILE: &str = "keyed-responses.jsonl";
const TIME_FILE: &str = "keyed-at.txt";
pub(crate) const DATA_DIRECTORY: &str = "keyed";
/// A key starts the same sign-in only within one half of a period of this length.
const SIGN_IN_PERIOD_SECS: u64 = 900;

fn recorded_releases() -> impl Iterator<Item = Release> {
    RELEASES.into_iter().filter(|release| release.rules >= OLDEST_RECORDED_RULES)
}

fn prepare_cluster(release: Release) -> Cluster {
    let cluster = release.prepare_cluster(ClusterSettings {
        name: "released",
        storage_node_count: 1,
        shard_count: 1,
        segment_bytes: 1 << 20,
        limits_toml: "trusted_proxies = [\"192.0.2.1\"]",
        ..ClusterSettings::with_payment_provider()
    });
    rules_3::configure_credentials(&cluster);
    cluster
}

#[tokio::test]
async fn stored_keys_replay_and_refuse_other_requests() {
    for release in recorded_releases() {
        let mut cluster = prepare_cluster(release);
        let _provider = PaymentProviderSimulator::start(&cluster, "").await;
        release.unpack_directory(&cluster.file_path(""), DATA_DIRECTORY);
        fs::rename(cluster.file_path(DATA_DIRECTORY), cluster.file_path("nodes")).expect("the data");
        start_at(&mut cluster, &[1], release.read_time(TIME_FILE)).await;

        let calls = release.read_jsonl::<RecordedCall>(CALLS_FILE);
        let mut differences = Vec::new();
        for (call, next) in calls.iter().zip(&calls[1..]) {
            differences.extend(call.send_key_with_body_of(next, &cluster.api).await);
        }
        for call in &calls {
            differences.extend(call.replay_and_compare(&cluster.api, 1).await);
        }
        assert!(differences.is_empty(), "keys of {}: {differences:#?}", release.commit);

        if release.rules >= 7 {
            incidents::verify(release, &cluster).await;
        }
    }
}

#[test]
fn every_keyed_route_is_recorded_with_and_without_each_option() {
    for release in RELEASES {
        let recorded =
            recorded_releases().find(|recorded| recorded.rules >= release.rules).expect("a release");
        let calls = recorded.read_jsonl::<RecordedCall>(CALLS_FILE);

        let routes = keyed_routes(release);
        assert!(!routes.is_empty(), "every release has keyed routes");
        let gaps = Vec::from_iter(routes.iter().flat_map(|route| gaps(route, &calls)));
        assert!(
            gaps.is_empty(),
            "add to `keyed_requests.rs`, and record {} again: {gaps:#?}",
            recorded.commit
        );
    }
}

/// Lists the requests to `route` that `calls` lack.
fn gaps(route: &KeyedRoute, calls: &[RecordedCall]) -> Vec<String> {
    let name = format!("{} {}", route.method, route.path);
    let calls = Vec::from_iter(calls.iter().filter(|call| call.is_to(&route.method, &route.path)));
    if calls.is_empty() {
        return vec![name];
    }

    let mut gaps = Vec::new();
    for option in &route.options {
        let count = calls.iter().filter(|call| call.has_input(option)).count();
        if count == 0 {
            gaps.push(format!("{name} with {option}"));
        } else if count == calls.len() {
            gaps.push(format!("{name} without {option}"));
        }
    }
    gaps
}

#[tokio::test]
#[ignore = "writes fixtures; run `.ci/extended record`"]
async fn record() {
    let release = Release::from_env();
    if release.rules < OLDEST_RECORDED_RULES {
        return;
    }
    let mut cluster = prepare_cluster(release);
    let _provider = PaymentProviderSimulator::start(&cluster, "").await;

    // From the start of a period, the replays have several minutes in which the sign-ins are the same.
    let now = SystemTime::now();
    let into_period = now.duration_since(UNIX_EPOCH).expect("after 1970").as_secs() % SIGN_IN_PERIOD_SECS;
    let clock_lag = Duration::from_secs(into_period);
    start_at(&mut cluster, &[1], now - clock_lag).await;
    if release.rules >= 7 {
        Box::pin(incidents::record(release, &mut cluster)).await;
    }

    let mut calls = keyed_requests::run(release, &cluster.api, 1, "keys").await;
    calls.extend(keyed_requests::run_configured(&cluster, "configured").await);
    cluster.stop(1).await;

    release.write_jsonl(CALLS_FILE, &calls);
    release.write_time(TIME_FILE, SystemTime::now() - clock_lag);
    fs::rename(cluster.file_path("nodes"), cluster.file_path(DATA_DIRECTORY)).expect("the data");
    release.pack_directory(&cluster.file_path(""), DATA_DIRECTORY);
}
