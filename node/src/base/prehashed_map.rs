//! Hash map for keys that are already hashes.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

/// A map that does not hash its keys. The keys must be hashes that were computed with a secret, so that
/// clients cannot predict them or force collisions, or hashes of ids that only operators can create.
pub(crate) type PrehashedMap<K, V> = HashMap<K, V, BuildHasherDefault<IdentityHasher>>;

/// Hasher that uses the first eight bytes of a key as its hash.
#[derive(Debug, Default)]
pub(crate) struct IdentityHasher(u64);

impl Hasher for IdentityHasher {
    fn write(&mut self, bytes: &[u8]) {
        if let Some(first) = bytes.first_chunk() {
            self.0 = u64::from_le_bytes(*first);
        }
    }

    fn write_u64(&mut self, key: u64) {
        self.0 = key;
    }

    /// Ignores an array's length prefix, which is the same for all keys of a map.
    fn write_usize(&mut self, _length: usize) {}

    fn finish(&self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use std::hash::BuildHasher;

    use super::*;

    #[test]
    fn keys_are_their_own_hashes() {
        let hasher = BuildHasherDefault::<IdentityHasher>::default();
        assert_eq!(hasher.hash_one(77_u64), 77);
        assert_eq!(hasher.hash_one([9_u8; 16]), u64::from_le_bytes([9; 8]));
    }
}
