//! Tests that an overloaded node evicts connections and gives priority to payment requests.

use std::time::{Duration, Instant};

use engine::{ReservationId, ShardId};
use futures_util::future::join_all;
use gateway::{BuyerAuth, Config, ConnectionConfig, LimiterConfig};
use serde_json::json;
use tokio::task::JoinSet;

use crate::fake_backend::{Fault, RequestGate};
use crate::fixture::{GatewayFixture, SERVICE_TOKEN, test_config};
use crate::raw_http::{HEALTHZ_REQUEST, RawConnection, TestServer, raw_reservation_request, start_server};

const NOT_FOUND_REQUEST: &str = "GET /missing HTTP/1.1\r\nHost: shop\r\n\r\n";

async fn server_with_connection_limit(connections_max: usize) -> (GatewayFixture, TestServer) {
    start_server(ConnectionConfig { connections_max, ..ConnectionConfig::default() }).await
}

/// Repeats `request` until `is_done`, and returns whether the connection is still open.
async fn repeat_request_until(conn: &mut RawConnection, request: &str, is_done: impl Fn() -> bool) -> bool {
    loop {
        // Send one more request after `is_done`, to detect a close that followed the previous response.
        let is_last = is_done();
        let is_open = conn.try_send(request).await && conn.read_response().await.is_some();
        if is_last || !is_open {
            return is_open;
        }
    }
}

#[tokio::test]
async fn new_client_evicts_only_the_longest_idle_connection() {
    let (gateway, server) = server_with_connection_limit(3).await;
    let mut connections = join_all([server.connect(), server.connect(), server.connect()]).await;
    // Make connection 1 the one that has been idle the longest. The server compares idle times in
    // milliseconds, so use each connection for 5 ms.
    for index in [0, 1, 2, 0, 2] {
        let until = Instant::now() + Duration::from_millis(5);
        assert!(
            repeat_request_until(&mut connections[index], NOT_FOUND_REQUEST, || Instant::now() > until).await,
            "no client waits"
        );
    }
    let mut new_connection = server.connect().await;
    assert_eq!(new_connection.request(HEALTHZ_REQUEST).await, 200);
    assert!(connections.remove(1).is_closed().await);
    connections.push(new_connection);
    for index in [0, 1, 2, 0, 1, 2] {
        assert_eq!(
            connections[index].request(NOT_FOUND_REQUEST).await,
            404,
            "the other connections stay open"
        );
    }
    gateway.assert_metric("flashsale_http_connections_evicted_total 1").await;
    server.stop().await;
}

/// Two clients keep both connections busy: `served` gets successful responses and `refused` gets errors. Each
/// new client must evict the `refused` connection.
#[tokio::test]
async fn busy_connections_are_evicted_at_a_bounded_rate_and_refused_clients_go_first() {
    let (gateway, server) = server_with_connection_limit(2).await;
    let (mut served, mut refused) = (server.connect().await, server.connect().await);
    let (started_at, is_done) = (Instant::now(), std::cell::Cell::new(false));
    let connect_new_clients = async {
        for _ in 0..2 {
            let mut new_connection = server.connect().await;
            let (is_open, status) = tokio::join!(
                repeat_request_until(&mut refused, NOT_FOUND_REQUEST, || false),
                new_connection.request(HEALTHZ_REQUEST)
            );
            assert_eq!((is_open, status), (false, 200));
            refused = new_connection;
        }
        is_done.set(true);
    };
    let (is_open, ()) = tokio::join!(
        repeat_request_until(&mut served, HEALTHZ_REQUEST, || is_done.get()),
        connect_new_clients
    );
    assert!(is_open);
    assert!(
        started_at.elapsed() >= Duration::from_millis(500),
        "each client waits before it displaces another"
    );
    gateway.assert_metric("flashsale_http_connections_evicted_total 2").await;

    // If no client is getting error responses, any busy connection may be evicted.
    let mut new_connection = server.connect().await;
    is_done.set(false);
    let (is_served_open, is_refused_open, ()) = tokio::join!(
        repeat_request_until(&mut served, HEALTHZ_REQUEST, || is_done.get()),
        repeat_request_until(&mut refused, HEALTHZ_REQUEST, || is_done.get()),
        async {
            assert_eq!(new_connection.request(HEALTHZ_REQUEST).await, 200);
            is_done.set(true);
        }
    );
    assert_ne!(is_served_open, is_refused_open, "exactly one connection closes");
    server.stop().await;
}

#[tokio::test]
async fn client_gets_503_if_no_connection_can_be_evicted() {
    let (gateway, server) = server_with_connection_limit(1).await;
    let gate = RequestGate::new();
    gateway.backend.inject_fault(Fault::Blocked(gate.clone()));
    let mut first = server.connect().await;
    first.send(&raw_reservation_request("b-1")).await;
    gate.wait_for_arrival().await;

    let mut second = server.connect().await;
    second.send(HEALTHZ_REQUEST).await;
    let response = second.read_to_end().await;
    for part in ["HTTP/1.1 503 ", "\r\nretry-after: 1\r\n", "\"overloaded\""] {
        assert!(response.contains(part), "{response}");
    }
    gateway.assert_metric("flashsale_http_connections_refused_total 1").await;

    gate.release_one();
    assert_eq!(first.expect_response().await.0, 201);
    for _ in 0..2 {
        assert_eq!(first.request(NOT_FOUND_REQUEST).await, 404, "the refused client no longer claims a slot");
    }
    server.stop().await;
}

#[tokio::test]
async fn idle_connection_of_a_buyer_with_a_reservation_is_evicted_last() {
    let (_gateway, server) = server_with_connection_limit(2).await;
    let (mut buyer_connection, mut refused) = (server.connect().await, server.connect().await);
    assert_eq!(buyer_connection.request(&raw_reservation_request("b-1")).await, 201);
    // Leave `buyer_connection` idle for so long that a connection without a reservation would be evicted at
    // once.
    let until = Instant::now() + Duration::from_millis(2_100);
    assert!(repeat_request_until(&mut refused, NOT_FOUND_REQUEST, || Instant::now() > until).await);
    let (mut idle, is_done) = (server.connect().await, std::cell::Cell::new(false));
    let (is_open, ()) =
        tokio::join!(repeat_request_until(&mut refused, NOT_FOUND_REQUEST, || is_done.get()), async {
            assert_eq!(idle.request(HEALTHZ_REQUEST).await, 200);
            is_done.set(true);
        });
    assert!(!is_open, "a busy connection goes first");
    let mut new_connection = server.connect().await;
    assert_eq!(new_connection.request(HEALTHZ_REQUEST).await, 200);
    assert_eq!(buyer_connection.request(HEALTHZ_REQUEST).await, 200);
    assert!(idle.is_closed().await, "a connection that is idle for less time goes first");
    server.stop().await;
}

#[tokio::test]
async fn after_a_waiting_client_times_out_newer_clients_are_refused_early() {
    // With a limit of 8 connections, two more clients can wait for a connection to close.
    let (_gateway, server) = server_with_connection_limit(8).await;
    let mut streams = Vec::new();
    for _ in 0..8 {
        let mut stream = server.connect().await;
        let request = "GET /v1/products/phone/stock/stream HTTP/1.1\r\nHost: shop\r\n\r\n";
        assert_eq!(stream.request(request).await, 200);
        streams.push(stream);
    }
    assert_eq!(server.connect().await.request(HEALTHZ_REQUEST).await, 503);
    let (mut older, mut newer) = (server.connect().await, server.connect().await);
    assert_eq!(newer.request(HEALTHZ_REQUEST).await, 503);
    streams.clear();
    assert_eq!(older.request(HEALTHZ_REQUEST).await, 200, "the older client was still waiting");
    server.stop().await;
}

/// Checks that buyer `b-1` can pay for the reservation `id` while new reservation requests fail with
/// `overload_status`. Also checks that a client loses this priority if it sends forged or stalled payment
/// requests, and that other clients keep it.
async fn assert_payments_have_priority(gateway: &GatewayFixture, id: &str, overload_status: u16) {
    assert_eq!(gateway.reservation_request("phone", "b-3", "k", 1).await.status, overload_status);
    let path = |id: &str| format!("/v1/reservations/{id}");
    let forged_path = path(&ReservationId::new(ShardId(0), 1, 1).to_string());
    let mut stalled_requests = JoinSet::new();
    for _ in 0..8 {
        assert_eq!(gateway.get(&forged_path).buyer("b-1").client_ip("203.0.113.7").await.status, 404);
        assert_eq!(gateway.get(&forged_path).buyer("b-4").bearer_token(SERVICE_TOKEN).await.status, 404);
        let payment = gateway.post(&format!("{forged_path}/payment")).json(&json!({}));
        payment.client_ip("203.0.113.8").send_with_stalled_body(&mut stalled_requests).await;
    }
    for client in ["203.0.113.7", "203.0.113.8"] {
        assert_eq!(
            gateway.get(&forged_path).buyer("b-1").client_ip(client).await.status,
            overload_status,
            "{client}"
        );
    }
    assert_eq!(
        gateway.get(&forged_path).buyer("b-4").bearer_token(SERVICE_TOKEN).await.status,
        overload_status
    );
    // These requests have no client IP address, so per-address limits do not apply. Repeated failures still
    // cost the caller its priority, unless the caller sends a service token and no buyer id.
    for _ in 0..8 {
        assert_eq!(gateway.get(&forged_path).await.status, 401);
    }
    assert_eq!(gateway.get(&forged_path).await.status, overload_status);
    for _ in 0..9 {
        assert_eq!(gateway.get(&forged_path).bearer_token(SERVICE_TOKEN).await.status, 404);
    }

    assert_ne!(gateway.get(&format!("{forged_path}/stream")).buyer("b-1").await.status, overload_status);
    gateway
        .patch_reservation(id, &json!({ "charges": null }))
        .bearer_token(SERVICE_TOKEN)
        .await
        .assert_status(200);
    for _ in 0..20 {
        gateway.get(&path(id)).buyer("b-1").client_ip("203.0.113.9").await.assert_status(200);
    }
    gateway
        .post(&format!("{}/checkout", path(id)))
        .bearer_token(SERVICE_TOKEN)
        .buyer("b-1")
        .await
        .assert_status(200);
    assert_eq!(gateway.confirm_payment(id, 99_900, "usd").await.assert_status(200)["status"], "paid");
}

#[tokio::test]
async fn payments_bypass_the_in_flight_limit() {
    let gateway = GatewayFixture::new(Config { in_flight_max: 1, ..test_config(BuyerAuth::Open) })
        .with_phone_product()
        .await;
    let id = gateway.reserve("phone", "b-1").await;
    let mut stalled_requests = JoinSet::new();
    gateway.reservation_request("phone", "b-2", "k", 1).send_with_stalled_body(&mut stalled_requests).await;
    assert_payments_have_priority(&gateway, &id, 503).await;
}

/// Returns a gateway that has used up its global rate limit of `burst` requests, and the id of a reservation
/// that buyer `b-1` holds.
async fn gateway_at_global_rate_limit(burst: u32) -> (GatewayFixture, String) {
    let limiter_config =
        LimiterConfig { global: format!("1/h burst {burst}").parse().ok(), ..LimiterConfig::default() };
    let gateway = GatewayFixture::new(Config { limiter_config, ..test_config(BuyerAuth::Open) })
        .with_phone_product()
        .await;
    let id = gateway.reserve("phone", "b-1").await;
    while gateway.get("/missing").await.status != 429 {}
    (gateway, id)
}

#[tokio::test]
async fn payments_bypass_the_global_rate_limit() {
    let (gateway, id) = gateway_at_global_rate_limit(100).await;
    assert_payments_have_priority(&gateway, &id, 429).await;
}

#[tokio::test]
async fn each_kind_of_payment_request_has_its_own_global_rate_limit() {
    let (gateway, id) = gateway_at_global_rate_limit(1).await;
    let path = format!("/v1/reservations/{id}");
    for path in ["/v1/payment-config", path.as_str()] {
        assert_ne!(gateway.get(path).buyer("b-1").await.status, 429);
        gateway.get(path).buyer("b-1").await.assert_problem(429, "rate_limited");
    }
    gateway.confirm_payment(&id, 99_900, "usd").await.assert_status(200);
    gateway.confirm_payment(&id, 99_900, "usd").await.assert_problem(429, "rate_limited");
}
