//! Checks fairness: within a leader term, units of a product are granted in the order in which the leader
//! received the reservation requests.
//!
//! If a product's stock is split over several shards, each lane is checked separately. A
//! request that finds its lane sold out can wait for units from another lane. Later requests may overtake the
//! waiting request, so the check skips it.

use std::collections::{BTreeMap, BTreeSet};

use engine::{ApplyOutcome, Refusal, ReservationId, ShardId};
use node::replica::shard::request::{LeaderRequest, LeaderTerm};

use super::reference_shard::LogEntryEffects;
use super::write_id::{reservation_request_of, reservation_request_of_op};
use crate::clients::CART_GROUP;

/// Numbers the reservation requests as they arrive at each leader, and remembers for each product the number
/// of the last request granted.
#[derive(Debug, Default)]
pub(crate) struct FairnessCheck {
    arrival_count: u64,
    arrival_numbers: BTreeMap<(ShardId, LeaderTerm, ReservationId), Vec<u64>>,
    last_granted_arrival: BTreeMap<(ShardId, LeaderTerm, String), u64>,
    /// The requests that were refused as sold out when they were applied.
    sold_out_requests: BTreeSet<(LeaderTerm, ReservationId)>,
}

impl FairnessCheck {
    /// Records the arrival order of the reservation requests that are addressed to `node` as leader.
    pub(crate) fn on_requests<'a>(
        &mut self,
        node: u64,
        shard: ShardId,
        requests: impl Iterator<Item = &'a LeaderRequest>,
    ) {
        for request in requests.filter(|request| request.leader_term.node == node) {
            if let Some(reserve) = reservation_request_of_op(&request.op) {
                self.arrival_count += 1;
                let key = (shard, request.leader_term, reserve.reservation);
                self.arrival_numbers.entry(key).or_default().push(self.arrival_count);
            }
        }
    }

    /// Returns a message for each reservation that a Raft log entry granted out of arrival order.
    pub(crate) fn violations(&mut self, shard: ShardId, effects: &LogEntryEffects<'_>) -> Vec<String> {
        // Term 0 is a backup's, whose requests another cluster received.
        if effects.leader.term == 0 {
            return Vec::new();
        }
        let leader_term = LeaderTerm::from(effects.leader);
        let mut violations = Vec::new();
        for (proposal, outcome) in effects.batch.proposals.iter().zip(&effects.outcomes) {
            let Some(reserve) = reservation_request_of(&proposal.command) else { continue };
            let request = (leader_term, reserve.reservation);
            if matches!(outcome, ApplyOutcome::Refused(Refusal::SoldOut { .. })) {
                self.sold_out_requests.insert(request);
            }
            let has_lanes = effects
                .changed_products
                .iter()
                .any(|view| view.id == reserve.product && view.terms.lane_count > 1);
            if !matches!(outcome, ApplyOutcome::Done(_))
                || (has_lanes && self.sold_out_requests.contains(&request))
            {
                continue;
            }
            let arrivals = self.arrival_numbers.get(&(shard, leader_term, reserve.reservation));
            let Some(arrivals) = arrivals else {
                let id = reserve.reservation;
                violations.push(format!(
                    "fairness (I11): {id} was granted in {leader_term:?}, but that leader never received it"
                ));
                continue;
            };
            // Products that share a quota have one order.
            let competing = if reserve.product.group() == CART_GROUP { CART_GROUP } else { &reserve.product };
            let last_granted =
                self.last_granted_arrival.entry((shard, leader_term, competing.to_owned())).or_default();
            match arrivals.iter().find(|arrival| **arrival > *last_granted) {
                Some(arrival) => *last_granted = *arrival,
                None => violations.push(format!(
                    "fairness (I11): {} of {} was granted after an attempt that arrived later, in \
                     {leader_term:?}",
                    reserve.reservation, reserve.product
                )),
            }
        }
        violations
    }
}
