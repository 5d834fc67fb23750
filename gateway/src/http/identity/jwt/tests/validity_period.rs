//! Tests that a JWT is accepted only within its validity period, even if its verification is cached.

use std::time::Duration;

use engine::UnixMillis;
use serde_json::json;

use super::identity_provider::{JWKS, alice_claims, issue_token};
use super::{all_keys, parse_key_set};
use crate::http::identity::jwt::claims::ClaimsPolicy;
use crate::http::identity::jwt::error::JwtError;
use crate::http::identity::jwt::verifier::JwtVerifier;

const NOT_BEFORE_SECS: u64 = 1_790_000_000;
const EXPIRES_AT_SECS: u64 = NOT_BEFORE_SECS + 600;

fn unix_time(seconds: u64, millis: u64) -> UnixMillis {
    UnixMillis(seconds * 1_000 + millis)
}

#[test]
fn validity_period_applies_to_cached_tokens() {
    let verifier = JwtVerifier::new(ClaimsPolicy::default(), all_keys());
    let token =
        issue_token("ES256", &json!({ "sub": "alice", "nbf": NOT_BEFORE_SECS, "exp": EXPIRES_AT_SECS }));
    let verify = |now: UnixMillis| verifier.verify(token.as_bytes(), now).map(|buyer| buyer.to_string());
    // The second iteration hits the cache.
    for _ in 0..2 {
        assert_eq!(
            verify(unix_time(NOT_BEFORE_SECS - 1, 999)),
            Err(JwtError::NotYetValid(unix_time(NOT_BEFORE_SECS, 0)))
        );
        assert_eq!(verify(unix_time(NOT_BEFORE_SECS, 0)).as_deref(), Ok("alice"));
        assert_eq!(verify(unix_time(EXPIRES_AT_SECS - 1, 999)).as_deref(), Ok("alice"));
        assert_eq!(
            verify(unix_time(EXPIRES_AT_SECS, 0)),
            Err(JwtError::Expired(unix_time(EXPIRES_AT_SECS, 0)))
        );
    }
}

#[test]
fn leeway_allows_clock_skew() {
    let policy = ClaimsPolicy { leeway: Duration::from_secs(30), ..ClaimsPolicy::default() };
    let verifier = JwtVerifier::new(policy, all_keys());
    let token =
        issue_token("EdDSA", &json!({ "sub": "alice", "nbf": NOT_BEFORE_SECS, "exp": EXPIRES_AT_SECS }));
    let is_valid = |now: UnixMillis| verifier.verify(token.as_bytes(), now).is_ok();
    assert!(is_valid(unix_time(NOT_BEFORE_SECS - 30, 0)) && is_valid(unix_time(EXPIRES_AT_SECS + 29, 999)));
    assert!(!is_valid(unix_time(NOT_BEFORE_SECS - 31, 999)) && !is_valid(unix_time(EXPIRES_AT_SECS + 30, 0)));
}

#[test]
fn token_without_valid_exp_is_rejected() {
    let verifier = JwtVerifier::new(ClaimsPolicy::default(), all_keys());
    let verify_with_exp = |exp: serde_json::Value| {
        let token = issue_token("HS256", &json!({ "sub": "alice", "exp": exp }));
        verifier.verify(token.as_bytes(), unix_time(NOT_BEFORE_SECS, 0)).map(drop)
    };
    for invalid_exp in [json!(null), json!("9999999999"), json!(-1), json!([])] {
        assert_eq!(
            verify_with_exp(invalid_exp.clone()),
            Err(JwtError::InvalidClaim("exp".to_owned())),
            "{invalid_exp}"
        );
    }
    let token_without_exp = issue_token("HS256", &json!({ "sub": "alice" }));
    assert_eq!(
        verifier.verify(token_without_exp.as_bytes(), unix_time(NOT_BEFORE_SECS, 0)),
        Err(JwtError::InvalidClaim("exp".to_owned()))
    );
    assert_eq!(verify_with_exp(json!(u64::MAX)), Ok(()));
    assert_eq!(verify_with_exp(json!(EXPIRES_AT_SECS as f64 + 0.5)), Ok(()));
}

#[test]
fn replacing_keys_clears_cache() {
    let verifier = JwtVerifier::new(ClaimsPolicy::default(), all_keys());
    let (rs256, hs256) = (issue_token("RS256", &alice_claims()), issue_token("HS256", &alice_claims()));
    let is_valid = |token: &str| verifier.verify(token.as_bytes(), unix_time(NOT_BEFORE_SECS, 0)).is_ok();
    assert!(is_valid(&rs256) && is_valid(&hs256));
    verifier.replace_keys(parse_key_set(JWKS));
    assert!(is_valid(&rs256) && !is_valid(&hs256));
}
