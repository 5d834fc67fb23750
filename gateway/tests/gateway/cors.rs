//! Cross-origin requests from browsers.

use axum::http::Method;
use gateway::{Buyers, Config, Cors};
use serde_json::json;

use crate::client::{Call, Reply};
use crate::fixture::{Fixture, config, open};

const SHOP: &str = "https://shop.example";

fn cors(origins: &[&str]) -> Cors {
    let mut cors = Cors::default();
    origins.iter().for_each(|origin| cors.allow(origin).expect("valid origin"));
    cors
}

fn with(cors: Cors, in_flight_max: usize) -> Fixture {
    Fixture::with(Config { cors, in_flight_max, ..config(Buyers::Service) })
}

/// Sends the preflight request for an attempt from `origin`.
async fn preflight(shop: &Fixture, origin: &str) -> Reply {
    let call = Call::new(&shop.app, Method::OPTIONS, "/v1/products/phone/reservations");
    let call = call.header("Origin", origin).header("Access-Control-Request-Method", "POST");
    call.header("Access-Control-Request-Headers", "authorization,idempotency-key").send().await
}

fn lists(reply: &Reply, header: &str, item: &str) -> bool {
    reply.header(header).is_some_and(|list| list.split(", ").any(|one| one.eq_ignore_ascii_case(item)))
}

#[tokio::test]
async fn a_browser_asks_first_and_needs_no_token_for_that() {
    let shop = with(cors(&["https://other.example", SHOP]), 100);
    let reply = preflight(&shop, SHOP).await;
    assert_eq!((reply.status, reply.text()), (204, ""));
    assert_eq!(reply.header("access-control-allow-origin"), Some(SHOP));
    for method in ["GET", "POST", "PUT", "DELETE"] {
        assert!(lists(&reply, "access-control-allow-methods", method), "{method}");
    }
    for header in ["Authorization", "Buyer-Id", "Content-Type", "Idempotency-Key", "Challenge-Solution"] {
        assert!(lists(&reply, "access-control-allow-headers", header), "{header}");
    }
}

#[tokio::test]
async fn a_page_reads_answers_and_refusals() {
    let shop = with(cors(&[SHOP]), 100);
    shop.put_product("phone", json!({})).await.done(201);
    let made = shop.attempt("phone", "b-1", "k", 1).token(crate::fixture::SERVICE);
    let made = made.header("Origin", SHOP).send().await;
    made.done(201);
    let refused = shop.get("/v1/products").header("Origin", SHOP).send().await;
    refused.problem(401, "unauthenticated");
    let shed = with(cors(&[SHOP]), 0).get("/v1/products").header("Origin", SHOP).send().await;
    shed.problem(503, "overloaded");
    for reply in [made, refused, shed] {
        assert_eq!(reply.header("access-control-allow-origin"), Some(SHOP));
        assert_eq!(reply.header("vary"), Some("origin"));
        for header in ["Location", "Retry-After", "RateLimit", "RateLimit-Policy", "Idempotent-Replayed"] {
            assert!(lists(&reply, "access-control-expose-headers", header), "{header}");
        }
    }
}

#[tokio::test]
async fn other_pages_are_not_let_in() {
    let shop = with(cors(&[SHOP]), 100);
    for origin in ["https://shop.example.evil.example", "http://shop.example", "null"] {
        let (first, then) =
            (preflight(&shop, origin).await, shop.get("/healthz").header("Origin", origin).send().await);
        assert_eq!((first.status, then.status), (405, 200));
        for reply in [first, then] {
            assert_eq!(reply.header("access-control-allow-origin"), None, "{origin}");
            assert_eq!(
                reply.header("vary"),
                Some("origin"),
                "caches must not share the response across origins"
            );
        }
    }
}

#[tokio::test]
async fn all_pages_are_let_in_where_that_is_said() {
    let reply = preflight(&with(cors(&["*"]), 100), "https://anywhere.example").await;
    assert_eq!(
        (reply.status, reply.header("access-control-allow-origin")),
        (204, Some("https://anywhere.example"))
    );
}

#[tokio::test]
async fn by_default_and_on_the_admin_listener_no_page_is_let_in() {
    let shop = open();
    let reply = preflight(&shop, SHOP).await;
    reply.problem(405, "invalid_request");
    let admin = with(cors(&["*"]), 100).gateway.admin_app();
    let call = Call::new(&admin, Method::GET, "/healthz").header("Origin", SHOP).send().await;
    for reply in [reply, call] {
        assert!(
            !reply.headers.keys().any(|name| name.as_str().starts_with("access-control") || name == "vary")
        );
    }
}
