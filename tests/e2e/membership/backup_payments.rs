//! Takes a backup while payments are in flight, loses all nodes, and restores the backup into a new cluster.
//! The new cluster must finish every payment that it knows about and never charge twice. `flashsale
//! reconcile` must report the payments that are missing from the backup.

use cluster::invariants::{charged_once, check_cluster_state, order_charges};
use cluster::{ApiRequest, LedgerIntent, ProviderApi, list_orders, wait_until};
use serde_json::json;

use crate::e2e::membership::cluster_loss::{
    COMPLETED_PAYMENTS, ClusterLossScenario, IN_FLIGHT_PAYMENTS, LOST_AUTHORIZED_PAYMENTS,
    LOST_CAPTURED_PAYMENTS, NEW_NODE_IDS, PAYMENT_AFTER_BACKUP, PAYMENT_TIMEOUT, PRODUCT, pay,
};

/// Delay before the restore. By then, every unpaid reservation and every payment deadline has expired.
const LATE_RESTORE_DELAY_MS: i64 = 3 * 3_600_000;
/// The payment simulator numbers payments in order. These numbers belong to [`IN_FLIGHT_PAYMENTS`] that the
/// old cluster completed, but whose payment intents are not in the backup.
const UNRECORDED_COMPLETED_PAYMENTS: [u64; 2] = [8, 14];
/// The in-flight payments that the provider authorized without the old cluster learning of it.
const AUTHORIZED_PAYMENTS: [u64; 2] = [9, 15];
/// The in-flight payments that the old cluster never confirmed. A late restore must not charge them.
const UNCONFIRMED_PAYMENTS: [u64; 2] = [5, 11];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/slow-tests"]
async fn immediate_restore_completes_inflight_payments() {
    let mut scenario = ClusterLossScenario::run().await;
    scenario.restore(0, "--no-paused").await;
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
async fn late_paused_restore_writes_nothing_and_refunds_no_completed_purchase() {
    let mut scenario = ClusterLossScenario::run().await;
    scenario.in_flight_buyers.abort();
    scenario.restore(LATE_RESTORE_DELAY_MS, "--paused").await;
    let (cluster, provider, node) = (&scenario.cluster, &scenario.payment_simulator, NEW_NODE_IDS[0]);
    let order_count = COMPLETED_PAYMENTS.count() + IN_FLIGHT_PAYMENTS.count() - UNCONFIRMED_PAYMENTS.len();
    wait_until("the payments with a recorded intent have orders", PAYMENT_TIMEOUT, || async {
        let orders = list_orders(&cluster.api, node, PRODUCT).await.unwrap_or_default();
        orders.len() == order_count - UNRECORDED_COMPLETED_PAYMENTS.len()
    })
    .await;
    let reserve = ApiRequest::post(format!("/v1/products/{PRODUCT}/reservations"))
        .buyer("new")
        .body(json!({ "quantity": 1 }));
    assert_eq!(
        cluster.api.call(node, &reserve.clone().idempotency_key("early")).await.body["code"],
        "sale_paused"
    );
    assert_eq!(cluster.run_cli(&NEW_NODE_IDS, "cluster status --json").await.json()["paused"], true);
    assert_eq!(cluster.api.metric_sum(node, "flashsale_restore_paused", "shard=\"0\"").await, Some(1));
    let is_waiting = |intent: &&LedgerIntent| {
        AUTHORIZED_PAYMENTS.contains(&intent.sequence_number) && intent.is_uncaptured()
    };
    assert_eq!(provider.ledger().iter().filter(is_waiting).count(), AUTHORIZED_PAYMENTS.len());

    assert_eq!(cluster.run_cli(&NEW_NODE_IDS, "cluster resume --json").await.json()["paused"], false);
    assert_eq!(cluster.api.call(node, &reserve.idempotency_key("late")).await.status, 201);
    scenario.wait_until_idle().await;
    check_charges(&scenario, |intent| intent.sequence_number < PAYMENT_AFTER_BACKUP, order_count).await;
    scenario
        .assert_reconcile_reports(&Vec::from_iter(PAYMENT_AFTER_BACKUP..=*LOST_AUTHORIZED_PAYMENTS.end()))
        .await;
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

/// Resolves the payments that `flashsale reconcile` reported, as `docs/operate/recovery.md` describes. If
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
