//! Tests products whose stock is split into lanes, one per shard. Each buyer reserves from one fixed lane.

use serde_json::{Value, json};

use crate::fake_backend::{Fault, RequestGate};
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, gateway_without_buyer_auth};

/// Creates the product `shoe` with 10 units, all in lane 1. The buyers `dora` and `frank` reserve from that
/// lane.
async fn gateway_with_lanes() -> GatewayFixture {
    let fixture = gateway_without_buyer_auth();
    assert_eq!(fixture.create_product("shoe", json!({ "lanes": 3 })).await["lanes"], 3);
    fixture.backend.move_all_units(&"shoe".parse().expect("valid id"), 0, 1);
    fixture
}

fn stock_counts(stock: &Value) -> [u64; 4] {
    ["total", "available", "held", "sold"].map(|name| stock[name].as_u64().expect("valid integer"))
}

#[tokio::test]
async fn reads_edits_and_adjustments_show_stock_summed_over_lanes() {
    let fixture = gateway_with_lanes().await;
    fixture.buy("shoe", "dora").await;
    fixture.reserve("shoe", "frank").await;
    let product = fixture.get("/v1/products/shoe").await.assert_status(200);
    assert_eq!(
        (stock_counts(&product["current_stock"]), &product["status"]),
        ([10, 8, 1, 1], &json!("open"))
    );
    let edited = fixture.patch_product("shoe", &json!({ "max_per_buyer": 2 })).await.assert_status(200);
    assert_eq!(stock_counts(&edited["current_stock"]), [10, 8, 1, 1]);
    fixture.reservation_request("shoe", "frank", "second", 1).await.assert_status(201);

    let adjust = |key, body| {
        fixture
            .post("/v1/products/shoe/stock-adjustments")
            .bearer_token(ADMIN_TOKEN)
            .idempotency_key(key)
            .json(&body)
    };
    let recount_body = json!({ "on_hand": 4, "expected_sold": 1, "reason": "recount" });
    let adjustment = adjust("count", recount_body.clone()).await.assert_status(201);
    assert_eq!((stock_counts(&adjustment["stock"]), &adjustment["delta"]), ([5, 2, 2, 1], &json!(-5)));
    assert_eq!(adjust("count", recount_body).await.assert_status(201), adjustment);
    let refused =
        adjust("lost", json!({ "delta": -3, "reason": "lost" })).await.assert_problem(409, "stock_committed");
    assert_eq!((&refused["held"], &refused["sold"]), (&json!(2), &json!(1)));

    let protected =
        adjust("protect", json!({ "delta": 1, "protect_payments": true, "reason": "found" })).await;
    protected.assert_problem_detail(409, "conflict", &["`protect_payments`"]);
}

#[tokio::test]
async fn count_below_the_held_units_takes_the_free_ones_off_sale() {
    let fixture = gateway_with_lanes().await;
    fixture.buy("shoe", "dora").await;
    fixture.reserve("shoe", "frank").await;
    let count = async |key, on_hand: u64| {
        let body = json!({ "on_hand": on_hand, "expected_sold": 0, "reason": "count" });
        let request = fixture.post("/v1/products/shoe/stock-adjustments").bearer_token(ADMIN_TOKEN);
        request.idempotency_key(key).json(&body).await.assert_status(201)
    };

    let enough = count("enough", 5).await;
    assert_eq!((stock_counts(&enough["stock"]), &enough["warnings"]), ([5, 3, 1, 1], &Value::Null));

    let short = count("short", 1).await;
    assert_eq!(stock_counts(&short["stock"]), [2, 0, 1, 1]);
    assert!(
        short["warnings"].to_string().contains("1 of those that are held or sold do not exist"),
        "{short}"
    );
    assert_eq!(count("short", 1).await, short);
}

#[tokio::test]
async fn delayed_stock_reduction_has_no_effect_after_its_retry_was_refused() {
    let (fixture, gate) = (gateway_with_lanes().await, RequestGate::new());
    let adjust = |key: &str, delta: i64| {
        let body = json!({ "delta": delta, "reason": "recount" });
        fixture
            .post("/v1/products/shoe/stock-adjustments")
            .bearer_token(ADMIN_TOKEN)
            .idempotency_key(key)
            .json(&body)
    };
    fixture.backend.inject_fault(Fault::Blocked(gate.clone()));
    let delayed_request = tokio::spawn(adjust("lost", -11).send());
    gate.wait_for_arrival().await;
    adjust("lost", -11).await.assert_problem(409, "stock_committed");
    adjust("found", 5).await.assert_status(201);
    gate.release_one();
    delayed_request.await.expect("the request does not panic").assert_problem(503, "unavailable");
    assert_eq!(fixture.backend.product_view("shoe").stock.total, 15);
    adjust("lost", -11).await.assert_status(201);
}

#[tokio::test]
async fn pause_succeeds_only_when_every_lane_is_paused() {
    for path in ["/v1/products/shoe/pause", "/v1/groups/shoe/pause"] {
        let fixture = gateway_with_lanes().await;
        fixture.backend.set_lane_syncs_failing(true);
        fixture.admin_post(path, "pause").await.assert_problem_detail(
            504,
            "outcome_unknown",
            &["every lane"],
        );
        fixture.backend.set_lane_syncs_failing(false);
        fixture.admin_post(path, "pause").await.assert_status(200);
        fixture.reservation_request("shoe", "dora", "late", 1).await.assert_problem(403, "sale_paused");
    }
}

#[tokio::test]
async fn incompatible_settings_are_refused_with_the_reason() {
    let fixture = gateway_with_lanes().await;
    let group_limit_body = json!({ "max_per_buyer_in_group": 1 });
    fixture.put_product("shoe.42", group_limit_body).await.assert_problem_detail(
        409,
        "conflict",
        &["`lanes`", "group limit"],
    );
    let waitlist_response = fixture.patch_product("shoe", &json!({ "waitlist": true })).await;
    waitlist_response.assert_problem_detail(409, "conflict", &["`lanes`", "`waitlist`"]);
    fixture.put_product("shoe", json!({})).await.assert_problem_detail(
        409,
        "conflict",
        &["`lanes` cannot be changed", "--lanes 3"],
    );
}
