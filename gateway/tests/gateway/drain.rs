//! Graceful shutdown.

use std::time::Duration;

use gateway::{BuyerAuth, Config, ConnectionConfig};
use serde_json::json;
use tokio::net::TcpStream;

use crate::backend::{Fault, Gate};
use crate::fixture::{Fixture, config};
use crate::raw_http::{RawConnection, TestServer, raw_attempt};

async fn start_server(connection_config: ConnectionConfig) -> (Fixture, TestServer) {
    let shop = Fixture::new(Config { connection_config, ..config(BuyerAuth::Open) });
    shop.put_product("phone", json!({})).await.assert_status(201);
    let server = TestServer::start(shop.app.clone()).await;
    (shop, server)
}

#[tokio::test]
async fn drain_finishes_in_flight_requests_and_refuses_new_ones() {
    let (shop, server) = start_server(ConnectionConfig::default()).await;
    let address = server.address;
    let gate = Gate::new();
    shop.backend.inject(Fault::Blocked(gate.clone()));
    let mut busy = RawConnection::connect(address).await;
    busy.send(&raw_attempt("b-1")).await;
    gate.wait_for_arrival().await;
    let mut idle = RawConnection::connect(address).await;
    idle.send("GET /readyz HTTP/1.1\r\nHost: shop\r\n\r\n").await;
    assert_eq!(idle.response().await.0, 200);

    let stopping = server.stop();
    assert!(idle.is_closed().await);
    assert!(shop.gateway.drain().is_draining());
    assert!(TcpStream::connect(address).await.is_err());
    gate.release_one();
    assert_eq!(busy.response().await.0, 201);
    assert!(busy.is_closed().await);
    assert_eq!(stopping.finished().await.aborted, 0);
    assert_eq!(shop.stock("phone").await, [10, 9, 1, 0]);
}

#[tokio::test]
async fn readiness_fails_during_drain_notice() {
    let (shop, server) = start_server(ConnectionConfig {
        drain_notice: Duration::from_secs(3600),
        ..ConnectionConfig::default()
    })
    .await;
    let address = server.address;
    let mut conn = RawConnection::connect(address).await;
    conn.send("GET /readyz HTTP/1.1\r\nHost: shop\r\n\r\n").await;
    assert_eq!(conn.response().await.0, 200);
    let _stopping = server.stop();
    while !shop.gateway.drain().is_draining() {
        tokio::task::yield_now().await;
    }
    conn.send("GET /readyz HTTP/1.1\r\nHost: shop\r\n\r\n").await;
    assert_eq!(conn.response().await.0, 503);
    let mut new_conn = RawConnection::connect(address).await;
    new_conn.send(&raw_attempt("b-1")).await;
    assert_eq!(new_conn.response().await.0, 201);
}

#[tokio::test]
async fn unfinished_requests_are_aborted_at_deadline() {
    let (shop, server) = start_server(ConnectionConfig {
        drain_deadline: Duration::from_millis(50),
        ..ConnectionConfig::default()
    })
    .await;
    shop.backend.inject(Fault::Hang);
    let mut busy = RawConnection::connect(server.address).await;
    busy.send(&raw_attempt("b-1")).await;
    let mut idle = RawConnection::connect(server.address).await;
    idle.send("GET /healthz HTTP/1.1\r\nHost: shop\r\n\r\n").await;
    assert_eq!(idle.response().await.0, 200);
    assert_eq!(server.stop().finished().await.aborted, 1);
    assert!(busy.is_closed().await);
}

#[tokio::test]
async fn unused_connection_does_not_delay_shutdown() {
    let (_shop, server) = start_server(ConnectionConfig {
        drain_deadline: Duration::from_secs(3600),
        ..ConnectionConfig::default()
    })
    .await;
    let mut silent = RawConnection::connect(server.address).await;
    let mut other = RawConnection::connect(server.address).await;
    other.send("GET /healthz HTTP/1.1\r\nHost: shop\r\n\r\n").await;
    assert_eq!(other.response().await.0, 200);
    assert_eq!(server.stop().finished().await.aborted, 0);
    assert!(silent.is_closed().await);
}
