//! Combines the audits of a product's lanes into one audit of the whole product. A lane is one shard's share
//! of the product's stock.

use std::collections::BTreeMap;

use api_model::{PaymentCounts, ProductAudit};
use engine::ProductId;
use engine::lane::LaneView;
use engine::snapshot::{PaymentStats, ProductAudit as EngineProductAudit};

use super::ShardReports;

/// The audit of one lane, from the replica of its shard that has applied the most log entries.
pub(super) struct AuditedLane<'a> {
    node_id: u64,
    log_index: u64,
    audit: &'a EngineProductAudit,
    pub(super) view: &'a LaneView,
}

pub(super) fn group_by_product(shards: &[ShardReports]) -> BTreeMap<&ProductId, Vec<AuditedLane<'_>>> {
    let mut products = BTreeMap::<_, Vec<_>>::new();
    for (node_id, latest_audit) in shards.iter().filter_map(ShardReports::latest_audit) {
        for audit in &latest_audit.products {
            if let Some(view) = audit.lane.0.as_deref() {
                let lane = AuditedLane { node_id, log_index: latest_audit.index, audit, view };
                products.entry(&audit.product).or_default().push(lane);
            }
        }
    }
    products
}

/// Returns the product's number of lanes, including lanes that were not audited.
pub(super) fn lane_count(lanes: &[AuditedLane<'_>]) -> u16 {
    lanes.first().map_or(1, |lane| u16::try_from(lane.view.transfer_states.len()).unwrap_or(u16::MAX))
}

/// Returns whether units were ever sent to a lane that was not audited. All units start in lane 0, so any
/// other lane is empty until units are sent to it. For example, a lane that is still being created is empty.
fn has_units_in_unaudited_lane(lanes: &[AuditedLane<'_>]) -> bool {
    let is_unaudited = |index: usize| lanes.iter().all(|lane| usize::from(lane.view.lane) != index);
    let mut links = lanes.iter().flat_map(|lane| lane.view.transfer_states.iter().enumerate());
    links.any(|(index, link)| link.last_sent_number > 0 && is_unaudited(index))
}

/// Returns the audit of the whole product. It has the node and log index of lane 0's audit.
///
/// Returns `None` if lane 0, or any other lane that may have units, was not audited. The missing lane's held
/// and sold units would otherwise count as available.
pub(super) fn merge(lanes: &[AuditedLane<'_>]) -> Option<ProductAudit> {
    if has_units_in_unaudited_lane(lanes) {
        return None;
    }
    let first_lane = lanes.iter().find(|lane| lane.view.lane == 0)?;

    let sum_over_lanes = |field: fn(&EngineProductAudit) -> u64| {
        lanes.iter().map(|lane| field(lane.audit)).fold(0, u64::saturating_add)
    };
    let total = first_lane.view.stock.total.saturating_add_signed(first_lane.view.net_exported_units);
    // Cap the sums at the total. Lanes are audited at different instants, so a unit counts twice if it was
    // freed in one lane and then taken in another.
    let cap_at_total = |held: u64, sold: u64| (held.min(total - sold.min(total)), sold.min(total));
    let (held, sold) =
        cap_at_total(sum_over_lanes(|audit| audit.stock.held), sum_over_lanes(|audit| audit.stock.sold));
    let (counted_held, counted_sold) =
        cap_at_total(sum_over_lanes(|audit| audit.counted_held), sum_over_lanes(|audit| audit.counted_sold));

    let mut payments = PaymentStats::default();
    for lane in lanes.iter() {
        payments.add(&lane.audit.payments);
    }

    Some(ProductAudit {
        product_id: first_lane.audit.product.to_string(),
        node: first_lane.node_id,
        index: first_lane.log_index,
        total,
        available: total - sold - held,
        held,
        sold,
        counted_held,
        counted_sold,
        orders: sum_over_lanes(|audit| audit.order_count),
        frozen: lanes.iter().any(|lane| lane.audit.frozen),
        payments: PaymentCounts::from(&payments),
    })
}
