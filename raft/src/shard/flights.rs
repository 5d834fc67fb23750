//! Batches that were proposed to Raft and are not yet known to be committed or lost.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::{Claim, Proposal};

use super::twins::Waiter;
use crate::entry::Numbered;

/// Maximum number of batches in flight. Pipelining lets fsync and replication overlap.
pub(super) const FLIGHTS_MAX: usize = 4;

/// An admitted command that has not been proposed yet.
#[derive(Debug)]
pub(super) struct Item<R> {
    pub(super) proposal: Proposal,
    pub(super) stake: Stake<R>,
}

/// Leader-local data attached to a proposal until it completes.
#[derive(Debug)]
pub(super) struct Stake<R> {
    /// The waiter, if the command has no idempotency key. Waiters with a key are stored under that key.
    pub(super) waiter: Option<Waiter<R>>,
    /// Units claimed by the command, set when it is queued.
    pub(super) claim: Option<Claim>,
    /// Arrival time, as [`super::clock::ClockReading::boot_us`].
    pub(super) arrived: u64,
    /// Whether payment admission reserved capacity for the command.
    pub(super) pays: bool,
}

#[derive(Debug)]
pub(super) struct Flight<R> {
    pub(super) batch: Arc<Numbered>,
    /// One per proposal, in batch order.
    pub(super) stakes: Vec<Stake<R>>,
    /// Time of proposal, as [`super::clock::ClockReading::boot_us`].
    pub(super) proposed: u64,
}

/// In-flight batches by nonce.
#[derive(Debug)]
pub(super) struct Flights<R> {
    next_nonce: u64,
    flying: BTreeMap<u64, Flight<R>>,
}

impl<R> Flights<R> {
    /// Creates an empty set whose first batch gets `nonce`.
    pub(super) fn new(nonce: u64) -> Flights<R> {
        Flights { next_nonce: nonce, flying: BTreeMap::new() }
    }

    pub(super) fn next_nonce(&self) -> u64 {
        self.next_nonce
    }

    pub(super) fn has_room(&self) -> bool {
        self.flying.len() < FLIGHTS_MAX
    }

    pub(super) fn is_empty(&self) -> bool {
        self.flying.is_empty()
    }

    pub(super) fn go(&mut self, batch: Arc<Numbered>, stakes: Vec<Stake<R>>, proposed: u64) {
        self.next_nonce = batch.nonce.wrapping_add(1);
        self.flying.insert(batch.nonce, Flight { batch, stakes, proposed });
    }

    pub(super) fn land(&mut self, nonce: u64) -> Option<Flight<R>> {
        self.flying.remove(&nonce)
    }

    /// Removes the keyless waiters whose deadline has passed.
    pub(super) fn overdue(&mut self, now: engine::LogTime) -> Vec<Waiter<R>> {
        let stakes = self.flying.values_mut().flat_map(|flight| &mut flight.stakes);
        stakes.filter_map(|stake| stake.waiter.take_if(|waiter| waiter.not_after < now)).collect()
    }

    /// Removes all batches and returns their keyless waiters.
    pub(super) fn drain(&mut self) -> Vec<Waiter<R>> {
        let flying = std::mem::take(&mut self.flying);
        flying.into_values().flat_map(|flight| flight.stakes).filter_map(|stake| stake.waiter).collect()
    }
}

/// Reverses the batch if the `NewestFirst` bug is injected.
#[cfg(feature = "planted")]
pub(super) fn planted_order<R>(next: &mut [Item<R>]) {
    if engine::planted::has(engine::planted::Bug::NewestFirst) {
        next.reverse();
    }
}
