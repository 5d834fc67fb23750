//! Applying a batch: first time moves on, then the proposals in order.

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
    /// Applies a batch. Ends all that is due at its time, then does the proposals in order.
    ///
    /// Pure and total: any batch can be applied, and gives one outcome per proposal and the facts that it brought
    /// about, appended to `outcomes` and `events`. Cost: O(proposals + what is due), about a microsecond each.
    ///
    /// A replica must not be given a batch that [activates](Batch::activates) rules that its software does not know: it
    /// would refuse what the others do.
    pub fn apply(&mut self, batch: &Batch, outcomes: &mut Vec<Outcome>, events: &mut Vec<Event>) {
        self.apply_telling(batch, outcomes, Some(events));
    }

    /// The same where nobody here wants to know the facts. Those that consumers are to be told of are kept all the same.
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
