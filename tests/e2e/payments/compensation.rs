//! Tests a payment that shop staff confirm and capture by hand while the cluster's cancel request is in
//! flight. The cluster must refund it, retry if the bank returns the refund, and keep an alarm open until the
//! refund succeeds.

use std::time::Duration;

use cluster::invariants::{Violations, charged_once, clean_audit, conservation, order_charges};
use cluster::{
    Api, Card, Cluster, Customer, HoldState, Intent, NODES, PRICE, ProviderApi, ProviderSimulator, Settings,
    until, until_some,
};

use crate::payments::sale::{PRODUCT, SaleFixture};

const STOCK: u64 = 5;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Delays the first cancel so that the manual capture happens first, and drops all webhook events.
const FAULT_SCRIPT: &str = r#"
    [[fault]]
    kind = "delay_before"
    step = "cancel"
    times = 1
    milliseconds = 3000

    [[fault]]
    kind = "webhook_drop"
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn manual_capture_is_refunded() {
    let SaleFixture { cluster, provider, checkout, sampler } = SaleFixture::start(STOCK, FAULT_SCRIPT).await;
    let customer = Customer::new(PRODUCT, 0, &[Card::INSUFFICIENT_FUNDS]).single_request();
    let records = checkout.run_all(vec![customer], 1).await;
    assert_eq!(records[0].hold_state, HoldState::Held, "the hold should survive the declined card");
    let captured = capture_manually(&cluster, &provider, "pm_card_visa").await;
    let refunded = until_some("the capture is refunded", TIMEOUT, || async {
        provider.ledger().into_iter().find(|intent| intent.refunded == captured.captured)
    })
    .await;
    assert_eq!(
        (refunded.captured, refunded.refunds),
        (i64::try_from(PRICE).expect("value is in range"), 1),
        "expected exactly one refund: {refunded:?}"
    );
    wait_for_alarms(&cluster.api, 0).await;
    until("no payment tasks are pending", TIMEOUT, || async {
        cluster.api.payment_tasks(&NODES).await == Some(0)
    })
    .await;
    let ledger = provider.ledger();
    let mut violations = Violations::default();
    violations.add(charged_once::violations(&ledger)).add(order_charges::violations(&ledger, &[]));
    for node in NODES {
        let audit = cluster.api.audit(node).await.expect("node responds");
        violations.add(clean_audit::violations(node, &audit));
    }
    violations
        .add(provider.violations())
        .add(conservation::violations(&sampler.stop().await, STOCK))
        .assert_none();
}

/// The bank returns each refund five seconds after it succeeds. The cluster must detect that without a
/// webhook event and refund again, one refund at a time and never more than was captured.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn returned_compensation_is_retried() {
    let settings = Settings { refund_recheck: Some("1s"), ..Settings::with_provider() };
    let script = |_| FAULT_SCRIPT.to_owned();
    let SaleFixture { cluster, provider, checkout, sampler } =
        SaleFixture::start_with(settings, STOCK, script).await;
    let customer = Customer::new(PRODUCT, 0, &[Card::INSUFFICIENT_FUNDS]).single_request();
    let records = checkout.run_all(vec![customer], 1).await;
    assert_eq!(records[0].hold_state, HoldState::Held, "the hold should survive the declined card");
    capture_manually(&cluster, &provider, "pm_card_refundFail").await;
    until("a third refund follows two returned ones", TIMEOUT, || {
        std::future::ready(provider.ledger().iter().any(|intent| intent.refunds >= 3))
    })
    .await;
    Violations::default()
        .add(provider.violations())
        .add(conservation::violations(&sampler.stop().await, STOCK))
        .assert_none();
}

/// Manually captures the only intent and returns its new state.
async fn capture_manually(cluster: &Cluster, provider: &ProviderSimulator, card: &str) -> Intent {
    let intent = provider.ledger().pop().expect("the payment attempt created an intent");
    ProviderApi::new(cluster).confirm_and_capture(&intent, card).await;
    provider.ledger().pop().expect("intent exists")
}

/// Waits until every node reports `expected` open `compensating` alarms.
async fn wait_for_alarms(api: &Api, expected: u64) {
    for node in NODES {
        until("the alarm count is as expected", TIMEOUT, || async {
            let alarms = api.metric(node, "flashsale_payment_alarms", "kind=\"compensating\"").await;
            alarms == Some(expected)
        })
        .await;
    }
}
