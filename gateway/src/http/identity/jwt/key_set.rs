//! The set of JWT verification keys, and key selection for a token.

use jsonwebtoken::Algorithm;
use jsonwebtoken::jwk::Jwk;
use rustls_pki_types::pem::{PemObject, SectionKind};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::error::JwtError;
use super::header::Header;
use super::key::{KeyError, VerificationKey};

/// The supported algorithms whose keys an identity provider can publish.
pub(super) const PUBLIC_KEY_ALGORITHMS: [Algorithm; 4] =
    [Algorithm::RS256, Algorithm::PS256, Algorithm::ES256, Algorithm::EdDSA];
const KEYS_MAX: usize = 64;
/// Maximum number of keys without a `kid` per algorithm. Verifying a token may have to try all of them.
const KEYS_WITHOUT_KID_MAX: usize = 4;

#[derive(Clone, Debug, Default)]
pub struct KeySet(Vec<VerificationKey>);

impl KeySet {
    /// Adds an HS256 secret shared with the issuer.
    ///
    /// # Errors
    /// Returns [`KeyError`] if the secret is shorter than 32 bytes or the set already has four secrets.
    pub fn add_hs256_secret(&mut self, secret: &str) -> Result<(), KeyError> {
        let key = VerificationKey::from_secret(secret.as_bytes())?;
        *self = KeySet::new(self.0.iter().cloned().chain([key]).collect())?;
        Ok(())
    }

    /// Parses a JWKS (RFC 7517), a PEM file of public keys and certificates, or a JSON object that maps each
    /// `kid` to a PEM certificate (Firebase's format). Skips JWKS keys with an unsupported type, use or
    /// algorithm.
    ///
    /// # Errors
    /// Returns [`KeyError`] if the format is unknown, a key is malformed or no key is usable.
    pub fn parse(text: &[u8]) -> Result<KeySet, KeyError> {
        KeySet::new(parse_keys(text)?.into_iter().collect::<Result<_, _>>()?)
    }

    /// Like [`KeySet::parse`], for keys that an identity provider publishes. Skips malformed keys, because
    /// the operator cannot remove them. Also skips HS256 secrets, because anyone who reads a published secret
    /// could sign tokens.
    ///
    /// # Errors
    /// Returns [`KeyError`] if the format is unknown or no key is usable.
    pub fn parse_published(text: &[u8]) -> Result<KeySet, KeyError> {
        let keys = parse_keys(text)?.into_iter().flatten();
        KeySet::new(keys.filter(|key| key.algorithms != [Algorithm::HS256]).collect())
    }

    fn new(keys: Vec<VerificationKey>) -> Result<KeySet, KeyError> {
        if keys.is_empty() {
            return Err(KeyError::NoUsableKey);
        }
        let keys = KeySet(keys);
        keys.check_limits()?;
        Ok(keys)
    }

    #[must_use]
    pub fn merge(&self, others: &KeySet) -> KeySet {
        KeySet(self.0.iter().chain(&others.0).cloned().collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the keys to try for a token: the keys with the token's `kid` or, if there are none, the keys
    /// without a `kid`. If the token has no `kid` and only one key supports its algorithm, returns that key.
    ///
    /// A key is only used with its own algorithms. This prevents algorithm confusion, where a public key is
    /// used as an HS256 secret.
    pub(super) fn candidate_keys(&self, header: &Header) -> Result<Vec<&VerificationKey>, JwtError> {
        let keys_for_algorithm: Vec<&VerificationKey> =
            self.0.iter().filter(|key| key.algorithms.contains(&header.alg)).collect();
        let keys_with_kid = |id: Option<&str>| -> Vec<&VerificationKey> {
            keys_for_algorithm.iter().copied().filter(|key| key.id.as_deref() == id).collect()
        };
        let kid_matches = header.kid.as_deref().map(|id| keys_with_kid(Some(id))).unwrap_or_default();
        let candidates = if kid_matches.is_empty() { keys_with_kid(None) } else { kid_matches };
        match (keys_for_algorithm.len(), candidates.len()) {
            (0, _) => Err(JwtError::NoKeyForAlgorithm),
            (1, 0) if header.kid.is_none() => Ok(keys_for_algorithm),
            (_, 0) => Err(JwtError::UnknownKey),
            _ => Ok(candidates),
        }
    }

    fn check_limits(&self) -> Result<(), KeyError> {
        if self.0.len() > KEYS_MAX {
            return Err(KeyError::TooMany { max: KEYS_MAX, kind: "keys" });
        }
        let has_too_many_without_kid = |algorithm| {
            self.0.iter().filter(|key| key.id.is_none() && key.algorithms.contains(&algorithm)).count()
                > KEYS_WITHOUT_KID_MAX
        };
        if PUBLIC_KEY_ALGORITHMS.into_iter().chain([Algorithm::HS256]).any(has_too_many_without_kid) {
            return Err(KeyError::TooMany {
                max: KEYS_WITHOUT_KID_MAX,
                kind: "keys of one algorithm without a `kid`",
            });
        }
        Ok(())
    }
}

/// The keys of a document. Each key has its own `Result`, so that the caller can skip a malformed key.
type ParsedKeys = Vec<Result<VerificationKey, KeyError>>;

fn parse_keys(text: &[u8]) -> Result<ParsedKeys, KeyError> {
    let is_json = text.trim_ascii_start().first() == Some(&b'{');
    if !is_json {
        return parse_pem(text);
    }
    let object: Map<String, Value> = serde_json::from_slice(text).map_err(|_| KeyError::UnknownFormat)?;
    match object.get("keys") {
        Some(Value::Array(keys)) => parse_jwks(keys),
        _ if object.is_empty() => Err(KeyError::UnknownFormat),
        _ => object.iter().map(|(id, pem)| parse_pem_with_kid(id, pem)).collect(),
    }
}

fn parse_jwks(keys: &[Value]) -> Result<ParsedKeys, KeyError> {
    // Only private keys have a `d` member (RFC 7518, section 6).
    if keys.iter().any(|key| !key["d"].is_null()) {
        return Err(KeyError::PrivateKey);
    }
    let parse = |(position, key): (usize, &Value)| {
        let mut key = key.clone();
        if key["alg"] == "Ed25519" {
            key["alg"] = "EdDSA".into();
        }
        VerificationKey::from_jwk(&Jwk::deserialize(key).ok()?, position).transpose()
    };
    Ok((1..).zip(keys).filter_map(parse).collect())
}

/// Parses one member of a `{kid: certificate}` object. Only the first certificate in `pem` is used, because
/// any others belong to its issuers.
fn parse_pem_with_kid(id: &str, pem: &Value) -> Result<Result<VerificationKey, KeyError>, KeyError> {
    let key = parse_pem(pem.as_str().ok_or(KeyError::UnknownFormat)?.as_bytes())?.swap_remove(0);
    let key = key.map_err(|_| KeyError::Malformed(id.to_owned()));
    Ok(key.map(|key| VerificationKey { id: Some(id.to_owned()), ..key }))
}

/// Parses PEM public keys and certificates. On success, the list is not empty.
fn parse_pem(text: &[u8]) -> Result<ParsedKeys, KeyError> {
    let sections = <(SectionKind, Vec<u8>)>::pem_slice_iter(text);
    let keys = (1..).zip(sections).map(|(position, section)| match section {
        Ok((SectionKind::PublicKey, der)) => Ok(VerificationKey::from_spki(&der, position)),
        Ok((SectionKind::Certificate, der)) => Ok(VerificationKey::from_certificate(&der, position)),
        Ok((SectionKind::PrivateKey | SectionKind::RsaPrivateKey | SectionKind::EcPrivateKey, _)) => {
            Err(KeyError::PrivateKey)
        }
        Ok(_) | Err(_) => Err(KeyError::UnknownFormat),
    });
    let keys = keys.collect::<Result<ParsedKeys, KeyError>>()?;
    if keys.is_empty() { Err(KeyError::UnknownFormat) } else { Ok(keys) }
}
