//! Finds product ids that hash to a chosen shard.

use engine::ProductId;

/// Returns a product id that contains `number` and hashes to `shard`.
pub(crate) fn product_id_on_shard(shard: u16, shard_count: u16, number: usize) -> String {
    let mut ids = (0_u32..).map(|suffix| format!("product-{number}-{suffix}"));
    let is_on_shard = |id: &String| ProductId::new(id).expect("a valid id").shard(shard_count).0 == shard;
    ids.find(is_on_shard).expect("some suffix hashes to the shard")
}
