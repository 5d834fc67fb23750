//! Tokens as identity providers make them, and as attackers do.

mod confusion;
mod files;
mod provider;
mod time;

use engine::LogTime;
use serde_json::{Value, json};

use super::refusal::Refusal;
use super::{Jwt, Keys, Terms};
use provider::{JWKS, SECRET, alice, signed, token};

const ALGORITHMS: [&str; 4] = ["HS256", "RS256", "ES256", "EdDSA"];
/// Some time in 2026.
const NOW: LogTime = LogTime(1_790_000_000_000);

/// All keys that the provider has.
fn all_keys() -> Keys {
    let mut secret = Keys::default();
    secret.add_secret(SECRET).expect("it is long enough");
    secret.and(&keys(JWKS))
}

fn keys(text: &str) -> Keys {
    Keys::read(text.as_bytes()).expect("they are good")
}

/// Whom a token shows, if only the terms of `keys` count.
fn buyer(keys: Keys, token: &str) -> Result<String, Refusal> {
    Jwt::new(Terms::default(), keys).buyer(token.as_bytes(), NOW).map(|buyer| buyer.to_string())
}

#[test]
fn a_token_of_each_algorithm_shows_the_buyer() {
    for algorithm in ALGORITHMS {
        assert_eq!(buyer(all_keys(), &token(algorithm, &alice())), Ok("alice".to_owned()), "{algorithm}");
    }
}

/// PyJWT 2.15 made these, with the same keys.
#[test]
fn tokens_of_others_are_understood() {
    for line in include_str!("keys/pyjwt.txt").lines() {
        let (algorithm, token) = line.split_once(' ').expect("an algorithm and a token");
        assert_eq!(buyer(all_keys(), token), Ok("alice".to_owned()), "{algorithm}");
    }
}

#[test]
fn a_token_that_was_changed_is_refused() {
    for algorithm in ALGORITHMS {
        let good = token(algorithm, &alice());
        let (message, signature) = good.rsplit_once('.').expect("three parts");
        let mallory = token(algorithm, &json!({ "sub": "mallory", "exp": 9_999_999_999_u64 }));
        let (other, _) = mallory.rsplit_once('.').expect("three parts");
        assert_eq!(
            buyer(all_keys(), &format!("{other}.{signature}")),
            Err(Refusal::Signature),
            "{algorithm}"
        );
        assert_eq!(buyer(all_keys(), &format!("{message}.")), Err(Refusal::Signature), "{algorithm}");
    }
}

#[test]
fn what_is_no_token_is_refused_in_words() {
    let long = "a".repeat(10_000);
    for wrong in ["", ".", "..", "...", "a.b.c", "e30.e30.", "e30.e30.e30", &long, "ä.ö.ü"] {
        assert_eq!(buyer(all_keys(), wrong), Err(Refusal::NoJwt), "{wrong}");
    }
    let good = token("HS256", &alice());
    for end in 0..good.len() {
        assert!(buyer(all_keys(), &good[..end]).is_err(), "{end}");
    }
}

#[test]
fn a_header_that_must_be_understood_and_is_not_is_refused() {
    let header = json!({ "alg": "HS256", "crit": ["exp"], "exp": 1 });
    let token = signed(&header, &alice(), |message| provider::sign("HS256", message));
    assert_eq!(buyer(all_keys(), &token), Err(Refusal::NoJwt));
}

fn claimed(terms: &Terms, claims: &Value) -> Result<String, Refusal> {
    let jwt = Jwt::new(terms.clone(), all_keys());
    jwt.buyer(token("HS256", claims).as_bytes(), NOW).map(|buyer| buyer.to_string())
}

#[test]
fn the_subject_is_a_buyer_s_id() {
    let sub = |sub: Value| claimed(&Terms::default(), &json!({ "sub": sub, "exp": 9_999_999_999_u64 }));
    let long = "b".repeat(255);
    assert_eq!(sub(json!("auth0|5f7c8ec7c33c6c004bbafe82")).as_deref(), Ok("auth0|5f7c8ec7c33c6c004bbafe82"));
    assert_eq!(sub(json!(long)), Ok(long.clone()));
    for wrong in ["", "two words", "é", &format!("{long}b")] {
        assert_eq!(sub(json!(wrong)), Err(Refusal::Subject), "{wrong}");
    }
    assert_eq!(sub(json!(null)), Err(Refusal::Claim("sub".to_owned())));
    for wrong in [json!(7), json!(["alice"]), json!({})] {
        let refused = sub(wrong.clone());
        assert!(matches!(refused, Err(Refusal::Claim(_) | Refusal::Claims)), "{wrong}: {refused:?}");
    }
}

#[test]
fn issuer_and_audience_are_checked_where_they_are_configured() {
    let claims = |more: Value| {
        let mut claims = alice();
        claims.as_object_mut().expect("an object").extend(more.as_object().expect("an object").clone());
        claims
    };
    let terms = Terms {
        issuers: vec!["https://id.example".to_owned()],
        audiences: vec!["web".to_owned(), "app".to_owned()],
        ..Terms::default()
    };
    let cases = [
        (json!({ "iss": "https://id.example", "aud": "app" }), Ok("alice".to_owned())),
        (json!({ "iss": "https://id.example", "aud": ["other", "web"] }), Ok("alice".to_owned())),
        (json!({ "iss": "https://id.example", "aud": "other" }), Err(Refusal::Audience)),
        (json!({ "iss": "https://id.example/", "aud": "app" }), Err(Refusal::Issuer)),
        (json!({ "iss": "https://id.example" }), Err(Refusal::Claim("aud".to_owned()))),
        (json!({ "aud": "app" }), Err(Refusal::Claim("iss".to_owned()))),
        (json!({ "iss": 1, "aud": "app" }), Err(Refusal::Claim("iss".to_owned()))),
    ];
    for (more, expected) in cases {
        assert_eq!(claimed(&terms, &claims(more.clone())), expected, "{more}");
    }
    let any = claims(json!({ "iss": "https://elsewhere.example", "aud": "other" }));
    assert_eq!(claimed(&Terms::default(), &any), Ok("alice".to_owned()));
}

#[test]
fn neither_keys_nor_secrets_are_in_debug_output() {
    let jwt = Jwt::new(Terms::default(), all_keys());
    for shown in [format!("{jwt:?}"), format!("{:?}", all_keys())] {
        let bytes = format!("{:?}", SECRET.as_bytes());
        assert!(!shown.contains(SECRET) && !shown.contains(bytes.trim_matches(['[', ']'])), "{shown}");
    }
}
