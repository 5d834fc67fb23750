//! An identity provider that signs ES256 tokens for buyers.

use std::cell::RefCell;
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::json;
use tempfile::NamedTempFile;

use super::workload::{ID_DIGITS, next_id_number};

/// The `iss` and `aud` claims of every token.
pub(crate) const JWT_ISSUER: &str = "https://id.example.com/";
pub(crate) const JWT_AUDIENCE: &str = "shop";
const KEY_ID: &str = "benchmark-key-1";
const TOKEN_LIFETIME: Duration = Duration::from_secs(86_400);

/// Signs JWTs. Each token names a new buyer, and all tokens have the same length.
pub(crate) struct TokenIssuer {
    key: EcdsaKeyPair,
    key_set_file: NamedTempFile,
    presigned_tokens: RefCell<Vec<String>>,
}

impl TokenIssuer {
    /// Creates an issuer with a new key.
    pub(crate) fn generate() -> TokenIssuer {
        let (algorithm, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
        let pkcs8_document = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
        let key = EcdsaKeyPair::from_pkcs8(algorithm, pkcs8_document.as_ref(), &random).unwrap();
        // An uncompressed point is the byte 4, followed by both coordinates.
        let (x, y) = key.public_key().as_ref()[1..].split_at(32);
        let [x, y] = [x, y].map(|coordinate| URL_SAFE_NO_PAD.encode(coordinate));
        let key_set = json!({ "keys": [{ "kty": "EC", "crv": "P-256", "kid": KEY_ID, "x": x, "y": y }] });
        let key_set_file = NamedTempFile::with_suffix(".json").unwrap();
        std::fs::write(&key_set_file, key_set.to_string()).unwrap();
        TokenIssuer { key, key_set_file, presigned_tokens: RefCell::default() }
    }

    /// Returns the path of a JSON Web Key Set with the public key.
    pub(crate) fn key_set_path(&self) -> &str {
        self.key_set_file.path().to_str().unwrap()
    }

    /// Returns a token with the claims that an OpenID Connect provider typically includes.
    pub(crate) fn sign_token(&self) -> String {
        self.sign_token_of(&format!("b{:0ID_DIGITS$}", next_id_number()))
    }

    pub(crate) fn sign_token_of(&self, buyer: &str) -> String {
        let (number, now) = (next_id_number(), SystemTime::UNIX_EPOCH.elapsed().unwrap());
        let header = json!({ "alg": "ES256", "typ": "JWT", "kid": KEY_ID });
        let claims = json!({
            "iss": JWT_ISSUER,
            "aud": JWT_AUDIENCE,
            "sub": buyer,
            "iat": now.as_secs(),
            "exp": (now + TOKEN_LIFETIME).as_secs(),
            "jti": format!("{number:032x}"),
            "azp": "shop-web-client",
            "scope": "openid profile email",
        });
        let message = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = self.key.sign(&SystemRandom::new(), message.as_bytes()).unwrap();
        format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    /// Signs tokens until `count` unused ones are available.
    pub(crate) fn presign(&self, count: usize) {
        let mut presigned = self.presigned_tokens.borrow_mut();
        let missing = count.saturating_sub(presigned.len());
        presigned.extend((0..missing).map(|_| self.sign_token()));
    }

    pub(crate) fn take_presigned(&self) -> Option<String> {
        self.presigned_tokens.borrow_mut().pop()
    }
}
