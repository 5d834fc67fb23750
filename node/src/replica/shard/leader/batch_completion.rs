//! Replies to the waiting clients when a proposed batch is applied or lost. A batch is lost if Raft rejected
//! it or did not report its outcome.
//!
//! Before a command is proposed, [`super::admission`] may claim units and a payment slot for it. This
//! module also releases those.

use std::hint::black_box;

use engine::{ApplyOutcome, PREFETCH_LOOKUP_COUNT, Proposal, Refusal, Shard};

use super::LeaderState;
use super::inflight_batches::PendingProposal;
use super::stock_lane_shortage::product_with_short_lane;
use crate::replica::shard::duplicates::late_payment_fence::{has_copy, late_payment};
use crate::replica::shard::message::{BatchLoss, CoreContext};
use crate::replica::shard::request::{LeaderReply, NotExecutedReason};
use crate::replica::shard::stats::RequestStage;

/// Minimum batch size at which the data for the replies is prefetched. Applying a batch this large evicts
/// that data from the CPU caches.
const PREFETCH_BATCH_MIN: usize = 1_000;

impl<R> LeaderState<R> {
    /// Replies to the waiters of an applied batch, given one outcome per command.
    pub(crate) fn on_batch_applied(
        &mut self,
        engine: &Shard,
        ctx: &mut CoreContext<'_, R>,
        nonce: u64,
        outcomes: &[ApplyOutcome],
    ) {
        // A batch that was reported as lost can commit all the same. Its waiters were told that the outcome is unknown.
        let Some(inflight) = self.pipeline.inflight.remove(nonce) else { return };
        let proposals = &inflight.batch.batch.proposals;
        debug_assert_eq!(
            outcomes.len(),
            proposals.len(),
            "a command without an outcome would keep its key in flight"
        );
        ctx.record_stage(RequestStage::Commit, inflight.proposed_at_us, inflight.metas.len());

        // Release the units claimed by the batch in a separate pass, so that the CPU can overlap the cache
        // misses.
        for meta in &inflight.metas {
            self.release_claim(meta);
        }

        let mut cursor = 0;
        for (index, ((proposal, meta), outcome)) in
            proposals.iter().zip(inflight.metas).zip(outcomes).enumerate()
        {
            if outcomes.len() >= PREFETCH_BATCH_MIN && index.is_multiple_of(PREFETCH_LOOKUP_COUNT) {
                let window = index..outcomes.len().min(index + PREFETCH_LOOKUP_COUNT);
                engine.prefetch_responses(&outcomes[window.clone()]);
                let keys = proposals[window].iter().filter_map(|proposal| proposal.key_fingerprint.as_ref());
                for key in keys {
                    black_box(self.inflight_keys.contains(&key.scope_hash));
                }
            }

            if !matches!(outcome, ApplyOutcome::Done(_)) {
                if let ApplyOutcome::Refused(refusal) = outcome
                    && let Some(product) = product_with_short_lane(engine, &proposal.command, refusal)
                {
                    self.park_again(ctx, product, PendingProposal { proposal: proposal.clone(), meta });
                    continue;
                }
                self.release_payment_slot(proposal, &meta);
            }

            let waiters = self.take_waiters(proposal, meta);
            let (success, replayed) = match outcome {
                ApplyOutcome::Done(success) => (success, false),
                ApplyOutcome::Replayed(success) => (success, true),
                // The command missed its deadline or needs a newer state machine version. Reply "not
                // executed" instead of refusing, so that the senders can retry. A retry can succeed even
                // after a missed deadline, because the waiters may include duplicate requests with later
                // deadlines.
                ApplyOutcome::Refused(Refusal::TooLate | Refusal::NotReady) => {
                    let reply = LeaderReply::NotExecuted(NotExecutedReason::Expired);
                    for waiter in waiters {
                        ctx.reply(waiter.reply_to, reply.clone());
                    }
                    continue;
                }
                // The refusal is committed, so it can be sent without confirming that this node still leads.
                ApplyOutcome::Refused(refusal) => {
                    let reply = self.fence_committed_refusal(ctx, proposal, &proposals[index + 1..], refusal);
                    for waiter in waiters {
                        ctx.reply(waiter.reply_to, reply.clone());
                    }
                    continue;
                }
            };

            // The first waiter made the request, and the others are its retries.
            for (position, waiter) in waiters.into_iter().enumerate() {
                let response = if waiter.is_minimal {
                    engine.minimal_response(success, &mut cursor)
                } else {
                    engine.response(success)
                };
                let reply = LeaderReply::Done { response, replayed: replayed || position > 0 };
                ctx.reply(waiter.reply_to, reply);
            }
        }
    }

    /// Fences the copies of a command that was refused when it was applied, and returns the reply for its waiters.
    fn fence_committed_refusal(
        &mut self,
        ctx: &CoreContext<'_, R>,
        proposal: &Proposal,
        rest_of_batch: &[Proposal],
        refusal: &Refusal,
    ) -> LeaderReply {
        let now = self.now(ctx.clock_reading);
        let fence = &mut self.refusals.key_fence;

        // The engine stores no result for a refusal, so only the fence stops a delayed copy.
        if let (Some(key), Some(now)) = (&proposal.key_fingerprint, now) {
            fence.record_refusal(key.scope_hash, now);
        }
        let Some(confirm) = late_payment(&proposal.command) else {
            return LeaderReply::Refused(refusal.clone());
        };

        // The copies of a late payment can have different keys, so one may be past the fence already. While it may
        // still succeed, the shop must not see a refusal, on which it would refund.
        if let Some(now) = now {
            fence.record_payment_refusal(confirm, now);
            if !has_copy(rest_of_batch.iter().chain(self.pipeline.proposals()), confirm) {
                return LeaderReply::Refused(refusal.clone());
            }
        }
        LeaderReply::NotExecuted(NotExecutedReason::KeyFenced)
    }

    /// Replies to the waiters of a lost batch.
    pub(crate) fn on_batch_lost(&mut self, ctx: &mut CoreContext<'_, R>, nonce: u64, loss: BatchLoss) {
        let Some(inflight) = self.pipeline.remove_lost(nonce, loss) else { return };
        let reply = match loss {
            BatchLoss::Certain => LeaderReply::NotExecuted(NotExecutedReason::NotLeader),
            BatchLoss::MayStillCommit => LeaderReply::Unknown,
        };

        for (proposal, meta) in inflight.batch.batch.proposals.iter().zip(inflight.metas) {
            // Releasing the claim of a batch that commits after all cannot oversell, because apply checks the stock.
            self.release_claim(&meta);
            if loss == BatchLoss::Certain {
                self.release_payment_slot(proposal, &meta);
            }

            for waiter in self.take_waiters(proposal, meta) {
                ctx.reply(waiter.reply_to, reply.clone());
            }
        }
    }
}
