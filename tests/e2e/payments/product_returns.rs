//! Tests product returns. A return puts units of an order back on sale without refunding any money.

use cluster::TestCard;
use serde_json::json;

use crate::e2e::payments::shared_cluster::{
    BUYER, ChangeDetection, TestShop, assert_contains, assert_problem, assert_response,
};

const SLOW_FIRST_CAPTURE_FAULT_SCRIPT: &str =
    "[[fault]]\nkind = \"delay_before\"\nstep = \"capture\"\norder = 1\ntimes = 1\nmilliseconds = 3000\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn returned_units_are_restocked_once() {
    let shop = TestShop::start(ChangeDetection::Webhooks, SLOW_FIRST_CAPTURE_FAULT_SCRIPT).await;
    let hold = shop.create_product_and_hold("uncaptured", json!({}), 1).await;
    hold.pay_with(TestCard::GOOD).await;
    let uncaptured_order = hold.wait_for_order().await;
    assert_problem(&shop.return_units(&uncaptured_order.id, 1).await, 409, "capture");

    tokio::join!(
        Box::pin(return_frees_stock_and_buyer_limit(&shop)),
        Box::pin(refund_restocks_unreturned_units(&shop)),
        Box::pin(pending_refund_does_not_restock_returned_units(&shop)),
    );
    hold.wait_for_capture().await;
    assert_response(
        &shop.return_units(&uncaptured_order.id, 1).await,
        201,
        json!({ "returned_quantity": 1 }),
    );
    assert!(shop.alarms().await.is_empty(), "returned units without a refund are not an alarm");
    shop.check_consistency().await;
}

async fn return_frees_stock_and_buyer_limit(shop: &TestShop) {
    let order = shop.buy("limited", 3).await;
    assert_response(&shop.reserve("limited", BUYER, 1).await, 403, json!({ "code": "limit_reached" }));
    let request = cluster::return_units_request(&order.id, "first-return", 1);
    assert_eq!(shop.send(&request.clone().with_service_token()).await.status, 403);
    let returned = shop.send(&request).await;
    let expected =
        json!({ "order_id": order.id, "product_id": "limited", "quantity": 1, "returned_quantity": 1 });
    assert_response(&returned, 201, expected);
    for invalid in [0, 3] {
        assert_problem(&shop.return_units(&order.id, invalid).await, 400, "quantity");
    }
    shop.assert_units("limited", 0, 2).await;
    assert_response(&shop.reserve("limited", BUYER, 2).await, 403, json!({ "code": "limit_reached" }));
    assert_response(&shop.reserve("limited", BUYER, 1).await, 201, json!({}));

    assert_response(&shop.return_units(&order.id, 2).await, 201, json!({ "returned_quantity": 3 }));
    let replay = shop.send(&request).await;
    assert_eq!((replay.is_idempotent_replay, &replay.body), (true, &returned.body));
    shop.assert_units("limited", 1, 0).await;
    let expected =
        json!({ "status": "confirmed", "quantity": 3, "returned_quantity": 3, "refunded_amount": 0 });
    assert_contains(&shop.get(&order.path).await, expected);
}

async fn refund_restocks_unreturned_units(shop: &TestShop) {
    let order = shop.buy("remainder", 3).await;
    assert_response(&shop.refund(&order, json!({ "amount": 1_000 })).await, 202, json!({}));
    assert_response(&shop.return_units(&order.id, 1).await, 201, json!({}));
    assert_response(&shop.refund(&order, json!({ "restock": true })).await, 202, json!({ "amount": 2_000 }));
    shop.wait_for(&order.path, json!({ "status": "refunded", "returned_quantity": 3 })).await;
    assert_eq!(shop.return_units(&order.id, 1).await.status, 400);
    shop.assert_units("remainder", 0, 0).await;
}

/// The buyer returns two of three units while a refund is pending for five seconds. When the refund succeeds,
/// it must restock only the remaining unit.
async fn pending_refund_does_not_restock_returned_units(shop: &TestShop) {
    let hold = shop.create_product_and_hold("pending", json!({}), 3).await;
    hold.pay_with(TestCard::REFUND_PENDS).await;
    let order = hold.wait_for_capture().await;
    assert_response(&shop.refund(&order, json!({ "restock": true })).await, 202, json!({}));
    assert_response(&shop.return_units(&order.id, 2).await, 201, json!({ "returned_quantity": 2 }));
    shop.wait_for(&order.path, json!({ "status": "refunded", "returned_quantity": 3 })).await;
    shop.assert_units("pending", 0, 0).await;
}
