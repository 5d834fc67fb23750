//! Tests full refunds with restocking, and partial, pending and failed refunds.

use std::time::Duration;

use cluster::invariants::{audit_mismatches, charged_once, order_charges};
use cluster::{
    ApiRequest, ApiResponse, CardPaymentFixture, Cluster, ClusterSettings, Customer, HoldState, LedgerIntent,
    NODE_IDS, PRODUCT_ID, ReservationAttempt, TestCard, UNIT_PRICE_CENTS, assert_no_violations, list_orders,
    wait_until,
};
use serde_json::{Value, json};

const STOCK: u64 = 10;
const TIMEOUT: Duration = Duration::from_secs(30);

/// Faults for the payment simulator. The third order's refund first succeeds and then fails, as if the
/// buyer's bank had rejected it. The fourth order's refund is pending at first.
const REFUND_FAULTS: &str = r#"
    [[fault]]
    kind = "refund_fails"
    order = 3
    seconds = 2

    [[fault]]
    kind = "refund_pends"
    order = 4
    seconds = 2
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refund_and_order_statuses_match_the_provider_outcome() {
    let CardPaymentFixture { cluster, payment_simulator, checkout_client, stock_sampler } =
        CardPaymentFixture::start(STOCK, REFUND_FAULTS).await;
    let customer = |number| Customer::new(PRODUCT_ID, number, &[TestCard::GOOD]).paying_when_reserving();
    let mut checkout_records = checkout_client.run_all((0..5).map(customer).collect(), 1).await;
    checkout_records.sort_by(|a, b| a.buyer.cmp(&b.buyer));
    let [
        fully_refunded_order,
        split_refund_order,
        failed_refund_order,
        pending_refund_order,
        unrefunded_order,
    ] = [0, 1, 2, 3, 4].map(|number| order_id_of(&checkout_records[number]));
    payment_simulator.wait_until_settled().await;

    let refund_client = RefundClient { cluster: &cluster };
    let (full_refund, failing_refund, pending_refund) = tokio::join!(
        refund_client.create("full", &fully_refunded_order, json!({ "restock": true })),
        refund_client.create("fails", &failed_refund_order, json!({ "restock": true })),
        refund_client.create("pends", &pending_refund_order, json!({ "restock": true })),
    );
    refund_client.refund_in_parts(&split_refund_order).await;
    refund_client.wait_for_refund(&full_refund, "succeeded").await;
    refund_client.wait_for_refund(&pending_refund, "succeeded").await;
    refund_client.wait_for_refund(&failing_refund, "failed").await;

    payment_simulator.wait_until_settled().await;
    let expected = [
        (&fully_refunded_order, "refunded", UNIT_PRICE_CENTS),
        (&split_refund_order, "refunded", UNIT_PRICE_CENTS),
        (&failed_refund_order, "confirmed", 0),
        (&pending_refund_order, "refunded", UNIT_PRICE_CENTS),
        (&unrefunded_order, "confirmed", 0),
    ];
    for (order, status, refunded_amount) in expected {
        refund_client.wait_for_order(order, status, refunded_amount).await;
    }
    check_consistency(&cluster, &payment_simulator.ledger(), &failed_refund_order).await;
    stock_sampler.stop_and_check().await;
    assert_no_violations(&payment_simulator.violations());
}

/// All webhook events about the refund are dropped, so only polling can detect the failure.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_refund_failure_is_detected_without_webhook() {
    let events = ["refund.*", "charge.*"];
    let faults =
        events.map(|event| format!("[[fault]]\nkind = \"webhook_drop\"\nevent = \"{event}\"\n")).concat();
    let faults = faults + "[[fault]]\nkind = \"refund_fails\"\nseconds = 2\n";
    let settings =
        ClusterSettings { refund_recheck_interval: Some("1s"), ..ClusterSettings::with_payment_provider() };
    let CardPaymentFixture { cluster, payment_simulator, checkout_client, stock_sampler } =
        CardPaymentFixture::start_with(settings, STOCK, |_| faults).await;
    let customer = Customer::new(PRODUCT_ID, 0, &[TestCard::GOOD]).paying_when_reserving();
    let order = order_id_of(&checkout_client.run_all(vec![customer], 1).await[0]);
    payment_simulator.wait_until_settled().await;
    let refund_client = RefundClient { cluster: &cluster };
    let refund = refund_client.create("silent", &order, json!({})).await;
    refund_client.wait_for_refund(&refund, "failed").await;
    refund_client.wait_for_order(&order, "confirmed", 0).await;
    let drop_counts = &payment_simulator.fault_counts()[..events.len()];
    assert!(drop_counts.iter().any(|count| *count > 0), "no webhook event was dropped");
    stock_sampler.stop_and_check().await;
    assert_no_violations(&payment_simulator.violations());
}

fn order_id_of(record: &ReservationAttempt) -> String {
    match &record.hold_state {
        HoldState::Paid { order } => order.clone(),
        _ => panic!("a valid card should be charged: {record:?}"),
    }
}

/// Checks on every node that the orders and the stock agree with the provider's payment intents (`ledger`).
/// Three of the five orders were refunded with restocking, so two units stay sold. The refund of
/// `failed_refund_order_id` later failed, so the audit must report it as an alarm for an operator.
async fn check_consistency(cluster: &Cluster, ledger: &[LedgerIntent], failed_refund_order_id: &str) {
    let mut violations = charged_once::violations(ledger);
    for node in NODE_IDS {
        wait_until("a node's lists and stock are up to date", TIMEOUT, || async move {
            let orders = list_orders(&cluster.api, node, PRODUCT_ID).await.unwrap_or_default();
            let stock = cluster.api.fetch_stock(node, PRODUCT_ID).await.unwrap_or_default();
            orders.len() == 5
                && order_charges::violations(ledger, &orders).is_empty()
                && (&stock["available"], &stock["held"], &stock["sold"])
                    == (&json!(STOCK - 2), &json!(0), &json!(2))
        })
        .await;
        let audit = cluster.api.fetch_audit(node).await.expect("node responds");
        let open_alarms = audit["payments"]["open_alarms"].as_array().expect("JSON array");
        let listed_orders = list_orders(&cluster.api, node, PRODUCT_ID).await.expect("list orders");
        let failed_refund_order =
            listed_orders.iter().find(|order| order.id == failed_refund_order_id).expect("order is listed");
        let [alarm] = &open_alarms[..] else {
            panic!("expected one open alarm on node {node}: {open_alarms:?}")
        };
        assert_eq!(
            (&alarm["alarm"], &alarm["payment_id"]),
            (&json!("refund_returned"), &json!(failed_refund_order.payment_id))
        );
        violations.extend(audit_mismatches::violations(node, &audit));
    }
    assert_no_violations(&violations);
}

/// A client that issues refunds with the admin token.
struct RefundClient<'c> {
    cluster: &'c Cluster,
}

impl RefundClient<'_> {
    async fn post(&self, idempotency_key: &str, order: &str, body: Value) -> ApiResponse {
        self.cluster.api.call(1, &cluster::refund_request(order, idempotency_key, body)).await
    }

    /// Creates a refund, checks that the same idempotency key replays it, and returns its id.
    async fn create(&self, idempotency_key: &str, order: &str, body: Value) -> String {
        let first = self.post(idempotency_key, order, body.clone()).await;
        assert_eq!((first.status, first.str_field("status")), (202, "pending"), "{first:?}");
        let replay = self.post(idempotency_key, order, body).await;
        assert_eq!(
            (replay.str_field("id"), replay.is_idempotent_replay),
            (first.str_field("id"), true),
            "the same key should replay the refund: {replay:?}"
        );
        first.str_field("id").to_owned()
    }

    /// Refunds an order in two parts and checks that it cannot be over-refunded.
    async fn refund_in_parts(&self, order: &str) {
        let part = self.create("part", order, json!({ "amount": 300 })).await;
        self.wait_for_refund(&part, "succeeded").await;
        self.wait_for_order(order, "partially_refunded", 300).await;
        let too_much = self.post("too-much", order, json!({ "amount": UNIT_PRICE_CENTS })).await;
        assert!(
            (400..500).contains(&too_much.status),
            "a refund above the remaining amount should be refused: {too_much:?}"
        );
        let rest = self.create("rest", order, json!({ "amount": null })).await;
        self.wait_for_refund(&rest, "succeeded").await;
        let none_left = self.post("none-left", order, json!({})).await;
        assert!(
            (400..500).contains(&none_left.status),
            "a fully refunded order should refuse another refund: {none_left:?}"
        );
    }

    async fn wait_for_refund(&self, refund: &str, status: &str) {
        self.wait_for(
            &format!("/v1/refunds/{refund}"),
            |response| response.str_field("status") == status,
            status,
        )
        .await;
    }

    async fn wait_for_order(&self, order: &str, status: &str, refunded_amount: u64) {
        let condition = |response: &ApiResponse| {
            response.str_field("status") == status
                && response.body["refunded_amount"] == json!(refunded_amount)
        };
        self.wait_for(&format!("/v1/orders/{order}"), condition, status).await;
    }

    async fn wait_for(&self, path: &str, condition: impl Fn(&ApiResponse) -> bool, description: &str) {
        let request = ApiRequest::get(path).with_admin_token();
        wait_until(&format!("{path} is {description}"), TIMEOUT, || async {
            condition(&self.cluster.api.call(1, &request).await)
        })
        .await;
    }
}
