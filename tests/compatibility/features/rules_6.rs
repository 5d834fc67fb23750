//! The cases of the features of rules 6.

use serde_json::{Value, json};

use super::case::{Case, EMPTY};

pub(super) async fn shared_payments(case: &Case<'_>) {
    let confirm = async |hold: &str| {
        let payment = json!({
            "payment_reference": "cash", "amount": 1190, "currency": "eur", "reserve_if_expired": true,
        });
        Value::from(case.call(&format!("POST {hold}/confirm"), payment).await.status)
    };

    // Ben's holds are live together.
    let bens_long = case.hold("ben", json!({})).await;
    case.put_product("a", json!({"hold_seconds": 1})).await;
    let bens_brief = case.hold("ben", json!({})).await;
    let anns_first = case.hold("ann", json!({})).await;
    case.await_field(&format!("GET {anns_first}"), "/status", json!("expired")).await;
    assert_eq!(confirm(&anns_first).await, 200);

    assert_eq!(confirm(&bens_long).await, 200);
    case.expect(&confirm(&bens_brief).await, json!([409, 200]));

    case.put_product("a", json!({"hold_seconds": 600})).await;
    let anns_next = case.hold("ann", json!({})).await;
    case.expect(&confirm(&anns_next).await, json!([409, 200]));
}

pub(super) async fn draw_mailboxes(case: &Case<'_>) {
    let draw = json!({"mode": "draw", "closes_at": "2090-01-01T00:00:00Z", "one_entry_per_mailbox": true});
    case.ok("PUT groups/~/access", draw).await;
    let enter = async |buyer: &str| {
        case.call(&format!("POST groups/~/draw/entries {buyer}"), json!({"product_id": "~.a"})).await.body
    };

    assert_eq!(enter("sam@gmail.com").await["status"], "entered");
    case.expect(&enter("s.am@gmail.com").await["reason"], json!([null, "mailbox_entered"]));

    case.needs_upgrade("POST groups/~/draw/exclusions", json!({"domains": ["cheat.example"]})).await;
    case.expect(&enter("new@cheat.example").await["reason"], json!([null, "excluded"]));
}

/// Buys two units, returns one and refunds one without restock. Returns the order's path.
async fn order_with_refunded_return(case: &Case<'_>) -> String {
    let hold = case.hold("ann", json!({})).await;
    case.ok(&format!("PATCH {hold}"), json!({"quantity": 2})).await;
    let order = case.confirm(&hold, 2380).await;
    case.ok(&format!("POST {order}/returns"), json!({"quantity": 1})).await;
    case.ok(&format!("POST {order}/refunds"), json!({"lines": [{"product_id": "~.a", "quantity": 1}]})).await;
    order
}

pub(super) async fn exact_restocks(case: &Case<'_>) {
    let order = order_with_refunded_return(case).await;
    let preview = case.ok(&format!("POST {order}/refunds/preview"), json!({})).await;
    case.expect(&preview["lines"][0]["restockable_quantity"], json!([null, 1]));

    let refund = json!({"lines": [{"product_id": "~.a", "quantity": 1, "restock_quantity": 1}]});
    case.needs_upgrade(&format!("POST {order}/refunds/preview"), refund.clone()).await;
    case.needs_upgrade(&format!("POST {order}/refunds"), refund).await;
    case.expect(&case.ok(&format!("GET {order}"), EMPTY).await["returned_quantity"], json!([1, 2]));
}

pub(super) async fn gate_turns(case: &Case<'_>) {
    let gate = case.ok("PUT gates/~", json!({"origins": ["https://shop.example"], "max_active": 1})).await;
    let mut gate = case.ok("PUT gates/~", gate).await;

    gate["max_missed_turns"] = json!(2);
    case.needs_upgrade("PUT gates/~", gate).await;
    case.expect(&case.ok("GET gates/~", EMPTY).await["max_missed_turns"], json!([null, 2]));
}

pub(super) async fn protected_payments(case: &Case<'_>) {
    let hold = case.hold("ann", json!({})).await;
    let mut count = json!({"on_hand": 0, "expected_sold": 0, "protect_payments": false, "allow_shortfall": true, "reason": "count"});
    case.ok("POST products/~.a/stock-adjustments", count.clone()).await;
    case.expect(&case.ok("GET groups/~/report", EMPTY).await["products"][0]["shortfall"], json!([0, 1]));

    count["protect_payments"] = json!(true);
    case.needs_upgrade("POST products/~.a/stock-adjustments", count).await;
    let checkout = case.call(&format!("POST {hold}/checkout ann"), EMPTY).await;
    case.expect(&checkout.body["reason"], json!([null, "out_of_stock"]));
    case.expect(&case.ok(&format!("GET {hold}"), EMPTY).await["status"], json!(["paying", "cancelled"]));
}

pub(super) async fn repeated_checkouts(case: &Case<'_>) {
    let hold = case.hold("ann", json!({})).await;
    for step in ["checkout", "release", "checkout"] {
        case.ok(&format!("POST {hold}/{step} ann"), EMPTY).await;
    }

    let report = case.ok("GET groups/~/report", EMPTY).await;
    assert_eq!(report["funnel"]["checkouts"], 2);
    case.expect(&report["funnel"]["started_paying"], json!([2, 1]));
}

pub(super) async fn self_healing(case: &Case<'_>) {
    let response =
        case.call("PUT cluster/change", json!({"type": "rejoin", "node": 2, "dry_run": true})).await;

    case.expect(&response.status.into(), json!([409, 200]));
    assert!(case.is_active || response.str_field("detail").contains("finish the upgrade"), "{response:?}");
}
