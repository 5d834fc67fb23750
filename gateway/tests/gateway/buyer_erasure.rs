//! Tests buyer erasure, which replaces a buyer's id with a placeholder in all of the buyer's records.

use gateway::EventType;
use gateway::backend_api::SubmitError;
use serde_json::json;

use crate::client::TestRequest;
use crate::fake_backend::Fault;
use crate::fixture::{
    ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, VIEWER_TOKEN, gateway_without_buyer_auth,
    service_auth_gateway,
};
use crate::jwt;

const ERASED_BUYER_ID: &str = "[erased]";

fn erase_by_path(fixture: &GatewayFixture, buyer: &str) -> TestRequest {
    let encoded: String = buyer.bytes().map(|byte| format!("%{byte:02X}")).collect();
    fixture.post(&format!("/v1/buyers/{encoded}/erase"))
}

fn erase_by_body(fixture: &GatewayFixture, buyer: &str) -> TestRequest {
    fixture.post("/v1/buyers/erase").json(&json!({ "buyer_id": buyer }))
}

/// Sells a phone to `buyer`, and returns the order's id. Also archives the product, because a buyer cannot be
/// erased while the sale is running.
async fn sell_and_archive_phone(fixture: &GatewayFixture, buyer: &str) -> String {
    fixture.create_product("phone", json!({})).await;
    let order = fixture.buy("phone", buyer).await;
    fixture.admin_post("/v1/products/phone/archive", "archive").await.assert_status(200);
    order
}

#[tokio::test]
async fn any_buyer_id_can_be_erased_by_either_route() {
    for buyer in ["alice", "a/b?c#d", "100%", "%41", "a+b", ".", "..", "/", "erase"] {
        for erase_request in [erase_by_path, erase_by_body] {
            let fixture = gateway_without_buyer_auth();
            let order_id = sell_and_archive_phone(&fixture, buyer).await;
            let body = erase_request(&fixture, buyer).bearer_token(ADMIN_TOKEN).await.assert_status(200);
            assert_eq!(body, json!({ "buyer_id": buyer, "erased": true }));
            let order = fixture.get_order(&order_id).await;
            assert_eq!(
                (&order["buyer_id"], &order["amount"]),
                (&ERASED_BUYER_ID.into(), &99_900.into()),
                "{buyer}"
            );
        }
    }
    // Erases an unknown buyer with the id `erase`. The path must not be mistaken for `/v1/buyers/erase`.
    gateway_without_buyer_auth()
        .post("/v1/buyers/erase/erase")
        .bearer_token(ADMIN_TOKEN)
        .await
        .assert_status(200);
}

#[tokio::test]
async fn refused_erasure_names_the_cause() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    fixture.reserve("phone", "alice").await;
    fixture.buy("phone", "bob").await;
    for erase_request in [erase_by_path, erase_by_body] {
        erase_request(&fixture, "carol").bearer_token(SERVICE_TOKEN).await.assert_problem(403, "forbidden");
        erase_request(&fixture, "alice").bearer_token(ADMIN_TOKEN).await.assert_problem_detail(
            409,
            "conflict",
            &["open hold"],
        );
        erase_request(&fixture, "bob").bearer_token(ADMIN_TOKEN).await.assert_problem_detail(
            409,
            "conflict",
            &["running sale"],
        );
        erase_request(&fixture, "two words")
            .bearer_token(ADMIN_TOKEN)
            .await
            .assert_invalid_request(&["visible ASCII"]);
        erase_request(&fixture, ERASED_BUYER_ID)
            .bearer_token(ADMIN_TOKEN)
            .await
            .assert_invalid_request(&["placeholder"]);
        fixture.backend.inject_fault(Fault::Error(SubmitError::Unavailable));
        erase_request(&fixture, "carol").bearer_token(ADMIN_TOKEN).await.assert_problem_detail(
            503,
            "unavailable",
            &["repeat"],
        );
    }
}

#[tokio::test]
async fn event_feed_does_not_publish_erasures() {
    let fixture = gateway_without_buyer_auth();
    sell_and_archive_phone(&fixture, "alice").await;
    let path = format!("/v1/events?types={}", EventType::ALL.map(EventType::as_str).join(","));
    let cursor = fixture.get(&path).bearer_token(SERVICE_TOKEN).await.string_field("next_cursor");
    erase_by_path(&fixture, "alice").bearer_token(ADMIN_TOKEN).await.assert_status(200);
    let page =
        fixture.get(&format!("{path}&after={cursor}")).bearer_token(SERVICE_TOKEN).await.assert_status(200);
    assert_eq!((&page["data"], &page["has_more"]), (&json!([]), &json!(false)));
    assert_ne!(page["next_cursor"], cursor);
}

#[tokio::test]
async fn request_made_as_the_erased_placeholder_buyer_is_forbidden() {
    let jwt = jwt::buyer_token(ERASED_BUYER_ID);
    for (fixture, token) in [
        (gateway_without_buyer_auth(), None),
        (service_auth_gateway(), Some(SERVICE_TOKEN)),
        (jwt::jwt_auth_gateway(), Some(SERVICE_TOKEN)),
        (jwt::jwt_auth_gateway(), Some(jwt.as_str())),
    ] {
        let order_id = sell_and_archive_phone(&fixture, "alice").await;
        erase_by_path(&fixture, "alice").bearer_token(ADMIN_TOKEN).await.assert_status(200);
        let reservation_id =
            fixture.get_order(&order_id).await["reservation_id"].as_str().expect("an id").to_owned();
        let reservation_path = format!("/v1/reservations/{reservation_id}");
        for request in [
            fixture.get("/v1/orders"),
            fixture.get(&format!("/v1/orders/{order_id}")),
            fixture.get(&reservation_path),
            fixture.get(&format!("{reservation_path}/stream")),
            fixture.delete(&reservation_path),
            fixture.post(&format!("{reservation_path}/checkout")).idempotency_key("k"),
            fixture
                .post("/v1/products/phone/reservations")
                .idempotency_key("k")
                .json(&json!({ "quantity": 1 })),
        ] {
            let request = token.into_iter().fold(request, TestRequest::bearer_token);
            let request = if token == Some(&jwt) { request } else { request.buyer(ERASED_BUYER_ID) };
            request.await.assert_problem_detail(403, "forbidden", &["reserved"]);
        }
        fixture
            .reservation_request("phone", ERASED_BUYER_ID, "k", 1)
            .bearer_token(ADMIN_TOKEN)
            .await
            .assert_problem(403, "forbidden");
    }
}

#[tokio::test]
async fn operators_can_filter_by_erased_buyer_id() {
    let fixture = service_auth_gateway();
    sell_and_archive_phone(&fixture, "alice").await;
    erase_by_path(&fixture, "alice").bearer_token(ADMIN_TOKEN).await.assert_status(200);
    for request in [
        fixture.get("/v1/orders?consistent=true").buyer(ERASED_BUYER_ID).bearer_token(VIEWER_TOKEN),
        fixture.get("/v1/orders").buyer(ERASED_BUYER_ID).bearer_token(ADMIN_TOKEN),
        fixture.get("/v1/products/phone/orders?buyer_id=%5Berased%5D").bearer_token(SERVICE_TOKEN),
    ] {
        assert_eq!(request.await.assert_status(200)["data"][0]["buyer_id"], ERASED_BUYER_ID);
    }
}
