//! Tests of order returns, which put some units of an order back on sale without a refund.

use engine::saga::ProviderResult;
use serde_json::json;

use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, open_auth_gateway};
use crate::payments::{authorize_payment, gateway_with_provider_product};

/// Creates a gateway with one order of three units, the most that a buyer may buy. Returns the gateway and
/// the order's id.
async fn shop_with_order() -> (GatewayFixture, String) {
    let shop = open_auth_gateway();
    shop.create_product("phone", json!({ "max_per_buyer": 3 })).await;
    let reservation = shop.reservation_request("phone", "b-1", "k", 3).await.string_field("id");
    let order = shop.confirm_payment(&reservation, 299_700, "usd").await.string_field("order_id");
    (shop, order)
}

#[tokio::test]
async fn return_restocks_once_and_lets_the_buyer_reserve_again() {
    let (shop, order) = shop_with_order().await;
    shop.return_units(&order, "k-1", 1).await.assert_status(201);
    let returned = shop.return_units(&order, "k-2", 1).await.assert_status(201);
    let expected = json!({
        "id": returned["id"], "order_id": order, "product_id": "phone", "quantity": 1, "returned_quantity": 2,
        "created_at": returned["created_at"],
    });
    assert_eq!(returned, expected);
    let retry = shop.return_units(&order, "k-2", 1).await;
    assert_eq!((retry.assert_status(201), retry.header("idempotent-replayed")), (expected, Some("true")));
    assert_eq!(shop.stock_counts("phone").await, [10, 9, 0, 1]);
    let updated = shop.get_order(&order).await;
    assert_eq!([&updated["returned_quantity"], &updated["refunded_amount"]], [2, 0]);
    assert_eq!(updated["status"], "confirmed");
    shop.reservation_request("phone", "b-1", "again", 2).await.assert_status(201);
    let events = shop.get("/v1/events?types=return").token(SERVICE_TOKEN).await.assert_status(200);
    assert_eq!((&events["data"][1]["type"], &events["data"][1]["data"]), (&json!("return"), &returned));
}

#[tokio::test]
async fn return_cannot_exceed_the_unreturned_quantity() {
    let (shop, order) = shop_with_order().await;
    for quantity in [0, -1, 1_000_001] {
        shop.return_units(&order, "k", quantity)
            .await
            .assert_invalid_request(&["`quantity`", "1 to 1000000"]);
    }
    shop.return_units(&order, "k", 1).await.assert_status(201);
    shop.return_units(&order, "k", 2).await.assert_problem(422, "idempotency_key_reused");
    shop.return_units(&order, "k-2", 3).await.assert_invalid_request(&["`quantity`", "1 to 2"]);
    let refund = shop.post(&format!("/v1/orders/{order}/refunds")).token(ADMIN_TOKEN).idempotency_key("r");
    refund.json(&json!({ "restock": true })).await.assert_status(202);
    shop.return_units(&order, "k-2", 1).await.assert_invalid_request(&["`quantity`", "already back on sale"]);
    assert_eq!(shop.get_order(&order).await["returned_quantity"], 3);
    assert_eq!(shop.stock_counts("phone").await, [10, 10, 0, 0]);
}

#[tokio::test]
async fn return_requires_idempotency_key_and_captured_payment() {
    let shop = gateway_with_provider_product().await;
    let (reservation, order) = authorize_payment(&shop).await;
    let keyless = shop.post(&format!("/v1/orders/{order}/returns")).token(ADMIN_TOKEN);
    keyless.json(&json!({ "quantity": 1 })).await.assert_problem(400, "idempotency_key_missing");
    shop.return_units(&reservation, "k", 1).await.assert_problem(404, "not_found");
    shop.return_units(&order, "k", 1).await.assert_problem_detail(
        409,
        "conflict",
        &["`capture`", "`pending`"],
    );
    shop.backend.report_provider_result(&reservation, ProviderResult::Captured);
    shop.return_units(&order, "k", 1).await.assert_status(201);
}
