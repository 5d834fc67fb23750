//! Retries the admission of parked requests (requests that wait for stock), in arrival order.
//! [`super::admission`] explains claims and payment slots. A lane is one shard's share of a product's stock.

use engine::{Availability, Claim, ProductId, Proposal, Refusal, Shard};

use super::clock::ClockReading;
use super::inflight::PendingProposal;
use super::leader_state::LeaderState;
use super::message::Context;
use super::parked::{ParkedQueue, ParkedRequests};
use super::request::{NotExecutedReason, Reply};
use super::shortage::requested_units;

enum Decision {
    Propose(Option<Claim>),
    /// Ends the request without proposing it, and fences its idempotency key, so that delayed duplicates are
    /// rejected.
    Reply(Reply),
}

impl<R> LeaderState<R> {
    /// Queues or refuses each product's parked requests in order, stopping at the first request that must
    /// still wait.
    pub(super) fn unpark(&mut self, engine: &Shard, ctx: &mut Context<'_, R>) {
        if self.parked.len() == 0 {
            return;
        }
        let mut decided_arrivals = Vec::new();
        let mut parked = std::mem::replace(&mut self.parked, ParkedRequests::new(0));
        parked.update_queues(|product, queue| {
            let has_lanes = engine.lane_count(product) > 1;
            while let Some(decision) = self.decide_head(engine, ctx.reading, product, has_lanes, queue)
                && let Some(mut pending) = queue.pop()
            {
                match decision {
                    Decision::Propose(claim) => {
                        if !has_lanes || self.try_admit_late(engine, ctx, &mut pending) {
                            self.enqueue(pending, claim);
                        } else {
                            decided_arrivals.push(pending.meta.arrived_at);
                            self.reject(ctx, pending, NotExecutedReason::Overloaded);
                        }
                    }
                    Decision::Reply(reply) => {
                        let PendingProposal { proposal, meta } = pending;
                        self.release_payment_slot(&proposal, &meta);
                        decided_arrivals.push(meta.arrived_at);
                        let waiters = self.take_waiters(&proposal, meta);
                        self.fence_and_reply(ctx, proposal.key.as_ref(), waiters, &reply);
                    }
                }
            }
        });
        self.parked = parked;
        ctx.record_dequeued(&decided_arrivals);
    }

    /// Returns `None` if the queue is empty or its first request must still wait.
    fn decide_head(
        &self,
        engine: &Shard,
        reading: ClockReading,
        product: &ProductId,
        has_lanes: bool,
        queue: &ParkedQueue<R>,
    ) -> Option<Decision> {
        let (sequence, pending @ PendingProposal { proposal, .. }) = queue.head()?;
        let reply = match check_parked_request(engine, product, proposal) {
            Ok(availability) => {
                return self
                    .claims
                    .allows(&availability)
                    .then_some(Decision::Propose(Some(availability.claim)));
            }
            Err(refusal) if !has_lanes => return Some(Decision::Reply(Reply::Refused(refusal))),
            Err(Refusal::SoldOut { .. }) => {
                let units = requested_units(engine, &proposal.command);
                match queue.inquiry.as_ref().and_then(|inquiry| inquiry.refusal(*sequence, proposal, units)) {
                    Some(refusal) => Reply::Refused(refusal),
                    None if self.has_used_half_its_time(reading, pending) => {
                        Reply::NotExecuted(NotExecutedReason::Superseded)
                    }
                    None => return None,
                }
            }
            Err(refusal) => Reply::Refused(refusal),
        };
        // A batch that was reported as lost may have committed this idempotency key after all. In that case
        // propose the request, because applying it returns the stored response.
        let is_stored = proposal.key.as_ref().is_some_and(|key| engine.lookup_key(key).is_some());
        Some(if is_stored { Decision::Propose(None) } else { Decision::Reply(reply) })
    }

    /// Returns whether the request has waited for half of the time between its arrival and its deadline,
    /// which ends its wait for units from other lanes. A forwarded batch is answered as a whole, so a request
    /// that waited until its deadline would make the rest of its batch time out too, even requests for other
    /// products.
    fn has_used_half_its_time(&self, reading: ClockReading, pending: &PendingProposal<R>) -> bool {
        let waited_ms = reading.boot_us.saturating_sub(pending.meta.arrived_at) / 1_000;
        self.now(reading).is_some_and(|now| waited_ms >= pending.proposal.not_after.since(now).0)
    }

    /// Returns whether the memory and payment limits admit the request, and takes a payment slot if the
    /// request needs it. A request skips these checks on arrival if its lane has too few units.
    fn try_admit_late(&self, engine: &Shard, ctx: &Context<'_, R>, pending: &mut PendingProposal<R>) -> bool {
        let PendingProposal { proposal, meta } = pending;
        if self.is_short_of_memory && proposal.command.attempt().is_some() {
            return false;
        }
        if !meta.has_payment_slot
            && let Some(now) = self.now(ctx.reading)
            && let Some((account, timeout)) =
                engine.payment_time_left(&proposal.command, proposal.key.is_some(), now)
        {
            meta.has_payment_slot = self.payment_admission.try_admit(account, timeout);
            return meta.has_payment_slot;
        }
        true
    }

    /// Drops a request that is not queued or in flight, and tells its waiters why it was not executed.
    pub(super) fn reject(
        &mut self,
        ctx: &mut Context<'_, R>,
        PendingProposal { proposal, meta }: PendingProposal<R>,
        reason: NotExecutedReason,
    ) {
        self.release_payment_slot(&proposal, &meta);
        for waiter in self.take_waiters(&proposal, meta) {
            ctx.reply(waiter.reply_to, Reply::NotExecuted(reason));
        }
    }
}

/// Checks a parked request against the applied state. An edit of a hold is checked only for its stock,
/// because it is parked only after it has passed the other checks once, and applying it repeats them.
fn check_parked_request(
    engine: &Shard,
    product: &ProductId,
    proposal: &Proposal,
) -> Result<Availability, Refusal> {
    if let Some(attempt) = proposal.command.attempt() {
        return engine.check_attempt(attempt, proposal.key.is_some());
    }
    let units = requested_units(engine, &proposal.command);
    let availability = engine.stock_availability(product, units).ok_or(Refusal::NotFound)?;
    if availability.available < u64::from(units) {
        return Err(Refusal::SoldOut { available: availability.available, may_return: true });
    }
    Ok(availability)
}
