//! What came of proposals: everybody who waits for one is told.

use std::hint::black_box;

use engine::{AHEAD, Outcome, Refusal, Shard};

use super::flights::Flight;
use super::lead::Lead;
use super::message::Context;
use super::request::{Obstacle, Reply};

/// What so many commands touched does not stay in the processor's caches until they are answered.
const MANY: usize = 1_000;

impl<R> Lead<R> {
    /// The commands of a landed proposal came to `outcomes`.
    pub(super) fn resolve(
        &mut self,
        engine: &Shard,
        ctx: &mut Context<'_, R>,
        flight: Flight<R>,
        outcomes: &[Outcome],
    ) {
        let proposals = &flight.batch.batch.proposals;
        // In a pass of its own, in which the processor waits for many places at once.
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
                // Nobody waited for it any more when it came to be applied; whoever joined later may ask again.
                Outcome::Refused(Refusal::TooLate | Refusal::NotReady) => {
                    let reply = Reply::NotDone(Obstacle::TooLate);
                    waiters.into_iter().for_each(|waiter| ctx.reply(waiter.reply, reply.clone()));
                    continue;
                }
                // It is in the log of a majority that this was refused: there is nothing left to confirm.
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

    /// A proposal is lost: nothing of it happened, or nobody can tell here.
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
