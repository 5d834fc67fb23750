//! Tests how `order`, `audit` and `reconcile` show returns, and changes made to a payment at the provider.

use std::collections::HashMap;
use std::time::Duration;

use cluster::{
    ApiRequest, Card, Cluster, Product, ProviderApi, ProviderSimulator, Settings, until, until_some,
};
use reqwest::Method;
use serde_json::{Value, json};

const TIMEOUT: Duration = Duration::from_secs(60);
const RECONCILE: &str = "reconcile --config cluster.toml";

/// One node with a payment provider, and the product `shoe` at 10.00 USD.
struct Shop {
    cluster: Cluster,
    provider: ProviderSimulator,
}

impl Shop {
    async fn start(faults: &str) -> Shop {
        let mut cluster = Cluster::prepare(Settings { nodes: 1, ..Settings::with_provider() });
        let provider = ProviderSimulator::start(&cluster, faults).await;
        cluster.start_all().await;
        let shop = Shop { cluster, provider };
        // Wait for the first event poll of all four provider accounts. The next poll is minutes away, so it
        // cannot affect a test.
        shop.await_metric("flashsale_payment_event_polls_total", "completed", 4).await;
        let product = Product { max_per_buyer: 3, ..Product::new("shoe", 10).with_provider_payment() };
        shop.cluster.api.put_product(&product).await;
        shop
    }

    /// Runs a command, asserts its exit status and that its output contains `expected`, and returns stdout.
    async fn expect(&self, line: &str, status: i32, expected: &str) -> String {
        let run = self.cluster.cli(&[1], line).await;
        let is_found = run.stdout.contains(expected) || run.stderr.contains(expected);
        assert!(run.status == status && is_found, "`{line}` should print `{expected}`: {run:?}");
        run.stdout
    }

    /// Waits until `order show` prints `expected`, ignoring the padding of its tables.
    async fn await_shown(&self, order: &str, expected: &str) {
        until(&format!("the order shows `{expected}`"), TIMEOUT, || async {
            let shown = self.expect(&format!("order show {order}"), 0, "").await;
            shown.split_whitespace().collect::<Vec<_>>().join(" ").contains(expected)
        })
        .await;
    }

    async fn await_metric(&self, name: &str, label: &str, value: u64) {
        let has_value = || async { self.cluster.api.metric(1, name, label).await == Some(value) };
        until(&format!("{name} is {value}"), TIMEOUT, has_value).await;
    }

    /// Returns these columns of the only order's CSV row.
    async fn export<const N: usize>(&self, columns: [&str; N]) -> [String; N] {
        let csv = self.expect("order export", 0, "exported 1 order").await;
        let row = csv::Reader::from_reader(csv.as_bytes()).deserialize().next().expect("a row");
        let row: HashMap<String, String> = row.expect("valid CSV");
        columns.map(|column| row[column].clone())
    }

    async fn send(&self, method: Method, path: &str, body: Value) -> Value {
        let request = ApiRequest::new(method, path).admin().buyer("ann").key(path).body(body);
        let response = self.cluster.api.call(1, &request).await;
        assert!(response.is_success(), "{path}: {response:?}");
        response.body
    }

    /// Starts a purchase of one unit and returns the reservation's path.
    async fn purchase(&self, card: Card) -> String {
        let body = json!({"quantity": 1, "payment_method": card.method});
        reservation_path(&self.send(Method::POST, "/v1/products/shoe/purchases", body).await)
    }

    /// Waits until a reservation has a string at `pointer` that starts with `prefix`, and returns it.
    async fn await_field(&self, path: &str, pointer: &str, prefix: &str) -> String {
        until_some(&format!("{path} has {pointer}"), TIMEOUT, || async {
            let reservation = self.cluster.api.read(1, &ApiRequest::get(path).admin()).await?;
            reservation.pointer(pointer)?.as_str().filter(|text| text.starts_with(prefix)).map(str::to_owned)
        })
        .await
    }

    /// Waits until a reservation's payment is captured, and returns the order's id.
    async fn await_order(&self, reservation: &str) -> String {
        let order = self.await_field(reservation, "/order_id", "").await;
        self.await_shown(&order, "capture captured").await;
        order
    }

    /// Calls the provider as its dashboard would. `INTENT` stands for the id of the only payment.
    async fn post_to_provider(&self, path: &str, form: &str) -> Value {
        let intent = &self.provider.ledger()[0];
        let [path, form] = [path, form].map(|text| text.replace("INTENT", &intent.id));
        ProviderApi::new(&self.cluster).post(&intent.secret_key(), &path, &form).await.assert_ok().body
    }
}

fn reservation_path(reservation: &Value) -> String {
    format!("/v1/reservations/{}", reservation["id"].as_str().expect("an id"))
}

#[tokio::test]
async fn charges_and_returns_are_shown_and_exported() {
    let shop = Shop::start("").await;
    let held = shop.send(Method::POST, "/v1/products/shoe/reservations", json!({"quantity": 3})).await;
    let reservation = reservation_path(&held);
    let charges = [("shipping", 495), ("tax", 100), ("tax", 20), ("discount", -300)];
    let charges = charges.map(|(kind, amount)| json!({"type": kind, "amount": amount}));
    shop.send(Method::PATCH, &reservation, json!({"charges": charges})).await;
    let card = json!({"payment_method": Card::GOOD.method});
    shop.send(Method::POST, &format!("{reservation}/payment"), card).await;
    let order = shop.await_order(&reservation).await;

    let return_units = format!("order return {order} --quantity");
    shop.expect(&format!("{return_units} 1"), 0, "1 back on sale, 1 in total").await;
    shop.expect(&format!("{return_units} 3"), 2, "quantity").await;
    shop.expect(&format!("{return_units} 1 --json"), 0, r#""returned_quantity":2"#).await;
    shop.expect("product show shoe", 0, "9 available + 0 held + 1 sold").await;

    shop.await_shown(&order, "units 3 returned 2 amount 33.15 USD").await;
    shop.await_shown(&order, "shipping 4.95 USD, tax 1.00 USD, tax 0.20 USD, discount -3.00 USD").await;
    let totals = ["captured_amount", "shipping_amount", "tax_amount", "fee_amount", "discount_amount"];
    assert_eq!(shop.export(totals).await, ["33.15", "4.95", "1.20", "0.00", "3.00"]);
    assert_eq!(shop.export(["quantity", "returned_quantity", "dispute_status"]).await, ["3", "2", ""]);
    shop.expect("order list", 0, "3         2  33.15 USD").await;
    shop.expect(RECONCILE, 0, "no differences: 1 orders").await;
}

#[tokio::test]
async fn sync_records_a_dashboard_refund_that_reconcile_reports() {
    let shop = Shop::start("[[fault]]\nkind = \"webhook_drop\"").await;
    let order = shop.await_order(&shop.purchase(Card::GOOD).await).await;
    shop.expect(&format!("order refund {order} --amount 100"), 0, "").await;
    shop.await_shown(&order, "succeeded 1.00 USD api").await;
    shop.post_to_provider("/v1/refunds", "payment_intent=INTENT&amount=250").await;

    let difference = format!("refunded 3.50 USD instead of 1.00 USD; run `flashsale order sync {order}`");
    shop.expect(RECONCILE, 1, &difference).await;
    shop.expect(&format!("order sync {order}"), 0, "sync requested").await;
    shop.await_shown(&order, "succeeded 2.50 USD provider").await;
    shop.expect(RECONCILE, 0, "no differences: 1 orders").await;
}

#[tokio::test]
async fn a_partial_capture_is_no_difference() {
    let mut shop = Shop::start("").await;
    let reservation = shop.purchase(Card::AUTH_ABANDONED).await;
    shop.await_field(&reservation, "/payment/status", "requires_action").await;
    // A running node would capture the whole amount first.
    shop.cluster.kill(&[1]);
    shop.post_to_provider("/v1/payment_intents/INTENT/confirm", "payment_method=pm_card_visa").await;
    shop.post_to_provider("/v1/payment_intents/INTENT/capture", "amount_to_capture=600").await;
    shop.cluster.start_and_wait(&[1]).await;

    let order = shop.await_order(&reservation).await;
    shop.await_shown(&order, "amount 10.00 USD captured 6.00 USD").await;
    assert_eq!(shop.export(["amount", "captured_amount"]).await, ["10.00", "6.00"]);
    shop.expect(RECONCILE, 0, "no differences: 1 orders").await;
}

#[tokio::test]
async fn a_dispute_is_an_alarm_until_it_is_lost_and_never_a_difference() {
    let shop = Shop::start("").await;
    let order = shop.await_order(&shop.purchase(Card::GOOD).await).await;
    let dispute =
        shop.post_to_provider("/_simulator/payment_intents/INTENT/dispute", "reason=duplicate").await;
    let dispute = dispute["id"].as_str().expect("an id");

    shop.await_shown(&order, &format!("{dispute} of 10.00 USD (duplicate): needs_response, evidence due by"))
        .await;
    assert_eq!(shop.export(["status", "dispute_status"]).await, ["confirmed", "needs_response"]);
    shop.expect("order list", 0, "needs_response").await;
    assert!(shop.expect("audit", 0, "1 payment alarm is open").await.contains("\ndisputed "));
    shop.await_metric("flashsale_disputes_open", "", 1).await;
    shop.await_metric("flashsale_payment_alarms", "", 0).await;

    shop.post_to_provider(&format!("/v1/disputes/{dispute}/close"), "").await;
    shop.await_shown(&order, "(duplicate): lost payment").await;
    shop.await_metric("flashsale_disputes_open", "", 0).await;
    assert!(shop.expect("audit", 0, "").await.ends_with("audit passed\n"));
    shop.expect(RECONCILE, 0, "no differences: 1 orders").await;
}

#[tokio::test]
async fn refused_requests_and_failed_polls_are_counted() {
    let mut cluster = Cluster::prepare(Settings { nodes: 1, ..Settings::with_provider() });
    let provider = ProviderSimulator::start(&cluster, "[[fault]]\nkind = \"refuse\"").await;
    cluster.start_all().await;
    let shop = Shop { cluster, provider };
    shop.await_metric("flashsale_payment_event_polls_total", "failed", 4).await;
    shop.cluster.api.put_product(&Product::new("shoe", 1).with_provider_payment()).await;
    shop.purchase(Card::GOOD).await;
    shop.await_metric("flashsale_payment_request_failures_total", "", 1).await;
}
