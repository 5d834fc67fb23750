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

pub(super) async fn draw_entrants(case: &Case<'_>) {
    let mut draw =
        json!({"mode": "draw", "closes_at": "2090-01-01T00:00:00Z", "one_entry_per_mailbox": false});
    case.ok("PUT groups/~/access", draw.clone()).await;
    case.ok("POST groups/~/draw/entries ann", json!({"product_id": "~.a"})).await;

    draw["one_entry_per_mailbox"] = json!(true);
    case.needs_upgrade("PUT groups/~/access", draw).await;
    let access = case.needs_upgrade("POST groups/~/draw/exclusions", json!({"buyer_ids": ["ann"]})).await;
    case.expect(&access["draw"]["excluded"], json!([null, 1]));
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

pub(super) async fn late_payments(case: &Case<'_>) {
    case.put_product("a", json!({"hold_seconds": 1})).await;
    let old = case.hold("ann", json!({})).await;
    case.await_field(&format!("GET {old}"), "/status", json!("expired")).await;
    case.put_product("a", json!({"hold_seconds": 600})).await;
    let new = case.hold("ann", json!({"reference": "again"})).await;

    let payment =
        json!({"payment_reference": "~", "amount": 1190, "currency": "eur", "reserve_if_expired": true});
    case.ok(&format!("POST {old}/confirm"), payment.clone()).await;
    case.expect(&json!(case.call(&format!("POST {new}/confirm"), payment).await.status), json!([200, 409]));
}

pub(super) async fn restock_once(case: &Case<'_>) {
    let hold = case.hold("ann", json!({})).await;
    case.ok(&format!("PATCH {hold}"), json!({"quantity": 2})).await;
    let order = case.confirm(&hold, 2380).await;
    case.ok(&format!("POST {order}/returns"), json!({"quantity": 1})).await;

    for restock in [false, true] {
        let refund = json!({"lines": [{"product_id": "~.a", "quantity": 1}], "restock": restock});
        case.ok(&format!("POST {order}/refunds"), refund).await;
    }
    case.expect(&case.ok(&format!("GET {order}"), json!({})).await["returned_quantity"], json!([2, 1]));
}

pub(super) async fn shortfalls(case: &Case<'_>) {
    case.order(json!({})).await;
    case.hold("ann", json!({})).await;
    let count = json!({"on_hand": 1, "expected_sold": 0, "deduct_sales": true, "allow_shortfall": true, "reason": "count"});
    let adjustment = case.needs_upgrade("POST products/~.a/stock-adjustments", count).await;
    case.expect(&adjustment["stock"]["shortfall"], json!([null, 1]));
}

pub(super) async fn stock_tokens(case: &Case<'_>) {
    case.needs_upgrade("POST tokens", json!({"name": "~", "role": "stock"})).await;
}
