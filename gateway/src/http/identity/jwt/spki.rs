//! Reads the `SubjectPublicKeyInfo` (RFC 5280, section 4.1.2.7) of RSA, P-256 and Ed25519 keys, alone or
//! in a certificate. x509-parser's own types would refuse usable keys, such as one with a padded modulus.

use jsonwebtoken::{Algorithm, DecodingKey};
use x509_parser::asn1_rs::{Any, FromDer};

/// Fixed DER prefix of a P-256 key (RFC 5480).
const P256_PREFIX: &[u8] = b"\x30\x59\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\x03\x42\x00";
/// Fixed DER prefix of an Ed25519 key (RFC 8410).
const ED25519_PREFIX: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";
/// Content of the RSA `AlgorithmIdentifier` sequence (RFC 3279).
const RSA_ALGORITHM: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01\x05\x00";
/// Start of the RSASSA-PSS `AlgorithmIdentifier` sequence (RFC 4055). Its parameters are optional.
const RSA_PSS_ALGORITHM: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a";

const SEQUENCE_TAG: u8 = 0x30;
const BIT_STRING_TAG: u8 = 0x03;
const INTEGER_TAG: u8 = 0x02;
const CERTIFICATE_VERSION_TAG: u8 = 0xa0;

/// Returns the key and its algorithms, or `None` if the key type is unsupported.
pub(super) fn parse(der: &[u8]) -> Option<(&'static [Algorithm], DecodingKey)> {
    if let Some(point) = der.strip_prefix(P256_PREFIX) {
        return Some((&[Algorithm::ES256], DecodingKey::from_ec_der(point)));
    }
    if let Some(key) = der.strip_prefix(ED25519_PREFIX) {
        return Some((&[Algorithm::EdDSA], DecodingKey::from_ed_der(key)));
    }
    parse_rsa(der)
}

/// Returns the `SubjectPublicKeyInfo` of a certificate (RFC 5280, section 4.1). Identity providers use
/// self-signed certificates only as containers for keys, so the other fields are not checked.
pub(super) fn find_in_certificate(der: &[u8]) -> Option<&[u8]> {
    let (certificate, _) = split_element(der, SEQUENCE_TAG)?;
    let (fields, _) = split_element(certificate, SEQUENCE_TAG)?;
    let mut fields = split_element(fields, CERTIFICATE_VERSION_TAG).map_or(fields, |(_, rest)| rest);
    // Skip the serial number, signature algorithm, issuer, validity and subject.
    for tag in [INTEGER_TAG, SEQUENCE_TAG, SEQUENCE_TAG, SEQUENCE_TAG, SEQUENCE_TAG] {
        (_, fields) = split_element(fields, tag)?;
    }
    let (_, rest) = split_element(fields, SEQUENCE_TAG)?;
    Some(&fields[..fields.len() - rest.len()])
}

fn parse_rsa(der: &[u8]) -> Option<(&'static [Algorithm], DecodingKey)> {
    let (public_key_info, _) = split_element(der, SEQUENCE_TAG)?;
    let (algorithm, rest) = split_element(public_key_info, SEQUENCE_TAG)?;
    let (bits, _) = split_element(rest, BIT_STRING_TAG)?;
    let (key, _) = split_element(bits.strip_prefix(b"\0")?, SEQUENCE_TAG)?;
    let (modulus, rest) = split_element(key, INTEGER_TAG)?;
    let (exponent, _) = split_element(rest, INTEGER_TAG)?;
    let algorithms: &[Algorithm] = match algorithm {
        RSA_ALGORITHM => &[Algorithm::RS256, Algorithm::PS256],
        _ if algorithm.starts_with(RSA_PSS_ALGORITHM) => &[Algorithm::PS256],
        _ => return None,
    };
    Some((algorithms, DecodingKey::from_rsa_raw_components(modulus, exponent)))
}

/// Splits `der` into the content of its first element and the remaining bytes, if that element has `tag`.
fn split_element(der: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    let (rest, element) = Any::from_der(der).ok()?;
    der.starts_with(&[tag]).then_some((element.data, rest))
}
