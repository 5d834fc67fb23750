//! Tests how many calls it takes to poll the payment provider's events, and that polling continues across
//! restarts.

use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use axum::Router;
use axum::body::Bytes;
use axum::http::{HeaderMap, Method, Uri};
use cluster::{ClusterSettings, NODE_IDS, wait_until};
use futures_util::future::join_all;
use serde_json::json;

use crate::e2e::payments::client::PAYMENT_WAIT_TIMEOUT;
use crate::e2e::payments::shared_cluster::{
    ChangeDetection, PaidOrder, TestShop, assert_response, serve_on_free_port,
};

/// Number of list-events calls in one poll: one for each of the test cluster's four provider accounts.
const CALLS_PER_POLL: usize = 4;

/// A call from a node to the provider.
#[derive(Clone, Debug)]
struct ProviderCall {
    authorization: String,
    url: reqwest::Url,
}

impl ProviderCall {
    fn parameter(&self, name: &str) -> Option<String> {
        self.url.query_pairs().find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
    }

    /// Returns how far back the call lists events, or `None` if it does not list events.
    fn event_lookback(&self) -> Option<Duration> {
        let since = self.parameter("created[gte]").filter(|_| self.url.path() == "/v1/events")?;
        (SystemTime::UNIX_EPOCH + Duration::from_secs(since.parse().ok()?)).elapsed().ok()
    }
}

/// The nodes' calls to the simulated provider, as recorded by a proxy in front of it.
#[derive(Clone, Default)]
struct CallLog(Arc<Mutex<Vec<ProviderCall>>>);

impl CallLog {
    /// Starts the proxy and a cluster that sends its provider calls through it. The cluster gets no webhooks.
    async fn start_with_shop() -> (CallLog, TestShop) {
        let log = CallLog::default();
        let (calls, client) = (log.clone(), cluster::http_client_builder().build().expect("a client"));
        let forward = async move |method: Method, uri: Uri, headers: HeaderMap, body: Bytes| {
            let mut url = reqwest::Url::parse(&uri.to_string()).expect("an absolute URL");
            url.set_host(Some("127.0.0.1")).expect("a valid host");
            let authorization = headers["authorization"].to_str().expect("ASCII").to_owned();
            calls
                .0
                .lock()
                .expect("lock is not poisoned")
                .push(ProviderCall { authorization, url: url.clone() });
            let request = client.request(method, url).headers(headers).body(body);
            axum::http::Response::from(request.send().await.expect("a response"))
        };
        let proxy_url =
            Some(format!("http://127.0.0.1:{}", serve_on_free_port(Router::new().fallback(forward)).await));
        let settings = ClusterSettings { proxy_url, ..ClusterSettings::with_payment_provider() };
        (log, TestShop::start_with(settings, ChangeDetection::Polling, "").await)
    }

    /// Returns the calls since the previous `take`.
    fn take(&self) -> Vec<ProviderCall> {
        std::mem::take(&mut self.0.lock().expect("lock is not poisoned"))
    }

    /// Waits for `poll_count` further polls, and returns all calls that were made meanwhile.
    async fn collect_calls_during_polls(&self, poll_count: usize) -> Vec<ProviderCall> {
        self.take();
        wait_until("the events are polled", PAYMENT_WAIT_TIMEOUT, || {
            let calls = self.0.lock().expect("lock is not poisoned");
            ready(
                calls.iter().filter_map(ProviderCall::event_lookback).count() >= poll_count * CALLS_PER_POLL,
            )
        })
        .await;
        self.take()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_cluster_calls_the_provider_only_to_list_events() {
    let (log, shop) = CallLog::start_with_shop().await;
    join_all((0..24).map(async |number| {
        let order = shop.buy(&format!("product-{number}"), 1).await;
        if number % 2 == 0 {
            refund_in_dashboard(&shop, &order, 100).await;
        } else if number % 3 == 0 {
            shop.provider_api.open_dispute(&order.intent).await.assert_ok();
            shop.wait_for(&order.path, json!({ "dispute": { "open": true } })).await;
        }
    }))
    .await;
    log.collect_calls_during_polls(2).await;
    shop.cluster.api.wait_for_payment_tasks(&NODE_IDS, 0, PAYMENT_WAIT_TIMEOUT).await;

    for call in log.collect_calls_during_polls(12).await {
        let is_first_page = call.event_lookback().is_some() && call.parameter("starting_after").is_none();
        assert!(is_first_page, "an idle cluster called {}", call.url);
    }
    shop.check_consistency().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_resumes_polling_from_committed_cursor() {
    let (log, mut shop) = CallLog::start_with_shop().await;
    let first_lookback = log.take().iter().find_map(ProviderCall::event_lookback);
    assert!(first_lookback > Some(Duration::from_secs(29 * 86_400)), "{first_lookback:?}");
    let order = shop.buy("shoe", 1).await;
    refund_in_dashboard(&shop, &order, 100).await;
    // Wait until the polling cursor is committed. That happens at the end of the poll that found the refund.
    log.collect_calls_during_polls(2).await;

    let leader = shop.cluster.leader_among(0, &NODE_IDS).await;
    shop.cluster.kill(&[leader]);
    refund_in_dashboard(&shop, &order, 100).await;
    // With every node killed, the cursor survives only in the Raft log.
    shop.cluster.kill(&shop.cluster.other_nodes(leader));
    shop.provider_api.refund(&order.intent, Some(100)).await.assert_ok();
    shop.cluster.start_all().await;
    shop.wait_for(&order.path, json!({ "refunded_amount": 300 })).await;

    let calls = log.take();
    let account_calls = calls.iter().filter(|call| call.authorization.ends_with(&order.intent.secret_key()));
    let longest_lookback =
        account_calls.filter_map(ProviderCall::event_lookback).max().expect("events were listed");
    assert!(
        longest_lookback < Duration::from_secs(3_600),
        "a new leader listed {longest_lookback:?} of events"
    );
    shop.check_consistency().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn order_is_updated_after_its_reservation_is_purged() {
    let settings = ClusterSettings { storage_node_count: 1, ..ClusterSettings::with_payment_provider() };
    let mut shop = TestShop::start_with(settings, ChangeDetection::Polling, "").await;
    let order = shop.buy("shoe", 2).await;
    shop.cluster.kill(&[1]);
    shop.cluster.install_clock(1).set_offset_ms(3 * 86_400_000);
    shop.cluster.start_all().await;
    // An idle shard purges the old reservation only on its next write, so make a write.
    assert_response(&shop.put_product("shoe", json!({ "name": "Shoe" })).await, 200, json!({}));
    let reservation_path = format!("/v1/reservations/{}", order.intent.reservation_id);
    shop.wait_for(&reservation_path, json!({ "code": "not_found" })).await;

    // Restart the node, so that it finds the events below. Its clock is three days ahead of the provider's,
    // so new events seem three days old. Only the first poll after a start looks back that far.
    shop.cluster.kill(&[1]);
    shop.provider_api.refund(&order.intent, Some(500)).await.assert_ok();
    let dispute = shop.provider_api.open_dispute(&order.intent).await.assert_ok();
    shop.provider_api.decide_dispute(&order.intent, dispute.str_at("/id"), true).await;
    shop.cluster.start_all().await;
    shop.wait_for(&order.path, json!({ "refunded_amount": 500, "dispute": { "status": "won" } })).await;

    assert_response(&shop.return_units(&order.id, 1).await, 201, json!({ "returned_quantity": 1 }));
    assert_response(&shop.refund(&order, json!({ "restock": true })).await, 202, json!({ "amount": 1_500 }));
    shop.wait_for(&order.path, json!({ "status": "refunded", "returned_quantity": 2 })).await;
    shop.assert_units("shoe", 0, 0).await;
    shop.check_consistency().await;
}

/// Refunds `amount` directly at the provider, as Stripe's dashboard would, and waits until the order shows
/// the refund.
async fn refund_in_dashboard(shop: &TestShop, order: &PaidOrder, amount: u64) {
    shop.provider_api.refund(&order.intent, Some(amount)).await.assert_ok();
    let refunded = shop.provider.intent(&order.intent.id).refunded_amount;
    shop.wait_for(&order.path, json!({ "refunded_amount": refunded })).await;
}
