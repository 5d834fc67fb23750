//! The payments part of the audit: totals over all shards, open alarms, and mismatches between orders and
//! charges.

use engine::snapshot::{CappedList, Mismatch, MismatchKind, OpenAlarms, PaymentStats};
use gateway::port::PaymentAudit;
use node::{AuditResult, ReplicaReport};

/// Payment counts and alarms summed over shards.
#[derive(Default)]
pub(super) struct PaymentSum {
    counts: PaymentStats,
    alarms: OpenAlarms,
}

impl PaymentSum {
    /// Adds a shard's payments, using the replica with the highest applied index.
    pub(super) fn add(&mut self, reports: &[ReplicaReport]) {
        let latest =
            reports.iter().filter_map(|report| report.audited.as_ref()).max_by_key(|audited| audited.index);
        if let Some(AuditResult { products, payments, .. }) = latest {
            products.iter().for_each(|product| self.counts.add(&product.payments));
            self.alarms.append(payments.alarms.clone());
        }
    }

    pub(super) fn into_audit(self) -> PaymentAudit {
        PaymentAudit::new(&self.counts, self.alarms)
    }
}

/// Describes one replica's mismatches between orders and charges: the first ones, then a count of the rest.
pub(super) fn violations(node: u64, audited: &AuditResult) -> impl Iterator<Item = String> {
    let CappedList { count, items: first } = &audited.payments.mismatches;
    let location = format!("on node {node} at log index {}", audited.index);
    let more = count.saturating_sub(first.len() as u64);
    let more = (more > 0).then(|| format!("{more} more mismatches between orders and charges {location}"));
    first.iter().map(move |mismatch| describe_mismatch(mismatch, &location)).chain(more)
}

fn describe_mismatch(Mismatch { reservation, order, kind: fault }: &Mismatch, location: &str) -> String {
    let order = order.map_or("without an order".to_owned(), |order| format!("with order {order}"));
    format!("reservation {reservation} {order} {location}: {}", describe_fault(*fault))
}

fn describe_fault(fault: MismatchKind) -> &'static str {
    match fault {
        MismatchKind::MissingOrder => "funds are authorized or captured, but no order references the charge",
        MismatchKind::CaptureStatus => "the order's capture status differs from its payment's",
        MismatchKind::CancelledButCaptured => {
            "the order is cancelled, but its captured amount is not fully refunded"
        }
        MismatchKind::ActiveButCaptureFailed => "the capture failed, but the order is not cancelled",
        MismatchKind::OverRefunded => "completed and pending refunds exceed the amount paid",
        MismatchKind::RefundedBeforeCapture => "an uncaptured amount was refunded",
        MismatchKind::RefundSum => "the refunded and pending amounts do not match the sum of the refunds",
    }
}
