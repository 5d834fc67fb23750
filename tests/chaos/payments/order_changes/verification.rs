//! Compares the final orders with the payment provider's ledger and with the responses that the cluster sent.
//! Also counts how often each kind of test action, such as a refund or a leader kill, took effect.

use std::collections::{BTreeMap, HashMap};
use std::sync::Mutex;
use std::time::Duration;

use cluster::invariants::order_charges;
use cluster::{ApiRequest, LedgerIntent, NODE_IDS, Order, ReservationAttempt, let_time_pass, list_orders};
use serde_json::Value;

use super::actions::{OrderWorkload, PaidOrder};

/// Delay before each check of whether the orders have settled. Each check lists every order, so it is costly.
const CHECK_INTERVAL: Duration = Duration::from_millis(300);

/// The actions that must take effect at least once in every run.
const REQUIRED_ACTIONS: [&str; 17] = [
    "edits by the buyer",
    "edits by the shop",
    "abandoned challenges",
    "returns",
    "orders restocked by a refund",
    "refunds from api",
    "refunds from provider",
    "reduced refunds",
    "dashboard refunds without any webhook",
    "disputes needs_response",
    "disputes won",
    "disputes lost",
    "lost webhooks",
    "repeated webhooks",
    "late webhooks",
    "leader kills",
    "kills of the polling leader",
];

/// Number of times that each kind of action took effect.
#[derive(Debug, Default)]
pub(super) struct ActionCoverage(Mutex<BTreeMap<String, u64>>);

impl ActionCoverage {
    pub(super) fn add(&self, action: &str, count: u64) {
        *self.0.lock().expect("lock is not poisoned").entry(action.to_owned()).or_default() += count;
    }

    pub(super) fn counts(&self) -> BTreeMap<String, u64> {
        self.0.lock().expect("lock is not poisoned").clone()
    }

    pub(super) fn assert_complete(&self) {
        let counts = self.counts();
        let missing =
            REQUIRED_ACTIONS.iter().filter(|action| counts.get(**action).is_none_or(|count| *count == 0));
        assert_eq!(Vec::from_iter(missing), Vec::<&&str>::new(), "these actions never took effect");
    }
}

async fn fetch_orders(workload: &OrderWorkload<'_>) -> Option<Vec<Order>> {
    let mut orders = Vec::new();
    for product in workload.products {
        orders.extend(list_orders(&workload.api, NODE_IDS[0], product).await?);
    }
    Some(orders)
}

async fn fetch_refunds(workload: &OrderWorkload<'_>, order: &str) -> Vec<Value> {
    let request = ApiRequest::get(format!("/v1/orders/{order}/refunds")).with_admin_token();
    workload.api.call(NODE_IDS[0], &request).await.body["data"].as_array().expect("JSON array").clone()
}

/// Lists what has not settled yet: refunds that will still change, unfinished payment tasks, and orders that
/// differ from the provider's ledger.
pub(super) async fn list_unsettled(workload: &OrderWorkload<'_>) -> Vec<String> {
    let_time_pass(CHECK_INTERVAL).await;
    let payment_task_count = workload.api.payment_task_count(&NODE_IDS).await;
    let ledger = workload.provider.ledger();
    let changing = ledger.iter().filter(|intent| !intent.refund_transition_times.is_empty());
    let mut unsettled: Vec<String> =
        changing.map(|intent| format!("a refund will change: {intent:?}")).collect();
    unsettled.extend(
        (payment_task_count != Some(0)).then(|| format!("{payment_task_count:?} payment tasks remain")),
    );
    let Some(orders) = fetch_orders(workload).await else {
        return vec!["the orders are not listed".to_owned()];
    };
    unsettled.extend(order_charges::violations(&ledger, &orders));
    if unsettled.is_empty() {
        // Compare the refunds too. The totals can match even if the cluster has no record of a failed refund,
        // or still shows that refund as pending.
        let intents: HashMap<&str, &LedgerIntent> =
            ledger.iter().map(|intent| (intent.id.as_str(), intent)).collect();
        for order in &orders {
            let (intent, refunds) =
                (intents[order.payment_id.as_str()], fetch_refunds(workload, &order.id).await);
            if !has_same_refunds(intent, &refunds) {
                unsettled.push(format!("refunds differ: {intent:?}, {refunds:?}"));
            }
        }
    }
    unsettled
}

/// Returns whether the cluster's `refunds` have exactly one record for each refund of `intent`, and none is
/// pending.
fn has_same_refunds(intent: &LedgerIntent, refunds: &[Value]) -> bool {
    let succeeded = refunds.iter().filter(|refund| refund["status"] == "succeeded");
    // A refund that the provider refused has a record in the cluster, but does not exist at the provider.
    let maybe_refused =
        refunds.iter().filter(|refund| refund["status"] == "failed" && refund["source"] == "api");
    refunds.iter().all(|refund| refund["status"] != "pending")
        && succeeded.filter_map(|refund| refund["amount"].as_i64()).sum::<i64>() == intent.refunded_amount
        && (refunds.len() - maybe_refused.count()..=refunds.len()).contains(&intent.refund_count)
}

/// Checks each order's total and units. Returns the record of each purchase, with `units` reduced by the
/// units that were returned.
pub(super) async fn check_paid_orders(
    workload: &OrderWorkload<'_>,
    paid_orders: &[PaidOrder],
) -> Vec<ReservationAttempt> {
    let orders = fetch_orders(workload).await.expect("node lists its orders");
    let orders: HashMap<&str, &Order> = orders.iter().map(|order| (order.id.as_str(), order)).collect();
    let (mut purchase_records, mut violations) = (Vec::new(), Vec::new());
    for paid_order in paid_orders {
        let (order, refunds) =
            (orders[paid_order.order_id.as_str()], fetch_refunds(workload, &paid_order.order_id).await);
        let has_expected_total =
            [order.amount, order.captured_amount].map(i64::unsigned_abs) == [paid_order.total_cents; 2];
        let has_expected_units = order.quantity == paid_order.quantity
            && allowed_returned_units(paid_order, order, &refunds).contains(&order.returned_quantity);
        if !has_expected_total || !has_expected_units {
            violations.push(format!("conservation (I2): {paid_order:?} ended as {order:?} with {refunds:?}"));
        }
        count_outcomes(&workload.coverage, paid_order, order, &refunds);
        purchase_records.push(ReservationAttempt {
            units: order.quantity - order.returned_quantity,
            ..paid_order.checkout_record.clone()
        });
    }
    workload.provider.assert_no_violations(&violations);
    purchase_records
}

/// Returns the acceptable values of `order.returned_quantity`, the number of units that are back on sale.
fn allowed_returned_units(paid_order: &PaidOrder, order: &Order, refunds: &[Value]) -> Vec<u64> {
    let wants_restock =
        |refund: &&Value| paid_order.restocking_refunds.iter().any(|(id, _)| refund["id"] == *id);
    let has_succeeded = refunds.iter().filter(wants_restock).any(|refund| refund["status"] == "succeeded");
    if has_succeeded && order.status == "refunded" {
        vec![paid_order.quantity]
    } else if paid_order.restocking_refunds.is_empty() {
        vec![paid_order.returned_units]
    } else {
        // A refund failed, so two values are acceptable. If the order counted as fully refunded before the
        // failure, all its units went back on sale and stay there. Otherwise only the returned units did.
        vec![paid_order.returned_units, paid_order.quantity]
    }
}

fn count_outcomes(coverage: &ActionCoverage, paid_order: &PaidOrder, order: &Order, refunds: &[Value]) {
    coverage
        .add("orders restocked by a refund", u64::from(order.returned_quantity > paid_order.returned_units));
    if let Some((_, status)) = &order.dispute {
        coverage.add(&format!("disputes {status}"), 1);
    }
    for refund in refunds {
        let source = refund["source"].as_str().expect("a refund has a source");
        let prefix = if refund["status"] == "failed" { "failed " } else { "" };
        coverage.add(&format!("{prefix}refunds from {source}"), 1);
        let is_reduced = |(id, amount): &(String, Value)| refund["id"] == *id && refund["amount"] != *amount;
        coverage.add("reduced refunds", u64::from(paid_order.restocking_refunds.iter().any(is_reduced)));
    }
}

/// Checks that every node has an alarm for each open dispute, and no alarm about an unfinished payment.
pub(super) async fn check_alarms(workload: &OrderWorkload<'_>) {
    let is_open =
        |intent: &&LedgerIntent| intent.disputes.iter().any(|(_, status)| status == "needs_response");
    let open_dispute_count = workload.provider.ledger().iter().filter(is_open).count() as u64;
    for node in NODE_IDS {
        assert_eq!(
            workload.api.metric_sum(node, "flashsale_disputes_open", "").await,
            Some(open_dispute_count),
            "node {node}"
        );
        for kind in ["unsettled", "compensating", "capture_failed"] {
            assert_eq!(
                workload.api.metric_sum(node, "flashsale_payment_alarms", kind).await,
                Some(0),
                "{kind}"
            );
        }
    }
}
