//! Tests the health probes, the metrics, the home page and the separate listener for admin routes.

use std::thread::{self, ThreadId};

use axum::http::Method;
use gateway::{App, BuyerAuth, Config, OperatorListener};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::registry::Registry;
use serde_json::json;

use crate::client::TestRequest;
use crate::fake_backend::FakeBackend;
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, VIEWER_TOKEN, gateway_without_buyer_auth, test_config};

#[tokio::test]
async fn node_is_ready_until_drain() {
    let fixture = gateway_without_buyer_auth();
    let (alive, ready) = (fixture.get("/healthz").await, fixture.get("/readyz").await);
    assert_eq!((alive.status, alive.text()), (200, "ok"));
    assert_eq!(ready.status, 200);
    fixture.backend.set_ready(Err("the meta group has no leader"));
    fixture.get("/readyz").await.assert_problem_detail(503, "unavailable", &["the meta group has no leader"]);
    fixture.backend.set_ready(Ok(()));
    fixture.gateway.drain_flag().start();
    let draining = fixture.get("/readyz").await;
    draining.assert_problem_detail(503, "unavailable", &["draining"]);
    assert_eq!(draining.header("retry-after"), Some("1"));
    assert_eq!(fixture.get("/healthz").await.status, 200);
    fixture.get("/v1/products").await.assert_status(200);
}

#[derive(Debug)]
struct FailsOnThread(ThreadId);

impl Collector for FailsOnThread {
    fn encode(&self, _: DescriptorEncoder<'_>) -> std::fmt::Result {
        if thread::current().id() == self.0 { Err(std::fmt::Error) } else { Ok(()) }
    }
}

#[tokio::test]
async fn scrape_leaves_the_thread_that_serves_requests() {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(FailsOnThread(thread::current().id())));
    let backend = FakeBackend::new();
    let gateway = backend.clone().into_gateway_with_metrics(test_config(BuyerAuth::Open), registry);
    let fixture = GatewayFixture { app: gateway.public_app(), backend, gateway };

    assert_eq!(fixture.get("/metrics").bearer_token(VIEWER_TOKEN).await.status, 200);
}

#[tokio::test]
async fn metrics_show_reservation_outcomes_and_latency_by_route() {
    let fixture = gateway_without_buyer_auth();
    fixture.create_product("phone", json!({ "stock": 1 })).await;
    fixture.reserve("phone", "b-1").await;
    fixture.reserve("phone", "b-1").await;
    fixture.reservation_request("phone", "b-2", "k", 1).await.assert_problem(409, "sold_out");
    fixture.reservation_request("phone", "b-2", "k", 0).await.assert_problem(400, "invalid_request");
    fixture.get("/elsewhere").await.assert_problem(404, "not_found");
    let metrics = fixture.get("/metrics").bearer_token(VIEWER_TOKEN).await;
    assert_eq!(metrics.status, 200);
    assert!(
        metrics.header("content-type").is_some_and(|kind| kind.starts_with("application/openmetrics-text"))
    );
    let route = "method=\"POST\",route=\"/v1/products/{id}/reservations\"";
    for line in [
        &format!("flashsale_build_info{{version=\"{}\"}} 1", env!("CARGO_PKG_VERSION")),
        "flashsale_attempts_total{outcome=\"granted\"} 1",
        "flashsale_attempts_total{outcome=\"replayed\"} 1",
        "flashsale_attempts_total{outcome=\"sold_out\"} 1",
        "flashsale_attempts_total{outcome=\"invalid_request\"} 1",
        &format!("flashsale_http_request_duration_seconds_count{{{route},status=\"2xx\"}} 2"),
        &format!("flashsale_http_request_duration_seconds_count{{{route},status=\"4xx\"}} 2"),
        "# EOF",
    ] {
        assert!(metrics.text().contains(line), "{line}: {}", metrics.text());
    }
    assert!(!metrics.text().contains("phone") && !metrics.text().contains("elsewhere"));
}

#[tokio::test]
async fn home_page_links_resolve() {
    let fixture = gateway_without_buyer_auth();
    let page = fixture.get("/").await;
    assert_eq!((page.status, page.header("content-type")), (200, Some("text/html; charset=utf-8")));
    for path in ["/healthz", "/readyz", "/problems", "/docs"] {
        assert!(page.text().contains(&format!("href=\"{path}\"")), "{}", page.text());
        assert_eq!(fixture.get(path).await.status, 200, "{path}");
    }
}

#[tokio::test]
async fn operator_routes_are_served_only_on_the_admin_listener() {
    let fixture = GatewayFixture::new(Config {
        operator_listener: OperatorListener::AdminListener,
        ..test_config(BuyerAuth::Open)
    });
    let admin_app = fixture.gateway.admin_app();
    let admin_get = |path| TestRequest::new(&admin_app, Method::GET, path);
    let body = crate::fixture::product_body(json!({}));
    let put = |app: &App| {
        TestRequest::new(app, Method::PUT, "/v1/products/phone").bearer_token(ADMIN_TOKEN).json(&body)
    };
    put(&fixture.app).await.assert_problem_detail(404, "not_found", &["admin listener"]);
    assert_eq!(put(&fixture.app).await.assert_status(404)["reason"], "no_route");
    put(&admin_app).await.assert_status(201);
    for path in [
        "/metrics",
        "/v1/audit",
        "/v1/cluster",
        "/v1/products/phone/orders",
        "/v1/products/phone/reservations",
    ] {
        let on_public = fixture.get(path).bearer_token(ADMIN_TOKEN).await;
        on_public.assert_problem_detail(404, "not_found", &["admin listener"]);
        assert_eq!(admin_get(path).bearer_token(ADMIN_TOKEN).await.status, 200, "{path}");
    }
    assert_eq!(admin_get("/metrics").await.status, 200);
    for path in ["/healthz", "/readyz", "/problems", "/v1/products", "/v1/products/phone/stock"] {
        assert_eq!(admin_get(path).await.status, 200, "{path}");
        assert_eq!(fixture.get(path).await.status, 200, "{path}");
    }
    fixture.reservation_request("phone", "b-1", "k", 1).await.assert_status(201);
    let purchase_request = TestRequest::new(&admin_app, Method::POST, "/v1/products/phone/purchases")
        .buyer("b-2")
        .idempotency_key("k");
    purchase_request.json(&json!({ "quantity": 1 })).await.assert_problem_detail(
        404,
        "not_found",
        &["http listener"],
    );
    fixture.get("/v1/nothing").await.assert_problem_detail(404, "not_found", &["no such route"]);
    let (public_home_page, admin_home_page) = (fixture.get("/").await, admin_get("/").await);
    assert!(!public_home_page.text().contains("/v1/audit") && admin_home_page.text().contains("/v1/audit"));
    assert!(
        public_home_page.text().contains("/v1/webhooks") && !admin_home_page.text().contains("/v1/webhooks")
    );
}
