//! Retries with the same idempotency key.

use serde_json::json;

use crate::fixture::{SERVICE_TOKEN, gateway_without_buyer_auth, service_auth_gateway};

#[tokio::test]
async fn retry_returns_original_response() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let first = fixture.reservation_request("phone", "b-1", "k", 1).await;
    let id = first.string_field("id");
    fixture.delete(&format!("/v1/reservations/{id}")).buyer("b-1").await.assert_status(200);
    for key in ["k", "\"k\""] {
        let retry = fixture.reservation_request("phone", "b-1", key, 1).await;
        assert_eq!(retry.header("idempotent-replayed"), Some("true"));
        assert_eq!(retry.header("location"), first.header("location"));
        assert_eq!(retry.assert_status(201), first.assert_status(201));
    }
    assert_eq!(fixture.stock_counts("phone").await, [10, 10, 0, 0]);
}

#[tokio::test]
async fn body_formatting_does_not_affect_replay() {
    let fixture = gateway_without_buyer_auth();
    fixture.create_product("phone", json!({ "max_per_buyer": 5 })).await;
    fixture.reservation_request("phone", "b-1", "k", 1).await.assert_status(201);
    let path = "/v1/products/phone/reservations";
    let reformatted_body = "{ \"reference\" : null,\n \"quantity\":1 }";
    let retry = fixture
        .post(path)
        .buyer("b-1")
        .idempotency_key("k")
        .body_with_content_type("application/json; charset=utf-8", reformatted_body)
        .await;
    assert_eq!(retry.header("idempotent-replayed"), Some("true"));
    fixture.reservation_request("phone", "b-1", "k", 2).await.assert_problem(422, "idempotency_key_reused");
}

#[tokio::test]
async fn keys_are_scoped_by_buyer_and_path() {
    let fixture = gateway_without_buyer_auth();
    for id in ["phone", "pad"] {
        fixture.create_product(id, json!({})).await;
    }
    for (product, buyer) in [("phone", "b-1"), ("phone", "b-2"), ("pad", "b-1")] {
        let response = fixture.reservation_request(product, buyer, "k", 1).await;
        response.assert_status(201);
        assert_eq!(response.header("idempotent-replayed"), None, "{product} {buyer}");
    }
}

#[tokio::test]
async fn retry_of_a_refused_request_is_executed_again() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    fixture.admin_post("/v1/products/phone/pause", "k").await.assert_status(200);
    fixture.reservation_request("phone", "b-1", "k", 1).await.assert_problem(403, "sale_paused");
    fixture.admin_post("/v1/products/phone/resume", "k").await.assert_status(200);
    let response = fixture.reservation_request("phone", "b-1", "k", 1).await;
    response.assert_status(201);
    assert_eq!(response.header("idempotent-replayed"), None);
}

#[tokio::test]
async fn buyer_whose_id_is_service_does_not_share_keys_with_the_service_token() {
    let fixture = service_auth_gateway().with_phone_product().await;
    let id = fixture.reserve("phone", "service").await;
    let path = format!("/v1/reservations/{id}/checkout");
    fixture
        .post(&path)
        .bearer_token(SERVICE_TOKEN)
        .buyer("service")
        .idempotency_key("k")
        .await
        .assert_status(200);
    let response = fixture.post(&path).bearer_token(SERVICE_TOKEN).idempotency_key("k").await;
    response.assert_problem(409, "conflict");
}

#[tokio::test]
async fn retry_with_percent_encoded_path_is_replayed() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    fixture.reservation_request("phone", "b-1", "k", 1).await.assert_status(201);
    let retry = fixture.reservation_request("%70hone", "b-1", "k", 1).await;
    assert_eq!(retry.header("idempotent-replayed"), Some("true"));
}
