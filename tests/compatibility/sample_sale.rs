//! Runs a small sale that stores each kind of data that a release has. This module also has a webhook
//! receiver that collects the sale's events.

pub(crate) mod incidents;
pub(crate) mod keyed_requests;
pub(crate) mod rules_2;
pub(crate) mod rules_3;
pub(crate) mod rules_4;
pub(crate) mod rules_5;
pub(crate) mod rules_6;
pub(crate) mod rules_7;

use std::future::{IntoFuture, ready};
use std::sync::{Arc, Mutex};

use axum::http::{HeaderMap, StatusCode};
use axum::{Json, Router};
use cluster::invariants::wait_until_caught_up;
use cluster::{Api, ApiRequest, Cluster, Product, TestCard, wait_until_empty, wait_until_some};
use reqwest::Method;
use serde_json::{Value, json};

use super::TIMEOUT;
use super::recorded_call::{RecordedCall, breaking_differences, json_array, json_str, record_get};
use super::release::Release;

struct SaleRecorder<'a> {
    api: &'a Api,
    node: u64,
    sale_name: &'a str,
    calls: Vec<RecordedCall>,
}

/// Runs the sale through `node`, with products on every shard. Returns the API calls that had an idempotency
/// key.
pub(crate) async fn run(release: Release, api: &Api, node: u64, sale_name: &str) -> Vec<RecordedCall> {
    let [external_group, provider_group, state_change_group] =
        [0, 1, 2].map(|shard| Product::on_shard(shard, sale_name, 0).id);
    let mut sale = SaleRecorder { api, node, sale_name, calls: Vec::new() };
    if release.rules >= 2 {
        sale.run_rules_2().await;
    }
    if release.rules >= 3 {
        sale.run_rules_3().await;
    }
    if release.rules >= 4 {
        Box::pin(sale.run_rules_4()).await;
    }
    if release.rules >= 5 {
        Box::pin(sale.run_rules_5()).await;
    }
    if release.rules >= 6 {
        Box::pin(sale.run_rules_6()).await;
    }
    if release.rules >= 7 {
        Box::pin(sale.run_rules_7()).await;
    }
    sale.run_external_payments(&external_group).await;
    sale.run_provider_payments(&provider_group).await;
    sale.run_product_state_changes(&state_change_group).await;
    sale.calls
}

impl SaleRecorder<'_> {
    async fn run_external_payments(&mut self, group: &str) {
        let product = self.put_product(group, "shoe", json!({"max_per_buyer_in_group": 3})).await;
        self.reserve(&product, "holds").await;
        let cancelled = self.reserve(&product, "cancels").await;
        self.send(ApiRequest::new(Method::DELETE, cancelled)).await;
        for (buyer, steps) in [("pays", &["checkout"][..]), ("fails", &["checkout", "release"])] {
            let reservation = self.reserve(&product, buyer).await;
            for step in steps {
                self.post(format!("{reservation}/{step}"), None, None).await;
            }
        }
        let (partial, full) = (json!({"amount": 500}), json!({"restock": true}));
        for (buyer, refund) in [("keeps", None), ("complains", Some(partial)), ("returns", Some(full))] {
            let reservation = self.reserve(&product, buyer).await;
            let payment = json!({"payment_reference": buyer, "amount": 3998, "currency": "eur"});
            let paid = self.post(format!("{reservation}/confirm"), None, Some(payment)).await;
            if refund.is_some() {
                self.post(format!("/v1/orders/{}/refunds", json_str(&paid["order_id"])), None, refund).await;
            }
        }
        for delta in [7, -2] {
            let adjustment = json!({"delta": delta, "reason": "recount"});
            self.post(format!("{product}/stock-adjustments"), None, Some(adjustment)).await;
        }
    }

    async fn run_provider_payments(&mut self, group: &str) {
        let product = self.put_product(group, "phone", json!({"payment": "provider"})).await;
        let declined = self.reserve(&product, "declined").await;
        let card = json!({"payment_method": TestCard::INSUFFICIENT_FUNDS.payment_method, "return_url": "https://shop.example/done"});
        self.post(format!("{declined}/payment"), Some("declined"), Some(card)).await;
        self.wait_for_field(&declined, "/payment/status", "declined").await;

        let order = self.buy_by_card(&product, "charged", TestCard::GOOD.payment_method).await;
        let refund = self.post(format!("{order}/refunds"), None, Some(json!({"amount": 300}))).await;
        self.wait_for_field(&format!("/v1/refunds/{}", json_str(&refund["id"])), "/status", "succeeded")
            .await;
    }

    async fn run_product_state_changes(&mut self, group: &str) {
        self.put_product(group, "scheduled", json!({})).await;
        let schedule = json!({"opens_at": "2200-01-01T09:00:00Z", "closes_at": "2200-01-02T09:00:00Z"});
        self.put_product(group, "scheduled", schedule).await;
        for (name, steps) in [("paused", &["pause", "resume", "pause"][..]), ("archived", &["archive"])] {
            let product = self.put_product(group, name, json!({})).await;
            for step in steps {
                self.post(format!("{product}/{step}"), None, None).await;
            }
        }
        let free_product =
            self.put_product(group, "free", json!({"payment": "none", "stock": 1, "opens_at": null})).await;
        self.post(format!("{free_product}/purchases"), Some(&"b".repeat(64)), Some(json!({"quantity": 1})))
            .await;
        let short_hold_product = self.put_product(group, "brief", json!({"hold_seconds": 1})).await;
        let expiring = self.reserve(&short_hold_product, "leaves").await;
        self.wait_for_field(&expiring, "/status", "expired").await;
    }

    /// Creates or updates a product and returns its path.
    async fn put_product(&self, group: &str, name: &str, fields: Value) -> String {
        let mut body = json!({
            "name": format!("Größe 42, \"{name}\""), "price": {"amount": 1999, "currency": "eur"}, "stock": 20,
            "max_per_buyer": 2, "hold_seconds": 86_400, "payment": "external",
        });
        for (field, value) in fields.as_object().expect("an object") {
            body[field] = value.clone();
        }
        let path = format!("/v1/products/{group}.{name}");
        self.send(ApiRequest::new(Method::PUT, &path).body(body)).await;
        path
    }

    /// Reserves two units and returns the reservation's path.
    async fn reserve(&mut self, product: &str, buyer: &str) -> String {
        let body = json!({"quantity": 2, "reference": format!("cart-{buyer}")});
        let held = self.post(format!("{product}/reservations"), Some(buyer), Some(body)).await;
        format!("/v1/reservations/{}", json_str(&held["id"]))
    }

    /// Buys one unit, waits for the capture and returns the order's path.
    async fn buy_by_card(&mut self, product: &str, buyer: &str, payment_method: &str) -> String {
        let purchase = json!({"quantity": 1, "payment_method": payment_method});
        let paying = self.post(format!("{product}/purchases"), Some(buyer), Some(purchase)).await;
        self.await_capture(&format!("/v1/reservations/{}", json_str(&paying["id"]))).await
    }

    /// Returns the path of a reservation's order once its payment is captured.
    async fn await_capture(&self, reservation: &str) -> String {
        let paid = self.wait_for_field(reservation, "/status", "paid").await;
        let order = format!("/v1/orders/{}", json_str(&paid["order_id"]));
        self.wait_for_field(&order, "/capture", "captured").await;
        order
    }

    async fn post(&mut self, path: String, buyer: Option<&str>, body: Option<Value>) -> Value {
        self.send_with_key(ApiRequest { buyer: buyer.map(str::to_owned), body, ..ApiRequest::post(path) })
            .await
    }

    async fn send(&self, request: ApiRequest) -> Value {
        RecordedCall::record(self.api, self.node, request).await.response
    }

    async fn send_with_key(&mut self, request: ApiRequest) -> Value {
        let key = format!("{}-{}", self.sale_name, self.calls.len());
        let call = RecordedCall::record(self.api, self.node, request.idempotency_key(key)).await;
        self.calls.push(call.clone());
        call.response
    }

    async fn wait_for_field(&self, path: &str, pointer: &str, expected: impl Into<Value>) -> Value {
        await_field(self.api, self.node, path, pointer, expected).await
    }
}

/// Polls the API resource at `path` until the JSON `pointer` has the `expected` value. Returns the resource.
pub(crate) async fn await_field(
    api: &Api,
    node: u64,
    path: &str,
    pointer: &str,
    expected: impl Into<Value>,
) -> Value {
    let expected = &expected.into();
    wait_until_some(&format!("{path} is {expected}"), TIMEOUT, || async {
        let response = record_get(api, node, path).await.response;
        (response.pointer(pointer)? == expected).then_some(response)
    })
    .await
}

/// A webhook endpoint that keeps the deliveries it accepts.
pub(crate) struct WebhookReceiver {
    pub(crate) url: String,
    /// The accepted deliveries, or `None` once the receiver refuses deliveries.
    deliveries: Arc<Mutex<Option<Vec<Value>>>>,
}

impl WebhookReceiver {
    pub(crate) async fn start() -> WebhookReceiver {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}/", listener.local_addr().expect("an address"));
        let deliveries = Arc::new(Mutex::new(Some(Vec::new())));
        let shared_deliveries = Arc::clone(&deliveries);
        let app = Router::new().fallback(move |headers: HeaderMap, Json(body): Json<Value>| async move {
            let headers: Value =
                headers.iter().map(|(name, value)| (name.as_str(), value.to_str().ok())).collect();
            let mut deliveries_guard = shared_deliveries.lock().expect("not poisoned");
            let Some(deliveries) = deliveries_guard.as_mut() else { return StatusCode::SERVICE_UNAVAILABLE };
            deliveries.push(json!({"headers": headers, "body": body}));
            StatusCode::NO_CONTENT
        });
        tokio::spawn(axum::serve(listener, app).into_future());
        WebhookReceiver { url, deliveries }
    }

    pub(crate) fn refuse_deliveries(&self) {
        *self.deliveries.lock().expect("not poisoned") = None;
    }

    pub(crate) fn deliveries(&self) -> Vec<Value> {
        self.deliveries.lock().expect("not poisoned").clone().unwrap_or_default()
    }

    /// Waits until every event in `expected` has been delivered. `expected` is a JSON object keyed by event
    /// id.
    pub(crate) async fn await_events(&self, expected: &Value) {
        wait_until_empty("the webhook receives every event", TIMEOUT, || {
            ready(breaking_differences("", expected, &self.events()))
        })
        .await;
    }

    /// The delivered events, as an object keyed by event id.
    pub(crate) fn events(&self) -> Value {
        index_by_id(self.deliveries().iter().flat_map(|delivery| json_array(&delivery["body"]["data"])))
    }
}

pub(crate) fn index_by_id<'a>(events: impl IntoIterator<Item = &'a Value>) -> Value {
    events.into_iter().map(|event| (json_str(&event["id"]), event.clone())).collect()
}

/// Reads `GET /v1/events` from `cursor` to the end and advances the cursor.
pub(crate) async fn poll_events(api: &Api, node: u64, cursor: &mut Option<String>) -> Vec<Value> {
    let mut events = Vec::new();
    loop {
        let after = cursor.as_ref().map(|cursor| format!("&after={cursor}")).unwrap_or_default();
        let page = record_get(api, node, &format!("/v1/events?limit=100{after}")).await.response;
        events.extend_from_slice(json_array(&page["data"]));
        *cursor = Some(json_str(&page["next_cursor"]).to_owned());
        if page["has_more"] == false {
            return events;
        }
    }
}

/// Waits until every shard delivers its events to `receiver`. Returns a `GET /v1/events` cursor: every event
/// after that cursor also reaches `receiver`.
pub(crate) async fn await_subscription(cluster: &Cluster, receiver: &WebhookReceiver) -> Option<String> {
    let api = &cluster.api;
    for shard in 0..3 {
        let mut product = Product::on_shard(shard, "probe", 1);
        wait_until_some("the webhook receives an event", TIMEOUT, || {
            product.hold_seconds += 1;
            let product = product.clone();
            async move {
                api.put_product(&product).await;
                receiver.events().to_string().contains(&format!("\"{}\"", product.id)).then_some(())
            }
        })
        .await;
    }
    wait_until_caught_up(cluster).await;
    Some(json_str(&record_get(api, 1, "/v1/events?after=now").await.response["next_cursor"]).to_owned())
}
