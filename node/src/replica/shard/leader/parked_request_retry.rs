//! Retries parked requests (requests that the shard's leader holds back until stock is free), in arrival
//! order.

use engine::{Availability, ProductId, Proposal, Refusal, Shard, UncommittedStockClaim};

use super::LeaderState;
use super::inflight_batches::PendingProposal;
use super::parked_requests::{ParkedQueue, ParkedRequests};
use super::stock_lane_shortage::requested_units;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::message::CoreContext;
use crate::replica::shard::request::{LeaderReply, NotExecutedReason};

enum UnparkDecision {
    /// Queues the request for the next batch. The claim, if any, sets its units aside until it commits.
    Propose(Option<UncommittedStockClaim>),
    /// Answers the request without proposing it. Delayed duplicates with the same idempotency key are
    /// rejected from then on.
    Reply(LeaderReply),
}

impl<R> LeaderState<R> {
    /// Queues or refuses each product's parked requests in order, stopping at the first request that must
    /// still wait.
    pub(crate) fn unpark(&mut self, engine: &Shard, ctx: &mut CoreContext<'_, R>) {
        if self.parked_requests.len() == 0 {
            return;
        }

        self.refusals.check_overdue_timers(engine, self.now(ctx.clock_reading));
        let mut decided_arrival_times = Vec::new();

        // Deciding a request needs the rest of `self`, so the queues are taken out meanwhile. Nothing here parks.
        let mut parked = std::mem::replace(&mut self.parked_requests, ParkedRequests::new(0));
        parked.update_queues(|product, queue| {
            let has_multiple_lanes = engine.lane_count(product) > 1;
            while let Some(decision) =
                self.decide_first_request(engine, ctx.clock_reading, product, has_multiple_lanes, queue)
                && let Some(mut pending) = queue.pop()
            {
                match decision {
                    UnparkDecision::Propose(claim) => {
                        if !has_multiple_lanes || self.try_admit_unparked(engine, ctx, &mut pending) {
                            pending.meta.claim = claim;
                            self.enqueue(pending.proposal, pending.meta);
                        } else {
                            decided_arrival_times.push(pending.meta.arrived_at_us);
                            self.reject(ctx, pending, NotExecutedReason::Overloaded);
                        }
                    }
                    UnparkDecision::Reply(reply) => {
                        let PendingProposal { proposal, meta } = pending;
                        self.release_payment_slot(&proposal, &meta);
                        // A futile wait for another shard is no sign of overload, so it must not make the
                        // node shed attempts for other products.
                        if matches!(reply, LeaderReply::Refused(_)) {
                            decided_arrival_times.push(meta.arrived_at_us);
                        }
                        let waiters = self.take_waiters(&proposal, meta);
                        self.fence_and_reply(ctx, proposal.key_fingerprint.as_ref(), waiters, &reply);
                    }
                }
            }
        });

        debug_assert_eq!(self.parked_requests.len(), 0, "a request that was parked meanwhile would be lost");
        self.parked_requests = parked;
        ctx.record_queue_latency(&decided_arrival_times);
    }

    /// Returns `None` if the queue is empty or its first request must still wait.
    fn decide_first_request(
        &self,
        engine: &Shard,
        clock_reading: ClockReading,
        product: &ProductId,
        has_multiple_lanes: bool,
        queue: &ParkedQueue<R>,
    ) -> Option<UnparkDecision> {
        let (sequence, pending @ PendingProposal { proposal, .. }) = queue.head()?;
        let reply = match check_parked_request(engine, product, proposal) {
            // While earlier commands claim the units, it is not known whether they will get them. A refusal would be
            // wrong if they fail.
            Ok(availability) => {
                return self
                    .stock_claims
                    .allows(&availability)
                    .then_some(UnparkDecision::Propose(Some(availability.claim)));
            }
            Err(refusal) if !has_multiple_lanes => LeaderReply::Refused(refusal),
            // Only this lane is empty. The refusal needs the coordinator's proof that the others were too.
            Err(Refusal::SoldOut { .. }) => {
                let units = requested_units(engine, &proposal.command);
                match queue
                    .unit_request
                    .as_ref()
                    .and_then(|unit_request| unit_request.proven_refusal(*sequence, proposal, units))
                {
                    Some(refusal) => LeaderReply::Refused(refusal),
                    None if self.is_halfway_to_deadline(clock_reading, pending) => {
                        LeaderReply::NotExecuted(NotExecutedReason::KeyFenced)
                    }
                    None => return None,
                }
            }
            Err(refusal) => LeaderReply::Refused(refusal),
        };

        // If the request's idempotency key is already stored, propose the request anyway, because applying it
        // returns the stored response. This happens if an earlier copy of the request committed in a batch
        // that the leader had given up as lost.
        let is_key_stored =
            proposal.key_fingerprint.as_ref().is_some_and(|key| engine.lookup_idempotency_key(key).is_some());
        Some(if is_key_stored { UnparkDecision::Propose(None) } else { UnparkDecision::Reply(reply) })
    }

    /// Returns whether the request has waited for half of the time between its arrival and its deadline. The
    /// request then stops waiting for units from other lanes.
    ///
    /// It must not wait until its deadline, because other nodes forward requests in batches, and each batch
    /// is answered as a whole. The rest of its batch would time out too.
    fn is_halfway_to_deadline(&self, clock_reading: ClockReading, pending: &PendingProposal<R>) -> bool {
        let waited_ms = clock_reading.since_boot_us.saturating_sub(pending.meta.arrived_at_us) / 1_000;
        self.now(clock_reading).is_some_and(|now| waited_ms >= pending.proposal.not_after.since(now).0)
    }

    /// Returns whether the node's memory limit and the payment provider's rate limit admit the request. If
    /// the request starts a payment, reserves provider capacity (a payment slot) for it. These checks
    /// normally run on arrival, but are postponed if this shard has too few of the product's units.
    fn try_admit_unparked(
        &self,
        engine: &Shard,
        ctx: &CoreContext<'_, R>,
        pending: &mut PendingProposal<R>,
    ) -> bool {
        let PendingProposal { proposal, meta } = pending;
        if self.memory_allowance.is_used_up() && proposal.command.reservation_attempt().is_some() {
            return false;
        }
        if !meta.has_payment_slot
            && let Some(now) = self.now(ctx.clock_reading)
            && let Some((account, timeout)) =
                engine.payment_time_left(&proposal.command, proposal.key_fingerprint.is_some(), now)
        {
            meta.has_payment_slot = self.payment_admission.try_admit(account, timeout);
            return meta.has_payment_slot;
        }
        true
    }

    /// Drops a request that is neither queued nor in flight. Tells each client that waits for it why it was
    /// not executed.
    pub(super) fn reject(
        &mut self,
        ctx: &mut CoreContext<'_, R>,
        PendingProposal { proposal, meta }: PendingProposal<R>,
        reason: NotExecutedReason,
    ) {
        self.release_payment_slot(&proposal, &meta);
        for waiter in self.take_waiters(&proposal, meta) {
            ctx.reply(waiter.reply_to, LeaderReply::NotExecuted(reason));
        }
    }
}

/// Checks a parked request against the shard's applied state. For an edit of a reservation, only the stock is
/// checked. The edit passed its other checks before it was parked, and they run again when it is applied.
fn check_parked_request(
    engine: &Shard,
    product: &ProductId,
    proposal: &Proposal,
) -> Result<Availability, Refusal> {
    if let Some(attempt) = proposal.command.reservation_attempt() {
        return engine.check_reservation_attempt(attempt, proposal.key_fingerprint.is_some());
    }
    let units = requested_units(engine, &proposal.command);
    let availability = engine.stock_availability(product, units).ok_or(Refusal::NotFound)?;
    if availability.available < u64::from(units) {
        return Err(Refusal::SoldOut { available: availability.available, may_become_available: true });
    }
    Ok(availability)
}
