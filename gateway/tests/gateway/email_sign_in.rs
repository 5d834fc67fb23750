//! Tests the limits and buyer ids of sign-ins by email. `tests/e2e/sign_in.rs` covers the mail and the codes.

use std::time::Duration;

use axum::http::Method;
use engine::UnixMillis;
use engine::sign_in::SIGN_IN_SHARD;
use gateway::jwt::{ClaimsPolicy, JwtVerifier, KeySet};
use gateway::{BuyerAuth, Config, EmailSignInConfig, SignInTokens};
use serde_json::{Value, json};

use crate::bot_challenges::solve_proof_of_work;
use crate::client::TestRequest;
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, test_config};

/// Returns a configuration, and the signer of its buyers' tokens.
pub(crate) fn sign_in_config(pending_max: u32) -> (Config, SignInTokens) {
    let tokens = SignInTokens::default();
    tokens.update(&[1; 32], UnixMillis(0));
    let email_sign_in = Some(EmailSignInConfig {
        tokens: tokens.clone(),
        token_lifetime: Duration::from_secs(3_600),
        allowed_domains: Vec::new(),
        blocked_domains: Vec::new(),
        per_ip: "20/h".parse().ok(),
        pending_max,
    });
    let buyer_auth = BuyerAuth::Jwt(JwtVerifier::new(ClaimsPolicy::default(), KeySet::default()));
    (Config { email_sign_in, ..test_config(buyer_auth) }, tokens)
}

fn start(fixture: &GatewayFixture, client: &str, email: &str) -> TestRequest {
    fixture.post("/v1/sign-in").client_ip(client).idempotency_key("k").json(&json!({ "email": email }))
}

#[tokio::test]
async fn networks_of_one_customer_share_a_limit() {
    let fixture = GatewayFixture::new(sign_in_config(1_000).0);
    let mut accepted_count = 0;
    for number in 0..120 {
        let client = format!("2001:db8:1:{:x}::1", number / 9);
        let response = start(&fixture, &client, &format!("{number}@example.org")).await;
        accepted_count += usize::from(response.status == 202);
    }
    assert!((80..85).contains(&accepted_count), "{accepted_count} sign-ins needed no challenge");
    start(&fixture, "2001:db8:1:ff::1", "eve@example.org").await.assert_problem(403, "challenge_required");
    start(&fixture, "2001:db8:1:100::1", "ann@example.org").await.assert_status(202);
}

#[tokio::test]
async fn growing_backlog_challenges_everyone_before_it_refuses() {
    let fixture = GatewayFixture::new(sign_in_config(4).0);
    for (number, status_with_solution) in
        [None, None, Some(202), Some(202), Some(429)].into_iter().enumerate()
    {
        let request = || start(&fixture, &format!("198.51.100.{number}"), &format!("{number}@example.org"));
        let response = request().await;
        let Some(status) = status_with_solution else {
            response.assert_status(202);
            continue;
        };
        let solution = solve_proof_of_work(&response.assert_problem(403, "challenge_required"));
        assert_eq!(request().header("Challenge-Solution", &solution).await.status, status);
    }
}

#[tokio::test]
async fn address_of_another_mailbox_does_not_lock_a_buyer_out() {
    let fixture = GatewayFixture::new(sign_in_config(1_000).0);
    for number in 0..5 {
        start(&fixture, "198.51.100.1", &format!("bea.+{number}@outlook.com")).await.assert_status(202);
    }
    start(&fixture, "198.51.100.2", "bea@outlook.com").await.assert_status(202);
}

#[tokio::test]
async fn existing_id_wins_over_folding_in_sign_ins_lists_and_erasure() {
    let fixture = GatewayFixture::new(sign_in_config(1_000).0).with_phone_product().await;
    let old_order = fixture.buy("phone", "email:bea+old@hotmail.de").await;
    let folded_order = fixture.buy("phone", "email:bea@hotmail.de").await;
    for email in ["Bea+old@hotmail.de", "bea+new@hotmail.de"] {
        start(&fixture, "198.51.100.1", email).await.assert_status(202);
    }
    let mails =
        fixture.backend.inspect_shard(SIGN_IN_SHARD, |shard| shard.unmailed_sign_ins(UnixMillis(0), 9));
    let mut buyers = Vec::from_iter(mails.iter().map(|mail| &*mail.request.buyer));
    buyers.sort_unstable();
    assert_eq!(buyers, ["email:bea+old@hotmail.de", "email:bea@hotmail.de"]);

    let admin = |request: TestRequest, body: Value| request.bearer_token(ADMIN_TOKEN).json(&body);
    admin(fixture.put("/v1/groups/phone/access"), json!({ "mode": "queue", "max_active": 1 }))
        .await
        .assert_status(200);
    let list = json!({ "buyer_ids": ["bea+old@hotmail.de", "kim+new@outlook.fr", "pat@bücher.example"] });
    admin(fixture.post("/v1/groups/phone/queue/admissions"), list).await.assert_status(200);
    for buyer in ["bea+old@hotmail.de", "kim@outlook.fr", "pat@xn--bcher-kva.example"] {
        let place =
            fixture.get("/v1/groups/phone/queue").bearer_token(ADMIN_TOKEN).buyer(&format!("email:{buyer}"));
        assert_eq!(place.await.assert_status(200)["status"], "admitted");
    }
    let removal =
        fixture.delete("/v1/groups/phone/queue/buyers/bea+old@hotmail.de").bearer_token(ADMIN_TOKEN).await;
    assert!(removal.status < 300, "{}", removal.text());

    let erasure = json!({ "buyer_id": "bea+old@hotmail.de", "force": true });
    admin(fixture.post("/v1/buyers/erase"), erasure).await.assert_status(200);
    assert_eq!(fixture.get_order(&old_order).await["buyer_id"], "[erased]");
    assert_eq!(fixture.get_order(&folded_order).await["buyer_id"], "email:bea@hotmail.de");
}

/// Anyone can sign in, so a buyer's free order must not send mail to an address of their choice.
#[tokio::test]
async fn only_the_shop_can_name_the_address_of_a_free_order() {
    let (config, tokens) = sign_in_config(1);
    let fixture = GatewayFixture::new(config);
    fixture
        .create_product("cap", json!({ "payment": "none", "price": { "amount": 0, "currency": "usd" } }))
        .await;
    let token =
        tokens.issue(&"email:eve@example.org".parse().expect("an id"), UnixMillis(1), UnixMillis::NEVER);
    for (token, buyer, is_trusted) in
        [(&*token.expect("a token"), "email:eve@example.org", false), (ADMIN_TOKEN, "ben", true)]
    {
        let request =
            fixture.post("/v1/products/cap/purchases").bearer_token(token).buyer(buyer).idempotency_key("k");
        let response =
            request.json(&json!({ "quantity": 1, "metadata": { "email": "ann@example.org" } })).await;
        let order: engine::OrderId = response.string_field("order_id").parse().expect("an id");
        let check = || fixture.backend.inspect_shard(order.shard(), |shard| shard.is_email_trusted(order));
        assert_eq!(check(), is_trusted);
        for (metadata, is_trusted) in
            [(json!({ "name": "Ann" }), is_trusted), (json!({ "email": "a@example.org" }), true)]
        {
            let edit = TestRequest::new(&fixture.app, Method::PATCH, &format!("/v1/orders/{order}"))
                .bearer_token(ADMIN_TOKEN);
            edit.json(&json!({ "metadata": metadata })).await.assert_status(200);
            assert_eq!(check(), is_trusted);
        }
    }
}
