//! A product's stock can be split across several shards, and each shard's share is called a lane. This module
//! assigns lanes to shards and buyers to lanes.

use crate::containers::hashing;
use crate::types::{BuyerId, ProductId, ShardId};

/// Returns the shard of a product's lane. Lane 0 is on the shard that the product's id maps to, and the other
/// lanes are on the next shards, wrapping around. This mapping must never change.
pub fn lane_shard(product: &ProductId, lane: u16, shard_count: u16) -> ShardId {
    let shard = (u32::from(product.shard(shard_count).0) + u32::from(lane)) % u32::from(shard_count.max(1));
    ShardId(u16::try_from(shard).expect("a remainder of a u16 divisor fits in u16"))
}

/// Returns the lane that serves `buyer` for `product`. The result must be the same on every node and never
/// change, so the hash has no secret key. A buyer could therefore pick an id that maps to a chosen lane. That
/// gives no advantage, because stock moves to whichever lane needs it.
pub fn home_lane(product: &ProductId, buyer: &BuyerId, lane_count: u16) -> u16 {
    let hash = hashing::hash_text(&product_seed(product), buyer);
    u16::try_from(hash % u64::from(lane_count.max(1))).unwrap_or(0)
}

/// Returns a hash key that distributes buyers differently for each product.
fn product_seed(product: &ProductId) -> [u8; 16] {
    let mut seed = [0; 16];
    seed[..8].copy_from_slice(&hashing::hash_text(&[0; 16], product).to_le_bytes());
    seed
}

#[cfg(test)]
mod tests {
    use super::*;

    fn home_lanes(product: &str, lane_count: u16) -> Vec<u16> {
        let product = product.parse().expect("valid id");
        let buyer = |number: u32| format!("buyer-{number}").parse().expect("valid id");
        (0..1_600).map(|number| home_lane(&product, &buyer(number), lane_count)).collect()
    }

    #[test]
    fn home_lane_is_stable() {
        assert_eq!(home_lanes("shoe.42", 16)[..12], LANES_IN_RELEASED_VERSIONS);
    }

    /// The lanes that released versions assign to the first twelve buyers. The assignment must not change:
    /// only a buyer's own lane counts that buyer's units, so a reassigned buyer could exceed the purchase
    /// limit.
    const LANES_IN_RELEASED_VERSIONS: [u16; 12] = [2, 10, 2, 3, 3, 3, 9, 7, 4, 15, 12, 11];

    #[test]
    fn buyers_spread_evenly_and_differently_per_product() {
        let (one, other) = (home_lanes("shoe.42", 16), home_lanes("shoe.43", 16));
        for lane in 0..16 {
            let count = one.iter().filter(|assigned| **assigned == lane).count();
            assert!((60..=150).contains(&count), "{count} of 1,600 buyers at lane {lane} of 16");
        }
        let same_count = one.iter().zip(&other).filter(|(one, other)| one == other).count();
        assert!(same_count < 200, "{same_count} of 1,600 buyers have the same lane for both products");
    }
}
