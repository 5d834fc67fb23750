//! Test fixture: an HTTP gateway that runs on a [`FakeBackend`], with shortcuts for common requests.

use std::sync::Arc;
use std::time::Duration;

use axum::http::Method;
use gateway::{ApiTokens, App, BuyerAuth, Config, Role};
use serde_json::{Value, json};

use crate::client::{TestRequest, TestResponse};
use crate::fake_backend::FakeBackend;

pub(crate) const VIEWER_TOKEN: &str = "viewer-token";
pub(crate) const SUPPORT_TOKEN: &str = "support-token";
pub(crate) const SERVICE_TOKEN: &str = "service-token";
pub(crate) const ADMIN_TOKEN: &str = "admin-token";

/// Timeout that is reached only if a test hangs.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(20);

/// A gateway and its backend. Test requests go to `app`, which serves the gateway's public routes.
pub(crate) struct GatewayFixture {
    pub(crate) backend: Arc<FakeBackend>,
    pub(crate) gateway: gateway::Gateway,
    pub(crate) app: App,
}

/// Returns a configuration with at least one token for each role.
pub(crate) fn test_config(buyer_auth: BuyerAuth) -> Config {
    let mut api_tokens = ApiTokens::default();
    for (role, token) in [
        (Role::Viewer, VIEWER_TOKEN),
        (Role::Viewer, "second-viewer-token"),
        (Role::Service, SERVICE_TOKEN),
        (Role::Admin, ADMIN_TOKEN),
        (Role::Admin, "second-admin-token"),
    ] {
        api_tokens.add(role, None, token).expect("valid token");
    }
    api_tokens.add(Role::Support, "Ann Lee".parse().ok(), SUPPORT_TOKEN).expect("valid token");
    Config { buyer_auth, api_tokens, request_timeout: Duration::from_secs(20), ..Config::default() }
}

/// Returns a gateway that trusts the `Buyer-Id` header without a token.
pub(crate) fn gateway_without_buyer_auth() -> GatewayFixture {
    GatewayFixture::new(test_config(BuyerAuth::Open))
}

/// Returns a gateway that requires a service token to act for a buyer.
pub(crate) fn service_auth_gateway() -> GatewayFixture {
    GatewayFixture::new(test_config(BuyerAuth::Service))
}

impl GatewayFixture {
    pub(crate) fn new(config: Config) -> GatewayFixture {
        let backend = FakeBackend::new();
        let gateway = backend.clone().into_gateway(config);
        GatewayFixture { app: gateway.public_app(), backend, gateway }
    }

    /// Returns another gateway in front of the same backend.
    pub(crate) fn other_node(&self, config: Config) -> GatewayFixture {
        let gateway = self.backend.clone().into_gateway(config);
        GatewayFixture { app: gateway.public_app(), backend: self.backend.clone(), gateway }
    }

    /// Creates the product `phone` with the default fields of [`product_body`].
    pub(crate) async fn with_phone_product(self) -> GatewayFixture {
        self.create_product("phone", json!({})).await;
        self
    }

    pub(crate) fn get(&self, path: &str) -> TestRequest {
        TestRequest::new(&self.app, Method::GET, path)
    }

    pub(crate) fn post(&self, path: &str) -> TestRequest {
        TestRequest::new(&self.app, Method::POST, path)
    }

    pub(crate) fn put(&self, path: &str) -> TestRequest {
        TestRequest::new(&self.app, Method::PUT, path)
    }

    pub(crate) fn patch_product(&self, id: &str, fields: &Value) -> TestRequest {
        TestRequest::new(&self.app, Method::PATCH, &format!("/v1/products/{id}"))
            .bearer_token(ADMIN_TOKEN)
            .json(fields)
    }

    /// Builds a request that changes a reservation, without credentials.
    pub(crate) fn patch_reservation(&self, id: &str, fields: &Value) -> TestRequest {
        TestRequest::new(&self.app, Method::PATCH, &format!("/v1/reservations/{id}")).json(fields)
    }

    /// Builds an admin request that puts `quantity` units of an order back on sale.
    pub(crate) fn return_units(&self, order: &str, idempotency_key: &str, quantity: i64) -> TestRequest {
        let body = json!({ "quantity": quantity });
        self.post(&format!("/v1/orders/{order}/returns"))
            .bearer_token(ADMIN_TOKEN)
            .idempotency_key(idempotency_key)
            .json(&body)
    }

    pub(crate) async fn get_order(&self, id: &str) -> Value {
        self.get(&format!("/v1/orders/{id}")).bearer_token(VIEWER_TOKEN).await.assert_status(200)
    }

    pub(crate) fn delete(&self, path: &str) -> TestRequest {
        TestRequest::new(&self.app, Method::DELETE, path)
    }

    /// Creates or replaces a product. `fields` overrides the defaults of [`product_body`].
    pub(crate) async fn put_product(&self, id: &str, fields: Value) -> TestResponse {
        let path = format!("/v1/products/{id}");
        self.put(&path).bearer_token(ADMIN_TOKEN).json(&product_body(fields)).await
    }

    /// Like [`Self::put_product`], but asserts that the product is new and returns its JSON.
    pub(crate) async fn create_product(&self, id: &str, fields: Value) -> Value {
        self.put_product(id, fields).await.assert_status(201)
    }

    /// Sends a POST request without a body as the admin.
    pub(crate) async fn admin_post(&self, path: &str, idempotency_key: &str) -> TestResponse {
        self.post(path).bearer_token(ADMIN_TOKEN).idempotency_key(idempotency_key).await
    }

    /// Builds a reservation request without a token.
    pub(crate) fn reservation_request(
        &self,
        product: &str,
        buyer: &str,
        idempotency_key: &str,
        quantity: u32,
    ) -> TestRequest {
        self.post(&format!("/v1/products/{product}/reservations"))
            .buyer(buyer)
            .idempotency_key(idempotency_key)
            .json(&json!({ "quantity": quantity }))
    }

    /// Reserves one unit and returns the reservation id.
    pub(crate) async fn reserve(&self, product: &str, buyer: &str) -> String {
        let response = self
            .reservation_request(product, buyer, &format!("of-{buyer}"), 1)
            .bearer_token(SERVICE_TOKEN)
            .await;
        response.assert_status(201);
        response.string_field("id")
    }

    /// Reserves one unit, confirms its payment and returns the order id.
    pub(crate) async fn buy(&self, product: &str, buyer: &str) -> String {
        let reservation = self.reserve(product, buyer).await;
        let response = self.confirm_payment(&reservation, 99_900, "usd").await;
        response.assert_status(200);
        response.string_field("order_id")
    }

    /// Builds a request that marks a reservation as paid outside flashsale.
    pub(crate) fn confirm_payment(&self, reservation: &str, amount: u64, currency: &str) -> TestRequest {
        let body = json!({ "payment_reference": "pay-1", "amount": amount, "currency": currency });
        self.post(&format!("/v1/reservations/{reservation}/confirm")).bearer_token(SERVICE_TOKEN).json(&body)
    }

    /// Asserts that `/metrics` has exactly this line.
    pub(crate) async fn assert_metric(&self, line: &str) {
        let metrics = self.get("/metrics").bearer_token(VIEWER_TOKEN).await;
        assert!(metrics.text().lines().any(|actual| actual == line), "{line} is missing: {}", metrics.text());
    }

    /// Waits until `/metrics` has exactly this line.
    pub(crate) async fn wait_for_metric(&self, line: &str) {
        let appears = async {
            while !self
                .get("/metrics")
                .bearer_token(VIEWER_TOKEN)
                .await
                .text()
                .lines()
                .any(|actual| actual == line)
            {
                tokio::task::yield_now().await;
            }
        };
        let result = tokio::time::timeout(TEST_TIMEOUT, appears).await;
        result.unwrap_or_else(|_| panic!("missing metric: {line}"));
    }

    /// Returns a product's stock as `[total, available, held, sold]`.
    pub(crate) async fn stock_counts(&self, product: &str) -> [u64; 4] {
        let response = self.get(&format!("/v1/products/{product}/stock")).bearer_token(VIEWER_TOKEN).await;
        let json = response.assert_status(200);
        ["total", "available", "held", "sold"].map(|name| json[name].as_u64().expect("valid integer"))
    }
}

/// Returns the default product body with `fields` merged over it.
pub(crate) fn product_body(fields: Value) -> Value {
    let mut product = json!({
        "name": "Phone", "price": { "amount": 99_900, "currency": "usd" }, "stock": 10, "payment": "external",
    });
    let object = product.as_object_mut().expect("JSON object");
    if let Value::Object(fields) = fields {
        object.extend(fields);
    }
    product
}
