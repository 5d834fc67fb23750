//! A verification key, bound to a single algorithm.

use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, KeyAlgorithm, KeyOperations, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind};

use super::spki;

/// Minimum HS256 secret length: the size of the hash (RFC 7518, section 3.2).
const SECRET_MIN: usize = 32;
/// Accepted RSA modulus sizes, without leading zeros.
const MODULUS: std::ops::RangeInclusive<usize> = 256..=1_024;
/// Size of an uncompressed P-256 point.
const POINT: usize = 65;
const EDWARDS: usize = 32;

/// Reason for rejecting a key or key set. Never contains key material.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadKey {
    /// The secret is short enough to brute-force from a signed token.
    #[error("a secret of {0} bytes is too short for HS256, which requires at least 32")]
    Short(usize),
    /// The key is invalid for its type.
    #[error(
        "key {0} is malformed; RSA requires 2048 to 8192 bits, EC requires P-256 and OKP requires Ed25519"
    )]
    Malformed(String),
    /// The input contains a private key.
    #[error(
        "found a private key, which lets anyone who can read this file sign tokens; use the public key \
         (`openssl pkey -pubout`) or a JWKS without `d`"
    )]
    Private,
    /// The input is neither a JWKS nor PEM.
    #[error("neither a JWKS ({{\"keys\": [...]}}) nor PEM public keys (-----BEGIN PUBLIC KEY-----)")]
    Unreadable,
    /// The input has no usable key.
    #[error("no signature key for HS256, RS256, ES256 or EdDSA found")]
    None,
    /// A limit on the number of keys is exceeded.
    #[error("more than {most} {what}")]
    TooMany {
        /// The limit.
        most: usize,
        /// The kind of keys that the limit applies to.
        what: &'static str,
    },
}

#[derive(Clone, Debug)]
pub(super) struct Key {
    /// The `kid` by which tokens select this key.
    pub(super) id: Option<String>,
    pub(super) algorithm: Algorithm,
    pub(super) decoding: DecodingKey,
}

impl Key {
    /// Creates an HS256 key from a secret shared with the issuer.
    pub(super) fn secret(secret: &[u8]) -> Result<Key, BadKey> {
        let short = || BadKey::Short(secret.len());
        let decoding = DecodingKey::from_secret(secret).map_err(|_| short())?;
        if secret.len() < SECRET_MIN {
            return Err(short());
        }
        Ok(Key { id: None, algorithm: Algorithm::HS256, decoding })
    }

    /// Parses a key from a PEM file. `number` is its 1-based position, for error messages.
    pub(super) fn of_spki(der: &[u8], number: usize) -> Result<Key, BadKey> {
        let malformed = || BadKey::Malformed(format!("number {number}"));
        let (algorithm, decoding) = spki::read(der).ok_or_else(malformed)?;
        Key { id: None, algorithm, decoding }.checked().ok_or_else(malformed)
    }

    /// Parses a key from a JWKS. `number` is its 1-based position, for error messages. Returns `None` for a
    /// key with another use or algorithm, which must be ignored (RFC 7517, section 5).
    pub(super) fn of_jwk(jwk: &Jwk, number: usize) -> Result<Option<Key>, BadKey> {
        let Some(algorithm) = algorithm_of(jwk) else { return Ok(None) };
        let id = jwk.common.key_id.clone();
        let malformed = || BadKey::Malformed(id.clone().unwrap_or_else(|| format!("number {number}")));
        let decoding = DecodingKey::from_jwk(jwk).map_err(|_| malformed())?;
        let key = Key { id: id.clone(), algorithm, decoding };
        key.checked().map(Some).ok_or_else(malformed)
    }

    /// Validates the key size and normalizes the key to the form that ring expects.
    fn checked(self) -> Option<Key> {
        let decoding = match (self.algorithm, self.decoding.kind()) {
            (Algorithm::HS256, DecodingKeyKind::SecretOrDer(secret)) if secret.len() >= SECRET_MIN => None,
            (Algorithm::ES256, DecodingKeyKind::SecretOrDer(point)) if point.len() == POINT => None,
            (Algorithm::EdDSA, DecodingKeyKind::SecretOrDer(key)) if key.len() == EDWARDS => None,
            (Algorithm::RS256, DecodingKeyKind::RsaModulusExponent { n, e }) => {
                let (n, e) = (without_zeros(n), without_zeros(e));
                let fits = MODULUS.contains(&n.len()) && !e.is_empty();
                Some(fits.then(|| DecodingKey::from_rsa_raw_components(n, e))?)
            }
            _ => return None,
        };
        Some(match decoding {
            Some(decoding) => Key { decoding, ..self },
            None => self,
        })
    }
}

/// Returns the algorithm implied by the key type, unless `alg`, `use` or `key_ops` contradicts it.
fn algorithm_of(jwk: &Jwk) -> Option<Algorithm> {
    let algorithm = match &jwk.algorithm {
        AlgorithmParameters::OctetKey(_) => Algorithm::HS256,
        AlgorithmParameters::RSA(_) => Algorithm::RS256,
        AlgorithmParameters::EllipticCurve(key) if key.curve == EllipticCurve::P256 => Algorithm::ES256,
        AlgorithmParameters::OctetKeyPair(key) if key.curve == EllipticCurve::Ed25519 => Algorithm::EdDSA,
        _ => return None,
    };
    let common = &jwk.common;
    let is_for_it = common.key_algorithm.is_none_or(|own| own == KeyAlgorithm::from(algorithm))
        && common.public_key_use.as_ref().is_none_or(|own| *own == PublicKeyUse::Signature)
        && common.key_operations.as_ref().is_none_or(|own| own.contains(&KeyOperations::Verify));
    is_for_it.then_some(algorithm)
}

/// Strips leading zero bytes, which ring rejects. DER adds one if the high bit is set, and some JWK producers
/// do too.
fn without_zeros(number: &[u8]) -> &[u8] {
    let zeros = number.iter().take_while(|&&byte| byte == 0).count();
    &number[zeros..]
}
