//! Exhaustive model checking of a product whose stock is split into lanes, one per shard. Each buyer reserves
//! from one fixed lane, the home lane. A coordinator task moves units between the lanes.
//!
//! Each test explores every interleaving of a small scenario, including lost responses and a coordinator
//! failover. In every state, units must be conserved and not oversold, and a final state must be reachable. A
//! buyer may be refused as sold out only if too few units were available at some instant during the request.

mod explore;
mod system_state;
mod transfer_plans;

use explore::explore;
use system_state::{BuyerPlan, Scenario};

fn reserving_buyer(home_lane: u16, quantity: u32) -> BuyerPlan {
    BuyerPlan { home_lane, quantity, cancels: false }
}

fn cancelling_buyer(home_lane: u16, quantity: u32) -> BuyerPlan {
    BuyerPlan { home_lane, quantity, cancels: true }
}

/// A unit is released on one lane just before another unit is reserved on a different lane. A task that reads
/// the lanes one after another can then find no units, although a unit was available at all times. The
/// product must not be reported as sold out.
#[test]
fn product_is_not_reported_sold_out_when_stock_changes_between_lane_reads() {
    let buyers = vec![cancelling_buyer(1, 1), reserving_buyer(0, 1), reserving_buyer(1, 1)];
    explore(&Scenario { stock: 2, lane_count: 2, buyers, lost_responses_max: 0, failovers_max: 0 })
        .assert_max_granted_and_refused(3, 1);
}

#[test]
fn last_unit_is_sold_once() {
    let buyers = vec![reserving_buyer(0, 1), reserving_buyer(1, 1), reserving_buyer(0, 1)];
    explore(&Scenario { stock: 2, lane_count: 2, buyers, lost_responses_max: 1, failovers_max: 1 })
        .assert_max_granted_and_refused(2, 1);
}

#[test]
fn competing_lanes_do_not_lose_units() {
    let buyers = vec![reserving_buyer(0, 2), reserving_buyer(1, 2)];
    explore(&Scenario { stock: 2, lane_count: 2, buyers, lost_responses_max: 1, failovers_max: 1 })
        .assert_max_granted_and_refused(1, 1);
}

#[test]
fn units_are_gathered_from_several_lanes() {
    let buyers = vec![reserving_buyer(0, 3), cancelling_buyer(1, 1)];
    explore(&Scenario { stock: 3, lane_count: 3, buyers, lost_responses_max: 0, failovers_max: 0 })
        .assert_max_granted_and_refused(2, 1);
}
