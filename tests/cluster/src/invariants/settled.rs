//! End-of-run payment checks. Waits for payments to settle, then cross-checks the provider's ledger, each
//! node's orders and the reservations.

use std::time::Duration;

use super::{Verdict, charged_once, check_books, decided, durable, paid_for};
use crate::bank::Bank;
use crate::deal::{Deal, Fate};
use crate::local::Cluster;
use crate::order::{Order, orders};
use crate::wait::until_some;

/// Time allowed for a node's order list to catch up with the provider. Captures with lost responses are
/// retried with a backoff that doubles up to one minute.
const LISTED_WITHIN: Duration = Duration::from_secs(60);

/// Waits for the payments of one product to settle, then checks them. All nodes must be running.
pub async fn check_payments(cluster: &Cluster, bank: &Bank, product: &str, deals: &[Deal]) {
    // Report unknown outcomes first, because they would cause secondary violations.
    let unknown = deals.iter().filter(|deal| deal.fate == Fate::Unknown);
    judge(bank, unknown.map(|deal| format!("I10: no definite outcome: {deal:?}")).collect());
    bank.settles().await;
    check_settled(cluster, bank, &[product], deals).await;
}

/// Checks the payments of `products`. All payments must have settled.
pub async fn check_settled(cluster: &Cluster, bank: &Bank, products: &[&str], deals: &[Deal]) {
    let finds = durable::look(&cluster.api, deals).await;
    let mut wrong = decided::violations(deals, &finds);
    let mut all = Vec::new();
    for node in cluster.api.door.members() {
        let mut orders = Vec::new();
        for product in products {
            let sold = deals.iter().filter(|deal| deal.product == *product && deal.order().is_some()).count();
            orders.extend(listed(cluster, node, product, sold).await);
        }
        all.push(orders);
    }
    // Read the ledger last: listing waits for captures, and the ledger must be at least as recent as the
    // lists.
    let ledger = bank.ledger();
    wrong.extend(charged_once::violations(&ledger));
    all.iter().for_each(|orders| wrong.extend(paid_for::violations(&ledger, orders)));
    wrong.extend(bank.violations());
    judge(bank, wrong);
    check_books(cluster, deals).await;
}

/// Waits until `node` lists at least `sold` orders and none has a pending capture.
pub async fn listed(cluster: &Cluster, node: u64, product: &str, sold: usize) -> Vec<Order> {
    until_some("a node lists all orders with no pending capture", LISTED_WITHIN, || async move {
        let orders = orders(&cluster.api, node, product).await?;
        let is_over = orders.len() >= sold && orders.iter().all(|order| order.capture != "pending");
        is_over.then_some(orders)
    })
    .await
}

/// Panics if there are violations, after printing the related provider ledger entries.
pub fn judge(bank: &Bank, wrong: Vec<String>) {
    if !wrong.is_empty() {
        eprintln!("--- provider ledger entries for the violations:\n{}", bank.about(&wrong));
    }
    Verdict::default().add(wrong).holds();
}
