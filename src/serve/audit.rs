//! The cluster audit. It checks each replica's stock counters and payments, and that the replicas agree.
//!
//! A product's stock can be split into lanes, one per shard. The audit's report merges a product's lanes into
//! one row.

mod collect;
mod lanes;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use api_model::{AuditReport, PaymentAudit, PaymentCounts, ProductAudit, ReplicaHash, ShardAudit};
pub(super) use collect::run;
use engine::snapshot::{
    CappedList, MismatchKind, OpenAlarms, PaymentMismatch, PaymentStats, ProductAudit as EngineProductAudit,
};
use engine::{ShardId, Stock};
use node::{AuditResult, ReplicaReport};

/// The audit reports from those Raft voters of a shard that could be reached.
struct ShardReports {
    shard: ShardId,
    voters: BTreeSet<u64>,
    reports: Vec<ReplicaReport>,
}

impl ShardReports {
    /// Returns the audit with the highest applied index, and its node.
    fn latest_audit(&self) -> Option<(u64, &AuditResult)> {
        let audits = self.reports.iter().filter_map(|report| Some((report.node, audit_result(report)?)));
        audits.max_by_key(|(_, audit)| audit.index)
    }

    fn is_voter_unreached(&self, node: u64) -> bool {
        self.voters.contains(&node) && self.reports.iter().all(|report| report.node != node)
    }
}

/// Returns the highest log index for which every report has a state hash.
fn highest_common_hash_index(reports: &[ReplicaReport]) -> Option<u64> {
    let mut indexes = reports
        .iter()
        .filter_map(audit_result)
        .map(|audit| audit.recent_state_hashes.iter().map(|&(index, _)| index).collect::<BTreeSet<u64>>());
    let first = indexes.next()?;
    indexes.fold(first, |common, other| &common & &other).last().copied()
}

/// Combines the replicas' reports into one audit report.
fn build_report(shard_reports: &[ShardReports]) -> AuditReport {
    let mut violations = Vec::new();
    let mut products = Vec::new();
    let mut shards = Vec::new();
    for ShardReports { shard, voters, reports } in shard_reports {
        if reports.len() * 2 <= voters.len() {
            let reached = reports.len();
            let total = voters.len();
            violations.push(format!("shard {shard}: only {reached} of {total} replicas could be reached"));
        }
        shards.push(compare_hashes(*shard, reports, &mut violations));
        for report in reports {
            let (node, Some(audit)) = (report.node, audit_result(report)) else { continue };
            if !audit.hash_matches {
                violations.push(format!("shard {shard} on node {node}: the state does not match its hash"));
            }
            for product_audit in &audit.products {
                let row = audit_product(node, audit.index, product_audit, &mut violations);
                products.extend(product_audit.lane.is_none().then_some(row));
            }
            violations.extend(payment_violations(node, audit));
        }
    }

    products.extend(lanes::group_by_product(shard_reports).values().filter_map(|lanes| lanes::merge(lanes)));
    let nodes: BTreeSet<u64> = shard_reports.iter().flat_map(|shard| &shard.voters).copied().collect();
    let (not_reached, reached) =
        nodes.into_iter().partition(|&node| shard_reports.iter().any(|shard| shard.is_voter_unreached(node)));
    let ok = violations.is_empty();
    let payments = sum_payments(shard_reports);
    AuditReport {
        ok,
        violations,
        repaired_files: Vec::new(),
        files_not_checked: Vec::new(),
        reached,
        not_reached,
        products,
        shards,
        payments,
    }
}

/// Sums the payment totals and alarms over the shards. Uses each shard's replica with the highest applied
/// index.
fn sum_payments(shard_reports: &[ShardReports]) -> PaymentAudit {
    let mut totals = PaymentStats::default();
    let mut alarms = OpenAlarms::default();
    for (_, latest) in shard_reports.iter().filter_map(ShardReports::latest_audit) {
        for product in latest.products.iter() {
            totals.add(&product.payments);
        }
        alarms.append(latest.payments.alarms.clone());
    }
    PaymentAudit::new(&totals, alarms)
}

fn audit_result(report: &ReplicaReport) -> Option<&AuditResult> {
    report.audit.as_ref()
}

fn compare_hashes(shard: ShardId, reports: &[ReplicaReport], violations: &mut Vec<String>) -> ShardAudit {
    let index = highest_common_hash_index(reports);
    let hash_at_index = |report: &ReplicaReport| {
        let &(_, hash) = audit_result(report)?
            .recent_state_hashes
            .iter()
            .find(|(hash_index, _)| Some(*hash_index) == index)?;
        Some((report.node, hash))
    };
    let hashes: BTreeMap<_, _> = reports.iter().filter_map(hash_at_index).collect();

    let mut add_violation = |message: &str| violations.push(format!("shard {shard}: {message}"));
    match index {
        None if reports.len() > 1 => {
            add_violation("the replicas could not be compared because one is too far behind")
        }
        Some(index) if hashes.values().collect::<BTreeSet<_>>().len() > 1 => {
            add_violation(&format!("the replicas' states differ at log index {index}: {hashes:x?}"));
        }
        _ => {}
    }

    let hashes = hashes.into_iter().map(|(node, hash)| ReplicaHash { node, hash: format!("{hash:016x}") });
    ShardAudit { shard: shard.0, index, hashes: hashes.collect() }
}

fn audit_product(
    node: u64,
    log_index: u64,
    product_audit: &EngineProductAudit,
    violations: &mut Vec<String>,
) -> ProductAudit {
    let EngineProductAudit { ref product, stock, counted_held, counted_sold, order_count, frozen, .. } =
        *product_audit;
    let Stock { total, available, held, sold, .. } = stock;
    let mut add_violation = |message: &str| {
        let lane =
            product_audit.lane.0.as_ref().map(|view| format!(", lane {},", view.lane)).unwrap_or_default();
        violations
            .push(format!("product {product}{lane} on node {node} at log index {log_index}: {message}"));
    };

    if available.checked_add(held).and_then(|sum| sum.checked_add(sold)) != Some(total) {
        add_violation(&format!(
            "available {available} + held {held} + sold {sold} does not equal total {total}"
        ));
    }
    if counted_held != held {
        add_violation(&format!("reservations hold {counted_held} units, but the stock counter is {held}"));
    }
    if counted_sold != sold {
        add_violation(&format!("orders have {counted_sold} units, but the stock counter is {sold}"));
    }
    if *product_audit.is_over_quota {
        add_violation("the held and sold units of one of its quotas exceed the capacity");
    }
    if frozen {
        add_violation("frozen after an invariant violation");
    }

    ProductAudit {
        product_id: product.to_string(),
        node,
        index: log_index,
        total,
        available,
        held,
        sold,
        counted_held,
        counted_sold,
        orders: order_count,
        frozen,
        payments: PaymentCounts::from(&product_audit.payments),
    }
}

/// Describes the mismatches between orders and charges that one replica found. The replica's list is capped,
/// so a final line counts the mismatches that it omitted.
fn payment_violations(node: u64, audit: &AuditResult) -> impl Iterator<Item = String> {
    let CappedList { count, items: listed } = &audit.payments.mismatches;
    let location = format!("on node {node} at log index {}", audit.index);
    let omitted_count = count.saturating_sub(listed.len() as u64);
    let omitted_line = (omitted_count > 0)
        .then(|| format!("{omitted_count} more mismatches between orders and charges {location}"));
    listed.iter().map(move |mismatch| describe_mismatch(mismatch, &location)).chain(omitted_line)
}

fn describe_mismatch(
    PaymentMismatch { reservation, order, kind }: &PaymentMismatch,
    location: &str,
) -> String {
    let order = order.map_or("without an order".to_owned(), |order| format!("with order {order}"));
    format!("reservation {reservation} {order} {location}: {}", describe_mismatch_kind(*kind))
}

fn describe_mismatch_kind(kind: MismatchKind) -> &'static str {
    match kind {
        MismatchKind::MissingOrder => "funds are authorized or captured, but no order references the charge",
        MismatchKind::CaptureStatus => "the order's capture status differs from its payment's",
        MismatchKind::CancelledButCaptured => {
            "the order is cancelled, but its captured amount is not fully refunded"
        }
        MismatchKind::ActiveButCaptureFailed => "the capture failed, but the order is not cancelled",
        MismatchKind::OverRefunded => "completed and pending refunds exceed the amount paid",
        MismatchKind::RefundedBeforeCapture => "an uncaptured amount was refunded",
        MismatchKind::RefundSum => "the refunded and pending amounts do not match the sum of the refunds",
        MismatchKind::ReturnedUnits => "the returned units exceed the units that were bought and paid for",
    }
}
