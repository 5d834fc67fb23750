//! The cases of the features of rules 3.

use std::time::{Duration, SystemTime};

use cluster::{NODE_IDS, wait_until};
use serde_json::json;

use super::super::TIMEOUT;
use super::case::{Case, EMPTY, cart};

const FUTURE: &str = "2200-01-01T00:00:00Z";

pub(super) async fn access_codes(case: &Case<'_>) {
    case.needs_upgrade("PATCH products/~.a", json!({"requires_code": true})).await;
    case.needs_upgrade("PUT groups/~/code-sets/crew", json!({"unlocks": ["~.a"]})).await;
    let attempt = case.call("POST products/~.a/reservations ann", json!({"quantity": 1})).await;
    case.expect(&json!(attempt.status), json!([201, 404]));
}

pub(super) async fn activity_log(case: &Case<'_>) {
    case.ok("POST groups/~/pause", EMPTY).await;
    let log = case.needs_upgrade("GET activity?object=~", EMPTY).await;
    case.expect(&log["data"][0]["action"], json!([null, "pause_group"]));
}

pub(super) async fn address_changes(case: &Case<'_>) {
    // The cluster owns this port, but has no such node.
    let peer = case.cluster.ports.peer_address(4).to_string();
    let change = json!({"type": "set_address", "nodes": [{"id": 2, "peer": peer}], "dry_run": true});
    let response = case.call("PUT cluster/change", change).await;
    let cause = if case.is_active { "does not respond" } else { "upgrade" };
    assert!(response.status == 409 && response.str_field("detail").contains(cause), "{response:?}");
}

pub(super) async fn articles(case: &Case<'_>) {
    case.needs_upgrade("PATCH products/~.a", json!({"article": "Caps"})).await;
    case.expect(&case.ok("GET products/~.a", EMPTY).await["article"], json!([null, "Caps"]));
}

pub(super) async fn card_limits(case: &Case<'_>) {
    case.needs_upgrade("PATCH groups/~", json!({"max_orders_per_card": 1})).await;
    case.buy_by_card().await;

    let second = case.hold("ann", EMPTY).await;
    case.start_payment(&second, "ann").await;
    let status = if case.is_active { "declined" } else { "authorized" };
    case.await_field(&format!("GET {second}"), "/payment/status", json!(status)).await;
}

pub(super) async fn carts(case: &Case<'_>) {
    case.needs_upgrade("PATCH groups/~", json!({"carts": true})).await;
    let hold = case.needs_upgrade("POST groups/~/reservations ann", cart()).await;
    case.expect(&hold["amount"], json!([null, 2380]));
}

pub(super) async fn draw_postponement(case: &Case<'_>) {
    let draw = |hours| {
        let closes_at = api_model::whole_seconds_text(SystemTime::now() + Duration::from_hours(hours));
        json!({"mode": "draw", "closes_at": closes_at.to_string()})
    };
    case.ok("PUT groups/~/access", draw(1)).await;
    case.ok("POST groups/~/draw/entries ann", json!({"product_id": "~.a"})).await;
    case.expect(&json!(case.call("PUT groups/~/access", draw(2)).await.status), json!([409, 200]));
}

pub(super) async fn entry_lists(case: &Case<'_>) {
    case.open_queue(None).await;
    case.ok("POST groups/~/queue ann", EMPTY).await;
    let list = case.needs_upgrade("GET groups/~/queue/entries", EMPTY).await;
    case.expect(&list["data"][0]["buyer_id"], json!([null, "ann"]));
}

pub(super) async fn forced_erasure(case: &Case<'_>) {
    let order = case.order(json!({"metadata": {"city": "Bonn"}})).await;
    case.needs_upgrade("POST buyers/~/erase?force=true", EMPTY).await;
    case.expect(&case.ok(&format!("GET {order}"), EMPTY).await["metadata"]["city"], json!(["Bonn", null]));
}

pub(super) async fn free_cancellation(case: &Case<'_>) {
    case.make_free("a").await;
    let order = case.unpaid_order("ann").await;
    case.needs_upgrade("PATCH groups/~", json!({"buyers_cancel_free_orders": true})).await;
    case.needs_upgrade(&format!("POST {order}/cancel ann"), EMPTY).await;
    case.expect(&case.ok(&format!("GET {order}"), EMPTY).await["status"], json!(["confirmed", "refunded"]));
}

pub(super) async fn keyed_joins(case: &Case<'_>) {
    case.open_queue(Some(FUTURE)).await;
    let join = case.request("POST groups/~/queue ann", EMPTY);
    assert!(case.cluster.api.call(1, &join).await.is_success());
    case.ok("DELETE groups/~/queue ann", EMPTY).await;

    assert!(case.cluster.api.call(1, &join).await.is_success());
    case.expect(&json!(case.call("GET groups/~/queue ann", EMPTY).await.status), json!([200, 404]));
}

pub(super) async fn lower_waitlist_quantity(case: &Case<'_>) {
    case.put_product("gone", json!({"stock": 0, "waitlist": true})).await;
    case.ok("POST products/~.gone/waitlist ann", json!({"quantity": 2})).await;
    let lowered = case.call("POST products/~.gone/waitlist ann", json!({"quantity": 1})).await;
    case.expect(
        &json!([lowered.body["code"], lowered.body["quantity"]]),
        json!([["conflict", null], [null, 1]]),
    );
}

pub(super) async fn order_corrections(case: &Case<'_>) {
    let order = case.order(json!({"metadata": {"city": "Bonn"}})).await;
    case.needs_upgrade(&format!("PATCH {order}"), json!({"metadata": {"city": "Wien"}})).await;
    case.expect(&case.ok(&format!("GET {order}"), EMPTY).await["metadata"]["city"], json!(["Bonn", "Wien"]));
}

/// Only a search on another node's replica has to wait.
pub(super) async fn order_search(case: &Case<'_>) {
    case.order(json!({"metadata": {"email": "~@example.org"}})).await;
    case.await_field("GET orders?search=~@example.org", "/data/0/buyer_id", json!(case.group)).await;
}

pub(super) async fn payment_items(case: &Case<'_>) {
    let (_, intent) = case.buy_by_card().await;
    case.expect(&case.provider_metadata(&intent).await["quantity"], json!([null, "1"]));
}

pub(super) async fn presale_keeps_place(case: &Case<'_>) {
    case.open_queue(Some(FUTURE)).await;
    case.ok("POST groups/~/queue ann", EMPTY).await;

    // On a busy machine, the time can pass before the request arrives.
    wait_until("the buyer is admitted", TIMEOUT, async || {
        let end = api_model::system_time_text(SystemTime::now() + Duration::from_secs(1));
        let admission = json!({"buyer_ids": ["ann"], "expires_at": end.to_string()});
        case.call("POST groups/~/queue/admissions", admission).await.is_success()
    })
    .await;

    let status = if case.is_active { "waiting" } else { "expired" };
    case.await_field("GET groups/~/queue ann", "/status", json!(status)).await;
}

pub(super) async fn queue_departures(case: &Case<'_>) {
    case.open_queue(None).await;
    let status = case.await_field("GET groups/~/queue/status", "/state", json!("admitting")).await;
    case.expect(&status["departed"], json!([null, 0]));
}

pub(super) async fn quotas(case: &Case<'_>) {
    case.needs_upgrade("PUT groups/~/quotas/hall", json!({"capacity": 1, "products": ["~.a", "~.b"]})).await;
    let attempt = case.call("POST products/~.a/reservations ann", json!({"quantity": 2})).await;
    case.expect(&json!(attempt.status), json!([201, 409]));
}

pub(super) async fn recovery(case: &Case<'_>) {
    case.needs_upgrade("POST cluster/resume", EMPTY).await;
}

/// Clients must not notice whether the leader knows rounds.
pub(super) async fn refusal_rounds(case: &Case<'_>) {
    case.put_product("gone", json!({"stock": 0})).await;
    for node in NODE_IDS {
        let attempt = case.request("POST products/~.gone/reservations ann", json!({"quantity": 1}));
        assert_eq!(case.cluster.api.call(node, &attempt).await.str_field("code"), "sold_out");
    }
}

pub(super) async fn reports(case: &Case<'_>) {
    case.hold("ann", EMPTY).await;
    case.expect(&case.needs_upgrade("GET groups/~/report", EMPTY).await["funnel"]["held"], json!([null, 1]));
}

pub(super) async fn revocations(case: &Case<'_>) {
    case.needs_upgrade("POST tokens/~/revoke", EMPTY).await;
    case.expect(&json!(case.call_with_own_token("GET products/~.a").await.status), json!([200, 401]));
}

pub(super) async fn sale_cancellation(case: &Case<'_>) {
    let hold = case.hold("ann", EMPTY).await;
    case.needs_upgrade("POST groups/~/cancellation", EMPTY).await;
    let status = if case.is_active { "cancelled" } else { "held" };
    case.await_field(&format!("GET {hold}"), "/status", json!(status)).await;
}

pub(super) async fn sale_settings(case: &Case<'_>) {
    let sale = case.needs_upgrade("PATCH groups/~", json!({"title": "Caps"})).await;
    case.expect(&sale["title"], json!([null, "Caps"]));
    case.await_field("GET shop/~", "/products/0/name", json!("Cap")).await;
}

pub(super) async fn sign_in(case: &Case<'_>) {
    let started = case.needs_upgrade("POST sign-in", json!({"email": "~@example.org"})).await;
    case.expect(&json!(started["sign_in_id"].is_string()), json!([false, true]));
}

pub(super) async fn withdrawals(case: &Case<'_>) {
    let order = case.order(EMPTY).await;
    case.needs_upgrade(&format!("POST {order}/withdrawal ~"), EMPTY).await;
    let order = case.ok(&format!("GET {order}"), EMPTY).await;
    case.expect(&json!(order["withdrawal_requested_at"].is_string()), json!([false, true]));
}
