//! Gives the same random attempts to the short path and the full path. Leaders and followers use the short path. A
//! gateway has no replica, so at this rate it forwards every attempt to the leader's full path.

use cluster::{ApiRequest, Cluster, ClusterSettings, NODE_IDS, Product, TestRng};
use http::Method;
use serde_json::{Value, json};

const GATEWAY: u64 = 4;
/// Only the buyer `greedy` reaches this limit.
const LIMITS: &str = "unlimited = [\"127.0.0.0/8\"]\nper_buyer = \"1/h burst 150\"\nsuspicious = \"off\"\n";
const PRODUCTS: [&str; 10] =
    ["gone", "gone", "hall.a", "hall.b", "later", "paused", "hidden", "queued", "missing", "a%20b"];
const OUTCOMES: [&str; 10] = [
    "replayed",
    "sold_out",
    "sale_not_started",
    "sale_paused",
    "not_admitted",
    "not_found",
    "limit_reached",
    "idempotency_key_reused",
    "invalid_request",
    "rate_limited",
];

/// Creates products that nobody can reserve, each for another reason.
async fn prepare(cluster: &Cluster) {
    let far_future = json!({ "opens_at": "2100-01-01T00:00:00Z" });
    for (id, stock, fields) in [
        ("gone", 1, json!({})),
        ("hall.a", 5, json!({})),
        ("hall.b", 5, json!({})),
        ("later", 5, far_future.clone()),
        ("paused", 5, json!({})),
        ("hidden", 0, json!({ "requires_code": true })),
        ("queued", 5, far_future),
    ] {
        let response = cluster.api.put_product_with_fields(&Product::new(id, stock), fields).await;
        assert!(response.is_success(), "{response:?}");
    }
    let put = |path, body| ApiRequest::new(Method::PUT, path).with_admin_token().body(body);
    let win = |product| {
        let request = ApiRequest::post(format!("/v1/products/{product}/reservations"));
        request.buyer("ann").idempotency_key("k").body(json!({ "quantity": 1 }))
    };
    for request in [
        put("/v1/groups/hall/quotas/room", json!({ "capacity": 1, "products": ["hall.a", "hall.b"] })),
        put("/v1/groups/queued/access", json!({ "mode": "queue", "max_active": 1 })),
        win("gone"),
        win("hall.a"),
        win("paused"),
        ApiRequest::post("/v1/products/paused/pause").with_admin_token().idempotency_key("k"),
    ] {
        let response = cluster.api.call(1, &request).await;
        assert!(response.is_success(), "{response:?}");
    }
}

fn random_attempt(rng: &mut TestRng) -> Value {
    let mut attempt = json!({
        "product_id": rng.pick(&PRODUCTS),
        "buyer_id": rng.pick(&["ann", "ben", "cat", "a b", "greedy", "greedy", "greedy"]),
        "idempotency_key": rng.pick(&["k", "k", "\"k\"", "other"]),
        "quantity": rng.pick(&[1, 1, 1, 1, 2, 0]),
    });
    match rng.next_below(30) {
        0..=2 => attempt["metadata"] = json!({ "name": "Ann" }),
        3..=5 => attempt["reference"] = json!("cart-1"),
        6 => attempt["quantity"] = json!("1"),
        _ => {}
    }
    attempt
}

fn random_request(rng: &mut TestRng) -> ApiRequest {
    if rng.next_below(4) == 0 {
        let attempts: Value = (0..20).map(|_| random_attempt(rng)).collect();
        return ApiRequest::post("/v1/reservations/batch?problems=full")
            .body(json!({ "attempts": attempts }));
    }
    let mut body = random_attempt(rng);
    let [product, buyer, key] = ["product_id", "buyer_id", "idempotency_key"].map(|name| {
        let value = body.as_object_mut().and_then(|fields| fields.remove(name)).expect("a field");
        value.as_str().expect("a string").to_owned()
    });
    let resource = rng.pick(&["reservations", "reservations", "purchases"]);
    ApiRequest::post(format!("/v1/products/{product}/{resource}"))
        .buyer(buyer)
        .idempotency_key(key)
        .body(body)
}

async fn outcome_counts(cluster: &Cluster, node: u64) -> Vec<u64> {
    let mut counts = Vec::new();
    for outcome in OUTCOMES {
        counts
            .push(cluster.api.metric_sum(node, "flashsale_attempts_total", outcome).await.expect("metrics"));
    }
    counts
}

/// Returns the responses, and how often the node counted each outcome.
async fn run(cluster: &Cluster, node: u64, requests: &[ApiRequest]) -> (Vec<Value>, Vec<u64>) {
    let before = outcome_counts(cluster, node).await;
    let mut responses = Vec::new();
    for request in requests {
        let mut response = cluster.api.call(node, request).await;
        for result in response.body.get_mut("results").and_then(Value::as_array_mut).into_iter().flatten() {
            // It counts down.
            result.get_mut("retry_after").map(Value::take);
        }
        responses.push(json!([response.status, response.is_idempotent_replay, response.body]));
    }
    let after = outcome_counts(cluster, node).await;
    (responses, after.iter().zip(before).map(|(after, before)| after - before).collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn short_and_full_path_give_the_same_responses_counters_and_rate_limits() {
    let settings = ClusterSettings {
        gateway_count: 1,
        shard_count: 1,
        has_client_limits: true,
        limits_toml: LIMITS,
        ..ClusterSettings::light_load()
    };
    let cluster = Cluster::start(settings).await;
    prepare(&cluster).await;
    let mut rng = TestRng::new(1, 0);
    let requests: Vec<_> = (0..120).map(|_| random_request(&mut rng)).collect();

    let (full_responses, full_counts) = run(&cluster, GATEWAY, &requests).await;
    assert!(!full_counts.contains(&0), "{OUTCOMES:?} occurred {full_counts:?} times");
    for node in NODE_IDS {
        let (responses, counts) = run(&cluster, node, &requests).await;
        for ((request, short), full) in requests.iter().zip(&responses).zip(&full_responses) {
            assert_eq!(short, full, "node {node}: {request:?}");
        }
        assert_eq!(counts, full_counts, "node {node}");
    }
}
