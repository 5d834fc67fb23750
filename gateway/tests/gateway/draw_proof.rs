//! Tests the public state of a draw, its proof, and the submission of the signature that decides it.
//!
//! When a draw closes, the shard's leader publishes a commitment: a hash of the entries and the stock. A
//! public randomness beacon signs numbered rounds, and its signature of an agreed round picks the winners.

use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::client::TestRequest;
use crate::fake_backend::{
    BEACON_CHAIN_HASH, DRAW_COMMITMENT, Fault, ReplicaState, RequestGate, beacon_signature,
};
use crate::fixture::{
    ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, gateway_without_buyer_auth, service_auth_gateway,
};

const DRAW_PATH: &str = "/v1/groups/phone/draw";
pub(crate) const PROOF_PATH: &str = "/v1/groups/phone/draw/proof";

/// Opens a draw for `phone` that closes in a minute, enters `buyers`, and returns the draw's beacon round.
pub(crate) async fn open_draw(fixture: &GatewayFixture, buyers: &[&str]) -> u64 {
    let closes_at = UNIX_EPOCH + Duration::from_millis(fixture.backend.now().0 + 60_000);
    let closes_at = api_model::system_time_text(closes_at);
    let settings =
        json!({ "mode": "draw", "closes_at": closes_at, "offer_seconds": 90, "message": "Good luck" });
    let group_status = fixture
        .put("/v1/groups/phone/access")
        .bearer_token(ADMIN_TOKEN)
        .json(&settings)
        .await
        .assert_status(200);
    for buyer in buyers {
        let entry = fixture.post("/v1/groups/phone/draw/entries").bearer_token(SERVICE_TOKEN).buyer(buyer);
        entry.json(&json!({ "product_id": "phone" })).await.assert_status(200);
    }
    group_status["draw"]["round"].as_u64().expect("a round")
}

pub(crate) fn close_and_commit_draw(fixture: &GatewayFixture) {
    fixture.backend.advance_secs(60);
    fixture.backend.run_queue_and_draw_tasks();
}

/// Lets the gateway's cached copy of the draw expire, and returns the draw. Tokio's clock must be paused.
async fn current_draw(fixture: &GatewayFixture) -> Value {
    tokio::time::advance(Duration::from_millis(300)).await;
    fixture.get(DRAW_PATH).await.assert_status(200)
}

fn submit_beacon_signature(fixture: &GatewayFixture, body: &Value) -> TestRequest {
    fixture.post("/v1/groups/phone/draw/beacon").bearer_token(ADMIN_TOKEN).json(body)
}

fn signature_body(round: u64) -> Value {
    json!({ "signature": hex::encode(beacon_signature(round)) })
}

#[tokio::test(start_paused = true)]
async fn draw_is_public_in_every_phase() {
    let fixture = service_auth_gateway();
    fixture.create_product("phone", json!({ "stock": 1 })).await;
    fixture.get(DRAW_PATH).await.assert_problem_detail(404, "not_found", &["no draw"]);
    let round = open_draw(&fixture, &["ann", "bob"]).await;
    let response = fixture.get(DRAW_PATH).await;
    let open_draw_json = response.assert_status(200);
    assert_eq!(response.header("cache-control"), Some("public, max-age=1"));
    let expected = json!({
        "group": "phone", "status": "open", "opens_at": null, "closes_at": open_draw_json["closes_at"],
        "chain": hex::encode(BEACON_CHAIN_HASH), "round": round, "round_due_at": open_draw_json["round_due_at"], "entries": 2,
        "commitment": null, "committed_at": null, "late": false, "signature": null, "winners": 0,
        "offer_seconds": 90, "message": "Good luck", "draw_delay_seconds": 300, "earlier_closing_times": [],
        "excluded": 0, "one_entry_per_mailbox": false,
    });
    assert_eq!(open_draw_json, expected, "a new draw is found although the cache has none");

    close_and_commit_draw(&fixture);
    let draw = current_draw(&fixture).await;
    assert_eq!([&draw["status"], &draw["commitment"]], ["committed", &hex::encode(DRAW_COMMITMENT)]);
    assert_eq!([&draw["committed_at"], &draw["late"]], [&open_draw_json["closes_at"], &json!(false)]);

    fixture.backend.finish_draws();
    let draw = current_draw(&fixture).await;
    assert_eq!([&draw["status"], &draw["signature"]], [&json!("done"), &signature_body(round)["signature"]]);
    assert_eq!([&draw["entries"], &draw["winners"]], [2, 1]);

    fixture.backend.advance_secs(31 * 86_400);
    assert_eq!(current_draw(&fixture).await["status"], "purged");
    fixture.get(PROOF_PATH).await.assert_problem_detail(404, "not_found", &["deleted"]);
}

#[tokio::test]
async fn commitment_made_after_the_beacon_round_is_marked_late() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    open_draw(&fixture, &["ann"]).await;
    fixture.backend.advance_secs(600);
    fixture.backend.run_queue_and_draw_tasks();
    assert_eq!(fixture.get(DRAW_PATH).await.assert_status(200)["late"], true);
}

#[tokio::test]
async fn proof_etag_changes_only_with_the_draw_phase() {
    let fixture = service_auth_gateway().with_phone_product().await;
    fixture.get(PROOF_PATH).await.assert_problem_detail(404, "not_found", &["no draw"]);
    open_draw(&fixture, &["ann"]).await;
    assert_eq!(fixture.get(PROOF_PATH).await.assert_problem(409, "conflict")["current_status"], "open");

    close_and_commit_draw(&fixture);
    let committed = fixture.get(PROOF_PATH).await;
    assert_eq!(committed.assert_status(200)["done"], false);
    assert_eq!(committed.header("cache-control"), Some("public, max-age=1"));
    let etag = committed.header("etag").expect("an ETag");

    fixture.backend.set_replica_state(ReplicaState::Behind);
    let unavailable = fixture.get(PROOF_PATH).await;
    unavailable.assert_problem_detail(503, "unavailable", &["preparing"]);
    assert!(unavailable.header("retry-after").is_some());
    for tags in [etag, &format!("\"other\", W/{etag}"), "*"] {
        let unchanged = fixture.get(PROOF_PATH).header("If-None-Match", tags).await;
        assert_eq!((unchanged.status, unchanged.text(), unchanged.header("etag")), (304, "", Some(etag)));
    }

    fixture.backend.set_replica_state(ReplicaState::Current);
    fixture.backend.finish_draws();
    let done = fixture.get(PROOF_PATH).header("If-None-Match", etag).await;
    assert_eq!(done.assert_status(200)["done"], true);
    assert_eq!(done.header("cache-control"), Some("public, max-age=60"));
}

#[tokio::test]
async fn requests_for_an_unfinished_proof_rarely_reach_the_leader() {
    let fixture = service_auth_gateway().with_phone_product().await;
    open_draw(&fixture, &["ann"]).await;
    close_and_commit_draw(&fixture);
    for _ in 0..300 {
        fixture.get(PROOF_PATH).await.assert_status(200);
    }
    let (_, leader_query_count) = fixture.backend.local_and_leader_query_counts();
    assert!(leader_query_count < 150, "{leader_query_count} queries");
}

#[tokio::test]
async fn only_the_signature_of_the_round_decides_the_draw() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    submit_beacon_signature(&fixture, &signature_body(1)).await.assert_problem_detail(
        404,
        "not_found",
        &["no draw"],
    );
    let round = open_draw(&fixture, &["ann"]).await;
    submit_beacon_signature(&fixture, &signature_body(round)).await.assert_problem_detail(
        409,
        "conflict",
        &["no commitment"],
    );
    close_and_commit_draw(&fixture);

    let request_with_service_token =
        fixture.post("/v1/groups/phone/draw/beacon").bearer_token(SERVICE_TOKEN).json(&signature_body(round));
    request_with_service_token.await.assert_problem(403, "forbidden");
    for signature in ["", "ab", &"g".repeat(96), &"a".repeat(98)] {
        submit_beacon_signature(&fixture, &json!({ "signature": signature }))
            .await
            .assert_invalid_request(&["96 hexadecimal"]);
    }
    submit_beacon_signature(&fixture, &signature_body(round + 1))
        .await
        .assert_invalid_request(&[&format!("/public/{round}")]);
    let beacon_relay_response = |round| json!({ "round": round, "randomness": "00", "signature": signature_body(round)["signature"] });
    submit_beacon_signature(&fixture, &beacon_relay_response(round + 1))
        .await
        .assert_invalid_request(&["`round`", &round.to_string()]);

    let group_status =
        submit_beacon_signature(&fixture, &beacon_relay_response(round)).await.assert_status(200);
    assert_eq!(group_status["draw"]["status"], "allocating");
    fixture.backend.run_queue_and_draw_tasks();
    assert_eq!(
        submit_beacon_signature(&fixture, &signature_body(round)).await.assert_status(200)["draw"]["status"],
        "done"
    );
    submit_beacon_signature(&fixture, &signature_body(round + 1))
        .await
        .assert_invalid_request(&["`signature`"]);
}

#[tokio::test]
async fn submission_succeeds_if_the_leader_fetches_the_signature_first() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let round = open_draw(&fixture, &["ann"]).await;
    close_and_commit_draw(&fixture);
    let (read_gate, command_gate) = (RequestGate::new(), RequestGate::new());
    fixture.backend.inject_fault(Fault::Blocked(read_gate.clone()));
    fixture.backend.inject_fault(Fault::Blocked(command_gate.clone()));
    let submission = tokio::spawn(submit_beacon_signature(&fixture, &signature_body(round)).send());
    read_gate.release_one();
    command_gate.wait_for_arrival().await;
    fixture.backend.finish_draws();
    command_gate.release_one();
    assert_eq!(submission.await.expect("no panic").assert_status(200)["draw"]["status"], "done");
}
