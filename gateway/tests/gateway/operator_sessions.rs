//! Tests the session cookies that operators get by signing in with an API token.

use std::time::{SystemTime, UNIX_EPOCH};

use axum::http::Method;
use gateway::{ApiTokens, App, BuyerAuth, Config, CorsPolicy, LimiterConfig, OperatorListener, Role};
use ring::hmac;
use serde_json::json;

use crate::client::{TestRequest, TestResponse};
use crate::fake_backend::Fault;
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SUPPORT_TOKEN, VIEWER_TOKEN, test_config};

const SESSION_HEADER: &str = "Flashsale-Session";

fn cluster_config(name: &str) -> Config {
    Config { cluster_name: name.to_owned(), ..test_config(BuyerAuth::Service) }
}

pub(crate) fn sign_in(app: &App, token: &str) -> TestRequest {
    TestRequest::new(app, Method::POST, "/v1/session")
        .header(SESSION_HEADER, "1")
        .json(&json!({ "token": token }))
}

/// Returns the `name=value` pair that a response sets.
pub(crate) fn cookie_of(response: &TestResponse) -> String {
    let header = response.header("set-cookie").expect("a cookie");
    header.split(';').next().unwrap_or_default().to_owned()
}

pub(crate) fn with_session(request: TestRequest, cookie: &str) -> TestRequest {
    request.header("Cookie", &format!("theme=dünkel; {cookie}; other=1")).header(SESSION_HEADER, "1")
}

/// Returns the status of a request that needs the viewer role.
async fn viewer_request_status(node: &GatewayFixture, cookie: &str) -> u16 {
    with_session(node.get("/v1/cluster"), cookie).await.status
}

fn now_ms() -> u128 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is after 1970").as_millis()
}

#[tokio::test]
async fn only_nodes_with_the_token_and_cluster_name_accept_a_cookie() {
    let node = GatewayFixture::new(cluster_config("shop"));
    sign_in(&node.app, "wrong").await.assert_problem_detail(401, "unauthenticated", &["unknown token"]);
    let response = sign_in(&node.app, &format!(" Bearer {ADMIN_TOKEN}\n")).await;
    let (session, cookie) = (response.assert_status(200), cookie_of(&response));
    assert_eq!((&session["role"], &session["cluster"]), (&json!("admin"), &json!("shop")));
    assert!(!cookie.contains(ADMIN_TOKEN));

    let node_with_admin_token = |token| {
        let mut api_tokens = ApiTokens::default();
        api_tokens.add(Role::Admin, None, token).expect("valid token");
        GatewayFixture::new(Config { api_tokens, ..cluster_config("shop") })
    };
    let peer = node_with_admin_token(ADMIN_TOKEN);
    assert_eq!(with_session(peer.get("/v1/session"), &cookie).await.assert_status(200), session);
    assert_eq!(viewer_request_status(&peer, &cookie).await, 200);
    assert_eq!(with_session(peer.get("/metrics"), &cookie).await.status, 200);

    let cookie_name = |cookie: &str| cookie.split('=').next().map(str::to_owned);
    for (other, token) in [
        (node_with_admin_token("rotated"), "rotated"),
        (GatewayFixture::new(cluster_config("staging")), ADMIN_TOKEN),
    ] {
        assert_eq!(viewer_request_status(&other, &cookie).await, 401);
        with_session(other.get("/v1/session"), &cookie).await.assert_problem(401, "unauthenticated");
        assert_ne!(cookie_name(&cookie_of(&sign_in(&other.app, token).await)), cookie_name(&cookie));
    }
}

#[tokio::test]
async fn altered_and_expired_cookies_are_rejected() {
    let node = GatewayFixture::new(cluster_config("shop"));
    let (admin_cookie, viewer_cookie) = (
        cookie_of(&sign_in(&node.app, ADMIN_TOKEN).await),
        cookie_of(&sign_in(&node.app, VIEWER_TOKEN).await),
    );
    let (name, value) = admin_cookie.split_once('=').expect("a name and a value");
    let (expiry, mac) = value.split_once('.').expect("an expiry and a MAC");
    let expiry: u128 = expiry.parse().expect("milliseconds");
    assert_eq!((expiry - now_ms()).div_ceil(3_600_000), 12);
    // Signing a cookie here also pins the cookie format, which nodes of different releases must share.
    let signed_cookie_value = |expiry: u128| {
        let key = hmac::Key::new(hmac::HMAC_SHA256, ADMIN_TOKEN.as_bytes());
        let mac = hmac::sign(&key, format!("flashsale session {expiry} shop").as_bytes());
        format!("{expiry}.{}", hex::encode(mac))
    };
    assert_eq!(
        viewer_request_status(&node, &format!("{name}={}", signed_cookie_value(now_ms() + 60_000))).await,
        200
    );
    for invalid in [
        signed_cookie_value(now_ms() - 1),
        format!("{}.{mac}", expiry + 1),
        format!("{expiry}.{}", &mac[..63]),
        format!("{expiry}."),
        viewer_cookie.split_once('=').expect("a name and a value").1.to_owned(),
        ADMIN_TOKEN.to_owned(),
        String::new(),
    ] {
        assert_eq!(viewer_request_status(&node, &format!("{name}={invalid}")).await, 401, "{invalid}");
    }
}

#[tokio::test]
async fn only_same_origin_scripts_can_use_a_session() {
    let mut cors = CorsPolicy::default();
    cors.allow("*").expect("valid origin");
    let node = GatewayFixture::new(Config { cors, ..cluster_config("shop") });
    let cookie = cookie_of(&sign_in(&node.app, ADMIN_TOKEN).await);
    let cluster_status_request = || with_session(node.get("/v1/cluster"), &cookie);
    assert_eq!(cluster_status_request().header("Sec-Fetch-Site", "same-origin").await.status, 200);
    for site in ["same-site", "cross-site", "none"] {
        assert_eq!(cluster_status_request().header("Sec-Fetch-Site", site).await.status, 401, "{site}");
        sign_in(&node.app, ADMIN_TOKEN).header("Sec-Fetch-Site", site).await.assert_problem(403, "forbidden");
    }
    assert_eq!(cluster_status_request().bearer_token("wrong").await.status, 401);
    assert_eq!(node.get("/v1/cluster").header("Cookie", &cookie).await.status, 401);
    node.post("/v1/session").json(&json!({ "token": ADMIN_TOKEN })).await.assert_problem_detail(
        403,
        "forbidden",
        &[SESSION_HEADER],
    );
    node.delete("/v1/session").header("Cookie", &cookie).await.assert_problem(403, "forbidden");

    let preflight = TestRequest::new(&node.app, Method::OPTIONS, "/v1/session")
        .header("Origin", "https://other.example")
        .header("Access-Control-Request-Method", "POST")
        .header("Access-Control-Request-Headers", "flashsale-session")
        .await;
    let allowed = preflight.header("access-control-allow-headers").expect("the origin is allowed");
    assert!(!allowed.contains("session") && !allowed.contains('*'), "{allowed}");
    assert_eq!(preflight.header("access-control-allow-credentials"), None);
}

#[tokio::test]
async fn a_session_has_the_permissions_and_limits_of_its_role() {
    let limiter_config = LimiterConfig { per_ip: "1/h burst 1".parse().ok(), ..LimiterConfig::default() };
    let node =
        GatewayFixture::new(Config { limiter_config, ..cluster_config("shop") }).with_phone_product().await;
    let (admin_cookie, viewer_cookie) = (
        cookie_of(&sign_in(&node.app, ADMIN_TOKEN).await),
        cookie_of(&sign_in(&node.app, VIEWER_TOKEN).await),
    );
    let pause = |cookie| {
        with_session(node.post("/v1/products/phone/pause").idempotency_key("k"), cookie)
            .client_ip("203.0.113.1")
    };
    pause(&viewer_cookie).await.assert_problem_detail(403, "forbidden", &["admin"]);
    pause(&viewer_cookie).await.assert_problem(429, "rate_limited");
    assert_eq!(pause(&admin_cookie).await.assert_status(200)["status"], "paused");
    assert_eq!(viewer_request_status(&node, &viewer_cookie).await, 200);
    with_session(node.reservation_request("phone", "b-1", "k", 1), &viewer_cookie)
        .await
        .assert_problem(403, "forbidden");
}

#[tokio::test]
async fn the_public_listener_ignores_sessions_if_there_is_an_admin_listener() {
    let node = GatewayFixture::new(Config {
        operator_listener: OperatorListener::AdminListener,
        ..cluster_config("shop")
    });
    let admin_app = node.gateway.admin_app();
    sign_in(&node.app, ADMIN_TOKEN).await.assert_problem_detail(404, "not_found", &["admin listener"]);
    node.get("/console").await.assert_problem_detail(404, "not_found", &["admin listener"]);
    assert!(!node.get("/").await.text().contains("/console"));
    let cookie = cookie_of(&sign_in(&admin_app, ADMIN_TOKEN).await);
    let list = |app| with_session(TestRequest::new(app, Method::GET, "/v1/orders"), &cookie);
    assert_eq!((list(&admin_app).await.status, list(&node.app).await.status), (200, 401));
    with_session(node.reservation_request("phone", "b-1", "k", 1), &cookie)
        .await
        .assert_problem(401, "unauthenticated");
}

#[tokio::test]
async fn cookie_has_security_attributes_and_sign_in_or_out_deletes_the_old_cookie() {
    let node = GatewayFixture::new(cluster_config("shop"));
    let attributes = "; Max-Age=43200; Path=/v1; HttpOnly; SameSite=Strict";
    for (name, value, secure) in [
        ("Origin", "http://127.0.0.1:8080", ""),
        ("Origin", "https://admin.example", "; Secure"),
        ("X-Forwarded-Proto", "https", "; Secure"),
    ] {
        let response = sign_in(&node.app, ADMIN_TOKEN).header(name, value).await;
        assert_eq!(
            response.header("set-cookie"),
            Some(&*format!("{}{attributes}{secure}", cookie_of(&response)))
        );
        assert_eq!(response.header("cache-control"), Some("no-store"));
    }

    let admin_cookie = cookie_of(&sign_in(&node.app, ADMIN_TOKEN).await);
    let deletion = format!("{}=; Max-Age=0; Path=/v1;", admin_cookie.split('=').next().unwrap_or_default());
    for (response, status, cookie_count) in [
        (sign_in(&node.app, VIEWER_TOKEN).header("Cookie", &admin_cookie).await, 200, 2),
        (with_session(node.delete("/v1/session"), &admin_cookie).await, 204, 1),
    ] {
        assert_eq!(
            (response.status, response.headers.get_all("set-cookie").iter().count()),
            (status, cookie_count)
        );
        assert!(
            response.header("set-cookie").is_some_and(|header| header.starts_with(&deletion)),
            "{response:?}"
        );
    }
}

#[tokio::test]
async fn a_copied_cookie_cannot_refund_on_any_node_after_signing_out() {
    let node = GatewayFixture::new(cluster_config("shop")).with_phone_product().await;
    let (other, order) = (node.other_node(cluster_config("shop")), node.buy("phone", "ann").await);
    let cookie = cookie_of(&sign_in(&node.app, SUPPORT_TOKEN).await);
    let refund = |key| {
        let request = other.post(&format!("/v1/orders/{order}/refunds")).idempotency_key(key);
        with_session(request.json(&json!({ "amount": 1 })), &cookie)
    };

    node.backend.inject_fault(Fault::Error(engine::SubmitError::Unavailable));
    let failed = with_session(node.delete("/v1/session"), &cookie).await;
    assert_eq!((failed.status, failed.header("set-cookie")), (503, None));
    refund("first").await.assert_status(202);

    assert_eq!(with_session(node.delete("/v1/session"), &cookie).await.status, 204);
    assert_eq!(viewer_request_status(&node, &cookie).await, 401);
    refund("second").await.assert_problem(401, "unauthenticated");
    other.get("/v1/cluster").bearer_token(SUPPORT_TOKEN).await.assert_status(200);
}

#[tokio::test]
async fn a_revoked_token_and_its_sessions_stop_working_but_the_last_admin_stays() {
    let node = GatewayFixture::new(cluster_config("shop"));
    let other = node.other_node(cluster_config("shop"));
    let cookie = cookie_of(&sign_in(&other.app, SUPPORT_TOKEN).await);
    let revoke = |name: &str| node.post(&format!("/v1/tokens/{name}/revoke")).bearer_token(ADMIN_TOKEN);
    revoke("nobody").await.assert_problem_detail(404, "not_found", &["token list"]);
    let revoked = revoke("ann%20lee").await.assert_status(200);
    assert!(revoked["name"] == "Ann Lee" && revoked["revoked_at"].is_string(), "{revoked}");

    let tokens = other.get("/v1/tokens").bearer_token(ADMIN_TOKEN).await.assert_status(200);
    assert_eq!(tokens["data"][5], revoked);
    assert_eq!(viewer_request_status(&other, &cookie).await, 401);
    sign_in(&other.app, SUPPORT_TOKEN).await.assert_problem_detail(401, "unauthenticated", &["revoked"]);
    other.get("/v1/cluster").bearer_token(SUPPORT_TOKEN).await.assert_problem(401, "unauthenticated");

    let [first, second] = [3, 4].map(|index| tokens["data"][index]["name"].as_str().expect("a name"));
    revoke(second).await.assert_status(200);
    revoke(first).await.assert_problem_detail(409, "conflict", &["last admin"]);
}

fn create_token(node: &GatewayFixture, name: &str, role: &str) -> TestRequest {
    node.post("/v1/tokens").bearer_token(ADMIN_TOKEN).json(&json!({ "name": name, "role": role }))
}

#[tokio::test]
async fn staff_token_has_its_role_on_every_node_until_it_is_revoked() {
    let node = GatewayFixture::new(cluster_config("shop"));
    let other = node.other_node(cluster_config("shop"));
    create_token(&node, "Shop", "service").await.assert_invalid_request(&["`role`"]);
    create_token(&node, "..", "viewer").await.assert_invalid_request(&["`name`"]);
    for _reuse_of_the_name in 0..2 {
        let token = create_token(&node, " Büro ", "support").await.string_field("token");
        let response = sign_in(&other.app, &token).await;
        assert_eq!(response.assert_status(200)["name"], "Büro");
        let cookie = cookie_of(&response);
        assert_eq!(viewer_request_status(&node, &cookie).await, 200);
        node.get("/v1/tokens").bearer_token(&token).await.assert_problem(403, "forbidden");
        create_token(&other, "BÜRO", "admin").await.assert_problem_detail(409, "conflict", &["this name"]);
        assert!(!node.get("/v1/tokens").bearer_token(ADMIN_TOKEN).await.text().contains(&token));

        node.admin_post("/v1/tokens/b%C3%BCro/revoke", "k").await.assert_status(200);
        assert_eq!(viewer_request_status(&node, &cookie).await, 401);
        let restarted = node.other_node(cluster_config("shop"));
        restarted.get("/v1/cluster").bearer_token(&token).await.assert_problem(503, "unavailable");
        sign_in(&restarted.app, &token).await.assert_problem(401, "unauthenticated");
    }
}

#[tokio::test]
async fn staff_session_needs_both_the_stored_key_and_the_token() {
    let node = GatewayFixture::new(cluster_config("shop"));
    let token = create_token(&node, "Desk", "viewer").await.string_field("token");
    let cookie = cookie_of(&sign_in(&node.app, &token).await);
    let (signed, proof) = cookie.rsplit_once('.').expect("a proof");
    for forged in [signed.to_owned(), format!("{signed}.{}", "0".repeat(32)), cookie.replace('=', "=1")] {
        assert_eq!(viewer_request_status(&node, &forged).await, 401, "{forged}");
    }
    let backup = node
        .backend
        .inspect_shard(engine::ShardId(0), |shard| Vec::from_iter(shard.snapshot().chunks()).concat());
    for text in [hex::encode(&backup), String::from_utf8_lossy(&backup).into_owned()] {
        assert!(!text.contains(proof) && !text.contains(&token["staff_".len()..]));
    }
}

#[tokio::test]
async fn staff_admin_does_not_replace_the_last_configured_one() {
    let mut api_tokens = ApiTokens::default();
    api_tokens.add(Role::Admin, None, ADMIN_TOKEN).expect("valid token");
    let node = GatewayFixture::new(Config { api_tokens, ..cluster_config("shop") });
    let configured = create_token(&node, "Owner", "admin").await.string_field("created_by");
    node.admin_post(&format!("/v1/tokens/{configured}/revoke"), "k").await.assert_problem(409, "conflict");
}
