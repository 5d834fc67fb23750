//! Stripe-style ids. An object id is derived from the simulator's seed and the object's serial number.

use sha2::{Digest, Sha256};

const BASE62_ALPHABET: &[u8; 62] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
/// Number of characters after the prefix.
const ID_SUFFIX_LENGTH: usize = 24;

/// Returns the object id for a serial number. The id embeds the serial number, which makes it unique.
pub(crate) fn object_id(prefix: &str, seed: u64, serial: u64) -> String {
    let digest = Sha256::new().chain_update(seed.to_be_bytes()).chain_update(serial.to_be_bytes()).finalize();
    let mut id = String::with_capacity(prefix.len() + 1 + ID_SUFFIX_LENGTH);
    id.push_str(prefix);
    id.push('_');
    let mut remaining = serial;
    let mut serial_digits = [b'A'; 8];
    for digit in serial_digits.iter_mut().rev() {
        *digit = base62_digit(remaining % 62);
        remaining /= 62;
    }
    id.push('3');
    id.extend(serial_digits.iter().map(|byte| char::from(*byte)));
    id.extend(
        digest.iter().take(ID_SUFFIX_LENGTH - 9).map(|byte| char::from(base62_digit(u64::from(*byte) % 62))),
    );
    id
}

/// Returns a random 32-character secret.
pub(crate) fn random_secret() -> String {
    uuid::Uuid::new_v4().simple().to_string()
}

/// Returns a random request id, independent of the seed.
pub(crate) fn random_request_id() -> String {
    let mut id = uuid::Uuid::new_v4().simple().to_string();
    id.truncate(14);
    format!("req_{id}")
}

fn base62_digit(index: u64) -> u8 {
    usize::try_from(index).ok().and_then(|index| BASE62_ALPHABET.get(index)).copied().unwrap_or(b'A')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_deterministic_and_unique() {
        assert_eq!(object_id("pi", 7, 1), object_id("pi", 7, 1));
        let ids: std::collections::BTreeSet<_> =
            (0..10_000).map(|serial| object_id("pi", 7, serial)).collect();
        assert_eq!(ids.len(), 10_000);
        assert!(ids.iter().all(|id| id.len() == 27 && id.starts_with("pi_3")));
    }
}
