//! Tests how the payment provider's HTTP client formats requests and classifies responses.

use std::time::Duration;

use payment::client::{
    API_VERSION, CallOutcome, Endpoint, HttpTransport, ProviderCall, ProviderClient, ProviderObject,
    RateLimitScope, Retry, RetryReason,
};
use payment::config;
use tokio_util::sync::CancellationToken;

use crate::fixtures::{self, SECRET_KEY};
use crate::server::{MockResponse, MockServer};

fn confirm_call() -> ProviderCall {
    let task = fixtures::payment_task(fixtures::confirm_step());
    let (intent, method) = ("pi_1".parse().expect("an id"), "pm_card_visa".parse().expect("a card"));
    ProviderCall::confirm_intent(&task, &intent, &method, None, 0)
}

fn client(config: &config::Config) -> ProviderClient {
    ProviderClient::new(fixtures::transport(config), config)
}

async fn outcome_for_response(response: MockResponse) -> CallOutcome {
    let server = MockServer::start(vec![response]).await;
    client(&fixtures::config(&server)).send(&confirm_call()).await
}

#[tokio::test]
async fn requests_have_required_headers_and_body() {
    let server = MockServer::start(vec![
        MockResponse::ok(&fixtures::intent_json("requires_capture")),
        MockResponse::ok(&fixtures::intent_json("requires_capture")),
    ])
    .await;
    let client = client(&fixtures::config(&server));
    let confirmed = client.send(&confirm_call()).await;
    assert!(matches!(confirmed, CallOutcome::Success(ProviderObject::Intent(_))), "{confirmed:?}");
    let fetched = client
        .send(&ProviderCall::get_intent(&fixtures::eu_account(), &"pi_1".parse().expect("an id")))
        .await;
    assert_eq!(fetched, confirmed);
    let requests = server.requests();
    assert_eq!(requests[0].request_line, "POST /v1/payment_intents/pi_1/confirm");
    assert_eq!(
        requests[0].body,
        "payment_method=pm_card_visa&use_stripe_sdk=true&expand%5B0%5D=latest_charge"
    );
    assert_eq!(requests[0].idempotency_key(), format!("eu:{}:confirm:1", fixtures::reservation_id()));
    assert_eq!(requests[0].header("content-type"), Some("application/x-www-form-urlencoded"));
    assert_eq!(requests[1].request_line, "GET /v1/payment_intents/pi_1?expand%5B0%5D=latest_charge");
    assert_eq!((requests[1].header("idempotency-key"), requests[1].body.as_str()), (None, ""));
    for request in &requests {
        assert_eq!(request.header("authorization"), Some(format!("Bearer {SECRET_KEY}").as_str()));
        assert_eq!(request.header("stripe-version"), Some(API_VERSION));
        assert_eq!(request.connection_index, 0, "the connection is reused");
    }
}

#[tokio::test]
async fn transport_failures_and_invalid_responses_are_retryable() {
    for (response, reason) in [
        (MockResponse::ResetBeforeRead, RetryReason::Reset),
        (MockResponse::CloseAfterRead, RetryReason::Reset),
        (MockResponse::Stall, RetryReason::TimedOut),
        (MockResponse::EndlessBody, RetryReason::InvalidResponse),
        (MockResponse::ok("<html>a proxy's page</html>"), RetryReason::InvalidResponse),
        (MockResponse::ok(&" ".repeat(300 << 10)), RetryReason::InvalidResponse),
        (MockResponse::Raw("HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\n{".to_owned()), RetryReason::Reset),
        (MockResponse::Raw("HTTP/1.1 200 OK\r\ncontent-length: 100\r\n".to_owned()), RetryReason::Reset),
        (MockResponse::Raw("220 mail.example ESMTP\r\n".to_owned()), RetryReason::Reset),
        (MockResponse::Raw(String::new()), RetryReason::Reset),
    ] {
        assert_eq!(outcome_for_response(response.clone()).await, CallOutcome::retry(reason), "{response:?}");
    }
}

#[tokio::test]
async fn errors_are_classified_using_headers() {
    let replayed_headers = vec![("Idempotent-Replayed", "true")];
    let exhausted = outcome_for_response(MockResponse::Http(500, replayed_headers, String::new())).await;
    assert_eq!(exhausted, CallOutcome::IdempotencyKeyUnusable { status: 500 });
    let rate_limit_headers = vec![("Stripe-Rate-Limited-Reason", "global-rate"), ("Retry-After", "3")];
    let retry = Retry {
        refused: None,
        delay_min: Some(Duration::from_secs(3)),
        reason: RetryReason::RateLimited(RateLimitScope::Account),
    };
    assert_eq!(
        outcome_for_response(MockResponse::Http(429, rate_limit_headers, String::new())).await,
        CallOutcome::Retry(retry)
    );
    let declined = outcome_for_response(MockResponse::error(402, "card_error", "card_declined")).await;
    assert!(matches!(declined, CallOutcome::Declined(_)), "{declined:?}");
    let redirect_headers = vec![("Location", "http://127.0.0.1:1/")];
    let redirected = outcome_for_response(MockResponse::Http(302, redirect_headers, String::new())).await;
    assert_eq!(
        redirected,
        CallOutcome::retry(RetryReason::UnexpectedStatus(302)),
        "a redirect must not be followed with the secret key"
    );
}

#[tokio::test]
async fn refused_connection_is_reported_as_unreachable() {
    let server = MockServer::start(Vec::new()).await;
    let config = fixtures::config(&server);
    drop(server);
    tokio::task::yield_now().await;
    let client = client(&config);
    assert_eq!(client.send(&confirm_call()).await, CallOutcome::retry(RetryReason::Unreachable));
}

#[tokio::test]
async fn redirects_are_not_followed_and_failures_are_not_retried() {
    let redirect = MockResponse::Http(307, vec![("location", "/v1/elsewhere")], String::new());
    for (response, reason) in
        [(redirect, RetryReason::UnexpectedStatus(307)), (MockResponse::CloseAfterRead, RetryReason::Reset)]
    {
        let success = || MockResponse::ok(&fixtures::intent_json("requires_capture"));
        let server = MockServer::start(vec![success(), response, success()]).await;
        let client = client(&fixtures::config(&server));
        // Make a successful call first, because HTTP clients tend to retry only on a reused connection.
        client.send(&confirm_call()).await;
        assert_eq!(client.send(&confirm_call()).await, CallOutcome::retry(reason));
        assert_eq!(server.requests().len(), 2);
    }
}

#[tokio::test]
async fn refused_proxy_tunnel_is_reported_as_unreachable_and_leaks_no_api_key() {
    let proxy = MockServer::start(vec![MockResponse::Http(407, Vec::new(), String::new())]).await;
    let provider = MockServer::start(Vec::new()).await;
    let config = fixtures::config_with_base_url(&format!("https://{}", provider.address));
    let via_proxy = reqwest::Proxy::all(format!("http://{}", proxy.address)).expect("a URL");
    let transport = HttpTransport::build(fixtures::client_builder().proxy(via_proxy), &config);
    let client = ProviderClient::new(transport.expect("a transport"), &config);
    assert_eq!(client.send(&confirm_call()).await, CallOutcome::retry(RetryReason::Unreachable));
    let [tunnel] = &proxy.requests()[..] else { panic!("{:?}", proxy.requests()) };
    assert!(tunnel.request_line.starts_with(&format!("CONNECT {}", provider.address)), "{tunnel:?}");
    assert_eq!(tunnel.header("authorization"), None);
}

#[tokio::test]
async fn call_for_unknown_account_is_not_sent() {
    let server = MockServer::start(Vec::new()).await;
    let client = client(&fixtures::config(&server));
    let unknown_account = "us".parse().expect("a name");
    let call = ProviderCall::get_intent(&unknown_account, &"pi_1".parse().expect("an id"));
    assert_eq!(client.send(&call).await, CallOutcome::retry(RetryReason::UnknownAccount));
    assert!(server.requests().is_empty());
}

#[tokio::test]
async fn https_requires_server_certificate() {
    let server = MockServer::start(Vec::new()).await;
    let config = fixtures::config_with_base_url(&format!("https://{}", server.address));
    let outcome = client(&config).send(&confirm_call()).await;
    let expected = [RetryReason::Unreachable, RetryReason::TimedOut].map(CallOutcome::retry);
    assert!(expected.contains(&outcome), "{outcome:?}");
    assert!(server.requests().is_empty());
}

#[tokio::test]
async fn debug_output_contains_no_secrets() {
    let server = MockServer::start(vec![MockResponse::ok(&fixtures::intent_json("succeeded"))]).await;
    let config = config::Config {
        webhook_secrets: vec![config::WebhookSecret {
            account: None,
            secret: config::Secret::new("whsec_very_secret").expect("a secret"),
        }],
        ..fixtures::config(&server)
    };
    let provider = fixtures::provider(&config);
    let outcome = provider.call(&confirm_call(), None, &CancellationToken::new()).await;
    let debug_output = format!("{config:?} {provider:?} {outcome:?} {:?}", confirm_call());
    assert!(debug_output.contains("pi_1") && !debug_output.contains("very_secret"), "{debug_output}");
    provider.shutdown().await;
}

#[tokio::test]
async fn calls_update_metrics_and_shutdown_cancels_later_calls() {
    let rate_limited_response = || MockResponse::error(429, "invalid_request_error", "rate_limit");
    let server = MockServer::start(vec![
        rate_limited_response(),
        MockResponse::error(429, "invalid_request_error", "lock_timeout"),
        MockResponse::ok(&fixtures::intent_json("requires_capture")),
    ])
    .await;
    let provider = fixtures::provider(&fixtures::config(&server));
    let never_cancelled = CancellationToken::new();
    for _ in 0..3 {
        provider.call(&confirm_call(), None, &never_cancelled).await;
    }
    let metrics = provider.metrics();
    let call_counts =
        ["rate_limited", "lock_timeout", "done"].map(|result| metrics.call_count_with_result(result));
    assert_eq!(call_counts, [1, 1, 1]);
    let latencies = &metrics.latencies[&Endpoint::ConfirmIntent];
    assert_eq!(latencies.count(), 3);
    assert_eq!(metrics.waiting_call_counts[&fixtures::eu_account()], 0);
    provider.shutdown().await;
    let cancelled = provider.call(&confirm_call(), None, &never_cancelled).await;
    assert_eq!(cancelled, CallOutcome::retry(RetryReason::Cancelled));
}
