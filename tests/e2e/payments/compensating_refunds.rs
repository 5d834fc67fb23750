//! Tests a payment that shop staff confirm and capture by hand at the payment provider, while the cluster is
//! cancelling it. The cluster must refund the payment and keep an alarm open until the refund succeeds. If
//! the refund fails at the bank, the cluster must retry it.

use std::time::Duration;

use cluster::invariants::{audit_mismatches, charged_once, order_charges};
use cluster::{
    CardPaymentFixture, Cluster, ClusterSettings, Customer, HoldState, LedgerIntent, NODE_IDS, PRODUCT_ID,
    PaymentProviderSimulator, ProviderApi, TestCard, UNIT_PRICE_CENTS, assert_no_violations, wait_until,
    wait_until_some,
};

const STOCK: u64 = 5;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Makes the simulated provider delay the first cancel request, so that the manual capture happens first. The
/// provider also drops all webhook events.
const FAULT_SCRIPT: &str = r#"
    [[fault]]
    kind = "delay_before"
    step = "cancel"
    times = 1
    milliseconds = 2000

    [[fault]]
    kind = "webhook_drop"
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn payment_captured_manually_during_cancel_is_refunded() {
    let CardPaymentFixture { cluster, payment_simulator, checkout_client, stock_sampler } =
        CardPaymentFixture::start(STOCK, FAULT_SCRIPT).await;
    let customer = Customer::new(PRODUCT_ID, 0, &[TestCard::INSUFFICIENT_FUNDS]).paying_when_reserving();
    let checkout_records = checkout_client.run_all(vec![customer], 1).await;
    assert_eq!(checkout_records[0].hold_state, HoldState::Held, "the hold should survive the declined card");
    let captured = capture_manually(&cluster, &payment_simulator).await;
    let refunded = wait_until_some("the capture is refunded", TIMEOUT, || async {
        payment_simulator
            .ledger()
            .into_iter()
            .find(|intent| intent.refunded_amount == captured.captured_amount)
    })
    .await;
    assert_eq!(
        (refunded.captured_amount, refunded.refund_count),
        (i64::try_from(UNIT_PRICE_CENTS).expect("value is in range"), 1),
        "expected exactly one refund: {refunded:?}"
    );
    for node in NODE_IDS {
        wait_until("no `compensating` alarm is open", TIMEOUT, || async {
            cluster.api.metric_sum(node, "flashsale_payment_alarms", "kind=\"compensating\"").await == Some(0)
        })
        .await;
    }
    cluster.api.wait_for_payment_tasks(&NODE_IDS, 0, TIMEOUT).await;
    let ledger = payment_simulator.ledger();
    let mut violations =
        [charged_once::violations(&ledger), order_charges::violations(&ledger, &[])].concat();
    for node in NODE_IDS {
        let audit = cluster.api.fetch_audit(node).await.expect("node responds");
        violations.extend(audit_mismatches::violations(node, &audit));
    }
    violations.extend(payment_simulator.violations());
    assert_no_violations(&violations);
    stock_sampler.stop_and_check().await;
}

/// Each refund succeeds, then fails two seconds later because the bank returns it. The cluster must detect
/// that without a webhook event and refund again, one refund at a time and never more than was captured.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refund_of_manual_capture_is_retried_after_it_fails_at_the_bank() {
    let settings =
        ClusterSettings { refund_recheck_interval: Some("1s"), ..ClusterSettings::with_payment_provider() };
    let script = |_| format!("{FAULT_SCRIPT}[[fault]]\nkind = \"refund_fails\"\nseconds = 2\n");
    let CardPaymentFixture { cluster, payment_simulator, checkout_client, stock_sampler } =
        CardPaymentFixture::start_with(settings, STOCK, script).await;
    let customer = Customer::new(PRODUCT_ID, 0, &[TestCard::INSUFFICIENT_FUNDS]).paying_when_reserving();
    let checkout_records = checkout_client.run_all(vec![customer], 1).await;
    assert_eq!(checkout_records[0].hold_state, HoldState::Held, "the hold should survive the declined card");
    capture_manually(&cluster, &payment_simulator).await;
    wait_until("a third refund follows two returned ones", TIMEOUT, || {
        std::future::ready(payment_simulator.ledger().iter().any(|intent| intent.refund_count >= 3))
    })
    .await;
    assert_no_violations(&payment_simulator.violations());
    stock_sampler.stop_and_check().await;
}

/// Confirms and captures the provider's only payment intent, as shop staff would. Returns its new state.
async fn capture_manually(cluster: &Cluster, provider: &PaymentProviderSimulator) -> LedgerIntent {
    let intent = provider.ledger().pop().expect("the payment attempt created an intent");
    ProviderApi::new(cluster).confirm_and_capture(&intent, TestCard::GOOD.payment_method).await;
    provider.ledger().pop().expect("intent exists")
}
