//! Tests the HTTP server's graceful shutdown (draining).

use std::time::Duration;

use gateway::ConnectionConfig;
use tokio::net::TcpStream;

use crate::fake_backend::{Fault, RequestGate};
use crate::raw_http::{
    HEALTHZ_REQUEST, RawConnection, raw_reservation_request, start_default_server, start_server,
};

const READYZ_REQUEST: &str = "GET /readyz HTTP/1.1\r\nHost: shop\r\n\r\n";

#[tokio::test]
async fn drain_finishes_in_flight_requests_and_refuses_new_ones() {
    let (fixture, server) = start_default_server().await;
    let address = server.address;
    let gate = RequestGate::new();
    fixture.backend.inject_fault(Fault::Blocked(gate.clone()));
    let mut busy_connection = RawConnection::connect(address).await;
    busy_connection.send(&raw_reservation_request("b-1")).await;
    gate.wait_for_arrival().await;
    let mut idle_connection = RawConnection::connect(address).await;
    assert_eq!(idle_connection.request(READYZ_REQUEST).await, 200);

    let stopping = server.stop();
    assert!(idle_connection.is_closed().await);
    assert!(fixture.gateway.drain_flag().is_draining());
    assert!(TcpStream::connect(address).await.is_err());
    gate.release_one();
    assert_eq!(busy_connection.expect_response().await.0, 201);
    assert!(busy_connection.is_closed().await);
    assert_eq!(stopping.await.aborted_connections, 0);
    assert_eq!(fixture.stock_counts("phone").await, [10, 9, 1, 0]);
}

#[tokio::test]
async fn readiness_fails_but_requests_succeed_when_shutdown_is_announced() {
    let config =
        ConnectionConfig { shutdown_accept_period: Duration::from_secs(3600), ..ConnectionConfig::default() };
    let (fixture, server) = start_server(config).await;
    let address = server.address;
    let mut conn = RawConnection::connect(address).await;
    assert_eq!(conn.request(READYZ_REQUEST).await, 200);
    let _stopping = server.stop();
    while !fixture.gateway.drain_flag().is_draining() {
        tokio::task::yield_now().await;
    }
    assert_eq!(conn.request(READYZ_REQUEST).await, 503);
    let mut new_conn = RawConnection::connect(address).await;
    assert_eq!(new_conn.request(&raw_reservation_request("b-1")).await, 201);
}

#[tokio::test]
async fn unfinished_requests_are_aborted_at_deadline() {
    let config = ConnectionConfig { drain_timeout: Duration::from_millis(50), ..ConnectionConfig::default() };
    let (fixture, server) = start_server(config).await;
    fixture.backend.inject_fault(Fault::Hang);
    let mut busy_connection = server.connect().await;
    busy_connection.send(&raw_reservation_request("b-1")).await;
    let mut idle_connection = server.connect().await;
    assert_eq!(idle_connection.request(HEALTHZ_REQUEST).await, 200);
    assert_eq!(server.stop().await.aborted_connections, 1);
    assert!(busy_connection.is_closed().await);
}

#[tokio::test]
async fn unused_connection_does_not_delay_shutdown() {
    let config = ConnectionConfig { drain_timeout: Duration::from_secs(3600), ..ConnectionConfig::default() };
    let (_fixture, server) = start_server(config).await;
    let mut unused_connection = server.connect().await;
    let mut used_connection = server.connect().await;
    assert_eq!(used_connection.request(HEALTHZ_REQUEST).await, 200);
    assert_eq!(server.stop().await.aborted_connections, 0);
    assert!(unused_connection.is_closed().await);
}
