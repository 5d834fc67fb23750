//! Tracks the units that uncommitted reservation requests will take from a product's stock and from a buyer's
//! purchase limits. These claims keep the leader from admitting two requests for the same unit.

use std::collections::hash_map::Entry;

use engine::{Availability, UncommittedStockClaim};

use crate::base::prehashed_map::PrehashedMap;

/// Claimed units, keyed by a hash of the limit that they count against. That limit is a product's stock, a
/// quota, the uses of an access code, or a buyer's purchase limit for a product or product group. A hash
/// collision only makes a request wait unnecessarily.
#[derive(Debug, Default)]
pub(super) struct PendingClaims {
    claimed_units: PrehashedMap<u64, u64>,
}

impl PendingClaims {
    /// Returns whether `availability.claim` still fits within every limit once all pending claims are
    /// counted.
    pub(super) fn allows(&self, availability: &Availability) -> bool {
        let claim = &availability.claim;
        let fits_units = |key: u64, units: u32, free_units: u64| {
            let claimed = self.claimed_units.get(&key).copied().unwrap_or(0);
            claimed.saturating_add(u64::from(units)) <= free_units
        };
        let fits = |key, free_units| fits_units(key, claim.units, free_units);
        fits(claim.product_hash, availability.available)
            && claim.more.iter().all(|claim| fits_units(claim.hash, claim.units, claim.room))
            && fits(claim.product_buyer_hash, availability.allowance)
            && claim
                .group_buyer_hash
                .zip(availability.group_allowance)
                .is_none_or(|(group_buyer_hash, free_units)| fits(group_buyer_hash, free_units))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.claimed_units.is_empty()
    }

    pub(super) fn acquire(&mut self, claim: &UncommittedStockClaim) {
        for_each_limit(claim, |key, units| *self.claimed_units.entry(key).or_default() += u64::from(units));
    }

    pub(super) fn release(&mut self, claim: &UncommittedStockClaim) {
        for_each_limit(claim, |key, units| {
            let Entry::Occupied(mut entry) = self.claimed_units.entry(key) else {
                panic!("claim released without being acquired");
            };
            *entry.get_mut() -= u64::from(units);
            if *entry.get() == 0 {
                entry.remove();
            }
        });
    }
}

/// Not an iterator, because a chain costs more than the lookups.
#[inline(always)]
fn for_each_limit(claim: &UncommittedStockClaim, mut visit: impl FnMut(u64, u32)) {
    visit(claim.product_hash, claim.units);
    visit(claim.product_buyer_hash, claim.units);
    if let Some(hash) = claim.group_buyer_hash {
        visit(hash, claim.units);
    }
    for more in &claim.more {
        visit(more.hash, more.units);
    }
}
