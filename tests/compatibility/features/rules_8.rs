//! The cases of the features of rules 8.

use cluster::wait_until;
use serde_json::json;

use super::super::TIMEOUT;
use super::case::{Case, EMPTY};

pub(super) async fn matched_returns(case: &Case<'_>) {
    let hold = case.hold("ann", EMPTY).await;
    case.ok(&format!("PATCH {hold}"), json!({"quantity": 2})).await;
    let order = case.confirm(&hold, 2380).await;
    let refund = json!({"lines": [{"product_id": "~.a", "quantity": 1}], "restock": true});
    case.ok(&format!("POST {order}/refunds"), refund).await;

    let returns = format!("POST {order}/returns");
    case.expect(&case.ok(&returns, json!({"quantity": 1})).await["returned_quantity"], json!([2, 1]));
    let other = case.needs_upgrade(&returns, json!({"quantity": 1, "restock_all": true})).await;
    case.expect(&other["returned_quantity"], json!([null, 2]));
}

pub(super) async fn used_keys(case: &Case<'_>) {
    case.ok("PUT groups/~/code-sets/crew", json!({"unlocks": ["~.a"]})).await;
    case.ok("POST groups/~/code-sets/crew/codes", json!({"codes": ["CREW-1"]})).await;
    let attempt = |product: &str, code: &str| {
        let line = format!("POST products/~.{product}/reservations ~");
        case.request(&line, json!({"quantity": 1, "access_code": code}))
    };

    let hold = attempt("a", "CREW-1");
    assert_eq!(case.cluster.api.call(1, &hold).await.status, 201);
    wait_until("the buyer may guess no more", TIMEOUT, async || {
        case.cluster.api.call(1, &attempt("missing", "WRONG")).await.status == 429
    })
    .await;
    case.expect(&json!(case.cluster.api.call(1, &hold).await.status), json!([429, 201]));
}

pub(super) async fn expected_refunds(case: &Case<'_>) {
    let refunds = format!("POST {}/refunds", case.order(json!({})).await);
    let outdated = case.call(&refunds, json!({"expected_amount": 1000})).await;
    case.expect(&json!([outdated.status, outdated.body["amount"]]), json!([[202, 1000], [412, 1190]]));

    let rest = if case.is_active { 1190 } else { 190 };
    assert_eq!(case.ok(&refunds, json!({"expected_amount": rest})).await["amount"], rest);
}

pub(super) async fn clearances(case: &Case<'_>) {
    let order = case.order(json!({})).await;
    let cleared =
        case.needs_upgrade(&format!("POST {order}/clear"), json!({"reason": "refund_failed"})).await;
    case.expect(&cleared["status"], json!([null, "confirmed"]));
}

pub(super) async fn safe_defaults(case: &Case<'_>) {
    let gate = case.ok("PUT gates/~", json!({"origins": ["https://shop.example"], "max_active": 1})).await;
    case.expect(&gate["well_known_requests_per_minute"], json!([null, 600]));
}

pub(super) async fn sale_schedules(case: &Case<'_>) {
    let opens_at = "2099-01-01T00:00:00.000Z";
    case.ok("POST groups/~/schedule", json!({"opens_at": opens_at})).await;
    assert_eq!(case.put_product("c", json!({})).await["opens_at"], opens_at);
    assert_eq!(case.put_product("a", json!({})).await["opens_at"], opens_at);
    case.expect(&case.put_product("a", json!({"opens_at": null})).await["opens_at"], json!([null, opens_at]));

    case.ok("POST groups/~/schedule", json!({"opens_at": null})).await;
    case.ok("POST groups/~/pause", EMPTY).await;
    assert_eq!(case.put_product("d", json!({})).await["status"], "paused");
}

pub(super) async fn drafts(case: &Case<'_>) {
    case.expect(&case.put_product("c", json!({"draft": true})).await["status"], json!(["paused", "draft"]));
}

pub(super) async fn price_changes(case: &Case<'_>) {
    let change = json!({"price": {"amount": 990, "currency": "eur"}});
    case.expect(&case.needs_upgrade("POST groups/~/prices", change).await["changed"], json!([null, 2]));
}

pub(super) async fn trial_codes(case: &Case<'_>) {
    let set = case.needs_upgrade("PUT groups/~/code-sets/staff", json!({"trial": true})).await;
    case.expect(&set["trial"], json!([null, true]));
}

pub(super) async fn exact_edits(case: &Case<'_>) {
    let edit = format!("PATCH {}", case.hold("~", json!({})).await);
    case.put_product("a", json!({"price": {"amount": 5000, "currency": "eur"}})).await;
    case.expect(&json!(case.call(&edit, json!({"quantity": 2})).await.status), json!([200, 409]));
}

pub(super) async fn purchase_facts(case: &Case<'_>) {
    let order = case.order(json!({})).await;
    case.put_product("a", json!({"name": "Hat"})).await;
    case.ok("GET products?group=~&consistent=true", EMPTY).await;
    case.expect(&case.ok(&format!("GET {order}"), EMPTY).await["lines"][0]["name"], json!(["Hat", "Cap"]));
}

pub(super) async fn exchanges(case: &Case<'_>) {
    let order = case.order(json!({})).await;
    let body = json!({"quantity": 1, "to_product_id": "~.b"});
    let exchanged = case.needs_upgrade(&format!("POST {order}/exchanges"), body).await;
    case.expect(&exchanged["exchanges"][0]["quantity"], json!([null, 1]));
}
