//! Validity period checks, including for cached tokens.

use std::time::Duration;

use engine::LogTime;
use serde_json::json;

use super::provider::{JWKS, alice, token};
use super::{Jwt, Refusal, Terms, all_keys, keys};

const BEGIN: u64 = 1_790_000_000;
const END: u64 = BEGIN + 600;

fn at(seconds: u64, millis: u64) -> LogTime {
    LogTime(seconds * 1_000 + millis)
}

#[test]
fn a_token_begins_and_ends_at_its_times_also_when_it_was_seen_before() {
    let jwt = Jwt::new(Terms::default(), all_keys());
    let token = token("ES256", &json!({ "sub": "alice", "nbf": BEGIN, "exp": END }));
    let good = |now: LogTime| jwt.buyer(token.as_bytes(), now).map(|buyer| buyer.to_string());
    // The second iteration hits the cache.
    for _ in 0..2 {
        assert_eq!(good(at(BEGIN - 1, 999)), Err(Refusal::NotBegun(at(BEGIN, 0))));
        assert_eq!(good(at(BEGIN, 0)).as_deref(), Ok("alice"));
        assert_eq!(good(at(END - 1, 999)).as_deref(), Ok("alice"));
        assert_eq!(good(at(END, 0)), Err(Refusal::Ended(at(END, 0))));
    }
}

#[test]
fn a_clock_may_be_wrong_by_the_leeway() {
    let terms = Terms { leeway: Duration::from_secs(30), ..Terms::default() };
    let jwt = Jwt::new(terms, all_keys());
    let token = token("EdDSA", &json!({ "sub": "alice", "nbf": BEGIN, "exp": END }));
    let good = |now: LogTime| jwt.buyer(token.as_bytes(), now).is_ok();
    assert!(good(at(BEGIN - 30, 0)) && good(at(END + 29, 999)));
    assert!(!good(at(BEGIN - 31, 999)) && !good(at(END + 30, 0)));
}

#[test]
fn a_token_that_never_ends_is_refused() {
    let jwt = Jwt::new(Terms::default(), all_keys());
    let exp = |exp: serde_json::Value| {
        let token = token("HS256", &json!({ "sub": "alice", "exp": exp }));
        jwt.buyer(token.as_bytes(), at(BEGIN, 0)).map(drop)
    };
    for wrong in [json!(null), json!("9999999999"), json!(-1), json!([])] {
        assert_eq!(exp(wrong.clone()), Err(Refusal::Claim("exp".to_owned())), "{wrong}");
    }
    let without = token("HS256", &json!({ "sub": "alice" }));
    assert_eq!(jwt.buyer(without.as_bytes(), at(BEGIN, 0)), Err(Refusal::Claim("exp".to_owned())));
    assert_eq!(exp(json!(u64::MAX)), Ok(()));
    assert_eq!(exp(json!(END as f64 + 0.5)), Ok(()));
}

#[test]
fn when_a_key_goes_so_does_what_was_found_with_it() {
    let jwt = Jwt::new(Terms::default(), all_keys());
    let (rsa, secret) = (token("RS256", &alice()), token("HS256", &alice()));
    let good = |token: &str| jwt.buyer(token.as_bytes(), at(BEGIN, 0)).is_ok();
    assert!(good(&rsa) && good(&secret));
    jwt.replace(keys(JWKS));
    assert!(good(&rsa) && !good(&secret));
}
