//! Decides which units to move between lanes. A lane is one shard's share of a product's stock.

use bincode::{Decode, Encode};

use super::totals::{StockBound, compute_stock_bound};
use crate::types::ProductId;
use crate::types::lane::{LaneTransfer, LaneView};

/// The units needed by the reservation requests that wait at one lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LaneDemand {
    pub lane: u16,
    /// The units that the first request needs. Requests are served in order, so fewer units would serve none
    /// of them.
    pub first_request_units: u64,
    /// The units that the requests behind the first one can use.
    pub other_request_units: u64,
}

/// The plan made from one round of reads (one query to each lane). Its transfers can run concurrently.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RebalancePlan {
    /// An upper bound on the product's available stock over all lanes. It is valid for the reservation
    /// requests that arrived before the round of reads started.
    pub stock_bound: Option<StockBound>,
    /// Transfers whose units have left the source lane, but which are not yet complete. The caller resumes
    /// each with a `ReceiveUnits` command.
    pub unfinished_transfers: Vec<LaneTransfer>,
    /// The caller starts each of these transfers with a `SendUnits` command.
    pub new_transfers: Vec<LaneTransfer>,
}

/// Plans the transfers of one product.
///
/// Concurrent rebalancers are safe, but they could take the same units from each other indefinitely. Run one
/// at a time per product.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rebalancer {
    product: ProductId,
    /// The state of each lane, from the last round in which every lane could be read.
    previous_views: Vec<LaneView>,
}

/// Returns whether a lane with `available` units should be refilled to `share`, its even share of the stock.
/// Refilling when half of the share is gone keeps transfers rare, and leaves time to complete them.
pub fn needs_refill(available: u64, share: u64) -> bool {
    available < share.div_ceil(2)
}

impl Rebalancer {
    pub fn new(product: ProductId) -> Rebalancer {
        Rebalancer { product, previous_views: Vec::new() }
    }

    /// Plans transfers from a round of linearizable reads. The round must have started after the previous
    /// round ended. `views` has one entry per lane, which is `None` if the lane could not be read. Earlier
    /// `demands` are served first.
    pub fn plan_from_reads(&mut self, views: &[Option<LaneView>], demands: &[LaneDemand]) -> RebalancePlan {
        let lanes: Vec<&LaneView> = views.iter().flatten().collect();
        let mut stock_bound = None;
        if lanes.len() == views.len() {
            let current: Vec<LaneView> = lanes.iter().copied().cloned().collect();
            stock_bound = compute_stock_bound(&self.previous_views, &current);
            self.previous_views = current;
        }
        RebalancePlan {
            stock_bound,
            unfinished_transfers: self.unfinished_transfers(&lanes),
            new_transfers: self.plan_refills(&lanes, demands),
        }
    }

    fn unfinished_transfers(&self, lanes: &[&LaneView]) -> Vec<LaneTransfer> {
        let pairs = lanes.iter().flat_map(|from| lanes.iter().map(move |to| (from, to.lane)));
        let transfers = pairs.filter_map(|(from, to)| {
            let link = from.transfer_states.get(usize::from(to)).filter(|link| link.units_in_transit > 0)?;
            Some(self.new_transfer(from.lane, to, link.last_sent_number, link.units_in_transit))
        });
        transfers.collect()
    }

    /// Plans new transfers. A lane's target is the units granted to its demands, plus an even share of the
    /// remaining units. Lanes that are well below their target get units from the lanes that are furthest
    /// above their target.
    fn plan_refills(&self, lanes: &[&LaneView], demands: &[LaneDemand]) -> Vec<LaneTransfer> {
        let (units_for_demands, remaining_units) = allocate_to_demands(lanes, demands);
        let even_share = remaining_units.checked_div(lanes.len() as u64).unwrap_or(0);
        let above_target =
            |(lane, granted): (&&LaneView, &u64)| lane.stock.available.saturating_sub(granted + even_share);
        let mut surplus: Vec<u64> = lanes.iter().zip(&units_for_demands).map(above_target).collect();

        let mut transfers = Vec::new();
        for (to, &granted) in lanes.iter().zip(&units_for_demands) {
            if to.stock.available.checked_sub(granted).is_some_and(|spare| !needs_refill(spare, even_share)) {
                continue;
            }

            let mut missing_units = granted + even_share - to.stock.available;
            while missing_units > 0 {
                // A pair of lanes has at most one transfer in flight in each direction.
                let sources = lanes.iter().zip(&mut surplus).filter_map(|(from, surplus)| {
                    let link = from.transfer_states.get(usize::from(to.lane))?;
                    (*surplus > 0 && link.units_in_transit == 0).then_some((
                        from.lane,
                        link.last_sent_number + 1,
                        surplus,
                    ))
                });
                let Some((from, number, surplus)) = sources.max_by_key(|(_, _, surplus)| **surplus) else {
                    break;
                };

                let units = missing_units.min(*surplus);
                *surplus -= units;
                missing_units -= units;
                transfers.push(self.new_transfer(from, to.lane, number, units));
            }
        }

        transfers
    }

    fn new_transfer(&self, from: u16, to: u16, transfer_number: u64, units: u64) -> LaneTransfer {
        LaneTransfer { product: self.product.clone(), from, to, number: transfer_number, units }
    }
}

/// Assigns the available units to `demands`. The first request of each demand is served first, in the order
/// of `demands`. The leftover units are shared evenly among the demands for their other requests. Returns the
/// units for each of `lanes`, and the units that remain.
fn allocate_to_demands(lanes: &[&LaneView], demands: &[LaneDemand]) -> (Vec<u64>, u64) {
    let mut remaining = lanes.iter().map(|lane| lane.stock.available).fold(0, u64::saturating_add);
    let mut granted = vec![0; lanes.len()];
    let mut other_request_demands = Vec::new();
    for demand in demands {
        if let Some(index) = lanes.iter().position(|lane| lane.lane == demand.lane)
            && demand.first_request_units <= remaining
        {
            remaining -= demand.first_request_units;
            granted[index] += demand.first_request_units;
            other_request_demands.push((demand.other_request_units, index));
        }
    }
    // Smallest first, so that the larger demands share what the smaller ones leave.
    other_request_demands.sort_unstable();
    for (position, &(wanted_units, index)) in other_request_demands.iter().enumerate() {
        let units = wanted_units.min(remaining / (other_request_demands.len() - position) as u64);
        remaining -= units;
        granted[index] += units;
    }
    (granted, remaining)
}
