//! HTTP/1 connection handling over real sockets.

use std::io::{Read, Write};
use std::time::Duration;

use gateway::{BuyerAuth, Config, ConnectionConfig};
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

use crate::fake_backend::{Fault, LARGE_SNAPSHOT, RequestGate};
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, test_config};
use crate::raw_http::{
    HEALTHZ_REQUEST, TestServer, raw_reservation_head, raw_reservation_request, start_default_server,
    start_server,
};

#[tokio::test]
async fn connection_is_kept_alive() {
    let (_fixture, server) = start_default_server().await;
    let mut conn = server.connect().await;
    for n in 0..3 {
        assert_eq!(conn.request(&raw_reservation_request(&format!("b-{n}"))).await, 201);
    }
    conn.send("GET /healthz HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n").await;
    assert_eq!(conn.expect_response().await, (200, "ok".to_owned()));
    assert!(conn.is_closed().await);
    server.stop().await;
}

#[tokio::test]
async fn pipelined_requests_are_answered_in_order() {
    let (fixture, server) = start_default_server().await;
    let mut conn = server.connect().await;
    let pipelined_requests: String = (0..12).map(|n| raw_reservation_request(&format!("b-{n}"))).collect();
    conn.send(&pipelined_requests).await;
    for n in 0..12 {
        let (status, body) = conn.expect_response().await;
        assert_eq!(status, if n < 10 { 201 } else { 409 }, "{body}");
    }
    assert_eq!(fixture.stock_counts("phone").await, [10, 0, 10, 0]);
    server.stop().await;
}

#[tokio::test]
async fn half_closed_client_gets_response() {
    let (fixture, server) = start_default_server().await;
    let gate = RequestGate::new();
    fixture.backend.inject_fault(Fault::Blocked(gate.clone()));
    let mut conn = server.connect().await;
    conn.send(&raw_reservation_request("b-1")).await;
    conn.shutdown_write().await;
    gate.wait_for_arrival().await;
    gate.release_one();
    assert_eq!(conn.expect_response().await.0, 201);
    assert!(conn.is_closed().await);
    server.stop().await;
}

#[tokio::test]
async fn disconnect_during_body_has_no_effect() {
    let (fixture, server) = start_default_server().await;
    let mut conn = server.connect().await;
    conn.send(&format!("{}Content-Length: 14\r\n\r\n{{\"quan", raw_reservation_head("b-1"))).await;
    drop(conn);
    let mut conn = server.connect().await;
    assert_eq!(conn.request(&raw_reservation_request("b-2")).await, 201);
    assert_eq!(fixture.stock_counts("phone").await, [10, 9, 1, 0]);
    assert_eq!(server.stop().await.aborted_connections, 0);
}

#[tokio::test]
async fn incomplete_body_times_out() {
    let config = Config { request_timeout: Duration::from_millis(100), ..test_config(BuyerAuth::Open) };
    let fixture = GatewayFixture::new(config).with_phone_product().await;
    let server = TestServer::start(&fixture).await;
    let mut conn = server.connect().await;
    conn.send(&format!("{}Content-Length: 14\r\n\r\n{{\"quan", raw_reservation_head("b-1"))).await;
    let (status, body) = conn.expect_response().await;
    assert_eq!(status, 408);
    assert!(body.contains("invalid_request"), "{body}");
    assert!(conn.is_closed().await);
    assert_eq!(fixture.stock_counts("phone").await, [10, 10, 0, 0]);
    server.stop().await;
}

#[tokio::test]
async fn header_timeout_closes_connection() {
    let short_timeout = ConnectionConfig {
        header_read_timeout: Duration::from_millis(50),
        idle_timeout: Duration::from_millis(50),
        ..ConnectionConfig::default()
    };
    let (fixture, server) = start_server(short_timeout).await;
    let mut silent_conn = server.connect().await;
    let mut slow_conn = server.connect().await;
    slow_conn.send("GET /healthz HTTP/1.1\r\nHost: sh").await;
    let mut idle_conn = server.connect().await;
    assert_eq!(idle_conn.request(HEALTHZ_REQUEST).await, 200);
    assert!(silent_conn.is_closed().await && slow_conn.is_closed().await && idle_conn.is_closed().await);
    for (phase, count) in [("first_request", 2), ("next_request", 1), ("answer", 0)] {
        let line = format!("flashsale_http_connections_slow_total{{with=\"{phase}\"}} {count}");
        fixture.assert_metric(&line).await;
    }
    server.stop().await;
}

#[tokio::test]
async fn header_timeout_applies_to_idle_connection_only_once_a_request_begins() {
    let (_fixture, server) = start_server(ConnectionConfig {
        header_read_timeout: Duration::from_millis(300),
        idle_timeout: Duration::from_secs(3_600),
        ..ConnectionConfig::default()
    })
    .await;
    let mut conn = server.connect().await;
    for buyer in ["b-1", "b-2"] {
        assert_eq!(conn.request(&raw_reservation_request(buyer)).await, 201);
        assert!(
            server.connect().await.is_closed().await,
            "an unused connection gets only the header timeout"
        );
    }
    conn.send("GET /healthz HTTP/1.1\r\nX: ").await;
    let send_until_closed = async {
        while conn.try_send("x").await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), send_until_closed)
        .await
        .expect("more bytes do not extend the timeout");
    server.stop().await;
}

#[tokio::test]
async fn idle_timeout_closes_connection() {
    let (_fixture, server) = start_server(ConnectionConfig {
        header_read_timeout: Duration::from_secs(3_600),
        idle_timeout: Duration::from_millis(50),
        ..ConnectionConfig::default()
    })
    .await;
    let mut conn = server.connect().await;
    assert_eq!(conn.request(HEALTHZ_REQUEST).await, 200);
    assert!(conn.is_closed().await);
    server.stop().await;
}

#[tokio::test]
async fn oversized_headers_are_rejected() {
    let (_fixture, server) = start_default_server().await;
    let mut conn = server.connect().await;
    let oversized_request =
        format!("GET /healthz HTTP/1.1\r\nHost: shop\r\nX: {}\r\n\r\n", "x".repeat(32 * 1024));
    conn.try_send(&oversized_request).await;
    assert_eq!(conn.expect_response().await.0, 431);
    assert!(conn.is_closed().await);
    let mut conn = server.connect().await;
    let request = format!("GET /healthz HTTP/1.1\r\nHost: shop\r\nX: {}\r\n\r\n", "x".repeat(8 * 1024));
    assert_eq!(conn.request(&request).await, 200);
    server.stop().await;
}

#[tokio::test]
async fn non_http_input_is_rejected() {
    let (_fixture, server) = start_default_server().await;
    for text in ["hello\r\n\r\n", "GET / HTTP/9.9\r\n\r\n", "\x16\x03\x01\x02\r\n\r\n"] {
        let mut conn = server.connect().await;
        conn.try_send(text).await;
        assert_eq!(conn.expect_response().await.0, 400, "{text}");
        assert!(conn.is_closed().await);
    }
    server.stop().await;
}

#[tokio::test]
async fn huge_upload_is_refused_without_waiting_for_its_body() {
    let request_timeout = Duration::from_secs(3_600);
    let fixture = GatewayFixture::new(Config { request_timeout, ..test_config(BuyerAuth::Open) });
    let server = TestServer::start(&fixture).await;

    let request = format!(
        "POST /v1/images HTTP/1.1\r\nHost: shop\r\nAuthorization: Bearer {ADMIN_TOKEN}\r\nContent-Length: 4294967296\r\n\r\n"
    );
    assert_eq!(server.connect().await.request(&request).await, 413);
    server.stop().await;
}

#[tokio::test]
async fn oversized_body_is_rejected_early() {
    let (_fixture, server) = start_default_server().await;
    let mut conn = server.connect().await;
    // With `Expect: 100-continue`, the client gets the error before it sends the body.
    let request =
        format!("{}Expect: 100-continue\r\nContent-Length: 1000000\r\n\r\n", raw_reservation_head("b-1"));
    assert_eq!(conn.request(&request).await, 413);

    let mut conn = server.connect().await;
    conn.send(&format!("{}Transfer-Encoding: chunked\r\n\r\n", raw_reservation_head("b-1"))).await;
    for _ in 0..17 {
        if !conn.try_send(&format!("400\r\n{}\r\n", " ".repeat(1024))).await {
            break;
        }
    }
    assert_eq!(conn.expect_response().await.0, 413);
    server.stop().await;
}

#[tokio::test]
async fn expect_continue_is_supported() {
    let (_fixture, server) = start_default_server().await;
    let mut conn = server.connect().await;
    let request =
        format!("{}Expect: 100-continue\r\nContent-Length: 14\r\n\r\n", raw_reservation_head("b-1"));
    assert_eq!(conn.request(&request).await, 100);
    conn.send("{\"quant").await;
    assert_eq!(conn.request("ity\":1}").await, 201);
    server.stop().await;
}

#[tokio::test]
async fn chunked_body_is_accepted() {
    let (_fixture, server) = start_default_server().await;
    let mut conn = server.connect().await;
    conn.send(&format!(
        "{}Transfer-Encoding: chunked\r\n\r\n7\r\n{{\"quant\r\n",
        raw_reservation_head("b-1")
    ))
    .await;
    assert_eq!(conn.request("7\r\nity\":1}\r\n0\r\n\r\n").await, 201);
    server.stop().await;
}

#[tokio::test]
async fn large_response_is_not_copied_for_a_slow_reader() {
    let (_fixture, server) = start_default_server().await;
    let mut conn = server.connect().await;
    let path = "/v1/cluster/shards/9/snapshot";
    conn.send(&format!("GET {path} HTTP/1.1\r\nHost: shop\r\nAuthorization: Bearer {ADMIN_TOKEN}\r\n\r\n"))
        .await;
    assert!(conn.read_bytes(4_096).await.starts_with(b"HTTP/1.1 200"));
    assert!(
        !LARGE_SNAPSHOT.is_unique(),
        "the connection dropped the shared buffer, so it copied the whole response"
    );
    drop(conn);
    server.stop().await;
}

/// Starts a thread with a runtime, which ends when the sender is dropped.
fn start_worker() -> (Handle, oneshot::Sender<()>) {
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let handle = runtime.handle().clone();
    let (stop, stopped) = oneshot::channel();
    std::thread::spawn(move || runtime.block_on(stopped));
    (handle, stop)
}

#[tokio::test]
async fn workers_accept_while_the_main_thread_is_blocked() {
    let (worker, _stop) = start_worker();
    let (_fixture, server) =
        start_server(ConnectionConfig { worker_runtimes: vec![worker], ..Default::default() }).await;
    assert_eq!(server.connect().await.request(HEALTHZ_REQUEST).await, 200);

    let mut blocking = std::net::TcpStream::connect(server.address).expect("connection succeeds");
    blocking.set_read_timeout(Some(Duration::from_secs(20))).expect("a socket");
    blocking.write_all(HEALTHZ_REQUEST.as_bytes()).expect("write succeeds");
    let mut status = [0; 12];
    blocking.read_exact(&mut status).expect("the server responds");
    assert_eq!(&status, b"HTTP/1.1 200");
    server.stop().await;
}

#[tokio::test]
async fn six_lasting_connections_spread_evenly_over_the_workers_of_four_threads() {
    let (workers, _stops): (Vec<_>, Vec<_>) = (0..3).map(|_| start_worker()).unzip();
    let (_fixture, server) =
        start_server(ConnectionConfig { worker_runtimes: workers.clone(), ..Default::default() }).await;
    let task_counts = || workers.iter().map(|worker| worker.metrics().num_alive_tasks());
    let connect = async || {
        let mut connection = server.connect().await;
        assert_eq!(connection.request(HEALTHZ_REQUEST).await, 200);
        connection
    };
    let check_health = async || {
        let connection = connect().await;
        let total: usize = task_counts().sum();
        drop(connection);
        while task_counts().sum::<usize>() == total {
            tokio::task::yield_now().await;
        }
    };
    check_health().await;
    let idle_counts = Vec::from_iter(task_counts());

    // In plain turns, every lasting connection would go to the same worker.
    let mut lasting = Vec::new();
    for _ in 0..6 {
        lasting.push(connect().await);
        check_health().await;
        check_health().await;
    }

    let counts = Vec::from_iter(task_counts().zip(idle_counts).map(|(count, idle)| count - idle));
    assert_eq!(counts, [2, 2, 2]);
    server.stop().await;
}
