//! What a reservation request will take if it is applied. A leader counts that until the request commits.

use smallvec::SmallVec;

use crate::containers::{StorageSlot, hashing};
use crate::shard::Shard;
use crate::state::products::quotas::Quotas;
use crate::types::quota::QuotaRoom;

impl Shard {
    /// Returns the availability for a command that takes `units` of a product's stock. Unlike
    /// [`Shard::check_reservation_attempt`], it checks nothing and applies no buyer limit. Returns `None` if
    /// the product is unknown.
    pub fn stock_availability(&self, product: &str, units: u32) -> Option<Availability> {
        let slot = self.products.find(self.hash_key.as_ref()?, product)?;
        Some(Availability {
            available: self.products.at(slot).stock.available,
            allowance: u64::MAX,
            group_allowance: None,
            claim: UncommittedStockClaim::new(units, slot, None, 0),
        })
    }
}

/// The stock and the buyer's allowances in the applied state, before the reservation request is counted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Availability {
    pub available: u64,
    /// The units of the product that the buyer may still reserve.
    pub allowance: u64,
    /// The units that the buyer may still reserve across the group, if the group is limited.
    pub group_allowance: Option<u64>,
    pub claim: UncommittedStockClaim,
}

/// The units that a reservation request takes from the product's stock and from the buyer's allowances. The
/// leader sums the claims of uncommitted requests, so that it does not propose more than the stock and the
/// limits allow.
///
/// The hashes are the keys of those sums, and are valid until the shard is reloaded from a snapshot. Clients
/// cannot make the hashes of two buyers collide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UncommittedStockClaim {
    pub units: u32,
    /// The hash of the product.
    pub product_hash: u64,
    /// The hash of the product and the buyer.
    pub product_buyer_hash: u64,
    /// The hash of the product group and the buyer, or `None` if the product has no group limit. With `None`,
    /// the units still count towards any group limit that other products of the group set, but the leader's
    /// sums omit them. A request that the leader proposed may therefore still be refused when it is applied.
    pub group_buyer_hash: Option<u64>,
    /// The claims on quotas, on an access code, and of a cart's other lines. No hash occurs twice.
    pub more: Box<[LimitClaim]>,
}

/// A claim on any limit, with the room that the limit has in the applied state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LimitClaim {
    pub hash: u64,
    pub units: u32,
    pub room: u64,
}

pub(in crate::shard) type Claims = SmallVec<LimitClaim, 12>;

/// Adds `claim` to `claims`, merged with one on the same limit. Returns the units that were claimed before.
pub(in crate::shard) fn add_claim(claims: &mut Claims, claim: LimitClaim) -> u32 {
    let Some(earlier) = claims.iter_mut().find(|earlier| earlier.hash == claim.hash) else {
        claims.push(claim);
        return 0;
    };
    let units = earlier.units;
    earlier.units = units.saturating_add(claim.units);
    earlier.room = earlier.room.min(claim.room);
    units
}

pub(in crate::shard) fn quota_claims(
    quotas: &Quotas,
    product: StorageSlot,
    units: u32,
) -> impl Iterator<Item = LimitClaim> {
    let claim = move |(quota, room): (_, QuotaRoom)| LimitClaim {
        hash: hash_of(3, quota),
        units,
        room: room.available,
    };
    quotas.of_product(product).map(claim)
}

pub(in crate::shard) fn product_hash(product: StorageSlot) -> u64 {
    hash_of(1, product)
}

fn hash_of(kind: u64, number: u32) -> u64 {
    hashing::hash_random_bits(kind << 32 | u64::from(number))
}

impl UncommittedStockClaim {
    /// `group` is the product group's number, or `None` if the product sets no per-buyer limit for its group.
    #[inline(always)]
    pub(in crate::shard) fn new(
        units: u32,
        product: StorageSlot,
        group: Option<u32>,
        buyer_hash: u64,
    ) -> UncommittedStockClaim {
        let product_hash = product_hash(product);
        UncommittedStockClaim {
            units,
            product_hash,
            product_buyer_hash: with_buyer(product_hash, buyer_hash),
            group_buyer_hash: group.map(|group| with_buyer(hash_of(2, group), buyer_hash)),
            more: Box::default(),
        }
    }

    /// Returns the same claim for another buyer. It must not be that of a cart, whose other lines name the buyer too.
    pub(in crate::shard) fn for_buyer(&self, group: u32, buyer_hash: u64) -> UncommittedStockClaim {
        UncommittedStockClaim {
            product_buyer_hash: with_buyer(self.product_hash, buyer_hash),
            group_buyer_hash: self.group_buyer_hash.map(|_| with_buyer(hash_of(2, group), buyer_hash)),
            ..self.clone()
        }
    }
}

fn with_buyer(hash: u64, buyer_hash: u64) -> u64 {
    hashing::hash_random_bits(buyer_hash ^ hash)
}
