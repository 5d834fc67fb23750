//! The tokens of buyers who signed in by email.
//!
//! A token is `fs1.CLAIMS.MAC`. Checking it costs one HMAC and needs no state per buyer. The claims are encoded as
//! in a JWT, so that a page reads both kinds of token alike.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use engine::{BuyerId, SubmitError, UnixMillis};
use ring::hmac;
use serde::{Deserialize, Serialize};

use super::email_address::BuyerAddress;
use crate::http::limits::Rate;
use crate::http::problem::{ErrorCode, Problem};

const PREFIX: &str = "fs1.";
/// Fits the longest buyer id.
const CLAIMS_BYTES_MAX: usize = 384;

#[derive(Clone, Debug)]
pub struct EmailSignInConfig {
    pub tokens: SignInTokens,
    pub token_lifetime: Duration,
    /// If not empty, only addresses at these domains can sign in.
    pub allowed_domains: Vec<String>,
    pub blocked_domains: Vec<String>,
    /// The rate of sign-ins above which a client is challenged.
    pub per_ip: Option<Rate>,
    pub pending_max: u32,
}

/// Issues and verifies tokens. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct SignInTokens(Arc<TokenState>);

#[derive(Debug, Default)]
struct TokenState {
    key: OnceLock<hmac::Key>,
    revoked_until_ms: AtomicU64,
}

#[derive(Deserialize, Serialize)]
struct Claims<'a> {
    sub: &'a str,
    exp: u64,
    /// In milliseconds, so that a sign-in right after a revocation is valid.
    at: u64,
    /// Whether the id was kept although its address folds to another one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    kept: bool,
}

fn is_former_id(id: &str) -> bool {
    let address = id.strip_prefix(BuyerId::EMAIL_PREFIX).filter(|address| address.contains('+'));
    address.and_then(BuyerAddress::parse).is_some_and(|address| address.buyer.former_id.is_some())
}

impl SignInTokens {
    /// Sets the cluster's key and latest revocation. No token is issued or accepted before the first call.
    pub fn update(&self, key: &[u8; 32], revoked_until: UnixMillis) {
        self.revoke_until(revoked_until);
        self.0.key.get_or_init(|| hmac::Key::new(hmac::HMAC_SHA256, key));
    }

    pub fn has_key(&self) -> bool {
        self.0.key.get().is_some()
    }

    pub(crate) fn revoke_until(&self, time: UnixMillis) {
        self.0.revoked_until_ms.fetch_max(time.0, Ordering::Relaxed);
    }

    pub(super) fn revoked_until(&self) -> UnixMillis {
        UnixMillis(self.0.revoked_until_ms.load(Ordering::Relaxed))
    }

    /// Returns a token, or `None` before the first [`SignInTokens::update`].
    pub fn issue(&self, buyer: &BuyerId, issued_at: UnixMillis, expires_at: UnixMillis) -> Option<String> {
        let claims =
            Claims { sub: buyer, exp: expires_at.0 / 1_000, at: issued_at.0, kept: is_former_id(buyer) };
        let claims = serde_json::to_vec(&claims).ok()?;
        let signed = format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(claims));
        let mac = URL_SAFE_NO_PAD.encode(hmac::sign(self.0.key.get()?, signed.as_bytes()));
        Some(format!("{signed}.{mac}"))
    }

    pub(super) fn is_sign_in_token(token: &[u8]) -> bool {
        token.starts_with(PREFIX.as_bytes())
    }

    pub(super) fn verify(&self, token: &[u8], now: UnixMillis) -> Result<BuyerId, Problem> {
        let mut buffer = [0; CLAIMS_BYTES_MAX];
        let claims = authentic_claims(self.key()?, token, &mut buffer);
        let detail = match claims {
            None => "the token is not valid in this cluster; sign in again",
            Some(claims) if claims.exp <= now.0 / 1_000 => "the token has expired; sign in again",
            Some(claims) if claims.at <= self.revoked_until().0 => {
                "the shop has signed all buyers out; sign in again"
            }
            Some(claims) if !claims.kept && is_former_id(claims.sub) => {
                "the token is from before an upgrade; sign in again"
            }
            Some(claims) => return BuyerId::new(claims.sub).map_err(|_| Problem::internal()),
        };
        Err(Problem::new(ErrorCode::Unauthenticated, detail))
    }

    /// Returns 128 bits that are the same on every node, and that a client cannot predict.
    pub(crate) fn keyed_hash(&self, text: &str) -> Result<(u64, u64), Problem> {
        let mac = hmac::sign(self.key()?, format!("hash {text}").as_bytes());
        let (words, _) = mac.as_ref().as_chunks();
        Ok((u64::from_le_bytes(words[0]), u64::from_le_bytes(words[1])))
    }

    fn key(&self) -> Result<&hmac::Key, Problem> {
        self.0.key.get().ok_or_else(|| {
            Problem::from(SubmitError::Unavailable).with_detail(
                "sign-in by email is not ready, because this node is starting or the nodes differ in \
                 `auth.jwt.buyer_id`; the request had no effect",
            )
        })
    }
}

fn authentic_claims<'a>(key: &hmac::Key, token: &[u8], buffer: &'a mut [u8]) -> Option<Claims<'a>> {
    let (signed, encoded_mac) = token.split_at(token.iter().rposition(|&byte| byte == b'.')?);
    let mut mac = [0; 33];
    let length = URL_SAFE_NO_PAD.decode_slice(&encoded_mac[1..], &mut mac).ok()?;
    hmac::verify(key, signed, &mac[..length]).ok()?;
    let length = URL_SAFE_NO_PAD.decode_slice(signed.get(PREFIX.len()..)?, buffer).ok()?;
    serde_json::from_slice(&buffer[..length]).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tokens_with_key(byte: u8) -> SignInTokens {
        let tokens = SignInTokens::default();
        tokens.update(&[byte; 32], UnixMillis(0));
        tokens
    }

    #[test]
    fn token_works_until_it_expires_or_is_revoked() {
        let (tokens, buyer) = (tokens_with_key(1), BuyerId::new(&"x".repeat(255)).expect("an id"));
        let token = tokens.issue(&buyer, UnixMillis(1_000), UnixMillis(9_000)).expect("a token");
        let verify = |tokens: &SignInTokens, now| tokens.verify(token.as_bytes(), UnixMillis(now)).ok();
        assert_eq!((verify(&tokens, 8_999), verify(&tokens, 9_000)), (Some(buyer), None));
        assert_eq!(verify(&tokens_with_key(2), 2_000), None);
        tokens.revoke_until(UnixMillis(999));
        assert!(verify(&tokens, 2_000).is_some());
        tokens.revoke_until(UnixMillis(1_000));
        tokens.revoke_until(UnixMillis(5));
        assert_eq!(verify(&tokens, 2_000), None);
    }

    #[test]
    fn released_token_of_an_address_that_now_folds_must_be_replaced() {
        let tokens = tokens_with_key(1);
        let released = |address: &str| {
            let claims = format!(r#"{{"sub":"email:{address}","exp":9,"at":1}}"#);
            let signed = format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(claims));
            let mac = hmac::sign(tokens.key().expect("a key"), signed.as_bytes());
            format!("{signed}.{}", URL_SAFE_NO_PAD.encode(mac))
        };
        let works = |token: &str| tokens.verify(token.as_bytes(), UnixMillis(2)).is_ok();
        assert!(!works(&released("ann+x@hotmail.de")));
        assert!(works(&released("ann@hotmail.de")) && works(&released("ann+x@example.org")));
        let kept = BuyerId::new("email:ann+x@hotmail.de").expect("an id");
        assert!(works(&tokens.issue(&kept, UnixMillis(1), UnixMillis(9_000)).expect("a token")));
    }

    #[test]
    fn every_changed_or_cut_token_is_refused() {
        let (tokens, buyer) = (tokens_with_key(1), BuyerId::new("email:ann@example.org").expect("an id"));
        let token = tokens.issue(&buyer, UnixMillis(1), UnixMillis(9_000)).expect("a token").into_bytes();
        for index in 0..token.len() {
            assert!(tokens.verify(&token[..index], UnixMillis(2)).is_err());
            for byte in [b'.', b'A', b'=', 0xff].into_iter().filter(|&byte| byte != token[index]) {
                let mut changed = token.clone();
                changed[index] = byte;
                assert!(tokens.verify(&changed, UnixMillis(2)).is_err(), "byte {index}");
            }
        }
    }
}
