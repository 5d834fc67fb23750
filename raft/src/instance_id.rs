//! The id of a data directory, which tells a node's successive directories apart (ADR 39).
//!
//! A node's first directory has a random UUID of version 4. Each rejoin gives it one of version 8, which has the
//! generation in its first 32 bits and keeps the other bits. Those show that both belong to the same cluster.

const VERSION_MASK: u128 = 0xf << 76;
const VERSION_8: u128 = 8 << 76;
const GENERATION_SHIFT: u32 = 96;
const LINEAGE_MASK: u128 = ((1 << GENERATION_SHIFT) - 1) & !VERSION_MASK;

/// Returns 0 for a directory that no rejoin has created.
pub fn generation(id: u128) -> u32 {
    if id & VERSION_MASK == VERSION_8 { (id >> GENERATION_SHIFT) as u32 } else { 0 }
}

/// Returns the id of the directory that follows `id` as `generation`.
pub fn with_generation(id: u128, generation: u32) -> u128 {
    u128::from(generation) << GENERATION_SHIFT | VERSION_8 | id & LINEAGE_MASK
}

/// Returns whether a rejoin has put the directory `later` in place of `earlier`, or of one of its successors.
pub fn succeeds(later: u128, earlier: u128) -> bool {
    later & LINEAGE_MASK == earlier & LINEAGE_MASK && generation(later) > generation(earlier)
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn only_a_later_generation_of_the_same_directory_succeeds_it() {
        let first = Uuid::new_v4().as_u128();
        let second = with_generation(first, 1);
        let last = with_generation(second, u32::MAX);
        assert_eq!([first, second, last, u128::MAX].map(generation), [0, 1, u32::MAX, 0]);

        assert!(succeeds(second, first) && succeeds(last, first) && succeeds(last, second));
        assert!(!succeeds(first, second) && !succeeds(second, second));
        assert!(!succeeds(second, Uuid::new_v4().as_u128()));
    }
}
