//! Checks a cluster's invariants at the end of a test. All nodes must be running, with no requests in flight.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use serde_json::Value;

use super::unit_counts::UnitCounts;
use super::{
    audit_mismatches, charged_once, durability, idempotency, order_charges, payment_completion,
    replica_hashes, unit_counts,
};
use crate::api::ShardState;
use crate::client::ApiRequest;
use crate::failure_report::assert_no_violations;
use crate::local_cluster::Cluster;
use crate::order::{Order, list_orders};
use crate::payment_provider::PaymentProviderSimulator;
use crate::reservation_attempt::{
    HoldState, ReservationAttempt, ReservationOutcome, count_granted, count_unknown_outcomes,
};
use crate::wait::{wait_until, wait_until_some};

/// Time allowed for an audit, a status request, or replicas to catch up.
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);
/// Time allowed for a node's order list to reflect the captures at the payment provider. It is long, because
/// a capture whose response was lost is retried with a backoff of up to one minute.
const ORDER_LIST_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs [`check_cluster_state`] and [`check_idempotent_replays`].
pub async fn check_all_invariants(cluster: &Cluster, reservation_attempts: &[ReservationAttempt]) {
    check_cluster_state(cluster, reservation_attempts).await;
    check_idempotent_replays(cluster, reservation_attempts).await;
}

/// Checks the cluster's state against the responses that the test's clients received (`reservation_attempts`).
pub async fn check_cluster_state(cluster: &Cluster, reservation_attempts: &[ReservationAttempt]) {
    let (granted_count, unknown_outcome_count) =
        (count_granted(reservation_attempts), count_unknown_outcomes(reservation_attempts));
    cluster.timeline.record(format!(
        "{} attempts, {granted_count} granted, {unknown_outcome_count} ambiguous",
        reservation_attempts.len()
    ));
    wait_until_caught_up(cluster).await;
    // Make all requests before comparing. Comparing many records is slow, and would stall the test's network
    // proxies, which run on this thread.
    let reservation_lookups = durability::read_granted_reservations(&cluster.api, reservation_attempts).await;
    let members = cluster.api.client.members();
    let expected_replica_count = replica_count(cluster).await;
    let mut audits = Vec::new();
    for &node in &members {
        let audit =
            wait_until_some("a node returns an audit", WAIT_TIMEOUT, || cluster.api.fetch_audit(node)).await;
        audits.push((node, audit));
    }
    let mut violations = unknown_outcome_violations(reservation_attempts);
    violations.extend(idempotency::shared_reservation_violations(reservation_attempts));
    violations.extend(durability::violations(reservation_attempts, &reservation_lookups));
    let mut attempts_by_product: BTreeMap<&str, Vec<ReservationAttempt>> = BTreeMap::new();
    for record in reservation_attempts {
        attempts_by_product.entry(&record.product).or_default().push(record.clone());
    }
    for (node, audit) in audits {
        violations.extend(audit_mismatches::violations(node, &audit));
        violations.extend(replica_hashes::violations(
            &audit,
            usize::from(cluster.shard_count()),
            expected_replica_count,
        ));
        let audited = audited_units(&audit, node);
        for (&product, attempts) in &attempts_by_product {
            let units = *audited
                .get(product)
                .unwrap_or_else(|| panic!("the audit of node {node} does not include {product}"));
            if let Some(mismatch) = unit_counts::find_violation(attempts, product, units) {
                violations.extend(
                    unit_counts::unacknowledged_reservations(&cluster.api, node, product, attempts).await,
                );
                violations.push(mismatch);
            }
        }
    }
    assert_no_violations(&violations);
}

/// Checks that resent reservation requests replay their original results. This can change the cluster's
/// state, because a refused request is executed again.
pub async fn check_idempotent_replays(cluster: &Cluster, reservation_attempts: &[ReservationAttempt]) {
    assert_no_violations(&idempotency::violations(
        &idempotency::resend(&cluster.api, reservation_attempts).await,
    ));
}

/// Reports the reservation requests, cancellations and payments whose outcome the client never learned.
pub fn unknown_outcome_violations(reservation_attempts: &[ReservationAttempt]) -> Vec<String> {
    let is_unknown = |record: &&ReservationAttempt| {
        record.outcome == ReservationOutcome::Unknown || record.hold_state == HoldState::Unknown
    };
    reservation_attempts
        .iter()
        .filter(is_unknown)
        .map(|record| format!("recovery (I10): no definite outcome: {record:?}"))
        .collect()
}

/// Waits until every replica has applied all acknowledged writes.
pub async fn wait_until_caught_up(cluster: &Cluster) {
    let members = cluster.api.client.members();
    let expected_replica_count = replica_count(cluster).await;
    let read_shards = || cluster.api.shards(members[0]);
    let last_index = |shard: &ShardState| shard.replicas.iter().map(|replica| replica.last_log_index).max();
    let shards = wait_until_some("a node reports its shards", WAIT_TIMEOUT, read_shards).await;
    let target_indexes: Vec<u64> = shards.iter().map(|shard| last_index(shard).unwrap_or(0)).collect();
    wait_until("every replica has caught up", WAIT_TIMEOUT, || async {
        let shards = read_shards().await.unwrap_or_default();
        let is_caught_up = |(shard, target): (&ShardState, &u64)| {
            shard.replicas.len() == expected_replica_count
                && shard.replicas.iter().all(|replica| replica.applied_index >= *target)
        };
        !shards.is_empty() && shards.iter().zip(&target_indexes).all(is_caught_up)
    })
    .await;
}

/// Returns the number of replicas per shard. An older release does not report this number and puts a replica
/// on every node, so the default is the node count.
async fn replica_count(cluster: &Cluster) -> usize {
    let (members, request) =
        (cluster.api.client.members(), ApiRequest::get("/v1/cluster").with_admin_token());
    let read_status = || cluster.api.try_fetch_json(members[0], &request);
    let status = wait_until_some("a node reports the status", WAIT_TIMEOUT, read_status).await;
    status["replicas"].as_u64().and_then(|count| count.try_into().ok()).unwrap_or(members.len())
}

/// Returns each product's held and sold units in the audit. Uses the row of `node`, or another node's row if
/// `node` has no replica of the product's shard.
fn audited_units(audit: &Value, node: u64) -> HashMap<&str, UnitCounts> {
    let mut rows: Vec<&Value> = audit["products"].as_array().into_iter().flatten().collect();
    // A later row replaces an earlier one.
    rows.sort_by_key(|row| row["node"] == node);
    rows.into_iter()
        .filter_map(|row| {
            let units = UnitCounts { held: row["held"].as_u64()?, sold: row["sold"].as_u64()? };
            Some((row["product_id"].as_str()?, units))
        })
        .collect()
}

/// Waits for the payments of one product to settle, then checks them.
pub async fn check_payments(
    cluster: &Cluster,
    provider: &PaymentProviderSimulator,
    product: &str,
    reservation_attempts: &[ReservationAttempt],
) {
    // Check for requests with an unknown outcome first, because they would make the later checks report
    // misleading violations.
    provider.assert_no_violations(&unknown_outcome_violations(reservation_attempts));
    provider.wait_until_settled().await;
    check_settled_payments(cluster, provider, &[product], reservation_attempts).await;
}

/// Checks the payments of `products`. All payments must have settled.
pub async fn check_settled_payments(
    cluster: &Cluster,
    provider: &PaymentProviderSimulator,
    products: &[&str],
    reservation_attempts: &[ReservationAttempt],
) {
    let reservation_lookups = durability::read_granted_reservations(&cluster.api, reservation_attempts).await;
    let mut violations = payment_completion::violations(reservation_attempts, &reservation_lookups);
    let mut orders_by_node = Vec::new();
    for node in cluster.api.client.members() {
        let mut orders = Vec::new();
        for product in products {
            let order_count = reservation_attempts
                .iter()
                .filter(|record| record.product == *product && record.order().is_some())
                .count();
            orders.extend(wait_for_orders(cluster, node, product, order_count).await);
        }
        orders_by_node.push(orders);
    }
    // Read the provider's payment intents last. Captures can complete while the orders are listed, and the
    // intents must be at least as recent as the lists.
    let ledger = provider.ledger();
    violations.extend(charged_once::violations(&ledger));
    orders_by_node.iter().for_each(|orders| violations.extend(order_charges::violations(&ledger, orders)));
    violations.extend(provider.violations());
    provider.assert_no_violations(&violations);
    check_cluster_state(cluster, reservation_attempts).await;
}

/// Waits until `node` lists at least `order_count` orders and none has a pending capture.
async fn wait_for_orders(cluster: &Cluster, node: u64, product: &str, order_count: usize) -> Vec<Order> {
    wait_until_some("a node lists all orders with no pending capture", ORDER_LIST_TIMEOUT, || async move {
        let orders = list_orders(&cluster.api, node, product).await?;
        let is_complete =
            orders.len() >= order_count && orders.iter().all(|order| order.capture_status != "pending");
        is_complete.then_some(orders)
    })
    .await
}
