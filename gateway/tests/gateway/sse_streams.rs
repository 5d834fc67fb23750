//! Tests the server-sent event streams that report changes to a product's stock and to a reservation.

use std::net::SocketAddr;
use std::time::Instant;

use axum::body::Body;
use axum::extract::ConnectInfo;
use axum::http::Request;
use engine::saga::ProviderResult;
use gateway::{BuyerAuth, Config, LimiterConfig};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use tower::ServiceExt;

use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, VIEWER_TOKEN, test_config};
use crate::raw_http::TestServer;
use crate::sse_client::SseClient;

const STOCK_STREAM_PATH: &str = "/v1/products/phone/stock/stream";

async fn start_server(config: Config) -> (GatewayFixture, TestServer) {
    let fixture = GatewayFixture::new(config);
    fixture.create_product("phone", json!({ "stock": 1_000 })).await;
    let server = TestServer::start(&fixture).await;
    (fixture, server)
}

fn has_held_units(units: u64) -> impl Fn(&Value) -> bool {
    move |stock| stock["held"] == units
}

fn has_status(status: &'static str) -> impl Fn(&Value) -> bool {
    move |reservation| reservation["status"] == status
}

#[tokio::test]
async fn stock_updates_are_streamed_and_coalesced() {
    let (fixture, server) = start_server(test_config(BuyerAuth::Open)).await;
    let mut streams = [
        SseClient::open(server.address, STOCK_STREAM_PATH, "").await,
        SseClient::open(server.address, STOCK_STREAM_PATH, "Authorization: Bearer viewer-token\r\n").await,
    ];
    for stream in &mut streams {
        assert_eq!(stream.status, 200, "{}", stream.response_head);
        assert!(stream.response_head.contains("content-type: text/event-stream"), "{}", stream.response_head);
        let first = stream.next().await.expect("at least one event");
        assert_eq!((first.event_type.as_str(), first.id), ("stock", None));
        assert_eq!(first.data, fixture.get("/v1/products/phone/stock").await.assert_status(200));
    }
    let started_at = Instant::now();
    for buyer in 1..=300 {
        fixture.reserve("phone", &format!("b-{buyer}")).await;
    }
    for stream in &mut streams {
        let events = stream.read_until(has_held_units(300)).await;
        let intervals = started_at.elapsed().as_millis() / 100 + 1;
        assert!(events.len() as u128 <= intervals, "{} events in {intervals} intervals", events.len());
        let versions: Vec<u64> = events.iter().filter_map(|event| event.data["version"].as_u64()).collect();
        assert!(versions.is_sorted_by(|before, after| before < after), "{versions:?}");
    }
    assert_eq!(server.stop().await.aborted_connections, 0);
}

#[tokio::test]
async fn reservation_stream_ends_at_final_status() {
    let (fixture, server) = start_server(test_config(BuyerAuth::Open)).await;
    let id = fixture.reserve("phone", "b-1").await;
    let path = format!("/v1/reservations/{id}/stream");
    let mut stream = SseClient::open(server.address, &path, "Buyer-Id: b-1\r\n").await;
    let first = stream.next().await.expect("at least one event");
    assert_eq!((first.event_type.as_str(), &first.data["status"]), ("reservation", &json!("held")));
    fixture
        .post(&format!("/v1/reservations/{id}/checkout"))
        .bearer_token(SERVICE_TOKEN)
        .await
        .assert_status(200);
    stream.read_until(has_status("paying")).await;
    fixture.confirm_payment(&id, 99_900, "usd").await.assert_status(200);
    let last = stream.read_until(has_status("paid")).await.pop().expect("at least one event");
    assert_eq!(last.id.as_deref(), Some("end"));
    assert!(last.data["order_id"].is_string(), "{}", last.data);
    assert_eq!(stream.next().await, None);

    // The stream of a reservation in a final status sends one event and ends. A reconnect then gets 204,
    // which stops a browser from retrying.
    let mut stream = SseClient::open(server.address, &path, "Buyer-Id: b-1\r\n").await;
    assert_eq!(stream.next().await.map(|event| event.data["status"].clone()), Some(json!("paid")));
    assert_eq!(stream.next().await, None);
    let reconnect = SseClient::open(server.address, &path, "Buyer-Id: b-1\r\nLast-Event-ID: end\r\n").await;
    assert_eq!(reconnect.status, 204);
    assert_eq!(server.stop().await.aborted_connections, 0);
}

#[tokio::test]
async fn streams_require_read_access() {
    let (fixture, server) = start_server(test_config(BuyerAuth::Service)).await;
    let response = fixture.reservation_request("phone", "b-1", "k", 1).bearer_token(SERVICE_TOKEN).await;
    let path = format!("/v1/reservations/{}/stream", response.string_field("id"));
    let missing_reservation_path = "/v1/reservations/0193a0c0-7001-7a3b-8000-3f0c5a1d2e4f/stream";
    for (path, headers, status) in [
        (&*path, "", 401),
        (&path, "Buyer-Id: b-1\r\n", 401),
        (&path, "Authorization: Bearer service-token\r\nBuyer-Id: b-2\r\n", 404),
        (&path, "Authorization: Bearer service-token\r\nBuyer-Id: b-1\r\n", 200),
        (&path, "Authorization: Bearer viewer-token\r\n", 200),
        (missing_reservation_path, "Authorization: Bearer viewer-token\r\n", 404),
        (STOCK_STREAM_PATH, "", 401),
        (STOCK_STREAM_PATH, "Authorization: Bearer viewer-token\r\n", 200),
        ("/v1/products/nothing/stock/stream", "Authorization: Bearer viewer-token\r\n", 404),
        ("/v1/products/phone/stock/stream?tciket=1", "Authorization: Bearer viewer-token\r\n", 400),
    ] {
        assert_eq!(SseClient::open(server.address, path, headers).await.status, status, "{path} {headers}");
    }
    server.stop().await;
}

#[tokio::test]
async fn stream_url_authorizes_without_headers() {
    let (fixture, server) = start_server(test_config(BuyerAuth::Service)).await;
    let response = fixture.reservation_request("phone", "b-1", "k", 1).bearer_token(SERVICE_TOKEN).await;
    let url = response.string_field("stream_url");
    let retry = fixture.reservation_request("phone", "b-1", "k", 1).bearer_token(SERVICE_TOKEN).await;
    assert_eq!(retry.json(), response.json(), "a replayed response is identical");
    let mut stream = SseClient::open(server.address, &url, "").await;
    let first = stream.next().await.expect("at least one event");
    assert_eq!((stream.status, &first.data["id"]), (200, &response.json()["id"]));

    // The ticket (the access token in the URL) may have expired by the time a browser reconnects. The first
    // event's id is a fresh ticket, which is accepted in `Last-Event-ID`.
    let fresh_header = format!("Last-Event-ID: {}\r\n", first.id.expect("ticket is present"));
    let (path, ticket) = url.split_once('=').expect("ticket is present");
    let invalid_url = format!("{path}=x{ticket}");
    assert_eq!(SseClient::open(server.address, &invalid_url, "").await.status, 401);
    assert_eq!(SseClient::open(server.address, &invalid_url, &fresh_header).await.status, 200);

    let product = fixture.get("/v1/products/phone").bearer_token(VIEWER_TOKEN).await;
    let stock_url = product.string_field("stream_url");
    let (_, stock_ticket) = stock_url.split_once('=').expect("ticket is present");
    assert_eq!(SseClient::open(server.address, &stock_url, "").await.status, 200);
    assert_eq!(SseClient::open(server.address, &format!("{path}={stock_ticket}"), "").await.status, 401);
    let listed = fixture.get("/v1/products").bearer_token(VIEWER_TOKEN).await.json();
    assert_eq!(listed["data"][0]["stream_url"], stock_url);
    server.stop().await;
}

#[tokio::test]
async fn only_the_buyers_stream_shows_payment_next_action_details() {
    let (fixture, server) = start_server(test_config(BuyerAuth::Open)).await;
    fixture.create_product("seat", json!({ "payment": "provider" })).await;
    let id = fixture.reserve("seat", "b-1").await;
    let path = format!("/v1/reservations/{id}");
    let stream_url_of = |response: crate::client::TestResponse| response.string_field("stream_url");
    let buyer_url = stream_url_of(fixture.get(&path).buyer("b-1").await);
    let viewer_url = stream_url_of(fixture.get(&path).bearer_token(VIEWER_TOKEN).await);
    let mut streams = [
        SseClient::open(server.address, &buyer_url, "").await,
        SseClient::open(server.address, &viewer_url, "").await,
    ];
    let body = json!({ "payment_method": "pm_card_visa" });
    fixture
        .post(&format!("{path}/payment"))
        .buyer("b-1")
        .idempotency_key("k")
        .json(&body)
        .await
        .assert_status(202);
    let action = r#"{"type":"use_stripe_sdk","client_secret":"pi_1_secret_2"}"#;
    fixture.backend.report_provider_result(&id, ProviderResult::Started);
    fixture.backend.report_provider_result(&id, ProviderResult::Created("pi_1".parse().expect("valid id")));
    fixture
        .backend
        .report_provider_result(&id, ProviderResult::ActionRequired(action.parse().expect("valid action")));
    let mut actions = Vec::new();
    for stream in &mut streams {
        let events = stream.read_until(|json| json["payment"]["status"] == "requires_action").await;
        actions.extend(events.last().map(|event| event.data["payment"]["next_action"].clone()));
    }
    assert_eq!(
        actions,
        [serde_json::from_str(action).expect("valid JSON"), json!({ "type": "use_stripe_sdk" })]
    );
    server.stop().await;
}

#[tokio::test]
async fn stream_over_limit_is_refused_until_one_closes() {
    let (fixture, server) =
        start_server(Config { streams_max: 1, in_flight_max: 1, ..test_config(BuyerAuth::Open) }).await;
    let stream = SseClient::open(server.address, STOCK_STREAM_PATH, "").await;
    assert_eq!(stream.status, 200);
    let refused = SseClient::open(server.address, STOCK_STREAM_PATH, "").await;
    assert_eq!(refused.status, 503);
    assert!(refused.response_head.contains("retry-after: 1"), "{}", refused.response_head);
    fixture.assert_metric("flashsale_streams_refused_total{stream=\"stock\"} 1").await;
    fixture.assert_metric("flashsale_streams_open{stream=\"stock\"} 1").await;
    // `in_flight_max` is 1, but an open stream does not count as an in-flight request, so this succeeds.
    fixture.reserve("phone", "b-1").await;
    // The disconnect is detected immediately, without waiting for the next event or heartbeat.
    drop(stream);
    fixture.wait_for_metric("flashsale_streams_open{stream=\"stock\"} 0").await;
    assert_eq!(SseClient::open(server.address, STOCK_STREAM_PATH, "").await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn streams_are_limited_per_ip() {
    let limiter_config = LimiterConfig { connections_per_ip: 1, ..LimiterConfig::default() };
    let fixture = GatewayFixture::new(Config { limiter_config, ..test_config(BuyerAuth::Open) })
        .with_phone_product()
        .await;
    let open_stream_from = |client: &str| {
        let peer = ConnectInfo(SocketAddr::new(client.parse().expect("valid address"), 50_000));
        let request = Request::get(STOCK_STREAM_PATH).extension(peer).body(Body::empty());
        fixture.app.clone().oneshot(request.expect("valid request"))
    };
    let first = open_stream_from("203.0.113.7").await.expect("the server responds");
    let statuses = [
        first.status(),
        open_stream_from("203.0.113.7").await.expect("the server responds").status(),
        open_stream_from("203.0.113.8").await.expect("the server responds").status(),
    ];
    assert_eq!(statuses.map(|status| status.as_u16()), [200, 429, 200]);
    drop(first);
    assert_eq!(open_stream_from("203.0.113.7").await.expect("the server responds").status(), 200);
}

#[tokio::test]
async fn streams_end_cleanly_on_shutdown() {
    let (fixture, server) = start_server(test_config(BuyerAuth::Open)).await;
    let id = fixture.reserve("phone", "b-1").await;
    let mut streams = [
        SseClient::open(server.address, STOCK_STREAM_PATH, "").await,
        SseClient::open(server.address, &format!("/v1/reservations/{id}/stream"), "Buyer-Id: b-1\r\n").await,
    ];
    for stream in &mut streams {
        assert!(stream.next().await.is_some());
    }
    let stopping = server.stop();
    for stream in &mut streams {
        assert_eq!(stream.next().await, None);
    }
    assert_eq!(stopping.await.aborted_connections, 0);
    fixture.get(STOCK_STREAM_PATH).await.assert_problem(503, "unavailable");
}

#[tokio::test(start_paused = true)]
async fn idle_stream_sends_heartbeat_every_15_seconds() {
    let fixture = GatewayFixture::new(test_config(BuyerAuth::Open)).with_phone_product().await;
    let request = Request::get(STOCK_STREAM_PATH).body(Body::empty());
    let response =
        fixture.app.clone().oneshot(request.expect("valid request")).await.expect("the server responds");
    let mut body = response.into_body();
    let started_at = tokio::time::Instant::now();
    let mut frames = Vec::new();
    for _ in 0..3 {
        let frame = body.frame().await.expect("body has another frame").expect("body is readable");
        frames.push((started_at.elapsed().as_secs(), frame.into_data().expect("data frame")));
    }
    assert!(frames[0].1.starts_with(b"retry: "), "{frames:?}");
    assert_eq!(frames[1..], [(15, ":\n\n".into()), (30, ":\n\n".into())]);
}

#[tokio::test]
async fn archiving_product_sends_stock_event() {
    let (fixture, server) = start_server(test_config(BuyerAuth::Open)).await;
    let mut stream = SseClient::open(server.address, STOCK_STREAM_PATH, "").await;
    let first_version = stream.next().await.expect("at least one event").data["version"].as_u64();
    fixture
        .post("/v1/products/phone/archive")
        .bearer_token(ADMIN_TOKEN)
        .idempotency_key("k")
        .await
        .assert_status(200);
    let next_version = stream.next().await.expect("at least one event").data["version"].as_u64();
    assert!(next_version > first_version, "{next_version:?}");
    server.stop().await;
}
