//! Reading ahead: what commands are going to look up is fetched from memory before it is needed.
//!
//! In a large shard nearly every look-up waits for memory, and those of one command wait one after the other. Those of
//! many commands need not: to read all their places first, and do nothing with what is there, makes the processor wait
//! for many of them at once. Nothing here changes anything, or decides anything.

use smallvec::SmallVec;

use super::Shard;
pub use crate::state::table::AHEAD;
use crate::state::{Slot, keyed};
use crate::vocabulary::command::Command;
use crate::vocabulary::id::ReservationId;
use crate::vocabulary::idempotency::Fingerprint;
use crate::vocabulary::outcome::{Done, Outcome};

/// Of how many buyers on is read ahead. What is known of fewer stays in the processor's caches, where reading twice only
/// costs.
const CROWD: usize = 16_384;

type Slots = SmallVec<[Slot; AHEAD]>;
/// The keyed hash of the buyer of each attempt that was read ahead for, in the order of the commands.
pub(super) type BuyerHashes = [Option<u64>; AHEAD];

impl Shard {
    /// Reads ahead for up to [`AHEAD`] commands that are about to be considered: the places in the indexes, then the records
    /// that are named there, then what those name. Changes nothing.
    pub fn read_ahead<'a>(
        &self,
        commands: impl Iterator<Item = (&'a Command, Option<&'a Fingerprint>)> + Clone,
    ) {
        self.warm_commands(commands);
    }

    /// The same for those that are about to be applied, whose buyers need not be hashed again then.
    pub(super) fn warm_commands<'a>(
        &self,
        commands: impl Iterator<Item = (&'a Command, Option<&'a Fingerprint>)> + Clone,
    ) -> BuyerHashes {
        let mut hashes = [None; AHEAD];
        let Some(secret) = self.secret.as_ref().filter(|_| self.buyers.len() >= CROWD) else { return hashes };
        let scopes = commands.clone().filter_map(|(_, key)| Some(&key?.scope));
        let commands = commands.take(AHEAD).map(|(command, _)| command);
        for (hash, command) in hashes.iter_mut().zip(commands.clone()) {
            *hash = command.attempt().map(|attempt| keyed::of_text(secret, &attempt.reserve.buyer));
        }
        // Each pass does little but read, so that the processor gets far enough ahead to wait for many places at once.
        let buyers = hashes.iter().flatten().copied();
        self.buyers.warm(buyers.clone());
        self.reservations.warm(commands.clone().filter_map(|command| made(command).or(named(command))));
        self.memory.warm(scopes);
        let buyers: Slots = buyers.filter_map(|hash| self.buyers.warm_record(hash)).collect();
        let reservations: Slots =
            commands.filter_map(|command| self.reservations.warm_record(named(command)?)).collect();
        buyers.iter().for_each(|&buyer| self.buyers.warm_rest(buyer));
        reservations.iter().for_each(|&slot| self.warm_rest(slot));
        hashes
    }

    /// Reads ahead for the answers to up to [`AHEAD`] `outcomes`, whose commands were applied together with so many others that what they
    /// touched is not in the processor's caches any more.
    pub fn read_ahead_answers(&self, outcomes: &[Outcome]) {
        let made = || {
            outcomes.iter().filter_map(|outcome| match outcome {
                Outcome::Done(Done::Reserved(made) | Done::Ordered(made)) => Some(*made),
                _ => None,
            })
        };
        self.reservations.warm(made());
        made().for_each(|made| _ = self.reservations.warm_record(made));
    }

    /// Reads ahead for up to [`AHEAD`] reservations that are about to end.
    pub(super) fn warm_ends(&self, slots: impl Iterator<Item = Slot> + Clone) {
        slots.clone().for_each(|slot| self.buyers.warm_counts(self.reservations.at(slot).buyer));
        slots.for_each(|slot| self.warm_rest(slot));
    }

    /// Reads ahead for as many that are about to be forgotten, maybe with their buyers.
    pub(super) fn warm_removals(&self, slots: &[Slot]) {
        let reservations = slots.iter().map(|&slot| self.reservations.at(slot));
        let buyers = reservations.clone().map(|reservation| reservation.buyer);
        self.reservations.warm(reservations.map(|reservation| reservation.id));
        buyers.clone().for_each(|buyer| self.buyers.warm_counts(buyer));
        self.buyers.warm(buyers.clone().map(|buyer| self.buyers.hash(buyer)));
        buyers.for_each(|buyer| self.buyers.warm_rest(buyer));
    }

    /// Reads ahead what a reservation's record names.
    fn warm_rest(&self, slot: Slot) {
        self.timers.warm(slot);
        self.buyers.warm_rest(self.reservations.at(slot).buyer);
    }
}

/// The reservation that a command would make.
fn made(command: &Command) -> Option<ReservationId> {
    command.attempt().map(|attempt| attempt.reserve.reservation)
}

/// The reservation that a command expects to find.
fn named(command: &Command) -> Option<ReservationId> {
    match command {
        Command::Cancel(cancel) => Some(cancel.reservation),
        Command::Checkout(checkout) => Some(checkout.reservation),
        Command::Confirm(confirm) => Some(confirm.reservation),
        Command::Release(release) => Some(release.reservation),
        Command::Pay(pay) => Some(pay.reservation),
        Command::Report(report) => Some(report.reservation),
        _ => None,
    }
}
