//! Rate limits and load shedding.

use std::time::Duration;

use axum::http::Method;
use gateway::{Buyers, Config, ForwardedBy, Limits, Operators, Proxies};
use serde_json::json;

use crate::client::{Call, Reply};
use crate::fixture::{ADMIN, Fixture, SERVICE, VIEWER, config};
use crate::house::{Fault, Gate};
use crate::slow::Slow;

/// A burst of two requests, then one per hour.
const TWO: &str = "1/h burst 2";

fn limited(buyers: Buyers, limits: Limits) -> Fixture {
    Fixture::with(Config { limits, ..config(buyers) })
}

fn by_ip() -> Limits {
    Limits { per_ip: TWO.parse().ok(), ..Limits::default() }
}

async fn look(shop: &Fixture, from: &str) -> Reply {
    shop.get("/v1/products").from(from).send().await
}

#[tokio::test]
async fn a_client_that_asks_too_often_is_told_until_when() {
    let shop = limited(Buyers::Open, by_ip());
    for left in ["\"ip\";a=1;w=3600", "\"ip\";a=0;w=3600"] {
        let reply = look(&shop, "203.0.113.7").await;
        assert_eq!((reply.status, reply.header("ratelimit")), (200, Some(left)));
        assert_eq!(reply.header("ratelimit-policy"), Some("\"ip\";q=2;w=7200"));
    }
    let refused = look(&shop, "203.0.113.7").await;
    assert_eq!(refused.problem(429, "rate_limited")["policy"], "ip");
    assert_eq!(refused.header("retry-after"), Some("3600"));
    assert_eq!(refused.header("ratelimit"), Some("\"ip\";a=0;w=3600"));
    assert_eq!(refused.header("ratelimit-policy"), Some("\"ip\";q=2;w=7200"));
    assert_eq!(look(&shop, "203.0.113.8").await.status, 200);
    let metrics = shop.get("/metrics").from("203.0.113.7").token(VIEWER).send().await;
    assert!(metrics.text().contains("flashsale_http_limited_total{limit=\"ip\"} 1"), "{}", metrics.text());
}

#[tokio::test]
async fn an_ipv6_network_is_one_client() {
    let shop = limited(Buyers::Open, by_ip());
    assert_eq!(look(&shop, "2001:db8::1").await.status, 200);
    assert_eq!(look(&shop, "2001:db8::2").await.status, 200);
    look(&shop, "2001:db8::3").await.problem(429, "rate_limited");
    assert_eq!(look(&shop, "2001:db8:0:1::1").await.status, 200);
}

#[tokio::test]
async fn a_limit_comes_before_anything_of_the_request_is_looked_at() {
    let shop = limited(Buyers::Service, by_ip());
    for _ in 0..2 {
        look(&shop, "203.0.113.7").await.problem(401, "unauthenticated");
    }
    let attempt = shop.post("/v1/products/phone/reservations").from("203.0.113.7").token("nobody");
    attempt.text("text/plain", "?").send().await.problem(429, "rate_limited");
    shop.get("/nothing").from("203.0.113.7").send().await.problem(429, "rate_limited");
}

#[tokio::test]
async fn shops_probes_and_events_are_not_limited_by_address() {
    let shop = limited(Buyers::Service, by_ip());
    let here = |call: Call| call.from("203.0.113.7").send();
    for _ in 0..5 {
        for token in [SERVICE, ADMIN] {
            let reply = here(shop.get("/v1/products").token(token)).await;
            assert_eq!((reply.status, reply.header("ratelimit")), (200, None));
        }
        assert_eq!(here(shop.get("/healthz")).await.status, 200);
        assert_eq!(here(shop.get("/readyz")).await.status, 200);
        assert_eq!(here(shop.get("/metrics").token(VIEWER)).await.status, 200);
        here(shop.post("/v1/webhooks/stripe")).await.problem(400, "invalid_request");
    }
    for status in [200, 200, 429] {
        assert_eq!(here(shop.get("/v1/products").token(VIEWER)).await.status, status);
    }
}

#[tokio::test]
async fn some_addresses_are_not_limited() {
    let unlimited = vec!["127.0.0.0/8".parse().expect("valid CIDR")];
    let shop = limited(Buyers::Open, Limits { unlimited, ..by_ip() });
    for _ in 0..5 {
        for here in ["127.0.0.1", "::ffff:127.0.0.1"] {
            assert_eq!(look(&shop, here).await.status, 200, "{here}");
        }
    }
}

#[tokio::test]
async fn a_client_behind_a_proxy_is_known_by_what_the_proxy_says() {
    let trusted = vec!["10.0.0.0/8".parse().expect("valid CIDR")];
    for (say, name, mine, another) in [
        (ForwardedBy::XForwardedFor, "X-Forwarded-For", "9.9.9.9, 203.0.113.7", "9.9.9.9, 203.0.113.8"),
        (ForwardedBy::Forwarded, "Forwarded", "for=9.9.9.9, for=203.0.113.7", "for=203.0.113.8"),
    ] {
        let proxies = Proxies { trusted: trusted.clone(), say };
        let shop = limited(Buyers::Open, Limits { proxies, ..by_ip() });
        let through =
            |proxy: &str, client: &str| shop.get("/v1/products").from(proxy).header(name, client).send();
        // The limit follows the client across proxies and ignores forged leading entries.
        assert_eq!(through("10.0.0.1", mine).await.status, 200);
        assert_eq!(through("10.0.0.2", mine).await.status, 200);
        through("10.0.0.3", mine).await.problem(429, "rate_limited");
        assert_eq!(through("10.0.0.1", another).await.status, 200);
        // The header is ignored unless the peer is a trusted proxy.
        for status in [200, 200, 429] {
            assert_eq!(through("8.8.8.8", &status.to_string()).await.status, status);
        }
    }
}

#[tokio::test]
async fn a_buyer_attempts_only_so_often() {
    let shop = limited(Buyers::Service, Limits { per_buyer: TWO.parse().ok(), ..Limits::default() });
    shop.put_product("phone", json!({})).await.done(201);
    // Unauthenticated requests do not consume the buyer's quota.
    for _ in 0..3 {
        shop.attempt("phone", "b-1", "k", 1).send().await.problem(401, "unauthenticated");
    }
    let made = shop.attempt("phone", "b-1", "k", 1).token(SERVICE).send().await;
    made.done(201);
    assert_eq!(made.header("ratelimit"), Some("\"buyer\";a=1;w=3600"));
    let malformed = shop.post("/v1/products/phone/purchases").buyer("b-1").token(SERVICE);
    malformed.text("text/plain", "?").send().await.problem(415, "invalid_request");
    let refused = shop.post("/v1/products/phone/purchases").buyer("b-1").token(SERVICE);
    let refused = refused.text("text/plain", "?").send().await;
    assert_eq!(refused.problem(429, "rate_limited")["policy"], "buyer");
    assert_eq!(refused.header("ratelimit"), Some("\"buyer\";a=0;w=3600"));
    shop.attempt("phone", "b-2", "k", 1).token(SERVICE).send().await.done(201);
    let metrics = shop.get("/metrics").token(VIEWER).send().await;
    for line in [
        "flashsale_http_limited_total{limit=\"buyer\"} 1",
        "flashsale_attempts_total{outcome=\"rate_limited\"} 1",
    ] {
        assert!(metrics.text().contains(line), "{line}: {}", metrics.text());
    }
}

#[tokio::test]
async fn everybody_together_asks_only_so_often() {
    let shop = limited(Buyers::Service, Limits { global: TWO.parse().ok(), ..Limits::default() });
    for client in ["203.0.113.7", "203.0.113.8"] {
        let reply = shop.get("/v1/products").token(SERVICE).from(client).send().await;
        assert_eq!(
            (reply.status, reply.header("ratelimit")),
            (200, None),
            "the global limit is not reported as a client quota"
        );
    }
    let refused = shop.get("/v1/products").token(SERVICE).from("203.0.113.9").send().await;
    assert_eq!(refused.problem(429, "rate_limited")["policy"], "global");
    assert_eq!(refused.header("retry-after"), Some("3600"));
    assert_eq!(shop.get("/v1/products").token(ADMIN).send().await.status, 200, "admin requests are exempt");
}

#[tokio::test]
async fn nobody_is_limited_on_the_admin_listener() {
    let limits = Limits { global: TWO.parse().ok(), ..by_ip() };
    let shop = Fixture::with(Config { limits, operators: Operators::Apart, ..config(Buyers::Open) });
    let admin = shop.gateway.admin_app();
    for _ in 0..5 {
        let reply = Call::new(&admin, Method::GET, "/v1/products").from("203.0.113.7").send().await;
        assert_eq!(reply.status, 200);
    }
}

#[tokio::test]
async fn who_sends_an_attempt_slowly_takes_no_turn_before_it_is_there() {
    let shop = limited(Buyers::Open, Limits { queue_delay: Duration::from_millis(100), ..Limits::default() });
    shop.put_product("phone", json!({ "stock": 100 })).await.done(201);
    shop.house.lets_wait(Duration::from_secs(1));
    let mut slow = Slow::new();
    for buyer in 0..64 {
        slow.send(shop.attempt("phone", &format!("b-{buyer}"), "k", 1)).await;
    }
    shop.attempt("phone", "b-64", "k", 1).send().await.done(201);
}

#[tokio::test]
async fn attempts_are_shed_where_the_queue_is_too_long() {
    let shop = limited(Buyers::Open, Limits { queue_delay: Duration::from_millis(100), ..Limits::default() });
    shop.put_product("phone", json!({ "stock": 100 })).await.done(201);
    shop.house.lets_wait(Duration::from_secs(1));
    let gate = Gate::new();
    let waiting: Vec<_> = (0..64)
        .map(|buyer| {
            shop.house.meets(Fault::Held(gate.clone()));
            tokio::spawn(shop.attempt("phone", &format!("b-{buyer}"), "k", 1).send())
        })
        .collect();
    for _ in &waiting {
        gate.someone_waits().await;
    }
    let shed =
        shop.post("/v1/products/phone/reservations").buyer("b-64").text("text/plain", "?").send().await;
    shed.problem(503, "overloaded");
    assert_eq!(shed.header("retry-after"), Some("1"));
    assert_eq!(shop.get("/v1/products/phone/stock").send().await.status, 200, "reads are not shed");
    let metrics = shop.get("/metrics").token(VIEWER).send().await;
    assert!(metrics.text().contains("flashsale_http_limited_total{limit=\"queue\"} 1"), "{}", metrics.text());
    waiting.iter().for_each(|_| gate.open());
    for attempt in waiting {
        attempt.await.expect("task does not panic").done(201);
    }
    shop.attempt("phone", "b-64", "k", 1).send().await.done(201);
}
