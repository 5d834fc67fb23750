//! The set of verification keys, and key selection for a token.

use jsonwebtoken::jwk::JwkSet;
use jsonwebtoken::{Algorithm, Header};
use rustls_pki_types::pem::{PemObject, SectionKind};
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::key::{BadKey, Key};
use super::refusal::Refusal;

const KEYS_MAX: usize = 64;
/// Maximum number of keys without a `kid` per algorithm. Verifying a token may have to try all of them.
const NAMELESS_MAX: usize = 4;

/// Keys for verifying token signatures.
#[derive(Clone, Debug, Default)]
pub struct Keys(Vec<Key>);

impl Keys {
    /// Adds an HS256 secret shared with the issuer.
    ///
    /// # Errors
    /// Returns [`KeyError`] if the secret is shorter than 32 bytes or the set already has four secrets.
    pub fn add_secret(&mut self, secret: &str) -> Result<(), BadKey> {
        self.0.push(Key::secret(secret.as_bytes())?);
        self.check_numbers()
    }

    /// Parses a JWKS (RFC 7517) or PEM public keys. Ignores JWKS keys with another use or algorithm.
    ///
    /// # Errors
    /// Returns [`KeyError`] if the format is unknown, a key is malformed or no key is usable.
    pub fn read(text: &[u8]) -> Result<Keys, BadKey> {
        let is_json = text.trim_ascii_start().first() == Some(&b'{');
        let keys = if is_json { of_jwks(text)? } else { of_pem(text)? };
        if keys.is_empty() {
            return Err(BadKey::None);
        }
        let keys = Keys(keys);
        keys.check_numbers()?;
        Ok(keys)
    }

    /// Returns the keys of both sets.
    #[must_use]
    pub fn and(&self, others: &Keys) -> Keys {
        Keys(self.0.iter().chain(&others.0).cloned().collect())
    }

    /// Returns whether the set has no keys.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the keys to try for a token: those matching its `kid`, otherwise those without a `kid`,
    /// otherwise (if the token has no `kid`) the only key of its algorithm.
    ///
    /// A key is only used with its own algorithm. This prevents algorithm confusion, where a public key is
    /// used as an HS256 secret.
    pub(super) fn meant(&self, header: &Header) -> Result<Vec<&Key>, Refusal> {
        let fitting: Vec<&Key> = self.0.iter().filter(|key| key.algorithm == header.alg).collect();
        let called = |id: Option<&str>| -> Vec<&Key> {
            fitting.iter().copied().filter(|key| key.id.as_deref() == id).collect()
        };
        let by_name = header.kid.as_deref().map(|id| called(Some(id))).unwrap_or_default();
        let meant = if by_name.is_empty() { called(None) } else { by_name };
        match (fitting.len(), meant.len()) {
            (0, _) => Err(Refusal::Algorithm),
            (1, 0) if header.kid.is_none() => Ok(fitting),
            (_, 0) => Err(Refusal::UnknownKey),
            _ => Ok(meant),
        }
    }

    fn check_numbers(&self) -> Result<(), BadKey> {
        if self.0.len() > KEYS_MAX {
            return Err(BadKey::TooMany { most: KEYS_MAX, what: "keys" });
        }
        let nameless = |algorithm| {
            self.0.iter().filter(|key| key.id.is_none() && key.algorithm == algorithm).count() > NAMELESS_MAX
        };
        let all = [Algorithm::HS256, Algorithm::RS256, Algorithm::ES256, Algorithm::EdDSA];
        if all.into_iter().any(nameless) {
            return Err(BadKey::TooMany {
                most: NAMELESS_MAX,
                what: "keys of one algorithm without a `kid`",
            });
        }
        Ok(())
    }
}

/// Minimal view of a JWKS for detecting private keys by their `d` member (RFC 7518, section 6).
#[derive(Deserialize)]
struct Pairs {
    keys: Vec<Pair>,
}

#[derive(Deserialize)]
struct Pair {
    d: Option<IgnoredAny>,
}

fn of_jwks(text: &[u8]) -> Result<Vec<Key>, BadKey> {
    let set: JwkSet = serde_json::from_slice(text).map_err(|_| BadKey::Unreadable)?;
    let pairs: Pairs = serde_json::from_slice(text).map_err(|_| BadKey::Unreadable)?;
    if pairs.keys.iter().any(|pair| pair.d.is_some()) {
        return Err(BadKey::Private);
    }
    let keys = (1..).zip(&set.keys).map(|(number, jwk)| Key::of_jwk(jwk, number));
    keys.filter_map(Result::transpose).collect()
}

fn of_pem(text: &[u8]) -> Result<Vec<Key>, BadKey> {
    let sections = <(SectionKind, Vec<u8>)>::pem_slice_iter(text);
    let keys = (1..).zip(sections).map(|(number, section)| match section {
        Ok((SectionKind::PublicKey, der)) => Key::of_spki(&der, number),
        Ok((SectionKind::PrivateKey | SectionKind::RsaPrivateKey | SectionKind::EcPrivateKey, _)) => {
            Err(BadKey::Private)
        }
        Ok(_) | Err(_) => Err(BadKey::Unreadable),
    });
    let keys = keys.collect::<Result<Vec<Key>, BadKey>>()?;
    if keys.is_empty() { Err(BadKey::Unreadable) } else { Ok(keys) }
}
