//! Tests of creating, reading and cancelling reservations, and of purchases.

use serde_json::{Value, json};

use crate::fixture::{
    ADMIN_TOKEN, SERVICE_TOKEN, VIEWER_TOKEN, gateway_without_buyer_auth, service_auth_gateway,
};

#[tokio::test]
async fn reservation_is_created_read_and_cancelled() {
    let gateway = gateway_without_buyer_auth();
    gateway.create_product("phone", json!({ "max_per_buyer": 2 })).await;
    let response = gateway
        .post("/v1/products/phone/reservations")
        .buyer("b-1")
        .idempotency_key("k-1")
        .json(&json!({ "quantity": 2, "reference": "cart-77" }))
        .await;
    let id = response.string_field("id");
    assert_eq!(response.header("location"), Some(format!("/v1/reservations/{id}").as_str()));
    assert_eq!(response.header("cache-control"), Some("no-store"));
    assert_eq!(response.header("idempotent-replayed"), None);
    let created_at = response.string_field("created_at");
    let expected = json!({
        "id": id, "product_id": "phone", "buyer_id": "b-1", "quantity": 2, "amount": 199_800, "currency": "usd",
        "reference": "cart-77", "status": "held", "created_at": created_at, "expires_at": response.string_field("expires_at"),
        "order_id": null, "stream_url": response.string_field("stream_url"), "payment": null, "metadata": {},
        "charges": null,
        "lines": [{ "product_id": "phone", "quantity": 2, "unit_amount": 99_900 }],
    });
    assert_eq!(response.assert_status(201), expected);
    assert_eq!(created_at.len(), "2026-11-27T18:00:00.000Z".len());
    assert_eq!(gateway.stock_counts("phone").await, [10, 8, 2, 0]);

    let path = format!("/v1/reservations/{id}");
    assert_eq!(gateway.get(&path).buyer("b-1").await.assert_status(200), expected);
    gateway.get(&path).buyer("b-2").await.assert_problem(404, "not_found");
    let as_viewer = gateway.get(&path).bearer_token(VIEWER_TOKEN).await.assert_status(200);
    assert_eq!((&as_viewer["id"], &as_viewer["buyer_id"]), (&expected["id"], &expected["buyer_id"]));

    gateway.delete(&path).buyer("b-2").await.assert_problem(404, "not_found");
    for _ in 0..2 {
        let cancelled = gateway.delete(&path).buyer("b-1").await.assert_status(200);
        assert_eq!(cancelled["status"], "cancelled");
    }
    assert_eq!(gateway.stock_counts("phone").await, [10, 10, 0, 0]);
}

#[tokio::test]
async fn hold_expires() {
    let gateway = gateway_without_buyer_auth();
    gateway.create_product("phone", json!({ "hold_seconds": 60 })).await;
    let id = gateway.reserve("phone", "b-1").await;
    gateway.backend.advance_secs(60);
    let path = format!("/v1/reservations/{id}");
    assert_eq!(gateway.get(&path).buyer("b-1").await.assert_status(200)["status"], "expired");
    gateway.delete(&path).buyer("b-1").await.assert_problem(410, "reservation_expired");
}

#[tokio::test]
async fn free_product_is_paid_immediately() {
    let gateway = gateway_without_buyer_auth();
    gateway.create_product("slot", json!({ "payment": "none", "max_per_buyer": 2 })).await;
    let bought = gateway
        .post("/v1/products/slot/purchases")
        .buyer("b-1")
        .idempotency_key("k")
        .json(&json!({ "quantity": 1, "payment_method": null }))
        .await;
    let json = bought.assert_status(201);
    assert_eq!((&json["status"], &json["payment"]), (&json!("paid"), &Value::Null));
    assert!(bought.header("location").is_some());
    let order = gateway
        .get(&format!("/v1/orders/{}", bought.string_field("order_id")))
        .buyer("b-1")
        .await
        .assert_status(200);
    assert_eq!((&order["capture"], &order["payment_id"]), (&json!("external"), &Value::Null));
    let reserved = gateway.reservation_request("slot", "b-1", "k-2", 1).await.assert_status(201);
    assert_eq!(reserved["status"], "paid");
    assert_eq!(gateway.stock_counts("slot").await, [10, 8, 0, 2]);
}

#[tokio::test]
async fn externally_paid_product_refuses_purchase() {
    let gateway = gateway_without_buyer_auth().with_phone_product().await;
    let body = json!({ "quantity": 1, "payment_method": "pm_card_visa" });
    for is_configured in [true, false] {
        gateway.backend.with_provider(|provider| provider.is_configured = is_configured);
        let response =
            gateway.post("/v1/products/phone/purchases").buyer("b").idempotency_key("k").json(&body).await;
        let problem = response.assert_problem(409, "conflict");
        assert_eq!(problem["current_status"], "open");
        assert!(problem["detail"].as_str().is_some_and(|detail| detail.contains("`external`")), "{problem}");
    }
}

#[tokio::test]
async fn refusals_include_limit_and_availability() {
    let gateway = gateway_without_buyer_auth();
    gateway.create_product("phone", json!({ "stock": 2 })).await;
    let held_id = gateway.reserve("phone", "b-1").await;
    let problem =
        gateway.reservation_request("phone", "b-1", "again", 1).await.assert_problem(403, "limit_reached");
    assert_eq!((&problem["limit"], &problem["reservations"]), (&json!(1), &json!([held_id])));

    gateway.put_product("phone", json!({ "stock": 2, "max_per_buyer": 5 })).await.assert_status(200);
    let sold_out = gateway.reservation_request("phone", "b-2", "k", 2).await.assert_problem(409, "sold_out");
    assert_eq!((&sold_out["available"], &sold_out["may_return"]), (&json!(1), &json!(true)));
    // The next two refusals have the same `detail` text, but must differ in `may_return`. That field says
    // whether reserved units may still return to stock.
    gateway.create_product("three", json!({ "stock": 3, "max_per_buyer": 5 })).await;
    gateway.create_product("two", json!({ "stock": 2, "max_per_buyer": 5 })).await;
    gateway.reserve("three", "b-1").await;
    for (product, may_return) in [("three", true), ("two", false)] {
        let sold_out =
            gateway.reservation_request(product, "b-2", "k", 3).await.assert_problem(409, "sold_out");
        assert_eq!((&sold_out["available"], &sold_out["may_return"]), (&json!(2), &json!(may_return)));
    }

    gateway.create_product("empty", json!({ "stock": 0 })).await;
    let sold_out = gateway.reservation_request("empty", "b-2", "k", 1).await.assert_problem(409, "sold_out");
    assert_eq!((&sold_out["available"], &sold_out["may_return"]), (&json!(0), &json!(false)));
}

#[tokio::test]
async fn refusal_for_product_group_limit_has_in_group_flag() {
    let gateway = gateway_without_buyer_auth();
    for id in ["shoe.42", "shoe.43"] {
        gateway.create_product(id, json!({ "max_per_buyer_in_group": 1 })).await;
    }
    let held_id = gateway.reserve("shoe.42", "b-1").await;
    let problem =
        gateway.reservation_request("shoe.43", "b-1", "k", 1).await.assert_problem(403, "limit_reached");
    assert_eq!((&problem["in_group"], &problem["reservations"]), (&json!(true), &json!([held_id])));
}

#[tokio::test]
async fn unknown_ids_return_404() {
    let gateway = gateway_without_buyer_auth();
    gateway.reservation_request("nothing", "b-1", "k", 1).await.assert_problem(404, "not_found");
    // The second id encodes a shard that the cluster does not have.
    for id in ["0193a0c0-7001-7000-8000-3f0c5a1d2e4f", "0193a0c0-7001-7fff-8000-3f0c5a1d2e4f"] {
        gateway.get(&format!("/v1/reservations/{id}")).buyer("b").await.assert_problem(404, "not_found");
        gateway.delete(&format!("/v1/reservations/{id}")).buyer("b").await.assert_problem(404, "not_found");
        gateway.get(&format!("/v1/orders/{id}")).buyer("b").await.assert_problem(404, "not_found");
        gateway
            .get(&format!("/v1/refunds/{id}"))
            .bearer_token(VIEWER_TOKEN)
            .await
            .assert_problem(404, "not_found");
        let release =
            gateway.post(&format!("/v1/reservations/{id}/release")).bearer_token(SERVICE_TOKEN).await;
        release.assert_problem(404, "not_found");
        let refund = gateway
            .post(&format!("/v1/orders/{id}/refunds"))
            .bearer_token(ADMIN_TOKEN)
            .idempotency_key("k")
            .json(&json!({}));
        refund.await.assert_problem(404, "not_found");
    }
}

#[tokio::test]
async fn service_token_cancels_any_hold() {
    let gateway = service_auth_gateway();
    gateway.create_product("phone", json!({ "max_per_buyer": 2 })).await;
    let first = gateway.reserve("phone", "b-1").await;
    let second = gateway.reserve("phone", "b-2").await;
    gateway.delete(&format!("/v1/reservations/{first}")).bearer_token(SERVICE_TOKEN).await.assert_status(200);
    let as_other_buyer =
        gateway.delete(&format!("/v1/reservations/{second}")).bearer_token(SERVICE_TOKEN).buyer("b-1").await;
    as_other_buyer.assert_problem(404, "not_found");
    gateway
        .delete(&format!("/v1/reservations/{second}"))
        .bearer_token(ADMIN_TOKEN)
        .buyer("b-2")
        .await
        .assert_status(200);
}
