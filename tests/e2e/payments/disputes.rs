//! Tests payment disputes from opening to decision. Also tests that events about disputes and returned units
//! reach only the webhooks and feed readers that opt in.

use std::future::ready;
use std::sync::{Arc, Mutex};

use axum::{Json, Router};
use cluster::{ClusterSettings, NODE_IDS, timestamp_field, wait_until};
use serde_json::{Value, json};

use crate::e2e::payments::client::PAYMENT_WAIT_TIMEOUT;
use crate::e2e::payments::shared_cluster::{
    ChangeDetection, PaidOrder, TestShop, assert_contains, assert_response, json_contains, serve_on_free_port,
};

/// A webhook endpoint that collects the events that it receives.
struct WebhookReceiver {
    url: String,
    events: Arc<Mutex<Vec<Value>>>,
}

impl WebhookReceiver {
    async fn start() -> WebhookReceiver {
        let events = Arc::<Mutex<Vec<Value>>>::default();
        let received = Arc::clone(&events);
        let receive = async move |Json(delivery): Json<Value>| {
            let batch = delivery["data"].as_array().expect("JSON array");
            received.lock().expect("lock is not poisoned").extend_from_slice(batch);
        };
        let port = serve_on_free_port(Router::new().fallback(receive)).await;
        WebhookReceiver { url: format!("http://127.0.0.1:{port}/"), events }
    }

    /// Waits until all of `expected` have arrived, and asserts that no other event has.
    async fn assert_receives(&self, expected: &[Value]) {
        let received = || self.events.lock().expect("lock is not poisoned").clone();
        let first_event_not_in = |events: &[Value], others: &[Value]| {
            events.iter().find(|event| others.iter().all(|other| other["id"] != event["id"])).cloned()
        };
        wait_until("the endpoint has every event", PAYMENT_WAIT_TIMEOUT, || {
            ready(first_event_not_in(expected, &received()).is_none())
        })
        .await;
        assert_eq!(first_event_not_in(&received(), expected), None, "the endpoint received another event");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn webhooks_report_disputes() {
    win_and_lose_disputes(ChangeDetection::Webhooks).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn polling_finds_disputes() {
    win_and_lose_disputes(ChangeDetection::Polling).await;
}

async fn win_and_lose_disputes(detection: ChangeDetection) {
    let (unfiltered_receiver, filtered_receiver) =
        (WebhookReceiver::start().await, WebhookReceiver::start().await);
    let settings = ClusterSettings {
        webhook_url: Some(unfiltered_receiver.url.clone()),
        filtered_webhook_url: Some(filtered_receiver.url.clone()),
        ..ClusterSettings::with_payment_provider()
    };
    let shop = TestShop::start_with(settings, detection, "").await;
    let (won_order, lost_order) = tokio::join!(shop.buy("won", 2), shop.buy("lost", 2));
    let events_before = shop.events("").await;

    let (won_dispute_id, lost_dispute_id) =
        tokio::join!(open_dispute(&shop, &won_order), open_dispute(&shop, &lost_order));
    assert_open_disputes(&shop, 2).await;
    for (order, id, status, open_count) in
        [(&won_order, &won_dispute_id, "won", 1), (&lost_order, &lost_dispute_id, "lost", 0)]
    {
        shop.provider_api.decide_dispute(&order.intent, id, status == "won").await;
        let dispute = json!({ "id": id, "status": status, "open": false });
        shop.wait_for(
            &order.path,
            json!({ "status": "confirmed", "refunded_amount": 0, "dispute": dispute }),
        )
        .await;
        assert_open_disputes(&shop, open_count).await;
    }
    shop.assert_units("lost", 0, 2).await;
    let returned = shop.return_units(&lost_order.id, 1).await;
    assert_response(&returned, 201, json!({}));

    let listed_events = shop.events("&types=dispute,return").await;
    assert_eq!(shop.events("").await.len(), events_before.len() + listed_events.len(), "no order repeats");
    for expected in [
        json!({ "type": "dispute", "data": { "id": won_dispute_id, "order_id": won_order.id, "status": "needs_response" } }),
        json!({ "type": "dispute", "data": { "id": won_dispute_id, "status": "won", "open": false } }),
        json!({ "type": "dispute", "data": { "id": lost_dispute_id, "status": "lost", "open": false } }),
        json!({ "type": "return", "data": returned.body }),
    ] {
        assert_eq!(
            listed_events.iter().filter(|event| json_contains(event, &expected)).count(),
            1,
            "{expected}"
        );
    }
    filtered_receiver.assert_receives(&listed_events).await;

    let (won_order_refund, lost_order_refund) =
        tokio::join!(shop.refund(&won_order, json!({})), shop.refund(&lost_order, json!({})));
    shop.wait_for(
        &format!("/v1/refunds/{}", won_order_refund.str_field("id")),
        json!({ "status": "succeeded" }),
    )
    .await;
    shop.wait_for(
        &format!("/v1/refunds/{}", lost_order_refund.str_field("id")),
        json!({ "status": "failed" }),
    )
    .await;
    unfiltered_receiver.assert_receives(&shop.events("").await).await;
    shop.check_consistency().await;
}

/// Opens a dispute, waits until the order shows it, and returns its id.
async fn open_dispute(shop: &TestShop, order: &PaidOrder) -> String {
    let id = shop.provider_api.open_dispute(&order.intent).await.assert_ok().str_at("/id").to_owned();
    let view = shop.wait_for(&order.path, json!({ "status": "confirmed", "dispute": { "id": id } })).await;
    let expected = json!({
        "order_id": order.id, "status": "needs_response", "open": true, "reason": "product_not_received",
        "amount": 2_000, "currency": "usd",
    });
    assert_contains(&view["dispute"], expected);
    let [created_at, due_by] =
        ["created_at", "evidence_due_by"].map(|field| timestamp_field(&view["dispute"], field));
    assert!(created_at.is_some() && created_at < due_by, "{view}");
    id
}

/// Asserts that `GET /v1/audit` and every node's metrics report `count` open disputes.
async fn assert_open_disputes(shop: &TestShop, count: usize) {
    assert_eq!(shop.alarms().await, vec!["disputed"; count]);
    for node in NODE_IDS {
        wait_until(&format!("node {node} reports {count} open disputes"), PAYMENT_WAIT_TIMEOUT, || async {
            shop.cluster.api.metric_sum(node, "flashsale_disputes_open", "").await == Some(count as u64)
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn eleventh_dispute_is_recorded_and_raises_an_alarm() {
    let mut shop =
        TestShop::start_with(ClusterSettings::with_payment_provider(), ChangeDetection::Webhooks, "").await;
    let order = shop.buy("shoe", 2).await;
    let mut id = String::new();
    for _ in 0..10 {
        id = shop.provider_api.open_dispute(&order.intent).await.assert_ok().str_at("/id").to_owned();
        shop.provider_api.decide_dispute(&order.intent, &id, true).await;
    }
    shop.wait_for(&order.path, json!({ "dispute": { "id": id, "status": "won" } })).await;

    open_dispute(&shop, &order).await;
    assert_open_disputes(&shop, 1).await;
    let mut is_logged = |node| shop.cluster.node(node).count_in_log("at least 11 disputes") > 0;
    wait_until("the alarm is logged", PAYMENT_WAIT_TIMEOUT, || {
        ready(NODE_IDS.into_iter().any(&mut is_logged))
    })
    .await;
}
