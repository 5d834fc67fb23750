//! Tests which callers may use which routes in each authentication mode.

use std::collections::BTreeSet;

use axum::http::Method;
use serde_json::{Value, json};

use crate::client::TestRequest;
use crate::fixture::{
    ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, SUPPORT_TOKEN, VIEWER_TOKEN, gateway_without_buyer_auth,
    service_auth_gateway,
};
use crate::jwt;
use crate::storefront::webp;

/// The callers that each route is tested with, as `(bearer token, Buyer-Id header)`.
const CALLERS: [(Option<&str>, Option<&str>); 8] = [
    (None, None),
    (None, Some("b-1")),
    (Some(VIEWER_TOKEN), None),
    (Some(VIEWER_TOKEN), Some("b-1")),
    (Some(SERVICE_TOKEN), None),
    (Some(SERVICE_TOKEN), Some("b-1")),
    (Some(ADMIN_TOKEN), None),
    (Some(ADMIN_TOKEN), Some("b-1")),
];

/// A route and its expected result in the `open` and `service` authentication modes. Each string has one
/// character per entry of `CALLERS`: `+` for allowed, `0` for status 400, `1` for 401 and `3` for 403.
struct AccessRule {
    method: Method,
    path: &'static str,
    body: Option<Value>,
    expected_in_open_mode: &'static str,
    expected_in_service_mode: &'static str,
}

const UNKNOWN_ID: &str = "0193a0c0-7001-7000-8000-3f0c5a1d2e4f";

/// Each paragraph of the file starts with the two expected results, and lists routes with a valid query and body.
fn access_rules() -> Vec<AccessRule> {
    let mut rules = Vec::new();
    for paragraph in include_str!("route_permissions.txt").split("\n\n") {
        let mut lines = paragraph.lines().map(|line| Vec::from_iter(line.split(' ')));
        let expected = lines.next().expect("a heading");
        rules.extend(lines.map(|words| AccessRule {
            method: words[0].parse().expect("valid method"),
            path: words[1],
            body: words.get(2).map(|body| body.parse().expect("valid JSON")),
            expected_in_open_mode: expected[0],
            expected_in_service_mode: expected[1],
        }));
    }
    rules
}

/// The OpenAPI document is built from the route table.
#[tokio::test]
async fn every_route_has_an_expected_result() {
    let document = service_auth_gateway().get("/openapi.json").await.assert_status(200);
    let mut routes = BTreeSet::new();
    for (path, item) in document["paths"].as_object().expect("paths") {
        let methods = item.as_object().expect("operations").keys();
        routes.extend(methods.map(|method| format!("{} {path}", method.to_uppercase())));
    }
    let route =
        |rule: &AccessRule| format!("{} {}", rule.method, rule.path.split('?').next().expect("a path"));
    let differing = &routes ^ &access_rules().iter().map(route).collect();
    assert!(differing.is_empty(), "route_permissions.txt and the route table differ in {differing:?}");
}

fn fill_path(path: &str) -> String {
    // A stream of an existing object would never end.
    let product = if path.ends_with("/stream") { "unknown" } else { "phone" };
    let id = match path.split('/').nth(2) {
        Some("products") => product,
        Some("cluster") => "1",
        _ => UNKNOWN_ID,
    };
    let path = path.replace("{id}", id).replace("{refund_id}", UNKNOWN_ID);
    path.replace("{group}", product).replace(['{', '}'], "")
}

fn request_as_caller(fixture: &GatewayFixture, rule: &AccessRule, caller_index: usize) -> TestRequest {
    let (token, buyer) = CALLERS[caller_index];
    let mut request = TestRequest::new(&fixture.app, rule.method.clone(), &fill_path(rule.path))
        .header("Flashsale-Session", "1")
        .header("Stripe-Signature", "t=1,v1=0");
    if rule.method == Method::POST {
        request = request.idempotency_key(&format!("k-{caller_index}"));
    }
    if let Some(body) = &rule.body {
        request = request.json(body);
    }
    if rule.path == "/v1/images" {
        request = request.body(webp("a").into());
    }
    if let Some(token) = token {
        request = request.bearer_token(token);
    }
    match buyer {
        Some(buyer) => request.buyer(buyer),
        None => request,
    }
}

async fn assert_access_matrix(fixture: &GatewayFixture, expected: impl Fn(&AccessRule) -> &'static str) {
    fixture.create_product("phone", json!({ "max_per_buyer": 100 })).await;
    let mut wrong = Vec::new();
    for rule in access_rules() {
        let mut actual = String::new();
        for caller in 0..CALLERS.len() {
            let response = request_as_caller(fixture, &rule, caller).await;
            actual.push(match response.status {
                400 => '0',
                401 => '1',
                403 if response.json()["code"] == "forbidden" => '3',
                _ => '+',
            });
        }
        if actual != expected(&rule) {
            wrong.push(format!("{actual} {} {}", rule.method, rule.path));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test]
async fn stock_token_only_reads_the_catalog_and_adjusts_stock() {
    let fixture = &service_auth_gateway().with_phone_product().await;
    let created =
        fixture.post("/v1/tokens").bearer_token(ADMIN_TOKEN).json(&json!({ "name": "ERP", "role": "stock" }));
    let token = created.await.string_field("token");

    for rule in access_rules().iter().filter(|rule| rule.expected_in_service_mode != "++++++++") {
        let is_catalog =
            rule.expected_in_open_mode == "++++++++" && rule.expected_in_service_mode == "11++++++";
        let is_allowed = is_catalog || rule.path.ends_with("/stock-adjustments");
        for caller in 0..2 {
            let response = request_as_caller(fixture, rule, caller).bearer_token(&token).await;
            let status = response.status;
            let is_denied = status == 401 || (status == 403 && response.json()["code"] == "forbidden");
            assert_eq!(!is_denied, is_allowed, "{} {}: {status}", rule.method, rule.path);
        }
    }
}

#[tokio::test]
async fn open_mode_enforces_access_matrix() {
    assert_access_matrix(&gateway_without_buyer_auth(), |rule| rule.expected_in_open_mode).await;
}

#[tokio::test]
async fn service_mode_enforces_access_matrix() {
    assert_access_matrix(&service_auth_gateway(), |rule| rule.expected_in_service_mode).await;
}

#[tokio::test]
async fn operator_tokens_have_the_same_access_in_jwt_mode_as_in_service_mode() {
    assert_access_matrix(&jwt::jwt_auth_gateway(), |rule| rule.expected_in_service_mode).await;
}

#[tokio::test]
async fn support_is_a_viewer_who_can_change_orders() {
    let fixture = service_auth_gateway().with_phone_product().await;
    let mut extra_routes = Vec::new();
    for rule in access_rules() {
        let response = request_as_caller(&fixture, &rule, 0).bearer_token(SUPPORT_TOKEN).await;
        let is_forbidden = response.status == 403 && response.json()["code"] == "forbidden";
        if is_forbidden != (rule.expected_in_service_mode.as_bytes()[2] == b'3') {
            extra_routes.push(format!("{} {}", rule.method, rule.path));
        }
    }
    extra_routes.sort();
    let expected = [
        "PATCH /v1/orders/{id}",
        "POST /v1/orders/{id}/clear",
        "POST /v1/orders/{id}/confirmation",
        "POST /v1/orders/{id}/exchanges",
        "POST /v1/orders/{id}/refunds",
        "POST /v1/orders/{id}/refunds/preview",
        "POST /v1/orders/{id}/refunds/{refund_id}/abandon",
        "POST /v1/orders/{id}/returns",
        "POST /v1/orders/{id}/sync",
        "PUT /v1/orders/{id}/note",
    ];
    assert_eq!(extra_routes, expected);
}

/// A buyer's JWT grants access to the routes that the `Buyer-Id` header alone can use in the `open`
/// authentication mode. It grants no access to operator routes.
#[tokio::test]
async fn buyer_jwt_grants_only_buyer_routes() {
    let fixture = jwt::jwt_auth_gateway();
    fixture.create_product("phone", json!({ "max_per_buyer": 100 })).await;
    let alice = jwt::buyer_token("alice");
    for rule in access_rules() {
        let response = request_as_caller(&fixture, &rule, 0).bearer_token(&alice).await;
        if rule.path == "/metrics" || rule.expected_in_open_mode == "11111111" {
            // `/metrics` refuses JWTs without verifying them. The route has no rate limit, so verification
            // would let anyone use up CPU time.
            response.assert_problem(401, "unauthenticated");
            continue;
        }
        let is_forbidden = response.status == 403 && response.json()["code"] == "forbidden";
        let is_for_operators =
            rule.expected_in_open_mode.as_bytes()[1] != b'+' || rule.path == "/v1/reservations/batch";
        assert_eq!(is_forbidden, is_for_operators, "{} {}: {}", rule.method, rule.path, response.text());
        assert!(!matches!(response.status, 400 | 401), "{} {}: {}", rule.method, rule.path, response.text());
    }
}

#[tokio::test]
async fn bad_credentials_are_not_treated_as_anonymous() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    for authorization in
        ["Bearer nobody", "Bearer ", "Basic YTpi", "viewer-token", "Bearer viewer-token-2", ""]
    {
        let response = fixture.get("/v1/products").header("Authorization", authorization).await;
        response.assert_problem(401, "unauthenticated");
        assert_eq!(response.header("www-authenticate"), Some("Bearer"));
        let reservation_response =
            fixture.reservation_request("phone", "b-1", "k", 1).header("Authorization", authorization).await;
        reservation_response.assert_problem(401, "unauthenticated");
    }
    for authorization in ["bearer viewer-token", "BEARER  second-viewer-token "] {
        fixture.get("/v1/audit").header("Authorization", authorization).await.assert_status(200);
    }
}

#[tokio::test]
async fn buyers_list_only_their_own_records_and_operators_list_all() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    fixture.reserve("phone", "b-1").await;
    let order = fixture.buy("phone", "b-2").await;
    let count = async |path: &str, token: Option<&str>, buyer: Option<&str>| {
        let mut request = fixture.get(path);
        if let Some(token) = token {
            request = request.bearer_token(token);
        }
        if let Some(buyer) = buyer {
            request = request.buyer(buyer);
        }
        request.await.assert_status(200)["data"].as_array().map(Vec::len)
    };
    assert_eq!(count("/v1/reservations", None, Some("b-1")).await, Some(1));
    assert_eq!(count("/v1/reservations", None, Some("b-3")).await, Some(0));
    assert_eq!(count("/v1/reservations", Some(VIEWER_TOKEN), None).await, Some(2));
    assert_eq!(count("/v1/reservations", Some(ADMIN_TOKEN), Some("b-2")).await, Some(1));
    assert_eq!(count("/v1/orders", None, Some("b-1")).await, Some(0));
    assert_eq!(count("/v1/orders", None, Some("b-2")).await, Some(1));
    assert_eq!(count("/v1/orders", Some(SERVICE_TOKEN), None).await, Some(1));
    fixture.get(&format!("/v1/orders/{order}")).buyer("b-1").await.assert_problem(404, "not_found");
}
