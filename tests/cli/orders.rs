//! Tests how the `order`, `audit` and `reconcile` commands show returned units, and changes that were made
//! directly at the payment provider.

use std::collections::HashMap;
use std::time::Duration;

use cluster::{
    ApiRequest, Cluster, ClusterSettings, PaymentProviderSimulator, Product, ProviderApi, TestCard,
    wait_until, wait_until_some,
};
use reqwest::Method;
use serde_json::{Value, json};

const TIMEOUT: Duration = Duration::from_secs(60);
const RECONCILE_COMMAND: &str = "reconcile --config cluster.toml";

/// One node with a payment provider, and the product `shoe` at 10.00 USD.
struct OrdersFixture {
    cluster: Cluster,
    provider: PaymentProviderSimulator,
}

impl OrdersFixture {
    async fn start(provider_fault_script: &str) -> OrdersFixture {
        let mut cluster = Cluster::prepare(ClusterSettings {
            storage_node_count: 1,
            ..ClusterSettings::with_payment_provider()
        });
        let provider = PaymentProviderSimulator::start(&cluster, provider_fault_script).await;
        cluster.start_all().await;
        let fixture = OrdersFixture { cluster, provider };
        // The test cluster has four payment provider accounts, and the node polls each for events. Wait for
        // the first four polls. The next ones are minutes away, so they cannot affect a test.
        fixture.await_metric("flashsale_payment_event_polls_total", "completed", 4).await;
        let product = Product { max_per_buyer: 3, ..Product::new("shoe", 10).with_provider_payment() };
        fixture.cluster.api.put_product(&product).await;
        fixture
    }

    /// Runs a command, asserts its exit status and that its output contains `expected`, and returns stdout.
    async fn run_expecting(&self, command_line: &str, status: i32, expected: &str) -> String {
        let output = self.cluster.run_cli(&[1], command_line).await;
        let is_found = output.stdout.contains(expected) || output.stderr.contains(expected);
        assert!(
            output.status == status && is_found,
            "`{command_line}` should print `{expected}`: {output:?}"
        );
        output.stdout
    }

    /// Waits until `order show` prints `expected`, ignoring the padding of its tables.
    async fn await_order_output(&self, order: &str, expected: &str) {
        wait_until(&format!("the order shows `{expected}`"), TIMEOUT, || async {
            let shown = self.run_expecting(&format!("order show {order}"), 0, "").await;
            shown.split_whitespace().collect::<Vec<_>>().join(" ").contains(expected)
        })
        .await;
    }

    async fn await_metric(&self, name: &str, label: &str, value: u64) {
        let has_value = || async { self.cluster.api.metric_sum(1, name, label).await == Some(value) };
        wait_until(&format!("{name} is {value}"), TIMEOUT, has_value).await;
    }

    /// Returns these columns of the only order's CSV row.
    async fn exported_columns<const N: usize>(&self, columns: [&str; N]) -> [String; N] {
        let csv = self.run_expecting("order export", 0, "exported 1 order").await;
        let row = csv::Reader::from_reader(csv.as_bytes()).deserialize().next().expect("a row");
        let row: HashMap<String, String> = row.expect("valid CSV");
        columns.map(|column| row[column].clone())
    }

    async fn send_as_admin(&self, method: Method, path: &str, body: Value) -> Value {
        let request =
            ApiRequest::new(method, path).with_admin_token().buyer("ann").idempotency_key(path).body(body);
        let response = self.cluster.api.call(1, &request).await;
        assert!(response.is_success(), "{path}: {response:?}");
        response.body
    }

    /// Starts a purchase of one unit and returns the reservation's path.
    async fn purchase(&self, card: TestCard) -> String {
        let body = json!({"quantity": 1, "payment_method": card.payment_method});
        reservation_path(&self.send_as_admin(Method::POST, "/v1/products/shoe/purchases", body).await)
    }

    /// Waits until the reservation at `path` has a string at the JSON `pointer` that starts with `prefix`.
    /// Returns that string.
    async fn await_field(&self, path: &str, pointer: &str, prefix: &str) -> String {
        wait_until_some(&format!("{path} has {pointer}"), TIMEOUT, || async {
            let reservation =
                self.cluster.api.try_fetch_json(1, &ApiRequest::get(path).with_admin_token()).await?;
            reservation.pointer(pointer)?.as_str().filter(|text| text.starts_with(prefix)).map(str::to_owned)
        })
        .await
    }

    /// Waits until a reservation's payment is captured, and returns the order's id.
    async fn await_order(&self, reservation: &str) -> String {
        let order = self.await_field(reservation, "/order_id", "").await;
        self.await_order_output(&order, "capture captured").await;
        order
    }

    /// Changes a payment directly at the provider, as its dashboard would. `INTENT` in `path` or `form` is
    /// replaced with the id of the only payment intent.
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
    let fixture = OrdersFixture::start("").await;
    let held =
        fixture.send_as_admin(Method::POST, "/v1/products/shoe/reservations", json!({"quantity": 3})).await;
    let reservation = reservation_path(&held);
    let charges = [("shipping", 495), ("tax", 100), ("tax", 20), ("discount", -300)];
    let charges = charges.map(|(kind, amount)| json!({"type": kind, "amount": amount}));
    fixture.send_as_admin(Method::PATCH, &reservation, json!({"charges": charges})).await;
    let card = json!({"payment_method": TestCard::GOOD.payment_method});
    fixture.send_as_admin(Method::POST, &format!("{reservation}/payment"), card).await;
    let order = fixture.await_order(&reservation).await;

    let return_command = format!("order return {order} --quantity");
    fixture.run_expecting(&format!("{return_command} 1"), 0, "1 back on sale, 1 in total").await;
    fixture.run_expecting(&format!("{return_command} 3"), 2, "quantity").await;
    fixture.run_expecting(&format!("{return_command} 1 --json"), 0, r#""returned_quantity":2"#).await;
    fixture.run_expecting("product show shoe", 0, "9 available + 0 held + 1 sold").await;

    fixture.await_order_output(&order, "units 3 returned 2 amount 33.15 USD").await;
    fixture
        .await_order_output(&order, "shipping 4.95 USD, tax 1.00 USD, tax 0.20 USD, discount -3.00 USD")
        .await;
    let totals = ["captured_amount", "shipping_amount", "tax_amount", "fee_amount", "discount_amount"];
    assert_eq!(fixture.exported_columns(totals).await, ["33.15", "4.95", "1.20", "0.00", "3.00"]);
    assert_eq!(
        fixture.exported_columns(["quantity", "returned_quantity", "dispute_status"]).await,
        ["3", "2", ""]
    );
    let packing_list = "order export --preset packing-list --columns product_name,quantity_to_ship";
    fixture.run_expecting(packing_list, 0, "held back 1 order").await;
    fixture.run_expecting("order export --columns id,colour", 2, "use metadata.KEY or one of id,").await;
    fixture.run_expecting("order export --format xlsx --bom", 2, "need --format csv").await;
    fixture.run_expecting("order list", 0, "3         2  33.15 USD").await;
    fixture.run_expecting(RECONCILE_COMMAND, 0, "no differences: 1 orders").await;
}

#[tokio::test]
async fn dashboard_refund_fails_reconciliation_until_order_is_synced() {
    let fixture = OrdersFixture::start("[[fault]]\nkind = \"webhook_drop\"").await;
    let order = fixture.await_order(&fixture.purchase(TestCard::GOOD).await).await;
    fixture.run_expecting(&format!("order refund {order} --amount 100"), 0, "").await;
    fixture.await_order_output(&order, "succeeded 1.00 USD api").await;
    fixture.post_to_provider("/v1/refunds", "payment_intent=INTENT&amount=250").await;

    let difference = format!("refunded 3.50 USD instead of 1.00 USD; run `flashsale order sync {order}`");
    fixture.run_expecting(RECONCILE_COMMAND, 1, &difference).await;
    fixture.run_expecting(&format!("order sync {order}"), 0, "sync requested").await;
    fixture.await_order_output(&order, "succeeded 2.50 USD provider").await;
    fixture.run_expecting(RECONCILE_COMMAND, 0, "no differences: 1 orders").await;
}

#[tokio::test]
async fn partial_capture_is_shown_and_passes_reconciliation() {
    let mut fixture = OrdersFixture::start("").await;
    let reservation = fixture.purchase(TestCard::AUTH_ABANDONED).await;
    fixture.await_field(&reservation, "/payment/status", "requires_action").await;
    // A running node would capture the whole amount first.
    fixture.cluster.kill(&[1]);
    fixture.post_to_provider("/v1/payment_intents/INTENT/confirm", "payment_method=pm_card_visa").await;
    fixture.post_to_provider("/v1/payment_intents/INTENT/capture", "amount_to_capture=600").await;
    fixture.cluster.start_and_wait(&[1]).await;

    let order = fixture.await_order(&reservation).await;
    fixture.await_order_output(&order, "amount 10.00 USD captured 6.00 USD").await;
    assert_eq!(fixture.exported_columns(["amount", "captured_amount"]).await, ["10.00", "6.00"]);
    fixture.run_expecting(RECONCILE_COMMAND, 0, "no differences: 1 orders").await;
}

#[tokio::test]
async fn dispute_raises_an_alarm_until_lost_and_passes_reconciliation() {
    let fixture = OrdersFixture::start("").await;
    let order = fixture.await_order(&fixture.purchase(TestCard::GOOD).await).await;
    let dispute =
        fixture.post_to_provider("/_simulator/payment_intents/INTENT/dispute", "reason=duplicate").await;
    let dispute = dispute["id"].as_str().expect("an id");

    fixture
        .await_order_output(
            &order,
            &format!("{dispute} of 10.00 USD (duplicate): needs_response, evidence due by"),
        )
        .await;
    assert_eq!(fixture.exported_columns(["status", "dispute_status"]).await, ["confirmed", "needs_response"]);
    fixture.run_expecting("order list", 0, "needs_response").await;
    assert!(fixture.run_expecting("audit", 0, "1 payment alarm is open").await.contains("\ndisputed "));
    fixture.await_metric("flashsale_disputes_open", "", 1).await;
    fixture.await_metric("flashsale_payment_alarms", "", 0).await;

    fixture.post_to_provider(&format!("/v1/disputes/{dispute}/close"), "").await;
    fixture.await_order_output(&order, "(duplicate): lost payment").await;
    fixture.await_metric("flashsale_disputes_open", "", 0).await;
    assert!(fixture.run_expecting("audit", 0, "").await.ends_with("audit passed\n"));
    fixture.run_expecting(RECONCILE_COMMAND, 0, "no differences: 1 orders").await;
}

#[tokio::test]
async fn metrics_count_refused_provider_requests_and_failed_polls() {
    let mut cluster = Cluster::prepare(ClusterSettings {
        storage_node_count: 1,
        ..ClusterSettings::with_payment_provider()
    });
    let provider = PaymentProviderSimulator::start(&cluster, "[[fault]]\nkind = \"refuse\"").await;
    cluster.start_all().await;
    let fixture = OrdersFixture { cluster, provider };
    fixture.await_metric("flashsale_payment_event_polls_total", "failed", 4).await;
    fixture.cluster.api.put_product(&Product::new("shoe", 1).with_provider_payment()).await;
    fixture.purchase(TestCard::GOOD).await;
    fixture.await_metric("flashsale_payment_request_failures_total", "", 1).await;
}
