//! Tests which transfers the rebalancer plans between lanes, for given stocks and demands. A lane is one
//! shard's share of a product's stock. In one round, the rebalancer reads every lane and then plans
//! transfers.

use engine::Stock;
use engine::lane::{LaneTransferState, LaneView};
use engine::lanes::{LaneDemand, RebalancePlan, Rebalancer};

use crate::fixtures::parse_valid;

fn lane_views(available: &[u64]) -> Vec<Option<LaneView>> {
    let view = |(lane, &units): (u16, &u64)| {
        let stock = Stock { total: units, available: units, ..Stock::default() };
        let transfer_states = vec![LaneTransferState::default(); available.len()];
        Some(LaneView {
            lane,
            stock,
            net_exported_units: 0,
            sync_version: 1,
            stock_increase_count: 0,
            transfer_states,
        })
    };
    (0..).zip(available).map(view).collect()
}

/// Returns each lane's available units after one round. Each demand describes the requests that wait at one
/// lane, as `(lane, units for the first request, units for the other requests)`.
fn available_after_round(available: &[u64], demands: &[(u16, u64, u64)]) -> Vec<u64> {
    let demands = Vec::from_iter(demands.iter().map(|&(lane, first_request_units, other_request_units)| {
        LaneDemand { lane, first_request_units, other_request_units }
    }));
    let mut available_after = available.to_vec();
    for transfer in
        Rebalancer::new(parse_valid("shoe")).plan_from_reads(&lane_views(available), &demands).new_transfers
    {
        available_after[usize::from(transfer.from)] -= transfer.units;
        available_after[usize::from(transfer.to)] += transfer.units;
    }
    available_after
}

#[test]
fn low_stock_lanes_are_refilled_evenly_even_if_no_request_waits() {
    assert_eq!(available_after_round(&[101, 0, 0, 0], &[]), [26, 25, 25, 25]);
    assert_eq!(available_after_round(&[60, 15, 15], &[]), [60, 15, 15], "half a share is enough");
    assert_eq!(available_after_round(&[60, 16, 14], &[]), [44, 16, 30]);
    assert_eq!(available_after_round(&[2, 0, 0], &[]), [2, 0, 0], "the last units move only on demand");
}

#[test]
fn each_lane_gets_units_for_its_first_request_before_the_rest_are_shared() {
    assert_eq!(available_after_round(&[1; 64], &[(7, 64, 0)])[7], 64, "one round gathers from all lanes");
    assert_eq!(available_after_round(&[2, 1, 0], &[(1, 3, 0), (0, 3, 0)]), [0, 3, 0]);
    assert_eq!(
        available_after_round(&[2, 0, 0], &[(1, 3, 0), (2, 1, 0)]),
        [1, 0, 1],
        "an impossible demand takes nothing"
    );
    assert_eq!(available_after_round(&[13, 0, 0, 0], &[(1, 1, 99), (2, 1, 99), (3, 1, 2)]), [0, 5, 5, 3]);
}

/// The stock bound is an upper limit on the units available in all lanes. A request for more units than the
/// bound can be refused as sold out.
#[test]
fn unreachable_lane_prevents_stock_bound_but_not_transfers() {
    let (mut rebalancer, mut lanes) = (Rebalancer::new(parse_valid("shoe")), lane_views(&[1, 0, 0]));
    assert_eq!(rebalancer.plan_from_reads(&lanes, &[]), RebalancePlan::default(), "one round proves nothing");
    let bound = rebalancer.plan_from_reads(&lanes, &[]).stock_bound.expect("no lane gained units");
    assert!(bound.sold_out_refusal(1).is_none() && bound.sold_out_refusal(2).is_some());
    lanes[1] = None;
    let plan = rebalancer
        .plan_from_reads(&lanes, &[LaneDemand { lane: 2, first_request_units: 1, other_request_units: 0 }]);
    assert_eq!((plan.stock_bound, plan.new_transfers.len()), (None, 1));
}
