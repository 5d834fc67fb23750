//! The state hash, which replicas compare to detect divergence. It is a wrapping sum of one digest per
//! object, so it can be updated incrementally and does not depend on storage order.

use bincode::Encode;

use crate::codec;
use crate::containers::hashing::folded_multiply;
use crate::types::Recovery;
use crate::types::command::CasRegister;

/// 2^64 divided by the golden ratio: an odd constant that mixes bits well.
const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

/// A domain separator, so that objects of different kinds hash differently.
#[derive(Clone, Copy)]
pub(crate) enum DigestKind {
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
    CasValue,
    Recovery,
    Sale,
    SignIn,
    SignInRevocation,
    Quota,
    CodeSetCount,
    CodeSet,
    Code,
    Activity,
    Revocation,
    Cancellation,
    Report,
    Storefront,
    ImagePart,
    StaffToken,
    AccountLink,
}

/// Returns the digest of the shard's compare-and-set value (opaque bytes that the server stores in the
/// shard). Earlier releases had no such value, so an unwritten value has digest 0 to keep their state hashes
/// valid.
pub(crate) fn cas_value_digest(cas_value: &CasRegister) -> u64 {
    if cas_value.version == 0 {
        return 0;
    }
    DigestMixer::new(DigestKind::CasValue).mix_u64(cas_value.version).mix_bytes(&cas_value.value).finish()
}

/// Returns 0 for the default value, which keeps the state hashes of earlier state machine versions valid.
pub(crate) fn recovery_digest(recovery: &Recovery) -> u64 {
    if *recovery == Recovery::default() {
        return 0;
    }
    // Until the first leader decides it, the pause is each node's own option.
    let agreed = Recovery { is_paused: recovery.is_paused || recovery.awaits_init, ..recovery.clone() };
    DigestMixer::new(DigestKind::Recovery).mix_encoded(&agreed).finish()
}

/// Computes the digest of one object.
#[derive(Clone, Copy)]
pub(crate) struct DigestMixer(u64);

impl DigestMixer {
    pub(crate) fn new(kind: DigestKind) -> DigestMixer {
        DigestMixer(0x243f_6a88_85a3_08d3).mix_u64(kind as u64)
    }

    pub(crate) fn mix_u64(self, word: u64) -> DigestMixer {
        DigestMixer(folded_multiply(self.0 ^ word, MULTIPLIER).wrapping_add(0x1319_8a2e_0370_7344))
    }

    /// Mixes in two 32-bit numbers as one word.
    pub(crate) fn mix_u32_pair(self, high: u32, low: u32) -> DigestMixer {
        self.mix_u64((u64::from(high) << 32) | u64::from(low))
    }

    pub(crate) fn mix_id(self, id: [u8; 16]) -> DigestMixer {
        let [a, b, c, d, e, f, g, h, rest @ ..] = id;
        self.mix_u64(u64::from_le_bytes([a, b, c, d, e, f, g, h])).mix_u64(u64::from_le_bytes(rest))
    }

    /// Mixes in a length-prefixed byte string.
    pub(crate) fn mix_bytes(self, bytes: &[u8]) -> DigestMixer {
        let (words, rest) = bytes.as_chunks();
        let mixer = self.mix_u64(bytes.len() as u64);
        let mixer = words.iter().fold(mixer, |mix, word| mix.mix_u64(u64::from_le_bytes(*word)));
        match rest {
            [] => mixer,
            _ => mixer.mix_u64(rest.iter().rev().fold(0, |word, &byte| (word << 8) | u64::from(byte))),
        }
    }

    /// Mixes in the binary encoding of `value`.
    pub(crate) fn mix_encoded(self, value: &impl Encode) -> DigestMixer {
        let mut bytes = Vec::with_capacity(512);
        codec::encode_into(value, &mut bytes);
        self.mix_bytes(&bytes)
    }

    /// Mixes in an optional string. `None` differs from the empty string.
    pub(crate) fn mix_text(self, text: Option<&str>) -> DigestMixer {
        match text {
            None => self.mix_u64(u64::MAX),
            Some(text) => self.mix_bytes(text.as_bytes()),
        }
    }

    pub(crate) fn finish(self) -> u64 {
        folded_multiply(self.0 ^ 0xa409_3822_299f_31d0, 0xd6e8_feb8_6659_fd93)
    }
}

pub(crate) fn id_digest(id: [u8; 16]) -> u64 {
    DigestMixer::new(DigestKind::Text).mix_id(id).finish()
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
        let base = DigestMixer::new(DigestKind::Order).mix_u64(12_345).finish();
        for bit in 0..64 {
            let other = DigestMixer::new(DigestKind::Order).mix_u64(12_345 ^ (1 << bit)).finish();
            assert!((10..=54).contains(&(base ^ other).count_ones()), "bit {bit}");
        }
    }

    #[test]
    fn digest_depends_on_kind_and_text_length_and_tells_none_from_empty() {
        let mixer = DigestMixer::new(DigestKind::Text);
        let hashes = [
            mixer.mix_text(None).finish(),
            mixer.mix_text(Some("")).finish(),
            mixer.mix_text(Some("a")).finish(),
            mixer.mix_text(Some("a\0")).finish(),
            DigestMixer::new(DigestKind::Order).mix_text(Some("a")).finish(),
        ];
        for (index, hash) in hashes.iter().enumerate() {
            assert!(!hashes[index + 1..].contains(hash));
        }
    }
}
