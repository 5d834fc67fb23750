//! Exhaustive model checking of stock split across lanes.
//!
//! Explores every interleaving of a small configuration, including lost responses and rebalancer crashes. In
//! every state, units are conserved and not oversold, and a final state is reachable. A buyer is refused as
//! sold out only if too few units were available at some instant during the request.

mod explore;
#[allow(dead_code, reason = "this test uses only some of the fixtures")]
#[path = "../engine/fixtures.rs"]
mod fixtures;
mod world;

use explore::explore;
use world::{BuyerPlan, Scenario};

fn reserves(home: u16, quantity: u32) -> BuyerPlan {
    BuyerPlan { home_lane: home, quantity, cancels: false }
}

fn reserves_and_cancels(home: u16, quantity: u32) -> BuyerPlan {
    BuyerPlan { home_lane: home, quantity, cancels: true }
}

/// A unit is released on one lane just before one is reserved on another. Two scans of all lanes can then
/// both see no units, although one was available at all times.
#[test]
fn units_moving_during_scan_are_not_sold_out() {
    let buyers = vec![reserves_and_cancels(1, 1), reserves(0, 1), reserves(1, 1)];
    let stats =
        explore(&Scenario { stock: 2, lanes: 2, buyers, lost_responses: 1, crashes: 0, max_transfers: 3 });
    stats.assert_outcomes(3, 1);
}

#[test]
fn last_unit_is_sold_once() {
    let buyers = vec![reserves(0, 1), reserves(1, 1), reserves(0, 1)];
    let stats =
        explore(&Scenario { stock: 2, lanes: 2, buyers, lost_responses: 1, crashes: 1, max_transfers: 3 });
    stats.assert_outcomes(2, 1);
}

#[test]
fn competing_lanes_do_not_lose_units() {
    let buyers = vec![reserves(0, 2), reserves(1, 2)];
    let stats =
        explore(&Scenario { stock: 2, lanes: 2, buyers, lost_responses: 1, crashes: 1, max_transfers: 3 });
    stats.assert_outcomes(1, 1);
}

#[test]
fn units_are_gathered_from_several_lanes() {
    let buyers = vec![reserves(0, 3), reserves_and_cancels(1, 1), reserves(2, 1)];
    let stats =
        explore(&Scenario { stock: 3, lanes: 3, buyers, lost_responses: 1, crashes: 0, max_transfers: 3 });
    stats.assert_outcomes(2, 2);
}

/// Without contention, a rebalancer finishes in a bounded number of steps.
#[test]
fn uncontended_rebalance_takes_few_steps() {
    for lanes in [2, 3, 8, 64] {
        for (stock, granted) in [(u64::from(lanes), 1), (u64::from(lanes) - 1, 0)] {
            let buyers = vec![reserves(0, u32::from(lanes))];
            let stats =
                explore(&Scenario { stock, lanes, buyers, lost_responses: 0, crashes: 0, max_transfers: 64 });
            assert_eq!((stats.final_states, stats.max_granted), (1, granted), "{stats:?}");
            // Each transfer reads all lanes and makes three proposals. The remainder covers the first and
            // last scans.
            let max_states = (usize::from(lanes) + 3) * usize::from(lanes) + 3 * usize::from(lanes) + 8;
            assert!(stats.states <= max_states, "{} states for {lanes} lanes", stats.states);
        }
    }
}
