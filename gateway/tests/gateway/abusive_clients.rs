//! Tests over real TCP connections that abusive clients are refused or disconnected while others are served.

use std::net::SocketAddr;
use std::time::Duration;

use gateway::{BuyerAuth, Config, ConnectionConfig, LimiterConfig};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::task::JoinSet;

use crate::fixture::{GatewayFixture, TEST_TIMEOUT, test_config};
use crate::raw_http::{
    HEALTHZ_REQUEST, RawConnection, TestServer, raw_reservation_head, raw_reservation_request,
    start_default_server, start_server,
};

async fn assert_responsive(address: SocketAddr) {
    let mut conn = RawConnection::connect(address).await;
    for _ in 0..500 {
        assert_eq!(conn.request("GET /v1/products/phone/stock HTTP/1.1\r\nHost: shop\r\n\r\n").await, 200);
    }
}

/// Raises the soft limit on open files to the hard limit, and returns the new limit.
fn raise_open_file_limit() -> usize {
    let max = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: max, maximum: max })
        .expect("the soft limit can be raised to the hard limit");
    max.map_or(usize::MAX, |max| usize::try_from(max).unwrap_or(usize::MAX))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slowloris_clients_are_disconnected() {
    let timeout = Duration::from_secs(1);
    let (_fixture, server) =
        start_server(ConnectionConfig { header_read_timeout: timeout, ..ConnectionConfig::default() }).await;
    let address = server.address;
    let mut slow_clients = JoinSet::new();
    for _ in 0..300 {
        slow_clients.spawn(async move {
            let mut conn = RawConnection::connect(address).await;
            let mut is_open = conn.try_send("GET /healthz HTTP/1.1\r\nX: ").await;
            while is_open {
                tokio::time::sleep(timeout / 4).await;
                is_open = conn.try_send("x").await;
            }
        });
    }
    assert_responsive(address).await;
    tokio::time::timeout(TEST_TIMEOUT, slow_clients.join_all()).await.expect("the server disconnects them");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_connections_do_not_block_other_clients() {
    // Each connection uses two of this process's file descriptors.
    let idle_count = 10_000.min((raise_open_file_limit().saturating_sub(1_000)) / 2);
    if idle_count < 10_000 {
        eprintln!("using only {idle_count} connections because of the open-file limit");
    }
    let (_fixture, server) = start_default_server().await;
    let mut conns = Vec::with_capacity(idle_count);
    for _ in 0..idle_count {
        conns.push(server.connect().await);
    }
    assert_responsive(server.address).await;
    let mut last = conns.pop().expect("at least one connection");
    assert_eq!(last.request(&raw_reservation_request("b-1")).await, 201, "idle connections remain usable");
    drop(conns);
    server.stop().await;
}

#[tokio::test]
async fn connections_per_ip_are_limited() {
    let limiter_config = LimiterConfig { connections_per_ip: 2, ..LimiterConfig::default() };
    let fixture = GatewayFixture::new(Config { limiter_config, ..test_config(BuyerAuth::Open) });
    let server = TestServer::start(&fixture).await;
    let mut first = server.connect().await;
    let mut second = server.connect().await;
    for conn in [&mut first, &mut second] {
        assert_eq!(conn.request(HEALTHZ_REQUEST).await, 200);
    }
    let mut third = server.connect().await;
    let (status, body) = third.expect_response().await;
    assert!(status == 429 && body.contains(r#""policy":"connections""#), "{status} {body}");
    assert!(third.is_closed().await);
    drop(first);
    assert_eq!(server.first_status_other_than(429).await, 200);
    server.stop().await;
}

#[tokio::test]
async fn unparsable_connections_are_rate_limited() {
    let limiter_config = LimiterConfig { per_ip: "5/h".parse().ok(), ..LimiterConfig::default() };
    let fixture = GatewayFixture::new(Config { limiter_config, ..test_config(BuyerAuth::Open) });
    let server = TestServer::start(&fixture).await;
    let mut rejected_as_invalid = 0;
    loop {
        let mut conn = server.connect().await;
        conn.try_send("what?\r\n\r\n").await;
        match conn.expect_response().await {
            (400, _) => rejected_as_invalid += 1,
            (429, body) if body.contains("sent no request") => break,
            other => panic!("after {rejected_as_invalid}: {other:?}"),
        }
        assert!(rejected_as_invalid < 100, "the rate limit never applied");
    }
    assert!(rejected_as_invalid > 5, "{rejected_as_invalid}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn header_flood_is_rejected() {
    let (_fixture, server) = start_default_server().await;
    let address = server.address;
    let flood = tokio::spawn(async move {
        for _ in 0..200 {
            for headers in ["X: y\r\n".repeat(2_000), format!("X: {}\r\n", "y".repeat(64 * 1024))] {
                let mut conn = RawConnection::connect(address).await;
                conn.try_send(format!("GET /healthz HTTP/1.1\r\nHost: shop\r\n{headers}\r\n")).await;
                assert_eq!(conn.expect_response().await.0, 431);
            }
        }
    });
    assert_responsive(address).await;
    flood.await.expect("every request is refused");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_json_flood_is_rejected() {
    let (fixture, server) = start_default_server().await;
    let address = server.address;
    let flood = tokio::spawn(async move {
        let nested = format!("{{\"quantity\":{}", "[".repeat(16_000));
        let wide = format!("{{\"quantity\":[{}1]}}", "1,".repeat(8_000));
        let huge_number = format!("{{\"quantity\":{}}}", "9".repeat(16_000));
        let mut conn = RawConnection::connect(address).await;
        for body in [&nested, &wide, &huge_number].into_iter().cycle().take(600) {
            let request =
                format!("{}Content-Length: {}\r\n\r\n{body}", raw_reservation_head("b-1"), body.len());
            assert_eq!(conn.request(&request).await, 400);
        }
    });
    assert_responsive(address).await;
    flood.await.expect("every request is refused");
    assert_eq!(fixture.stock_counts("phone").await, [10, 10, 0, 0]);
    server.stop().await;
}

/// Builds a reservation request followed by a second one, which is executed only if the server misjudges
/// where the first one ends.
fn request_with_smuggled_reservation(headers: &str, body: &str) -> String {
    format!("{}{headers}\r\n{body}{}", raw_reservation_head("b-1"), raw_reservation_request("smuggled"))
}

#[tokio::test]
async fn request_smuggling_is_prevented() {
    let (fixture, server) = start_default_server().await;
    let chunked = "e\r\n{\"quantity\":1}\r\n0\r\n\r\n";
    for (name, request, status) in [
        (
            "Content-Length, then chunked",
            request_with_smuggled_reservation("Content-Length: 4\r\nTransfer-Encoding: chunked\r\n", chunked),
            201,
        ),
        (
            "chunked, then Content-Length",
            request_with_smuggled_reservation("Transfer-Encoding: chunked\r\nContent-Length: 4\r\n", chunked),
            201,
        ),
        (
            "two Content-Length headers",
            request_with_smuggled_reservation(
                "Content-Length: 14\r\nContent-Length: 0\r\n",
                "{\"quantity\":1}",
            ),
            400,
        ),
        (
            "two values in Content-Length",
            request_with_smuggled_reservation("Content-Length: 14, 0\r\n", "{\"quantity\":1}"),
            400,
        ),
        (
            "signed Content-Length",
            request_with_smuggled_reservation("Content-Length: +14\r\n", "{\"quantity\":1}"),
            400,
        ),
        (
            "chunked is not the last coding",
            request_with_smuggled_reservation("Transfer-Encoding: chunked, identity\r\n", chunked),
            400,
        ),
        (
            "an unknown coding",
            request_with_smuggled_reservation("Transfer-Encoding: xchunked\r\n", chunked),
            400,
        ),
        (
            "a space before the colon",
            request_with_smuggled_reservation("Transfer-Encoding : chunked\r\n", chunked),
            400,
        ),
        (
            "a folded line",
            request_with_smuggled_reservation("X: y\r\n Transfer-Encoding: chunked\r\n", chunked),
            400,
        ),
        (
            "a bare CR",
            request_with_smuggled_reservation("X: y\rTransfer-Encoding: chunked\r\n", chunked),
            400,
        ),
        ("a NUL", request_with_smuggled_reservation("X: y\0\r\n", chunked), 400),
        (
            "invalid chunk size",
            request_with_smuggled_reservation("Transfer-Encoding: chunked\r\n", "0x0\r\n\r\n"),
            400,
        ),
    ] {
        let mut conn = server.connect().await;
        conn.try_send(&request).await;
        assert_eq!(conn.expect_response().await.0, status, "{name}");
        assert!(conn.is_closed().await, "{name}: the connection must close before the smuggled request");
        if status == 201 {
            let id = newest_reservation_id(&fixture, "b-1").await;
            fixture.delete(&format!("/v1/reservations/{id}")).buyer("b-1").await.assert_status(200);
        }
        assert_eq!(fixture.stock_counts("phone").await, [10, 10, 0, 0], "{name}");
    }
    server.stop().await;
}

#[tokio::test]
async fn host_and_transfer_encoding_are_validated() {
    let (_fixture, server) = start_default_server().await;
    for (head, status) in [
        ("GET /healthz HTTP/1.1\r\n", 400),
        ("GET /healthz HTTP/1.1\r\nHost: shop\r\nHost: other\r\n", 400),
        ("GET /healthz HTTP/1.1\r\nHost: shop\r\nTransfer-Encoding: gzip, chunked\r\n", 501),
        (
            "GET /healthz HTTP/1.1\r\nHost: shop\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n",
            501,
        ),
        ("GET /healthz HTTP/1.0\r\n", 200),
    ] {
        let mut conn = server.connect().await;
        let body = if status == 501 { "0\r\n\r\n" } else { "" };
        conn.send(&format!("{head}\r\n{body}")).await;
        let (actual, text) = conn.expect_response().await;
        assert_eq!(actual, status, "{head}: {text}");
        assert!(conn.is_closed().await, "{head}");
    }
    server.stop().await;
}

/// Returns the id of a buyer's newest reservation.
async fn newest_reservation_id(fixture: &GatewayFixture, buyer: &str) -> String {
    let list = fixture.get("/v1/reservations?limit=1").buyer(buyer).await.assert_status(200);
    list["data"][0]["id"].as_str().expect("valid id").to_owned()
}

#[tokio::test]
async fn path_traversal_and_odd_targets_reach_no_other_route() {
    let (_fixture, server) = start_default_server().await;
    for (target, status) in [
        ("/healthz/../metrics", 404),
        ("/v1/webhooks/../products", 404),
        ("/v1//products", 404),
        ("//v1/products", 404),
        ("/v1/products/..%2f..%2fmetrics", 400),
        ("/v1/products/%00", 400),
        ("/v1/products/phone%0d%0aX:%20y", 400),
        ("/V1/PRODUCTS", 404),
        ("/v1/products;a=b", 404),
        ("/v1\\products", 404),
        ("/v1/products#part", 200),
        ("http://elsewhere/healthz", 200),
        ("*", 404),
        ("v1/products", 400),
        ("/v1/ products", 400),
    ] {
        let mut conn = server.connect().await;
        conn.try_send(format!("GET {target} HTTP/1.1\r\nHost: shop\r\n\r\n")).await;
        assert_eq!(conn.expect_response().await.0, status, "{target}");
    }
    let mut conn = server.connect().await;
    conn.try_send(format!("GET /{} HTTP/1.1\r\nHost: shop\r\n\r\n", "a".repeat(70_000))).await;
    assert!([414, 431].contains(&conn.expect_response().await.0));
    server.stop().await;
}

#[tokio::test]
async fn duplicate_or_non_ascii_headers_are_rejected() {
    let (fixture, server) = start_default_server().await;
    let body = "Content-Length: 14\r\n\r\n{\"quantity\":1}";
    for header in [
        "Buyer-Id: b-2",
        "Idempotency-Key: k-2",
        "Content-Type: text/plain",
        "Authorization: Bearer a\r\nAuthorization: Bearer b",
    ] {
        let mut conn = server.connect().await;
        conn.send(&format!("{}{header}\r\n{body}", raw_reservation_head("b-1"))).await;
        let (status, problem) = conn.expect_response().await;
        assert!(
            matches!(status, 400 | 415) && problem.contains("invalid_request"),
            "{header}: {status} {problem}"
        );
    }
    for header in [&b"Buyer-Id: \xff\xfe"[..], b"Idempotency-Key: \xc3\x28"] {
        let mut conn = server.connect().await;
        let head = b"POST /v1/products/phone/reservations HTTP/1.1\r\nHost: shop\r\nContent-Type: application/json\r\n";
        conn.try_send([head, header, b"\r\n", body.as_bytes()].concat()).await;
        assert_eq!(conn.expect_response().await.0, 400);
    }
    assert_eq!(fixture.stock_counts("phone").await, [10, 10, 0, 0]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_that_never_reads_is_disconnected() {
    let timeout = Duration::from_millis(500);
    let (_fixture, server) =
        start_server(ConnectionConfig { stalled_response_timeout: timeout, ..ConnectionConfig::default() })
            .await;
    let address = server.address;
    let mut conn = RawConnection::connect(address).await;
    let burst = "GET /problems HTTP/1.1\r\nHost: shop\r\n\r\n".repeat(1_000);
    let writer = tokio::spawn(async move {
        // Once all buffers are full, writes block until the server times out and closes the connection.
        while conn.try_send(&burst).await {}
    });
    assert_responsive(address).await;
    let disconnected = tokio::time::timeout(TEST_TIMEOUT, writer).await.expect("the server disconnects it");
    disconnected.expect("task does not panic");
    assert_eq!(server.stop().await.aborted_connections, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partial_requests_have_no_effect() {
    let (fixture, server) = start_default_server().await;
    let address = server.address;
    let clients = tokio::spawn(async move {
        for len in 1..raw_reservation_request("b").len() {
            let mut conn = RawConnection::connect(address).await;
            conn.send(&raw_reservation_request("b")[..len]).await;
            if len % 2 == 0 {
                // A truncated request gets an error response or none.
                conn.shutdown_write().await;
                assert!(conn.is_closed().await || conn.is_closed().await);
            }
        }
    });
    assert_responsive(address).await;
    clients.await.expect("task does not panic");
    assert_eq!(fixture.stock_counts("phone").await, [10, 10, 0, 0]);
    assert_eq!(server.stop().await.aborted_connections, 0);
}
