//! Tests opening, pausing, closing and archiving a product's sale.

use serde_json::json;

use crate::fixture::{ADMIN_TOKEN, SERVICE_TOKEN, VIEWER_TOKEN, gateway_without_buyer_auth};

#[tokio::test]
async fn product_is_paused_resumed_and_archived() {
    let gateway = gateway_without_buyer_auth().with_phone_product().await;
    let paused = gateway.admin_post("/v1/products/phone/pause", "k-1").await;
    assert_eq!(paused.assert_status(200)["status"], "paused");
    assert!(paused.header("etag").is_some());
    gateway.reservation_request("phone", "b-1", "k", 1).await.assert_problem(403, "sale_paused");
    assert_eq!(
        gateway.admin_post("/v1/products/phone/resume", "k-2").await.assert_status(200)["status"],
        "open"
    );
    gateway.reservation_request("phone", "b-1", "k", 1).await.assert_status(201);
    assert_eq!(
        gateway.admin_post("/v1/products/phone/archive", "k-3").await.assert_status(200)["status"],
        "archived"
    );
    gateway.reservation_request("phone", "b-2", "k", 1).await.assert_problem(410, "sale_ended");
    gateway.put_product("phone", json!({})).await.assert_problem(409, "conflict");
}

#[tokio::test]
async fn replayed_pause_has_no_effect() {
    let gateway = gateway_without_buyer_auth().with_phone_product().await;
    gateway.admin_post("/v1/products/phone/pause", "k").await.assert_status(200);
    gateway.admin_post("/v1/products/phone/resume", "k").await.assert_status(200);
    let replayed = gateway.admin_post("/v1/products/phone/pause", "k").await;
    assert_eq!(replayed.header("idempotent-replayed"), Some("true"));
    assert_eq!(replayed.assert_status(200)["status"], "paused");
    assert_eq!(gateway.get("/v1/products/phone").await.assert_status(200)["status"], "open");
}

#[tokio::test]
async fn sale_opens_and_closes_by_the_backend_clock() {
    let gateway = gateway_without_buyer_auth();
    let timestamp_after_secs = |seconds: u64| {
        let time = std::time::UNIX_EPOCH
            + std::time::Duration::from_millis(gateway.backend.now().0 + seconds * 1_000);
        api_model::system_time_text(time)
    };
    let (opens_at, closes_at) = (timestamp_after_secs(3_600), timestamp_after_secs(7_200));
    gateway.create_product("phone", json!({ "opens_at": opens_at, "closes_at": closes_at })).await;
    let early_response = gateway.reservation_request("phone", "b-1", "k", 1).await;
    assert_eq!(early_response.assert_problem(403, "sale_not_started")["opens_at"], opens_at);
    let retry_after_secs: u64 =
        early_response.header("retry-after").expect("header is set").parse().expect("valid integer");
    assert!((3_590..=3_600).contains(&retry_after_secs), "{retry_after_secs}");
    assert_eq!(gateway.get("/v1/products/phone").await.assert_status(200)["status"], "scheduled");
    gateway.backend.advance_secs(3_600);
    gateway.reservation_request("phone", "b-1", "k", 1).await.assert_status(201);
    gateway.backend.advance_secs(3_600);
    gateway.reservation_request("phone", "b-2", "k", 1).await.assert_problem(410, "sale_ended");
    assert_eq!(gateway.get("/v1/products/phone").await.assert_status(200)["status"], "closed");
}

#[tokio::test]
async fn status_changes_require_admin_and_existing_product() {
    let gateway = gateway_without_buyer_auth().with_phone_product().await;
    for verb in ["pause", "resume", "archive"] {
        let path = format!("/v1/products/phone/{verb}");
        gateway.post(&path).idempotency_key("k").await.assert_problem(401, "unauthenticated");
        gateway.post(&path).idempotency_key("k").buyer("b-1").await.assert_problem(401, "unauthenticated");
        for token in [VIEWER_TOKEN, SERVICE_TOKEN] {
            gateway
                .post(&path)
                .idempotency_key("k")
                .bearer_token(token)
                .await
                .assert_problem(403, "forbidden");
        }
        gateway.post(&path).bearer_token(ADMIN_TOKEN).await.assert_problem(400, "idempotency_key_missing");
        let missing_product_response = gateway.admin_post(&format!("/v1/products/nothing/{verb}"), "k").await;
        missing_product_response.assert_problem(404, "not_found");
    }
}
