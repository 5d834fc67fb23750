//! Algorithm confusion: a key is used only with its own algorithm, regardless of the token's header.

use serde_json::json;

use super::provider::{ED25519_PEM, JWKS, P256_PEM, RSA_PEM, SECRET, alice, hs256, sign, signed, token};
use super::{ALGORITHMS, Refusal, all_keys, buyer, keys};

/// Returns the encodings of the public keys that an attacker could try as an HS256 secret.
fn public_texts() -> Vec<Vec<u8>> {
    let mut texts = Vec::new();
    for pem in [RSA_PEM, P256_PEM, ED25519_PEM] {
        let body: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
        let der = base64::Engine::decode(&base64::engine::general_purpose::STANDARD, &body).expect("base 64");
        // The raw key, without the SPKI prefix.
        let raw = [32, 64, 65].map(|length| der[der.len().saturating_sub(length)..].to_vec());
        texts.extend([pem.as_bytes().to_vec(), pem.trim_end().as_bytes().to_vec(), body.into_bytes(), der]);
        texts.extend(raw);
    }
    let set: serde_json::Value = serde_json::from_str(JWKS).expect("JSON");
    for member in ["n", "x", "y"] {
        let values = set["keys"].as_array().expect("keys").iter().filter_map(|key| key[member].as_str());
        for value in values {
            let raw = base64::Engine::decode(&base64::engine::general_purpose::URL_SAFE_NO_PAD, value);
            texts.extend([value.as_bytes().to_vec(), raw.expect("base 64")]);
        }
    }
    texts
}

#[test]
fn a_public_key_is_no_secret_of_hs256() {
    let texts = public_texts();
    assert!(texts.len() > 20);
    for text in texts {
        for kid in [None, Some("rsa-1"), Some("p256-1"), Some("ed25519-1")] {
            let mut header = json!({ "alg": "HS256" });
            if let Some(kid) = kid {
                header["kid"] = json!(kid);
            }
            let forged = signed(&header, &alice(), |message| hs256(&text, message));
            assert_eq!(buyer(keys(JWKS), &forged), Err(Refusal::Algorithm), "{header}");
            assert_eq!(buyer(all_keys(), &forged), Err(Refusal::Signature), "{header}");
        }
    }
}

#[test]
fn none_is_no_algorithm() {
    for none in ["none", "None", "NONE", "nOnE", ""] {
        for signature in [Vec::new(), b"x".to_vec()] {
            let token = signed(&json!({ "alg": none }), &alice(), |_| signature.clone());
            assert_eq!(buyer(all_keys(), &token), Err(Refusal::NoJwt), "{none}");
        }
    }
    let without = signed(&json!({ "typ": "JWT" }), &alice(), |_| Vec::new());
    assert_eq!(buyer(all_keys(), &without), Err(Refusal::NoJwt));
}

#[test]
fn a_signature_of_one_algorithm_is_none_of_another() {
    for (one, other) in ALGORITHMS.iter().flat_map(|one| ALGORITHMS.map(|other| (*one, other))) {
        for kid in ["rsa-1", "p256-1", "ed25519-1", "none"] {
            let header = json!({ "alg": one, "kid": kid });
            let token = signed(&header, &alice(), |message| sign(other, message));
            let found = buyer(all_keys(), &token);
            if one != other {
                assert!(matches!(found, Err(Refusal::Signature | Refusal::UnknownKey)), "{header} {found:?}");
            }
        }
    }
}

#[test]
fn other_algorithms_of_the_same_family_are_not_taken() {
    for (algorithm, like) in [("HS512", "HS256"), ("RS512", "RS256"), ("PS256", "RS256"), ("ES384", "ES256")]
    {
        let token = signed(&json!({ "alg": algorithm }), &alice(), |message| sign(like, message));
        assert_eq!(buyer(all_keys(), &token), Err(Refusal::Algorithm), "{algorithm}");
    }
}

#[test]
fn a_key_that_a_token_brings_along_is_not_asked() {
    let jwk = json!({ "kty": "oct", "k": "YS1zZWNyZXQtdGhhdC1ub2JvZHktaGFzLXRvbGQtdG8tYW55Ym9keQ" });
    let header = json!({ "alg": "HS256", "jwk": jwk });
    let own = b"a-secret-that-nobody-has-told-to-anybody";
    let token = signed(&header, &alice(), |message| hs256(own, message));
    assert_eq!(buyer(all_keys(), &token), Err(Refusal::Signature));
}

#[test]
fn the_name_of_a_key_chooses_it() {
    // Two secrets, selected by `kid`.
    let oct = |kid: &str, secret: &str| {
        let secret = base64::Engine::encode(&base64::engine::general_purpose::URL_SAFE_NO_PAD, secret);
        json!({ "kty": "oct", "kid": kid, "k": secret })
    };
    let other = "another-secret-of-more-than-32-characters";
    let set = json!({ "keys": [oct("old", other), oct("new", SECRET)] }).to_string();
    let by = |kid: Option<&str>| {
        let header = kid.map_or(json!({ "alg": "HS256" }), |kid| json!({ "alg": "HS256", "kid": kid }));
        buyer(keys(&set), &signed(&header, &alice(), |message| sign("HS256", message)))
    };
    assert_eq!(by(Some("new")).as_deref(), Ok("alice"));
    assert_eq!(by(Some("old")), Err(Refusal::Signature));
    assert_eq!(by(Some("none")), Err(Refusal::UnknownKey));
    assert_eq!(by(None), Err(Refusal::UnknownKey), "the key is ambiguous");
    let alone = json!({ "keys": [oct("new", SECRET)] }).to_string();
    assert_eq!(
        buyer(keys(&alone), &token("HS256", &alice())).as_deref(),
        Ok("alice"),
        "the only key is used"
    );
}
