//! Abusive clients on real connections are refused or disconnected without slowing other clients.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use gateway::{Buyers, Config, Limits, Serving};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::json;
use tokio::task::JoinSet;

use crate::fixture::{Fixture, config};
use crate::socket::{Server, Wire, attempt, attempt_head};

/// Maximum p99 latency that an abusive client may add for other clients.
const OTHERS_WAIT_MAX: Duration = Duration::from_millis(50);

async fn serving(serving: Serving) -> (Fixture, Server) {
    let shop = Fixture::with(Config { serving, ..config(Buyers::Open) });
    shop.put_product("phone", json!({ "stock": 1_000 })).await.done(201);
    let server = Server::start(shop.app.clone()).await;
    (shop, server)
}

async fn usual() -> (Fixture, Server) {
    serving(Serving::default()).await
}

/// Asserts that a normal client gets timely responses from `address`. The machine may be busy, so the
/// baseline is measured at the same time on a separate thread, against an undisturbed server.
async fn others_are_served(address: SocketAddr) {
    let over = Arc::new(AtomicBool::new(false));
    let elsewhere = std::thread::spawn({
        let over = Arc::clone(&over);
        move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.expect("runtime builds").block_on(async {
                let (_shop, server) = usual().await;
                let waited = wait(server.address, || !over.load(Relaxed)).await;
                server.stop().finished().await;
                waited
            })
        }
    });
    let mut left = 500;
    let here = wait(address, || {
        left -= 1;
        left > 0
    });
    let here = here.await;
    over.store(true, Relaxed);
    let elsewhere = elsewhere.join().expect("task does not panic");
    assert!(here < OTHERS_WAIT_MAX + elsewhere, "p99 {here:?}, baseline {elsewhere:?}");
}

/// Sends sequential requests while `should_continue` returns true, and returns the p99 latency.
async fn wait(address: SocketAddr, mut goes_on: impl FnMut() -> bool) -> Duration {
    let (mut wire, mut took) = (Wire::open(address).await, Vec::new());
    while goes_on() {
        let asked = Instant::now();
        wire.say("GET /v1/products/phone/stock HTTP/1.1\r\nHost: shop\r\n\r\n").await;
        assert_eq!(wire.answer().await.0, 200);
        took.push(asked.elapsed());
    }
    took.sort_unstable();
    took.get(took.len() * 99 / 100).copied().unwrap_or_default()
}

/// Raises the open-file limit to the hard limit and returns it.
fn open_files_max() -> usize {
    let most = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: most, maximum: most })
        .expect("the soft limit can be raised to the hard limit");
    most.map_or(usize::MAX, |most| usize::try_from(most).unwrap_or(usize::MAX))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn headers_that_come_a_letter_at_a_time() {
    let patience = Duration::from_secs(1);
    let (_shop, server) = serving(Serving { header_read_timeout: patience, ..Serving::default() }).await;
    let address = server.address;
    let mut slow = JoinSet::new();
    for _ in 0..300 {
        slow.spawn(async move {
            let (began, mut wire) = (Instant::now(), Wire::open(address).await);
            let mut talks = wire.try_say("GET /healthz HTTP/1.1\r\nX: ").await;
            while talks {
                tokio::time::sleep(Duration::from_millis(20)).await;
                talks = wire.try_say("x").await;
            }
            began.elapsed()
        });
    }
    others_are_served(address).await;
    for held_on in slow.join_all().await {
        assert!(held_on < patience * 5, "a slow client stayed connected for {held_on:?}");
    }
    server.stop().finished().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_thousand_connections_on_which_nothing_comes() {
    // Each connection uses two of this process's file descriptors.
    let idle = 10_000.min((open_files_max().saturating_sub(1_000)) / 2);
    if idle < 10_000 {
        eprintln!("using only {idle} connections because of the open-file limit");
    }
    let (_shop, server) = usual().await;
    let mut wires = Vec::with_capacity(idle);
    for _ in 0..idle {
        wires.push(Wire::open(server.address).await);
    }
    others_are_served(server.address).await;
    let mut last = wires.pop().expect("at least one connection");
    last.say(&attempt("b-1")).await;
    assert_eq!(last.answer().await.0, 201, "idle connections remain usable");
    drop(wires);
    server.stop().finished().await;
}

#[tokio::test]
async fn more_connections_than_one_client_may_have() {
    let limits = Limits { connections_per_ip: 2, ..Limits::default() };
    let shop = Fixture::with(Config { limits, ..config(Buyers::Open) });
    let server = Server::start(shop.app.clone()).await;
    let ask = "GET /healthz HTTP/1.1\r\nHost: shop\r\n\r\n";
    let mut first = Wire::open(server.address).await;
    let mut second = Wire::open(server.address).await;
    for wire in [&mut first, &mut second] {
        wire.say(ask).await;
        assert_eq!(wire.answer().await.0, 200);
    }
    let mut third = Wire::open(server.address).await;
    let (status, body) = third.answer().await;
    assert!(status == 429 && body.contains(r#""policy":"connections""#), "{status} {body}");
    assert!(third.is_closed().await);
    drop(first);
    // The server notices the closed connection after a short delay.
    let mut status = 429;
    while status == 429 {
        let mut next = Wire::open(server.address).await;
        next.try_say(ask).await;
        status = next.answer().await.0;
    }
    assert_eq!(status, 200);
    server.stop().finished().await;
}

#[tokio::test]
async fn connections_on_which_nothing_is_asked_that_can_be_read() {
    let limits = Limits { per_ip: "5/h".parse().ok(), ..Limits::default() };
    let shop = Fixture::with(Config { limits, ..config(Buyers::Open) });
    let server = Server::start(shop.app.clone()).await;
    let mut served = 0;
    loop {
        let mut wire = Wire::open(server.address).await;
        wire.try_say("what?\r\n\r\n").await;
        match wire.answer().await {
            (400, _) => served += 1,
            (429, body) if body.contains("sent no request") => break,
            other => panic!("after {served}: {other:?}"),
        }
        assert!(served < 100, "the rate limit never applied");
    }
    assert!(served > 5, "{served}");
    server.stop().finished().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flood_of_headers() {
    let (_shop, server) = usual().await;
    let address = server.address;
    let flood = tokio::spawn(async move {
        for _ in 0..200 {
            for headers in ["X: y\r\n".repeat(2_000), format!("X: {}\r\n", "y".repeat(64 * 1024))] {
                let mut wire = Wire::open(address).await;
                wire.try_say(format!("GET /healthz HTTP/1.1\r\nHost: shop\r\n{headers}\r\n")).await;
                assert_eq!(wire.answer().await.0, 431);
            }
        }
    });
    others_are_served(address).await;
    flood.await.expect("every request is refused");
    server.stop().finished().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flood_of_bodies_that_are_no_json_or_too_much_of_it() {
    let (shop, server) = usual().await;
    let address = server.address;
    let flood = tokio::spawn(async move {
        let nested = format!("{{\"quantity\":{}", "[".repeat(16_000));
        let wide = format!("{{\"quantity\":[{}1]}}", "1,".repeat(8_000));
        let numbers = format!("{{\"quantity\":{}}}", "9".repeat(16_000));
        let mut wire = Wire::open(address).await;
        for body in [&nested, &wide, &numbers].into_iter().cycle().take(600) {
            wire.say(&format!("{}Content-Length: {}\r\n\r\n{body}", attempt_head("b-1"), body.len())).await;
            assert_eq!(wire.answer().await.0, 400);
        }
    });
    others_are_served(address).await;
    flood.await.expect("every request is refused");
    assert_eq!(shop.stock("phone").await, [1_000, 1_000, 0, 0]);
    server.stop().finished().await;
}

/// Builds an attempt followed by a second one, which is executed only if the server misjudges the framing.
fn smuggled(headers: &str, body: &str) -> String {
    format!("{}{headers}\r\n{body}{}", attempt_head("b-1"), attempt("smuggled"))
}

#[tokio::test]
async fn requests_that_two_servers_could_read_differently() {
    let (shop, server) = usual().await;
    let chunked = "e\r\n{\"quantity\":1}\r\n0\r\n\r\n";
    for (name, request, status) in [
        (
            "Content-Length, then chunked",
            smuggled("Content-Length: 4\r\nTransfer-Encoding: chunked\r\n", chunked),
            201,
        ),
        (
            "chunked, then Content-Length",
            smuggled("Transfer-Encoding: chunked\r\nContent-Length: 4\r\n", chunked),
            201,
        ),
        (
            "two Content-Length headers",
            smuggled("Content-Length: 14\r\nContent-Length: 0\r\n", "{\"quantity\":1}"),
            400,
        ),
        ("two values in Content-Length", smuggled("Content-Length: 14, 0\r\n", "{\"quantity\":1}"), 400),
        ("signed Content-Length", smuggled("Content-Length: +14\r\n", "{\"quantity\":1}"), 400),
        (
            "chunked is not the last coding",
            smuggled("Transfer-Encoding: chunked, identity\r\n", chunked),
            400,
        ),
        ("an unknown coding", smuggled("Transfer-Encoding: xchunked\r\n", chunked), 400),
        ("a space before the colon", smuggled("Transfer-Encoding : chunked\r\n", chunked), 400),
        ("a folded line", smuggled("X: y\r\n Transfer-Encoding: chunked\r\n", chunked), 400),
        ("a bare CR", smuggled("X: y\rTransfer-Encoding: chunked\r\n", chunked), 400),
        ("a NUL", smuggled("X: y\0\r\n", chunked), 400),
        ("invalid chunk size", smuggled("Transfer-Encoding: chunked\r\n", "0x0\r\n\r\n"), 400),
    ] {
        let mut wire = Wire::open(server.address).await;
        wire.try_say(&request).await;
        assert_eq!(wire.answer().await.0, status, "{name}");
        assert!(wire.is_closed().await, "{name}: the connection must close before the smuggled request");
        if status == 201 {
            shop.delete(&format!("/v1/reservations/{}", last_of(&shop, "b-1").await))
                .buyer("b-1")
                .send()
                .await
                .done(200);
        }
        assert_eq!(shop.stock("phone").await, [1_000, 1_000, 0, 0], "{name}");
    }
    server.stop().finished().await;
}

#[tokio::test]
async fn a_host_is_named_once_and_a_body_is_in_no_other_coding() {
    let (_shop, server) = usual().await;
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
        let mut wire = Wire::open(server.address).await;
        let body = if status == 501 { "0\r\n\r\n" } else { "" };
        wire.say(&format!("{head}\r\n{body}")).await;
        let (answered, text) = wire.answer().await;
        assert_eq!(answered, status, "{head}: {text}");
        assert!(wire.is_closed().await, "{head}");
    }
    server.stop().finished().await;
}

/// Returns the id of a buyer's newest reservation.
async fn last_of(shop: &Fixture, buyer: &str) -> String {
    let list = shop.get("/v1/reservations?limit=1").buyer(buyer).send().await.done(200);
    list["data"][0]["id"].as_str().expect("valid id").to_owned()
}

#[tokio::test]
async fn paths_that_try_to_be_others() {
    let (_shop, server) = usual().await;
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
        let mut wire = Wire::open(server.address).await;
        wire.try_say(format!("GET {target} HTTP/1.1\r\nHost: shop\r\n\r\n")).await;
        assert_eq!(wire.answer().await.0, status, "{target}");
    }
    let mut wire = Wire::open(server.address).await;
    wire.try_say(format!("GET /{} HTTP/1.1\r\nHost: shop\r\n\r\n", "a".repeat(70_000))).await;
    assert!([414, 431].contains(&wire.answer().await.0));
    server.stop().finished().await;
}

#[tokio::test]
async fn headers_that_come_twice_or_are_no_text() {
    let (shop, server) = usual().await;
    let body = "Content-Length: 14\r\n\r\n{\"quantity\":1}";
    for header in [
        "Buyer-Id: b-2",
        "Idempotency-Key: k-2",
        "Content-Type: text/plain",
        "Authorization: Bearer a\r\nAuthorization: Bearer b",
    ] {
        let mut wire = Wire::open(server.address).await;
        wire.say(&format!("{}{header}\r\n{body}", attempt_head("b-1"))).await;
        let (status, problem) = wire.answer().await;
        assert!(
            matches!(status, 400 | 415) && problem.contains("invalid_request"),
            "{header}: {status} {problem}"
        );
    }
    for header in [&b"Buyer-Id: \xff\xfe"[..], b"Idempotency-Key: \xc3\x28"] {
        let mut wire = Wire::open(server.address).await;
        let head = b"POST /v1/products/phone/reservations HTTP/1.1\r\nHost: shop\r\nContent-Type: application/json\r\n";
        wire.try_say([head, header, b"\r\n", body.as_bytes()].concat()).await;
        assert_eq!(wire.answer().await.0, 400);
    }
    assert_eq!(shop.stock("phone").await, [1_000, 1_000, 0, 0]);
    server.stop().finished().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_asks_a_thousand_times_and_never_listens() {
    let patience = Duration::from_millis(500);
    let (_shop, server) = serving(Serving { answer_read_timeout: patience, ..Serving::default() }).await;
    let address = server.address;
    let (began, mut wire) = (Instant::now(), Wire::open(address).await);
    let burst = "GET /problems HTTP/1.1\r\nHost: shop\r\n\r\n".repeat(1_000);
    let deaf = tokio::spawn(async move {
        // Once all buffers are full, writes block until the server times out and closes the connection.
        while wire.try_say(&burst).await {}
        began.elapsed()
    });
    others_are_served(address).await;
    let held_on = deaf.await.expect("task does not panic");
    assert!(held_on < Duration::from_secs(15), "{held_on:?}");
    assert_eq!(server.stop().finished().await.cut, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_that_leave_in_the_middle() {
    let (shop, server) = usual().await;
    let address = server.address;
    let leaving = tokio::spawn(async move {
        for part in 1..attempt("b").len() {
            let mut wire = Wire::open(address).await;
            wire.say(&attempt("b")[..part]).await;
            if part % 2 == 0 {
                // A truncated request gets an error response or none.
                wire.finish().await;
                assert!(wire.is_closed().await || wire.is_closed().await);
            }
        }
    });
    others_are_served(address).await;
    leaving.await.expect("task does not panic");
    assert_eq!(shop.stock("phone").await, [1_000, 1_000, 0, 0]);
    assert_eq!(server.stop().finished().await.cut, 0);
}
