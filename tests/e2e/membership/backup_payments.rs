//! Takes a backup while payments are in flight, loses all nodes, and restores the backup into a new cluster.
//! The new cluster must finish every payment that it knows about and never charge twice. `flashsale
//! reconcile` must report the payments that are missing from the backup.

use std::future::ready;

use cluster::invariants::{charged_once, check_cluster_state, order_charges};
use cluster::{LedgerIntent, ProviderApi, wait_until};

use crate::e2e::membership::cluster_loss::{
    COMPLETED_PAYMENTS, ClusterLossScenario, IN_FLIGHT_PAYMENTS, LOST_AUTHORIZED_PAYMENTS,
    LOST_CAPTURED_PAYMENTS, NEW_NODE_IDS, PAYMENT_AFTER_BACKUP, PAYMENT_TIMEOUT, pay,
};

/// Delay before the restore. By then, every unpaid reservation and every payment deadline has expired.
const LATE_RESTORE_DELAY_MS: i64 = 3 * 3_600_000;
/// The payment simulator numbers payments in order. These numbers belong to [`IN_FLIGHT_PAYMENTS`] that the
/// old cluster completed, but whose payment intents are not in the backup.
const UNRECORDED_COMPLETED_PAYMENTS: [u64; 2] = [8, 14];
/// The numbers of the in-flight payments whose authorization or capture the backup does not record. They
/// expire in a late restore.
const EXPIRED_PAYMENTS: [u64; 4] = [6, 9, 12, 15];
/// The number of in-flight payments that already have an order in the backup.
const IN_FLIGHT_ORDER_COUNT: usize = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn immediate_restore_completes_inflight_payments() {
    let mut scenario = ClusterLossScenario::run().await;
    scenario.restore(0).await;
    let mut request_history = std::mem::take(&mut scenario.buyer_results);
    let in_flight_buyers =
        std::mem::replace(&mut scenario.in_flight_buyers, tokio::spawn(async { Vec::new() }));
    request_history.extend(in_flight_buyers.await.expect("buyer task does not panic"));
    let unpaid = request_history.iter().filter(|record| {
        record.reservation() != Some(&scenario.late_payer_hold_id) && record.order().is_none()
    });
    let unpaid: Vec<_> = unpaid.map(|record| format!("buyer paid but has no order: {record:?}")).collect();
    scenario.payment_simulator.assert_no_violations(&unpaid);
    scenario.wait_until_idle().await;
    check_charges(
        &scenario,
        |intent| intent.sequence_number < PAYMENT_AFTER_BACKUP,
        COMPLETED_PAYMENTS.count() + IN_FLIGHT_PAYMENTS.count(),
    )
    .await;
    check_cluster_state(&scenario.cluster, &request_history).await;
    let payments_missing_from_backup: Vec<u64> =
        (PAYMENT_AFTER_BACKUP..=*LOST_AUTHORIZED_PAYMENTS.end()).collect();
    assert_eq!(
        scenario.payment_simulator.ledger().len() as u64,
        *LOST_AUTHORIZED_PAYMENTS.end(),
        "one intent per payment"
    );
    scenario.assert_reconcile_reports(&payments_missing_from_backup).await;
    resolve_manually(&scenario).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/slow-tests"]
async fn late_restore_reverses_or_reports_inflight_payments() {
    let mut scenario = ClusterLossScenario::run().await;
    scenario.in_flight_buyers.abort();
    scenario.restore(LATE_RESTORE_DELAY_MS).await;
    scenario.wait_until_idle().await;
    let has_order = |intent: &LedgerIntent| {
        intent.sequence_number < PAYMENT_AFTER_BACKUP
            && !UNRECORDED_COMPLETED_PAYMENTS.contains(&intent.sequence_number)
    };
    check_charges(&scenario, has_order, COMPLETED_PAYMENTS.count() + IN_FLIGHT_ORDER_COUNT).await;
    wait_until("expired payments are reversed", PAYMENT_TIMEOUT, || {
        let ledger = scenario.payment_simulator.ledger();
        let is_reversed =
            |intent: &&LedgerIntent| intent.net_captured_amount() == 0 && !intent.is_uncaptured();
        let expired = ledger.iter().filter(|intent| EXPIRED_PAYMENTS.contains(&intent.sequence_number));
        ready(expired.filter(is_reversed).count() == EXPIRED_PAYMENTS.len())
    })
    .await;
    let after_backup = PAYMENT_AFTER_BACKUP..=*LOST_AUTHORIZED_PAYMENTS.end();
    let payments_missing_from_backup: Vec<u64> =
        UNRECORDED_COMPLETED_PAYMENTS.into_iter().chain(after_backup).collect();
    scenario.assert_reconcile_reports(&payments_missing_from_backup).await;
}

/// Checks that no buyer was charged twice, and that each node lists `order_count` orders that match the
/// intents selected by `has_order`.
async fn check_charges(
    scenario: &ClusterLossScenario,
    has_order: impl Fn(&LedgerIntent) -> bool,
    order_count: usize,
) {
    let mut orders_per_node = Vec::new();
    for node in NEW_NODE_IDS {
        orders_per_node.push(scenario.wait_for_orders(node, order_count).await);
    }
    // Read the provider's ledger last. `wait_for_orders` waits for payments to be captured, so a ledger read
    // earlier could lack those captures.
    let ledger = scenario.payment_simulator.ledger();
    let mut violations = charged_once::violations(&ledger);
    violations.extend(scenario.payment_simulator.violations());
    let intents_with_order: Vec<LedgerIntent> = ledger.into_iter().filter(has_order).collect();
    orders_per_node
        .iter()
        .for_each(|orders| violations.extend(order_charges::violations(&intents_with_order, orders)));
    scenario.payment_simulator.assert_no_violations(&violations);
}

/// Resolves the payments that `flashsale reconcile` reported, as `docs/operate/backup.md` tells operators to. If
/// a payment's reservation still exists, it is paid again with the same card, which causes no second charge.
/// Payments without a reservation are cancelled or refunded at the provider.
async fn resolve_manually(scenario: &ClusterLossScenario) {
    let ClusterLossScenario { cluster, payment_simulator, late_payer_hold_id, late_payer, .. } = scenario;
    let paid = pay(cluster, late_payer, late_payer_hold_id).await;
    assert_eq!(paid["status"], "paid", "{paid}");
    let provider_api = ProviderApi::new(cluster);
    for intent in payment_simulator.ledger() {
        if !LOST_CAPTURED_PAYMENTS.contains(&intent.sequence_number)
            && !LOST_AUTHORIZED_PAYMENTS.contains(&intent.sequence_number)
        {
            continue;
        }
        let secret_key = intent.secret_key();
        if intent.is_uncaptured() {
            provider_api
                .post(&secret_key, &format!("/v1/payment_intents/{}/cancel", intent.id), "")
                .await
                .assert_ok();
        } else {
            let form = format!("payment_intent={}", intent.id);
            provider_api.post(&secret_key, "/v1/refunds", &form).await.assert_ok();
        }
    }
    payment_simulator.wait_until_settled().await;
    scenario.wait_until_idle().await;
    let ledger = payment_simulator.ledger();
    let hold_intents: Vec<&LedgerIntent> =
        ledger.iter().filter(|intent| intent.reservation_id == *late_payer_hold_id).collect();
    assert!(
        matches!(hold_intents[..], [intent] if intent.charge_count == 1 && intent.net_captured_amount() > 0),
        "expected exactly one charge: {hold_intents:?}"
    );
    payment_simulator
        .assert_no_violations(&[charged_once::violations(&ledger), payment_simulator.violations()].concat());
    scenario.assert_reconcile_reports(&[]).await;
}
