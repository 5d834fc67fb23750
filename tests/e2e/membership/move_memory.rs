//! Compares the estimate of a replica's memory with the peak of a real node that receives it.
//!
//! With `--nocapture`, the tests print the figures of `docs/reference/performance.md`.

use std::fs;
use std::time::Duration;

use cluster::{ADMIN_TOKEN, ApiRequest, Cluster, ClusterSettings, NodeRole, Product, wait_until_some};
use http::Method;
use procfs::process::{Process, Status};
use serde_json::{Value, json};

use super::healing_room::{MEMORY_LIMIT_ENV, four_nodes, restart_with_memory};
use super::self_healing::{HEAL_TIMEOUT, await_cures, await_obstacle, prepare_with_healing, steps_for};

const MIB: u64 = 1 << 20;
/// What a move takes however small its shard is. The estimate leaves that to the margin.
const FIXED_MIB: u64 = 8;
/// A node that never joins. It has too little memory for a replica, so a dry run says what it would need.
const PROBE: u64 = 6;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
enum Content {
    Products(usize),
    Codes(usize),
    QueueEntries(usize),
    /// Each has 2 MiB.
    Photos(usize),
    /// Each has a name and an address.
    Orders(usize),
}

async fn call(cluster: &Cluster, request: ApiRequest) -> Value {
    let response = cluster.api.with_timeout(REQUEST_TIMEOUT).call(1, &request).await;
    assert!(response.is_success(), "{}: {response:?}", request.path);
    response.body
}

async fn put(cluster: &Cluster, path: &str, body: Value) {
    call(cluster, ApiRequest::new(Method::PUT, path).with_admin_token().body(body)).await;
}

async fn post(cluster: &Cluster, path: &str, key: &str, body: Value) {
    call(cluster, ApiRequest::post(path).with_admin_token().idempotency_key(key).body(body)).await;
}

/// Returns `count` distinct names, in lists of `length`.
fn names(count: usize, length: usize) -> impl Iterator<Item = Vec<String>> {
    (0..count / length).map(move |list| (0..length).map(|number| format!("n{list}x{number}")).collect())
}

/// Stores `content`, and returns the paths of its images.
async fn fill(cluster: &Cluster, content: Content) -> Vec<String> {
    let price = json!({ "amount": 0, "currency": "usd" });
    let product = |id| json!({ "id": id, "name": "Shoe", "price": price, "stock": 1, "payment": "none" });
    let shoe = Product { payment_mode: "none", ..Product::new("shoe", 1_000_000) };

    match content {
        Content::Products(count) => {
            for names in names(count, 500) {
                let group = &names[0];
                let products = Vec::from_iter(names.iter().map(|name| product(format!("{group}.{name}"))));
                post(cluster, "/v1/groups", group, json!({ "group": group, "products": products })).await;
            }
        }
        Content::Codes(count) => {
            cluster.api.put_product(&shoe).await;
            put(cluster, "/v1/groups/shoe/code-sets/fans", json!({ "skips_queue": true })).await;
            for codes in names(count, 1_000) {
                post(cluster, "/v1/groups/shoe/code-sets/fans/codes", &codes[0], json!({ "codes": codes }))
                    .await;
            }
        }
        Content::QueueEntries(count) => {
            cluster.api.put_product(&shoe).await;
            let queue = json!({ "mode": "queue", "max_active": 1, "admission_seconds": 3_600 });
            put(cluster, "/v1/groups/shoe/access", queue).await;

            // An admitted entry takes more memory than a waiting one, and many can be made at once.
            for buyers in names(count, 1_000) {
                post(cluster, "/v1/groups/shoe/queue/admissions", &buyers[0], json!({ "buyer_ids": buyers }))
                    .await;
            }
        }
        Content::Photos(count) => return upload_photos(cluster, count).await,
        Content::Orders(count) => {
            cluster.api.put_product_with_fields(&shoe, json!({ "price": price })).await;
            for buyers in names(count, 1_000) {
                order(cluster, &buyers).await;
            }
        }
    }
    Vec::new()
}

async fn order(cluster: &Cluster, buyers: &[String]) {
    let attempts = Vec::from_iter(buyers.iter().map(|buyer| {
        let metadata = json!({ "name": buyer, "street": "12 Long Example Street", "city": "12345 Exampleton" });
        json!({ "product_id": "shoe", "buyer_id": buyer, "idempotency_key": "first", "quantity": 1, "metadata": metadata })
    }));
    let batch = ApiRequest::post("/v1/reservations/batch").with_service_token();
    let response = call(cluster, batch.body(json!({ "attempts": attempts }))).await;
    let results = response["results"].as_array().expect("a list");
    assert!(results.iter().all(|result| result["status"] == 201), "{response}");
}

async fn upload_photos(cluster: &Cluster, count: usize) -> Vec<String> {
    let client = cluster::http_client_builder().build().expect("the client builds");
    let url = format!("http://{}/v1/images", cluster.ports.http_address(1));

    let mut paths = Vec::new();
    for number in 0..count {
        let mut file = format!("RIFF\x04\0\0\0WEBP{number}").into_bytes();
        file.resize(2 << 20, 0);
        let response = client.post(&url).bearer_auth(ADMIN_TOKEN).body(file).send().await;
        let text = response.expect("node responds").text().await.expect("a body");
        let image: Value = serde_json::from_str(&text).expect("JSON");
        paths.push(image["url"].as_str().expect(&text).to_owned());
    }
    paths
}

async fn start_probe(cluster: &mut Cluster, settings: &ClusterSettings) {
    // It knows no member, so it copies no products or images, and its memory stays the same.
    let config = cluster.file_path("probe.toml");
    fs::write(&config, settings.to_toml_with_nodes(cluster.ports, &[PROBE, 7, 8]))
        .expect("the file is written");
    cluster.start_node_with_config(PROBE, &config);

    let used = || async {
        cluster.api.metric_sum(PROBE, "flashsale_memory_used_bytes", "").await.filter(|&it| it > 0)
    };
    let used_bytes = wait_until_some("the probe has measured its memory", HEAL_TIMEOUT, used).await;
    cluster.kill(&[PROBE]);
    cluster.node(PROBE).set_env(MEMORY_LIMIT_ENV, used_bytes * 3 / 2);
    cluster.start_node_with_config(PROBE, &config);
}

fn status(cluster: &mut Cluster, node: u64) -> Status {
    let pid = cluster.node(node).pid().cast_signed();
    Process::new(pid).and_then(|process| process.status()).expect("the node runs")
}

/// Returns the node's resident memory that no file backs, which is what its limit applies to.
fn resident_mib(cluster: &mut Cluster, node: u64) -> u64 {
    status(cluster, node).rssanon.expect("Linux reports it") >> 10
}

/// Returns the highest [`resident_mib`] since the node's start or [`reset_peak`].
fn peak_mib(cluster: &mut Cluster, node: u64) -> u64 {
    let status = status(cluster, node);
    (status.vmhwm.expect("Linux reports it") - status.rssfile.expect("Linux reports it")) >> 10
}

fn reset_peak(cluster: &mut Cluster, node: u64) {
    fs::write(format!("/proc/{}/clear_refs", cluster.node(node).pid()), "5").expect("the node is ours");
}

/// Returns the cluster's estimate for its shard. The cluster must have four members.
async fn estimate_mib(cluster: &mut Cluster) -> u64 {
    let dry_run = format!("{} --replicas 5 --dry-run", cluster.add_node_args(&[PROBE]));
    let needed_mib = wait_until_some("the probe lacks memory", HEAL_TIMEOUT, || async {
        let output = format!("{:?}", cluster.run_cli(&[1], &dry_run).await);
        let (_, rest) = output.split_once(&format!("node {PROBE} would use about "))?;
        rest.split_once(' ')?.0.parse::<u64>().ok()
    })
    .await;
    needed_mib - resident_mib(cluster, PROBE)
}

/// Adds the node `target`, and moves the shard there from `source`. Returns the estimate and the real peak, in MiB.
async fn measure_move(cluster: &mut Cluster, images: &[String], source: u64, target: u64) -> (u64, u64) {
    cluster.start_joining_nodes(&[target], NodeRole::Storage).await;
    cluster.add_nodes(&[target], "").await;

    // Every member copies the images, so that is not a part of the move.
    for path in images {
        let request = ApiRequest::get(path);
        wait_until_some("the node has the image", HEAL_TIMEOUT, || {
            cluster.api.client.send_for_text(target, &request)
        })
        .await;
    }

    let estimate = estimate_mib(cluster).await;
    let before = resident_mib(cluster, target);
    reset_peak(cluster, target);
    cluster.remove_node(source).await;
    (estimate, peak_mib(cluster, target) - before)
}

/// Moves a shard with `content` once as a log and once as a snapshot.
async fn check_estimate(content: Content) {
    let settings =
        ClusterSettings { shard_count: 1, spare_nodes: &[4, 5, PROBE], ..ClusterSettings::default() };
    let mut cluster = Cluster::start(settings.clone()).await;
    let images = fill(&cluster, content).await;

    start_probe(&mut cluster, &settings).await;

    let from_log = measure_move(&mut cluster, &images, 3, 4).await;
    cluster.run_cli(&[1], "cluster compact").await.assert_success();
    let from_snapshot = measure_move(&mut cluster, &images, 2, 5).await;
    let installs = [4, 5].map(|node| cluster.node(node).count_in_log("installed the leader's snapshot") > 0);
    assert_eq!(installs, [false, true]);

    eprintln!(
        "{content:?}, estimate and peak in MiB: {from_log:?} as a log, {from_snapshot:?} as a snapshot"
    );
    // The leader can take a snapshot at any time, so the estimate must allow for the higher peak.
    let highest_peak = from_log.1.max(from_snapshot.1);
    for (estimate, peak) in [from_log, from_snapshot] {
        assert!(peak <= estimate + FIXED_MIB, "a move took {peak} MiB, but the estimate was {estimate}");
        assert!(estimate <= 2 * highest_peak + FIXED_MIB, "{estimate} MiB would refuse a move that fits");
    }
}

#[tokio::test]
async fn estimate_covers_a_small_catalog() {
    check_estimate(Content::Products(15_000)).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn estimate_covers_products() {
    check_estimate(Content::Products(100_000)).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn estimate_covers_codes() {
    check_estimate(Content::Codes(1_000_000)).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn estimate_covers_queue_entries() {
    check_estimate(Content::QueueEntries(500_000)).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn estimate_covers_photos() {
    check_estimate(Content::Photos(24)).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn estimate_covers_orders() {
    check_estimate(Content::Orders(200_000)).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn evacuation_of_a_full_catalog_keeps_its_target_within_its_limit() {
    const TOO_LITTLE_MIB: u64 = 190;
    const ENOUGH_MIB: u64 = 420;

    let mut cluster = prepare_with_healing(four_nodes(1));
    cluster.start_all().await;
    fill(&cluster, Content::Products(100_000)).await;
    cluster.run_cli(&[1], "cluster compact").await.assert_success();

    restart_with_memory(&mut cluster, 4, TOO_LITTLE_MIB * MIB);
    cluster.wait_until_ready().await;
    cluster.kill(&[3]);
    cluster.api.client.set_members([1, 2]);
    await_obstacle(&cluster, 1, 3, "there is no room for shard 0: node 4").await;
    let peak = peak_mib(&mut cluster, 4);
    assert!(peak < TOO_LITTLE_MIB, "node 4 took {peak} MiB");
    assert_eq!(steps_for(&cluster, 3).await, [""; 0]);

    restart_with_memory(&mut cluster, 4, ENOUGH_MIB * MIB);
    await_cures(&cluster, 3, 1).await;
    assert_eq!(cluster.voters_by_shard().await, [[1, 2, 4]], "the move is not given back");
    let peak = peak_mib(&mut cluster, 4);
    assert!(peak < ENOUGH_MIB, "node 4 took {peak} MiB");
}
