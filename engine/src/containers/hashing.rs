//! Hash functions for a shard's in-memory hash tables. Hashes of client input are keyed with a secret to
//! prevent hash flooding.

use siphasher::sip::SipHasher13;

/// Multiplies to 128 bits and XORs the two halves.
#[expect(clippy::cast_possible_truncation, reason = "each cast selects one half of the product")]
pub(crate) fn folded_multiply(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    (product as u64) ^ ((product >> 64) as u64)
}

/// Hashes a client-controlled string, such as a buyer or product id.
pub(crate) fn hash_text(secret: &[u8; 16], text: &str) -> u64 {
    SipHasher13::new_with_key(secret).hash(text.as_bytes())
}

/// Hashes the random bits of a server-generated id. Clients cannot choose them, so the hash needs no secret.
pub(crate) fn hash_random_bits(random: u64) -> u64 {
    folded_multiply(random ^ 0x2d35_8dcc_aa6c_78a5, 0x9e37_79b9_7f4a_7c15)
}

/// Hashes `scope_hash`, which identifies an idempotency key together with its caller and route. It is
/// already a keyed hash, so this hash needs no secret.
pub(crate) fn hash_scoped_key(scope_hash: &[u8; 16]) -> u64 {
    let [a, b, c, d, e, f, g, h, ..] = *scope_hash;
    hash_random_bits(u64::from_le_bytes([a, b, c, d, e, f, g, h]))
}
