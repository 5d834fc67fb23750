//! End-of-run checks that combine the invariants and verify that something was sold.

use std::collections::BTreeMap;
use std::time::Duration;

use super::accounted::Units;
use super::conserved::Sample;
use super::{accounted, agreed, answered_once, audited, back, conserved, durable};
use crate::api::ShardState;
use crate::deal::{Deal, Fate, Outcome};
use crate::local::Cluster;
use crate::shelf::SHARDS;
use crate::wait::{until, until_some};

/// Time allowed for an audit, a status request, or replicas to catch up.
const ANSWER_WITHIN: Duration = Duration::from_secs(20);
/// Maximum number of violations printed.
const TOLD_MAX: usize = 10;

/// Violations collected from several checks.
#[derive(Debug, Default)]
pub struct Verdict {
    violations: Vec<String>,
}

impl Verdict {
    /// Adds the result of a check.
    pub fn add(&mut self, violations: Vec<String>) -> &mut Verdict {
        self.violations.extend(violations);
        self
    }

    /// Panics if there are any violations.
    #[track_caller]
    pub fn holds(&self) {
        let told: Vec<&String> = self.violations.iter().take(TOLD_MAX).collect();
        assert!(told.is_empty(), "{} violations: {told:#?}", self.violations.len());
    }
}

/// Runs all checks after a sale in which every product had `stock` units. All nodes must be running.
///
/// `samples` were taken during the sale, and `outages` are the recovery times after each fault.
pub async fn check_all(
    cluster: &Cluster,
    deals: &[Deal],
    samples: &[Sample],
    stock: u64,
    outages: &[Duration],
) {
    cluster.story.tell(summary(deals, samples, outages));
    assert!(deals.iter().any(|deal| deal.reservation().is_some()), "nothing was sold");
    assert!(!samples.is_empty(), "no stock samples were taken");
    let mut verdict = Verdict::default();
    verdict.add(conserved::violations(samples, stock)).add(back::violations(outages)).holds();
    check_books(cluster, deals).await;
    check_answers(cluster, deals).await;
}

/// Formats a one-line summary of a run.
fn summary(deals: &[Deal], samples: &[Sample], outages: &[Duration]) -> String {
    let granted = deals.iter().filter(|deal| deal.reservation().is_some()).count();
    let unsure = deals.iter().filter(|deal| deal.unsure).count();
    let (attempts, looks) = (deals.len(), samples.len());
    format!(
        "{attempts} attempts, {granted} granted, {unsure} ambiguous, {looks} stock samples, recovered after \
         {outages:?}"
    )
}

/// Checks the cluster's state against the acknowledged responses. No requests may be in flight.
pub async fn check_books(cluster: &Cluster, deals: &[Deal]) {
    caught_up(cluster).await;
    // Make all requests before comparing. Comparison time grows with the number of records, and it would
    // stall the network proxies, which run on this thread.
    let finds = durable::look(&cluster.api, deals).await;
    let mut audits = Vec::new();
    for node in cluster.api.door.members() {
        let audit = until_some("a node returns an audit", ANSWER_WITHIN, || cluster.api.audit(node)).await;
        audits.push((node, audit));
    }
    let mut verdict = Verdict::default();
    let silent = deals.iter().filter(|deal| deal.outcome == Outcome::Unknown || deal.fate == Fate::Unknown);
    verdict.add(silent.map(|deal| format!("I10: no definite outcome: {deal:?}")).collect());
    verdict.add(answered_once::shared(deals));
    verdict.add(durable::violations(deals, &finds));
    for (node, audit) in audits {
        verdict.add(audited::violations(node, &audit));
        verdict.add(agreed::violations(&audit, usize::from(SHARDS), cluster.api.door.members().len()));
        for (product, units) in books(&audit, node, deals) {
            let wrong = accounted::violations(deals, &BTreeMap::from([(product.clone(), units)]));
            if !wrong.is_empty() {
                verdict.add(accounted::strangers(&cluster.api, node, &product, deals).await);
            }
            verdict.add(wrong);
        }
    }
    verdict.holds();
}

/// Checks that resent attempts replay their original results. This can change the cluster's state, because a
/// refused attempt is executed again.
pub async fn check_answers(cluster: &Cluster, deals: &[Deal]) {
    let agains = answered_once::ask_again(&cluster.api, deals).await;
    Verdict::default().add(answered_once::violations(&agains)).holds();
}

/// Waits until every replica has applied all acknowledged writes.
pub async fn caught_up(cluster: &Cluster) {
    let mut needed: Vec<u64> = Vec::new();
    for shard in until_some("a node reports its shards", ANSWER_WITHIN, || {
        cluster.api.shards(cluster.api.door.members()[0])
    })
    .await
    {
        needed.push(shard.replicas.iter().map(|replica| replica.last_log_index).max().unwrap_or(0));
    }
    let needed = &needed;
    until("every replica has caught up", ANSWER_WITHIN, || async move {
        let shards = cluster.api.shards(cluster.api.door.members()[0]).await.unwrap_or_default();
        let caught_up = |(shard, needed): (&ShardState, &u64)| {
            shard.replicas.len() == cluster.api.door.members().len()
                && shard.replicas.iter().all(|replica| replica.applied_index >= *needed)
        };
        !shards.is_empty() && shards.iter().zip(needed).all(caught_up)
    })
    .await;
}

/// Returns the audited unit counts on `node` for each product in `records`.
fn books(audit: &serde_json::Value, node: u64, deals: &[Deal]) -> BTreeMap<String, Units> {
    let rows = audit["products"].as_array().into_iter().flatten();
    let own = rows.filter(|row| row["node"] == node);
    let units = own.filter_map(|row| {
        let units = Units { held: row["held"].as_u64()?, sold: row["sold"].as_u64()? };
        Some((row["product_id"].as_str()?.to_owned(), units))
    });
    let units: BTreeMap<String, Units> = units.collect();
    let dealt: std::collections::BTreeSet<&String> = deals.iter().map(|deal| &deal.product).collect();
    dealt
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
