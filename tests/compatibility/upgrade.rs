//! Tests a rolling upgrade of three nodes and a gateway from a released binary to the current build. Meanwhile, buyers make
//! purchases, visitors pass a gate, a webhook receives events, and a client polls for events.

mod older_release;

use std::collections::BTreeSet;
use std::future::ready;
use std::time::Duration;

use cluster::invariants::{check_cluster_state, check_idempotent_replays, replica_hashes};
use cluster::{
    Api, ApiRequest, BackgroundTask, BuyerLoad, Cluster, ClusterSettings, LoadProfile, NODE_IDS,
    PaymentProviderSimulator, Product, ReservationAttempt, StopSignal, wait_until, wait_until_empty,
};
use serde_json::{Value, json};

use super::TIMEOUT;
use super::recorded_call::{RecordedCall, breaking_differences, has_released_default_type, json_str};
use super::release::{Release, V0_7};
use super::sample_sale::rules_4::{self, Credentials};
use super::sample_sale::{
    self, WebhookReceiver, index_by_id, keyed_requests, poll_events, rules_5, rules_6, rules_7,
};
use crate::chaos::fair_access::gate::start_moving_line;

const SHARD_IDS: [u16; 3] = [0, 1, 2];
const GATEWAY: u64 = 4;

#[derive(Clone, Copy, Debug)]
enum Build {
    Released,
    Current,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary; run `.ci/extended upgrade`"]
async fn rolling_upgrade_loses_no_reservations_or_events() {
    let release = V0_7;
    let receiver = WebhookReceiver::start().await;
    let webhook_url = Some(receiver.url.clone());
    let extra_log_filter = ClusterSettings::with_small_log().extra_log_filter;
    let mut cluster = release.prepare_cluster(ClusterSettings {
        webhook_url,
        extra_log_filter,
        gateway_count: 1,
        ..ClusterSettings::with_payment_provider()
    });
    let _payment_simulator = PaymentProviderSimulator::start(&cluster, "").await;
    NODE_IDS.into_iter().for_each(|node| select_build(&mut cluster, node, Build::Released));
    select_build(&mut cluster, GATEWAY, Build::Released);
    cluster.start_all().await;
    let api = cluster.api.clone();
    let mut start_cursor = sample_sale::await_subscription(&cluster, &receiver).await;
    let event_poller =
        BackgroundTask::spawn(|stop| poll_events_until_stopped(api.clone(), start_cursor.clone(), stop));
    let mut loads = Vec::new();
    for shard in SHARD_IDS {
        let profile = LoadProfile { buyer_count: 3, pay_percent: 60, ..LoadProfile::default() };
        loads.push(BuyerLoad::start(&cluster, Product::on_shard(shard, "load", 1_000_000), profile).await);
    }
    let mut writes = sample_sale::run(release, &api, 1, "released").await;
    let credentials = Credentials::create(&api).await;
    let line = start_moving_line(&cluster).await;

    restart_with_build(&mut cluster, 1, Build::Current).await;
    verify_mixed_versions(release, &cluster, "one-upgraded", [1, 3], &credentials, &mut writes).await;
    writes.extend(verify_keys_replay_on_both_builds(release, &api).await);
    restart_with_build(&mut cluster, 2, Build::Current).await;
    restart_with_build(&mut cluster, GATEWAY, Build::Current).await;
    install_snapshots_on_released_node(&mut cluster).await;
    verify_mixed_versions(release, &cluster, "two-upgraded", [GATEWAY, 3], &credentials, &mut writes).await;
    // The released build must read the snapshots and the log that the current build wrote, and the journal that it has
    // cut after a crash.
    cluster.kill(&[2]);
    cluster.start_and_wait(&[2]).await;
    restart_with_build(&mut cluster, 2, Build::Released).await;
    restart_with_build(&mut cluster, GATEWAY, Build::Released).await;
    verify_mixed_versions(release, &cluster, "rolled-back", [1, GATEWAY], &credentials, &mut writes).await;
    restart_with_build(&mut cluster, 2, Build::Current).await;
    restart_with_build(&mut cluster, 3, Build::Current).await;
    restart_with_build(&mut cluster, GATEWAY, Build::Current).await;
    wait_for_state_machine_upgrade(&cluster).await;
    credentials.verify(&cluster).await;
    verify_idempotent_replays(&api, &writes).await;
    rules_4::verify_sale_continues(&api, "released").await;
    rules_5::verify_sale_continues(&api, "released").await;
    rules_6::verify_sale_continues(&api, "released").await;
    rules_7::verify_sale_continues(&api, "released").await;

    cluster.stop(3).await;
    select_build(&mut cluster, 3, Build::Released);
    let exit = cluster.start_expecting_exit(3).await;
    assert!(exit.status != 0 && exit.stderr.contains("newer flashsale"), "{exit:?}");
    select_build(&mut cluster, 3, Build::Current);
    cluster.start_and_wait(&[3]).await;

    let mut buyer_request_history = Vec::new();
    for load in loads {
        load.wait_for_reserved_units(20).await;
        buyer_request_history.extend(load.stop().await);
    }
    eprintln!("verified {} turns at the gate", line.stop().await);
    check_cluster_state(&cluster, &buyer_request_history).await;
    let mut polled_events = event_poller.stop().await;
    let mut stored_events = poll_events(&api, 3, &mut start_cursor).await;
    for events in [&mut polled_events, &mut stored_events] {
        events.retain(has_released_default_type);
    }
    verify_events(&stored_events, &polled_events, &receiver, &buyer_request_history).await;
    check_idempotent_replays(&cluster, &buyer_request_history).await;
    eprintln!("verified {} reservations and {} events", buyer_request_history.len(), stored_events.len());
}

/// Selects the binary for a node's next start.
fn select_build(cluster: &mut Cluster, node: u64, build: Build) {
    cluster.timeline.record(format!("node {node} gets the {build:?} build"));
    let released_binary = std::env::var("FLASHSALE_RELEASED_BIN").expect("FLASHSALE_RELEASED_BIN is set");
    match build {
        Build::Released => cluster.node(node).set_binary(&released_binary),
        Build::Current => cluster.node(node).set_wrapper_command(Vec::new()),
    }
}

async fn restart_with_build(cluster: &mut Cluster, node: u64, build: Build) {
    assert!(cluster.stop(node).await.success());
    select_build(cluster, node, build);
    cluster.start_and_wait(&[node]).await;
}

/// Makes node 3, which runs the released build, install snapshots written by the current build. Keeps node 3
/// down until the upgraded nodes have compacted the log entries that it is missing.
async fn install_snapshots_on_released_node(cluster: &mut Cluster) {
    let replica_status = async |api: &Api, node, shard| api.shard(node, shard).await?.replica(node);
    let api = &cluster.api.clone();
    for shard in SHARD_IDS {
        assert_eq!(replica_status(api, 3, shard).await.expect("a status").snapshot_index, 0);
    }
    cluster.kill(&[3]);
    for shard in SHARD_IDS {
        let last_index = replica_status(api, 1, shard).await.expect("a status").last_log_index;
        let target_index = last_index + 2 * node::Config::DEFAULT_RETAINED_ENTRY_COUNT;
        wait_until("the log grows", TIMEOUT, || async {
            replica_status(api, 1, shard).await.is_some_and(|replica| replica.applied_index > target_index)
        })
        .await;
    }
    take_snapshots(cluster, &[1, 2]).await;
    for node in [1, 2] {
        wait_until("the logs are compacted", TIMEOUT, || {
            ready(cluster.node(node).count_in_log("purge log") >= SHARD_IDS.len())
        })
        .await;
    }
    cluster.start_and_wait(&[3]).await;
    // Node 3's log is too small to trigger a snapshot, so any snapshot that it has came from a leader.
    for shard in SHARD_IDS {
        wait_until("the released node installs an upgraded leader's snapshot", TIMEOUT, || async {
            let index = async |node| {
                replica_status(api, node, shard).await.map_or(0, |replica| replica.snapshot_index)
            };
            let installed = index(3).await;
            installed > 0 && [index(1).await, index(2).await].contains(&installed)
        })
        .await;
    }
}

/// Checks a cluster with both builds, by a sale through a node of each.
async fn verify_mixed_versions(
    release: Release,
    cluster: &Cluster,
    phase_name: &str,
    [current_node, released_node]: [u64; 2],
    credentials: &Credentials,
    writes: &mut Vec<RecordedCall>,
) {
    let api = &cluster.api;
    credentials.verify(cluster).await;

    writes.extend(sample_sale::run(release, api, current_node, &format!("{phase_name}-current")).await);
    let released_node_writes =
        sample_sale::run(release, api, released_node, &format!("{phase_name}-released")).await;
    verify_idempotent_replays(api, &released_node_writes).await;
    writes.extend(released_node_writes);
    for node in [1, 3] {
        wait_until_empty("all state hashes agree", TIMEOUT, || async {
            replica_hashes::violations(
                &api.fetch_audit(node).await.unwrap_or_default(),
                SHARD_IDS.len(),
                NODE_IDS.len(),
            )
        })
        .await;
        assert!(
            runs_state_machine_version(api, node, release.rules).await,
            "new rules are active in a mixed cluster"
        );
    }
}

/// Stores keys through each build, and retries them on both. Returns the calls.
async fn verify_keys_replay_on_both_builds(release: Release, api: &Api) -> Vec<RecordedCall> {
    let current_writes = Box::pin(keyed_requests::run(release, api, 1, "keys-current")).await;
    for write in &current_writes {
        write.assert_replayed_by(api, 3).await;
    }

    let released_writes = Box::pin(keyed_requests::run(release, api, 3, "keys-released")).await;
    verify_idempotent_replays(api, &released_writes).await;
    [current_writes, released_writes].concat()
}

async fn verify_idempotent_replays(api: &Api, writes: &[RecordedCall]) {
    for write in writes {
        for node in NODE_IDS {
            assert_eq!(write.replay_and_compare(api, node).await, [""; 0]);
        }
    }
}

/// Polls the nodes for events in turn. All polls share one cursor, so each build must accept the cursors of
/// the other build.
async fn poll_events_until_stopped(api: Api, mut cursor: Option<String>, stop: StopSignal) -> Vec<Value> {
    let (mut events, mut interval) = (Vec::new(), tokio::time::interval(Duration::from_millis(50)));
    for node in NODE_IDS.into_iter().cycle() {
        interval.tick().await;
        let is_last = stop.is_set();
        events.extend(poll_events(&api, node, &mut cursor).await);
        if is_last {
            break;
        }
    }
    events
}

/// Checks that every granted reservation has an event, and that the webhook receiver and the polling client
/// both received every event.
async fn verify_events(
    stored_events: &[Value],
    polled_events: &[Value],
    receiver: &WebhookReceiver,
    buyer_request_history: &[ReservationAttempt],
) {
    let event_object_ids: BTreeSet<&str> =
        stored_events.iter().map(|event| json_str(&event["data"]["id"])).collect();
    assert!(
        buyer_request_history
            .iter()
            .filter_map(ReservationAttempt::reservation)
            .all(|id| event_object_ids.contains(id))
    );
    let event_ids: Value = stored_events.iter().map(|event| (json_str(&event["id"]), json!({}))).collect();
    receiver.await_events(&event_ids).await;
    assert_eq!(breaking_differences("", &event_ids, &index_by_id(polled_events)), [""; 0]);
    assert_eq!(breaking_differences("", &index_by_id(polled_events), &index_by_id(stored_events)), [""; 0]);
}

async fn runs_state_machine_version(api: &Api, node: u64, version: u64) -> bool {
    // The metric is summed over the shards.
    api.metric_sum(node, "flashsale_rules", "").await == Some(version * SHARD_IDS.len() as u64)
}

pub(crate) async fn wait_for_state_machine_upgrade(cluster: &Cluster) {
    for node in NODE_IDS {
        wait_until("the current rules are active", TIMEOUT, || {
            runs_state_machine_version(&cluster.api, node, engine::MAX_STATE_MACHINE_VERSION.into())
        })
        .await;
    }
}

/// Downloads a snapshot of each shard from `nodes`. This makes the nodes write snapshots and compact their
/// logs.
pub(crate) async fn take_snapshots(cluster: &Cluster, nodes: &[u64]) {
    for &node in nodes {
        for shard in SHARD_IDS {
            let request = ApiRequest::get(format!("/v1/cluster/shards/{shard}/snapshot")).with_admin_token();
            wait_until("a snapshot is written", TIMEOUT, || async {
                cluster.api.client.send_for_text(node, &request).await.is_some()
            })
            .await;
        }
    }
}
