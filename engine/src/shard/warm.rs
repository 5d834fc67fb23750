//! Prefetching: loads the cache lines that upcoming commands will read.
//!
//! In a large shard nearly every lookup is a cache miss, and the misses of one command are sequential.
//! Touching the locations for many commands first lets the CPU overlap their misses. Prefetching never
//! affects state or results.

use smallvec::SmallVec;

use super::Shard;
pub use crate::state::table::AHEAD;
use crate::state::{Slot, keyed};
use crate::vocabulary::command::Command;
use crate::vocabulary::id::ReservationId;
use crate::vocabulary::idempotency::Fingerprint;
use crate::vocabulary::outcome::{Done, Outcome};

/// Minimum number of buyers for prefetching. Smaller states fit in the CPU caches and gain nothing.
const CROWD: usize = 16_384;

type Slots = SmallVec<[Slot; AHEAD]>;
/// The keyed buyer hash of each prefetched attempt, in command order.
pub(super) type BuyerHashes = [Option<u64>; AHEAD];

impl Shard {
    /// Prefetches for up to [`PREFETCH_WINDOW`] commands that are about to be checked: first the index
    /// buckets, then the records, then the data that the records refer to.
    pub fn read_ahead<'a>(
        &self,
        commands: impl Iterator<Item = (&'a Command, Option<&'a Fingerprint>)> + Clone,
    ) {
        self.warm_commands(commands);
    }

    /// Like [`Shard::prefetch`], and returns the buyer hashes so that apply can reuse them.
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
        // Each pass is almost only loads, so the CPU can run ahead and overlap many cache misses.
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

    /// Prefetches the responses to up to [`PREFETCH_WINDOW`] outcomes. After a large batch, their records are
    /// no longer in the CPU caches.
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

    /// Prefetches for up to [`PREFETCH_WINDOW`] reservations that are about to time out.
    pub(super) fn warm_ends(&self, slots: impl Iterator<Item = Slot> + Clone) {
        slots.clone().for_each(|slot| self.buyers.warm_counts(self.reservations.at(slot).buyer));
        slots.for_each(|slot| self.warm_rest(slot));
    }

    /// Prefetches for reservations that are about to be purged, possibly along with their buyers.
    pub(super) fn warm_removals(&self, slots: &[Slot]) {
        let reservations = slots.iter().map(|&slot| self.reservations.at(slot));
        let buyers = reservations.clone().map(|reservation| reservation.buyer);
        self.reservations.warm(reservations.map(|reservation| reservation.id));
        buyers.clone().for_each(|buyer| self.buyers.warm_counts(buyer));
        self.buyers.warm(buyers.clone().map(|buyer| self.buyers.hash(buyer)));
        buyers.for_each(|buyer| self.buyers.warm_rest(buyer));
    }

    /// Prefetches a reservation's timer and buyer.
    fn warm_rest(&self, slot: Slot) {
        self.timers.warm(slot);
        self.buyers.warm_rest(self.reservations.at(slot).buyer);
    }
}

fn made(command: &Command) -> Option<ReservationId> {
    command.attempt().map(|attempt| attempt.reserve.reservation)
}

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
