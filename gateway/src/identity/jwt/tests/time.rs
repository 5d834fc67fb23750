//! Validity period checks, including for cached tokens.

use std::time::Duration;

use engine::LogTime;
use serde_json::json;

use super::provider::{JWKS, alice, token};
use super::{ClaimsPolicy, JwtError, JwtVerifier, all_keys, keys};

const NOT_BEFORE: u64 = 1_790_000_000;
const EXPIRES: u64 = NOT_BEFORE + 600;

fn at(seconds: u64, millis: u64) -> LogTime {
    LogTime(seconds * 1_000 + millis)
}

#[test]
fn validity_period_applies_to_cached_tokens() {
    let jwt = JwtVerifier::new(ClaimsPolicy::default(), all_keys());
    let token = token("ES256", &json!({ "sub": "alice", "nbf": NOT_BEFORE, "exp": EXPIRES }));
    let verify = |now: LogTime| jwt.verify(token.as_bytes(), now).map(|buyer| buyer.to_string());
    // The second iteration hits the cache.
    for _ in 0..2 {
        assert_eq!(verify(at(NOT_BEFORE - 1, 999)), Err(JwtError::NotYetValid(at(NOT_BEFORE, 0))));
        assert_eq!(verify(at(NOT_BEFORE, 0)).as_deref(), Ok("alice"));
        assert_eq!(verify(at(EXPIRES - 1, 999)).as_deref(), Ok("alice"));
        assert_eq!(verify(at(EXPIRES, 0)), Err(JwtError::Expired(at(EXPIRES, 0))));
    }
}

#[test]
fn leeway_allows_clock_skew() {
    let policy = ClaimsPolicy { leeway: Duration::from_secs(30), ..ClaimsPolicy::default() };
    let jwt = JwtVerifier::new(policy, all_keys());
    let token = token("EdDSA", &json!({ "sub": "alice", "nbf": NOT_BEFORE, "exp": EXPIRES }));
    let is_valid = |now: LogTime| jwt.verify(token.as_bytes(), now).is_ok();
    assert!(is_valid(at(NOT_BEFORE - 30, 0)) && is_valid(at(EXPIRES + 29, 999)));
    assert!(!is_valid(at(NOT_BEFORE - 31, 999)) && !is_valid(at(EXPIRES + 30, 0)));
}

#[test]
fn token_without_valid_exp_is_rejected() {
    let jwt = JwtVerifier::new(ClaimsPolicy::default(), all_keys());
    let exp = |exp: serde_json::Value| {
        let token = token("HS256", &json!({ "sub": "alice", "exp": exp }));
        jwt.verify(token.as_bytes(), at(NOT_BEFORE, 0)).map(drop)
    };
    for wrong in [json!(null), json!("9999999999"), json!(-1), json!([])] {
        assert_eq!(exp(wrong.clone()), Err(JwtError::InvalidClaim("exp".to_owned())), "{wrong}");
    }
    let no_exp = token("HS256", &json!({ "sub": "alice" }));
    assert_eq!(
        jwt.verify(no_exp.as_bytes(), at(NOT_BEFORE, 0)),
        Err(JwtError::InvalidClaim("exp".to_owned()))
    );
    assert_eq!(exp(json!(u64::MAX)), Ok(()));
    assert_eq!(exp(json!(EXPIRES as f64 + 0.5)), Ok(()));
}

#[test]
fn replacing_keys_clears_cache() {
    let jwt = JwtVerifier::new(ClaimsPolicy::default(), all_keys());
    let (rs256, hs256) = (token("RS256", &alice()), token("HS256", &alice()));
    let is_valid = |token: &str| jwt.verify(token.as_bytes(), at(NOT_BEFORE, 0)).is_ok();
    assert!(is_valid(&rs256) && is_valid(&hs256));
    jwt.replace_keys(keys(JWKS));
    assert!(is_valid(&rs256) && !is_valid(&hs256));
}
