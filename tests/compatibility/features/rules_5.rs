//! The cases of the features of rules 5.

use cluster::{NODE_IDS, wait_until, wait_until_some};
use serde_json::{Value, json};

use super::super::TIMEOUT;
use super::case::Case;

const BUYER_COUNT: usize = 8;

/// Sends the same batch of attempts for `a` each time, and returns their statuses.
async fn attempt_all(case: &Case<'_>, node: u64) -> Vec<u64> {
    let attempt =
        |buyer| json!({"product_id": "~.a", "buyer_id": buyer, "idempotency_key": "~", "quantity": 1});
    let attempts = Value::from_iter((0..BUYER_COUNT).map(|number| attempt(format!("b{number}"))));
    let request = case.request("POST reservations/batch", json!({"attempts": attempts})).with_service_token();

    wait_until_some("every attempt is decided", TIMEOUT, async || {
        let response = case.cluster.api.call(node, &request).await;
        let results = response.body["results"].as_array().expect("results");
        results.iter().map(|result| result["status"].as_u64().filter(|&status| status < 429)).collect()
    })
    .await
}

pub(super) async fn crowd_rounds(case: &Case<'_>) {
    let follower_refusals =
        async |node| case.cluster.api.metric_sum(node, "flashsale_follower_refusals_total", "").await;
    case.open_queue(None).await;

    wait_until("followers refuse if the rules allow it", TIMEOUT, async || {
        let mut has_follower_refused = false;
        for node in NODE_IDS {
            let before = follower_refusals(node).await;
            assert_eq!(attempt_all(case, node).await, [403; BUYER_COUNT]);
            has_follower_refused |= follower_refusals(node).await > before;
        }
        assert!(case.is_active || !has_follower_refused);
        has_follower_refused == case.is_active
    })
    .await;
}

pub(super) async fn gate_options(case: &Case<'_>) {
    let gate = case.ok("PUT gates/~", json!({"origins": ["https://shop.example"], "max_active": 1})).await;
    case.expect(&gate["keep_place_seconds"], json!([null, 3600]));

    let mut gate = case.ok("PUT gates/~", gate).await;
    gate["site_name"] = json!("Shop");
    case.needs_upgrade("PUT gates/~", gate).await;
    case.needs_upgrade("POST gates/~/evictions", json!({"address": "203.0.113.7"})).await;
}

pub(super) async fn hold_runs(case: &Case<'_>) {
    for node in NODE_IDS {
        assert_eq!(attempt_all(case, node).await, [201; BUYER_COUNT]);
    }
    case.await_field("GET products/~.a", "/current_stock/held", json!(BUYER_COUNT)).await;
}

pub(super) async fn paced_expiry(case: &Case<'_>) {
    case.put_product("a", json!({"hold_seconds": 1})).await;
    assert_eq!(attempt_all(case, 1).await, [201; BUYER_COUNT]);
    let hold = case.hold("ann", json!({})).await;
    case.await_field(&format!("GET {hold}"), "/status", json!("expired")).await;
    case.await_field("GET products/~.a", "/current_stock/held", json!(0)).await;
}
