//! Tests `GET /v1/stats` and the gateway's counters of reservation and purchase requests.

use gateway::{BuyerAuth, Config, LimiterConfig};
use serde_json::json;

use crate::fixture::{ADMIN_TOKEN, GatewayFixture, VIEWER_TOKEN, gateway_without_buyer_auth, test_config};

#[tokio::test]
async fn viewer_reads_stats_of_all_products_or_one_product_group() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    fixture.create_product("shoe.42", json!({})).await;
    let queue_settings = json!({ "mode": "queue", "max_active": 1, "paused": true });
    fixture
        .put("/v1/groups/shoe/access")
        .bearer_token(ADMIN_TOKEN)
        .json(&queue_settings)
        .await
        .assert_status(200);
    fixture.post("/v1/groups/shoe/queue").buyer("ann").await.assert_status(200);

    let all_stats = fixture.get("/v1/stats").bearer_token(VIEWER_TOKEN).await.assert_status(200);
    let node = json!({
        "id": 1, "started_at": "1970-01-01T00:00:01.000Z", "attempts": { "granted": 2 }, "latency_buckets": [2, 0],
    });
    assert_eq!((&all_stats["nodes"], &all_stats["not_reached"]), (&json!([node]), &json!([2])));
    assert_eq!(
        (&all_stats["now"], &all_stats["alarms"]["unsettled"]),
        (&json!("1970-01-01T00:00:02.000Z"), &json!(3))
    );
    let bounds = all_stats["latency_bounds_ms"].as_array().expect("an array");
    assert_eq!((bounds.len(), &bounds[0], &bounds[15]), (16, &json!(0.1), &json!(10_000.0)));
    assert_eq!(
        (&all_stats["sale"]["products"], &all_stats["sale"]["queue"]["waiting"]),
        (&json!(2), &json!(1))
    );
    let phone_stats =
        fixture.get("/v1/stats?group=phone").bearer_token(VIEWER_TOKEN).await.assert_status(200);
    assert_eq!((&phone_stats["sale"]["products"], &phone_stats["sale"]["queue"]), (&json!(1), &json!(null)));

    fixture.get("/v1/stats").buyer("ann").await.assert_problem(401, "unauthenticated");
    fixture.get("/v1/stats?group=hat").bearer_token(VIEWER_TOKEN).await.assert_problem_detail(
        404,
        "not_found",
        &["no products"],
    );
    fixture
        .get("/v1/stats?group=shoe.42")
        .bearer_token(VIEWER_TOKEN)
        .await
        .assert_invalid_request(&["`group`"]);
}

#[tokio::test]
async fn counters_cover_reservations_purchases_and_early_refusals() {
    let limiter_config = LimiterConfig { per_ip: "1/h burst 1".parse().ok(), ..LimiterConfig::default() };
    let fixture = GatewayFixture::new(Config { limiter_config, ..test_config(BuyerAuth::Open) });
    fixture.create_product("pass", json!({ "stock": 2, "payment": "none" })).await;
    fixture.reservation_request("pass", "ann", "a", 1).await.assert_status(201);
    fixture.reservation_request("pass", "ann", "a", 1).await.assert_status(201);
    let purchase = |buyer| {
        fixture
            .post("/v1/products/pass/purchases")
            .buyer(buyer)
            .idempotency_key("b")
            .json(&json!({ "quantity": 1 }))
    };
    purchase("bob").await.assert_status(201);
    purchase("cat").client_ip("203.0.113.7").await.assert_problem(409, "sold_out");
    purchase("dan").client_ip("203.0.113.7").await.assert_problem(429, "rate_limited");

    let counts = fixture.gateway.attempt_counters().read();
    let expected = json!({ "granted": 2, "replayed": 1, "sold_out": 1, "limited_before_routing": 1 });
    assert_eq!(json!(counts.outcomes), expected);
    assert_eq!((counts.latency_buckets.len(), counts.latency_buckets.iter().sum()), (17, 4_u64));
}
