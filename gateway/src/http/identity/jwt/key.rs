//! A JWT verification key, with the signature algorithms that it may be used for.

use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, KeyAlgorithm, KeyOperations, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind};

use super::spki;

/// Minimum HS256 secret length: the size of the hash (RFC 7518, section 3.2).
const SECRET_BYTES_MIN: usize = 32;
/// Accepted RSA modulus sizes, without leading zeros.
const RSA_MODULUS_BYTES: std::ops::RangeInclusive<usize> = 256..=1_024;
/// Size of an uncompressed P-256 point.
const P256_POINT_BYTES: usize = 65;
const ED25519_KEY_BYTES: usize = 32;

/// Reason for rejecting a key or key set. Never contains key material.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The secret is short enough to brute-force from a signed token.
    #[error("a secret of {0} bytes is too short for HS256, which requires at least 32")]
    SecretTooShort(usize),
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
    PrivateKey,
    #[error(
        "neither a JWKS ({{\"keys\": [...]}}), a JSON object of certificates by `kid`, nor PEM public keys or \
         certificates (-----BEGIN PUBLIC KEY-----)"
    )]
    UnknownFormat,
    #[error("no signature key for HS256, RS256, PS256, ES256 or EdDSA found")]
    NoUsableKey,
    #[error("more than {max} {kind}")]
    TooMany { max: usize, kind: &'static str },
}

#[derive(Clone, Debug)]
pub(super) struct VerificationKey {
    /// The `kid` by which tokens select this key.
    pub(super) id: Option<String>,
    /// The algorithms that this key may verify. There is exactly one, except that an RSA key without `alg`
    /// allows both RS256 and PS256.
    pub(super) algorithms: &'static [Algorithm],
    pub(super) decoding_key: DecodingKey,
}

impl VerificationKey {
    /// Creates an HS256 key from a secret shared with the issuer.
    pub(super) fn from_secret(secret: &[u8]) -> Result<VerificationKey, KeyError> {
        let too_short = || KeyError::SecretTooShort(secret.len());
        let decoding_key = DecodingKey::from_secret(secret).map_err(|_| too_short())?;
        if secret.len() < SECRET_BYTES_MIN {
            return Err(too_short());
        }
        Ok(VerificationKey { id: None, algorithms: &[Algorithm::HS256], decoding_key })
    }

    /// Parses the DER content of a PEM public key. `position` is its 1-based index in the file, for error
    /// messages.
    pub(super) fn from_spki(der: &[u8], position: usize) -> Result<VerificationKey, KeyError> {
        let malformed = || KeyError::Malformed(format!("number {position}"));
        let (algorithms, decoding_key) = spki::parse(der).ok_or_else(malformed)?;
        VerificationKey { id: None, algorithms, decoding_key }.validated().ok_or_else(malformed)
    }

    /// Like [`VerificationKey::from_spki`], for the DER content of a PEM certificate.
    pub(super) fn from_certificate(der: &[u8], position: usize) -> Result<VerificationKey, KeyError> {
        // Identity providers use self-signed certificates only as containers for keys, so nothing else is checked.
        let certificate = x509_parser::parse_x509_certificate(der);
        VerificationKey::from_spki(
            certificate.map_or(&[][..], |(_, it)| it.tbs_certificate.subject_pki.raw),
            position,
        )
    }

    /// Parses a key from a JWKS. `position` is its 1-based index in the set, for error messages. Returns
    /// `None` if the key is not for signatures or has an unsupported algorithm. Such keys must be ignored
    /// (RFC 7517, section 5).
    pub(super) fn from_jwk(jwk: &Jwk, position: usize) -> Result<Option<VerificationKey>, KeyError> {
        let Some(algorithms) = allowed_algorithms(jwk) else { return Ok(None) };
        let id = jwk.common.key_id.clone();
        let malformed = || KeyError::Malformed(id.clone().unwrap_or_else(|| format!("number {position}")));
        let decoding_key = DecodingKey::from_jwk(jwk).map_err(|_| malformed())?;
        let key = VerificationKey { id: id.clone(), algorithms, decoding_key };
        key.validated().map(Some).ok_or_else(malformed)
    }

    /// Validates the key size and normalizes the key to the form that the `ring` crate expects.
    fn validated(self) -> Option<VerificationKey> {
        use DecodingKeyKind::{RsaModulusExponent, SecretOrDer};
        match (self.algorithms.first()?, self.decoding_key.kind()) {
            (Algorithm::HS256, SecretOrDer(secret)) if secret.len() >= SECRET_BYTES_MIN => Some(self),
            (Algorithm::ES256, SecretOrDer(point)) if point.len() == P256_POINT_BYTES => Some(self),
            (Algorithm::EdDSA, SecretOrDer(key)) if key.len() == ED25519_KEY_BYTES => Some(self),
            (Algorithm::RS256 | Algorithm::PS256, RsaModulusExponent { n, e }) => {
                let n = strip_leading_zeros(n);
                let e = strip_leading_zeros(e);
                let is_valid = RSA_MODULUS_BYTES.contains(&n.len()) && !e.is_empty();
                let decoding_key = is_valid.then(|| DecodingKey::from_rsa_raw_components(n, e))?;
                Some(VerificationKey { decoding_key, ..self })
            }
            _ => None,
        }
    }
}

/// Returns the algorithms that the key's type supports and that its `alg`, `use` and `key_ops` members allow,
/// or `None` if there are none.
fn allowed_algorithms(jwk: &Jwk) -> Option<&'static [Algorithm]> {
    let key_type_algorithms: &[Algorithm] = match &jwk.algorithm {
        AlgorithmParameters::OctetKey(_) => &[Algorithm::HS256],
        AlgorithmParameters::RSA(_) => &[Algorithm::RS256, Algorithm::PS256],
        AlgorithmParameters::EllipticCurve(key) if key.curve == EllipticCurve::P256 => &[Algorithm::ES256],
        AlgorithmParameters::OctetKeyPair(key) if key.curve == EllipticCurve::Ed25519 => &[Algorithm::EdDSA],
        _ => return None,
    };
    let common = &jwk.common;
    let allowed = match common.key_algorithm {
        None => key_type_algorithms,
        Some(declared) => std::slice::from_ref(
            key_type_algorithms.iter().find(|&&implied| KeyAlgorithm::from(implied) == declared)?,
        ),
    };
    let is_for_signatures = common
        .public_key_use
        .as_ref()
        .is_none_or(|declared| *declared == PublicKeyUse::Signature)
        && common.key_operations.as_ref().is_none_or(|declared| declared.contains(&KeyOperations::Verify));
    is_for_signatures.then_some(allowed)
}

/// Strips leading zero bytes, which `ring` rejects. DER adds a zero byte if the high bit is set, and some JWK
/// producers do too.
fn strip_leading_zeros(number: &[u8]) -> &[u8] {
    let zero_count = number.iter().take_while(|&&byte| byte == 0).count();
    &number[zero_count..]
}
