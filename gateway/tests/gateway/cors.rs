//! Cross-origin requests from browsers.

use axum::http::Method;
use gateway::{BuyerAuth, Config, CorsPolicy};

use crate::access_mode::{QUEUE_PATH, one_slot_queue_settings, with_shoe_group_in_mode};
use crate::client::{TestRequest, TestResponse};
use crate::fixture::{GatewayFixture, SERVICE_TOKEN, gateway_without_buyer_auth, test_config};

const SHOP_ORIGIN: &str = "https://shop.example";

fn cors_allowing(origins: &[&str]) -> CorsPolicy {
    let mut cors = CorsPolicy::default();
    origins.iter().for_each(|origin| cors.allow(origin).expect("valid origin"));
    cors
}

fn gateway_with_cors(cors: CorsPolicy, in_flight_max: usize) -> GatewayFixture {
    GatewayFixture::new(Config { cors, in_flight_max, ..test_config(BuyerAuth::Service) })
}

/// Sends the preflight for a reservation request from `origin`.
async fn send_preflight(fixture: &GatewayFixture, origin: &str) -> TestResponse {
    let request = TestRequest::new(&fixture.app, Method::OPTIONS, "/v1/products/phone/reservations");
    let request = request.header("Origin", origin).header("Access-Control-Request-Method", "POST");
    request.header("Access-Control-Request-Headers", "authorization,idempotency-key").await
}

fn header_contains(response: &TestResponse, header: &str, item: &str) -> bool {
    response
        .header(header)
        .is_some_and(|list| list.split(", ").any(|listed| listed.eq_ignore_ascii_case(item)))
}

#[tokio::test]
async fn preflight_needs_no_token() {
    let fixture = gateway_with_cors(cors_allowing(&["https://other.example", SHOP_ORIGIN]), 100);
    let response = send_preflight(&fixture, SHOP_ORIGIN).await;
    assert_eq!((response.status, response.text()), (204, ""));
    assert_eq!(response.header("access-control-allow-origin"), Some(SHOP_ORIGIN));
    for method in ["GET", "POST", "PUT", "PATCH", "DELETE"] {
        assert!(header_contains(&response, "access-control-allow-methods", method), "{method}");
    }
    for header in ["Authorization", "Buyer-Id", "Content-Type", "Idempotency-Key", "Challenge-Solution"] {
        assert!(header_contains(&response, "access-control-allow-headers", header), "{header}");
    }
}

#[tokio::test]
async fn successes_and_errors_have_cors_headers() {
    let fixture = gateway_with_cors(cors_allowing(&[SHOP_ORIGIN]), 100).with_phone_product().await;
    let created =
        fixture.reservation_request("phone", "b-1", "k", 1).bearer_token(crate::fixture::SERVICE_TOKEN);
    let created = created.header("Origin", SHOP_ORIGIN).await;
    created.assert_status(201);
    let refused = fixture.get("/v1/products").header("Origin", SHOP_ORIGIN).await;
    refused.assert_problem(401, "unauthenticated");
    let overloaded_response = gateway_with_cors(cors_allowing(&[SHOP_ORIGIN]), 0)
        .get("/v1/products")
        .header("Origin", SHOP_ORIGIN)
        .await;
    overloaded_response.assert_problem(503, "overloaded");
    for response in [created, refused, overloaded_response] {
        assert_eq!(response.header("access-control-allow-origin"), Some(SHOP_ORIGIN));
        assert_eq!(response.header("vary"), Some("origin"));
        for header in ["Location", "Retry-After", "RateLimit", "RateLimit-Policy", "Idempotent-Replayed"] {
            assert!(header_contains(&response, "access-control-expose-headers", header), "{header}");
        }
    }
}

#[tokio::test]
async fn other_origins_are_not_allowed() {
    let fixture = gateway_with_cors(cors_allowing(&[SHOP_ORIGIN]), 100);
    for origin in ["https://shop.example.evil.example", "http://shop.example", "null"] {
        let (preflight_response, get_response) =
            (send_preflight(&fixture, origin).await, fixture.get("/healthz").header("Origin", origin).await);
        assert_eq!((preflight_response.status, get_response.status), (405, 200));
        for response in [preflight_response, get_response] {
            assert_eq!(response.header("access-control-allow-origin"), None, "{origin}");
            assert_eq!(
                response.header("vary"),
                Some("origin"),
                "caches must not share the response across origins"
            );
        }
    }
}

#[tokio::test]
async fn wildcard_allows_any_origin() {
    let response =
        send_preflight(&gateway_with_cors(cors_allowing(&["*"]), 100), "https://anywhere.example").await;
    assert_eq!(
        (response.status, response.header("access-control-allow-origin")),
        (204, Some("https://anywhere.example"))
    );
}

#[tokio::test]
async fn cors_is_disabled_by_default_and_always_disabled_for_admin_listener() {
    let fixture = gateway_without_buyer_auth();
    let response = send_preflight(&fixture, SHOP_ORIGIN).await;
    response.assert_problem(405, "invalid_request");
    let admin_app = gateway_with_cors(cors_allowing(&["*"]), 100).gateway.admin_app();
    let admin_response =
        TestRequest::new(&admin_app, Method::GET, "/healthz").header("Origin", SHOP_ORIGIN).await;
    for response in [response, admin_response] {
        assert!(
            !response
                .headers
                .keys()
                .any(|name| name.as_str().starts_with("access-control") || name == "vary")
        );
    }
}

#[tokio::test]
async fn cross_origin_page_can_join_poll_and_leave_a_buyer_queue() {
    let fixture = with_shoe_group_in_mode(
        gateway_with_cors(cors_allowing(&[SHOP_ORIGIN]), 100),
        one_slot_queue_settings(),
    )
    .await;
    for (request, status) in
        [(fixture.post(QUEUE_PATH), 200), (fixture.get(QUEUE_PATH), 200), (fixture.delete(QUEUE_PATH), 204)]
    {
        let response = request.bearer_token(SERVICE_TOKEN).buyer("ann").header("Origin", SHOP_ORIGIN).await;
        assert_eq!(
            (response.status, response.header("access-control-allow-origin")),
            (status, Some(SHOP_ORIGIN))
        );
    }
}
