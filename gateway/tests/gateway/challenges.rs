//! Proof-of-work and CAPTCHA challenges.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use altcha::{Challenge, Payload, SolveChallengeOptions, solve_challenge};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use gateway::port::{Verification, Verifier};
use gateway::{Buyers, Challenges, Config};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::fixture::{Fixture, VIEWER, config};

fn shop(challenges: Challenges) -> Fixture {
    Fixture::with(Config { challenges, ..config(Buyers::Open) })
}

/// Solves the challenge in `problem` as a browser would, and returns the `Challenge-Solution` header value.
fn solved(problem: &Value) -> String {
    let challenge: Challenge = serde_json::from_value(problem["challenge"].clone()).expect("valid challenge");
    let solution = solve_challenge(SolveChallengeOptions::new(&challenge)).expect("valid challenge");
    let payload = Payload { challenge, solution: solution.expect("solved before the timeout") };
    STANDARD.encode(serde_json::to_vec(&payload).expect("valid JSON"))
}

#[tokio::test]
async fn a_product_may_take_a_solved_challenge_of_everybody() {
    let shop = shop(Challenges { always: vec!["sneaker".to_owned()], ..Challenges::default() });
    for product in ["sneaker.42", "sneaker.43", "phone"] {
        shop.put_product(product, json!({})).await.done(201);
    }
    shop.attempt("phone", "b-1", "k", 1).send().await.done(201);
    shop.attempt("sneaker.44", "b-1", "k", 1).send().await.problem(404, "not_found");
    let problem = shop.attempt("sneaker.42", "b-1", "k", 1).send().await.problem(403, "challenge_required");
    let solution = solved(&problem);
    let attempt = |product, buyer, key| {
        shop.attempt(product, buyer, key, 1).header("Challenge-Solution", &solution).send()
    };
    for (product, buyer, key) in
        [("sneaker.43", "b-1", "k"), ("sneaker.42", "b-2", "k"), ("sneaker.42", "b-1", "k-2")]
    {
        let refused = attempt(product, buyer, key).await;
        refused.names(403, "challenge_required", &["another buyer, product or `Idempotency-Key`"]);
    }
    attempt("sneaker.42", "b-1", "k").await.done(201);
    attempt("sneaker.42", "b-1", "k").await.done(201);
    assert_eq!(shop.stock("sneaker.42").await, [10, 9, 1, 0]);
    let twice = shop.attempt("sneaker.42", "b-1", "k", 1).header("Challenge-Solution", &solution);
    let twice = twice.header("Challenge-Solution", &solution).send().await;
    twice.names(400, "invalid_request", &["twice"]);
}

/// CAPTCHA service that accepts each token starting with `good` once, and fails to verify `lost`.
#[derive(Debug, Default)]
struct Doorman(Mutex<BTreeSet<String>>);

impl Verifier for Doorman {
    fn site_key(&self) -> &str {
        "our-shop"
    }

    fn verify<'a>(&'a self, token: &'a str, _: Uuid) -> Verification<'a> {
        let is_new = self.0.lock().expect("lock is not poisoned").insert(token.to_owned());
        Box::pin(async move { (token != "lost").then_some(is_new && token.starts_with("good")) })
    }
}

#[tokio::test]
async fn somebody_outside_may_tell_people_from_programs() {
    let always = vec!["phone".to_owned()];
    let shop =
        shop(Challenges { always, verifier: Some(Arc::<Doorman>::default()), ..Challenges::default() });
    shop.put_product("phone", json!({})).await.done(201);
    let attempt =
        |key, token: &str| shop.attempt("phone", "b-1", key, 1).header("Challenge-Solution", token).send();
    let problem = shop.attempt("phone", "b-1", "k", 1).send().await.problem(403, "challenge_required");
    assert_eq!(problem["challenge"], json!({ "site_key": "our-shop" }));
    attempt("k", "bad").await.problem(403, "challenge_required");
    attempt("k", "lost").await.problem(503, "unavailable");
    let done = attempt("k", "good").await;
    done.done(201);
    assert_eq!(attempt("k", "good").await.done(201), done.json(), "a retry of the same request succeeds");
    attempt("k-2", "good").await.problem(403, "challenge_required");
    let metrics = shop.get("/metrics").token(VIEWER).send().await;
    for line in ["given\"} 3", "solved\"} 2", "wrong\"} 2", "unjudged\"} 1"] {
        let line = format!("flashsale_challenges_total{{outcome=\"{line}");
        assert!(metrics.text().lines().any(|other| other == line), "missing metric: {line}");
    }
    assert_eq!(
        attempt("k-2", "good too").await.problem(403, "limit_reached")["limit"],
        1,
        "the attempt passes the challenge and reaches the engine"
    );
}

#[tokio::test]
async fn who_attempts_too_often_gets_a_challenge_by_buyer_and_by_address() {
    let shop = shop(Challenges { suspicious: "3/h".parse().ok(), ..Challenges::default() });
    shop.put_product("phone", json!({})).await.done(201);
    let attempt = |buyer: &str, from: &str| shop.attempt("phone", buyer, "k", 1).from(from);
    for from in ["203.0.113.1", "203.0.113.2", "203.0.113.3"] {
        attempt("b-1", from).send().await.done(201);
    }
    let problem = attempt("b-1", "203.0.113.4").send().await.problem(403, "challenge_required");
    let solution = solved(&problem);
    attempt("b-1", "203.0.113.4").header("Challenge-Solution", &solution).send().await.done(201);

    for buyer in ["b-2", "b-3", "b-4"] {
        attempt(buyer, "2001:db8::1").send().await.done(201);
    }
    attempt("b-5", "2001:db8::2").send().await.problem(403, "challenge_required");
    attempt("b-5", "203.0.113.5").send().await.done(201);
}

#[tokio::test]
async fn who_goes_on_all_the_same_has_more_to_do() {
    let shop = shop(Challenges { suspicious: "1/h".parse().ok(), ..Challenges::default() });
    shop.put_product("phone", json!({})).await.done(201);
    let mut costs = Vec::new();
    for _ in 0..6 {
        let reply = shop.attempt("phone", "b-1", "k", 1).send().await;
        costs.extend(reply.json()["challenge"]["parameters"]["cost"].as_u64());
    }
    assert_eq!(costs, [200, 400, 400, 800, 800], "the cost doubles when the number of attempts doubles");
}
