//! Tests that this build opens the data directories and the backups of each release without losing data.
//! The ignored `record` test creates those fixtures with the released binary.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cluster::invariants::{check_cluster_state, wait_until_caught_up};
use cluster::{
    Api, Cluster, ClusterSettings, NODE_IDS, PaymentProviderSimulator, Product, ReservationRequest,
    wait_until,
};
use futures_util::future::join_all;
use serde_json::Value;

use super::recorded_call::{
    RecordedCall, breaking_differences, has_released_default_type, json_array, json_str, record_get,
    send_as_admin,
};
use super::release::{Release, V0_1, V0_2, V0_3, V0_4, V0_5, V0_6, V0_7};
use super::sample_sale::rules_4::{self, Credentials};
use super::sample_sale::{
    self, WebhookReceiver, index_by_id, poll_events, rules_2, rules_3, rules_5, rules_6, rules_7,
};
use super::upgrade::{take_snapshots, wait_for_state_machine_upgrade};
use super::{TIMEOUT, cli_runner};

fn prepare_cluster(release: Release, name: &'static str, receiver: &WebhookReceiver) -> Cluster {
    let cluster = release.prepare_cluster(ClusterSettings {
        name,
        webhook_url: Some(receiver.url.clone()),
        segment_bytes: 1 << 20,
        ..ClusterSettings::with_payment_provider()
    });
    if release.rules >= 3 {
        rules_3::configure_credentials(&cluster);
    }
    cluster
}

#[tokio::test]
async fn data_directories_of_0_1_open_without_loss() {
    verify_data_directories(V0_1).await;
}

#[tokio::test]
async fn data_directories_of_0_2_open_without_loss() {
    verify_data_directories(V0_2).await;
}

#[tokio::test]
async fn data_directories_of_0_3_open_without_loss() {
    verify_data_directories(V0_3).await;
}

#[tokio::test]
async fn data_directories_of_0_4_open_without_loss() {
    verify_data_directories(V0_4).await;
}

#[tokio::test]
async fn data_directories_of_0_5_open_without_loss() {
    verify_data_directories(V0_5).await;
}

#[tokio::test]
async fn data_directories_of_0_6_open_without_loss() {
    verify_data_directories(V0_6).await;
}

#[tokio::test]
async fn data_directories_of_0_7_open_without_loss() {
    verify_data_directories(V0_7).await;
}

#[tokio::test]
async fn backup_of_0_1_restores_without_loss() {
    verify_backup(V0_1).await;
}

#[tokio::test]
async fn backup_of_0_2_restores_without_loss() {
    verify_backup(V0_2).await;
}

#[tokio::test]
async fn backup_of_0_3_restores_without_loss() {
    verify_backup(V0_3).await;
}

#[tokio::test]
async fn backup_of_0_4_restores_without_loss() {
    verify_backup(V0_4).await;
}

#[tokio::test]
async fn backup_of_0_5_restores_without_loss() {
    verify_backup(V0_5).await;
}

#[tokio::test]
async fn backup_of_0_6_restores_without_loss() {
    verify_backup(V0_6).await;
}

#[tokio::test]
async fn backup_of_0_7_restores_without_loss() {
    verify_backup(V0_7).await;
}

#[tokio::test]
async fn scheduled_backup_of_0_3_restores_without_loss() {
    verify_scheduled_backup(V0_3).await;
}

#[tokio::test]
async fn scheduled_backup_of_0_4_restores_without_loss() {
    verify_scheduled_backup(V0_4).await;
}

#[tokio::test]
async fn scheduled_backup_of_0_5_restores_without_loss() {
    verify_scheduled_backup(V0_5).await;
}

#[tokio::test]
async fn scheduled_backup_of_0_6_restores_without_loss() {
    verify_scheduled_backup(V0_6).await;
}

#[tokio::test]
async fn scheduled_backup_of_0_7_restores_without_loss() {
    verify_scheduled_backup(V0_7).await;
}

async fn verify_scheduled_backup(release: Release) {
    let receiver = WebhookReceiver::start().await;
    let mut cluster = prepare_cluster(release, "restored", &receiver);
    release.unpack_directory(&cluster.file_path(""), "scheduled");
    cli_runner::run_cli(&cluster, "backup verify --from scheduled").await;
    verify_restore_of_whole_sale(release, &mut cluster, "scheduled", &receiver).await;
}

/// Node 2 has snapshots and a log. Node 3 must replay its log.
#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn backup_from_data_of_each_release_restores_without_loss() {
    for (release, node) in [(V0_1, 2), (V0_2, 3), (V0_3, 3), (V0_4, 3), (V0_5, 3), (V0_6, 3), (V0_7, 3)] {
        let receiver = WebhookReceiver::start().await;
        let mut cluster = prepare_cluster(release, "restored", &receiver);
        release.unpack_directory(&cluster.file_path(""), "nodes");
        cli_runner::run_cli(&cluster, "backup --from-data nodes --out all").await;
        cli_runner::run_cli(&cluster, &format!("backup --from-data nodes/node-{node} --out one")).await;
        std::fs::remove_dir_all(cluster.file_path("nodes")).expect("old data");
        verify_restore_of_whole_sale(release, &mut cluster, "one", &receiver).await;
    }
}

/// Restores a backup that has the same state as the recorded data directories.
async fn verify_restore_of_whole_sale(
    release: Release,
    cluster: &mut Cluster,
    backup: &str,
    receiver: &WebhookReceiver,
) {
    let _provider = PaymentProviderSimulator::start(cluster, "").await;
    cluster.write_other_cluster_config("restored", &NODE_IDS, false);
    cli_runner::run_cli(cluster, &format!("restore --from {backup} --config restored.toml --no-paused"))
        .await;
    std::fs::rename(cluster.file_path("restored"), cluster.file_path("nodes")).expect("restored data");
    start_at_recorded_time(release, cluster, Duration::ZERO).await;
    check_cluster_state(cluster, &[]).await;
    // A restored cluster rejects the original cluster's event cursors.
    let calls = release.read_jsonl::<RecordedCall>("nodes-responses.jsonl");
    for call in
        calls.into_iter().filter(|call| !call.path.starts_with("/v1/events")).map(RecordedCall::after_restore)
    {
        assert_eq!(call.replay_and_compare(&cluster.api, 1).await, [""; 0]);
    }
    receiver.await_events(&index_by_id(&release.read_jsonl::<Value>("undelivered-events.jsonl"))).await;
    if release.rules >= 3 {
        rules_3::verify_credentials(release, cluster).await;
    }
    if release.rules >= 4 {
        Credentials::read(release).after_restore(&cluster.api).await.verify(cluster).await;
    }
}

async fn verify_data_directories(release: Release) {
    let receiver = WebhookReceiver::start().await;
    let mut cluster = prepare_cluster(release, "released", &receiver);
    let _provider = PaymentProviderSimulator::start(&cluster, "").await;
    release.unpack_directory(&cluster.file_path(""), "nodes");
    start_at_recorded_time(release, &mut cluster, Duration::ZERO).await;
    verify_recorded_responses(&cluster, release.read_jsonl("nodes-responses.jsonl")).await;

    let undelivered_events = index_by_id(&release.read_jsonl::<Value>("undelivered-events.jsonl"));
    receiver.await_events(&undelivered_events).await;
    let count = |events: &Value| {
        let events = events.as_object().expect("an object").values();
        events.filter(|event| has_released_default_type(event)).count()
    };
    assert_eq!(
        count(&receiver.events()),
        count(&undelivered_events),
        "the webhook resumes at its stored cursor"
    );

    // The same state must survive being rewritten in the current format.
    wait_for_state_machine_upgrade(&cluster).await;
    take_snapshots(&cluster, &[1, 3]).await;
    cluster.kill(&NODE_IDS);
    // The open sign-in lasts 15 minutes from the start of the recording, and must outlast the replays.
    start_at_recorded_time(release, &mut cluster, Duration::from_secs(300)).await;
    verify_recorded_responses(&cluster, release.read_jsonl("nodes-responses.jsonl")).await;
    if release.rules >= 4 {
        Credentials::read(release).verify(&cluster).await;
    }
    verify_sale_continues(release, &cluster).await;

    cluster.kill(&NODE_IDS);
    start_at_recorded_time(release, &mut cluster, Duration::from_secs(3 * 86_400)).await;
    wait_until("the stored holds expire", TIMEOUT, || async {
        let path = format!("/v1/products/{}/stock", shoe_product_id());
        let stock = record_get(&cluster.api, 1, &path).await.response;
        stock["held"] == 0 && stock["sold"] == 4
    })
    .await;
}

async fn verify_backup(release: Release) {
    let receiver = WebhookReceiver::start().await;
    let mut cluster = prepare_cluster(release, "restored", &receiver);
    let _provider = PaymentProviderSimulator::start(&cluster, "").await;
    release.unpack_directory(&cluster.file_path(""), "backup");
    // Configure no payment provider. With one, `restore` checks that the backed-up cluster has stopped by
    // connecting to its ports, and this test does not own those ports.
    cluster.write_other_cluster_config("restored", &NODE_IDS, false);
    cli_runner::run_cli(&cluster, "restore --from backup --config restored.toml").await;
    std::fs::rename(cluster.file_path("restored"), cluster.file_path("nodes")).expect("restored data");
    start_at_recorded_time(release, &mut cluster, Duration::ZERO).await;
    assert_eq!(record_get(&cluster.api, 1, "/v1/cluster").await.response["paused"], true);
    cli_runner::run_cli(&cluster, "cluster resume").await;
    let calls = release.read_jsonl("backup-responses.jsonl");
    verify_recorded_responses(&cluster, calls.into_iter().map(RecordedCall::after_restore).collect()).await;
    if release.rules >= 6 {
        let recorded = index_by_id(&release.read_jsonl::<Value>("backup-events.jsonl"));
        let restored = index_by_id(&poll_events(&cluster.api, 1, &mut None).await);
        assert_eq!(breaking_differences("", &recorded, &restored), [""; 0]);
    }
    if release.rules >= 4 {
        Credentials::read(release).after_restore(&cluster.api).await.verify(&cluster).await;
    }
    verify_sale_continues(release, &cluster).await;
}

/// Starts the nodes with their clocks set to `elapsed` after the fixtures were recorded, so that the test
/// does not depend on the date.
async fn start_at_recorded_time(release: Release, cluster: &mut Cluster, elapsed: Duration) {
    start_at(cluster, &NODE_IDS, release.read_time("recorded-at.txt") + elapsed).await;
}

pub(crate) async fn start_at(cluster: &mut Cluster, nodes: &[u64], time: SystemTime) {
    let millis = |time: SystemTime| {
        i64::try_from(time.duration_since(UNIX_EPOCH).expect("after 1970").as_millis()).expect("in range")
    };
    for &node in nodes {
        cluster.install_clock(node).set_offset_ms(millis(time) - millis(SystemTime::now()));
    }
    cluster.start_and_wait(nodes).await;
}

async fn verify_recorded_responses(cluster: &Cluster, calls: Vec<RecordedCall>) {
    check_cluster_state(cluster, &[]).await;
    let mut differences = Vec::new();
    for calls in calls.chunks(32) {
        for node in NODE_IDS {
            let replays = calls.iter().map(|call| call.replay_and_compare(&cluster.api, node));
            differences.extend(join_all(replays).await.concat());
        }
    }
    assert!(differences.is_empty(), "{differences:#?}");
}

async fn verify_sale_continues(release: Release, cluster: &Cluster) {
    verify_buyer_limits(cluster).await;
    if release.rules >= 7 {
        rules_7::verify_sale_continues(&cluster.api, "snapshot").await;
    }
    if release.rules >= 6 {
        rules_6::verify_sale_continues(&cluster.api, "snapshot").await;
    }
    if release.rules >= 5 {
        rules_5::verify_sale_continues(&cluster.api, "snapshot").await;
    }
    if release.rules >= 4 {
        rules_4::verify_sale_continues(&cluster.api, "snapshot").await;
    }
    if release.rules >= 3 {
        rules_3::verify_credentials(release, cluster).await;
        rules_3::verify_sale_continues(&cluster.api, "snapshot").await;
    }
    if release.rules >= 2 {
        rules_2::verify_sale_continues(release, cluster, "snapshot").await;
    }
}

fn shoe_product_id() -> String {
    format!("{}.shoe", Product::on_shard(0, "snapshot", 0).id)
}

/// Checks that the stored reservation of the buyer "holds" and the stored order of the buyer "keeps" still
/// count against their purchase limits, and that a new buyer can still reserve.
async fn verify_buyer_limits(cluster: &Cluster) {
    for (buyer, status, code) in
        [("holds", 403, "limit_reached"), ("keeps", 403, "limit_reached"), ("new", 201, "")]
    {
        let reservation_request = ReservationRequest::new(&shoe_product_id(), buyer, "another");
        let response = send_as_admin(&cluster.api, 1, reservation_request.to_api_request()).await;
        assert_eq!((response.status, response.str_field("code")), (status, code), "{buyer}");
    }
}

#[tokio::test]
#[ignore = "writes fixtures; run `.ci/extended record`"]
async fn record() {
    let release = Release::from_env();
    let receiver = WebhookReceiver::start().await;
    let mut cluster = prepare_cluster(release, "released", &receiver);
    let _provider = PaymentProviderSimulator::start(&cluster, "").await;
    if (6..=7).contains(&release.rules) {
        cluster.node(rules_6::PINNED_NODE).set_env("FLASHSALE__CLUSTER__API_VERSION", "0.4.0");
    }
    if release.rules >= 2 {
        rules_2::start_with_archive(release, &mut cluster).await;
    } else {
        cluster.start_all().await;
    }
    if release.rules >= 6 {
        rules_6::record_rejoin(&mut cluster).await;
    }
    if release.rules >= 3 {
        rules_3::record_credentials(release, &cluster).await;
    }
    if release.rules >= 4 {
        rules_4::record_credentials_and_mail(release, &cluster.api).await;
    }
    let api = cluster.api.clone();
    let mut cursor = sample_sale::await_subscription(&cluster, &receiver).await;

    let mut recorded_writes = sample_sale::run(release, &api, 1, "snapshot").await;
    if release.rules >= 6 {
        recorded_writes.extend(rules_6::record_pinned_results(&api).await);
    }
    wait_until_caught_up(&cluster).await;
    let events = index_by_id(&poll_events(&api, 1, &mut cursor).await);
    receiver.await_events(&events).await;
    receiver.refuse_deliveries();
    cli_runner::run_cli(&cluster, "backup --out backup").await;
    release.pack_directory(&cluster.file_path(""), "backup");
    // A restored cluster keeps the events, but rejects the original cluster's event cursors. Each filter must
    // therefore select at most one page.
    let mut recorded_reads = record_all_reads(release, &api, &["snapshot"]).await;
    recorded_reads.retain(|read| !read.path.starts_with("/v1/events"));
    let mut filters = match release.rules {
        1 => vec![""],
        2 => vec!["&types=product,adjustment,order,refund", "&types=reservation", rules_2::OPT_IN_EVENTS],
        3..=5 => vec!["&types=product", "&types=adjustment,order,refund", "&types=reservation"],
        _ => Vec::new(),
    };
    if release.rules >= 3 {
        filters.extend([rules_2::OPT_IN_EVENTS, rules_3::OPT_IN_EVENTS]);
    }
    for filter in filters {
        let mut events = record_get(&api, 1, &format!("/v1/events?limit=100{filter}")).await;
        assert_eq!(events.response["has_more"], false);
        events.response.as_object_mut().expect("a page").remove("next_cursor");
        recorded_reads.push(events);
    }
    if release.rules >= 6 {
        // This sale has more than a page of the default types.
        release.write_jsonl("backup-events.jsonl", &poll_events(&api, 1, &mut None).await);
    }
    release.write_jsonl("backup-responses.jsonl", &[recorded_writes.clone(), recorded_reads].concat());

    // Node 3 takes no snapshot here. A later comparison of state hashes then checks its log replay against
    // the snapshots that nodes 1 and 2 load.
    take_snapshots(&cluster, &[1, 2]).await;
    recorded_writes.extend(sample_sale::run(release, &api, 1, "tail").await);
    wait_until_caught_up(&cluster).await;
    release.write_jsonl("undelivered-events.jsonl", &poll_events(&api, 1, &mut cursor).await);
    release.write_jsonl(
        "nodes-responses.jsonl",
        &[recorded_writes, record_all_reads(release, &api, &["snapshot", "tail"]).await].concat(),
    );
    cluster.stop(1).await;
    cluster.kill(&[2, 3]);
    release.pack_directory(&cluster.file_path(""), "nodes");
    if release.rules >= 3 {
        record_scheduled_backups(release, &mut cluster).await;
    }
    release.write_time("recorded-at.txt", SystemTime::now());
}

/// Records two backups, so that the newer one refers to files that the older one stored.
async fn record_scheduled_backups(release: Release, cluster: &mut Cluster) {
    rules_3::configure_backups(cluster, "3s");
    cluster.start_all().await;
    rules_3::await_backups(cluster, 2).await;
    cluster.kill(&NODE_IDS);
    release.pack_directory(&cluster.file_path(""), "scheduled");
}

/// Records the response for every page of each list endpoint, and for each listed item fetched by its id. The
/// pages are small, so that the recording includes pagination cursors.
async fn record_all_reads(release: Release, api: &Api, sale_names: &[&str]) -> Vec<RecordedCall> {
    let mut reads = Vec::new();
    for list in ["products", "reservations", "orders", "events"] {
        let mut next_path = Some(format!("/v1/{list}?limit=8"));
        while let Some(path) = next_path {
            let call = record_get(api, 1, &path).await;
            let page = &call.response;
            for item in json_array(&page["data"]) {
                if list != "events" {
                    reads.push(record_get(api, 1, &format!("/v1/{list}/{}", json_str(&item["id"]))).await);
                } else if item["type"] == "refund" {
                    reads.push(
                        record_get(api, 1, &format!("/v1/refunds/{}", json_str(&item["data"]["id"]))).await,
                    );
                }
            }
            next_path = (page["has_more"] == true)
                .then(|| format!("/v1/{list}?limit=8&after={}", json_str(&page["next_cursor"])));
            reads.push(call);
        }
    }
    if release.rules >= 2 {
        reads.extend(rules_2::record_reads(api, sale_names).await);
    }
    if release.rules >= 3 {
        reads.extend(rules_3::record_reads(api, sale_names).await);
    }
    if release.rules >= 4 {
        reads.extend(rules_4::record_reads(api, sale_names).await);
    }
    if release.rules >= 5 {
        reads.extend(rules_5::record_reads(api, sale_names).await);
    }
    if release.rules >= 6 {
        reads.extend(rules_6::record_reads(api, sale_names).await);
    }
    if release.rules >= 7 {
        reads.extend(rules_7::record_reads(api, sale_names).await);
        reads.iter_mut().for_each(rules_7::remove_sale_summary);
    }
    reads
}
