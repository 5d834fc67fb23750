//! Tests `limits.declines`: the limit on declined payments, and the decline codes that are hidden from buyers.

use std::time::Duration;

use engine::saga::ProviderResult;
use engine::{IntentId, NextAction, ProviderErrorCode};
use gateway::BuyerAuth;
use gateway::backend_api::SubmitError;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::client::{TestRequest, TestResponse};
use crate::fake_backend::Fault;
use crate::fixture::{GatewayFixture, SERVICE_TOKEN, VIEWER_TOKEN, test_config};
use crate::raw_http::TestServer;
use crate::sse_client::SseClient;

const ADDRESS: &str = "198.51.100.7";
const PRODUCTS: [&str; 4] = ["phone", "shoe", "hat", "ticket"];
const AUTHORIZED: ProviderResult = ProviderResult::Authorized { capture_before: None };

/// A gateway that allows a buyer 2 declines, and so a client 10.
async fn limited_gateway() -> GatewayFixture {
    gateway_with_per_ip(Some("100000/s")).await
}

async fn gateway_with_per_ip(per_ip: Option<&str>) -> GatewayFixture {
    let mut config = test_config(BuyerAuth::Open);
    config.limiter_config.per_ip = per_ip.map(|rate| rate.parse().expect("a rate"));
    config.limiter_config.declines = "2/h".parse().ok();
    let fixture = with_products(GatewayFixture::new(config)).await;
    drop(tokio::spawn(fixture.gateway.follow_shards()));
    fixture
}

async fn with_products(fixture: GatewayFixture) -> GatewayFixture {
    for product in PRODUCTS {
        fixture.create_product(product, json!({ "payment": "provider", "stock": 1_000 })).await;
    }
    fixture
}

/// Builds a purchase. `number` selects its product and is its idempotency key.
fn purchase(fixture: &GatewayFixture, buyer: &str, address: &str, number: usize) -> TestRequest {
    let path = format!("/v1/products/{}/purchases", PRODUCTS[number % PRODUCTS.len()]);
    let body = json!({ "quantity": 1, "payment_method": "pm_card_visa" });
    fixture.post(&path).buyer(buyer).client_ip(address).idempotency_key(&number.to_string()).json(&body)
}

fn pay(fixture: &GatewayFixture, buyer: &str, reservation: &str, key: &str) -> TestRequest {
    let path = format!("/v1/reservations/{reservation}/payment");
    let body = json!({ "payment_method": "pm_card_visa" });
    fixture.post(&path).buyer(buyer).client_ip(ADDRESS).idempotency_key(key).json(&body)
}

fn declined(code: &str) -> ProviderResult {
    ProviderResult::Declined(ProviderErrorCode::new(code).expect("a code"))
}

/// Reports `result` for the payment that `started` describes, and returns its reservation's id.
fn finish(fixture: &GatewayFixture, started: &TestResponse, result: ProviderResult) -> String {
    started.assert_status(202);
    let id = started.string_field("id");
    let intent = IntentId::new(&format!("pi_{}", id.replace('-', ""))).expect("an id");
    for result in [ProviderResult::Started, ProviderResult::Created(intent), result] {
        fixture.backend.report_provider_result(&id, result);
    }
    id
}

/// Advances the paused clock until the gateway has read every payment's state.
async fn let_gateway_read() {
    sleep(Duration::from_secs(11)).await;
}

#[track_caller]
fn assert_limited(response: &TestResponse, policy: &str) -> u64 {
    assert_eq!(response.assert_problem(429, "rate_limited")["policy"], policy);
    response.header("retry-after").expect("a header").parse().expect("seconds")
}

#[tokio::test(start_paused = true)]
async fn buyer_is_limited_across_holds_routes_and_addresses_without_reading_a_result() {
    let fixture = limited_gateway().await;
    finish(&fixture, &purchase(&fixture, "eve", "192.0.2.1", 1).await, declined("expired_card"));
    let hold = fixture.reserve("phone", "eve").await;
    finish(&fixture, &pay(&fixture, "eve", &hold, "first").await, declined("expired_card"));
    let_gateway_read().await;

    let retry_after = assert_limited(&pay(&fixture, "eve", &hold, "second").await, "declines");
    assert!((1_780..=1_800).contains(&retry_after), "{retry_after}");
    assert_limited(&purchase(&fixture, "eve", "192.0.2.2", 2).await, "declines");
    assert_limited(&purchase(&fixture, "eve", ADDRESS, 2).bearer_token(SERVICE_TOKEN).await, "declines");
    fixture.assert_metric(r#"flashsale_http_limited_total{limit="declines"} 3"#).await;
    purchase(&fixture, "ann", ADDRESS, 2).await.assert_status(202);

    sleep(Duration::from_secs(retry_after)).await;
    pay(&fixture, "eve", &hold, "second").await.assert_status(202);
}

#[tokio::test(start_paused = true)]
async fn client_is_limited_with_new_buyer_ids_and_concurrent_payments() {
    type AddressOf = fn(usize) -> String;
    let cases: [(AddressOf, usize); 4] = [
        (|_| ADDRESS.to_owned(), 10),
        (|number| format!("2001:db8::{number:x}"), 10),
        (|number| format!("2001:db8:0:{number:x}::1"), 40),
        (|number| format!("2001:db8:0:{number:x}00::1"), 160),
    ];
    for (address_of, allowed) in cases {
        let fixture = limited_gateway().await;
        let request = |number| purchase(&fixture, &format!("eve-{number}"), &address_of(number), number);
        let mut started = Vec::new();
        for number in 0..allowed {
            started.push(request(number).await);
        }
        assert_eq!(assert_limited(&request(allowed).await, "open_payments"), 2);

        for response in &started {
            finish(&fixture, response, declined("expired_card"));
        }
        let_gateway_read().await;
        // A refusal by the address costs the buyer nothing.
        for _ in 0..3 {
            assert_limited(&request(allowed).await, "declines");
        }
        purchase(&fixture, &format!("eve-{allowed}"), "192.0.2.1", 0).await.assert_status(202);
    }
}

#[tokio::test(start_paused = true)]
async fn crowd_behind_one_address_pays_although_a_third_of_its_cards_are_declined() {
    let fixture = limited_gateway().await;
    let mut started = Vec::new();
    let mut wait_count = 0;

    for number in 0..300 {
        let request = || purchase(&fixture, &format!("buyer-{number}"), ADDRESS, number);
        let mut response = request().await;
        if response.json()["code"] == "rate_limited" {
            assert_limited(&response, "open_payments");
            for (number, response) in started.drain(..) {
                finish(
                    &fixture,
                    &response,
                    if number % 3 == 0 { declined("expired_card") } else { AUTHORIZED },
                );
            }
            let_gateway_read().await;
            wait_count += 1;
            response = request().await;
        }
        response.assert_status(202);
        started.push((number, response));
    }
    assert!(wait_count < 15, "the room for open payments grows: {wait_count}");
}

#[tokio::test(start_paused = true)]
async fn backend_is_not_limited_by_its_address() {
    let fixture = limited_gateway().await;
    for number in 0..30 {
        let request = purchase(&fixture, &format!("buyer-{number}"), ADDRESS, number);
        finish(&fixture, &request.bearer_token(SERVICE_TOKEN).await, declined("expired_card"));
        let_gateway_read().await;
    }
    purchase(&fixture, "ann", ADDRESS, 0).await.assert_status(202);
}

#[tokio::test(start_paused = true)]
async fn address_counts_only_where_its_requests_are_limited() {
    let fixture = gateway_with_per_ip(None).await;
    for number in 0..30 {
        let started = purchase(&fixture, &format!("buyer-{number}"), ADDRESS, number).await;
        finish(&fixture, &started, declined("expired_card"));
    }
}

#[tokio::test(start_paused = true)]
async fn retry_gets_its_first_response_at_the_limit() {
    let fixture = limited_gateway().await;
    let hold = fixture.reserve("phone", "eve").await;
    let requests = || [purchase(&fixture, "eve", ADDRESS, 1), pay(&fixture, "eve", &hold, "first")];
    let mut first_responses = Vec::new();
    for request in requests() {
        first_responses.push(request.await);
    }

    for policy in ["open_payments", "declines"] {
        assert_limited(&purchase(&fixture, "eve", ADDRESS, 2).await, policy);
        // This purchase has the key of the first one, but another product.
        let path = "/v1/products/hat/purchases";
        let body = json!({ "quantity": 1, "payment_method": "pm_card_visa" });
        assert_limited(&fixture.post(path).buyer("eve").idempotency_key("1").json(&body).await, policy);

        for (request, first) in requests().into_iter().zip(&first_responses) {
            let retry = request.await;
            assert_eq!(retry.assert_status(202)["payment"], first.json()["payment"]);
            assert_eq!(retry.header("idempotent-replayed"), Some("true"));
        }

        if policy == "open_payments" {
            for first in &first_responses {
                finish(&fixture, first, declined("expired_card"));
            }
            let_gateway_read().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn only_failures_that_the_buyer_may_have_caused_count() {
    let action =
        ProviderResult::ActionRequired(NextAction::new(r#"{"type":"use_stripe_sdk"}"#).expect("JSON"));
    let request_failed =
        ProviderResult::RequestFailed(ProviderErrorCode::new("account_invalid").expect("a code"));
    for (result, is_counted) in [
        (request_failed, false),
        (ProviderResult::Processing, false),
        (action, true),
        (ProviderResult::Cancelled, true),
    ] {
        let fixture = limited_gateway().await;
        for number in 0..2 {
            finish(&fixture, &purchase(&fixture, "ann", ADDRESS, number).await, result.clone());
        }
        let_gateway_read().await;
        // Payments that are still open time out.
        fixture.backend.advance_secs(180);
        let_gateway_read().await;

        let response = purchase(&fixture, "ann", ADDRESS, 2).await;
        assert_eq!(response.json()["policy"] == "declines", is_counted, "{result:?}");
        response.assert_status(if is_counted { 429 } else { 202 });
    }
}

#[tokio::test(start_paused = true)]
async fn refusals_and_replays_neither_count_nor_earn_credit() {
    let fixture = limited_gateway().await;
    let paid = finish(&fixture, &purchase(&fixture, "eve", ADDRESS, 0).await, AUTHORIZED);
    for _ in 0..5 {
        assert_eq!(purchase(&fixture, "eve", ADDRESS, 0).await.header("idempotent-replayed"), Some("true"));
        pay(&fixture, "eve", &paid, "again").await.assert_problem(409, "conflict");
        let_gateway_read().await;
    }

    for number in 1..=3 {
        purchase(&fixture, "eve", ADDRESS, number).await.assert_status(202);
    }
    assert_limited(&purchase(&fixture, "eve", ADDRESS, 4).await, "open_payments");
}

#[tokio::test(start_paused = true)]
async fn decline_counts_even_if_the_next_attempt_hides_it() {
    let fixture = limited_gateway().await;
    let hold = finish(&fixture, &purchase(&fixture, "eve", ADDRESS, 0).await, declined("expired_card"));
    pay(&fixture, "eve", &hold, "second").await.assert_status(202);
    let_gateway_read().await;
    assert_limited(&purchase(&fixture, "eve", ADDRESS, 1).await, "open_payments");
}

#[tokio::test(start_paused = true)]
async fn request_that_ends_without_a_result_counts_as_declined() {
    let fixture = limited_gateway().await;
    let_gateway_read().await;
    fixture.backend.inject_fault(Fault::Error(SubmitError::OutcomeUnknown));
    purchase(&fixture, "eve", ADDRESS, 0).await.assert_problem(504, "outcome_unknown");
    fixture.backend.inject_fault(Fault::Hang);
    let dropped = timeout(Duration::from_millis(1), purchase(&fixture, "eve", ADDRESS, 1).send()).await;
    assert!(dropped.is_err());

    let_gateway_read().await;
    assert_limited(&purchase(&fixture, "eve", ADDRESS, 2).await, "declines");
}

fn decline_code(reservation: &Value) -> &str {
    reservation["payment"]["error"]["decline_code"].as_str().unwrap_or_else(|| panic!("{reservation}"))
}

#[tokio::test]
async fn codes_that_suggest_fraud_are_hidden_even_without_the_limit() {
    let fixture = with_products(GatewayFixture::new(test_config(BuyerAuth::Open))).await;
    for (code, visible_code) in [
        ("stolen_card", "generic_decline"),
        ("lost_card", "generic_decline"),
        ("fraudulent", "generic_decline"),
        ("merchant_blacklist", "generic_decline"),
        ("lost_or_stolen_card", "partner_generic_decline"),
        ("insufficient_funds", "insufficient_funds"),
    ] {
        let id = finish(&fixture, &purchase(&fixture, code, ADDRESS, 0).await, declined(code));
        let path = format!("/v1/reservations/{id}");
        assert_eq!(decline_code(&fixture.get(&path).buyer(code).await.json()), visible_code);
    }
}

#[tokio::test]
async fn shop_reads_a_hidden_code_and_no_route_or_stream_shows_it_to_the_buyer() {
    let fixture = limited_gateway().await;
    let server = TestServer::start(&fixture).await;
    let id = finish(&fixture, &purchase(&fixture, "eve", ADDRESS, 0).await, declined("stolen_card"));
    let path = format!("/v1/reservations/{id}");
    let streamed_code = async |path: &str, headers: &str| {
        let event = SseClient::open(server.address, path, headers).await.next().await.expect("an event");
        decline_code(&event.data).to_owned()
    };

    let for_backend = fixture.get(&path).buyer("eve").bearer_token(SERVICE_TOKEN).await;
    assert_eq!(decline_code(&for_backend.json()), "stolen_card");
    assert_eq!(decline_code(&fixture.get(&path).bearer_token(VIEWER_TOKEN).await.json()), "stolen_card");
    let stream_path = format!("{path}/stream");
    assert_eq!(streamed_code(&stream_path, "Authorization: Bearer viewer-token\r\n").await, "stolen_card");

    assert_eq!(streamed_code(&stream_path, "Buyer-Id: eve\r\n").await, "generic_decline");
    assert_eq!(streamed_code(&for_backend.string_field("stream_url"), "").await, "generic_decline");
    let list = fixture.get("/v1/reservations").buyer("eve").await.assert_status(200);
    assert_eq!(decline_code(&list["data"][0]), "generic_decline");
    let abandon = || fixture.delete(&format!("{path}/payment")).buyer("eve").idempotency_key("abandon");
    for request in [
        purchase(&fixture, "eve", ADDRESS, 0),
        abandon(),
        abandon(),
        fixture.patch_reservation(&id, &json!({ "quantity": 2 })).buyer("eve"),
        fixture.get("/v1/events").buyer("eve"),
        fixture.delete(&path).buyer("eve"),
    ] {
        let response = request.await;
        assert!(!response.text().contains("stolen_card"), "{}", response.text());
    }
}
