//! The payments part of the audit: totals over all shards, open alarms, and mismatches between orders and
//! charges.

use engine::snapshot::{Fault, First, Mismatch, OpenAlarms, Payments};
use gateway::port::PaymentAudit;
use raft::node::{Audited, Report};

/// Payment counts and alarms summed over shards.
#[derive(Default)]
pub(super) struct Total {
    counts: Payments,
    alarms: OpenAlarms,
}

impl Total {
    /// Adds a shard's payments, using the replica with the highest applied index.
    pub(super) fn add(&mut self, reports: &[Report]) {
        let furthest =
            reports.iter().filter_map(|report| report.audited.as_ref()).max_by_key(|audited| audited.index);
        if let Some(Audited { products, payments, .. }) = furthest {
            products.iter().for_each(|product| self.counts.add(&product.payments));
            self.alarms.append(payments.alarms.clone());
        }
    }

    pub(super) fn told(self) -> PaymentAudit {
        PaymentAudit::new(&self.counts, self.alarms)
    }
}

/// Describes one replica's mismatches between orders and charges: the first ones, then a count of the rest.
pub(super) fn violations(node: u64, audited: &Audited) -> impl Iterator<Item = String> {
    let First { count, first } = &audited.payments.mismatches;
    let at = format!("on node {node} at log index {}", audited.index);
    let more = count.saturating_sub(first.len() as u64);
    let more = (more > 0).then(|| format!("{more} more mismatches between orders and charges {at}"));
    first.iter().map(move |mismatch| sentence(mismatch, &at)).chain(more)
}

fn sentence(Mismatch { reservation, order, fault }: &Mismatch, at: &str) -> String {
    let order = order.map_or("without an order".to_owned(), |order| format!("with order {order}"));
    format!("reservation {reservation} {order} {at}: {}", says(*fault))
}

fn says(fault: Fault) -> &'static str {
    match fault {
        Fault::NoOrder => "funds are authorized or captured, but no order references the charge",
        Fault::OtherCapture => "the order's capture status differs from its payment's",
        Fault::TakenForNothing => "the order is cancelled, but its captured amount is not fully refunded",
        Fault::NothingTaken => "the capture failed, but the order is not cancelled",
        Fault::RefundedTooMuch => "completed and pending refunds exceed the amount paid",
        Fault::RefundedTooEarly => "an uncaptured amount was refunded",
        Fault::OtherRefunds => "the refunded and pending amounts do not match the sum of the refunds",
    }
}
