//! Reads the `SubjectPublicKeyInfo` (RFC 5280, section 4.1.2.7) of RSA, P-256 and Ed25519 keys.

use jsonwebtoken::{Algorithm, DecodingKey};
use x509_parser::oid_registry::{
    OID_EC_P256, OID_KEY_TYPE_EC_PUBLIC_KEY, OID_PKCS1_RSAENCRYPTION, OID_PKCS1_RSASSAPSS, OID_SIG_ED25519,
};
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo};
use x509_parser::public_key::RSAPublicKey;

/// Returns the key and its algorithms, or `None` if the key type is unsupported.
pub(super) fn parse(der: &[u8]) -> Option<(&'static [Algorithm], DecodingKey)> {
    let (_, info) = SubjectPublicKeyInfo::from_der(der).ok()?;
    let key = &*info.subject_public_key.data;
    let kind = &info.algorithm.algorithm;
    let curve = info.algorithm.parameters.as_ref().and_then(|parameters| parameters.as_oid().ok());
    let rsa_key = || {
        let (_, RSAPublicKey { modulus, exponent }) = RSAPublicKey::from_der(key).ok()?;
        Some(DecodingKey::from_rsa_raw_components(modulus, exponent))
    };

    if *kind == OID_KEY_TYPE_EC_PUBLIC_KEY && curve == Some(OID_EC_P256) {
        Some((&[Algorithm::ES256], DecodingKey::from_ec_der(key)))
    } else if *kind == OID_SIG_ED25519 {
        Some((&[Algorithm::EdDSA], DecodingKey::from_ed_der(key)))
    } else if *kind == OID_PKCS1_RSAENCRYPTION {
        Some((&[Algorithm::RS256, Algorithm::PS256], rsa_key()?))
    } else if *kind == OID_PKCS1_RSASSAPSS {
        Some((&[Algorithm::PS256], rsa_key()?))
    } else {
        None
    }
}
