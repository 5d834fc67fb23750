//! Parked reservation requests, which wait in arrival order for units of stock.
//!
//! A request is parked if an earlier, uncommitted request may take the same units. It is also parked if the
//! product's stock is split across shards, and this shard's lane has too few units. The shard's
//! leader then sends a [`UnitRequest`] to get units from other lanes; see [`super::stock_lane_shortage`].

use std::collections::{BTreeMap, VecDeque};

use engine::lanes::StockBound;
use engine::{ProductId, UnixMillis};

use super::inflight_batches::PendingProposal;
use super::stock_lane_shortage::UnitRequest;

/// Maximum number of parked requests per shard.
pub(super) const PARKED_REQUESTS_MAX: usize = 100_000;

/// FIFO queues of parked requests, by [`engine::Shard::competing_product`]. Only the first request of each
/// queue is rechecked against the available stock.
#[derive(Debug)]
pub(super) struct ParkedRequests<R> {
    /// A queue is removed as soon as it is empty.
    queues: BTreeMap<ProductId, ParkedQueue<R>>,
    len: usize,
    /// No parked request expires before this time, so the scan for expired requests is skipped until then.
    earliest_deadline: UnixMillis,
    /// The next sequence number. Parked requests and [`UnitRequest`]s share this counter, so their numbers
    /// show which came first.
    next_sequence: u64,
}

/// The parked requests of one product, each with its sequence number.
#[derive(Debug)]
pub(super) struct ParkedQueue<R> {
    /// Requests that were proposed, but found too few units in their lane when they were applied. They
    /// arrived before every request in `unproposed`.
    reparked: VecDeque<(u64, PendingProposal<R>)>,
    unproposed: VecDeque<(u64, PendingProposal<R>)>,
    pub(super) unit_request: Option<UnitRequest>,
}

impl<R> ParkedQueue<R> {
    pub(super) fn len(&self) -> usize {
        self.reparked.len() + self.unproposed.len()
    }

    pub(super) fn head(&self) -> Option<&(u64, PendingProposal<R>)> {
        self.reparked.front().or_else(|| self.unproposed.front())
    }

    pub(super) fn pop(&mut self) -> Option<PendingProposal<R>> {
        self.reparked.pop_front().or_else(|| self.unproposed.pop_front()).map(|(_, pending)| pending)
    }
}

impl<R> ParkedRequests<R> {
    pub(super) fn new(next_sequence: u64) -> ParkedRequests<R> {
        ParkedRequests {
            queues: BTreeMap::new(),
            len: 0,
            earliest_deadline: UnixMillis::NEVER,
            next_sequence,
        }
    }

    pub(super) fn has_product(&self, product: &ProductId) -> bool {
        self.queues.contains_key(product)
    }

    pub(super) fn is_full(&self) -> bool {
        self.len >= PARKED_REQUESTS_MAX
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn next_sequence(&self) -> u64 {
        self.next_sequence
    }

    /// Allocates a sequence number, which is higher than those of all requests parked so far and lower than
    /// those of all later requests.
    pub(super) fn take_sequence(&mut self) -> u64 {
        self.next_sequence += 1;
        self.next_sequence - 1
    }

    /// Appends a request to its product's queue.
    pub(super) fn park(&mut self, product: ProductId, pending: PendingProposal<R>) {
        debug_assert!(pending.meta.claim.is_none(), "a parked request sets no units aside");
        let (sequence, queue) = self.register_request(product, pending.proposal.not_after);
        queue.unproposed.push_back((sequence, pending));
    }

    /// Parks a request that has been proposed before, ahead of the requests that were never proposed.
    pub(super) fn repark(&mut self, product: ProductId, pending: PendingProposal<R>) {
        let (sequence, queue) = self.register_request(product, pending.proposal.not_after);
        queue.reparked.push_back((sequence, pending));
    }

    /// Counts a new request, and returns its sequence number and its queue.
    fn register_request(&mut self, product: ProductId, deadline: UnixMillis) -> (u64, &mut ParkedQueue<R>) {
        self.len += 1;
        self.earliest_deadline = self.earliest_deadline.min(deadline);
        let new_queue =
            || ParkedQueue { reparked: VecDeque::new(), unproposed: VecDeque::new(), unit_request: None };
        (self.take_sequence(), self.queues.entry(product).or_insert_with(new_queue))
    }

    pub(super) fn unit_request_mut(&mut self, product: &ProductId) -> Option<&mut UnitRequest> {
        self.queues.get_mut(product)?.unit_request.as_mut()
    }

    /// Records the answer to the [`UnitRequest`] numbered `request_number`. Does nothing if the requests that
    /// needed the units are no longer parked.
    pub(super) fn record_unit_request_answer(
        &mut self,
        product: &ProductId,
        request_number: u64,
        stock_bound: Option<StockBound>,
    ) {
        if let Some(unit_request) = self.unit_request_mut(product) {
            unit_request.record_answer(request_number, stock_bound);
        }
    }

    /// Calls `update` for each queue, in product order. `update` may remove requests from the queue.
    pub(super) fn update_queues(&mut self, mut update: impl FnMut(&ProductId, &mut ParkedQueue<R>)) {
        self.len = 0;
        self.queues.retain(|product, queue| {
            update(product, queue);
            self.len += queue.len();
            queue.len() > 0
        });
    }

    /// Removes and returns the requests whose deadline has passed.
    pub(super) fn take_expired(&mut self, now: UnixMillis) -> Vec<PendingProposal<R>> {
        let mut expired = Vec::new();
        if now <= self.earliest_deadline {
            return expired;
        }
        let mut earliest_deadline = UnixMillis::NEVER;
        self.update_queues(|_, queue| {
            for requests in [&mut queue.reparked, &mut queue.unproposed] {
                for (sequence, pending) in std::mem::take(requests) {
                    if pending.proposal.not_after < now {
                        expired.push(pending);
                    } else {
                        earliest_deadline = earliest_deadline.min(pending.proposal.not_after);
                        requests.push_back((sequence, pending));
                    }
                }
            }
        });
        self.earliest_deadline = earliest_deadline;
        expired
    }

    pub(super) fn drain(&mut self) -> Vec<PendingProposal<R>> {
        let mut all = Vec::new();
        self.update_queues(|_, queue| all.extend(std::iter::from_fn(|| queue.pop())));
        all
    }
}

#[cfg(test)]
mod tests {
    use engine::command::Cancel;
    use engine::{Command, Proposal, ReservationId};

    use super::super::inflight_batches::ProposalMeta;
    use super::*;

    fn product(name: &str) -> ProductId {
        name.parse().expect("valid id")
    }

    fn pending_proposal(number: u8, not_after: u64) -> PendingProposal<()> {
        let command = Command::Cancel(Cancel { reservation: ReservationId([number; 16]), buyer: None });
        PendingProposal {
            proposal: Proposal { command, key_fingerprint: None, not_after: UnixMillis(not_after) },
            meta: ProposalMeta { waiter: None, claim: None, arrived_at_us: 0, has_payment_slot: false },
        }
    }

    fn deadlines(items: &[PendingProposal<()>]) -> Vec<u64> {
        items.iter().map(|pending| pending.proposal.not_after.0).collect()
    }

    #[test]
    fn expiry_preserves_order_of_remaining_requests() {
        let mut parked = ParkedRequests::new(0);
        for (name, number, not_after) in
            [("b", 1, 50), ("a", 2, 10), ("a", 3, 40), ("a", 4, 20), ("b", 5, 20), ("a", 6, 30)]
        {
            parked.park(product(name), pending_proposal(number, not_after));
        }
        assert_eq!(
            deadlines(&parked.take_expired(UnixMillis(20))),
            [10],
            "at its deadline a request may still be admitted"
        );
        assert_eq!(deadlines(&parked.take_expired(UnixMillis(21))), [20, 20]);
        assert_eq!((parked.len(), deadlines(&parked.take_expired(UnixMillis(21)))), (3, vec![]));
        let mut order = Vec::new();
        parked.update_queues(|id, queue| {
            while *id == product("a")
                && let Some(pending) = queue.pop()
            {
                order.push(pending.proposal.not_after.0);
            }
        });
        assert_eq!(order, [40, 30], "arrival order");
        assert!(!parked.has_product(&product("a")) && parked.has_product(&product("b")));
        assert_eq!(
            (parked.len(), deadlines(&parked.take_expired(UnixMillis(41)))),
            (1, vec![]),
            "popped requests do not expire"
        );
        assert_eq!(deadlines(&parked.drain()), [50]);
        assert_eq!((parked.len(), parked.take_expired(UnixMillis(u64::MAX)).len()), (0, 0));
    }
}
