//! Tests the rules that a JWT's claims must meet, such as `is_anonymous != true`.

use proptest::prelude::*;
use serde_json::{Value, json};

use super::verify_claims;
use crate::http::identity::jwt::claims::ClaimsPolicy;
use crate::http::identity::jwt::error::JwtError;
use crate::http::identity::jwt::{ClaimRule, InvalidClaimRule};

fn verify_with_rule(rule: ClaimRule, mut claims: Value) -> Result<String, JwtError> {
    (claims["sub"], claims["exp"]) = (json!("alice"), json!(9_999_999_999_u64));
    verify_claims(
        &ClaimsPolicy { rules: vec![rule], allows_anonymous: true, ..ClaimsPolicy::default() },
        &claims,
    )
}

#[test]
fn rules_accept_and_reject_tokens() {
    let claims_with_sign_in_provider = |name| json!({ "firebase": { "sign_in_provider": name } });
    let cases = [
        ("is_anonymous != true", json!({ "is_anonymous": true }), false),
        ("is_anonymous != true", json!({ "is_anonymous": "true" }), false),
        ("is_anonymous!=True", json!({ "is_anonymous": true }), false),
        ("is_anonymous != true", json!({ "is_anonymous": false }), true),
        ("is_anonymous != true", json!({}), true),
        ("is_anonymous == false", json!({}), false),
        ("firebase.sign_in_provider != anonymous", claims_with_sign_in_provider("anonymous"), false),
        ("firebase.sign_in_provider != 'anonymous'", claims_with_sign_in_provider("anonymous"), false),
        ("firebase.sign_in_provider != anonymous", claims_with_sign_in_provider("password"), true),
        ("token_use = access", json!({ "token_use": "access" }), true),
        ("token_use == access", json!({ "token_use": "id" }), false),
        ("cognito:groups == \"early access\"", json!({ "cognito:groups": ["a", "early access"] }), true),
        ("cognito:groups != banned", json!({ "cognito:groups": ["a", "banned"] }), false),
        ("https://shop.example/user.tier == 2", json!({ "https://shop.example/user": { "tier": 2 } }), true),
        ("scope == buy", json!({ "scope": "openid buy" }), true),
        ("scope == buy", json!({ "scope": "openid buyer" }), false),
        ("email_verified", json!({ "email_verified": true }), true),
        ("email_verified", json!({ "email_verified": false }), false),
        ("email_verified", json!({}), false),
    ];
    for (text, claims, is_accepted) in cases {
        let rule: ClaimRule = text.parse().expect(text);
        let expected = if is_accepted {
            Ok("alice".to_owned())
        } else {
            Err(JwtError::UnmetClaimRequirement(rule.name().to_owned()))
        };
        assert_eq!(verify_with_rule(rule, claims.clone()), expected, "{text}: {claims}");
    }
}

#[test]
fn ambiguous_rules_are_rejected() {
    for text in [
        "",
        "a ==",
        "== b",
        "!a",
        "a: true",
        "a >= 1",
        "a !== b",
        "a === b",
        "a != b or c",
        "a != [b]",
        "a != b,c",
        "a != 'b' or 'c'",
        "a != 'b",
        "a != “b”",
    ] {
        assert_eq!(text.parse::<ClaimRule>(), Err(InvalidClaimRule), "{text}");
    }
}

proptest! {
    #[test]
    fn arbitrary_rules_do_not_panic(text in "[aä.=!'\" ]{0,8}") {
        if let Ok(rule) = text.parse::<ClaimRule>() {
            rule.is_met_by(json!({ "a": { "ä": ["a"], "": null } }).as_object().expect("an object"));
        }
    }
}
