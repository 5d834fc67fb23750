//! Buyer authentication with JWTs. Token validation itself is covered by the verifier's unit tests.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use gateway::Buyers;
use gateway::jwt::{Jwt, Keys, Terms};
use ring::hmac;
use serde_json::{Value, json};

use crate::fixture::{ADMIN, Fixture, SERVICE, VIEWER, config};

const SECRET: &str = "a-secret-of-more-than-32-characters";

/// Returns a gateway that authenticates buyers by JWT.
pub(crate) fn shop() -> Fixture {
    let mut keys = Keys::default();
    keys.add_secret(SECRET).expect("secret is long enough");
    Fixture::with(config(Buyers::Jwt(Jwt::new(Terms::default(), keys))))
}

/// Returns a JWT for `buyer` that expires in the year 2286.
pub(crate) fn token(buyer: &str) -> String {
    token_of(&json!({ "sub": buyer, "exp": 9_999_999_999_u64 }))
}

fn token_of(claims: &Value) -> String {
    let part = |value: &Value| BASE64.encode(value.to_string());
    let message = format!("{}.{}", part(&json!({ "alg": "HS256" })), part(claims));
    let key = hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes());
    format!("{message}.{}", BASE64.encode(hmac::sign(&key, message.as_bytes())))
}

#[tokio::test]
async fn a_buyer_acts_as_the_subject_of_their_token() {
    let shop = shop();
    shop.put_product("phone", json!({})).await.done(201);
    let attempt = shop.post("/v1/products/phone/reservations").key("k").json(&json!({ "quantity": 1 }));
    let made = attempt.token(&token("alice")).send().await;
    assert_eq!(made.done(201)["buyer_id"], "alice");
    let path = format!("/v1/reservations/{}", made.member("id"));
    shop.get(&path).token(&token("alice")).send().await.done(200);
    shop.get(&path).token(&token("bob")).send().await.problem(404, "not_found");
    shop.delete(&path).token(&token("bob")).send().await.problem(404, "not_found");
    assert_eq!(shop.get(&path).token(VIEWER).send().await.done(200)["buyer_id"], "alice");
    shop.delete(&path).token(&token("alice")).send().await.done(200);
}

#[tokio::test]
async fn a_token_speaks_for_nobody_else() {
    let shop = shop();
    shop.put_product("phone", json!({ "max_per_buyer": 2 })).await.done(201);
    let attempt = |buyer: &str, key: &str| shop.attempt("phone", buyer, key, 1);
    attempt("alice", "k-1").token(&token("alice")).send().await.done(201);
    attempt("bob", "k-2").token(&token("alice")).send().await.names(403, "forbidden", &["sub", "Buyer-Id"]);
    // Service and admin tokens can still act for any buyer.
    attempt("bob", "k-3").token(SERVICE).send().await.done(201);
    attempt("carol", "k-4").token(ADMIN).send().await.done(201);
    attempt("bob", "k-5").send().await.names(401, "unauthenticated", &["JWT"]);
}

#[tokio::test]
async fn what_is_wrong_with_a_token_is_said() {
    let shop = shop();
    let ask = async |token: &str, words: &[&str]| {
        let reply = shop.get("/v1/reservations").token(token).send().await;
        reply.names(401, "unauthenticated", words);
        assert_eq!(reply.header("www-authenticate"), Some("Bearer"));
    };
    ask("nobody", &["neither an API token of this cluster", "HS256"]).await;
    ask(&token("two words"), &["`sub`", "1 to 255 visible ASCII characters"]).await;
    ask(&token_of(&json!({ "sub": "alice" })), &["`exp`"]).await;
    ask(&token_of(&json!({ "sub": "alice", "exp": 1_000_000_000 })), &["2001-09-09T01:46:40.000Z"]).await;
    ask(&format!("{}x", token("alice")), &["signature"]).await;
}
