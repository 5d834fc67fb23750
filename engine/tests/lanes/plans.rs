//! Tests which transfers the rebalancer plans between lanes, for given stocks and demands. A lane is one
//! shard's share of a product's stock. In one round, the rebalancer reads every lane and then plans
//! transfers.

use engine::Stock;
use engine::lane::{LaneView, Neighbour};
use engine::lanes::{Demand, Plan, Rebalancer};

use crate::fixtures::text;

fn views(available: &[u64]) -> Vec<Option<LaneView>> {
    let view = |(lane, &units): (u16, &u64)| {
        let stock = Stock { total: units, available: units, ..Stock::default() };
        let neighbours = vec![Neighbour::default(); available.len()];
        Some(LaneView { lane, stock, exported: 0, terms_version: 1, gain_count: 0, neighbours })
    };
    (0..).zip(available).map(view).collect()
}

/// Returns each lane's available units after one round. A demand is `(lane, quantity, extra)`: the lane's
/// first waiting request needs `quantity` units, and the requests behind it can use `extra` more.
fn after_round(available: &[u64], demands: &[(u16, u64, u64)]) -> Vec<u64> {
    let demands =
        Vec::from_iter(demands.iter().map(|&(lane, quantity, extra)| Demand { lane, quantity, extra }));
    let mut after = available.to_vec();
    for transfer in Rebalancer::new(text("shoe")).on_round(&views(available), &demands).new {
        after[usize::from(transfer.from)] -= transfer.units;
        after[usize::from(transfer.to)] += transfer.units;
    }
    after
}

#[test]
fn low_lanes_get_an_even_share_ahead_of_demand() {
    assert_eq!(after_round(&[101, 0, 0, 0], &[]), [26, 25, 25, 25]);
    assert_eq!(after_round(&[60, 15, 15], &[]), [60, 15, 15], "half a share is enough");
    assert_eq!(after_round(&[60, 16, 14], &[]), [44, 16, 30]);
    assert_eq!(after_round(&[2, 0, 0], &[]), [2, 0, 0], "the last units move only on demand");
}

#[test]
fn demands_are_served_in_order_and_share_the_rest() {
    assert_eq!(after_round(&[1; 64], &[(7, 64, 0)])[7], 64, "one round gathers from all lanes");
    assert_eq!(after_round(&[2, 1, 0], &[(1, 3, 0), (0, 3, 0)]), [0, 3, 0]);
    assert_eq!(
        after_round(&[2, 0, 0], &[(1, 3, 0), (2, 1, 0)]),
        [1, 0, 1],
        "an impossible demand takes nothing"
    );
    assert_eq!(after_round(&[13, 0, 0, 0], &[(1, 1, 99), (2, 1, 99), (3, 1, 2)]), [0, 5, 5, 3]);
}

/// The bound is an upper bound on the total available stock, which justifies a sold-out refusal.
#[test]
fn unreachable_lane_prevents_a_bound_but_not_transfers() {
    let (mut rebalancer, mut lanes) = (Rebalancer::new(text("shoe")), views(&[1, 0, 0]));
    assert_eq!(rebalancer.on_round(&lanes, &[]), Plan::default(), "one round proves nothing");
    let bound = rebalancer.on_round(&lanes, &[]).bound.expect("no lane gained units");
    assert!(bound.refusal(1).is_none() && bound.refusal(2).is_some());
    lanes[1] = None;
    let plan = rebalancer.on_round(&lanes, &[Demand { lane: 2, quantity: 1, extra: 0 }]);
    assert_eq!((plan.bound, plan.new.len()), (None, 1));
}
