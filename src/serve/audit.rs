//! The cluster audit: checks each replica's counts, and that the replicas agree.

mod payments;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use engine::ShardId;
use engine::snapshot::ProductAudit as EngineAudit;
use gateway::port::{AuditReport, PaymentCounts, ProductAudit, ReplicaHash, ShardAudit};
use node::{AuditResult, ReplicaReport};

/// Returns the highest log index for which every report has a state hash.
pub(super) fn common_index(reports: &[ReplicaReport]) -> Option<u64> {
    let mut indexes = reports
        .iter()
        .filter_map(audited)
        .map(|audited| audited.hashes.iter().map(|&(index, _)| index).collect::<BTreeSet<u64>>());
    let first = indexes.next()?;
    indexes.fold(first, |common, other| &common & &other).last().copied()
}

/// Combines the replicas' reports into one audit report.
pub(super) fn build_report(nodes: &BTreeSet<u64>, reports: &[(ShardId, Vec<ReplicaReport>)]) -> AuditReport {
    let mut violations = Vec::new();
    let (mut products, mut shards, mut payments) = (Vec::new(), Vec::new(), payments::PaymentSum::default());
    for (shard, reports) in reports {
        if reports.len() * 2 <= nodes.len() {
            let (reached, total) = (reports.len(), nodes.len());
            violations.push(format!("shard {shard}: only {reached} of {total} replicas could be reached"));
        }
        shards.push(compare_hashes(*shard, reports, &mut violations));
        payments.add(reports);
        for report in reports {
            let Some(audited) = audited(report) else { continue };
            if !audited.hash_matches {
                violations.push(format!(
                    "shard {shard} on node {}: the state does not match its hash",
                    report.node
                ));
            }
            products.extend(
                audited
                    .products
                    .iter()
                    .map(|recount| audit_product(report, audited, recount, &mut violations)),
            );
            violations.extend(payments::violations(report.node, audited));
        }
    }
    let (reached, not_reached) =
        nodes.iter().partition(|&&node| reports.iter().all(|entry| has_report(node, entry)));
    let (ok, payments) = (violations.is_empty(), payments.into_audit());
    AuditReport { ok, violations, reached, not_reached, products, shards, payments }
}

fn has_report(node: u64, (_, reports): &(ShardId, Vec<ReplicaReport>)) -> bool {
    reports.iter().any(|report| report.node == node)
}

fn audited(report: &ReplicaReport) -> Option<&AuditResult> {
    report.audited.as_ref()
}

fn compare_hashes(shard: ShardId, reports: &[ReplicaReport], violations: &mut Vec<String>) -> ShardAudit {
    let index = common_index(reports);
    let mut hashes = BTreeMap::new();
    for report in reports {
        let recent = audited(report).into_iter().flat_map(|audited| &audited.hashes);
        let at_index = recent.filter(|(at, _)| Some(*at) == index).map(|&(_, hash)| hash).next();
        if let Some(hash) = at_index {
            hashes.insert(report.node, hash);
        }
    }
    match index {
        None if reports.len() > 1 => {
            violations.push(format!(
                "shard {shard}: the replicas could not be compared because one is too far behind"
            ));
        }
        Some(index) if hashes.values().collect::<BTreeSet<_>>().len() > 1 => {
            violations.push(format!(
                "shard {shard}: the replicas' states differ at log index {index}: {hashes:x?}"
            ));
        }
        _ => {}
    }
    let hashes = hashes.into_iter().map(|(node, hash)| ReplicaHash { node, hash: format!("{hash:016x}") });
    ShardAudit { shard: shard.0, index, hashes: hashes.collect() }
}

fn audit_product(
    report: &ReplicaReport,
    audited: &AuditResult,
    recount: &EngineAudit,
    violations: &mut Vec<String>,
) -> ProductAudit {
    let stock = recount.stock;
    let location =
        format!("product {} on node {} at log index {}", recount.product, report.node, audited.index);
    if stock.available.checked_add(stock.held).and_then(|sum| sum.checked_add(stock.sold))
        != Some(stock.total)
    {
        violations.push(format!(
            "{location}: available {} + held {} + sold {} does not equal total {}",
            stock.available, stock.held, stock.sold, stock.total
        ));
    }
    if recount.counted_held != stock.held {
        violations.push(format!(
            "{location}: reservations hold {} units, but the stock counter is {}",
            recount.counted_held, stock.held
        ));
    }
    if recount.counted_sold != stock.sold {
        violations.push(format!(
            "{location}: orders have {} units, but the stock counter is {}",
            recount.counted_sold, stock.sold
        ));
    }
    if recount.frozen {
        violations.push(format!("{location}: frozen after an invariant violation"));
    }
    ProductAudit {
        product_id: recount.product.to_string(),
        node: report.node,
        index: audited.index,
        total: stock.total,
        available: stock.available,
        held: stock.held,
        sold: stock.sold,
        counted_held: recount.counted_held,
        counted_sold: recount.counted_sold,
        orders: recount.orders,
        frozen: recount.frozen,
        payments: PaymentCounts::from(&recount.payments),
    }
}
