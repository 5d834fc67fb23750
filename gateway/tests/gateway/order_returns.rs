//! Tests of order returns, which put some units of an order back on sale without a refund.

use engine::saga::ProviderResult;
use serde_json::json;

use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, gateway_without_buyer_auth};
use crate::payments::{authorize_payment, gateway_with_provider_product};

/// Creates a gateway with one order of three units, the most that a buyer may buy. Returns the gateway and
/// the order's id.
async fn gateway_with_order() -> (GatewayFixture, String) {
    let fixture = gateway_without_buyer_auth();
    fixture.create_product("phone", json!({ "max_per_buyer": 3 })).await;
    let reservation = fixture.reservation_request("phone", "b-1", "k", 3).await.string_field("id");
    let order = fixture.confirm_payment(&reservation, 299_700, "usd").await.string_field("order_id");
    (fixture, order)
}

#[tokio::test]
async fn return_restocks_once_and_lets_the_buyer_reserve_again() {
    let (fixture, order) = gateway_with_order().await;
    fixture.return_units(&order, "k-1", 1).await.assert_status(201);
    let returned = fixture.return_units(&order, "k-2", 1).await.assert_status(201);
    let expected = json!({
        "id": returned["id"], "order_id": order, "product_id": "phone", "quantity": 1, "returned_quantity": 2,
        "already_restocked_quantity": 0, "created_at": returned["created_at"],
    });
    assert_eq!(returned, expected);
    let retry = fixture.return_units(&order, "k-2", 1).await;
    assert_eq!((retry.assert_status(201), retry.header("idempotent-replayed")), (expected, Some("true")));
    assert_eq!(fixture.stock_counts("phone").await, [10, 9, 0, 1]);
    let updated = fixture.get_order(&order).await;
    assert_eq!([&updated["returned_quantity"], &updated["refunded_amount"]], [2, 0]);
    assert_eq!(updated["status"], "confirmed");
    fixture.reservation_request("phone", "b-1", "again", 2).await.assert_status(201);
    let events = fixture.get("/v1/events?types=return").bearer_token(SERVICE_TOKEN).await.assert_status(200);
    assert_eq!((&events["data"][1]["type"], &events["data"][1]["data"]), (&json!("return"), &returned));
}

#[tokio::test]
async fn return_cannot_exceed_the_unreturned_quantity() {
    let (fixture, order) = gateway_with_order().await;
    for quantity in [0, -1, 1_000_001] {
        fixture
            .return_units(&order, "k", quantity)
            .await
            .assert_invalid_request(&["`quantity`", "1 to 1000000"]);
    }
    fixture.return_units(&order, "k", 1).await.assert_status(201);
    fixture.return_units(&order, "k", 2).await.assert_problem(422, "idempotency_key_reused");
    fixture.return_units(&order, "k-2", 3).await.assert_invalid_request(&["`quantity`", "1 to 2"]);
    let refund =
        fixture.post(&format!("/v1/orders/{order}/refunds")).bearer_token(ADMIN_TOKEN).idempotency_key("r");
    refund.json(&json!({ "restock": true })).await.assert_status(202);
    fixture
        .return_units(&order, "k-2", 1)
        .await
        .assert_invalid_request(&["`quantity`", "already back on sale"]);
    assert_eq!(fixture.get_order(&order).await["returned_quantity"], 3);
    assert_eq!(fixture.stock_counts("phone").await, [10, 10, 0, 0]);
}

#[tokio::test]
async fn return_requires_idempotency_key_and_captured_payment() {
    let fixture = gateway_with_provider_product().await;
    let (reservation, order) = authorize_payment(&fixture).await;
    let keyless = fixture.post(&format!("/v1/orders/{order}/returns")).bearer_token(ADMIN_TOKEN);
    keyless.json(&json!({ "quantity": 1 })).await.assert_problem(400, "idempotency_key_missing");
    fixture.return_units(&reservation, "k", 1).await.assert_problem(404, "not_found");
    fixture.return_units(&order, "k", 1).await.assert_problem_detail(
        409,
        "conflict",
        &["`capture`", "`pending`"],
    );
    fixture.backend.report_provider_result(&reservation, ProviderResult::Captured);
    fixture.return_units(&order, "k", 1).await.assert_status(201);
}

#[tokio::test]
async fn shop_can_return_units_only_of_an_order_that_it_collected() {
    let as_shop = |fixture: &GatewayFixture, order: &str| {
        let request = fixture.post(&format!("/v1/orders/{order}/returns")).bearer_token(SERVICE_TOKEN);
        request.idempotency_key("k").json(&json!({ "quantity": 1 }))
    };
    let (fixture, order) = gateway_with_order().await;
    as_shop(&fixture, &order).buyer("b-2").await.assert_problem(404, "not_found");
    as_shop(&fixture, &order).await.assert_status(201);
    let fixture = gateway_with_provider_product().await;
    let (_, order) = authorize_payment(&fixture).await;
    as_shop(&fixture, &order).await.assert_problem_detail(403, "forbidden", &["support"]);
}
