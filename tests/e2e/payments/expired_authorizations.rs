//! Tests authorizations that expire before capture. The order is cancelled, its unit is restocked, and the
//! buyer is not charged.

use std::time::Duration;

use cluster::invariants::{audit_mismatches, charged_once, order_charges};
use cluster::{
    CardPaymentFixture, Cluster, Customer, HoldState, LedgerIntent, NODE_IDS, PRODUCT_ID, TestCard,
    assert_no_violations, list_orders, wait_until,
};
use serde_json::json;

const STOCK: u64 = 20;
const BUYER_COUNT: usize = 12;
const TIMEOUT: Duration = Duration::from_secs(30);

/// Faults for the payment simulator. For every other order, the card authorization expires after one second,
/// and the capture is delayed by three seconds.
const FAULT_SCRIPT: &str = r#"
    [[fault]]
    kind = "hold_ends"
    every_order = 2
    seconds = 1

    [[fault]]
    kind = "delay_before"
    step = "capture"
    every_order = 2
    milliseconds = 3000
    times_per_order = 1
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expired_authorization_cancels_order() {
    let CardPaymentFixture { cluster, payment_simulator, checkout_client, stock_sampler } =
        CardPaymentFixture::start(STOCK, FAULT_SCRIPT).await;
    let customer = |number| Customer::new(PRODUCT_ID, number, &[TestCard::GOOD]).paying_when_reserving();
    let checkout_records =
        checkout_client.run_all((0..BUYER_COUNT).map(customer).collect(), BUYER_COUNT).await;
    let unpaid =
        checkout_records.iter().filter(|record| !matches!(record.hold_state, HoldState::Paid { .. }));
    let unpaid = unpaid.map(|record| format!("an authorized payment should count as paid: {record:?}"));
    assert_no_violations(&Vec::from_iter(unpaid));
    payment_simulator.wait_until_settled().await;
    let ledger = payment_simulator.ledger();
    let captured_count = ledger.iter().filter(|intent| intent.net_captured_amount() > 0).count();
    assert_eq!(
        (ledger.len(), captured_count),
        (BUYER_COUNT, BUYER_COUNT / 2),
        "half of the authorizations should expire: {ledger:#?}"
    );
    let mut violations = [charged_once::violations(&ledger), payment_simulator.violations()].concat();
    for node in NODE_IDS {
        wait_for_orders(&cluster, node, &ledger, captured_count).await;
        let audit = cluster.api.fetch_audit(node).await.expect("node responds");
        violations.extend(audit_mismatches::violations(node, &audit));
    }
    assert_no_violations(&violations);
    stock_sampler.stop_and_check().await;
}

/// Waits until `node` reports `captured_count` confirmed orders, and has cancelled and restocked the rest.
async fn wait_for_orders(cluster: &Cluster, node: u64, ledger: &[LedgerIntent], captured_count: usize) {
    wait_until("the node's orders and stock match the ledger", TIMEOUT, || async move {
        let orders = list_orders(&cluster.api, node, PRODUCT_ID).await.unwrap_or_default();
        let stock = cluster.api.fetch_stock(node, PRODUCT_ID).await.unwrap_or_default();
        let count = |status: &str| orders.iter().filter(|order| order.status == status).count();
        (count("confirmed"), count("cancelled")) == (captured_count, BUYER_COUNT - captured_count)
            && order_charges::violations(ledger, &orders).is_empty()
            && (&stock["held"], &stock["sold"]) == (&json!(0), &json!(captured_count))
    })
    .await;
}
