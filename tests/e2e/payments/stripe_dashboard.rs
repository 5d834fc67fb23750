//! Tests refunds, captures and cancellations that a merchant makes in the payment provider's dashboard.

use std::future::ready;

use cluster::{ApiRequest, LedgerIntent, TestCard, wait_until, wait_until_empty, wait_until_some};
use serde_json::{Value, json};

use crate::e2e::payments::client::PAYMENT_WAIT_TIMEOUT;
use crate::e2e::payments::shared_cluster::{
    ChangeDetection, PaidOrder, TestShop, assert_contains, assert_problem, assert_response, json_contains,
};

/// Provider simulator faults that delay the cluster's first two captures, so that the test can act in the
/// dashboard first.
const SLOW_CAPTURES: &str = r#"
    [[fault]]
    kind = "delay_before"
    step = "capture"
    times = 2
    times_per_order = 1
    milliseconds = 3000
"#;

const SLOW_AUTHORIZATION: &str =
    "[[fault]]\nkind = \"delay_after\"\nstep = \"confirm\"\ntimes = 1\nmilliseconds = 3000\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn webhooks_report_dashboard_changes() {
    let shop = TestShop::start(ChangeDetection::Webhooks, SLOW_CAPTURES).await;
    run_scenarios(&shop).await;
    shop.check_consistency().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn polling_finds_dashboard_changes() {
    let shop = TestShop::start(ChangeDetection::Polling, SLOW_CAPTURES).await;
    run_scenarios(&shop).await;
    shop.check_consistency().await;
}

/// The merchant captures and refunds in the dashboard while the cluster still waits for the authorization.
/// The webhooks for this refund would arrive before the order exists, so only polling can find the refund.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn polling_finds_changes_that_precede_order() {
    let shop = TestShop::start(ChangeDetection::Polling, SLOW_AUTHORIZATION).await;
    let hold = shop.create_product_and_hold("early", json!({}), 2).await;
    hold.pay_with(TestCard::GOOD).await;
    let is_authorized = |intent: &LedgerIntent| intent.reservation_id == hold.id && intent.is_uncaptured();
    let find_authorized_intent = || ready(shop.provider.ledger().into_iter().find(is_authorized));
    let intent =
        wait_until_some("the payment is authorized", PAYMENT_WAIT_TIMEOUT, find_authorized_intent).await;
    capture_in_dashboard(&shop, &intent, 1_800).await;
    shop.provider_api.refund(&intent, Some(300)).await.assert_ok();
    let expected =
        json!({ "status": "partially_refunded", "captured_amount": 1_800, "refunded_amount": 300 });
    shop.wait_for(&hold.wait_for_order().await.path, expected).await;
    shop.check_consistency().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn undetected_dashboard_refund_is_not_paid_twice() {
    let shop = TestShop::start(ChangeDetection::Disabled, "").await;
    tokio::join!(
        full_refund_is_reduced_by_undetected_dashboard_refund(&shop),
        refund_above_remainder_fails(&shop),
        sync_request_finds_missed_refund_and_dispute(&shop)
    );
    shop.check_consistency().await;
}

async fn run_scenarios(shop: &TestShop) {
    // Create these two orders one at a time, because `SLOW_CAPTURES` delays only the first two captures.
    let partly_captured = order_with_delayed_capture(shop, "partly-captured", 1).await;
    capture_in_dashboard(shop, &partly_captured.intent, 1_500).await;
    let cancelled = order_with_delayed_capture(shop, "cancelled", 2).await;
    let path = format!("/v1/payment_intents/{}/cancel", cancelled.intent.id);
    shop.provider_api.post(&cancelled.intent.secret_key(), &path, "").await.assert_ok();
    tokio::join!(
        Box::pin(partial_capture_limits_refunds(shop, &partly_captured)),
        Box::pin(cancellation_restocks(shop, &cancelled)),
        Box::pin(full_refund_is_recorded(shop)),
        Box::pin(remainder_is_refunded_after_dashboard_refund(shop)),
        Box::pin(failed_refund_is_reversed(shop)),
    );
    assert_eq!(shop.alarms().await, ["capture_failed", "refund_returned"]);
}

/// Orders two units, and waits until the provider is delaying the `nth` capture.
async fn order_with_delayed_capture(shop: &TestShop, product: &str, nth: u64) -> PaidOrder {
    let hold = shop.create_product_and_hold(product, json!({}), 2).await;
    hold.pay_with(TestCard::GOOD).await;
    wait_until("the capture is delayed", PAYMENT_WAIT_TIMEOUT, || {
        ready(shop.provider.fault_counts()[0] == nth)
    })
    .await;
    hold.wait_for_order().await
}

async fn capture_in_dashboard(shop: &TestShop, intent: &LedgerIntent, amount: u64) {
    let path = format!("/v1/payment_intents/{}/capture", intent.id);
    shop.provider_api
        .post(&intent.secret_key(), &path, &format!("amount_to_capture={amount}"))
        .await
        .assert_ok();
}

async fn partial_capture_limits_refunds(shop: &TestShop, order: &PaidOrder) {
    shop.wait_for(&order.path, json!({ "status": "confirmed", "amount": 2_000, "captured_amount": 1_500 }))
        .await;
    assert_problem(&shop.refund(order, json!({ "amount": 1_501 })).await, 400, "1500");
    assert_response(&shop.refund(order, json!({ "restock": true })).await, 202, json!({ "amount": 1_500 }));
    shop.wait_for(&order.path, json!({ "status": "refunded", "refunded_amount": 1_500 })).await;
    shop.assert_units("partly-captured", 0, 0).await;
}

async fn cancellation_restocks(shop: &TestShop, order: &PaidOrder) {
    let expected = json!({ "status": "cancelled", "capture": "failed", "captured_amount": null, "returned_quantity": 2 });
    shop.wait_for(&order.path, expected).await;
    shop.assert_units("cancelled", 0, 0).await;
}

async fn full_refund_is_recorded(shop: &TestShop) {
    let order = shop.buy("refunded", 2).await;
    shop.provider_api.refund(&order.intent, None).await.assert_ok();
    let expected = json!({ "status": "refunded", "refunded_amount": 2_000, "returned_quantity": 0 });
    shop.wait_for(&order.path, expected).await;
    let refund =
        json!({ "order_id": order.id, "amount": 2_000, "status": "succeeded", "source": "provider" });
    wait_for_refunds(shop, &order, [refund.clone()]).await;
    shop.assert_units("refunded", 0, 2).await;
    assert_response(&shop.refund(&order, json!({})).await, 409, json!({ "code": "conflict" }));
    let events = shop.events("").await;
    for (kind, data) in [("refund", refund), ("order", json!({ "id": order.id, "status": "refunded" }))] {
        let expected = json!({ "type": kind, "data": data });
        assert_eq!(events.iter().filter(|event| json_contains(event, &expected)).count(), 1, "{expected}");
    }
}

async fn remainder_is_refunded_after_dashboard_refund(shop: &TestShop) {
    let order = shop.buy("rest", 2).await;
    shop.provider_api.refund(&order.intent, Some(500)).await.assert_ok();
    shop.wait_for(&order.path, json!({ "status": "partially_refunded", "refunded_amount": 500 })).await;
    let remainder_refund = shop.refund(&order, json!({ "restock": true })).await;
    assert_response(&remainder_refund, 202, json!({ "amount": 1_500, "source": "api" }));
    shop.wait_for(&order.path, json!({ "status": "refunded", "refunded_amount": 2_000 })).await;
    wait_for_refunds(shop, &order, [succeeded_refund(500, "provider"), succeeded_refund(1_500, "api")]).await;
    shop.assert_units("rest", 0, 0).await;
}

/// With the card `REFUND_FAILS`, a refund first succeeds, and fails five seconds later.
async fn failed_refund_is_reversed(shop: &TestShop) {
    let hold = shop.create_product_and_hold("reversed", json!({}), 1).await;
    hold.pay_with(TestCard::REFUND_FAILS).await;
    let order = hold.wait_for_capture().await;
    shop.provider_api.refund(&order.intent, None).await.assert_ok();
    wait_for_refunds(shop, &order, [json!({ "status": "failed", "source": "provider" })]).await;
    assert_contains(&shop.get(&order.path).await, json!({ "status": "confirmed", "refunded_amount": 0 }));
}

async fn full_refund_is_reduced_by_undetected_dashboard_refund(shop: &TestShop) {
    let order = shop.buy("reduced", 2).await;
    shop.provider_api.refund(&order.intent, Some(500)).await.assert_ok();
    let remainder_refund = shop.refund(&order, json!({ "restock": true })).await;
    assert_response(&remainder_refund, 202, json!({ "amount": 2_000, "status": "pending" }));
    let expected = json!({ "status": "refunded", "refunded_amount": 2_000, "returned_quantity": 2 });
    shop.wait_for(&order.path, expected).await;
    assert_contains(
        &shop.get(&format!("/v1/refunds/{}", remainder_refund.str_field("id"))).await,
        succeeded_refund(1_500, "api"),
    );
    wait_for_refunds(shop, &order, [succeeded_refund(500, "provider"), succeeded_refund(1_500, "api")]).await;
    shop.assert_units("reduced", 0, 0).await;
    assert_eq!(shop.provider.intent(&order.intent.id).refund_count, 2);
}

async fn refund_above_remainder_fails(shop: &TestShop) {
    let order = shop.buy("excessive", 2).await;
    shop.provider_api.refund(&order.intent, Some(500)).await.assert_ok();
    assert_response(&shop.refund(&order, json!({ "amount": 1_800 })).await, 202, json!({}));
    let failed = json!({ "amount": 1_800, "status": "failed", "source": "api" });
    wait_for_refunds(shop, &order, [succeeded_refund(500, "provider"), failed]).await;
    assert_contains(&shop.get(&order.path).await, json!({ "refunded_amount": 500 }));
}

async fn sync_request_finds_missed_refund_and_dispute(shop: &TestShop) {
    let order = shop.buy("synced", 2).await;
    shop.provider_api.refund(&order.intent, Some(700)).await.assert_ok();
    let dispute = shop.provider_api.open_dispute(&order.intent).await.assert_ok();
    let sync_request = ApiRequest::post(format!("{}/sync", order.path));
    assert_eq!(shop.send(&sync_request.clone().with_service_token()).await.status, 403);
    assert_response(
        &shop.send(&sync_request.with_admin_token()).await,
        202,
        json!({ "refunded_amount": 0, "dispute": null }),
    );
    let expected = json!({ "refunded_amount": 700, "dispute": { "id": dispute.str_at("/id") } });
    shop.wait_for(&order.path, expected).await;
}

fn succeeded_refund(amount: u64, source: &str) -> Value {
    json!({ "amount": amount, "status": "succeeded", "source": source })
}

/// Waits until the order has exactly the `expected` refunds. List them in ascending order of amount.
async fn wait_for_refunds<const N: usize>(shop: &TestShop, order: &PaidOrder, expected: [Value; N]) {
    let expected = json!(expected.as_slice());
    wait_until_empty(&format!("the refunds are {expected}"), PAYMENT_WAIT_TIMEOUT, || async {
        let mut refunds = shop.get(&format!("{}/refunds", order.path)).await["data"].take();
        refunds.as_array_mut().expect("JSON array").sort_by_key(|refund| refund["amount"].as_u64());
        Vec::from_iter((!json_contains(&refunds, &expected)).then(|| refunds.to_string()))
    })
    .await;
}
