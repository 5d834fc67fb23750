//! Scenario in which a cluster is lost with payments in flight. A backup is taken during the payments, more
//! payments follow, and then all nodes are killed. The simulated payment provider keeps running.

use std::collections::BTreeSet;
use std::future::ready;
use std::ops::RangeInclusive;
use std::time::Duration;

use cluster::{
    ApiRequest, CheckoutClient, Cluster, ClusterSettings, Customer, HoldState, LedgerIntent, Order,
    PaymentProviderSimulator, Product, ReservationAttempt, TestCard, list_orders, wait_until,
    wait_until_some,
};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

pub(crate) const PRODUCT: &str = "shoe";
const STOCK: u64 = 60;
const OLD_NODE_IDS: [u64; 3] = [1, 2, 3];
pub(crate) const NEW_NODE_IDS: [u64; 3] = [4, 5, 6];

/// Payments are identified by their sequence numbers at the provider:
///
/// - `COMPLETED_PAYMENTS`: finished before the backup.
/// - `IN_FLIGHT_PAYMENTS`: in progress during the backup.
/// - `PAYMENT_AFTER_BACKUP`: started after the backup, for an unpaid reservation that is in the backup.
/// - `LOST_CAPTURED_PAYMENTS`: reserved and paid after the backup.
/// - `LOST_AUTHORIZED_PAYMENTS`: authorized after the backup. The cluster is lost before the response
///   arrives.
pub(crate) const COMPLETED_PAYMENTS: RangeInclusive<u64> = 1..=4;
pub(crate) const IN_FLIGHT_PAYMENTS: RangeInclusive<u64> = 5..=16;
pub(crate) const PAYMENT_AFTER_BACKUP: u64 = 17;
pub(crate) const LOST_CAPTURED_PAYMENTS: RangeInclusive<u64> = 18..=19;
pub(crate) const LOST_AUTHORIZED_PAYMENTS: RangeInclusive<u64> = 20..=21;
/// Number of [`IN_FLIGHT_PAYMENTS`] (every second one) that the old cluster completes after the backup.
const COMPLETED_AFTER_BACKUP_COUNT: usize = 6;

/// Delays of provider calls. `SHORT_DELAY` ends before the old cluster is lost, `LONG_DELAY` ends after, and
/// `DELAY_BEYOND_TEST_END` outlasts the test.
const SHORT_DELAY: Duration = Duration::from_secs(5);
const LONG_DELAY: Duration = Duration::from_secs(12);
const DELAY_BEYOND_TEST_END: Duration = Duration::from_secs(120);

pub(crate) const PAYMENT_TIMEOUT: Duration = Duration::from_secs(60);
const REFUND_AMOUNT: i64 = 300;

/// Returns a fault script for the provider simulator. Each in-flight payment stalls at one of three points in
/// turn: after its intent is created, after it is authorized, or before it is captured.
fn fault_script() -> String {
    let steps = [("delay_after", "create"), ("delay_after", "confirm"), ("delay_before", "capture")];
    let delay_fault = |payment_number: u64, (kind, step): (&str, &str), delay: Duration| {
        let ms = delay.as_millis();
        format!(
            "[[fault]]\nkind = \"{kind}\"\nstep = \"{step}\"\norder = {payment_number}\ntimes = 1\nmilliseconds = {ms}\n"
        )
    };
    let in_flight = IN_FLIGHT_PAYMENTS.zip(steps.into_iter().cycle());
    let in_flight = in_flight.map(|(payment_number, step)| {
        delay_fault(payment_number, step, if payment_number % 2 == 0 { SHORT_DELAY } else { LONG_DELAY })
    });
    in_flight
        .chain(
            LOST_AUTHORIZED_PAYMENTS
                .map(|payment_number| delay_fault(payment_number, steps[1], DELAY_BEYOND_TEST_END)),
        )
        .collect()
}

/// The state of the test after all nodes are lost.
pub(crate) struct ClusterLossScenario {
    pub(crate) cluster: Cluster,
    pub(crate) payment_simulator: PaymentProviderSimulator,
    /// The results of the buyers who paid before the backup, followed by the result of `payer`'s reservation
    /// request.
    pub(crate) buyer_results: Vec<ReservationAttempt>,
    /// The buyers whose payments were in flight during the backup. They keep retrying.
    pub(crate) in_flight_buyers: JoinHandle<Vec<ReservationAttempt>>,
    /// The id of the reservation that `payer` made before the backup and paid after it.
    pub(crate) late_payer_hold_id: String,
    pub(crate) late_payer: Customer,
    /// An order that was partially refunded after the backup.
    refunded_order: Order,
}

impl ClusterLossScenario {
    /// Runs the scenario up to the loss of all nodes.
    pub(crate) async fn run() -> ClusterLossScenario {
        let mut cluster = Cluster::prepare(ClusterSettings {
            spare_nodes: &NEW_NODE_IDS,
            ..ClusterSettings::with_payment_provider()
        });
        let payment_simulator = PaymentProviderSimulator::start(&cluster, &fault_script()).await;
        cluster.start_all().await;
        cluster.api.put_product(&Product::new(PRODUCT, STOCK).with_provider_payment()).await;
        let checkout = CheckoutClient::new(&cluster);
        let mut buyer_results = pay_in_sequence(&checkout, COMPLETED_PAYMENTS).await;
        let late_payer = Customer::new(PRODUCT, 100, &[]);
        buyer_results.push(checkout.run(&late_payer, 100).await);
        let late_payer_hold_id = buyer_results
            .last()
            .and_then(ReservationAttempt::reservation)
            .expect("reservation is granted")
            .to_owned();
        wait_for_captures(&cluster, &payment_simulator, COMPLETED_PAYMENTS.count()).await;
        let in_flight_buyers = spawn_payments(&checkout, IN_FLIGHT_PAYMENTS);
        back_up(&cluster, &payment_simulator).await;
        let refunded_order = pay_and_refund_after_backup(
            &cluster,
            &payment_simulator,
            &checkout,
            &late_payer,
            &late_payer_hold_id,
        )
        .await;
        kill_cluster(&mut cluster, &payment_simulator, &checkout).await;
        ClusterLossScenario {
            cluster,
            payment_simulator,
            buyer_results,
            in_flight_buyers,
            late_payer_hold_id,
            late_payer,
            refunded_order,
        }
    }

    /// Restores the backup onto new nodes whose clocks are `ahead_ms` ahead.
    pub(crate) async fn restore(&mut self, ahead_ms: i64, flag: &str) {
        let cluster = &mut self.cluster;
        let config = cluster.write_other_cluster_config("restored", &NEW_NODE_IDS, true);
        for (old, new) in OLD_NODE_IDS.into_iter().zip(NEW_NODE_IDS) {
            let restore = format!("restore --from backup --config restored.toml --node {new} {flag}");
            cluster.run_cli(&NEW_NODE_IDS, &restore).await.assert_success();
            cluster.api.client.replace_member(old, new);
            cluster.install_clock(new).set_offset_ms(ahead_ms);
            cluster.start_node_with_config(new, &config);
        }
        cluster.wait_until_ready().await;
    }

    /// Waits until no payment tasks are pending. A shard without a leader reports no tasks, so this can
    /// return early.
    pub(crate) async fn wait_until_idle(&self) {
        self.cluster.api.wait_for_payment_tasks(&NEW_NODE_IDS, 0, PAYMENT_TIMEOUT).await;
    }

    /// Asserts that `flashsale reconcile` reports exactly the payments with these `payment_numbers`:
    /// uncaptured ones as `held_charge` and the others as `extra_charge`.
    pub(crate) async fn assert_reconcile_reports(&self, payment_numbers: &[u64]) {
        let ledger = self.payment_simulator.ledger();
        let intents = ledger.iter().filter(|intent| payment_numbers.contains(&intent.sequence_number));
        let kind =
            |intent: &LedgerIntent| if intent.is_uncaptured() { "held_charge" } else { "extra_charge" };
        let expected: BTreeSet<_> =
            intents.map(|intent| (kind(intent).to_owned(), intent.id.clone())).collect();
        let reconcile_output =
            self.cluster.run_cli(&NEW_NODE_IDS, "reconcile --json --config restored.toml").await;
        let report = reconcile_output.json();
        let listed = report["differences"].as_array().into_iter().flatten();
        let string_field =
            |difference: &Value, field: &str| difference[field].as_str().unwrap_or_default().to_owned();
        let reported: BTreeSet<_> = listed
            .map(|difference| (string_field(difference, "kind"), string_field(difference, "payment_id")))
            .collect();
        assert_eq!(reported, expected, "{reconcile_output:?}");
        let mut differences = report["differences"].as_array().into_iter().flatten();
        assert!(
            differences.all(|it| it["unproven"] == false),
            "the shop's ids survive the restore: {report}"
        );
        assert_eq!(reconcile_output.status, i32::from(!payment_numbers.is_empty()), "{reconcile_output:?}");
    }

    /// Waits until a restored node lists `count` captured orders, and returns them. Also waits for the refund
    /// of `refunded_order`, which is not in the backup and must be recovered from the provider's events.
    pub(crate) async fn wait_for_orders(&self, node: u64, count: usize) -> Vec<Order> {
        let api = &self.cluster.api;
        let has_refund =
            |order: &Order| order.id == self.refunded_order.id && order.refunded_amount == REFUND_AMOUNT;
        wait_until_some("the node lists all captures and the refund", PAYMENT_TIMEOUT, || async move {
            let orders = list_orders(api, node, PRODUCT).await?;
            let is_captured = orders.iter().all(|order| order.capture_status == "captured");
            (is_captured && orders.len() == count && orders.iter().any(has_refund)).then_some(orders)
        })
        .await
    }
}

/// Takes the backup while all [`IN_FLIGHT_PAYMENTS`] are in progress.
async fn back_up(cluster: &Cluster, provider: &PaymentProviderSimulator) {
    let is_authorized = |intent: &LedgerIntent| intent.is_uncaptured();
    wait_until("all payments are in flight and 8 are authorized", PAYMENT_TIMEOUT, || {
        let ledger = provider.ledger();
        ready(
            IN_FLIGHT_PAYMENTS.end() == &(ledger.len() as u64)
                && ledger.into_iter().filter(is_authorized).count() == 8,
        )
    })
    .await;
    cluster
        .api
        .wait_for_payment_tasks(&OLD_NODE_IDS, IN_FLIGHT_PAYMENTS.count() as u64, PAYMENT_TIMEOUT)
        .await;
    cluster.run_cli(&OLD_NODE_IDS, "backup --out backup").await.assert_success();
}

/// Completes the payments with these numbers, one at a time.
async fn pay_in_sequence(checkout: &CheckoutClient, numbers: RangeInclusive<u64>) -> Vec<ReservationAttempt> {
    let mut records = Vec::new();
    for number in numbers {
        records.push(checkout.run(&customer(number), number).await);
    }
    let unpaid: Vec<&ReservationAttempt> =
        records.iter().filter(|record| !matches!(record.hold_state, HoldState::Paid { .. })).collect();
    assert!(unpaid.is_empty(), "payments without faults should succeed: {unpaid:?}");
    records
}

/// Starts the payments with these numbers concurrently in a background task.
fn spawn_payments(
    checkout: &CheckoutClient,
    numbers: RangeInclusive<u64>,
) -> JoinHandle<Vec<ReservationAttempt>> {
    let (checkout, count) = (checkout.clone(), numbers.clone().count());
    tokio::spawn(async move { checkout.run_all(numbers.map(customer).collect(), count).await })
}

fn customer(number: u64) -> Customer {
    Customer::new(PRODUCT, usize::try_from(number).expect("number fits in usize"), &[TestCard::GOOD])
        .paying_when_reserving()
}

/// Waits until `count` payments are captured, according to both the provider and the old cluster.
async fn wait_for_captures(cluster: &Cluster, provider: &PaymentProviderSimulator, count: usize) {
    wait_until("the payments are captured", PAYMENT_TIMEOUT, || async {
        let captured_count =
            provider.ledger().iter().filter(|intent| intent.net_captured_amount() > 0).count();
        let listed = list_orders(&cluster.api, OLD_NODE_IDS[0], PRODUCT).await.unwrap_or_default();
        captured_count == count
            && listed.iter().filter(|order| order.capture_status == "captured").count() == count
    })
    .await;
}

/// Runs the activity after the backup: an existing hold is paid, new buyers pay, half of the in-flight
/// payments complete, and one order is partially refunded. Returns that order.
async fn pay_and_refund_after_backup(
    cluster: &Cluster,
    provider: &PaymentProviderSimulator,
    checkout: &CheckoutClient,
    payer: &Customer,
    hold_id: &str,
) -> Order {
    let paid = pay(cluster, payer, hold_id).await;
    assert_eq!(paid["status"], "paid", "{paid}");
    pay_in_sequence(checkout, LOST_CAPTURED_PAYMENTS).await;
    wait_for_captures(
        cluster,
        provider,
        COMPLETED_PAYMENTS.count() + 1 + LOST_CAPTURED_PAYMENTS.count() + COMPLETED_AFTER_BACKUP_COUNT,
    )
    .await;
    let first_intent = provider
        .ledger()
        .into_iter()
        .find(|intent| intent.sequence_number == *COMPLETED_PAYMENTS.start())
        .expect("first intent exists");
    let orders = list_orders(&cluster.api, OLD_NODE_IDS[0], PRODUCT).await.expect("list orders");
    let order = orders
        .into_iter()
        .find(|order| order.payment_id == first_intent.id)
        .expect("first payment has an order");
    let refund = cluster
        .api
        .call(1, &cluster::refund_request(&order.id, "refund", json!({ "amount": REFUND_AMOUNT })))
        .await;
    assert_eq!(refund.status, 202, "{refund:?}");
    let is_refunded = || {
        provider
            .ledger()
            .iter()
            .any(|intent| intent.id == first_intent.id && intent.refunded_amount == REFUND_AMOUNT)
    };
    wait_until("the refund succeeds", PAYMENT_TIMEOUT, || ready(is_refunded())).await;
    order
}

/// Pays a hold and returns the reservation once the payment has finished.
pub(crate) async fn pay(cluster: &Cluster, payer: &Customer, hold_id: &str) -> Value {
    let first_node = cluster.api.client.members()[0];
    let started = cluster
        .api
        .call(first_node, &cluster::pay_request(hold_id, &payer.buyer, "pays", TestCard::GOOD.payment_method))
        .await;
    assert_eq!(started.status, 202, "{started:?}");
    let poll_request = ApiRequest::get(format!("/v1/reservations/{hold_id}")).buyer(&payer.buyer);
    wait_until_some("the payment finishes", PAYMENT_TIMEOUT, || async {
        let reservation = cluster.api.send_with_retry(first_node, &poll_request).await.response?.body;
        (reservation["status"] != "paying").then_some(reservation)
    })
    .await
}

/// Kills all nodes just after the provider has authorized the [`LOST_AUTHORIZED_PAYMENTS`].
async fn kill_cluster(cluster: &mut Cluster, provider: &PaymentProviderSimulator, checkout: &CheckoutClient) {
    let interrupted = spawn_payments(checkout, LOST_AUTHORIZED_PAYMENTS);
    wait_until("the last payments are authorized", PAYMENT_TIMEOUT, || {
        let is_authorized = |intent: &LedgerIntent| {
            LOST_AUTHORIZED_PAYMENTS.contains(&intent.sequence_number) && intent.is_uncaptured()
        };
        ready(
            provider.ledger().iter().filter(|intent| is_authorized(intent)).count()
                == LOST_AUTHORIZED_PAYMENTS.count(),
        )
    })
    .await;
    let pending_task_count =
        (IN_FLIGHT_PAYMENTS.count() - COMPLETED_AFTER_BACKUP_COUNT + LOST_AUTHORIZED_PAYMENTS.count()) as u64;
    cluster.api.wait_for_payment_tasks(&OLD_NODE_IDS, pending_task_count, PAYMENT_TIMEOUT).await;
    cluster.kill(&OLD_NODE_IDS);
    interrupted.abort();
    let interrupted = interrupted.await;
    assert!(interrupted.is_err_and(|error| error.is_cancelled()), "the last payments must not have finished");
}
