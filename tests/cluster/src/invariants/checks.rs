//! End-of-run checks that combine the invariants and verify that something was sold.

use std::collections::BTreeMap;
use std::time::Duration;

use super::conservation::StockSample;
use super::unit_counts::Units;
use super::{clean_audit, conservation, durability, idempotency, recovery, replica_hashes, unit_counts};
use crate::api::ShardState;
use crate::local::Cluster;
use crate::product::SHARDS;
use crate::record::{AttemptOutcome, AttemptRecord, HoldState};
use crate::wait::{until, until_some};

/// Time allowed for an audit, a status request, or replicas to catch up.
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of violations printed.
const PRINTED_MAX: usize = 10;

/// Violations collected from several checks.
#[derive(Debug, Default)]
pub struct Violations {
    messages: Vec<String>,
}

impl Violations {
    /// Adds the result of a check.
    pub fn add(&mut self, violations: Vec<String>) -> &mut Violations {
        self.messages.extend(violations);
        self
    }

    /// Panics if there are any violations.
    #[track_caller]
    pub fn assert_none(&self) {
        let printed: Vec<&String> = self.messages.iter().take(PRINTED_MAX).collect();
        assert!(printed.is_empty(), "{} violations: {printed:#?}", self.messages.len());
    }
}

/// Runs all checks after a sale in which every product had `stock` units. All nodes must be running.
///
/// `samples` were taken during the sale, and `outages` are the recovery times after each fault.
pub async fn check_all(
    cluster: &Cluster,
    records: &[AttemptRecord],
    samples: &[StockSample],
    stock: u64,
    outages: &[Duration],
) {
    cluster.timeline.record(summary(records, samples, outages));
    assert!(records.iter().any(|record| record.reservation().is_some()), "nothing was sold");
    assert!(!samples.is_empty(), "no stock samples were taken");
    let mut violations = Violations::default();
    violations.add(conservation::violations(samples, stock)).add(recovery::violations(outages)).assert_none();
    check_state(cluster, records).await;
    check_replays(cluster, records).await;
}

/// Formats a one-line summary of a run.
fn summary(records: &[AttemptRecord], samples: &[StockSample], outages: &[Duration]) -> String {
    let granted = records.iter().filter(|record| record.reservation().is_some()).count();
    let ambiguous = records.iter().filter(|record| record.is_ambiguous).count();
    let (attempts, sample_count) = (records.len(), samples.len());
    format!(
        "{attempts} attempts, {granted} granted, {ambiguous} ambiguous, {sample_count} stock samples, recovered after \
         {outages:?}"
    )
}

/// Checks the cluster's state against the acknowledged responses. No requests may be in flight.
pub async fn check_state(cluster: &Cluster, records: &[AttemptRecord]) {
    wait_until_caught_up(cluster).await;
    // Make all requests before comparing. Comparison time grows with the number of records, and it would
    // stall the network proxies, which run on this thread.
    let lookups = durability::read_all(&cluster.api, records).await;
    let mut audits = Vec::new();
    for node in cluster.api.client.members() {
        let audit = until_some("a node returns an audit", WAIT_TIMEOUT, || cluster.api.audit(node)).await;
        audits.push((node, audit));
    }
    let mut violations = Violations::default();
    let unresolved = records.iter().filter(|record| {
        record.outcome == AttemptOutcome::Unknown || record.hold_state == HoldState::Unknown
    });
    violations.add(unresolved.map(|record| format!("I10: no definite outcome: {record:?}")).collect());
    violations.add(idempotency::shared_reservations(records));
    violations.add(durability::violations(records, &lookups));
    for (node, audit) in audits {
        violations.add(clean_audit::violations(node, &audit));
        violations.add(replica_hashes::violations(
            &audit,
            usize::from(SHARDS),
            cluster.api.client.members().len(),
        ));
        for (product, units) in audited_units(&audit, node, records) {
            let mismatches = unit_counts::violations(records, &BTreeMap::from([(product.clone(), units)]));
            if !mismatches.is_empty() {
                violations.add(
                    unit_counts::unacknowledged_reservations(&cluster.api, node, &product, records).await,
                );
            }
            violations.add(mismatches);
        }
    }
    violations.assert_none();
}

/// Checks that resent attempts replay their original results. This can change the cluster's state, because a
/// refused attempt is executed again.
pub async fn check_replays(cluster: &Cluster, records: &[AttemptRecord]) {
    let resent = idempotency::resend(&cluster.api, records).await;
    Violations::default().add(idempotency::violations(&resent)).assert_none();
}

/// Waits until every replica has applied all acknowledged writes.
pub async fn wait_until_caught_up(cluster: &Cluster) {
    let mut target_indexes: Vec<u64> = Vec::new();
    for shard in until_some("a node reports its shards", WAIT_TIMEOUT, || {
        cluster.api.shards(cluster.api.client.members()[0])
    })
    .await
    {
        target_indexes.push(shard.replicas.iter().map(|replica| replica.last_log_index).max().unwrap_or(0));
    }
    let target_indexes = &target_indexes;
    until("every replica has caught up", WAIT_TIMEOUT, || async move {
        let shards = cluster.api.shards(cluster.api.client.members()[0]).await.unwrap_or_default();
        let is_caught_up = |(shard, target): (&ShardState, &u64)| {
            shard.replicas.len() == cluster.api.client.members().len()
                && shard.replicas.iter().all(|replica| replica.applied_index >= *target)
        };
        !shards.is_empty() && shards.iter().zip(target_indexes).all(is_caught_up)
    })
    .await;
}

/// Returns the audited unit counts on `node` for each product in `records`.
fn audited_units(audit: &serde_json::Value, node: u64, records: &[AttemptRecord]) -> BTreeMap<String, Units> {
    let rows = audit["products"].as_array().into_iter().flatten();
    let node_rows = rows.filter(|row| row["node"] == node);
    let units = node_rows.filter_map(|row| {
        let units = Units { held: row["held"].as_u64()?, sold: row["sold"].as_u64()? };
        Some((row["product_id"].as_str()?.to_owned(), units))
    });
    let units: BTreeMap<String, Units> = units.collect();
    let products: std::collections::BTreeSet<&String> =
        records.iter().map(|record| &record.product).collect();
    products
        .into_iter()
        .map(|product| {
            let units = units.get(product).copied();
            (
                product.clone(),
                units.unwrap_or_else(|| panic!("the audit of node {node} does not include {product}")),
            )
        })
        .collect()
}
