//! Remaining stock and buyer quota, and the share of them that an attempt claims.

use crate::state::{Slot, hashing};

/// The stock and quota left in the applied state, before the attempt is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Availability {
    /// The available units of the product.
    pub available: u64,
    /// The units of the product that the buyer may still reserve.
    pub allowance: u64,
    /// The units that the buyer may still reserve across the group, if the group is limited.
    pub group_allowance: Option<u64>,
    /// The units that the attempt takes if it succeeds.
    pub claim: Claim,
}

/// The units that an attempt takes from the product's stock and from the buyer's quotas. Each is identified
/// by a hash, and clients cannot make the buyer hashes collide. The hashes are valid until the shard is
/// reloaded from a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The number of units.
    pub units: u32,
    /// The hash of the product.
    pub product: u64,
    /// The hash of the product and the buyer.
    pub buyer: u64,
    /// The hash of the group and the buyer, if the product has a group limit. Attempts at the group's
    /// unlimited products carry no group claim, so an admitted attempt may still be refused when it is
    /// applied.
    pub group: Option<u64>,
}

impl Claim {
    /// `buyer` is the keyed hash of the buyer's id. `group` is set if the product has a group limit.
    pub(super) fn new(units: u32, product: Slot, group: Option<u32>, buyer: u64) -> Claim {
        let hash_of = |kind: u64, number: u32| hashing::of_random(kind << 32 | u64::from(number));
        let by_buyer = |hash: u64| hashing::of_random(buyer ^ hash);
        let product = hash_of(1, product);
        Claim {
            units,
            product,
            buyer: by_buyer(product),
            group: group.map(|group| by_buyer(hash_of(2, group))),
        }
    }
}
