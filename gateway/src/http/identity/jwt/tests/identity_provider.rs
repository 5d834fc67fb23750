//! Test identity provider that can also sign invalid tokens.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use ring::hmac;
use ring::rand::SystemRandom;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, RSA_PKCS1_SHA256, RSA_PSS_SHA256,
    RsaKeyPair,
};
use serde_json::{Value, json};

/// This provider's public keys as a JSON Web Key Set. Each key has a `kid`.
pub(super) const JWKS: &str = include_str!("keys/jwks.json");
/// The same keys in PEM, without a `kid`.
pub(super) const RSA_PEM: &str = include_str!("keys/rsa.pem");
pub(super) const P256_PEM: &str = include_str!("keys/p256.pem");
pub(super) const ED25519_PEM: &str = include_str!("keys/ed25519.pem");
/// The shared HS256 secret.
pub(super) const HS256_SECRET: &str = "a-secret-of-more-than-32-characters";

/// Returns claims for `alice` that expire in 2286.
pub(super) fn alice_claims() -> Value {
    json!({ "sub": "alice", "exp": 9_999_999_999_u64 })
}

/// Returns a token signed with the key for `algorithm`, with that key's `kid`.
pub(super) fn issue_token(algorithm: &str, claims: &Value) -> String {
    let header = match algorithm {
        "HS256" => json!({ "alg": algorithm }),
        "RS256" | "PS256" => json!({ "alg": algorithm, "kid": "rsa-1" }),
        "ES256" => json!({ "alg": algorithm, "kid": "p256-1" }),
        _ => json!({ "alg": algorithm, "kid": "ed25519-1" }),
    };
    token_with_header(&header, claims, |message| sign(algorithm, message))
}

/// Returns a token with an arbitrary header and signature.
pub(super) fn token_with_header(header: &Value, claims: &Value, sign: impl Fn(&[u8]) -> Vec<u8>) -> String {
    let encode_segment = |value: &Value| BASE64.encode(value.to_string());
    let message = format!("{}.{}", encode_segment(header), encode_segment(claims));
    let signature = BASE64.encode(sign(message.as_bytes()));
    format!("{message}.{signature}")
}

pub(super) fn sign(algorithm: &str, message: &[u8]) -> Vec<u8> {
    let random = SystemRandom::new();
    match algorithm {
        "HS256" => sign_hs256(HS256_SECRET.as_bytes(), message),
        "RS256" | "PS256" => {
            let key = RsaKeyPair::from_pkcs8(include_bytes!("keys/rsa.pk8")).expect("a key");
            let mut signature = vec![0; key.public().modulus_len()];
            let padding = if algorithm == "RS256" { &RSA_PKCS1_SHA256 as _ } else { &RSA_PSS_SHA256 as _ };
            key.sign(padding, &random, message, &mut signature).expect("signed");
            signature
        }
        "ES256" => {
            let key = include_bytes!("keys/p256.pk8");
            let key =
                EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, key, &random).expect("a key");
            key.sign(&random, message).expect("signed").as_ref().to_vec()
        }
        "EdDSA" | "Ed25519" => {
            let key = Ed25519KeyPair::from_pkcs8_maybe_unchecked(include_bytes!("keys/ed25519.pk8"));
            key.expect("a key").sign(message).as_ref().to_vec()
        }
        other => panic!("unsupported algorithm {other}"),
    }
}

pub(super) fn sign_hs256(secret: &[u8], message: &[u8]) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), message).as_ref().to_vec()
}
