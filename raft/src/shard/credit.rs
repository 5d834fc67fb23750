//! Tracks the stock and buyer quota claimed by uncommitted attempts, so that no unit is claimed twice.

use std::collections::hash_map::Entry;

use engine::{Claim, Room};

use super::hashed::Hashed;

/// Units claimed by uncommitted attempts, keyed by a hash of the stock or quota that they draw on. A hash
/// collision only makes an attempt wait unnecessarily.
#[derive(Debug, Default)]
pub(super) struct Credit {
    taken: Hashed<u64, u64>,
}

impl Credit {
    /// Returns whether an attempt fits in `availability` alongside all pending claims.
    pub(super) fn allows(&self, room: &Room) -> bool {
        let claim = &room.claim;
        let fits = |of: u64, free: u64| {
            let taken = self.taken.get(&of).copied().unwrap_or(0);
            taken.saturating_add(u64::from(claim.units)) <= free
        };
        fits(claim.product, room.available)
            && fits(claim.buyer, room.allowance)
            && claim.group.zip(room.in_group).is_none_or(|(group, free)| fits(group, free))
    }

    pub(super) fn take(&mut self, claim: &Claim) {
        for of in named(claim) {
            *self.taken.entry(of).or_default() += u64::from(claim.units);
        }
    }

    pub(super) fn give_back(&mut self, claim: &Claim) {
        for of in named(claim) {
            let Entry::Occupied(mut entry) = self.taken.entry(of) else {
                panic!("claim released without being acquired");
            };
            *entry.get_mut() -= u64::from(claim.units);
            if *entry.get() == 0 {
                entry.remove();
            }
        }
    }
}

fn named(claim: &Claim) -> impl Iterator<Item = u64> {
    [claim.product, claim.buyer].into_iter().chain(claim.group)
}
