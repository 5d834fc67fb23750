//! Tests the public state of a lottery draw, its proof, and the submission of the signature that decides it.
//!
//! When a draw closes, the shard's leader publishes a commitment: a hash of the entries and the stock. A
//! public randomness beacon signs numbered rounds, and its signature of an agreed round picks the winners.

use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::backend::{BEACON_CHAIN, DRAW_COMMITMENT, Fault, ReplicaState, RequestGate, beacon_signature};
use crate::client::TestRequest;
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, open_auth_gateway, service_auth_gateway};

const DRAW_PATH: &str = "/v1/groups/phone/draw";
pub(crate) const PROOF_PATH: &str = "/v1/groups/phone/draw/proof";

/// Opens a draw for `phone` that closes in a minute, enters `buyers`, and returns the draw's beacon round.
pub(crate) async fn open_draw(shop: &GatewayFixture, buyers: &[&str]) -> u64 {
    let closes_at = UNIX_EPOCH + Duration::from_millis(shop.backend.now().0 + 60_000);
    let closes_at = humantime::format_rfc3339_millis(closes_at).to_string();
    let settings =
        json!({ "mode": "draw", "closes_at": closes_at, "offer_seconds": 90, "message": "Good luck" });
    let access =
        shop.put("/v1/groups/phone/access").token(ADMIN_TOKEN).json(&settings).await.assert_status(200);
    for buyer in buyers {
        let entry = shop.post("/v1/groups/phone/draw/entries").token(SERVICE_TOKEN).buyer(buyer);
        entry.json(&json!({ "product_id": "phone" })).await.assert_status(200);
    }
    access["draw"]["round"].as_u64().expect("a round")
}

pub(crate) fn close_and_commit_draw(shop: &GatewayFixture) {
    shop.backend.advance_secs(60);
    shop.backend.run_queue_and_draw_tasks();
}

/// Lets the gateway's cached copy of the draw expire, and returns the draw. The clock must be paused.
async fn current_draw(shop: &GatewayFixture) -> Value {
    tokio::time::advance(Duration::from_millis(300)).await;
    shop.get(DRAW_PATH).await.assert_status(200)
}

fn submit_beacon_signature(shop: &GatewayFixture, body: &Value) -> TestRequest {
    shop.post("/v1/groups/phone/draw/beacon").token(ADMIN_TOKEN).json(body)
}

fn signature_body(round: u64) -> Value {
    json!({ "signature": hex::encode(beacon_signature(round)) })
}

#[tokio::test(start_paused = true)]
async fn draw_is_public_in_every_phase() {
    let shop = service_auth_gateway();
    shop.create_product("phone", json!({ "stock": 1 })).await;
    shop.get(DRAW_PATH).await.assert_problem_detail(404, "not_found", &["no draw"]);
    let round = open_draw(&shop, &["ann", "bob"]).await;
    let response = shop.get(DRAW_PATH).await;
    let open = response.assert_status(200);
    assert_eq!(response.header("cache-control"), Some("public, max-age=1"));
    let expected = json!({
        "group": "phone", "status": "open", "opens_at": null, "closes_at": open["closes_at"],
        "chain": hex::encode(BEACON_CHAIN), "round": round, "round_due_at": open["round_due_at"], "entries": 2,
        "commitment": null, "committed_at": null, "late": false, "signature": null, "winners": 0,
        "offer_seconds": 90, "message": "Good luck", "draw_delay_seconds": 300,
    });
    assert_eq!(open, expected, "a new draw is found although the cache has none");

    close_and_commit_draw(&shop);
    let draw = current_draw(&shop).await;
    assert_eq!([&draw["status"], &draw["commitment"]], ["committed", &hex::encode(DRAW_COMMITMENT)]);
    assert_eq!([&draw["committed_at"], &draw["late"]], [&open["closes_at"], &json!(false)]);

    shop.backend.finish_draws();
    let draw = current_draw(&shop).await;
    assert_eq!([&draw["status"], &draw["signature"]], [&json!("done"), &signature_body(round)["signature"]]);
    assert_eq!([&draw["entries"], &draw["winners"]], [2, 1]);

    shop.backend.advance_secs(31 * 86_400);
    assert_eq!(current_draw(&shop).await["status"], "purged");
    shop.get(PROOF_PATH).await.assert_problem_detail(404, "not_found", &["deleted"]);
}

#[tokio::test]
async fn commitment_after_the_round_is_late() {
    let shop = open_auth_gateway().with_phone_product().await;
    open_draw(&shop, &["ann"]).await;
    shop.backend.advance_secs(600);
    shop.backend.run_queue_and_draw_tasks();
    assert_eq!(shop.get(DRAW_PATH).await.assert_status(200)["late"], true);
}

#[tokio::test]
async fn proof_has_one_version_per_phase() {
    let shop = service_auth_gateway().with_phone_product().await;
    shop.get(PROOF_PATH).await.assert_problem_detail(404, "not_found", &["no draw"]);
    open_draw(&shop, &["ann"]).await;
    assert_eq!(shop.get(PROOF_PATH).await.assert_problem(409, "conflict")["current_status"], "open");

    close_and_commit_draw(&shop);
    let committed = shop.get(PROOF_PATH).await;
    assert_eq!(committed.assert_status(200)["done"], false);
    assert_eq!(committed.header("cache-control"), Some("public, max-age=1"));
    let etag = committed.header("etag").expect("an ETag");

    shop.backend.set_replica_state(ReplicaState::Behind);
    let unavailable = shop.get(PROOF_PATH).await;
    unavailable.assert_problem_detail(503, "unavailable", &["preparing"]);
    assert!(unavailable.header("retry-after").is_some());
    for tags in [etag, &format!("\"other\", W/{etag}"), "*"] {
        let unchanged = shop.get(PROOF_PATH).header("If-None-Match", tags).await;
        assert_eq!((unchanged.status, unchanged.text(), unchanged.header("etag")), (304, "", Some(etag)));
    }

    shop.backend.set_replica_state(ReplicaState::Current);
    shop.backend.finish_draws();
    let done = shop.get(PROOF_PATH).header("If-None-Match", etag).await;
    assert_eq!(done.assert_status(200)["done"], true);
    assert_eq!(done.header("cache-control"), Some("public, max-age=60"));
}

#[tokio::test]
async fn requests_for_an_unfinished_proof_rarely_reach_the_leader() {
    let shop = service_auth_gateway().with_phone_product().await;
    open_draw(&shop, &["ann"]).await;
    close_and_commit_draw(&shop);
    for _ in 0..300 {
        shop.get(PROOF_PATH).await.assert_status(200);
    }
    let (_, leader) = shop.backend.local_and_leader_query_counts();
    assert!(leader < 150, "{leader} queries");
}

#[tokio::test]
async fn only_the_signature_of_the_round_decides_the_draw() {
    let shop = open_auth_gateway().with_phone_product().await;
    submit_beacon_signature(&shop, &signature_body(1)).await.assert_problem_detail(
        404,
        "not_found",
        &["no draw"],
    );
    let round = open_draw(&shop, &["ann"]).await;
    submit_beacon_signature(&shop, &signature_body(round)).await.assert_problem_detail(
        409,
        "conflict",
        &["no commitment"],
    );
    close_and_commit_draw(&shop);

    let as_service =
        shop.post("/v1/groups/phone/draw/beacon").token(SERVICE_TOKEN).json(&signature_body(round));
    as_service.await.assert_problem(403, "forbidden");
    for signature in ["", "ab", &"g".repeat(96), &"a".repeat(98)] {
        submit_beacon_signature(&shop, &json!({ "signature": signature }))
            .await
            .assert_invalid_request(&["96 hexadecimal"]);
    }
    submit_beacon_signature(&shop, &signature_body(round + 1))
        .await
        .assert_invalid_request(&[&format!("/public/{round}")]);
    let relay_answer = |round| json!({ "round": round, "randomness": "00", "signature": signature_body(round)["signature"] });
    submit_beacon_signature(&shop, &relay_answer(round + 1))
        .await
        .assert_invalid_request(&["`round`", &round.to_string()]);

    let access = submit_beacon_signature(&shop, &relay_answer(round)).await.assert_status(200);
    assert_eq!(access["draw"]["status"], "allocating");
    shop.backend.run_queue_and_draw_tasks();
    assert_eq!(
        submit_beacon_signature(&shop, &signature_body(round)).await.assert_status(200)["draw"]["status"],
        "done"
    );
    submit_beacon_signature(&shop, &signature_body(round + 1)).await.assert_invalid_request(&["`signature`"]);
}

#[tokio::test]
async fn submission_succeeds_if_the_leader_fetches_the_signature_first() {
    let shop = open_auth_gateway().with_phone_product().await;
    let round = open_draw(&shop, &["ann"]).await;
    close_and_commit_draw(&shop);
    let (read_gate, command_gate) = (RequestGate::new(), RequestGate::new());
    shop.backend.inject_fault(Fault::Blocked(read_gate.clone()));
    shop.backend.inject_fault(Fault::Blocked(command_gate.clone()));
    let submission = tokio::spawn(submit_beacon_signature(&shop, &signature_body(round)).send());
    read_gate.release_one();
    command_gate.wait_for_arrival().await;
    shop.backend.finish_draws();
    command_gate.release_one();
    assert_eq!(submission.await.expect("no panic").assert_status(200)["draw"]["status"], "done");
}
