//! Totals across all lanes, and the sold-out check. A lane is one shard's share of a product's stock.

use bincode::{Decode, Encode};

use crate::types::Refusal;
use crate::types::lane::LaneView;

/// An upper bound on the units that were available in all lanes together at one instant. It is computed from
/// two rounds of reads of all lanes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StockBound {
    available_max: u64,
    /// The available units in the second round of reads. Buyers are shown this count, because it is more
    /// recent than `available_max`, which comes from the first round.
    available: u64,
    /// Whether some units are in unpaid reservations, and so may become available again.
    may_become_available: bool,
}

impl StockBound {
    /// Returns a `SoldOut` refusal if the bound proves that fewer than `quantity` units were available. Use
    /// it only for requests that arrived before the second round of reads started.
    pub fn sold_out_refusal(self, quantity: u64) -> Option<Refusal> {
        let StockBound { available_max, available, may_become_available } = self;
        (available_max < quantity).then_some(Refusal::SoldOut { available, may_become_available })
    }
}

/// Returns an upper bound on the units that were available when the reads in `second_round` started, or
/// `None` if a lane gained units between `first_round` and `second_round`. Each of the two has one view of
/// every lane. All reads in `first_round` must have ended before any read in `second_round` started.
///
/// If a lane's `stock_increase_count` is the same in both rounds, its available stock can only have decreased
/// since `first_round`. Units may be in transit between lanes when the second round starts. The sending
/// lane's view in `first_round` counts those units, either as available or as in transit. So the sum over
/// `first_round` is an upper bound, and a refusal based on it is linearizable.
///
/// Comparing the sums of the two rounds would not be enough. Both rounds can miss a unit that is released in
/// one lane just before a unit is reserved in another lane.
pub(super) fn compute_stock_bound(first_round: &[LaneView], second_round: &[LaneView]) -> Option<StockBound> {
    let has_no_stock_increase =
        |(first, second): (&LaneView, &LaneView)| first.stock_increase_count == second.stock_increase_count;
    #[cfg(feature = "injected-bugs")]
    let has_no_stock_increase = |views| {
        has_no_stock_increase(views)
            || crate::injected_bugs::is_active(crate::injected_bugs::Bug::LaneGainsIgnored)
    };
    if first_round.len() != second_round.len()
        || !first_round.iter().zip(second_round).all(has_no_stock_increase)
    {
        return None;
    }
    let available_max = available_units(first_round);
    Some(StockBound {
        available_max,
        available: available_units(second_round).min(available_max),
        may_become_available: second_round.iter().any(|lane| lane.stock.held > 0),
    })
}

/// Returns the units available across all lanes, including units in transit.
pub fn available_units(lanes: &[LaneView]) -> u64 {
    let in_lanes = lanes.iter().map(|lane| lane.stock.available);
    in_lanes.fold(0, u64::saturating_add).saturating_add(units_in_transit(lanes))
}

/// Returns the total units across all lanes. For views taken at one instant, this always equals the initial
/// stock plus the merchant's later stock adjustments.
pub fn total_units(lanes: &[LaneView]) -> u64 {
    let in_lanes = lanes.iter().map(|lane| lane.stock.total);
    in_lanes.fold(0, u64::saturating_add).saturating_add(units_in_transit(lanes))
}

/// Returns the units that one lane has sent and another lane has not yet received.
fn units_in_transit(lanes: &[LaneView]) -> u64 {
    let in_transit_from = |from: &LaneView| {
        let last_received = |to: &LaneView| {
            to.transfer_states.get(usize::from(from.lane)).map_or(0, |state| state.last_received_number)
        };
        let pairs = from.transfer_states.iter().zip(lanes);
        let undelivered = pairs.filter(|(state, to)| last_received(to) < state.last_sent_number);
        undelivered.map(|(state, _)| state.units_in_transit).fold(0, u64::saturating_add)
    };
    lanes.iter().map(in_transit_from).fold(0, u64::saturating_add)
}
