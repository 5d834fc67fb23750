//! Tests `POST /v1/reservations/batch`, which runs many reservation attempts in one request. Covers its
//! format, its limits, and its agreement with the non-batch endpoint.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use api_model::request::{BatchAttemptBody, Body as _, ReservationBody};
use axum::body::Body;
use futures_util::future::OptionFuture;
use futures_util::{FutureExt, StreamExt, stream};
use gateway::{BotChallengeConfig, BuyerAuth, Config, LimiterConfig};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use serde_json::{Map, Value, json};
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::timeout;

use crate::bot_challenges::solve_proof_of_work;
use crate::client::{TestRequest, TestResponse};
use crate::fake_backend::{Fault, RequestGate};
use crate::fixture::{
    ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, VIEWER_TOKEN, service_auth_gateway, test_config,
};
use crate::jwt;

const BATCH_PATH: &str = "/v1/reservations/batch";

fn attempt_json(product: &str, buyer: &str) -> Value {
    json!({ "product_id": product, "buyer_id": buyer, "idempotency_key": "k", "quantity": 1 })
}

fn with_field(mut attempt: Value, field: &str, value: impl Into<Value>) -> Value {
    attempt[field] = value.into();
    attempt
}

/// Returns attempts to reserve the product `phone`, one for each of `count` buyers.
fn attempts_by_distinct_buyers(buyer_prefix: &str, count: usize) -> Vec<Value> {
    (0..count).map(|number| attempt_json("phone", &format!("{buyer_prefix}-{number}"))).collect()
}

/// Builds a batch without credentials.
fn batch_request(fixture: &GatewayFixture, attempts: &[Value]) -> TestRequest {
    fixture.post(BATCH_PATH).json(&json!({ "attempts": attempts }))
}

fn batch_results(response: &TestResponse) -> Vec<Value> {
    response.assert_status(200)["results"].as_array().expect("a list of results").clone()
}

async fn run_batch(fixture: &GatewayFixture, attempts: &[Value]) -> Vec<Value> {
    batch_results(&batch_request(fixture, attempts).bearer_token(SERVICE_TOKEN).await)
}

#[tokio::test]
async fn minimal_results_have_only_ids_and_the_deadline() {
    let fixture = service_auth_gateway();
    fixture.put_product("phone", json!({ "stock": 1 })).await;
    let attempts = attempts_by_distinct_buyers("buyer", 2);
    let full = run_batch(&fixture, &attempts).await;
    let send =
        |prefer| batch_request(&fixture, &attempts).bearer_token(SERVICE_TOKEN).header("prefer", prefer);
    let hold = &full[0]["reservation"];
    let minimal = json!({ "status": 201, "reservation_id": hold["id"], "expires_at": hold["expires_at"], "replayed": true });
    for prefer in ["return=minimal", "wait=5, Return = \"minimal\"; x=1, return=representation"] {
        let response = send(prefer).await;
        assert_eq!(batch_results(&response), [minimal.clone(), full[1].clone()]);
        assert_eq!(response.header("preference-applied"), Some("return=minimal"));
    }
    let response = send("return=representation, return=minimal").await;
    assert_eq!(
        (&batch_results(&response)[0]["reservation"], response.header("preference-applied")),
        (hold, None)
    );
}

fn statuses(results: &[Value]) -> Vec<u64> {
    results.iter().map(|result| result["status"].as_u64().expect("a status")).collect()
}

/// The batch has its own parser, which does not follow from the declaration.
#[tokio::test]
async fn attempt_takes_each_declared_field_and_each_field_of_a_hold() {
    let declared = BatchAttemptBody::declaration().paths();
    for name in ReservationBody::declaration().paths() {
        assert!(declared.contains(&name), "{name}");
    }

    let mut attempt = attempt_json("phone", "b-1");
    for name in declared {
        attempt.as_object_mut().expect("an object").entry(name).or_insert(Value::Null);
    }
    let fixture = service_auth_gateway().with_phone_product().await;
    assert_eq!(statuses(&run_batch(&fixture, &[attempt]).await), [201]);
}

#[tokio::test]
async fn numeric_ids_are_treated_like_string_ids() {
    let fixture = service_auth_gateway();
    fixture.create_product("100", json!({ "stock": 2 })).await;
    let single =
        fixture.reservation_request("100", "42", "7", 1).bearer_token(SERVICE_TOKEN).await.assert_status(201);
    let numeric = json!({ "product_id": 100, "buyer_id": 42, "idempotency_key": 7, "quantity": 1 });
    assert_eq!(
        run_batch(&fixture, &[numeric]).await,
        [json!({ "status": 201, "reservation": single, "replayed": true })]
    );
}

#[tokio::test]
async fn results_are_in_order_and_replay_through_either_route() {
    let fixture = service_auth_gateway();
    fixture.create_product("phone", json!({ "stock": 2 })).await;
    let ann_reservation = fixture
        .reservation_request("phone", "ann", "k", 1)
        .bearer_token(SERVICE_TOKEN)
        .await
        .assert_status(201);
    let bob_attempt = attempt_json("phone", "bob");
    let attempts = [
        attempt_json("phone", "ann"),
        bob_attempt.clone(),
        bob_attempt.clone(),
        with_field(bob_attempt.clone(), "reference", "other"),
        with_field(bob_attempt, "idempotency_key", "second"),
        attempt_json("phone", "eve"),
    ];
    let response = batch_request(&fixture, &attempts).bearer_token(SERVICE_TOKEN).await;
    let results = batch_results(&response);
    assert_eq!(statuses(&results), [201, 201, 201, 422, 403, 409]);
    assert_eq!(results[0], json!({ "status": 201, "reservation": ann_reservation, "replayed": true }));
    let replay = fixture.reservation_request("phone", "bob", "k", 1).bearer_token(SERVICE_TOKEN).await;
    assert_eq!(replay.header("idempotent-replayed"), Some("true"));
    assert_eq!(results[1], json!({ "status": 201, "reservation": replay.json() }));
    assert_eq!(results[2], with_field(results[1].clone(), "replayed", true));
    let text = response.text();
    assert!(text.starts_with(r#"{"results":[{"status":201,"reservation":{"#), "{text}");
    assert!(
        text.ends_with(r#",{"status":409,"code":"sold_out","available":0,"may_return":true}]}"#),
        "{text}"
    );
    for (outcome, count) in [("granted", 2), ("replayed", 3), ("limit_reached", 1), ("sold_out", 1)] {
        fixture.assert_metric(&format!("flashsale_attempts_total{{outcome=\"{outcome}\"}} {count}")).await;
    }
}

#[tokio::test]
async fn invalid_attempt_does_not_fail_the_batch() {
    let fixture = service_auth_gateway().with_phone_product().await;
    let metadata =
        |keys| (0..keys).map(|key| (format!("k{key}"), json!("v".repeat(500)))).collect::<Map<_, _>>();
    let ann_attempt = attempt_json("phone", "ann");
    let cases = [
        (json!(["phone", "ann", "k", 1]), 400, "an attempt must be a JSON object"),
        (Value::Null, 400, "an attempt must be a JSON object"),
        (json!({ "quantity": 1 }), 400, "`product_id` is missing"),
        (with_field(ann_attempt.clone(), "buyer_id", true), 400, "`buyer_id` must be"),
        (with_field(ann_attempt.clone(), "idempotency_key", ""), 400, "`idempotency_key` must be"),
        (with_field(ann_attempt.clone(), "colour", "red"), 400, "unknown field `colour`"),
        (
            with_field(ann_attempt.clone(), "metadata", metadata(40)),
            413,
            "an attempt must not exceed 16384 bytes",
        ),
    ];
    let mut attempts: Vec<Value> = cases.iter().map(|(attempt, ..)| attempt.clone()).collect();
    attempts.push(with_field(
        with_field(ann_attempt, "metadata", metadata(30)),
        "challenge_solution",
        "s".repeat(8_000),
    ));
    let results = run_batch(&fixture, &attempts).await;
    for ((_, status, detail), result) in cases.iter().zip(&results) {
        let has_detail = result["detail"].as_str().is_some_and(|text| text.contains(detail));
        assert!(result["status"] == *status && has_detail, "{detail}: {result}");
    }
    assert_eq!(results[cases.len()]["status"], 201);
}

#[tokio::test]
async fn size_limit_and_trimming_match_the_non_batch_endpoint() {
    let body = json!({ "quantity": 1, "reference": "r".repeat(255) });
    let config = Config { body_bytes_max: body.to_string().len() - 1, ..test_config(BuyerAuth::Service) };
    let fixture = GatewayFixture::new(config).with_phone_product().await;
    for (length, status) in [(255, 413), (254, 201)] {
        let reference = "r".repeat(length);
        let item = with_field(attempt_json("phone", " ann "), "reference", &*reference);
        let results = run_batch(&fixture, &[with_field(item, "challenge_solution", "s")]).await;
        assert_eq!(results[0]["status"], status);
        let single = fixture
            .post("/v1/products/phone/reservations")
            .bearer_token(SERVICE_TOKEN)
            .buyer("ann")
            .idempotency_key("k");
        let retry =
            single.json(&with_field(body.clone(), "reference", reference)).await.assert_status(status);
        assert_eq!(retry["id"], results[0]["reservation"]["id"]);
    }
}

#[tokio::test]
async fn invalid_batch_request_runs_no_attempts() {
    let fixture = jwt::jwt_auth_gateway().with_phone_product().await;
    let single_attempt = attempts_by_distinct_buyers("b", 1);
    batch_request(&fixture, &single_attempt).buyer("b-0").await.assert_problem(401, "unauthenticated");
    for token in [VIEWER_TOKEN, &jwt::buyer_token("b-0")] {
        batch_request(&fixture, &single_attempt).bearer_token(token).await.assert_problem(403, "forbidden");
    }
    batch_request(&fixture, &attempts_by_distinct_buyers("b", 1_001))
        .bearer_token(SERVICE_TOKEN)
        .await
        .assert_invalid_request(&["`attempts`", "at most 1000"]);
    let send = |content_type, body: String| {
        fixture.post(BATCH_PATH).bearer_token(SERVICE_TOKEN).body_with_content_type(content_type, &body)
    };
    let valid = json!({ "attempts": single_attempt }).to_string();
    for (body, detail) in [
        (valid.replace("]}", ",{]}"), "not JSON"),
        (valid.replace("]}", "],\"x\":1}"), "unknown field `x`"),
        (json!(single_attempt).to_string(), "must be a JSON object"),
    ] {
        send("application/json", body).await.assert_invalid_request(&[detail]);
    }
    send("application/json", valid.clone() + &" ".repeat(8 << 20))
        .await
        .assert_problem(413, "invalid_request");
    send("text/plain", valid).await.assert_problem(415, "invalid_request");
    assert_eq!(fixture.stock_counts("phone").await, [10, 10, 0, 0]);

    assert!(run_batch(&fixture, &[]).await.is_empty());
    let largest = statuses(&run_batch(&fixture, &attempts_by_distinct_buyers("b", 1_000)).await);
    assert_eq!(largest, [vec![201; 10], vec![409; 990]].concat());
}

#[tokio::test]
async fn rate_limits_count_each_attempt() {
    let rate = |burst: u32| format!("1/h burst {burst}").parse().ok();
    let limiter_config =
        LimiterConfig { per_ip: rate(2), per_buyer: rate(1), global: rate(6), ..LimiterConfig::default() };
    let fixture = GatewayFixture::new(Config { limiter_config, ..test_config(BuyerAuth::Open) })
        .with_phone_product()
        .await;
    let policies =
        |results: &[Value]| results.iter().map(|result| result["policy"].clone()).collect::<Value>();
    let anonymous_results = batch_results(
        &batch_request(&fixture, &attempts_by_distinct_buyers("a", 3)).client_ip("203.0.113.7").await,
    );
    assert_eq!(policies(&anonymous_results), json!([null, null, "ip"]));
    assert_eq!(anonymous_results[2]["retry_after"], 3_600);
    let service_results = batch_results(
        &batch_request(&fixture, &attempts_by_distinct_buyers("a", 5))
            .client_ip("203.0.113.7")
            .bearer_token(SERVICE_TOKEN)
            .await,
    );
    assert_eq!(policies(&service_results), json!(["buyer", "buyer", null, null, "global"]));
    assert_eq!(
        statuses(&batch_results(
            &batch_request(&fixture, &attempts_by_distinct_buyers("c", 2)).bearer_token(ADMIN_TOKEN).await
        )),
        [201, 201]
    );
    // As on the non-batch endpoint, only refusals by the per-buyer limit count in the attempts metric.
    fixture.assert_metric("flashsale_attempts_total{outcome=\"rate_limited\"} 2").await;
}

#[tokio::test]
async fn attempts_beyond_a_slow_shards_limit_are_refused_as_overloaded() {
    let fixture = service_auth_gateway();
    fixture.create_product("phone", json!({ "stock": 100 })).await;
    fixture.backend.set_queue_delay(Duration::from_secs(60));
    let results = run_batch(&fixture, &attempts_by_distinct_buyers("b", 100)).await;
    assert_eq!(statuses(&results), [vec![201; 64], vec![503; 36]].concat());
    assert!(results[99]["code"] == "overloaded" && results[99]["retry_after"].is_u64(), "{}", results[99]);
}

#[tokio::test]
async fn challenge_solution_is_valid_for_one_attempt_on_either_route() {
    let challenges = BotChallengeConfig {
        always_required_products: vec!["phone".to_owned()],
        ..BotChallengeConfig::default()
    };
    let fixture = GatewayFixture::new(Config { challenges, ..test_config(BuyerAuth::Service) })
        .with_phone_product()
        .await;
    fixture.create_product("case", json!({})).await;
    let mut attempts = attempts_by_distinct_buyers("b", 70);
    attempts.push(attempt_json("case", "ann"));
    let results = run_batch(&fixture, &attempts).await;
    assert_eq!(statuses(&results), [vec![403; 70], vec![201]].concat());
    let solution = solve_proof_of_work(&results[0]);
    let solved = [0, 1].map(|index| with_field(attempts[index].clone(), "challenge_solution", &*solution));
    assert_eq!(statuses(&run_batch(&fixture, &solved).await), [201, 403]);
    let single = fixture.reservation_request("phone", "b-0", "k", 1).bearer_token(SERVICE_TOKEN);
    single.header("Challenge-Solution", &solution).await.assert_status(201);
}

/// Starts a batch of three attempts, the first of which never finishes.
async fn start_stuck_batch(fixture: &GatewayFixture, buyer_prefix: &str) -> JoinHandle<TestResponse> {
    let gate = RequestGate::new();
    fixture.backend.inject_fault(Fault::Blocked(Arc::clone(&gate)));
    let task = tokio::spawn(
        batch_request(fixture, &attempts_by_distinct_buyers(buyer_prefix, 3))
            .bearer_token(SERVICE_TOKEN)
            .send(),
    );
    gate.wait_for_arrival().await;
    task
}

#[tokio::test(start_paused = true)]
async fn batches_wait_for_capacity_and_keep_finished_results_at_the_deadline() {
    let fixture = GatewayFixture::new(Config { in_flight_max: 3, ..test_config(BuyerAuth::Service) })
        .with_phone_product()
        .await;
    let abandoned = start_stuck_batch(&fixture, "a").await;
    let waiting = tokio::spawn(
        batch_request(&fixture, &attempts_by_distinct_buyers("b", 4)).bearer_token(SERVICE_TOKEN).send(),
    );
    fixture.wait_for_metric("flashsale_http_requests_in_flight{listener=\"public\"} 3").await;
    assert_eq!(fixture.stock_counts("phone").await, [10, 8, 2, 0], "only the first batch has started");
    abandoned.abort();
    assert_eq!(statuses(&batch_results(&waiting.await.expect("no panic"))), [201; 4]);

    let stuck = start_stuck_batch(&fixture, "c").await;
    batch_request(&fixture, &attempts_by_distinct_buyers("d", 1))
        .bearer_token(SERVICE_TOKEN)
        .await
        .assert_problem(503, "overloaded");
    let results = batch_results(&stuck.await.expect("no panic"));
    assert_eq!(results[0], json!({ "status": 504, "code": "outcome_unknown", "retry_after": 1 }));
    assert_eq!(statuses(&results), [504, 201, 201]);
    assert_eq!(fixture.stock_counts("phone").await, [10, 2, 8, 0]);
    fixture.assert_metric("flashsale_attempts_total{outcome=\"outcome_unknown\"} 1").await;
}

fn gateway_with_512_mib() -> GatewayFixture {
    GatewayFixture::new(Config { memory_limit_bytes: Some(512 << 20), ..test_config(BuyerAuth::Service) })
}

#[tokio::test(start_paused = true)]
async fn slow_large_upload_delays_only_other_large_batches() {
    let fixture = gateway_with_512_mib().with_phone_product().await;
    // Each body arrives in two chunks, the second once `gate` is released.
    let upload = |buyer: &str, padding_bytes: usize, gate: Option<oneshot::Receiver<()>>| {
        let start = format!(r#"{{"attempts":[{}{}"#, attempt_json("phone", buyer), " ".repeat(padding_bytes));
        let end = OptionFuture::from(gate).map(|_| "]}".to_owned());
        let chunks = stream::iter([start]).chain(stream::once(end)).map(Ok::<_, Infallible>);
        let request = fixture.post(BATCH_PATH).bearer_token(SERVICE_TOKEN);
        tokio::spawn(
            request.header("Content-Type", "application/json").body(Body::from_stream(chunks)).send(),
        )
    };
    let (release, gate) = oneshot::channel();
    let (slow, mut large) = (upload("ann", 300_000, Some(gate)), upload("bob", 300_000, None));
    assert!(timeout(Duration::from_secs(1), &mut large).await.is_err(), "a second large batch waits");
    assert_eq!(statuses(&batch_results(&upload("cy", 100_000, None).await.expect("no panic"))), [201]);
    assert_eq!(statuses(&run_batch(&fixture, &[attempt_json("phone", "dee")]).await), [201]);
    release.send(()).expect("the upload waits");
    for upload in [slow, large] {
        assert_eq!(statuses(&batch_results(&upload.await.expect("no panic"))), [201]);
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_batch_uploads_are_limited() {
    let (fixture, mut uploads) = (gateway_with_512_mib(), JoinSet::new());
    // A body of unknown length counts as 256 KiB at first, so 16 stalled uploads fill a pool of 4 MiB.
    for _ in 0..16 {
        fixture
            .post(BATCH_PATH)
            .bearer_token(SERVICE_TOKEN)
            .header("Content-Type", "application/json")
            .send_with_stalled_body(&mut uploads)
            .await;
    }
    batch_request(&fixture, &[]).await.assert_problem(401, "unauthenticated");
    let waiting =
        timeout(Duration::from_secs(5), batch_request(&fixture, &[]).bearer_token(SERVICE_TOKEN).send())
            .await;
    assert!(waiting.is_err(), "a further batch waits");
    let responses = timeout(Duration::from_secs(14), uploads.join_all()).await;
    for response in responses.expect("a body has only half of the request timeout") {
        response.assert_problem(408, "invalid_request");
    }
    assert!(run_batch(&fixture, &[]).await.is_empty());
}

/// Generates attempts in which each field is usually valid. The value `"omitted"` leaves the field out.
fn any_attempt() -> impl Strategy<Value = Map<String, Value>> {
    let field = |name: &'static str, valid: Value, other: Value| {
        let select = |values: Value| prop::sample::select(values.as_array().expect("a list").clone());
        prop_oneof![9 => select(valid), 1 => select(other)]
            .prop_map(move |value| (value != "omitted").then(|| (name.to_owned(), value)))
    };
    let buyers = (0..30).map(|number| format!("b\"{number}")).collect();
    let fields = vec![
        field("product_id", json!(["phone", "case", "free"]), json!(["paused", "later", "none", "a%20b"])),
        field("buyer_id", buyers, json!(["omitted", "", "a b", "[erased]", "b".repeat(256)])),
        field(
            "idempotency_key",
            json!(["k", "\"k\"", "l", "m"]),
            json!(["omitted", "", "\"", "k".repeat(256)]),
        ),
        field("quantity", json!([1, 1.0, 2]), json!(["omitted", 0, -1, 1.5, "1", null, 1_000_001])),
        field("reference", json!(["omitted", null, "é"]), json!(["", "\n", 1, {}])),
        field(
            "metadata",
            json!(["omitted", null, { "a": null }]),
            json!([{ "a": "b" }, { "": "b" }, { "a": 1 }, []]),
        ),
        field("unknown", json!(["omitted"]), json!(["omitted", 1])),
    ];
    fields.prop_map(|fields| fields.into_iter().flatten().collect())
}

/// Sends `attempt` to the non-batch endpoint, and returns the response in the form of a batch result.
async fn run_without_batch(fixture: &GatewayFixture, mut attempt: Map<String, Value>) -> Value {
    let mut take = |name| attempt.remove(name).and_then(|value| value.as_str().map(str::to_owned));
    let product = take("product_id").expect("a product");
    let mut request =
        fixture.post(&format!("/v1/products/{product}/reservations")).bearer_token(SERVICE_TOKEN);
    for (field, header) in [("buyer_id", "Buyer-Id"), ("idempotency_key", "Idempotency-Key")] {
        if let Some(value) = take(field) {
            request = request.header(header, &value);
        }
    }
    let response = request.json(&attempt.into()).await;
    match (response.status, response.header("idempotent-replayed"), response.header("retry-after")) {
        (201, None, _) => json!({ "status": 201, "reservation": response.json() }),
        (201, Some(_), _) => json!({ "status": 201, "reservation": response.json(), "replayed": true }),
        (_, _, None) => response.json(),
        (_, _, Some(_)) => with_field(response.json(), "retry_after", 1),
    }
}

/// Blanks the values that may differ between the two endpoints: random ids, times, and the text of validation
/// errors, which names endpoint-specific fields.
fn without_volatile_fields(mut result: Value) -> Value {
    let reservation_fields = ["id", "order_id", "stream_url", "created_at", "expires_at"];
    let mut pointers = reservation_fields.map(|field| format!("/reservation/{field}")).to_vec();
    pointers.extend(["/reservations", "/retry_after"].map(str::to_owned));
    pointers.extend((result["status"] == 400).then(|| "/detail".to_owned()));
    for pointer in pointers {
        result.pointer_mut(&pointer).map(Value::take);
    }
    result
}

#[tokio::test]
async fn arbitrary_attempts_get_the_results_of_the_non_batch_endpoint() {
    let [non_batch_gateway, batch_gateway] = [service_auth_gateway(), service_auth_gateway()];
    for fixture in [&non_batch_gateway, &batch_gateway] {
        fixture.create_product("phone", json!({ "stock": 20 })).await;
        fixture.create_product("case", json!({ "stock": 500, "max_per_buyer": 3 })).await;
        fixture.create_product("free", json!({ "payment": "none" })).await;
        fixture.create_product("later", json!({ "opens_at": "2100-01-01T00:00:00Z" })).await;
        fixture.create_product("paused", json!({})).await;
        fixture.admin_post("/v1/products/paused/pause", "pause").await.assert_status(200);
    }
    let (mut runner, mut codes) = (TestRunner::deterministic(), std::collections::BTreeSet::new());
    for _ in 0..20 {
        let attempts =
            prop::collection::vec(any_attempt(), 1..200).new_tree(&mut runner).expect("a value").current();
        let request = batch_gateway.post(&format!("{BATCH_PATH}?problems=full")).bearer_token(SERVICE_TOKEN);
        let results = batch_results(&request.json(&json!({ "attempts": attempts })).await);
        assert_eq!(results.len(), attempts.len());
        for (attempt, result) in attempts.into_iter().zip(results) {
            codes.insert(result["code"].to_string());
            let expected = run_without_batch(&non_batch_gateway, attempt.clone()).await;
            assert_eq!(without_volatile_fields(result), without_volatile_fields(expected), "{attempt:?}");
        }
    }
    assert_eq!(codes.len(), 10, "{codes:?}");
}
