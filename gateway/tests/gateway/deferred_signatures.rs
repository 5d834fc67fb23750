//! Tests `auth.jwt.defer_signatures`. `tests/e2e/identity_provider.rs` covers it on a cluster.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::Method;
use futures_util::future::join_all;
use futures_util::{poll, stream};
use gateway::jwt::ClaimsPolicy;
use gateway::{BotChallengeConfig, Config, LimiterConfig};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::access_mode::timestamp_after_secs;
use crate::client::{TestRequest, TestResponse};
use crate::fake_backend::{Fault, RequestGate};
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN};
use crate::jwt::{buyer_token, jwt_auth_gateway, jwt_config, sign_claims};

const HOLDS: &str = "/v1/products/gig.a/reservations";
const PURCHASES: &str = "/v1/products/gig.a/purchases";
const CARTS: &str = "/v1/groups/gig/reservations";
const FAR_FUTURE: u64 = 9_999_999_999;

fn deferring_config() -> Config {
    let policy = ClaimsPolicy { defers_signatures: true, ..ClaimsPolicy::default() };
    let limiter_config = LimiterConfig { per_buyer: "1/h burst 5".parse().ok(), ..LimiterConfig::default() };
    Config { limiter_config, ..jwt_config(policy) }
}

/// Creates the products `gig.a`, with `stock` units, and `gig.b`, which does not sell out.
async fn with_sale(config: Config, stock: u32) -> GatewayFixture {
    let fixture = GatewayFixture::new(config);
    for (id, stock) in [("gig.a", stock), ("gig.b", 100)] {
        fixture.create_product(id, json!({ "stock": stock })).await;
    }
    change(&fixture, Method::PATCH, "/v1/groups/gig", json!({ "carts": true })).await;
    fixture
}

async fn change(fixture: &GatewayFixture, method: Method, path: &str, body: Value) {
    let request = TestRequest::new(&fixture.app, method, path).bearer_token(ADMIN_TOKEN).json(&body);
    request.idempotency_key(&body.to_string().len().to_string()).await.assert_status(200);
}

async fn restock(fixture: &GatewayFixture) {
    let request = fixture.post("/v1/products/gig.a/stock-adjustments").bearer_token(ADMIN_TOKEN);
    let response = request.idempotency_key("k").json(&json!({ "delta": 10, "reason": "delivery" })).await;
    assert!(response.status < 300, "{response:?}");
}

fn attempt(fixture: &GatewayFixture, path: &str, key: &str, token: &str) -> TestRequest {
    let lines = ["gig.b", "gig.a"].map(|id| json!({ "product_id": id, "quantity": 1 }));
    let body = if path == CARTS { json!({ "lines": lines }) } else { json!({ "quantity": 1 }) };
    fixture.post(path).idempotency_key(key).json(&body).bearer_token(token)
}

/// Returns a token that no earlier call has returned, and that nobody has verified.
fn new_token(buyer: &str) -> String {
    sign_claims(&json!({ "sub": buyer, "exp": FAR_FUTURE, "jti": uuid::Uuid::new_v4().to_string() }))
}

fn forged_token(buyer: &str) -> String {
    let token = new_token(buyer);
    let (message, signature) = token.rsplit_once('.').expect("three parts");
    format!("{message}.{}", "A".repeat(signature.len()))
}

/// Returns all that the client sees, except the request's id and the countdown to an opening.
fn visible(mut response: TestResponse) -> (u16, String, Value) {
    let mut body = response.json();
    body["request_id"].take();
    for name in ["request-id", "x-request-id"] {
        response.headers.remove(name);
    }
    if let Some(value) = response.headers.get_mut("retry-after") {
        *value = 1.into();
    }
    (response.status, format!("{:?}", response.headers), body)
}

async fn assert_skipped_count(fixture: &GatewayFixture, count: u32) {
    fixture.assert_metric(&format!("flashsale_jwt_signatures_skipped_total {count}")).await;
}

#[tokio::test]
async fn forged_tokens_get_the_same_response_for_buyers_in_every_state() {
    for (path, code) in [HOLDS, PURCHASES, CARTS].into_iter().flat_map(|path| {
        ["sold_out", "sale_paused", "sale_not_started", "sale_ended"].map(|code| (path, code))
    }) {
        let fixture = with_sale(deferring_config(), 3).await;
        let for_buyer = |path, buyer, key| attempt(&fixture, path, key, SERVICE_TOKEN).buyer(buyer);
        // Two buyers have the stored key `k`, two are at their purchase limit, and one is at their rate limit.
        let cancelled = for_buyer(HOLDS, "cancelled", "k").await.string_field("id");
        fixture
            .delete(&format!("/v1/reservations/{cancelled}"))
            .bearer_token(SERVICE_TOKEN)
            .await
            .assert_status(200);
        fixture.reserve("gig.a", "holding").await;
        fixture.buy("gig.a", "ordered").await;
        if path == PURCHASES {
            let free = json!({ "payment": "none", "price": { "amount": 0, "currency": "usd" } });
            fixture.patch_product("gig.a", &free).await.assert_status(200);
        }
        for_buyer(path, "winner", "k").await.assert_status(201);
        while for_buyer(HOLDS, "limited", "k").await.status != 429 {}

        let schedule = |body| change(&fixture, Method::POST, "/v1/groups/gig/schedule", body);
        match code {
            "sale_paused" => drop(fixture.admin_post("/v1/groups/gig/pause", "k").await.assert_status(200)),
            "sale_not_started" => {
                schedule(json!({ "opens_at": timestamp_after_secs(&fixture, 3_600) })).await
            }
            "sale_ended" => {
                schedule(json!({ "closes_at": timestamp_after_secs(&fixture, 1) })).await;
                fixture.backend.advance_secs(2);
            }
            _ => {}
        }

        let genuine = attempt(&fixture, path, "k", &new_token("stranger")).await;
        assert_eq!(genuine.json()["code"], code, "{path}");
        assert!(genuine.header("ratelimit").is_some());
        assert_skipped_count(&fixture, 1).await;

        let expected = visible(genuine);
        for buyer in ["stranger", "cancelled", "winner", "holding", "ordered", "limited"] {
            let forged = attempt(&fixture, path, "k", &forged_token(buyer)).await;
            assert_eq!(visible(forged), expected, "{buyer} at {path}");
        }
        let garbled = attempt(&fixture, path, "k", &format!("{}!", forged_token("winner"))).await;
        assert_eq!(visible(garbled), expected, "{path}");

        let retry = attempt(&fixture, path, "k", &new_token("winner")).await;
        assert_eq!(
            (retry.status, retry.header("idempotent-replayed")),
            (201, Some("true")),
            "{path}: {code}"
        );
    }
}

#[tokio::test]
async fn genuine_buyer_gets_their_own_refusal() {
    let fixture = with_sale(deferring_config(), 1).await;
    attempt(&fixture, HOLDS, "k", &new_token("ann")).await.assert_status(201);

    attempt(&fixture, HOLDS, "other", &new_token("ann")).await.assert_problem(403, "limit_reached");
    assert_skipped_count(&fixture, 0).await;
}

#[tokio::test]
async fn only_the_signature_is_deferred() {
    let fixture = with_sale(deferring_config(), 0).await;
    for (token, cause) in [
        (sign_claims(&json!({ "sub": "ann", "exp": 1 })), "expired"),
        (sign_claims(&json!({ "sub": "ann", "exp": FAR_FUTURE, "nbf": FAR_FUTURE - 1 })), "`nbf`"),
        (sign_claims(&json!({ "sub": "ann" })), "`exp`"),
        // The header is {"alg":"ES256"}.
        (buyer_token("ann").replacen("IUzI1", "FUzI1", 1), "`alg`"),
    ] {
        attempt(&fixture, HOLDS, "k", &token).await.assert_problem_detail(401, "unauthenticated", &[cause]);
    }

    attempt(&fixture, HOLDS, "k", &new_token("ann")).buyer("bob").await.assert_problem(403, "forbidden");
    attempt(&fixture, HOLDS, "k", &new_token("[erased]")).await.assert_problem(403, "forbidden");
    assert_skipped_count(&fixture, 0).await;
}

#[tokio::test]
async fn without_a_public_refusal_a_forged_token_is_unauthenticated() {
    let assert_verified = async |fixture: &GatewayFixture, case: &str| {
        for path in [HOLDS, PURCHASES, CARTS] {
            let response = attempt(fixture, path, "k", &forged_token("ann")).await;
            assert_eq!(response.status, 401, "{case} at {path}: {response:?}");
        }
    };

    assert_verified(&with_sale(deferring_config(), 1).await, "in stock").await;
    assert_verified(&with_sale(jwt_config(ClaimsPolicy::default()), 0).await, "without the option").await;
    assert_verified(&jwt_auth_gateway(), "unknown").await;

    let challenges =
        BotChallengeConfig { always_required_products: vec!["gig".to_owned()], ..Default::default() };
    assert_verified(&with_sale(Config { challenges, ..deferring_config() }, 0).await, "challenged").await;

    let hidden = with_sale(deferring_config(), 0).await;
    hidden.patch_product("gig.a", &json!({ "requires_code": true })).await.assert_status(200);
    assert_verified(&hidden, "hidden").await;

    for mode in [
        json!({ "mode": "queue", "max_active": 1 }),
        json!({ "mode": "draw", "closes_at": "2100-01-01T00:00:00Z" }),
    ] {
        let fixture = GatewayFixture::new(deferring_config());
        for id in ["gig.a", "gig.b"] {
            fixture.create_product(id, json!({ "stock": 0 })).await;
        }
        change(&fixture, Method::PUT, "/v1/groups/gig/access", mode).await;
        assert_verified(&fixture, "queue or draw").await;
    }

    let fixture = with_sale(deferring_config(), 0).await;
    let with_code =
        fixture.post(HOLDS).idempotency_key("k").json(&json!({ "quantity": 1, "access_code": "FAN-1" }));
    with_code.bearer_token(&forged_token("ann")).await.assert_problem(401, "unauthenticated");
}

#[tokio::test]
async fn forger_uses_up_only_the_limit_of_their_own_token() {
    let fixture = with_sale(deferring_config(), 0).await;
    let forged = forged_token("ann");
    for _ in 0..5 {
        attempt(&fixture, HOLDS, "k", &forged).await.assert_problem(409, "sold_out");
    }
    attempt(&fixture, HOLDS, "k", &forged).await.assert_problem(429, "rate_limited");

    restock(&fixture).await;
    attempt(&fixture, HOLDS, "k", &forged_token("ann")).await.assert_problem(401, "unauthenticated");
    let held = attempt(&fixture, HOLDS, "k", &new_token("ann")).await;
    assert_eq!((held.status, held.header("ratelimit")), (201, Some("\"buyer\";a=4;w=3600")));
}

#[tokio::test]
async fn buyer_is_charged_for_the_attempts_of_their_tokens_once_these_verify() {
    let fixture = with_sale(deferring_config(), 0).await;
    let tokens = ["ann"; 3].map(new_token);
    for token in &tokens {
        attempt(&fixture, HOLDS, "k", token).await.assert_problem(409, "sold_out");
    }
    attempt(&fixture, HOLDS, "k", &tokens[2]).await.assert_problem(409, "sold_out");
    restock(&fixture).await;

    let held = attempt(&fixture, HOLDS, "k", &tokens[0]).await;
    assert_eq!((held.status, held.header("ratelimit")), (201, Some("\"buyer\";a=3;w=3600")));

    // Another route verifies this token.
    fixture.get("/v1/reservations").bearer_token(&tokens[1]).await.assert_status(200);
    let replayed = attempt(&fixture, HOLDS, "k", &tokens[1]).await;
    assert_eq!((replayed.status, replayed.header("ratelimit")), (201, Some("\"buyer\";a=1;w=3600")));

    let limited = attempt(&fixture, HOLDS, "k", &tokens[2]).await;
    limited.assert_problem(429, "rate_limited");
    assert_eq!(limited.headers.get_all("ratelimit").iter().count(), 1);
}

#[tokio::test]
async fn attempts_whose_bodies_come_late_are_charged_in_full() {
    const RATE: &str = "10/s burst 2";
    const REFILL_PERIOD: Duration = Duration::from_millis(100);
    let mut limited = deferring_config();
    limited.limiter_config.per_buyer = RATE.parse().ok();
    let mut challenged = deferring_config();
    challenged.limiter_config.per_buyer = None;
    challenged.challenges.suspicious_rate = RATE.parse().ok();

    for (config, status) in [(limited, 429), (challenged, 403)] {
        let fixture = with_sale(config, 1).await;
        let late_attempt = |_| {
            let body = stream::once(async {
                tokio::time::sleep(2 * REFILL_PERIOD).await;
                Ok::<_, Infallible>(r#"{"quantity": 1}"#)
            });
            attempt(&fixture, "/v1/products/gig.b/reservations", "k", &new_token("bot"))
                .body(Body::from_stream(body))
                .send()
        };

        let responses = join_all((0..200).map(late_attempt)).await;
        assert!(responses.iter().any(|response| response.status == status), "none got {status}");
    }
}

#[tokio::test]
async fn frequent_unverified_attempts_lead_to_a_challenge() {
    let challenges =
        BotChallengeConfig { suspicious_rate: "3/h".parse().ok(), ..BotChallengeConfig::default() };
    let fixture = with_sale(Config { challenges, ..deferring_config() }, 0).await;
    let [bot, first, second] = ["bot", "ann", "ann"].map(new_token);
    for token in [&bot, &bot, &bot, &first, &second] {
        attempt(&fixture, HOLDS, "k", token).await.assert_problem(409, "sold_out");
    }
    attempt(&fixture, HOLDS, "k", &bot).await.assert_problem(403, "challenge_required");

    restock(&fixture).await;
    attempt(&fixture, HOLDS, "k", &first).await.assert_status(201);
    attempt(&fixture, HOLDS, "k", &second).await.assert_problem(403, "challenge_required");
}

/// The attempts that go ahead for one free unit. They stay in the backend until the gate lets them go.
struct Ahead {
    gate: Arc<RequestGate>,
    attempts: Vec<JoinHandle<TestResponse>>,
}

impl Ahead {
    async fn start(fixture: &GatewayFixture) -> Ahead {
        let mut ahead = Ahead { gate: RequestGate::new(), attempts: Vec::new() };
        for buyer in ["first", "second", "third"] {
            fixture.backend.inject_fault(Fault::Blocked(Arc::clone(&ahead.gate)));
            ahead.attempts.push(tokio::spawn(attempt(fixture, HOLDS, "k", &new_token(buyer)).send()));
            ahead.gate.wait_for_arrival().await;
        }
        ahead
    }

    /// Returns the status of the first attempt that has not ended.
    async fn finish_one(&mut self) -> u16 {
        self.gate.release_one();
        self.attempts.remove(0).await.expect("no panic").status
    }
}

/// Starts an attempt, which must be the `number`th to wait.
async fn waiting(fixture: &GatewayFixture, number: usize, request: TestRequest) -> JoinHandle<TestResponse> {
    let mut response = Box::pin(request.send());
    assert!(poll!(&mut response).is_pending(), "attempt {number} does not wait");
    fixture.assert_metric(&format!("flashsale_jwt_attempts_waited_total {number}")).await;
    tokio::spawn(response)
}

#[tokio::test]
async fn waiting_attempts_are_refused_alike_whoever_their_tokens_name() {
    for path in [HOLDS, PURCHASES, CARTS] {
        let fixture = with_sale(deferring_config(), 3).await;
        attempt(&fixture, HOLDS, "k", SERVICE_TOKEN).buyer("winner").await.assert_status(201);
        fixture.buy("gig.a", "ordered").await;
        if path == PURCHASES {
            let free = json!({ "payment": "none", "price": { "amount": 0, "currency": "usd" } });
            fixture.patch_product("gig.a", &free).await.assert_status(200);
        }
        let verified = new_token("bot");
        fixture.get("/v1/reservations").bearer_token(&verified).await.assert_status(200);
        let mut ahead = Ahead::start(&fixture).await;

        let forged = ["stranger", "winner", "ordered", "first"].map(forged_token);
        let mut responses = Vec::new();
        for (number, token) in (1..).zip([new_token("stranger"), verified].iter().chain(&forged)) {
            responses.push(waiting(&fixture, number, attempt(&fixture, path, "k", token)).await);
        }
        assert_eq!(ahead.finish_one().await, 201);

        let responses =
            Vec::from_iter(join_all(responses).await.into_iter().map(|it| visible(it.expect("no panic"))));
        assert_eq!(responses[0].2["code"], "sold_out", "{path}");
        assert!(responses.iter().all(|it| *it == responses[0]), "{path}: {responses:#?}");
        assert_skipped_count(&fixture, 2).await;
    }
}

#[tokio::test]
async fn first_genuine_attempt_in_line_gets_a_new_unit_and_keeps_its_position() {
    let fixture = with_sale(deferring_config(), 1).await;
    let mut ahead = Ahead::start(&fixture).await;
    let mut forged = Vec::new();
    for number in 1..=50 {
        forged.push(waiting(&fixture, number, attempt(&fixture, HOLDS, "k", &forged_token("ann"))).await);
    }
    let genuine = waiting(&fixture, 51, attempt(&fixture, HOLDS, "k", &new_token("ann"))).await;
    let waiting_at_us = platform::micros_since_boot();

    restock(&fixture).await;
    assert_eq!(ahead.finish_one().await, 201);

    genuine.await.expect("no panic").assert_status(201);
    assert!(fixture.backend.last_read_at_us().expect("it has a position") <= waiting_at_us);
    assert!(join_all(forged).await.iter().all(|it| it.as_ref().is_ok_and(|it| it.status == 401)));
}

#[tokio::test]
async fn attempts_that_never_end_do_not_strand_a_unit() {
    let fixture = with_sale(deferring_config(), 1).await;
    let _ahead = Ahead::start(&fixture).await;
    let gone = waiting(&fixture, 1, attempt(&fixture, HOLDS, "k", &new_token("gone"))).await;
    let late = waiting(&fixture, 2, attempt(&fixture, HOLDS, "k", &new_token("ann"))).await;
    gone.abort();

    late.await.expect("no panic").assert_status(201);
}

#[tokio::test]
async fn without_a_leader_a_waiting_attempt_is_never_verified() {
    let config = Config { request_timeout: Duration::from_millis(1_200), ..deferring_config() };
    let fixture = with_sale(config, 1).await;
    let _ahead = Ahead::start(&fixture).await;
    fixture.backend.set_ready(Err("no leader"));

    let forged = waiting(&fixture, 1, attempt(&fixture, HOLDS, "k", &forged_token("ann"))).await;
    forged.await.expect("no panic").assert_problem(503, "unavailable");
}

#[tokio::test]
async fn only_attempts_for_the_same_scarce_units_wait() {
    let fixture = with_sale(deferring_config(), 100).await;
    fixture.create_product("gig.c", json!({ "stock": 100 })).await;
    let quota = json!({ "capacity": 1, "products": ["gig.a", "gig.c"] });
    let request = TestRequest::new(&fixture.app, Method::PUT, "/v1/groups/gig/quotas/hall");
    assert!(request.bearer_token(ADMIN_TOKEN).json(&quota).await.status < 300);
    let mut ahead = Ahead::start(&fixture).await;

    let hold = |product, buyer| {
        attempt(&fixture, &format!("/v1/products/{product}/reservations"), "k", &new_token(buyer))
    };
    hold("gig.b", "ann").await.assert_status(201);
    let sharing = waiting(&fixture, 1, hold("gig.c", "bob")).await;

    assert_eq!(ahead.finish_one().await, 201);
    sharing.await.expect("no panic").assert_problem(409, "sold_out");
}
