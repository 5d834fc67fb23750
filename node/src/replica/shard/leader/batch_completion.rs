//! Replies to the waiting clients when a proposed batch is applied or lost. A batch is lost if Raft rejected
//! it or did not report its outcome.
//!
//! Before a command is proposed, [`super::admission`] may claim units and a payment slot for it. This
//! module also releases those.

use std::hint::black_box;

use engine::{ApplyOutcome, PREFETCH_LOOKUP_COUNT, Refusal, Shard};

use super::LeaderState;
use super::inflight_batches::{InflightBatch, PendingProposal};
use super::stock_lane_shortage::product_with_short_lane;
use crate::replica::shard::duplicates::late_payment_fence::late_payment;
use crate::replica::shard::message::CoreContext;
use crate::replica::shard::request::{LeaderReply, NotExecutedReason};

/// Minimum batch size at which the data for the replies is prefetched. Applying a batch this large evicts
/// that data from the CPU caches.
const PREFETCH_BATCH_MIN: usize = 1_000;

impl<R> LeaderState<R> {
    /// Replies to the waiters of an applied batch, given one outcome per command.
    pub(crate) fn on_batch_applied(
        &mut self,
        engine: &Shard,
        ctx: &mut CoreContext<'_, R>,
        inflight: InflightBatch<R>,
        outcomes: &[ApplyOutcome],
    ) {
        let proposals = &inflight.batch.batch.proposals;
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
                    if let (Some(key), Some(now)) = (&proposal.key_fingerprint, self.now(ctx.clock_reading)) {
                        self.refused_key_fence.record_refusal(key.scope_hash, now);
                    }

                    let is_final = late_payment(&proposal.command).is_none_or(|confirm| {
                        self.now(ctx.clock_reading)
                            .is_some_and(|now| self.fence_payment(confirm, &proposals[index + 1..], now))
                    });
                    let reply = if is_final {
                        LeaderReply::Refused(refusal.clone())
                    } else {
                        LeaderReply::NotExecuted(NotExecutedReason::KeyFenced)
                    };
                    for waiter in waiters {
                        ctx.reply(waiter.reply_to, reply.clone());
                    }
                    continue;
                }
            };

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

    /// Replies to the waiters of a lost batch. If `is_loss_certain` is false, the batch may still commit.
    pub(crate) fn on_batch_lost(&mut self, ctx: &mut CoreContext<'_, R>, nonce: u64, is_loss_certain: bool) {
        let Some(inflight) = self.inflight_batches.remove(nonce) else { return };
        self.is_backing_off = true;
        self.has_untracked_batch |= !is_loss_certain;
        let reply = if is_loss_certain {
            LeaderReply::NotExecuted(NotExecutedReason::NotLeader)
        } else {
            LeaderReply::Unknown
        };
        for (proposal, meta) in inflight.batch.batch.proposals.iter().zip(inflight.metas) {
            self.release_claim(&meta);
            if is_loss_certain {
                self.release_payment_slot(proposal, &meta);
            }
            for waiter in self.take_waiters(proposal, meta) {
                ctx.reply(waiter.reply_to, reply.clone());
            }
        }
    }
}
