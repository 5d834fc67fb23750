//! The public state of a draw (lottery), its proof, and the submission of the beacon's signature.
//!
//! When a draw closes, the leader publishes a commitment: a hash of the entries and the stock. A public
//! randomness beacon then decides the draw with its signature of an agreed round.

use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::backend::{BEACON_CHAIN, DRAW_COMMITMENT, Fault, Gate, Replica, beacon_signature};
use crate::client::TestRequest;
use crate::fixture::{ADMIN, Fixture, SERVICE, open_mode, service_mode};

const DRAW: &str = "/v1/groups/phone/draw";
pub(crate) const PROOF: &str = "/v1/groups/phone/draw/proof";

/// Opens a draw for `phone` that closes in a minute, enters `buyers`, and returns the draw's beacon round.
pub(crate) async fn open_draw(shop: &Fixture, buyers: &[&str]) -> u64 {
    let closes_at = UNIX_EPOCH + Duration::from_millis(shop.backend.now().0 + 60_000);
    let closes_at = humantime::format_rfc3339_millis(closes_at).to_string();
    let settings =
        json!({ "mode": "draw", "closes_at": closes_at, "offer_seconds": 90, "message": "Good luck" });
    let access = shop.put("/v1/groups/phone/access").token(ADMIN).json(&settings).await.assert_status(200);
    for buyer in buyers {
        let entry = shop.post("/v1/groups/phone/draw/entries").token(SERVICE).buyer(buyer);
        entry.json(&json!({ "product_id": "phone" })).await.assert_status(200);
    }
    access["draw"]["round"].as_u64().expect("a round")
}

pub(crate) fn close_and_commit(shop: &Fixture) {
    shop.backend.advance_secs(60);
    shop.backend.run_access_tasks();
}

/// Lets the gateway's cached copy of the draw expire, and returns the draw. The clock must be paused.
async fn current_draw(shop: &Fixture) -> Value {
    tokio::time::advance(Duration::from_millis(300)).await;
    shop.get(DRAW).await.assert_status(200)
}

fn submit(shop: &Fixture, body: &Value) -> TestRequest {
    shop.post("/v1/groups/phone/draw/beacon").token(ADMIN).json(body)
}

fn signed(round: u64) -> Value {
    json!({ "signature": hex::encode(beacon_signature(round)) })
}

#[tokio::test(start_paused = true)]
async fn draw_is_public_in_every_phase() {
    let shop = service_mode();
    shop.create_product("phone", json!({ "stock": 1 })).await;
    shop.get(DRAW).await.assert_detail(404, "not_found", &["no draw"]);
    let round = open_draw(&shop, &["ann", "bob"]).await;
    let response = shop.get(DRAW).await;
    let open = response.assert_status(200);
    assert_eq!(response.header("cache-control"), Some("public, max-age=1"));
    let expected = json!({
        "group": "phone", "status": "open", "opens_at": null, "closes_at": open["closes_at"],
        "chain": hex::encode(BEACON_CHAIN), "round": round, "round_due_at": open["round_due_at"], "entries": 2,
        "commitment": null, "committed_at": null, "late": false, "signature": null, "winners": 0,
        "offer_seconds": 90, "message": "Good luck", "draw_delay_seconds": 300,
    });
    assert_eq!(open, expected, "a new draw is found although the cache has none");

    close_and_commit(&shop);
    let draw = current_draw(&shop).await;
    assert_eq!([&draw["status"], &draw["commitment"]], ["committed", &hex::encode(DRAW_COMMITMENT)]);
    assert_eq!([&draw["committed_at"], &draw["late"]], [&open["closes_at"], &json!(false)]);

    shop.backend.finish_draws();
    let draw = current_draw(&shop).await;
    assert_eq!([&draw["status"], &draw["signature"]], [&json!("done"), &signed(round)["signature"]]);
    assert_eq!([&draw["entries"], &draw["winners"]], [2, 1]);

    shop.backend.advance_secs(31 * 86_400);
    assert_eq!(current_draw(&shop).await["status"], "purged");
    shop.get(PROOF).await.assert_detail(404, "not_found", &["deleted"]);
}

#[tokio::test]
async fn commitment_after_the_round_is_late() {
    let shop = open_mode().with_phone().await;
    open_draw(&shop, &["ann"]).await;
    shop.backend.advance_secs(600);
    shop.backend.run_access_tasks();
    assert_eq!(shop.get(DRAW).await.assert_status(200)["late"], true);
}

#[tokio::test]
async fn proof_has_one_version_per_phase() {
    let shop = service_mode().with_phone().await;
    shop.get(PROOF).await.assert_detail(404, "not_found", &["no draw"]);
    open_draw(&shop, &["ann"]).await;
    assert_eq!(shop.get(PROOF).await.assert_problem(409, "conflict")["current_status"], "open");

    close_and_commit(&shop);
    let committed = shop.get(PROOF).await;
    assert_eq!(committed.assert_status(200)["done"], false);
    assert_eq!(committed.header("cache-control"), Some("public, max-age=1"));
    let etag = committed.header("etag").expect("an ETag");

    shop.backend.set_replica(Replica::Behind);
    let unavailable = shop.get(PROOF).await;
    unavailable.assert_detail(503, "unavailable", &["preparing"]);
    assert!(unavailable.header("retry-after").is_some());
    for tags in [etag, &format!("\"other\", W/{etag}"), "*"] {
        let unchanged = shop.get(PROOF).header("If-None-Match", tags).await;
        assert_eq!((unchanged.status, unchanged.text(), unchanged.header("etag")), (304, "", Some(etag)));
    }

    shop.backend.set_replica(Replica::Current);
    shop.backend.finish_draws();
    let done = shop.get(PROOF).header("If-None-Match", etag).await;
    assert_eq!(done.assert_status(200)["done"], true);
    assert_eq!(done.header("cache-control"), Some("public, max-age=60"));
}

#[tokio::test]
async fn requests_for_an_unfinished_proof_rarely_reach_the_leader() {
    let shop = service_mode().with_phone().await;
    open_draw(&shop, &["ann"]).await;
    close_and_commit(&shop);
    for _ in 0..300 {
        shop.get(PROOF).await.assert_status(200);
    }
    let (_, leader) = shop.backend.local_and_leader_queries();
    assert!(leader < 150, "{leader} queries");
}

#[tokio::test]
async fn only_the_signature_of_the_round_decides_the_draw() {
    let shop = open_mode().with_phone().await;
    submit(&shop, &signed(1)).await.assert_detail(404, "not_found", &["no draw"]);
    let round = open_draw(&shop, &["ann"]).await;
    submit(&shop, &signed(round)).await.assert_detail(409, "conflict", &["no commitment"]);
    close_and_commit(&shop);

    let as_service = shop.post("/v1/groups/phone/draw/beacon").token(SERVICE).json(&signed(round));
    as_service.await.assert_problem(403, "forbidden");
    for signature in ["", "ab", &"g".repeat(96), &"a".repeat(98)] {
        submit(&shop, &json!({ "signature": signature })).await.assert_invalid(&["96 hexadecimal"]);
    }
    submit(&shop, &signed(round + 1)).await.assert_invalid(&[&format!("/public/{round}")]);
    let relay_answer =
        |round| json!({ "round": round, "randomness": "00", "signature": signed(round)["signature"] });
    submit(&shop, &relay_answer(round + 1)).await.assert_invalid(&["`round`", &round.to_string()]);

    let access = submit(&shop, &relay_answer(round)).await.assert_status(200);
    assert_eq!(access["draw"]["status"], "allocating");
    shop.backend.run_access_tasks();
    assert_eq!(submit(&shop, &signed(round)).await.assert_status(200)["draw"]["status"], "done");
    submit(&shop, &signed(round + 1)).await.assert_invalid(&["`signature`"]);
}

#[tokio::test]
async fn submission_succeeds_if_the_leader_fetches_the_signature_first() {
    let shop = open_mode().with_phone().await;
    let round = open_draw(&shop, &["ann"]).await;
    close_and_commit(&shop);
    let (read, command) = (Gate::new(), Gate::new());
    shop.backend.inject(Fault::Blocked(read.clone()));
    shop.backend.inject(Fault::Blocked(command.clone()));
    let submission = tokio::spawn(submit(&shop, &signed(round)).send());
    read.release_one();
    command.wait_for_arrival().await;
    shop.backend.finish_draws();
    command.release_one();
    assert_eq!(submission.await.expect("no panic").assert_status(200)["draw"]["status"], "done");
}
