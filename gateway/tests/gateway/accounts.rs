//! One person is one buyer, whichever id a node prefers for their token and whatever their address becomes.

use engine::UnixMillis;
use gateway::jwt::{ClaimsPolicy, JwtVerifier, KeySet};
use gateway::{BuyerAuth, Config};
use serde_json::{Value, json};

use crate::client::TestRequest;
use crate::email_sign_in::sign_in_config;
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, test_config};
use crate::jwt::{jwt_config, sign_claims};

const ANN: &str = "email:annlee@gmail.com";
const QUEUE: &str = "/v1/groups/phone/queue";

/// Returns a node that knows buyers by `sub`, one that has both kinds of sign-in, and Ann's token from a mail.
async fn nodes(defers_signatures: bool) -> (GatewayFixture, GatewayFixture, String) {
    let by_sub = GatewayFixture::new(jwt_config(ClaimsPolicy::default())).with_phone_product().await;
    let (Config { email_sign_in, .. }, tokens) = sign_in_config(10);
    let policy = ClaimsPolicy { uses_email: true, defers_signatures, ..ClaimsPolicy::default() };
    let by_email = by_sub.other_node(Config { email_sign_in, ..jwt_config(policy) });

    let mailed = tokens.issue(&ANN.parse().expect("an id"), UnixMillis(1), UnixMillis::NEVER);
    (by_sub, by_email, mailed.expect("a token"))
}

/// Returns a token that no node has verified yet.
fn token(sub: &str, email: &str, verified: Value) -> String {
    let jti = uuid::Uuid::new_v4().to_string();
    sign_claims(
        &json!({ "sub": sub, "email": email, "email_verified": verified, "exp": 9_999_999_999_u64, "jti": jti }),
    )
}

fn ann() -> String {
    token("u-1", "Ann.Lee@gmail.com", json!(true))
}

fn moved_ann() -> String {
    token("u-1", "ann@example.org", json!("true"))
}

fn reserve(node: &GatewayFixture, token: &str, key: &str) -> TestRequest {
    let request = node.post("/v1/products/phone/reservations").bearer_token(token);
    request.idempotency_key(key).json(&json!({ "quantity": 1 }))
}

async fn listed(node: &GatewayFixture, path: &str, token: &str, field: &str) -> Vec<Value> {
    let page = node.get(path).bearer_token(token).await.assert_status(200);
    page["data"].as_array().expect("a list").iter().map(|item| item[field].clone()).collect()
}

fn linked_email(node: &GatewayFixture, sub: &str) -> Option<engine::BuyerId> {
    let shard = "phone".parse::<engine::ProductId>().expect("an id").shard(crate::fake_backend::SHARD_COUNT);
    node.backend.inspect_shard(shard, |shard| shard.linked_email("phone", &sub.parse().expect("an id")))
}

async fn open_queue(node: &GatewayFixture) {
    let request = node.put("/v1/groups/phone/access").bearer_token(ADMIN_TOKEN);
    request.json(&json!({ "mode": "queue", "max_active": 5 })).await.assert_status(200);
}

#[tokio::test]
async fn address_has_one_limit_in_every_way_to_sign_in() {
    let (by_sub, by_email, mailed) = nodes(false).await;
    let hold = reserve(&by_email, &ann(), "1").buyer("u-1").await.assert_status(201);
    assert_eq!(hold["buyer_id"], ANN);

    reserve(&by_email, &mailed, "2").await.assert_problem(403, "limit_reached");
    assert_other_id(reserve(&by_email, &moved_ann(), "3")).await;
    assert_other_id(reserve(&by_sub, &ann(), "4")).await;
}

async fn assert_other_id(request: TestRequest) {
    assert_eq!(request.await.assert_problem(409, "conflict")["reason"], "other_buyer_id");
}

#[tokio::test]
async fn former_owner_of_an_address_cannot_act_for_its_new_owner() {
    let (_, by_email, mailed) = nodes(false).await;
    let first = reserve(&by_email, &ann(), "1").await.string_field("id");
    by_email.delete(&format!("/v1/reservations/{first}")).bearer_token(&ann()).await.assert_status(200);
    let hold = reserve(&by_email, &mailed, "2").await.string_field("id");

    assert_other_id(reserve(&by_email, &moved_ann(), "2")).await;
    assert!(listed(&by_email, "/v1/reservations?group=phone", &moved_ann(), "id").await.is_empty());
    let path = format!("/v1/reservations/{hold}");
    for request in [by_email.get(&path), by_email.delete(&path)] {
        request.bearer_token(&moved_ann()).await.assert_problem(404, "not_found");
    }
    by_email.get(&path).bearer_token(&mailed).await.assert_status(200);
}

#[tokio::test]
async fn buyer_keeps_what_they_got_under_their_sub() {
    let (by_sub, by_email, mailed) = nodes(false).await;
    let hold = reserve(&by_sub, &ann(), "1").await.string_field("id");
    let order = by_sub.confirm_payment(&hold, 99_900, "usd").await.string_field("order_id");
    while linked_email(&by_sub, "u-1").is_none() {
        tokio::task::yield_now().await;
    }

    assert_other_id(reserve(&by_email, &mailed, "2")).await;
    reserve(&by_email, &ann(), "3").await.assert_problem(403, "limit_reached");
    assert_eq!(reserve(&by_email, &ann(), "1").await.string_field("id"), hold, "the key is replayed");

    // In another sale she has the address, and the list has both.
    by_sub.create_product("case", json!({})).await;
    by_sub.buy("case", ANN).await;
    let mut buyers = listed(&by_email, "/v1/orders", &ann(), "buyer_id").await;
    buyers.sort_by_key(Value::to_string);
    assert_eq!(buyers, [ANN, "u-1"]);
    by_email.get(&format!("/v1/orders/{order}")).bearer_token(&ann()).await.assert_status(200);
    by_email.get(&format!("/v1/orders/{order}")).bearer_token(&mailed).await.assert_status(404);
}

#[tokio::test]
async fn person_has_one_place_on_all_nodes() {
    for joins_by_email in [false, true] {
        let (by_sub, by_email, _) = nodes(false).await;
        open_queue(&by_sub).await;
        let first = if joins_by_email { &by_email } else { &by_sub };
        first.post(QUEUE).bearer_token(&ann()).await.assert_status(200);

        for node in [&by_sub, &by_email] {
            assert_eq!(node.get(QUEUE).bearer_token(&ann()).await.assert_status(200)["status"], "admitted");
            node.post(QUEUE).bearer_token(&ann()).await.assert_status(200);

            // A place under `sub` stays with the account, and one under an address stays with that address.
            let moved = node.post(QUEUE).bearer_token(&moved_ann()).await;
            assert_eq!(moved.status, if joins_by_email { 409 } else { 200 });
        }
        let access = by_sub.get("/v1/groups/phone/access").bearer_token(ADMIN_TOKEN).await.assert_status(200);
        assert_eq!(access["queue"]["admitted_total"], 1);
        reserve(&by_email, &ann(), "1").await.assert_status(201);
        assert_eq!(by_email.delete(QUEUE).bearer_token(&ann()).await.status, 204);
    }
}

#[tokio::test]
async fn unverified_address_is_never_an_id() {
    let (by_sub, by_email, _) = nodes(false).await;
    reserve(&by_email, &ann(), "1").await.assert_status(201);
    let own = reserve(&by_sub, &token("u-2", "annlee@gmail.com", json!(false)), "1").await.assert_status(201);

    for verified in [json!(false), json!("false"), json!(1), Value::Null] {
        let token = token("u-2", "annlee@gmail.com", verified);
        assert_eq!(listed(&by_email, "/v1/reservations", &token, "id").await, [own["id"].clone()]);
        for request in [reserve(&by_email, &token, "2"), by_email.post(QUEUE).bearer_token(&token)] {
            assert_eq!(request.await.assert_problem(403, "forbidden")["reason"], "email_unverified");
        }
    }
    let posing = token(ANN, "eve@example.org", json!(false));
    by_email.get("/v1/orders").bearer_token(&posing).await.assert_problem_detail(
        401,
        "unauthenticated",
        &["email:"],
    );
}

#[tokio::test]
async fn sold_out_sale_links_nobody_and_replays_its_winner() {
    for defers_signatures in [false, true] {
        let (_, by_email, _) = nodes(defers_signatures).await;
        for buyer in 0..9 {
            let request = by_email.reservation_request("phone", &buyer.to_string(), "k", 1);
            request.bearer_token(ADMIN_TOKEN).await.assert_status(201);
        }
        let hold = reserve(&by_email, &ann(), "1").await.string_field("id");

        reserve(&by_email, &token("u-2", "bob@example.org", json!(true)), "1")
            .await
            .assert_problem(409, "sold_out");
        assert_eq!(linked_email(&by_email, "u-2"), None);
        assert_eq!(reserve(&by_email, &ann(), "1").await.string_field("id"), hold);
    }
}

#[tokio::test]
async fn list_of_addresses_needs_buyers_who_are_known_by_them() {
    let with_provider = |uses_email| {
        let policy = ClaimsPolicy { uses_email, ..ClaimsPolicy::default() };
        test_config(BuyerAuth::Jwt(JwtVerifier::with_fetched_keys(policy, KeySet::default())))
    };
    let by_sub = GatewayFixture::new(with_provider(false)).with_phone_product().await;
    open_queue(&by_sub).await;
    let send = |node: &GatewayFixture, path: &str, force| {
        let body = json!({ "buyer_ids": ["u-1", "Ann.Lee@gmail.com"], "force": force });
        node.post(&format!("/v1/groups/phone/{path}")).bearer_token(ADMIN_TOKEN).json(&body)
    };

    for path in ["queue/admissions", "draw/exclusions"] {
        send(&by_sub, path, false).await.assert_invalid_request(&[
            "buyer_ids[1]",
            "auth.jwt.buyer_id",
            "--force",
        ]);
    }
    send(&by_sub, "queue/admissions", true).await.assert_status(200);

    send(&by_sub.other_node(with_provider(true)), "queue/admissions", false).await.assert_status(200);
    assert_eq!(
        by_sub.get(QUEUE).bearer_token(ADMIN_TOKEN).buyer(ANN).await.assert_status(200)["status"],
        "admitted"
    );
}
