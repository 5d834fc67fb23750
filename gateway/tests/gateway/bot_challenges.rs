//! Tests the anti-bot challenges that the gateway can require of a buyer.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use altcha::{Challenge, Payload, SolveChallengeOptions, solve_challenge};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use gateway::backend_api::{CaptchaVerdictFuture, CaptchaVerifier};
use gateway::{BotChallengeConfig, BuyerAuth, Config};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::access_mode::{QUEUE_PATH, one_slot_queue_settings, with_shoe_group_in_mode};
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, test_config};

async fn gateway_with_challenges(challenges: BotChallengeConfig) -> GatewayFixture {
    GatewayFixture::new(Config { challenges, ..test_config(BuyerAuth::Open) }).with_phone_product().await
}

/// Solves the challenge in the error response `problem`, and returns the `Challenge-Solution` header value.
pub(crate) fn solve_proof_of_work(problem: &Value) -> String {
    let challenge: Challenge = serde_json::from_value(problem["challenge"].clone()).expect("valid challenge");
    let solution = solve_challenge(SolveChallengeOptions::new(&challenge)).expect("valid challenge");
    let payload = Payload { challenge, solution: solution.expect("solved before the timeout") };
    STANDARD.encode(serde_json::to_vec(&payload).expect("valid JSON"))
}

#[tokio::test]
async fn product_can_always_require_challenge() {
    let fixture = gateway_with_challenges(BotChallengeConfig {
        always_required_products: vec!["sneaker".to_owned()],
        ..BotChallengeConfig::default()
    })
    .await;
    for product in ["sneaker.42", "sneaker.43"] {
        fixture.create_product(product, json!({})).await;
    }
    fixture.reservation_request("phone", "b-1", "k", 1).await.assert_status(201);
    fixture.reservation_request("sneaker.44", "b-1", "k", 1).await.assert_problem(404, "not_found");
    let problem = fixture
        .reservation_request("sneaker.42", "b-1", "k", 1)
        .await
        .assert_problem(403, "challenge_required");
    let solution = solve_proof_of_work(&problem);
    let reserve = |product, buyer, key| {
        fixture.reservation_request(product, buyer, key, 1).header("Challenge-Solution", &solution)
    };
    for (product, buyer, key) in
        [("sneaker.43", "b-1", "k"), ("sneaker.42", "b-2", "k"), ("sneaker.42", "b-1", "k-2")]
    {
        let refused = reserve(product, buyer, key).await;
        refused.assert_problem_detail(
            403,
            "challenge_required",
            &["another buyer, product or `Idempotency-Key`"],
        );
    }
    reserve("sneaker.42", "b-1", "k").await.assert_status(201);
    reserve("sneaker.42", "b-1", "k").await.assert_status(201);
    assert_eq!(fixture.stock_counts("sneaker.42").await, [10, 9, 1, 0]);
    let duplicate =
        fixture.reservation_request("sneaker.42", "b-1", "k", 1).header("Challenge-Solution", &solution);
    let duplicate = duplicate.header("Challenge-Solution", &solution).await;
    duplicate.assert_invalid_request(&["twice"]);
}

/// CAPTCHA service that accepts each token starting with `good` once, and is unreachable for the token
/// `lost`.
#[derive(Debug, Default)]
struct FakeCaptcha(Mutex<BTreeSet<String>>);

impl CaptchaVerifier for FakeCaptcha {
    fn site_key(&self) -> &str {
        "our-shop"
    }

    fn verify<'a>(&'a self, token: &'a str, _: Uuid) -> CaptchaVerdictFuture<'a> {
        let is_new = self.0.lock().expect("lock is not poisoned").insert(token.to_owned());
        Box::pin(async move { (token != "lost").then_some(is_new && token.starts_with("good")) })
    }
}

#[tokio::test]
async fn captcha_token_is_verified_externally() {
    let (required_products, captcha) = (vec!["phone".to_owned()], Arc::<FakeCaptcha>::default());
    let fixture = gateway_with_challenges(BotChallengeConfig {
        always_required_products: required_products,
        captcha_verifier: Some(captcha),
        ..BotChallengeConfig::default()
    })
    .await;
    let reserve = |key, token: &str| {
        fixture.reservation_request("phone", "b-1", key, 1).header("Challenge-Solution", token)
    };
    let problem =
        fixture.reservation_request("phone", "b-1", "k", 1).await.assert_problem(403, "challenge_required");
    assert_eq!(problem["challenge"], json!({ "site_key": "our-shop" }));
    reserve("k", "bad").await.assert_problem(403, "challenge_required");
    reserve("k", "lost").await.assert_problem(503, "unavailable");
    let created = reserve("k", "good").await;
    created.assert_status(201);
    assert_eq!(
        reserve("k", "good").await.assert_status(201),
        created.json(),
        "a retry of the same request succeeds"
    );
    reserve("k-2", "good").await.assert_problem(403, "challenge_required");
    for (outcome, count) in [("given", 3), ("solved", 2), ("wrong", 2), ("unjudged", 1)] {
        fixture.assert_metric(&format!("flashsale_challenges_total{{outcome=\"{outcome}\"}} {count}")).await;
    }
    assert_eq!(
        reserve("k-2", "good too").await.assert_problem(403, "limit_reached")["limit"],
        1,
        "the request passes the challenge and reaches the engine"
    );
}

#[tokio::test]
async fn frequent_requests_are_challenged_by_buyer_and_address() {
    let fixture = gateway_with_challenges(BotChallengeConfig {
        suspicious_rate: "3/h".parse().ok(),
        ..BotChallengeConfig::default()
    })
    .await;
    let reserve = |buyer: &str, ip: &str| fixture.reservation_request("phone", buyer, "k", 1).client_ip(ip);
    for ip in ["203.0.113.1", "203.0.113.2", "203.0.113.3"] {
        reserve("b-1", ip).await.assert_status(201);
    }
    let problem = reserve("b-1", "203.0.113.4").await.assert_problem(403, "challenge_required");
    let solution = solve_proof_of_work(&problem);
    reserve("b-1", "203.0.113.4").header("Challenge-Solution", &solution).await.assert_status(201);

    for buyer in ["b-2", "b-3", "b-4"] {
        reserve(buyer, "2001:db8::1").await.assert_status(201);
    }
    reserve("b-5", "2001:db8::2").await.assert_problem(403, "challenge_required");
    reserve("b-5", "203.0.113.5").await.assert_status(201);
}

#[tokio::test]
async fn difficulty_grows_with_request_count() {
    let fixture = gateway_with_challenges(BotChallengeConfig {
        suspicious_rate: "1/h".parse().ok(),
        ..BotChallengeConfig::default()
    })
    .await;
    let mut costs = Vec::new();
    for _ in 0..6 {
        let response = fixture.reservation_request("phone", "b-1", "k", 1).await;
        costs.extend(response.json()["challenge"]["parameters"]["cost"].as_u64());
    }
    assert_eq!(costs, [200, 400, 400, 800, 800], "the cost doubles when the number of requests doubles");
}

#[tokio::test]
async fn quantity_change_by_buyer_requires_challenge() {
    let fixture = gateway_with_challenges(BotChallengeConfig {
        suspicious_rate: "1/h".parse().ok(),
        ..BotChallengeConfig::default()
    })
    .await;
    fixture.create_product("pad", json!({ "buyer_can_edit": true, "max_per_buyer": 5 })).await;
    let id = fixture.reserve("pad", "b-1").await;
    let resize =
        |quantity: u32| fixture.patch_reservation(&id, &json!({ "quantity": quantity })).buyer("b-1");
    resize(2).await.assert_problem(403, "challenge_required");
    // Difficulty doubles when the request count doubles. The first challenge would be too easy for the
    // request that carries its solution, so fetch and solve a second one.
    let solution = solve_proof_of_work(&resize(2).await.assert_problem(403, "challenge_required"));
    resize(2).header("Challenge-Solution", &solution).await.assert_status(200);
    let reused = resize(3).header("Challenge-Solution", &solution).await;
    reused.assert_problem_detail(403, "challenge_required", &["another"]);
    resize(4).bearer_token(SERVICE_TOKEN).await.assert_problem(403, "challenge_required");
    fixture
        .patch_reservation(&id, &json!({ "quantity": 4 }))
        .bearer_token(SERVICE_TOKEN)
        .await
        .assert_status(200);
    fixture
        .patch_reservation(&id, &json!({ "metadata": { "a": "b" } }))
        .buyer("b-1")
        .await
        .assert_status(200);
    assert_eq!(fixture.stock_counts("pad").await, [10, 6, 4, 0]);
}

#[tokio::test]
async fn joining_queue_waitlist_or_draw_can_require_challenge() {
    let always_required_products = ["shoe", "hat", "cap"].map(str::to_owned).to_vec();
    let fixture = gateway_with_challenges(BotChallengeConfig {
        always_required_products,
        ..BotChallengeConfig::default()
    })
    .await;
    let fixture = with_shoe_group_in_mode(fixture, one_slot_queue_settings()).await;
    fixture.create_product("hat.red", json!({ "stock": 0, "waitlist": true })).await;
    fixture.create_product("cap.red", json!({})).await;
    let draw = json!({ "mode": "draw", "closes_at": "2099-01-01T00:00:00Z" });
    fixture.put("/v1/groups/cap/access").bearer_token(ADMIN_TOKEN).json(&draw).await.assert_status(200);
    for (path, body) in [
        (QUEUE_PATH, json!({})),
        ("/v1/products/hat.red/waitlist", json!({})),
        ("/v1/groups/cap/draw/entries", json!({ "product_id": "cap.red" })),
    ] {
        let join = |buyer| fixture.post(path).buyer(buyer).json(&body);
        let solution = solve_proof_of_work(&join("ann").await.assert_problem(403, "challenge_required"));
        join("bob").header("Challenge-Solution", &solution).await.assert_problem(403, "challenge_required");
        join("ann").header("Challenge-Solution", &solution).await.assert_status(200);
        fixture.get(path).buyer("ann").await.assert_status(200);
    }
}

#[tokio::test]
async fn frequent_queue_joins_are_challenged() {
    let fixture = gateway_with_challenges(BotChallengeConfig {
        suspicious_rate: "1/h".parse().ok(),
        ..BotChallengeConfig::default()
    })
    .await;
    let fixture = with_shoe_group_in_mode(fixture, one_slot_queue_settings()).await;
    fixture.post(QUEUE_PATH).buyer("ann").await.assert_status(200);
    assert_eq!(fixture.delete(QUEUE_PATH).buyer("ann").await.status, 204);
    fixture.post(QUEUE_PATH).buyer("ann").await.assert_problem(403, "challenge_required");
}

#[tokio::test]
async fn repeated_join_needs_no_challenge_until_queue_entry_expires() {
    let fixture = gateway_with_challenges(BotChallengeConfig {
        always_required_products: vec!["shoe".to_owned()],
        ..BotChallengeConfig::default()
    })
    .await;
    let fixture = with_shoe_group_in_mode(fixture, one_slot_queue_settings()).await;
    let join = || fixture.post(QUEUE_PATH).buyer("ann");
    let solution = solve_proof_of_work(&join().await.assert_problem(403, "challenge_required"));
    let queue_entry = join().header("Challenge-Solution", &solution).await.assert_status(200);
    assert_eq!(join().await.assert_status(200), queue_entry);
    fixture.backend.advance_secs(301);
    join().await.assert_problem(403, "challenge_required");
}
