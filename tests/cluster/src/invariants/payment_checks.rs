//! End-of-run payment checks. Waits for payments to settle, then cross-checks the provider's ledger, each
//! node's orders and the reservations.

use std::time::Duration;

use super::{Violations, charged_once, check_state, durability, order_charges, payment_completion};
use crate::local::Cluster;
use crate::order::{Order, list_orders};
use crate::provider::ProviderSimulator;
use crate::record::{AttemptRecord, HoldState};
use crate::wait::until_some;

/// Time allowed for a node's order list to catch up with the provider. Captures with lost responses are
/// retried with a backoff that doubles up to one minute.
const LIST_TIMEOUT: Duration = Duration::from_secs(60);

/// Waits for the payments of one product to settle, then checks them. All nodes must be running.
pub async fn check_payments(
    cluster: &Cluster,
    provider: &ProviderSimulator,
    product: &str,
    records: &[AttemptRecord],
) {
    // Report unknown outcomes first, because they would cause secondary violations.
    let unknown = records.iter().filter(|record| record.hold_state == HoldState::Unknown);
    assert_no_violations(
        provider,
        unknown.map(|record| format!("I10: no definite outcome: {record:?}")).collect(),
    );
    provider.wait_until_settled().await;
    check_settled(cluster, provider, &[product], records).await;
}

/// Checks the payments of `products`. All payments must have settled.
pub async fn check_settled(
    cluster: &Cluster,
    provider: &ProviderSimulator,
    products: &[&str],
    records: &[AttemptRecord],
) {
    let lookups = durability::read_all(&cluster.api, records).await;
    let mut violations = payment_completion::violations(records, &lookups);
    let mut orders_by_node = Vec::new();
    for node in cluster.api.client.members() {
        let mut orders = Vec::new();
        for product in products {
            let sold = records
                .iter()
                .filter(|record| record.product == *product && record.order().is_some())
                .count();
            orders.extend(wait_for_orders(cluster, node, product, sold).await);
        }
        orders_by_node.push(orders);
    }
    // Read the ledger last: listing waits for captures, and the ledger must be at least as recent as the
    // lists.
    let ledger = provider.ledger();
    violations.extend(charged_once::violations(&ledger));
    orders_by_node.iter().for_each(|orders| violations.extend(order_charges::violations(&ledger, orders)));
    violations.extend(provider.violations());
    assert_no_violations(provider, violations);
    check_state(cluster, records).await;
}

/// Waits until `node` lists at least `sold` orders and none has a pending capture.
pub async fn wait_for_orders(cluster: &Cluster, node: u64, product: &str, sold: usize) -> Vec<Order> {
    until_some("a node lists all orders with no pending capture", LIST_TIMEOUT, || async move {
        let orders = list_orders(&cluster.api, node, product).await?;
        let is_complete = orders.len() >= sold && orders.iter().all(|order| order.capture != "pending");
        is_complete.then_some(orders)
    })
    .await
}

/// Panics if there are violations, after printing the related provider ledger entries.
pub fn assert_no_violations(provider: &ProviderSimulator, violations: Vec<String>) {
    if !violations.is_empty() {
        eprintln!(
            "--- provider ledger entries for the violations:\n{}",
            provider.describe_violations(&violations)
        );
    }
    Violations::default().add(violations).assert_none();
}
