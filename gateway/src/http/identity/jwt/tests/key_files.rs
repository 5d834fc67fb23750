//! Tests parsing and reloading of the files that hold JWT verification keys.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use proptest::prelude::*;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use serde_json::json;

use super::identity_provider::{
    ED25519_PEM, HS256_SECRET, JWKS, P256_PEM, RSA_PEM, alice_claims, issue_token,
};
use super::{ALGORITHMS, parse_key_set, verify_with_keys};
use crate::http::identity::jwt::error::JwtError;
use crate::http::identity::jwt::key::VerificationKey;
use crate::http::identity::jwt::key_set::KeySet;
use crate::http::identity::jwt::{KeyError, KeyFile, KeyFileError};

#[test]
fn fifth_secret_is_refused_and_not_used() {
    let mut keys = KeySet::default();
    (0..4).for_each(|number| keys.add_hs256_secret(&format!("{number:032}")).expect("within the limit"));
    assert!(matches!(keys.add_hs256_secret(HS256_SECRET), Err(KeyError::TooMany { .. })));
    assert!(verify_with_keys(keys, &issue_token("HS256", &alice_claims())).is_err());
}

#[test]
fn pem_supports_each_key_type() {
    for (pem, key_algorithm) in [(RSA_PEM, "RS256"), (P256_PEM, "ES256"), (ED25519_PEM, "EdDSA")] {
        for token_algorithm in ALGORITHMS {
            let result = verify_with_keys(parse_key_set(pem), &issue_token(token_algorithm, &alice_claims()));
            let expected = if token_algorithm == key_algorithm {
                Ok("alice".to_owned())
            } else {
                Err(JwtError::NoKeyForAlgorithm)
            };
            assert_eq!(result, expected, "{key_algorithm} {token_algorithm}");
        }
    }
    let combined_pem = [RSA_PEM, P256_PEM, ED25519_PEM].concat();
    assert_eq!(
        verify_with_keys(parse_key_set(&combined_pem), &issue_token("ES256", &alice_claims())).as_deref(),
        Ok("alice")
    );
}

/// A self-signed certificate for the key in `RSA_PEM`, made by OpenSSL.
const RSA_CERTIFICATE: &str = include_str!("keys/rsa.crt");

#[test]
fn certificates_supply_their_keys() {
    let certificate = |pkcs8: &[u8]| {
        let key = rcgen::KeyPair::try_from(pkcs8).expect("a key");
        rcgen::CertificateParams::default().self_signed(&key).expect("a certificate").pem()
    };
    let p256 = certificate(include_bytes!("keys/p256.pk8"));
    let ed25519 = certificate(include_bytes!("keys/ed25519.pk8"));
    let pem = [RSA_CERTIFICATE, &p256, &ed25519].concat();
    let certificates_by_key_id =
        json!({ "rsa-1": RSA_CERTIFICATE, "p256-1": p256, "ed25519-1": ed25519 }).to_string();
    for algorithm in ["RS256", "ES256", "EdDSA"] {
        for text in [&pem, &certificates_by_key_id] {
            assert_eq!(
                verify_with_keys(parse_key_set(text), &issue_token(algorithm, &alice_claims())).as_deref(),
                Ok("alice"),
                "{algorithm}"
            );
        }
    }
    let certificate_with_other_key_id = json!({ "rsa-2": RSA_CERTIFICATE }).to_string();
    assert_eq!(
        verify_with_keys(
            parse_key_set(&certificate_with_other_key_id),
            &issue_token("RS256", &alice_claims())
        ),
        Err(JwtError::UnknownKey)
    );
}

proptest! {
    #[test]
    fn damaged_certificates_do_not_panic(changes: [(prop::sample::Index, u8); 3], end: prop::sample::Index) {
        let mut der = CertificateDer::from_pem_slice(RSA_CERTIFICATE.as_bytes()).expect("PEM").to_vec();
        for (index, byte) in changes {
            *index.get_mut(&mut der) = byte;
        }
        drop(VerificationKey::from_certificate(&der, 1));
        prop_assert!(VerificationKey::from_certificate(&der[..end.index(100)], 1).is_err());
    }
}

#[test]
fn identity_provider_key_set_ignores_symmetric_and_malformed_keys() {
    let mut jwks: serde_json::Value = serde_json::from_str(JWKS).expect("JSON");
    let symmetric_key =
        json!({ "kty": "oct", "k": base64::prelude::BASE64_URL_SAFE_NO_PAD.encode(HS256_SECRET) });
    let small_rsa_key = json!({ "kty": "RSA", "n": "AQAB", "e": "AQAB", "kid": "small" });
    jwks["keys"].as_array_mut().expect("keys").extend([symmetric_key, small_rsa_key]);
    let keys = KeySet::parse_published(jwks.to_string().as_bytes()).expect("usable keys");
    assert_eq!(
        verify_with_keys(keys.clone(), &issue_token("RS256", &alice_claims())).as_deref(),
        Ok("alice")
    );
    assert_eq!(
        verify_with_keys(keys, &issue_token("HS256", &alice_claims())),
        Err(JwtError::NoKeyForAlgorithm)
    );
}

#[test]
fn unsupported_jwks_keys_are_ignored() {
    let jwks: serde_json::Value = serde_json::from_str(JWKS).expect("JSON");
    let key_with = |key_index: usize, member: &str, value: &str| {
        let mut key = jwks["keys"][key_index].clone();
        key[member] = json!(value);
        key
    };
    let unsupported = [
        key_with(0, "use", "enc"),
        key_with(0, "alg", "RS512"),
        key_with(0, "alg", "RSA-OAEP"),
        key_with(1, "crv", "P-384"),
        json!({ "kty": "AKP", "kid": "new", "pub": "x" }),
        json!({ "kty": "OKP", "crv": "X25519", "use": "enc", "alg": "ECDH-ES", "x": "x" }),
        json!({ "kty": "EC", "crv": "secp256k1", "alg": "ES256K", "x": "x", "y": "y" }),
        json!({ "kid": 7 }),
    ];
    assert_eq!(
        KeySet::parse(json!({ "keys": unsupported }).to_string().as_bytes()).err(),
        Some(KeyError::NoUsableKey)
    );
    let mut all = unsupported.to_vec();
    all.push(key_with(1, "use", "sig"));
    let all = json!({ "keys": all }).to_string();
    assert_eq!(
        verify_with_keys(parse_key_set(&all), &issue_token("ES256", &alice_claims())).as_deref(),
        Ok("alice")
    );
}

#[test]
fn key_errors_omit_key_material() {
    let secret = "c2l4dGVlbi1sZXR0ZXJz";
    let jwk = |key: serde_json::Value| json!({ "keys": [key] }).to_string();
    let private_key_base64 = BASE64.encode(include_bytes!("keys/ed25519.pk8"));
    let private_key_pem =
        format!("-----BEGIN PRIVATE KEY-----\n{private_key_base64}\n-----END PRIVATE KEY-----\n");
    let cases = [
        (String::new(), "neither a JWKS"),
        ("no keys".to_owned(), "neither a JWKS"),
        ("{".to_owned(), "neither a JWKS"),
        ("{}".to_owned(), "neither a JWKS"),
        (jwk(json!({ "kty": "oct", "k": secret, "kid": "short" })), "short"),
        (jwk(json!({ "kty": "RSA", "n": secret, "e": "AQAB", "kid": "small" })), "small"),
        (jwk(json!({ "kty": "EC", "crv": "P-256", "x": secret, "y": secret })), "number 1"),
        (jwk(json!({ "kty": "OKP", "crv": "Ed25519", "x": "***" })), "number 1"),
        (RSA_PEM.replace("MIIB", "AAAA"), "number 1"),
        (RSA_PEM.replace("-----END", "---END"), "neither a JWKS"),
        (private_key_pem, "openssl pkey -pubout"),
        ([RSA_PEM, RSA_PEM, RSA_PEM, RSA_PEM, RSA_PEM].concat(), "more than 4"),
    ];
    for (text, expected) in cases {
        let error = KeySet::parse(text.as_bytes()).expect_err(&text).to_string();
        assert!(error.contains(expected) && !error.contains(secret), "{expected}: {error}");
    }
}

#[test]
fn reload_reports_only_changes() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("keys");
    assert!(matches!(KeyFile::open(&path), Err(KeyFileError::Unreadable { .. })));
    let write = |text: &str| std::fs::write(&path, text).expect("written");
    write(RSA_PEM);
    let (mut file, keys) = KeyFile::open(&path).expect("keys");
    assert!(verify_with_keys(keys, &issue_token("RS256", &alice_claims())).is_ok());
    assert!(file.reload().is_none());
    write(JWKS);
    let keys = file.reload().expect("file changed").expect("keys");
    assert!(verify_with_keys(keys, &issue_token("ES256", &alice_claims())).is_ok());
    write("broken");
    assert!(matches!(file.reload(), Some(Err(KeyFileError::Invalid { .. }))));
    assert!(file.reload().is_none(), "an error is reported once");
    std::fs::remove_file(&path).expect("removed");
    assert!(matches!(file.reload(), Some(Err(KeyFileError::Unreadable { .. }))));
    assert!(file.reload().is_none());
    write(JWKS);
    assert!(matches!(file.reload(), Some(Ok(_))));
}

#[test]
fn file_over_size_limit_is_rejected() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("keys");
    // The padding follows the keys, so a reader that silently truncated the file would wrongly accept it.
    let write_padded = |bytes: usize| {
        std::fs::write(&path, JWKS.to_owned() + &" ".repeat(bytes - JWKS.len())).expect("written");
    };
    write_padded(1 << 20);
    let (mut file, _) = KeyFile::open(&path).expect("a file at the limit is accepted");
    write_padded((1 << 20) + 1);
    for result in [KeyFile::open(&path).map(|(_, keys)| keys), file.reload().expect("file changed")] {
        let error = result.expect_err("the file is too large").to_string();
        assert!(error.contains("exceeds the limit of 1 MiB"), "{error}");
    }
    assert!(file.reload().is_none(), "an error is reported once");
}
