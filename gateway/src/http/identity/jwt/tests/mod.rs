//! Tests JWT verification with valid and forged tokens.

mod algorithm_confusion;
mod claim_rules;
mod identity_provider;
mod key_fetches;
mod key_files;
mod validity_period;

use engine::UnixMillis;
use identity_provider::{HS256_SECRET, JWKS, alice_claims, issue_token, sign, token_with_header};
use serde_json::{Value, json};

use super::error::JwtError;
use super::{ClaimsPolicy, JwtVerifier, KeySet};

const ALGORITHMS: [&str; 4] = ["HS256", "RS256", "ES256", "EdDSA"];
/// A time in 2026.
const NOW: UnixMillis = UnixMillis(1_790_000_000_000);

fn all_keys() -> KeySet {
    let mut hmac_keys = KeySet::default();
    hmac_keys.add_hs256_secret(HS256_SECRET).expect("secret is long enough");
    hmac_keys.merge(&parse_key_set(JWKS))
}

fn parse_key_set(text: &str) -> KeySet {
    KeySet::parse(text.as_bytes()).expect("valid keys")
}

/// Verifies `token` with `keys` and the default policy, and returns the buyer id (the `sub` claim).
fn verify_with_keys(keys: KeySet, token: &str) -> Result<String, JwtError> {
    read_and_verify(&JwtVerifier::new(ClaimsPolicy::default(), keys), token)
}

/// Verifies `token`, and asserts that reading it without its signature comes to the same result.
fn read_and_verify(verifier: &JwtVerifier, token: &str) -> Result<String, JwtError> {
    let read = verifier.read(token.as_bytes(), NOW).map(|(buyer, _)| buyer);
    let verified = verifier.verify(token.as_bytes(), NOW);

    if !matches!(verified, Err(JwtError::InvalidSignature | JwtError::Malformed)) {
        assert_eq!(read, verified.clone().ok(), "{token}");
    }
    verified.map(|buyer| buyer.to_string())
}

#[test]
fn each_algorithm_authenticates_buyer() {
    for algorithm in ALGORITHMS {
        assert_eq!(
            verify_with_keys(all_keys(), &issue_token(algorithm, &alice_claims())),
            Ok("alice".to_owned()),
            "{algorithm}"
        );
    }
}

#[test]
fn ed25519_is_another_name_of_eddsa() {
    let renamed_keys = JWKS.replace(r#""crv": "Ed25519""#, r#""crv": "Ed25519", "alg": "Ed25519""#);
    assert_ne!(renamed_keys, JWKS);
    for keys in [JWKS, &renamed_keys] {
        for algorithm in ["EdDSA", "Ed25519"] {
            let token = issue_token(algorithm, &alice_claims());
            assert_eq!(verify_with_keys(parse_key_set(keys), &token), Ok("alice".to_owned()));
        }
    }
}

/// Checks compatibility with another JWT library: PyJWT 2.15 signed the tokens in `keys/pyjwt.txt` with the
/// test keys.
#[test]
fn pyjwt_tokens_are_accepted() {
    for line in include_str!("keys/pyjwt.txt").lines() {
        let (algorithm, token) = line.split_once(' ').expect("an algorithm and a token");
        assert_eq!(verify_with_keys(all_keys(), token), Ok("alice".to_owned()), "{algorithm}");
    }
}

#[test]
fn tampered_token_is_rejected() {
    for algorithm in ALGORITHMS {
        let valid_token = issue_token(algorithm, &alice_claims());
        let (message, signature) = valid_token.rsplit_once('.').expect("three parts");
        let mallory_token = issue_token(algorithm, &json!({ "sub": "mallory", "exp": 9_999_999_999_u64 }));
        let (forged_message, _) = mallory_token.rsplit_once('.').expect("three parts");
        assert_eq!(
            verify_with_keys(all_keys(), &format!("{forged_message}.{signature}")),
            Err(JwtError::InvalidSignature),
            "{algorithm}"
        );
        assert_eq!(
            verify_with_keys(all_keys(), &format!("{message}.")),
            Err(JwtError::InvalidSignature),
            "{algorithm}"
        );
    }
}

#[test]
fn malformed_token_is_rejected() {
    let long_token = "a".repeat(10_000);
    for malformed_token in ["", ".", "..", "...", "a.b.c", "e30.e30.", "e30.e30.e30", &long_token, "ä.ö.ü"]
    {
        assert_eq!(
            verify_with_keys(all_keys(), malformed_token),
            Err(JwtError::Malformed),
            "{malformed_token}"
        );
    }
    let valid_token = issue_token("HS256", &alice_claims());
    for end in 0..valid_token.len() {
        assert!(verify_with_keys(all_keys(), &valid_token[..end]).is_err(), "{end}");
    }
}

#[test]
fn unknown_critical_header_is_rejected() {
    let header = json!({ "alg": "HS256", "crit": ["exp"], "exp": 1 });
    let token =
        token_with_header(&header, &alice_claims(), |message| identity_provider::sign("HS256", message));
    assert_eq!(verify_with_keys(all_keys(), &token), Err(JwtError::Malformed));
}

fn verify_claims(policy: &ClaimsPolicy, claims: &Value) -> Result<String, JwtError> {
    let verifier = JwtVerifier::new(policy.clone(), all_keys());
    read_and_verify(&verifier, &issue_token("HS256", claims))
}

#[test]
fn claims_of_any_type_are_read_only_if_they_would_verify() {
    let values = json!([
        null,
        true,
        1,
        -1,
        1.5,
        9_999_999_999_u64,
        1e30,
        "",
        "ours",
        "o\"urs",
        [],
        ["ours"],
        ["ours", 1],
        {}
    ]);
    let strict = ClaimsPolicy {
        issuers: vec!["ours".to_owned(), "o\"urs".to_owned()],
        audiences: vec!["ours".to_owned(), "o\"urs".to_owned()],
        ..ClaimsPolicy::default()
    };

    for (policy, audience) in [(strict, Some("ours")), (ClaimsPolicy::default(), None)] {
        let verifier = JwtVerifier::new(policy, all_keys());
        let is_read = |claims: &Value| {
            let token = issue_token("HS256", claims);
            let read = verifier.read(token.as_bytes(), NOW).map(|(buyer, _)| buyer);
            assert!(read.is_none() || read == verifier.verify(token.as_bytes(), NOW).ok(), "{claims}");
            read.is_some()
        };
        let valid = json!({ "sub": "alice", "exp": 9_999_999_999_u64, "iss": "ours", "aud": audience });
        assert!(is_read(&valid));
        assert!(!is_read(&json!(["alice", 0, 9_999_999_999_u64, "ours", "ours", "ours"])));

        for name in
            ["sub", "exp", "nbf", "iss", "aud", "client_id", "cnf", "events", "is_anonymous", "firebase"]
        {
            for value in values.as_array().expect("a list") {
                let mut claims = valid.clone();
                claims[name] = value.clone();
                is_read(&claims);
            }
        }
    }
}

#[test]
fn token_keeps_its_digest_but_not_its_verification_when_keys_change() {
    let verifier = JwtVerifier::new(ClaimsPolicy::default(), all_keys());
    let token = issue_token("ES256", &alice_claims());
    let read = || verifier.read(token.as_bytes(), NOW).map(|(_, token)| (token.digest, token.is_verified));
    let (digest, is_verified) = read().expect("valid claims");
    assert!(!is_verified);

    assert!(verifier.verify(token.as_bytes(), NOW).is_ok());
    assert_eq!(read(), Some((digest, true)));
    verifier.replace_keys(all_keys());
    assert_eq!(read(), Some((digest, false)));
    verifier.replace_keys(KeySet::default());
    assert_eq!(read(), None);
}

#[test]
fn forged_headers_leave_room_for_those_of_verified_tokens() {
    let verifier = JwtVerifier::new(ClaimsPolicy::default(), all_keys());
    for number in 0..100 {
        let header = json!({ "alg": "ES256", "kid": "p256-1", "typ": format!("forged-{number}") });
        let forged_token = token_with_header(&header, &alice_claims(), |_| vec![1; 64]);
        assert!(verifier.read(forged_token.as_bytes(), NOW).is_some());
        assert_eq!(verifier.verify(forged_token.as_bytes(), NOW), Err(JwtError::InvalidSignature));
    }

    for algorithm in ALGORITHMS {
        let token = issue_token(algorithm, &alice_claims());
        assert!(verifier.verify(token.as_bytes(), NOW).is_ok());
        assert!(verifier.has_known_header(token.as_bytes()), "{algorithm}");
    }
}

#[test]
fn subject_must_be_valid_buyer_id() {
    let verify_subject = |sub: Value| {
        verify_claims(&ClaimsPolicy::default(), &json!({ "sub": sub, "exp": 9_999_999_999_u64 }))
    };
    let longest_buyer_id = "b".repeat(255);
    assert_eq!(
        verify_subject(json!("auth0|5f7c8ec7c33c6c004bbafe82")).as_deref(),
        Ok("auth0|5f7c8ec7c33c6c004bbafe82")
    );
    assert_eq!(verify_subject(json!(longest_buyer_id)), Ok(longest_buyer_id.clone()));
    for invalid_subject in ["", "two words", "é", &format!("{longest_buyer_id}b")] {
        assert_eq!(
            verify_subject(json!(invalid_subject)),
            Err(JwtError::InvalidSubject),
            "{invalid_subject}"
        );
    }
    assert_eq!(verify_subject(json!(u64::MAX)), verify_subject(json!("18446744073709551615")));
    for sub in [json!(null), json!(1042.5), json!(1e30), json!(true)] {
        assert_eq!(verify_subject(sub), Err(JwtError::InvalidClaim("sub".to_owned())));
    }
    for non_string_subject in [json!(["alice"]), json!({})] {
        let result = verify_subject(non_string_subject.clone());
        assert!(
            matches!(result, Err(JwtError::InvalidClaim(_) | JwtError::MalformedClaims)),
            "{non_string_subject}: {result:?}"
        );
    }
}

#[test]
fn issuer_and_audience_are_checked() {
    let claims = |extra: Value| {
        let mut claims = alice_claims();
        claims.as_object_mut().expect("an object").extend(extra.as_object().expect("an object").clone());
        claims
    };
    let policy = ClaimsPolicy {
        issuers: vec!["https://id.example".to_owned()],
        audiences: vec!["web".to_owned(), "app".to_owned()],
        ..ClaimsPolicy::default()
    };
    let cases = [
        (json!({ "iss": "https://id.example", "aud": "app" }), Ok("alice".to_owned())),
        (json!({ "iss": "https://id.example", "aud": ["other", "web"] }), Ok("alice".to_owned())),
        (json!({ "iss": "https://id.example", "aud": "other" }), Err(JwtError::InvalidAudience)),
        (json!({ "iss": "https://id.example/", "aud": "app" }), Err(JwtError::InvalidIssuer)),
        (json!({ "iss": "https://id.example" }), Err(JwtError::InvalidClaim("aud".to_owned()))),
        (json!({ "iss": "https://id.example", "client_id": "app" }), Ok("alice".to_owned())),
        (json!({ "iss": "https://id.example", "client_id": "other" }), Err(JwtError::InvalidClientId)),
        (json!({ "iss": "https://id.example", "aud": null }), Err(JwtError::InvalidClaim("aud".to_owned()))),
        (
            json!({ "iss": "https://id.example", "aud": "other", "client_id": "app" }),
            Err(JwtError::InvalidAudience),
        ),
        (json!({ "aud": "app" }), Err(JwtError::InvalidClaim("iss".to_owned()))),
        (json!({ "iss": 1, "aud": "app" }), Err(JwtError::InvalidClaim("iss".to_owned()))),
    ];
    for (extra, expected) in cases {
        assert_eq!(verify_claims(&policy, &claims(extra.clone())), expected, "{extra}");
    }

    let without_lists = |extra| verify_claims(&ClaimsPolicy::default(), &claims(extra));
    assert_eq!(without_lists(json!({ "iss": "https://elsewhere.example" })), Ok("alice".to_owned()));
    assert_eq!(without_lists(json!({ "aud": "forum" })), Err(JwtError::InvalidAudience));
}

#[test]
fn token_that_is_not_for_a_signed_in_bearer_is_refused() {
    let logout = json!({ "http://schemas.openid.net/event/backchannel-logout": {} });
    for (name, value, error) in [
        ("events", logout, Some(JwtError::OtherPurpose)),
        ("events", json!(["concert"]), None),
        ("cnf", json!({ "jkt": "thumbprint" }), Some(JwtError::BoundToKey)),
        ("is_anonymous", json!(true), Some(JwtError::Anonymous)),
        ("is_anonymous", json!(false), None),
        ("firebase", json!({ "sign_in_provider": "anonymous" }), Some(JwtError::Anonymous)),
        ("firebase", json!({ "sign_in_provider": "password" }), None),
    ] {
        let mut claims = alice_claims();
        claims[name] = value;
        let token = issue_token("HS256", &claims);

        for allows_anonymous in [false, true] {
            let policy = ClaimsPolicy { allows_anonymous, ..ClaimsPolicy::default() };
            let verifier = JwtVerifier::new(policy, all_keys());
            let error = error.clone().filter(|error| !(allows_anonymous && *error == JwtError::Anonymous));
            assert!(error.is_none() || verifier.read(token.as_bytes(), NOW).is_none(), "{claims}");
            assert_eq!(verifier.verify(token.as_bytes(), NOW).err(), error, "{claims}");
        }
    }
}

#[test]
fn token_whose_type_declares_another_purpose_is_refused() {
    let verifier = JwtVerifier::new(ClaimsPolicy::default(), all_keys());
    for (media_type, is_accepted) in [
        ("JWT", true),
        ("at+jwt", true),
        ("application/AT+JWT", true),
        ("logout+jwt", false),
        ("application/secevent+jwt", false),
        ("dpop+jwt", false),
    ] {
        let header = json!({ "alg": "HS256", "typ": media_type });
        let token = token_with_header(&header, &alice_claims(), |message| sign("HS256", message));
        assert_eq!(verifier.read(token.as_bytes(), NOW).is_some(), is_accepted, "{media_type}");
        let expected = (!is_accepted).then_some(JwtError::OtherPurpose);
        assert_eq!(verifier.verify(token.as_bytes(), NOW).err(), expected, "{media_type}");
    }
}

#[test]
fn debug_output_omits_keys() {
    let verifier = JwtVerifier::new(ClaimsPolicy::default(), all_keys());
    for output in [format!("{verifier:?}"), format!("{:?}", all_keys())] {
        let bytes = format!("{:?}", HS256_SECRET.as_bytes());
        assert!(
            !output.contains(HS256_SECRET) && !output.contains(bytes.trim_matches(['[', ']'])),
            "{output}"
        );
    }
}
