//! Tests how the audit, a recount of stock and payments on every replica, merges the replicas' results into
//! one report.

use api_model::AlarmKind;
use engine::lane::{LaneTransferState, LaneView};
use engine::snapshot::OpenAlarm;
use engine::{OmittedIfDefault, OrderId, PaymentAudit, ReservationId};

use super::*;

const NODE_IDS: [u64; 3] = [1, 2, 3];

fn replica_report(node: u64, hash: u64) -> ReplicaReport {
    let product = EngineProductAudit {
        product: "shoe".parse().expect("a product"),
        lane: Default::default(),
        stock: Stock::default(),
        counted_held: 0,
        counted_sold: 0,
        order_count: 0,
        frozen: false,
        is_over_quota: Default::default(),
        payments: PaymentStats::default(),
    };
    let audit = AuditResult {
        index: 7,
        recent_state_hashes: vec![(7, hash)],
        hash_matches: true,
        products: vec![product],
        payments: PaymentAudit::default(),
    };
    ReplicaReport {
        node,
        pid: 1,
        leader: Some(1),
        term: 1,
        last_log_index: 7,
        applied_index: 7,
        snapshot_index: 0,
        audit: Some(audit),
    }
}

/// Builds the audit report for `shards`. Each shard is given as the `(node, state hash)` pairs of its
/// reachable replicas.
fn report_from_state_hashes(shards: &[&[(u64, u64)]]) -> AuditReport {
    let reports =
        |hashes: &&[(u64, u64)]| hashes.iter().map(|&(node, hash)| replica_report(node, hash)).collect();
    report_from_replica_reports(shards.iter().map(reports).collect())
}

fn report_from_replica_reports(shards: Vec<Vec<ReplicaReport>>) -> AuditReport {
    let to_shard_reports =
        |(shard, reports)| ShardReports { shard: ShardId(shard), voters: NODE_IDS.into(), reports };
    build_report(&(0..).zip(shards).map(to_shard_reports).collect::<Vec<_>>())
}

#[test]
fn audit_passes_with_quorum_and_lists_unreached_nodes() {
    let all_reached = report_from_state_hashes(&[&[(1, 5), (2, 5), (3, 5)]]);
    assert_eq!((all_reached.ok, all_reached.reached, all_reached.not_reached), (true, vec![1, 2, 3], vec![]));
    let two_reached = report_from_state_hashes(&[&[(1, 5), (3, 5)], &[(1, 6), (2, 6), (3, 6)]]);
    assert_eq!((two_reached.ok, two_reached.reached, two_reached.not_reached), (true, vec![1, 3], vec![2]));
}

#[test]
fn each_shard_needs_only_its_own_voters() {
    let shard_reports = |shard, voters: [u64; 3], reached: &[u64]| ShardReports {
        shard: ShardId(shard),
        voters: voters.into(),
        reports: reached.iter().map(|&node| replica_report(node, 5)).collect(),
    };
    let report =
        build_report(&[shard_reports(0, [1, 2, 3], &[1, 2, 3]), shard_reports(1, [4, 5, 6], &[4, 6])]);
    assert_eq!((report.ok, report.reached, report.not_reached), (true, vec![1, 2, 3, 4, 6], vec![5]));
}

#[test]
fn audit_fails_without_a_quorum_of_replicas() {
    let one_reached = report_from_state_hashes(&[&[(1, 5)]]);
    assert_eq!((one_reached.ok, one_reached.reached, one_reached.not_reached), (false, vec![1], vec![2, 3]));
    assert_eq!(one_reached.violations, ["shard 0: only 1 of 3 replicas could be reached"]);
}

#[test]
fn hash_mismatch_is_violation() {
    let diverged = report_from_state_hashes(&[&[(1, 5), (2, 6)]]);
    assert!(!diverged.ok && diverged.violations[0].contains("states differ"), "{:?}", diverged.violations);
}

/// Returns the replica reports of one shard that holds one of a product's two stock lanes. The lane has sold
/// all of its `units`. `net_exported_units` is the number of units that it sent to the other lane, minus
/// those it received.
fn lane_reports(lane: u16, units: u64, net_exported_units: i64) -> Vec<ReplicaReport> {
    let stock = Stock { total: units, sold: units, ..Stock::default() };
    let transfers_with_lane_1 = LaneTransferState {
        last_sent_number: u64::from(net_exported_units > 0),
        ..LaneTransferState::default()
    };
    let transfer_states = vec![LaneTransferState::default(), transfers_with_lane_1];
    let view = LaneView {
        lane,
        stock,
        net_exported_units,
        sync_version: 1,
        stock_increase_count: 0,
        transfer_states,
    };
    let mut report = replica_report(1, 5);
    let product = &mut report.audit.as_mut().expect("the report has audit data").products[0];
    (product.lane, product.stock, product.counted_sold) =
        (OmittedIfDefault(Some(Box::new(view))), stock, units);
    vec![report]
}

#[test]
fn report_omits_product_if_an_unreached_shard_may_have_its_stock() {
    let rows = |shards: Vec<Vec<ReplicaReport>>| {
        Vec::from_iter(
            report_from_replica_reports(shards)
                .products
                .iter()
                .map(|row| [row.total, row.available, row.sold]),
        )
    };
    assert_eq!(rows(vec![lane_reports(0, 3, 2), lane_reports(1, 2, -2)]), [[5, 0, 5]]);
    assert!(rows(vec![lane_reports(0, 3, 2), Vec::new()]).is_empty());
    assert_eq!(rows(vec![lane_reports(0, 5, 0), Vec::new()]), [[5, 0, 5]]);
}

fn alarm(number: u64) -> OpenAlarm {
    OpenAlarm {
        reservation: ReservationId::new(ShardId(0), 0, number),
        attempt: 2,
        product: "shoe".parse().expect("a product"),
        intent: Some("pi_1".parse().expect("an intent")),
    }
}

/// Returns the report of a replica at log index `index`. For each of `numbers`, the report has an alarm about
/// an unsettled payment of the reservation with that number.
fn report_with_unsettled_alarms(node: u64, index: u64, numbers: impl Iterator<Item = u64>) -> ReplicaReport {
    let mut report = replica_report(node, 5);
    let audit = report.audit.as_mut().expect("the report has audit data");
    audit.index = index;
    numbers.for_each(|number| audit.payments.alarms.unsettled.add(alarm(number)));
    let alarms = audit.payments.alarms.counts();
    audit.products[0].payments.alarms = alarms;
    report
}

#[test]
fn alarms_come_from_latest_replica_and_are_not_violations() {
    let reports = vec![
        report_with_unsettled_alarms(1, 7, 0..9),
        report_with_unsettled_alarms(2, 8, 0..1),
        report_with_unsettled_alarms(3, 7, 0..9),
    ];
    let report = report_from_replica_reports(vec![reports]);
    assert!(report.ok, "{:?}", report.violations);
    assert_eq!(report.payments.counts.alarms.unsettled, 1);
    let alarms: Vec<_> = report.payments.open_alarms.iter().collect();
    let [api_model::OpenAlarm { alarm, reservation_id, product_id, attempt, payment_id }] = alarms[..] else {
        panic!("{alarms:?}")
    };
    assert_eq!((alarm, *attempt), (&AlarmKind::Unsettled.into(), 2));
    assert_eq!(reservation_id, &ReservationId::new(ShardId(0), 0, 0).to_string());
    assert_eq!((product_id.as_str(), payment_id.as_deref()), ("shoe", Some("pi_1")));
}

#[test]
fn alarms_are_summed_and_first_hundred_listed() {
    let shard = |numbers: std::ops::Range<u64>| {
        (1..=3).map(|node| report_with_unsettled_alarms(node, 7, numbers.clone())).collect()
    };
    let payments = report_from_replica_reports(vec![shard(100..220), shard(0..60)]).payments;
    assert_eq!(payments.counts.alarms.unsettled, 180);
    assert_eq!(payments.open_alarms.len(), 100);
    let id = |number| ReservationId::new(ShardId(0), 0, number).to_string();
    assert_eq!(payments.open_alarms[0].reservation_id, id(0));
    assert_eq!(payments.open_alarms[99].reservation_id, id(139));
}

#[test]
fn payment_mismatches_are_violations() {
    let mut reports: Vec<ReplicaReport> = (1..=3).map(|node| replica_report(node, 5)).collect();
    let audit = reports[1].audit.as_mut().expect("the report has audit data");
    let (reservation, order) = (ReservationId::new(ShardId(0), 0, 1), OrderId::new(ShardId(0), 0, 2));
    let mismatch = PaymentMismatch { reservation, order: Some(order), kind: MismatchKind::OverRefunded };
    (0..102).for_each(|_| audit.payments.mismatches.add(mismatch.clone()));
    let report = report_from_replica_reports(vec![reports]);
    assert!(!report.ok);
    assert_eq!(report.violations.len(), 101);
    let first = format!(
        "reservation {reservation} with order {order} on node 2 at log index 7: completed and pending \
         refunds exceed the amount paid"
    );
    assert_eq!(report.violations[0], first);
    assert_eq!(
        report.violations[100],
        "2 more mismatches between orders and charges on node 2 at log index 7"
    );
}
