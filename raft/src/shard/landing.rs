//! Replies to waiters when a batch is applied or lost.

use std::hint::black_box;

use engine::{AHEAD, Outcome, Refusal, Shard};

use super::flights::Flight;
use super::lead::Lead;
use super::message::Context;
use super::request::{Obstacle, Reply};

/// Batch size from which the touched data is evicted from CPU caches before the replies are built.
const MANY: usize = 1_000;

impl<R> Lead<R> {
    /// Replies to the waiters of an applied batch, given one outcome per command.
    pub(super) fn resolve(
        &mut self,
        engine: &Shard,
        ctx: &mut Context<'_, R>,
        flight: Flight<R>,
        outcomes: &[Outcome],
    ) {
        let proposals = &flight.batch.batch.proposals;
        // A separate pass lets the CPU overlap the cache misses.
        flight.stakes.iter().for_each(|stake| self.give_back(stake));
        for (index, ((proposal, stake), outcome)) in
            proposals.iter().zip(flight.stakes).zip(outcomes).enumerate()
        {
            if outcomes.len() >= MANY && index.is_multiple_of(AHEAD) {
                let next = index..outcomes.len().min(index + AHEAD);
                engine.read_ahead_answers(&outcomes[next.clone()]);
                let keys = proposals[next].iter().filter_map(|proposal| proposal.key.as_ref());
                keys.for_each(|key| _ = black_box(self.twins.knows(key)));
            }
            if !matches!(outcome, Outcome::Done(_)) {
                self.forgo(proposal, &stake);
            }
            let waiters = self.waiters_of(proposal, stake);
            let (done, replayed) = match outcome {
                Outcome::Done(done) => (done, false),
                Outcome::Replayed(done) => (done, true),
                // The command expired or needs newer rules. A waiter that joined later may still retry.
                Outcome::Refused(Refusal::TooLate | Refusal::NotReady) => {
                    let reply = Reply::NotDone(Obstacle::TooLate);
                    waiters.into_iter().for_each(|waiter| ctx.reply(waiter.reply, reply.clone()));
                    continue;
                }
                // The refusal is committed, so it needs no leadership check.
                Outcome::Refused(refusal) => {
                    if let (Some(key), Some(now)) = (&proposal.key, self.now(ctx.at)) {
                        self.settled.refused(key.scope, now);
                    }
                    waiters
                        .into_iter()
                        .for_each(|waiter| ctx.reply(waiter.reply, Reply::Refused(refusal.clone())));
                    continue;
                }
            };
            for (place, waiter) in waiters.into_iter().enumerate() {
                let reply = Reply::Done { answer: engine.answer(done), replayed: replayed || place > 0 };
                ctx.reply(waiter.reply, reply);
            }
        }
    }

    /// Replies to the waiters of a lost batch. Unless `is_certain`, the batch may still commit and the
    /// outcome is unknown.
    pub(super) fn lost(&mut self, ctx: &mut Context<'_, R>, nonce: u64, certainly: bool) {
        let Some(flight) = self.flights.land(nonce) else { return };
        self.holds_back = true;
        let reply = if certainly { Reply::NotDone(Obstacle::NotLeader) } else { Reply::Unknown };
        for (proposal, stake) in flight.batch.batch.proposals.iter().zip(flight.stakes) {
            self.give_back(&stake);
            if certainly {
                self.forgo(proposal, &stake);
            }
            for waiter in self.waiters_of(proposal, stake) {
                ctx.reply(waiter.reply, reply.clone());
            }
        }
    }
}
