//! Applying a batch.

use super::Shard;
use super::commands;
use super::step::Step;
use super::warm::AHEAD;
use crate::vocabulary::batch::{Batch, Proposal};
use crate::vocabulary::command::Command;
use crate::vocabulary::event::Event;
use crate::vocabulary::outcome::Outcome;
use crate::vocabulary::refusal::Refusal;

impl Shard {
    /// Applies a batch: fires all timers due at its time, then executes the proposals in order.
    ///
    /// This is deterministic and accepts any batch. It appends one outcome per proposal to `outcomes`, and
    /// the resulting events to `events`. Cost: O(proposals + due timers), about a microsecond each.
    ///
    /// The caller must not pass a batch that [activates](Batch::activated_rules) a rules version that this
    /// build does not support. The replica would refuse a command that the others execute, and diverge.
    pub fn apply(&mut self, batch: &Batch, outcomes: &mut Vec<Outcome>, events: &mut Vec<Event>) {
        self.apply_telling(batch, outcomes, Some(events));
    }

    /// Like [`Shard::apply`], without returning events. The outbox still receives them if it has consumers.
    pub fn apply_quietly(&mut self, batch: &Batch, outcomes: &mut Vec<Outcome>) {
        self.apply_telling(batch, outcomes, None);
    }

    fn apply_telling(
        &mut self,
        batch: &Batch,
        outcomes: &mut Vec<Outcome>,
        mut events: Option<&mut Vec<Event>>,
    ) {
        self.advance(batch.now, events.as_deref_mut());
        outcomes.reserve(batch.proposals.len());
        for proposals in batch.proposals.chunks(AHEAD) {
            let commands = proposals.iter().map(|proposal| (&proposal.command, proposal.key.as_ref()));
            let hashes = self.warm_commands(commands);
            let outcome = |(proposal, hash)| self.outcome(proposal, hash, batch.rules, events.as_deref_mut());
            outcomes.extend(proposals.iter().zip(hashes).map(outcome));
        }
        self.products.settle(&mut self.digest);
    }

    fn outcome(
        &mut self,
        proposal: &Proposal,
        buyer_hash: Option<u64>,
        rules: u16,
        events: Option<&mut Vec<Event>>,
    ) -> Outcome {
        if !self.is_ready(&proposal.command, rules) {
            return Outcome::Refused(Refusal::NotReady);
        }
        let remembered = proposal.key.as_ref().and_then(|key| self.recall(key));
        if let Some(Ok(done)) = remembered {
            return Outcome::Replayed(done);
        }
        if proposal.not_after < self.now {
            return Outcome::Refused(Refusal::TooLate);
        }
        let key_is_taken = remembered.is_some();
        let mut step = Step { key: proposal.key, key_is_taken, buyer_hash, ..Step::new(self, events) };
        match commands::run(&mut step, &proposal.command) {
            Ok((done, about)) => {
                step.remember(&done, about);
                Outcome::Done(done)
            }
            Err(refusal) => Outcome::Refused(refusal),
        }
    }

    fn is_ready(&self, command: &Command, rules: u16) -> bool {
        let founded = self.secret.is_some() || matches!(command, Command::Found(_));
        founded && (command.rules()..=self.rules).contains(&rules)
    }
}
