//! A test cluster with a simulated payment provider. Several scenarios share the cluster. Each scenario has
//! its own product, so they can run concurrently.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use axum::Router;
use cluster::invariants::{audit_mismatches, charged_once, order_charges, wait_until_caught_up};
use cluster::{
    ApiRequest, ApiResponse, Cluster, ClusterSettings, LedgerIntent, Order, PaymentProviderSimulator,
    Product, ProviderApi, ReservationRequest, TestCard, assert_no_violations, wait_until_empty,
};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::e2e::payments::client::{PAYMENT_WAIT_TIMEOUT, ShopClient};

/// Initial stock of each product.
pub(crate) const STOCK: u64 = 5;
/// Maximum units of each product per buyer.
pub(crate) const BUYER_LIMIT: u32 = 3;
pub(crate) const BUYER: &str = "alice";

/// How the cluster learns about a change at the provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChangeDetection {
    /// Webhooks arrive, but some are late or repeated. The next poll is minutes away.
    Webhooks,
    /// All webhooks are lost, and the provider's events are polled often.
    Polling,
    /// All webhooks are lost, and the next poll is minutes away.
    Disabled,
}

const LOST_WEBHOOK_FAULTS: &str = "[[fault]]\nkind = \"webhook_drop\"\n";
const DISORDERED_WEBHOOK_FAULTS: &str = r#"
    [[fault]]
    kind = "webhook_delay"
    seconds = 1
    probability = 0.3

    [[fault]]
    kind = "webhook_duplicate"
    probability = 0.5
"#;

pub(crate) struct TestShop {
    pub(crate) cluster: Cluster,
    pub(crate) provider: PaymentProviderSimulator,
    pub(crate) provider_api: ProviderApi,
    next_key_number: AtomicU64,
}

/// A reservation of [`BUYER`].
pub(crate) struct Hold<'s> {
    shop: &'s TestShop,
    pub(crate) id: String,
}

/// An order of [`BUYER`] that was paid through the provider.
pub(crate) struct PaidOrder {
    pub(crate) id: String,
    pub(crate) path: String,
    pub(crate) intent: LedgerIntent,
}

impl TestShop {
    pub(crate) async fn start(detection: ChangeDetection, faults: &str) -> TestShop {
        TestShop::start_with(ClusterSettings::with_payment_provider(), detection, faults).await
    }

    /// Starts the cluster and the provider simulator. The simulator's fault script is `faults`, followed by
    /// the webhook faults for `detection`.
    pub(crate) async fn start_with(
        settings: ClusterSettings,
        detection: ChangeDetection,
        faults: &str,
    ) -> TestShop {
        let payment_event_poll_interval = (detection == ChangeDetection::Polling).then_some("200ms");
        let webhook_faults = if detection == ChangeDetection::Webhooks {
            DISORDERED_WEBHOOK_FAULTS
        } else {
            LOST_WEBHOOK_FAULTS
        };
        let mut cluster = Cluster::prepare(ClusterSettings { payment_event_poll_interval, ..settings });
        let provider =
            PaymentProviderSimulator::start(&cluster, &format!("{faults}\n{webhook_faults}")).await;
        cluster.start_all().await;
        cluster.api.wait_for_first_event_poll().await;
        TestShop::new(cluster, provider)
    }

    /// Uses a cluster that is already running.
    pub(crate) fn new(cluster: Cluster, provider: PaymentProviderSimulator) -> TestShop {
        TestShop {
            provider_api: ProviderApi::new(&cluster),
            cluster,
            provider,
            next_key_number: AtomicU64::new(0),
        }
    }

    pub(crate) async fn send(&self, request: &ApiRequest) -> ApiResponse {
        ShopClient { cluster: &self.cluster }.send(request).await
    }

    /// Returns an unused idempotency key.
    pub(crate) fn next_idempotency_key(&self) -> String {
        format!("key-{}", self.next_key_number.fetch_add(1, Relaxed))
    }

    /// Reads `path` as an operator.
    pub(crate) async fn get(&self, path: &str) -> Value {
        self.send(&ApiRequest::get(path).with_admin_token()).await.body
    }

    /// Waits until the object at `path` contains `expected`, and returns it.
    pub(crate) async fn wait_for(&self, path: &str, expected: Value) -> Value {
        wait_until_empty(&format!("{path} contains {expected}"), PAYMENT_WAIT_TIMEOUT, || async {
            let actual = self.get(path).await;
            Vec::from_iter((!json_contains(&actual, &expected)).then(|| actual.to_string()))
        })
        .await;
        self.get(path).await
    }

    /// Creates or replaces a product. `fields` override the defaults.
    pub(crate) async fn put_product(&self, id: &str, fields: Value) -> ApiResponse {
        let product =
            Product { max_per_buyer: BUYER_LIMIT, ..Product::new(id, STOCK).with_provider_payment() };
        self.cluster.api.put_product_with_fields(&product, fields).await
    }

    pub(crate) async fn reserve(&self, product: &str, buyer: &str, quantity: u32) -> ApiResponse {
        self.send(
            &ReservationRequest::new(product, buyer, self.next_idempotency_key())
                .to_api_request_with_quantity(quantity),
        )
        .await
    }

    /// Creates a product and reserves `quantity` units of it.
    pub(crate) async fn create_product_and_hold(
        &self,
        product: &str,
        fields: Value,
        quantity: u32,
    ) -> Hold<'_> {
        assert_response(&self.put_product(product, fields).await, 201, json!({}));
        self.hold_from_response(&self.reserve(product, BUYER, quantity).await)
    }

    /// Returns the hold that a reservation or purchase request created.
    #[track_caller]
    pub(crate) fn hold_from_response(&self, response: &ApiResponse) -> Hold<'_> {
        assert!(response.is_success(), "{response:?}");
        Hold { shop: self, id: response.str_field("id").to_owned() }
    }

    /// Creates a product, buys `quantity` units of it, and waits for the capture.
    pub(crate) async fn buy(&self, product: &str, quantity: u32) -> PaidOrder {
        let hold = self.create_product_and_hold(product, json!({}), quantity).await;
        hold.pay_with(TestCard::GOOD).await;
        hold.wait_for_capture().await
    }

    pub(crate) async fn refund(&self, order: &PaidOrder, body: Value) -> ApiResponse {
        self.send(&cluster::refund_request(&order.id, &self.next_idempotency_key(), body)).await
    }

    pub(crate) async fn return_units(&self, order: &str, quantity: u64) -> ApiResponse {
        self.send(&cluster::return_units_request(order, &self.next_idempotency_key(), quantity)).await
    }

    /// Asserts that a product has `held` and `sold` units, and that the rest of its stock is available.
    pub(crate) async fn assert_units(&self, product: &str, held: u64, sold: u64) {
        wait_until_caught_up(&self.cluster).await;
        let expected = json!({ "available": STOCK - held - sold, "held": held, "sold": sold });
        self.wait_for(&format!("/v1/products/{product}/stock"), expected).await;
    }

    /// Returns all events from `GET /v1/events`. `filter` is appended to the query string, so it must be
    /// empty or start with `&`.
    pub(crate) async fn events(&self, filter: &str) -> Vec<Value> {
        wait_until_caught_up(&self.cluster).await;
        let (mut events, mut after) = (Vec::new(), String::new());
        loop {
            let page = self.get(&format!("/v1/events?limit=100{filter}{after}")).await;
            events.extend_from_slice(page["data"].as_array().unwrap_or_else(|| panic!("no events: {page}")));
            if page["has_more"] == false {
                return events;
            }
            after = format!("&after={}", page["next_cursor"].as_str().expect("every page has a cursor"));
        }
    }

    /// Checks that the orders match the provider's payment records, and that `GET /v1/audit` and
    /// `flashsale reconcile` find no violations.
    pub(crate) async fn check_consistency(&self) {
        let node_ids = self.cluster.api.client.members();
        wait_until_empty("the orders match the ledger", PAYMENT_WAIT_TIMEOUT, || async {
            let listed = self.get("/v1/orders?limit=100&consistent=true").await;
            let listed = listed["data"].as_array().expect("JSON array").iter().map(Order::from_json);
            let orders: Vec<Order> = listed.filter(|order| order.capture_status != "external").collect();
            order_charges::violations(&self.provider.ledger(), &orders)
        })
        .await;
        let audit = self.get("/v1/audit").await;
        let charged_twice = charged_once::violations(&self.provider.ledger());
        assert_no_violations(
            &[audit_mismatches::violations(1, &audit), charged_twice, self.provider.violations()].concat(),
        );
        self.cluster.run_cli(&node_ids, "reconcile --config cluster.toml").await.assert_success();
    }

    /// Returns the kinds of the open payment alarms, which mark payments that need an operator's attention.
    pub(crate) async fn alarms(&self) -> Vec<Value> {
        wait_until_caught_up(&self.cluster).await;
        let audit = self.get("/v1/audit").await;
        let alarms = audit["payments"]["open_alarms"].as_array().expect("JSON array");
        alarms.iter().map(|alarm| alarm["alarm"].clone()).collect()
    }
}

impl Hold<'_> {
    pub(crate) fn path(&self) -> String {
        format!("/v1/reservations/{}", self.id)
    }

    /// Returns the reservation as its buyer sees it, without `stream_url`, which differs on every read.
    pub(crate) async fn read_as_buyer(&self) -> Value {
        let mut view = ShopClient { cluster: &self.shop.cluster }.get_reservation(BUYER, &self.id).await;
        view["stream_url"].take();
        view
    }

    /// Waits until the reservation contains `expected`, and returns it as its buyer sees it.
    pub(crate) async fn wait_for(&self, expected: Value) -> Value {
        self.shop.wait_for(&self.path(), expected).await;
        self.read_as_buyer().await
    }

    pub(crate) fn payment_request(&self, body: Value) -> ApiRequest {
        ApiRequest::post(self.path() + "/payment")
            .buyer(BUYER)
            .idempotency_key(self.shop.next_idempotency_key())
            .body(body)
    }

    pub(crate) async fn pay(&self, body: Value) -> ApiResponse {
        self.shop.send(&self.payment_request(body)).await
    }

    /// Starts a payment, which must be accepted.
    pub(crate) async fn pay_with(&self, card: TestCard) {
        let body =
            json!({ "payment_method": card.payment_method, "return_url": "https://shop.example/back" });
        assert_response(&self.pay(body).await, 202, json!({ "status": "paying" }));
    }

    /// Waits until the payment requires 3-D Secure, and returns the URL of the challenge.
    pub(crate) async fn wait_for_challenge_url(&self) -> String {
        let view = self.wait_for(json!({ "payment": { "status": "requires_action" } })).await;
        let url = view["payment"]["next_action"]["redirect_to_url"]["url"].as_str();
        url.unwrap_or_else(|| panic!("no redirect: {view}")).to_owned()
    }

    /// Waits until the reservation has an order, and returns the order.
    pub(crate) async fn wait_for_order(&self) -> PaidOrder {
        let view = self.wait_for(json!({ "status": "paid" })).await;
        let id = view["order_id"].as_str().expect("a paid reservation has an order").to_owned();
        let path = format!("/v1/orders/{id}");
        let order = Order::from_json(&self.shop.get(&path).await);
        PaidOrder { id, path, intent: self.shop.provider.intent(&order.payment_id) }
    }

    /// Waits until the reservation has a captured order, and returns the order.
    pub(crate) async fn wait_for_capture(&self) -> PaidOrder {
        let order = self.wait_for_order().await;
        self.shop.wait_for(&order.path, json!({ "capture": "captured" })).await;
        PaidOrder { intent: self.shop.provider.intent(&order.intent.id), ..order }
    }
}

/// Returns whether `actual` has every field of `expected`, at any depth. Arrays must have the same length.
pub(crate) fn json_contains(actual: &Value, expected: &Value) -> bool {
    match (actual, expected) {
        (Value::Object(actual), Value::Object(expected)) => expected
            .iter()
            .all(|(name, value)| actual.get(name).is_some_and(|field| json_contains(field, value))),
        (Value::Array(actual), Value::Array(expected)) => {
            actual.len() == expected.len()
                && actual.iter().zip(expected).all(|(item, value)| json_contains(item, value))
        }
        _ => actual == expected,
    }
}

#[track_caller]
pub(crate) fn assert_contains(actual: &Value, expected: Value) {
    assert!(json_contains(actual, &expected), "expected {expected} in {actual}");
}

#[track_caller]
pub(crate) fn assert_response(response: &ApiResponse, status: u16, expected: Value) {
    let is_expected = response.status == status && json_contains(&response.body, &expected);
    assert!(is_expected, "expected {status} and {expected}, got {} and {}", response.status, response.body);
}

/// Asserts that a response is a problem document whose detail mentions `cause`.
#[track_caller]
pub(crate) fn assert_problem(response: &ApiResponse, status: u16, cause: &str) {
    let is_expected = response.status == status && response.str_field("detail").contains(cause);
    assert!(is_expected, "expected {status} and `{cause}`, got {} and {}", response.status, response.body);
}

/// Serves `app` on a free port and returns the port.
pub(crate) async fn serve_on_free_port(app: Router) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let port = listener.local_addr().expect("an address").port();
    drop(tokio::spawn(axum::serve(listener, app).into_future()));
    port
}
