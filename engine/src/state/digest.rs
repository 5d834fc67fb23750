//! The state hash, which replicas compare to detect divergence. It is a wrapping sum of one digest per
//! object, so it can be updated incrementally and does not depend on storage order.

use bincode::Encode;

use crate::codec;
use crate::types::command::Register;

/// 2^64 divided by the golden ratio: an odd constant that mixes bits well.
const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

/// Multiplies to 128 bits and XORs the two halves.
#[expect(clippy::cast_possible_truncation, reason = "each cast selects one half of the product")]
pub(crate) fn folded_multiply(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    (product as u64) ^ ((product >> 64) as u64)
}

/// A domain separator, so that objects of different kinds hash differently.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Scalars = 1,
    Product,
    Reservation,
    Order,
    Refund,
    Idempotency,
    Text,
    Saga,
    ProviderRefund,
    Outbox,
    Consumer,
    ProviderCursor,
    Journal,
    ArchiveGeneration,
    ArchiveFile,
    ArchivedUnits,
    Erasure,
    AccessListCount,
    AccessList,
    AccessEntry,
    Register,
}

/// Returns the digest of the register, an opaque compare-and-set value that the shard stores for the node. It
/// is 0 if the register was never written, so that states from earlier releases keep their hash.
pub(crate) fn of_register(register: &Register) -> u64 {
    if register.version == 0 {
        return 0;
    }
    Mixer::new(Kind::Register).word(register.version).bytes(&register.value).finish()
}

/// Computes the digest of one object.
#[derive(Clone, Copy)]
pub(crate) struct Mixer(u64);

impl Mixer {
    pub(crate) fn new(kind: Kind) -> Mixer {
        Mixer(0x243f_6a88_85a3_08d3).word(kind as u64)
    }

    pub(crate) fn word(self, word: u64) -> Mixer {
        Mixer(folded_multiply(self.0 ^ word, MULTIPLIER).wrapping_add(0x1319_8a2e_0370_7344))
    }

    /// Mixes in two 32-bit numbers as one word.
    pub(crate) fn pair(self, high: u32, low: u32) -> Mixer {
        self.word((u64::from(high) << 32) | u64::from(low))
    }

    pub(crate) fn id(self, id: [u8; 16]) -> Mixer {
        let [a, b, c, d, e, f, g, h, rest @ ..] = id;
        self.word(u64::from_le_bytes([a, b, c, d, e, f, g, h])).word(u64::from_le_bytes(rest))
    }

    /// Mixes in a length-prefixed byte string.
    pub(crate) fn bytes(self, bytes: &[u8]) -> Mixer {
        let (words, rest) = bytes.as_chunks();
        let mix = self.word(bytes.len() as u64);
        let mix = words.iter().fold(mix, |mix, word| mix.word(u64::from_le_bytes(*word)));
        match rest {
            [] => mix,
            _ => mix.word(rest.iter().rev().fold(0, |word, &byte| (word << 8) | u64::from(byte))),
        }
    }

    /// Mixes in the binary encoding of `value`.
    pub(crate) fn encoded(self, value: &impl Encode) -> Mixer {
        let mut bytes = Vec::with_capacity(512);
        codec::encode_into(value, &mut bytes);
        self.bytes(&bytes)
    }

    /// Mixes in an optional string. `None` differs from the empty string.
    pub(crate) fn text(self, text: Option<&str>) -> Mixer {
        match text {
            None => self.word(u64::MAX),
            Some(text) => self.bytes(text.as_bytes()),
        }
    }

    pub(crate) fn finish(self) -> u64 {
        folded_multiply(self.0 ^ 0xa409_3822_299f_31d0, 0xd6e8_feb8_6659_fd93)
    }
}

pub(crate) fn of_id(id: [u8; 16]) -> u64 {
    Mixer::new(Kind::Text).id(id).finish()
}

/// The sum of all object digests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DigestSum(u64);

impl DigestSum {
    pub(crate) fn add(&mut self, digest: u64) {
        self.0 = self.0.wrapping_add(digest);
    }

    pub(crate) fn subtract(&mut self, digest: u64) {
        self.0 = self.0.wrapping_sub(digest);
    }

    pub(crate) fn replace(&mut self, old: u64, new: u64) {
        self.subtract(old);
        self.add(new);
    }

    pub(crate) fn sum(self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_input_bit_flips_about_half_the_hash() {
        let base = Mixer::new(Kind::Order).word(12_345).finish();
        for bit in 0..64 {
            let other = Mixer::new(Kind::Order).word(12_345 ^ (1 << bit)).finish();
            assert!((10..=54).contains(&(base ^ other).count_ones()), "bit {bit}");
        }
    }

    #[test]
    fn kind_length_and_absence_change_the_hash() {
        let mix = Mixer::new(Kind::Text);
        let hashes = [
            mix.text(None).finish(),
            mix.text(Some("")).finish(),
            mix.text(Some("a")).finish(),
            mix.text(Some("a\0")).finish(),
            Mixer::new(Kind::Order).text(Some("a")).finish(),
        ];
        for (index, hash) in hashes.iter().enumerate() {
            assert!(!hashes[index + 1..].contains(hash));
        }
    }
}
