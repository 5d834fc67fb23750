//! Tests 3-D Secure challenges that a buyer abandons, or passes just before the payment deadline. All of the
//! payment provider's webhooks are lost in these tests.

use std::time::{Duration, SystemTime};

use cluster::{ClusterSettings, TestCard, let_time_pass, timestamp_field};
use futures_util::future::join_all;
use serde_json::{Value, json};
use simulator::IntentStatus;

use crate::e2e::payments::shared_cluster::{
    BUYER, ChangeDetection, Hold, TestShop, assert_contains, assert_response,
};

/// The time that a buyer has to authorize a payment. The cluster polls the payment intent at growing
/// intervals, which reach at least four seconds by the deadline. These polls can therefore miss a challenge
/// that is passed just before the deadline.
const PAYMENT_WINDOW: &str = "9s";
const TIME_BEFORE_DEADLINE: Duration = Duration::from_secs(2);
const LATE_BUYER_COUNT: usize = 12;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn challenge_ends_when_passed_abandoned_or_timed_out() {
    let settings =
        ClusterSettings { payment_window: Some(PAYMENT_WINDOW), ..ClusterSettings::with_payment_provider() };
    let shop = TestShop::start_with(settings, ChangeDetection::Disabled, "").await;
    tokio::join!(
        join_all(
            (0..LATE_BUYER_COUNT)
                .map(|number| challenge_passed_just_before_deadline_is_captured(&shop, number))
        ),
        Box::pin(unanswered_challenge_times_out(&shop)),
        Box::pin(buyer_can_abandon_challenge_and_pay_with_another_card(&shop)),
        Box::pin(abandoning_counts_towards_attempt_limit(&shop)),
    );
    shop.check_consistency().await;
}

fn payment_deadline(reservation: &Value) -> SystemTime {
    timestamp_field(&reservation["payment"], "pay_by").expect("a started payment has a deadline")
}

async fn challenge_passed_just_before_deadline_is_captured(shop: &TestShop, number: usize) {
    let hold = shop.create_product_and_hold(&format!("late-{number}"), json!({}), 1).await;
    hold.pay_with(TestCard::AUTH_SUCCEEDS).await;
    let challenge_url = hold.wait_for_challenge_url().await;
    let respond_at = payment_deadline(&hold.read_as_buyer().await) - TIME_BEFORE_DEADLINE;
    let_time_pass(respond_at.duration_since(SystemTime::now()).unwrap_or_default()).await;
    shop.provider_api.post("", &challenge_url, "outcome=succeed").await;
    assert_eq!(hold.wait_for_capture().await.intent.captured_amount, 1_000);
}

async fn unanswered_challenge_times_out(shop: &TestShop) {
    let hold = shop.create_product_and_hold("unanswered", json!({}), 1).await;
    hold.pay_with(TestCard::AUTH_ABANDONED).await;
    let expected = json!({ "status": "held", "payment": { "error": { "code": "payment_timed_out" } } });
    let delay = payment_deadline(&hold.wait_for(expected).await).elapsed().expect("the deadline has passed");
    assert!(delay < Duration::from_secs(30), "the final check should end the grace early: {delay:?}");
    assert_eq!(intent_statuses(shop, &hold), [IntentStatus::Canceled]);
}

async fn buyer_can_abandon_challenge_and_pay_with_another_card(shop: &TestShop) {
    let hold = shop.create_product_and_hold("abandoned", json!({}), 1).await;
    let abandon_request = cluster::abandon_payment_request(&hold.id, BUYER);
    assert_response(&shop.send(&abandon_request).await, 409, json!({ "code": "conflict" }));
    hold.pay_with(TestCard::AUTH_SUCCEEDS).await;
    let challenge_url = hold.wait_for_challenge_url().await;
    assert_eq!(shop.send(&cluster::abandon_payment_request(&hold.id, "bob")).await.status, 404);
    assert_response(
        &shop.send(&abandon_request).await,
        202,
        json!({ "payment": { "status": "cancelling" } }),
    );
    // The bank's page is still open. Passing the challenge now must not create an order.
    shop.provider_api.post("", &challenge_url, "outcome=succeed").await;
    let held = hold.wait_for(json!({ "status": "held" })).await;
    assert_contains(
        &held["payment"],
        json!({ "error": { "code": "payment_cancelled" }, "next_action": null }),
    );
    assert_response(&shop.send(&abandon_request).await, 202, json!({ "status": "held" }));
    hold.pay_with(TestCard::GOOD).await;
    hold.wait_for_capture().await;
    assert_eq!(intent_statuses(shop, &hold), [IntentStatus::Canceled, IntentStatus::Succeeded]);
    assert_response(&shop.send(&abandon_request).await, 409, json!({ "current_status": "paid" }));
}

async fn abandoning_counts_towards_attempt_limit(shop: &TestShop) {
    let hold = shop.create_product_and_hold("exhausted", json!({}), 1).await;
    for number in 1..=3 {
        hold.pay_with(TestCard::AUTH_ABANDONED).await;
        hold.wait_for_challenge_url().await;
        assert_eq!(
            shop.send(&cluster::abandon_payment_request(&hold.id, BUYER).with_service_token()).await.status,
            202
        );
        hold.wait_for(json!({ "status": "held", "payment": { "try": number } })).await;
    }
    let fourth_payment_response = hold.pay(json!({ "payment_method": TestCard::GOOD.payment_method })).await;
    assert_response(&fourth_payment_response, 409, json!({ "code": "conflict" }));
}

fn intent_statuses(shop: &TestShop, hold: &Hold<'_>) -> Vec<IntentStatus> {
    let intents = shop.provider.ledger().into_iter().filter(|intent| intent.reservation_id == hold.id);
    intents.map(|intent| intent.status).collect()
}
