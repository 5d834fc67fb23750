//! Cache of verified tokens, so that repeated requests with one token cost one signature check.

use std::sync::{Mutex, PoisonError};

use ring::rand::{SystemRandom, generate};
use siphasher::sip128::SipHasher24;

use super::claims::Proof;

/// Cache capacity. A slot takes 64 bytes plus the buyer id.
const PLACES: usize = 1 << 16;

/// Direct-mapped cache of verified tokens. An insert overwrites the slot, so the cache never grows and needs
/// no cleanup. An evicted token is verified again.
pub(super) struct Memory {
    places: Box<[Place]>,
    key: [u8; 16],
}

type Place = Mutex<Option<(Name, Proof)>>;

/// 128-bit hash of a token under a secret key, so that an attacker cannot construct a collision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Name(u64, u64);

impl Memory {
    pub(super) fn new() -> Memory {
        let key = generate::<[u8; 16]>(&SystemRandom::new()).expect("the system RNG is available").expose();
        Memory { places: (0..PLACES).map(|_| Mutex::default()).collect(), key }
    }

    /// Hashes a token, at about one nanosecond per byte.
    pub(super) fn name(&self, token: &[u8]) -> Name {
        let name = SipHasher24::new_with_key(&self.key).hash(token);
        Name(name.h1, name.h2)
    }

    pub(super) fn recall(&self, name: Name) -> Option<Proof> {
        let place = self.place(name).lock().unwrap_or_else(PoisonError::into_inner);
        place.as_ref().filter(|(other, _)| *other == name).map(|(_, proof)| proof.clone())
    }

    pub(super) fn keep(&self, name: Name, proof: Proof) {
        *self.place(name).lock().unwrap_or_else(PoisonError::into_inner) = Some((name, proof));
    }

    fn place(&self, name: Name) -> &Place {
        #[allow(clippy::cast_possible_truncation)]
        let number = name.0 as usize % PLACES;
        &self.places[number]
    }
}
