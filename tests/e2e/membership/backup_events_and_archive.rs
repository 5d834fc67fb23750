//! Tests that a backup includes the event journal and the order archive.

use std::future::{IntoFuture, ready};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use axum::extract::{DefaultBodyLimit, State};
use axum::http::StatusCode;
use axum::{Json, Router};
use cluster::{ApiRequest, Cluster, ClusterSettings, NODE_IDS, shard_of, wait_until};
use serde_json::{Value, json};

use crate::e2e::archive::backdated_sale::{BackdatedSale, TIMEOUT, files_under, id_of};

const ERASED_BUYER: &str = "erika-mustermann";

/// A webhook receiver. It holds the accepted deliveries, or `None` while it is down.
#[derive(Clone, Default)]
struct WebhookReceiver(Arc<Mutex<Option<Vec<Value>>>>);

impl WebhookReceiver {
    /// Starts a receiver that is down, and returns its URL.
    async fn start() -> (WebhookReceiver, String) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}/", listener.local_addr().expect("an address"));
        let receive = async |State(receiver): State<WebhookReceiver>, Json(body): Json<Value>| {
            let accepted = receiver.deliveries().as_mut().map(|deliveries| deliveries.push(body));
            accepted.map_or(StatusCode::SERVICE_UNAVAILABLE, |()| StatusCode::NO_CONTENT)
        };
        let receiver = WebhookReceiver::default();
        let app = Router::new().fallback(receive).layer(DefaultBodyLimit::disable());
        drop(tokio::spawn(axum::serve(listener, app.with_state(receiver.clone())).into_future()));
        (receiver, url)
    }

    fn deliveries(&self) -> MutexGuard<'_, Option<Vec<Value>>> {
        self.0.lock().expect("lock is not poisoned")
    }

    /// Accepts deliveries until it has all of `events`. Returns the number of events reported as missed.
    async fn receive_all(&self, events: &[Value]) -> u64 {
        *self.deliveries() = Some(Vec::new());
        let has_all = || {
            let deliveries = self.deliveries();
            let received =
                deliveries.iter().flatten().flat_map(|body| body["data"].as_array().expect("a list"));
            let received: Vec<&Value> = received.collect();
            ready(events.iter().all(|event| received.contains(&event)))
        };
        wait_until("the webhook has every event", TIMEOUT, has_all).await;
        self.deliveries().iter().flatten().map(|body| body["missed"].as_u64().expect("a number")).sum()
    }
}

/// Returns the whole event feed, ordered by id.
pub(super) async fn read_event_feed(sale: &BackdatedSale) -> Vec<Value> {
    let (mut events, mut cursor_param) = (Vec::new(), String::new());
    loop {
        let page = sale
            .read_from(1, &ApiRequest::get(format!("/v1/events?limit=100{cursor_param}")).with_admin_token())
            .await;
        events.extend_from_slice(page["data"].as_array().expect("a list"));
        if page["has_more"] == false {
            events.sort_by_key(|event| id_of(event).to_owned());
            return events;
        }
        cursor_param = format!("&after={}", page["next_cursor"].as_str().expect("a cursor"));
    }
}

/// Replaces the cluster with a new cluster that is restored from the directory `backup`.
async fn restore_and_start(cluster: &mut Cluster) {
    let nodes = cluster.running_nodes();
    cluster.kill(&nodes);
    let config = cluster.write_other_cluster_config("restored", &nodes, false);
    cluster.run_cli(&[], "restore --from backup --config restored.toml --no-paused").await.assert_success();
    nodes.into_iter().for_each(|node| cluster.start_node_with_config(node, &config));
    cluster.wait_until_ready().await;
}

/// Returns the journal segment files under `dir` for the shard that stores `product`, oldest first.
fn journal_segments(dir: &Path, product: &str) -> Vec<PathBuf> {
    let mut files = files_under(&dir.join(format!("journal/{}", shard_of(product))));
    files.retain(|path| path.extension().is_some_and(|extension| extension != "floor"));
    files.sort();
    files
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/slow-tests"]
async fn restored_cluster_has_pending_events_and_archived_orders_but_no_erased_buyer() {
    let (receiver, url) = WebhookReceiver::start().await;
    let mut sale =
        BackdatedSale::start(ClusterSettings { webhook_url: Some(url), ..ClusterSettings::light_load() })
            .await;
    for product in ["shoe", "hat", "running"] {
        sale.put_product(product, json!({})).await;
    }
    let archived_order = sale.buy("shoe", "ann", "shoe").await;
    sale.buy("shoe", ERASED_BUYER, "erased").await;
    sale.buy("hat", "bob", "hat").await;
    sale.archive_and_advance_clocks(&["shoe", "hat"], 3).await;
    // Emit enough events that the backup must download them in several pages.
    let metadata: Value = (0..30).map(|key| (key.to_string(), "x".repeat(500))).collect();
    for number in 0..80 {
        let request = ApiRequest::post("/v1/products/running/reservations").buyer(format!("b-{number}"));
        sale.send_expecting_success(
            &request.idempotency_key("hold").body(json!({ "quantity": 1, "metadata": metadata })),
        )
        .await;
    }
    // Erasing a buyer makes the leader rewrite the archive file with that buyer's order. The backup starts
    // before that rewrite, and must still contain nothing about the buyer.
    sale.send_expecting_success(
        &ApiRequest::post(format!("/v1/buyers/{ERASED_BUYER}/erase")).with_admin_token(),
    )
    .await;
    let backup_output = sale.cluster.run_cli(&NODE_IDS, "backup --out backup --json").await.json();
    assert_eq!(backup_output["manifest"]["format"], 2);
    for path in files_under(&sale.cluster.file_path("backup")) {
        let bytes = std::fs::read(&path).expect("file is readable");
        let has_buyer = bytes.windows(ERASED_BUYER.len()).any(|window| window == ERASED_BUYER.as_bytes());
        let mode = std::fs::metadata(&path).expect("file exists").permissions().mode();
        assert_eq!((has_buyer, mode & 0o777), (false, 0o600), "{}", path.display());
        let name = path.file_name().and_then(|name| name.to_str()).expect("a name");
        assert!(name == "manifest.json" || backup_output.to_string().contains(name), "{name} is not listed");
    }
    let (orders, events) = (sale.all_orders(1).await, read_event_feed(&sale).await);
    assert!(events.len() > 60, "{}", events.len());
    sale.buy("running", "after-the-backup", "lost").await;
    check_download_errors(&sale).await;
    check_damaged_backup_is_refused(&sale.cluster).await;

    restore_and_start(&mut sale.cluster).await;
    assert!(read_event_feed(&sale).await == events, "the feed differs");
    assert_eq!(receiver.receive_all(&events).await, 0);
    for node in NODE_IDS {
        assert_eq!(sale.all_orders(node).await, orders);
    }
    sale.send_expecting_success(&cluster::refund_request(&archived_order, "late", json!({ "amount": 300 })))
        .await;
    assert_eq!(sale.get(&format!("/v1/orders/{archived_order}")).await["refunded_amount"], 300);
    // New events reuse the sequence numbers of the events that happened after the backup and were lost.
    sale.buy("running", "after-the-restore", "new").await;
    let text = json!(read_event_feed(&sale).await).to_string();
    assert!(text.contains("after-the-restore") && !text.contains("after-the-backup"));
    sale.assert_clean_audit().await;
}

async fn check_download_errors(sale: &BackdatedSale) {
    let unknown_archive_path = format!("archive?file=99-99-{:032}.orders", 0);
    for (path, status) in [
        ("0/journal?after=0".to_owned(), 400),
        ("0/journal?after=5&through=5".to_owned(), 400),
        ("99/journal?after=0&through=1".to_owned(), 404),
        ("0/journal?after=0&through=999999".to_owned(), 503),
        ("0/archive?file=../identity&log_index=1".to_owned(), 400),
        (format!("0/{unknown_archive_path}&log_index=1"), 409),
        (format!("0/{unknown_archive_path}&log_index=999999"), 503),
    ] {
        let request = ApiRequest::get(format!("/v1/cluster/shards/{path}")).with_admin_token();
        let response = sale.cluster.api.client.send(1, &request).await.expect("a response");
        assert_eq!(response.status, status, "{path}: {response:?}");
    }
}

/// Checks that restoring a damaged or incomplete backup fails and creates nothing.
async fn check_damaged_backup_is_refused(cluster: &Cluster) {
    cluster.write_other_cluster_config("damaged", &NODE_IDS, false);
    let assert_refused = async |expected: &[&str]| {
        cluster
            .run_cli(&[], "restore --from backup --config damaged.toml")
            .await
            .assert_one_line_error(1, expected);
        assert!(!cluster.file_path("damaged").exists());
    };
    let backup = cluster.file_path("backup");
    for path in [&journal_segments(&backup, "running")[0], &files_under(&backup.join("archive"))[0]] {
        let name = path.file_name().and_then(|name| name.to_str()).expect("a name");
        let original = std::fs::read(path).expect("file is readable");
        let mut bytes = original.clone();
        bytes[original.len() / 2] ^= 1;
        std::fs::write(path, bytes).expect("file is written");
        assert_refused(&[name, "checksum differs"]).await;
        std::fs::remove_file(path).expect("file is removed");
        assert_refused(&[name, "is missing"]).await;
        std::fs::write(path, original).expect("file is written");
    }

    let path = backup.join("manifest.json");
    let original = std::fs::read_to_string(&path).expect("file is readable");
    // The checksum covers the manifest's compact JSON. No string in this manifest contains whitespace, so
    // removing all whitespace gives that form.
    let compact: String = original.split_whitespace().collect();
    let manifest = &compact["{\"manifest\":".len()..compact.rfind(",\"crc32c\"").expect("a checksum")];
    let write_manifest = |manifest: String| {
        let crc32c = node::backup::restore::crc32c(manifest.as_bytes());
        std::fs::write(&path, format!("{{\"manifest\":{manifest},\"crc32c\":{crc32c}}}"))
            .expect("file is written");
    };
    let (before, rest) = manifest.split_once(",\"archive\":[").expect("an archive");
    write_manifest(format!("{before}{}", rest.split_once(']').expect("a list").1));
    assert_refused(&["the backup is incomplete", ".orders"]).await;
    write_manifest(manifest.replacen("\"journal/", "\"../journal/", 1));
    assert_refused(&["is not a journal or archive file"]).await;
    std::fs::write(&path, original).expect("file is written");
}

/// The journal segment with Bob's events is lost before a backup. After a restore, the webhook must get the
/// other events, and be told that Bob's events were missed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_lost_before_backup_are_reported_missed_after_restore() {
    let (receiver, url) = WebhookReceiver::start().await;
    let settings =
        ClusterSettings { storage_node_count: 1, webhook_url: Some(url), ..ClusterSettings::light_load() };
    let mut sale = BackdatedSale { cluster: Cluster::start(settings).await };
    sale.put_product("shoe", json!({})).await;
    let mut event_counts = Vec::new();
    for buyer in ["ann", "bob", "cy"] {
        sale.buy("shoe", buyer, buyer).await;
        event_counts.push(read_event_feed(&sale).await.len());
        // Take a backup to force a snapshot, so that replaying the Raft log cannot recreate these events.
        // Then restart the node, so that the next buyer's events go into a new journal segment.
        sale.cluster.run_cli(&[1], &format!("backup --out backup-{buyer}")).await.assert_success();
        sale.cluster.kill(&[1]);
        sale.cluster.start_all().await;
    }
    let mut events = read_event_feed(&sale).await;
    events.retain(|event| event["data"]["buyer_id"] != "bob");
    sale.cluster.kill(&[1]);
    std::fs::remove_file(&journal_segments(&sale.cluster.data_dir(1), "shoe")[1]).expect("file is removed");
    sale.cluster.start_all().await;

    let run = sale.cluster.run_cli(&[1], "backup --out backup").await;
    assert!(run.status == 0 && run.stderr.contains("no longer retained"), "{run:?}");
    restore_and_start(&mut sale.cluster).await;
    assert_eq!(receiver.receive_all(&events).await, (event_counts[1] - event_counts[0]) as u64);
}
