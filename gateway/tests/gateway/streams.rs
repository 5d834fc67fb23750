//! Server-sent event streams for stock and reservations.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use axum::extract::ConnectInfo;
use axum::http::{Method, Request};
use engine::saga::Finding;
use gateway::{Buyers, Config, Limits};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use tower::ServiceExt;

use crate::fixture::{ADMIN, Fixture, SERVICE, VIEWER, config};
use crate::socket::Server;
use crate::tap::Tap;

const STOCK: &str = "/v1/products/phone/stock/stream";

async fn serving(config: Config) -> (Fixture, Server) {
    let shop = Fixture::with(config);
    shop.put_product("phone", json!({ "stock": 1_000 })).await.done(201);
    let server = Server::start(shop.app.clone()).await;
    (shop, server)
}

fn held(units: u64) -> impl Fn(&Value) -> bool {
    move |stock| stock["held"] == units
}

fn in_state(status: &'static str) -> impl Fn(&Value) -> bool {
    move |reservation| reservation["status"] == status
}

async fn metric(shop: &Fixture, line: &str) -> bool {
    shop.get("/metrics").token(VIEWER).send().await.text().lines().any(|other| other == line)
}

/// Waits until `/metrics` contains `line`.
async fn until_metric(shop: &Fixture, line: &str) {
    let found = async {
        while !metric(shop, line).await {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), found)
        .await
        .unwrap_or_else(|_| panic!("missing metric: {line}"));
}

#[tokio::test]
async fn the_stock_is_shown_as_it_changes_and_not_more_often_than_can_be_read() {
    let (shop, server) = serving(config(Buyers::Open)).await;
    let mut taps = [
        Tap::open(server.address, STOCK, "").await,
        Tap::open(server.address, STOCK, "Authorization: Bearer viewer-token\r\n").await,
    ];
    for tap in &mut taps {
        assert_eq!(tap.status, 200, "{}", tap.head);
        assert!(tap.head.contains("content-type: text/event-stream"), "{}", tap.head);
        let first = tap.next().await.expect("at least one event");
        assert_eq!((first.name.as_str(), first.id), ("stock", None));
        assert_eq!(first.data, shop.get("/v1/products/phone/stock").send().await.done(200));
    }
    let began = Instant::now();
    for buyer in 1..=300 {
        shop.reserve("phone", &format!("b-{buyer}")).await;
    }
    for tap in &mut taps {
        let events = tap.until(held(300)).await;
        let rounds = began.elapsed().as_millis() / 100 + 1;
        assert!(events.len() as u128 <= rounds, "{} events in {rounds} intervals", events.len());
        let versions: Vec<u64> = events.iter().filter_map(|event| event.data["version"].as_u64()).collect();
        assert!(versions.is_sorted_by(|before, after| before < after), "{versions:?}");
    }
    assert_eq!(server.stop().finished().await.cut, 0);
}

#[tokio::test]
async fn a_reservation_is_shown_until_it_is_over() {
    let (shop, server) = serving(config(Buyers::Open)).await;
    let id = shop.reserve("phone", "b-1").await;
    let path = format!("/v1/reservations/{id}/stream");
    let mut tap = Tap::open(server.address, &path, "Buyer-Id: b-1\r\n").await;
    let first = tap.next().await.expect("at least one event");
    assert_eq!((first.name.as_str(), &first.data["status"]), ("reservation", &json!("held")));
    shop.post(&format!("/v1/reservations/{id}/checkout")).token(SERVICE).send().await.done(200);
    tap.until(in_state("paying")).await;
    shop.confirm(&id, 99_900, "usd").send().await.done(200);
    let last = tap.until(in_state("paid")).await.pop().expect("at least one event");
    assert_eq!(last.id.as_deref(), Some("end"));
    assert!(last.data["order_id"].is_string(), "{}", last.data);
    assert_eq!(tap.next().await, None);

    // A finished reservation yields one event. A reconnect then gets 204, which stops a browser from
    // retrying.
    let mut tap = Tap::open(server.address, &path, "Buyer-Id: b-1\r\n").await;
    assert_eq!(tap.next().await.map(|event| event.data["status"].clone()), Some(json!("paid")));
    assert_eq!(tap.next().await, None);
    let again = Tap::open(server.address, &path, "Buyer-Id: b-1\r\nLast-Event-ID: end\r\n").await;
    assert_eq!(again.status, 204);
    assert_eq!(server.stop().finished().await.cut, 0);
}

#[tokio::test]
async fn whoever_may_not_read_it_may_not_watch_it() {
    let (shop, server) = serving(config(Buyers::Service)).await;
    let reply = shop.attempt("phone", "b-1", "k", 1).token(SERVICE).send().await;
    let path = format!("/v1/reservations/{}/stream", reply.member("id"));
    let nothing = "/v1/reservations/0193a0c0-7001-7a3b-8000-3f0c5a1d2e4f/stream";
    for (path, headers, status) in [
        (&*path, "", 401),
        (&path, "Buyer-Id: b-1\r\n", 401),
        (&path, "Authorization: Bearer service-token\r\nBuyer-Id: b-2\r\n", 404),
        (&path, "Authorization: Bearer service-token\r\nBuyer-Id: b-1\r\n", 200),
        (&path, "Authorization: Bearer viewer-token\r\n", 200),
        (nothing, "Authorization: Bearer viewer-token\r\n", 404),
        (STOCK, "", 401),
        (STOCK, "Authorization: Bearer viewer-token\r\n", 200),
        ("/v1/products/nothing/stock/stream", "Authorization: Bearer viewer-token\r\n", 404),
        ("/v1/products/phone/stock/stream?tciket=1", "Authorization: Bearer viewer-token\r\n", 400),
    ] {
        assert_eq!(Tap::open(server.address, path, headers).await.status, status, "{path} {headers}");
    }
    server.stop().finished().await;
}

#[tokio::test]
async fn a_browser_watches_by_the_url_that_stands_in_the_thing() {
    let (shop, server) = serving(config(Buyers::Service)).await;
    let reply = shop.attempt("phone", "b-1", "k", 1).token(SERVICE).send().await;
    let url = reply.member("stream_url");
    let again = shop.attempt("phone", "b-1", "k", 1).token(SERVICE).send().await;
    assert_eq!(again.json(), reply.json(), "a replayed response is identical");
    let mut tap = Tap::open(server.address, &url, "").await;
    let first = tap.next().await.expect("at least one event");
    assert_eq!((tap.status, &first.data["id"]), (200, &reply.json()["id"]));

    // The URL's ticket may have expired by the time a browser reconnects, so the ticket sent as the first
    // event's id is accepted too.
    let newer = format!("Last-Event-ID: {}\r\n", first.id.expect("ticket is present"));
    let (path, ticket) = url.split_once('=').expect("ticket is present");
    let old = format!("{path}=x{ticket}");
    assert_eq!(Tap::open(server.address, &old, "").await.status, 401);
    assert_eq!(Tap::open(server.address, &old, &newer).await.status, 200);

    let product = shop.get("/v1/products/phone").token(VIEWER).send().await;
    let stock = product.member("stream_url");
    let (_, of_stock) = stock.split_once('=').expect("ticket is present");
    assert_eq!(Tap::open(server.address, &stock, "").await.status, 200);
    assert_eq!(Tap::open(server.address, &format!("{path}={of_stock}"), "").await.status, 401);
    let listed = shop.get("/v1/products").token(VIEWER).send().await.json();
    assert_eq!(listed["data"][0]["stream_url"], stock);
    server.stop().finished().await;
}

#[tokio::test]
async fn what_a_buyer_has_to_do_is_shown_to_the_buyer_alone() {
    let (shop, server) = serving(config(Buyers::Open)).await;
    shop.put_product("seat", json!({ "payment": "provider" })).await.done(201);
    let id = shop.reserve("seat", "b-1").await;
    let path = format!("/v1/reservations/{id}");
    let url = |reply: crate::client::Reply| reply.member("stream_url");
    let buyers = url(shop.get(&path).buyer("b-1").send().await);
    let others = url(shop.get(&path).token(VIEWER).send().await);
    let mut taps =
        [Tap::open(server.address, &buyers, "").await, Tap::open(server.address, &others, "").await];
    let body = json!({ "payment_method": "pm_card_visa" });
    shop.post(&format!("{path}/payment")).buyer("b-1").key("k").json(&body).send().await.done(202);
    let action = r#"{"type":"use_stripe_sdk","client_secret":"pi_1_secret_2"}"#;
    shop.house.finds(&id, Finding::Begun);
    shop.house.finds(&id, Finding::Created("pi_1".parse().expect("valid id")));
    shop.house.finds(&id, Finding::ActionRequired(action.parse().expect("valid action")));
    let mut actions = Vec::new();
    for tap in &mut taps {
        let events = tap.until(|json| json["payment"]["status"] == "requires_action").await;
        actions.extend(events.last().map(|event| event.data["payment"]["next_action"].clone()));
    }
    assert_eq!(
        actions,
        [serde_json::from_str(action).expect("valid JSON"), json!({ "type": "use_stripe_sdk" })]
    );
    server.stop().finished().await;
}

#[tokio::test]
async fn one_stream_more_than_may_be_open_is_refused_until_a_viewer_leaves() {
    let (shop, server) = serving(Config { streams_max: 1, in_flight_max: 1, ..config(Buyers::Open) }).await;
    let tap = Tap::open(server.address, STOCK, "").await;
    assert_eq!(tap.status, 200);
    let refused = Tap::open(server.address, STOCK, "").await;
    assert_eq!(refused.status, 503);
    assert!(refused.head.contains("retry-after: 1"), "{}", refused.head);
    assert!(metric(&shop, "flashsale_streams_refused_total{stream=\"stock\"} 1").await);
    assert!(metric(&shop, "flashsale_streams_open{stream=\"stock\"} 1").await);
    // An open stream does not count toward the in-flight limit of one request.
    shop.reserve("phone", "b-1").await;
    // The disconnect is detected immediately, without waiting for the next event or heartbeat.
    drop(tap);
    until_metric(&shop, "flashsale_streams_open{stream=\"stock\"} 0").await;
    assert_eq!(Tap::open(server.address, STOCK, "").await.status, 200);
    server.stop().finished().await;
}

#[tokio::test]
async fn a_client_has_no_more_streams_than_it_may_have_connections() {
    let limits = Limits { connections_per_ip: 1, ..Limits::default() };
    let shop = Fixture::with(Config { limits, ..config(Buyers::Open) });
    shop.put_product("phone", json!({})).await.done(201);
    let open = |client: &str| {
        let from = ConnectInfo(SocketAddr::new(client.parse().expect("valid address"), 50_000));
        let request = Request::get(STOCK).extension(from).body(axum::body::Body::empty());
        shop.app.clone().oneshot(request.expect("valid request"))
    };
    let first = open("203.0.113.7").await.expect("the server responds");
    let statuses = [
        first.status(),
        open("203.0.113.7").await.expect("the server responds").status(),
        open("203.0.113.8").await.expect("the server responds").status(),
    ];
    assert_eq!(statuses.map(|status| status.as_u16()), [200, 429, 200]);
    drop(first);
    assert_eq!(open("203.0.113.7").await.expect("the server responds").status(), 200);
}

#[tokio::test]
async fn streams_end_in_order_when_the_node_does() {
    let (shop, server) = serving(config(Buyers::Open)).await;
    let id = shop.reserve("phone", "b-1").await;
    let mut taps = [
        Tap::open(server.address, STOCK, "").await,
        Tap::open(server.address, &format!("/v1/reservations/{id}/stream"), "Buyer-Id: b-1\r\n").await,
    ];
    for tap in &mut taps {
        assert!(tap.next().await.is_some());
    }
    let stopping = server.stop();
    for tap in &mut taps {
        assert_eq!(tap.next().await, None);
    }
    assert_eq!(stopping.finished().await.cut, 0);
    shop.get(STOCK).send().await.problem(503, "unavailable");
}

#[tokio::test(start_paused = true)]
async fn a_quiet_stream_says_every_fifteen_seconds_that_it_lives() {
    let shop = Fixture::with(config(Buyers::Open));
    shop.put_product("phone", json!({})).await.done(201);
    let request = Request::builder().method(Method::GET).uri(STOCK).body(axum::body::Body::empty());
    let response =
        shop.app.clone().oneshot(request.expect("valid request")).await.expect("the server responds");
    let mut body = response.into_body();
    let began = tokio::time::Instant::now();
    let mut seen = Vec::new();
    for _ in 0..3 {
        let frame = body.frame().await.expect("body has another frame").expect("body is readable");
        seen.push((began.elapsed().as_secs(), frame.into_data().expect("data frame")));
    }
    assert!(seen[0].1.starts_with(b"retry: "), "{seen:?}");
    assert_eq!(seen[1..], [(15, ":\n\n".into()), (30, ":\n\n".into())]);
}

#[tokio::test]
async fn an_archived_product_is_shown_still() {
    let (shop, server) = serving(config(Buyers::Open)).await;
    let mut tap = Tap::open(server.address, STOCK, "").await;
    let first = tap.next().await.expect("at least one event").data["version"].as_u64();
    shop.post("/v1/products/phone/archive").token(ADMIN).key("k").send().await.done(200);
    let next = tap.next().await.expect("at least one event").data["version"].as_u64();
    assert!(next > first, "{next:?}");
    server.stop().finished().await;
}
