//! JWT verification.

use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use engine::{BuyerId, LogTime};
use jsonwebtoken::{decode, decode_header};

use super::claims::{Claims, Proof};
use super::cryptography;
use super::keys::Keys;
use super::memory::Memory;
use super::refusal::Refusal;
use super::terms::Terms;

/// Verifier of buyer JWTs. Clones are cheap and share their keys and cache.
#[derive(Clone)]
pub struct Jwt(Arc<Judge>);

struct Judge {
    terms: Terms,
    bench: RwLock<Arc<Bench>>,
}

/// A key set and the tokens verified with it. Replacing the keys also discards the cache.
struct Bench {
    keys: Keys,
    memory: Memory,
}

impl Jwt {
    /// Creates a verifier that accepts tokens signed with one of `keys` that satisfy `policy`.
    pub fn new(terms: Terms, keys: Keys) -> Jwt {
        cryptography::choose();
        Jwt(Arc::new(Judge { terms, bench: RwLock::new(Bench::new(keys)) }))
    }

    /// Replaces all keys and clears the cache.
    pub fn replace(&self, keys: Keys) {
        *self.0.bench.write().unwrap_or_else(PoisonError::into_inner) = Bench::new(keys);
    }

    /// Verifies `token` at `now` and returns its buyer.
    ///
    /// A cached token costs one hash. Any other token costs a signature check, which for ES256 exceeds all
    /// other work for a refused attempt (`benches/tokens.rs`).
    ///
    /// # Errors
    /// Returns a [`JwtError`] whose message is suitable for the client.
    pub fn buyer(&self, token: &[u8], now: LogTime) -> Result<BuyerId, Refusal> {
        let bench = Arc::clone(&self.0.bench.read().unwrap_or_else(PoisonError::into_inner));
        let name = bench.memory.name(token);
        let proof = match bench.memory.recall(name) {
            Some(proof) => proof,
            None => {
                let proof = bench.check(token, &self.0.terms)?;
                bench.memory.keep(name, proof.clone());
                proof
            }
        };
        proof.at(now, self.0.terms.leeway)
    }
}

impl Bench {
    fn new(keys: Keys) -> Arc<Bench> {
        Arc::new(Bench { keys, memory: Memory::new() })
    }

    fn check(&self, token: &[u8], terms: &Terms) -> Result<Proof, Refusal> {
        let header = decode_header(token).map_err(|_| Refusal::NoJwt)?;
        let mut refused = Refusal::UnknownKey;
        for key in self.keys.meant(&header)? {
            match decode::<Claims>(token, &key.decoding, &terms.validation(key.algorithm)) {
                Ok(token) => return token.claims.read(),
                Err(error) => refused = error.into(),
            }
            if refused != Refusal::Signature {
                break;
            }
        }
        Err(refused)
    }
}

/// Omits the keys.
impl fmt::Debug for Jwt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JwtVerifier").field("policy", &self.0.terms).finish_non_exhaustive()
    }
}
