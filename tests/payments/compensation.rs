//! Tests a payment that shop staff confirm and capture by hand while the cluster's cancel request is in
//! flight. The cluster must refund it, retry if the bank returns the refund, and keep an alarm open until the
//! refund succeeds.

use std::time::Duration;

use crate::sale::{PRODUCT, Sale};
use cluster::invariants::{Verdict, audited, charged_once, conserved, paid_for};
use cluster::{Api, Bank, Card, Cluster, Customer, Dashboard, Fate, Intent, NODES, PRICE, Settings};
use cluster::{until, until_some};

const STOCK: u64 = 5;
const OVER_WITHIN: Duration = Duration::from_secs(60);

/// Delays the first cancel so that the manual capture happens first, and drops all webhook events.
const SCRIPT: &str = r#"
    [[fault]]
    kind = "delay_before"
    step = "cancel"
    times = 1
    milliseconds = 3000

    [[fault]]
    kind = "webhook_drop"
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn money_that_was_taken_by_hand_goes_back() {
    let Sale { cluster, bank, till, watcher } = Sale::open(STOCK, SCRIPT).await;
    let customer = Customer::new(PRODUCT, 0, &[Card::EMPTY]).at_once();
    let deals = till.serve_all(vec![customer], 1).await;
    assert_eq!(deals[0].fate, Fate::Kept, "the hold should survive the declined card");
    let taken = take_by_hand(&cluster, &bank, "pm_card_visa").await;
    let back = until_some("the capture is refunded", OVER_WITHIN, || async {
        bank.ledger().into_iter().find(|intent| intent.refunded == taken.captured)
    })
    .await;
    assert_eq!(
        (back.captured, back.refunds),
        (i64::try_from(PRICE).expect("value is in range"), 1),
        "expected exactly one refund: {back:?}"
    );
    alarms_become(&cluster.api, 0).await;
    until("no payment tasks are pending", OVER_WITHIN, || async {
        cluster.api.payment_tasks(&NODES).await == Some(0)
    })
    .await;
    let ledger = bank.ledger();
    let mut verdict = Verdict::default();
    verdict.add(charged_once::violations(&ledger)).add(paid_for::violations(&ledger, &[]));
    for node in NODES {
        let audit = cluster.api.audit(node).await.expect("node responds");
        verdict.add(audited::violations(node, &audit));
    }
    verdict.add(bank.violations()).add(conserved::violations(&watcher.end().await, STOCK)).holds();
}

/// The bank returns each refund five seconds after it succeeds. The cluster must detect that without a
/// webhook event and refund again, one refund at a time and never more than was captured.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn money_that_the_bank_returns_goes_back_again() {
    let settings = Settings { refund_recheck: Some("1s"), ..Settings::banked() };
    let script = |_| SCRIPT.to_owned();
    let Sale { cluster, bank, till, watcher } = Sale::open_with(settings, STOCK, script).await;
    let customer = Customer::new(PRODUCT, 0, &[Card::EMPTY]).at_once();
    let deals = till.serve_all(vec![customer], 1).await;
    assert_eq!(deals[0].fate, Fate::Kept, "the hold should survive the declined card");
    take_by_hand(&cluster, &bank, "pm_card_refundFail").await;
    until("a third refund follows two returned ones", OVER_WITHIN, || {
        std::future::ready(bank.ledger().iter().any(|intent| intent.refunds >= 3))
    })
    .await;
    Verdict::default().add(bank.violations()).add(conserved::violations(&watcher.end().await, STOCK)).holds();
}

/// Manually captures the only intent and returns its new state.
async fn take_by_hand(cluster: &Cluster, bank: &Bank, card: &str) -> Intent {
    let intent = bank.ledger().pop().expect("the payment attempt created an intent");
    Dashboard::of(cluster).take(&intent, card).await;
    bank.ledger().pop().expect("intent exists")
}

/// Waits until every node reports `expected` open `compensating` alarms.
async fn alarms_become(api: &Api, expected: u64) {
    for node in NODES {
        until("the alarm count is as expected", OVER_WITHIN, || async {
            let alarms = api.metric(node, "flashsale_payment_alarms", "kind=\"compensating\"").await;
            alarms == Some(expected)
        })
        .await;
    }
}
