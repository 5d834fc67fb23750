//! Tests the defence against JWT algorithm confusion. A key must be used only with its own algorithm,
//! whatever the token's header says.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde_json::json;

use super::identity_provider::{
    ED25519_PEM, HS256_SECRET, JWKS, P256_PEM, RSA_PEM, alice_claims, issue_token, sign, sign_hs256,
    token_with_header,
};
use super::{ALGORITHMS, all_keys, parse_key_set, verify_with_keys};
use crate::http::identity::jwt::error::JwtError;

/// Returns the encodings of the public keys that an attacker could try as an HS256 secret.
fn public_key_encodings() -> Vec<Vec<u8>> {
    let mut encodings = Vec::new();
    for pem in [RSA_PEM, P256_PEM, ED25519_PEM] {
        let body: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
        let der = STANDARD.decode(&body).expect("base 64");
        // The raw key is at the end of the DER encoding, so try each likely key length.
        let raw = [32, 64, 65].map(|length| der[der.len().saturating_sub(length)..].to_vec());
        encodings.extend([
            pem.as_bytes().to_vec(),
            pem.trim_end().as_bytes().to_vec(),
            body.into_bytes(),
            der,
        ]);
        encodings.extend(raw);
    }
    let key_set: serde_json::Value = serde_json::from_str(JWKS).expect("JSON");
    for member in ["n", "x", "y"] {
        let values = key_set["keys"].as_array().expect("keys").iter().filter_map(|key| key[member].as_str());
        for value in values {
            let raw = URL_SAFE_NO_PAD.decode(value);
            encodings.extend([value.as_bytes().to_vec(), raw.expect("base 64")]);
        }
    }
    encodings
}

#[test]
fn public_key_is_not_an_hs256_secret() {
    let encodings = public_key_encodings();
    assert!(encodings.len() > 20);
    for encoding in encodings {
        for kid in [None, Some("rsa-1"), Some("p256-1"), Some("ed25519-1")] {
            let mut header = json!({ "alg": "HS256" });
            if let Some(kid) = kid {
                header["kid"] = json!(kid);
            }
            let forged =
                token_with_header(&header, &alice_claims(), |message| sign_hs256(&encoding, message));
            assert_eq!(
                verify_with_keys(parse_key_set(JWKS), &forged),
                Err(JwtError::NoKeyForAlgorithm),
                "{header}"
            );
            assert_eq!(verify_with_keys(all_keys(), &forged), Err(JwtError::InvalidSignature), "{header}");
        }
    }
}

#[test]
fn alg_none_is_rejected() {
    for none in ["none", "None", "NONE", "nOnE", ""] {
        for signature in [Vec::new(), b"x".to_vec()] {
            let token = token_with_header(&json!({ "alg": none }), &alice_claims(), |_| signature.clone());
            assert_eq!(verify_with_keys(all_keys(), &token), Err(JwtError::Malformed), "{none}");
        }
    }
    let without_alg = token_with_header(&json!({ "typ": "JWT" }), &alice_claims(), |_| Vec::new());
    assert_eq!(verify_with_keys(all_keys(), &without_alg), Err(JwtError::Malformed));
}

#[test]
fn signature_of_other_algorithm_is_rejected() {
    for (claimed_algorithm, signing_algorithm) in
        ALGORITHMS.iter().flat_map(|claimed| ALGORITHMS.map(|used| (*claimed, used)))
    {
        for kid in ["rsa-1", "p256-1", "ed25519-1", "none"] {
            let header = json!({ "alg": claimed_algorithm, "kid": kid });
            let token =
                token_with_header(&header, &alice_claims(), |message| sign(signing_algorithm, message));
            let result = verify_with_keys(all_keys(), &token);
            if claimed_algorithm != signing_algorithm {
                assert!(
                    matches!(result, Err(JwtError::InvalidSignature | JwtError::UnknownKey)),
                    "{header} {result:?}"
                );
            }
        }
    }
}

#[test]
fn unsupported_algorithm_of_same_family_is_rejected() {
    for (algorithm, signed_with) in
        [("HS512", "HS256"), ("RS512", "RS256"), ("PS512", "PS256"), ("ES384", "ES256")]
    {
        let token = token_with_header(&json!({ "alg": algorithm }), &alice_claims(), |message| {
            sign(signed_with, message)
        });
        assert_eq!(verify_with_keys(all_keys(), &token), Err(JwtError::NoKeyForAlgorithm), "{algorithm}");
    }
}

#[test]
fn embedded_jwk_is_ignored() {
    let jwk = json!({ "kty": "oct", "k": "YS1zZWNyZXQtdGhhdC1ub2JvZHktaGFzLXRvbGQtdG8tYW55Ym9keQ" });
    let header = json!({ "alg": "HS256", "jwk": jwk });
    let attacker_secret = b"a-secret-that-nobody-has-told-to-anybody";
    let token = token_with_header(&header, &alice_claims(), |message| sign_hs256(attacker_secret, message));
    assert_eq!(verify_with_keys(all_keys(), &token), Err(JwtError::InvalidSignature));
}

#[test]
fn kid_selects_key() {
    let symmetric_jwk = |kid: &str, secret: &str| {
        let secret = URL_SAFE_NO_PAD.encode(secret);
        json!({ "kty": "oct", "kid": kid, "k": secret })
    };
    let old_secret = "another-secret-of-more-than-32-characters";
    let key_set =
        json!({ "keys": [symmetric_jwk("old", old_secret), symmetric_jwk("new", HS256_SECRET)] }).to_string();
    let verify_with_kid = |kid: Option<&str>| {
        let header = kid.map_or(json!({ "alg": "HS256" }), |kid| json!({ "alg": "HS256", "kid": kid }));
        verify_with_keys(
            parse_key_set(&key_set),
            &token_with_header(&header, &alice_claims(), |message| sign("HS256", message)),
        )
    };
    assert_eq!(verify_with_kid(Some("new")).as_deref(), Ok("alice"));
    assert_eq!(verify_with_kid(Some("old")), Err(JwtError::InvalidSignature));
    assert_eq!(verify_with_kid(Some("none")), Err(JwtError::UnknownKey));
    assert_eq!(verify_with_kid(None), Err(JwtError::UnknownKey), "the key is ambiguous");
    let single_key = json!({ "keys": [symmetric_jwk("new", HS256_SECRET)] }).to_string();
    assert_eq!(
        verify_with_keys(parse_key_set(&single_key), &issue_token("HS256", &alice_claims())).as_deref(),
        Ok("alice"),
        "the only key is used"
    );
}

#[test]
fn rsa_key_accepts_rs256_and_ps256_unless_it_declares_one_algorithm() {
    let jwks_with_algorithm =
        |algorithm: &str| JWKS.replace("\"rsa-1\"", &format!("\"rsa-1\", \"alg\": \"{algorithm}\""));
    let cases = [
        (JWKS.to_owned(), [true, true]),
        (RSA_PEM.to_owned(), [true, true]),
        (jwks_with_algorithm("RS256"), [true, false]),
        (jwks_with_algorithm("PS256"), [false, true]),
        // Changes the object identifier from `rsaEncryption` to `id-RSASSA-PSS`.
        (RSA_PEM.replace("9w0BAQEF", "9w0BAQoF"), [false, true]),
    ];
    for (text, expected) in cases {
        let accepted = ["RS256", "PS256"].map(|algorithm| {
            verify_with_keys(parse_key_set(&text), &issue_token(algorithm, &alice_claims())).is_ok()
        });
        assert_eq!(accepted, expected, "{text}");
    }
    let mislabelled =
        token_with_header(&json!({ "alg": "PS256" }), &alice_claims(), |message| sign("RS256", message));
    assert_eq!(verify_with_keys(all_keys(), &mislabelled), Err(JwtError::InvalidSignature));
}
