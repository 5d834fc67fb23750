//! Tests how buyers enter a draw, leave it and read their result.

use engine::access::AccessCommand;
use engine::{Command, CommandResult, ProductId, ScopedIdempotencyKey};
use gateway::BuyerAuth;
use serde_json::{Value, json};

use crate::access_mode::{set_access_mode, timestamp_after_secs};
use crate::client::TestRequest;
use crate::fake_backend::{FakeBackend, SHARD_COUNT};
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, gateway_without_buyer_auth, test_config};

const DRAW_ENTRIES_PATH: &str = "/v1/groups/shoe/draw/entries";

/// Returns a gateway with a draw for one unit. The draw opens in 10 seconds and closes in 60. The public
/// random value that picks the winner is published 300 seconds after the close.
async fn gateway_with_scheduled_draw() -> GatewayFixture {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    fixture.create_product("shoe.42", json!({ "stock": 1, "max_per_buyer": 2 })).await;
    let (opens_at, closes_at) = (timestamp_after_secs(&fixture, 10), timestamp_after_secs(&fixture, 60));
    let settings =
        json!({ "mode": "draw", "opens_at": opens_at, "closes_at": closes_at, "offer_seconds": 90 });
    set_access_mode(&fixture, &settings).await.assert_status(200);
    fixture
}

fn enter_draw(fixture: &GatewayFixture, buyer: &str, product: &str, quantity: Option<u32>) -> TestRequest {
    fixture.post(DRAW_ENTRIES_PATH).buyer(buyer).json(&json!({ "product_id": product, "quantity": quantity }))
}

#[tokio::test]
async fn winner_gets_a_hold_and_loser_joins_the_waitlist() {
    let fixture = gateway_with_scheduled_draw().await;
    fixture.backend.advance_secs(10);
    let response = enter_draw(&fixture, "ann", "shoe.42", None).await;
    let ticket = response.string_field("ticket");
    assert!(ticket.len() == 64 && ticket.bytes().all(|digit| digit.is_ascii_hexdigit()), "{ticket}");
    let expected_entry = json!({
        "group": "shoe", "ticket": ticket, "product_id": "shoe.42", "quantity": 1, "status": "entered",
        "reservation_id": null, "expires_at": null,
    });
    assert_eq!(response.assert_status(200), expected_entry);
    assert_eq!(enter_draw(&fixture, "ann", "shoe.42", Some(1)).await.assert_status(200), expected_entry);
    assert_eq!(fixture.get(DRAW_ENTRIES_PATH).buyer("ann").await.assert_status(200), expected_entry);
    for buyer in ["bob", "cy"] {
        assert_ne!(enter_draw(&fixture, buyer, "shoe.42", None).await.assert_status(200)["ticket"], ticket);
    }
    assert_eq!(fixture.delete(DRAW_ENTRIES_PATH).buyer("cy").await.status, 204);
    fixture.get(DRAW_ENTRIES_PATH).buyer("cy").await.assert_problem(404, "not_found");

    fixture.backend.advance_secs(360);
    fixture.backend.finish_draws();
    let won = fixture.get(DRAW_ENTRIES_PATH).buyer("ann").await.assert_status(200);
    assert_eq!(
        (&won["status"], &won["expires_at"]),
        (&json!("won"), &json!(timestamp_after_secs(&fixture, 90)))
    );
    let reservation_path = format!("/v1/reservations/{}", won["reservation_id"].as_str().expect("an id"));
    assert_eq!(fixture.get(&reservation_path).buyer("ann").await.assert_status(200)["status"], "held");
    let lost = fixture.get(DRAW_ENTRIES_PATH).buyer("bob").await.assert_status(200);
    assert_eq!((&lost["status"], &lost["reservation_id"]), (&json!("lost"), &Value::Null));
    assert_eq!(
        fixture.get("/v1/products/shoe.42/waitlist").buyer("bob").await.assert_status(200)["position"],
        1
    );
    enter_draw(&fixture, "cy", "shoe.42", None).await.assert_problem_detail(
        409,
        "conflict",
        &["`done`", "waitlist"],
    );
}

#[tokio::test]
async fn refused_draw_requests_state_the_reason() {
    let fixture = gateway_with_scheduled_draw().await;
    enter_draw(&fixture, "ann", "shoe.42", None).await.assert_problem(403, "sale_not_started");
    fixture.backend.advance_secs(10);
    enter_draw(&fixture, "ann", "phone", None).await.assert_invalid_request(&["`product_id`", "group"]);
    enter_draw(&fixture, "ann", "shoe.42", Some(0)).await.assert_invalid_request(&["`quantity`"]);
    enter_draw(&fixture, "ann", "shoe.43", None).await.assert_problem(404, "not_found");
    enter_draw(&fixture, "ann", "shoe.42", Some(3)).await.assert_problem(403, "limit_reached");
    enter_draw(&fixture, "ann", "shoe.42", Some(2)).await.assert_status(200);
    enter_draw(&fixture, "ann", "shoe.42", Some(1)).await.assert_problem_detail(
        409,
        "conflict",
        &["already has an entry"],
    );
    let entry_request_without_draw =
        fixture.post("/v1/groups/phone/draw/entries").json(&json!({ "product_id": "phone" }));
    assert_eq!(entry_request_without_draw.buyer("ann").await.assert_problem(409, "conflict")["mode"], "open");
    fixture.reservation_request("shoe.42", "ann", "k", 1).await.assert_problem_detail(
        403,
        "not_admitted",
        &["draw/entries"],
    );

    fixture.backend.advance_secs(360);
    let restock = json!({ "delta": 1, "reason": "delivery" });
    for request in [
        enter_draw(&fixture, "bob", "shoe.42", None),
        fixture.delete(DRAW_ENTRIES_PATH).buyer("ann"),
        fixture
            .post("/v1/products/shoe.42/stock-adjustments")
            .bearer_token(ADMIN_TOKEN)
            .idempotency_key("k")
            .json(&restock),
        set_access_mode(&fixture, &json!({ "mode": "open", "force": true })),
    ] {
        assert_eq!(request.await.assert_problem(409, "conflict")["current_status"], "closed");
    }
}

#[tokio::test]
async fn operator_excludes_a_cluster_only_until_entries_close() {
    let fixture = gateway_with_scheduled_draw().await;
    let clusters = || fixture.get("/v1/groups/shoe/draw/clusters").bearer_token(ADMIN_TOKEN);
    let exclude = |ids: &Value| {
        fixture
            .post("/v1/groups/shoe/draw/exclusions")
            .bearer_token(ADMIN_TOKEN)
            .json(&json!({ "buyer_ids": ids }))
    };
    fixture.backend.advance_secs(10);
    for number in 0..30 {
        for buyer in [format!("sam+{number}@sam.example"), format!("fan{number}@fans.example")] {
            enter_draw(&fixture, &buyer, "shoe.42", None).await.assert_status(200);
        }
    }

    let found = clusters().await.assert_status(200);
    let sam = &found["mailboxes"][0];
    assert_eq!(json!([sam["name"], sam["entries"], found["complete"]]), json!(["sam@sam.example", 30, true]));
    assert_eq!([&found["domains"][0]["name"], &found["domains"][1]["name"]], ["fans.example", "sam.example"]);

    exclude(&json!([])).await.assert_invalid_request(&["`buyer_ids`"]);
    exclude(&sam["buyer_ids"]).await.assert_status(200);
    let draw = fixture.get("/v1/groups/shoe/draw").await.assert_status(200);
    assert_eq!(json!([draw["entries"], draw["excluded"]]), json!([30, 30]));
    assert_eq!(clusters().await.assert_status(200)["mailboxes"], json!([]));
    let again = enter_draw(&fixture, "sam+30@sam.example", "shoe.42", None).await;
    assert_eq!(again.assert_status(409)["reason"], "excluded");

    fixture.backend.advance_secs(50);
    exclude(&json!(["fan0@fans.example"])).await.assert_problem_detail(409, "conflict", &["closed"]);
}

const ANN: &str = "ann@mail.example";
const SIGNED_IN_ANN: &str = "email:ann@mail.example";

async fn gateway_with_open_draw_of_rules_5() -> GatewayFixture {
    let backend = FakeBackend::with_rules(5);
    let gateway = backend.clone().into_gateway(test_config(BuyerAuth::Open));
    let fixture = GatewayFixture { app: gateway.public_app(), backend, gateway };

    fixture.create_product("shoe.42", json!({})).await;
    let settings = json!({ "mode": "draw", "closes_at": timestamp_after_secs(&fixture, 60) });
    set_access_mode(&fixture, &settings).await.assert_status(200);
    fixture
}

fn exclude_with_key(fixture: &GatewayFixture, key: &str, body: &Value) -> TestRequest {
    fixture.post("/v1/groups/shoe/draw/exclusions").bearer_token(ADMIN_TOKEN).idempotency_key(key).json(body)
}

/// Submits an exclusion as a node of an older release does, and returns whether it was replayed. Release 0.5.0 lists the
/// named ids, and 0.6.0 adds their other spellings.
fn exclude_on_older_node(fixture: &GatewayFixture, key: &str, ids: &[impl AsRef<str>]) -> bool {
    let group = "shoe".parse().expect("an id");
    let shard = ProductId::from(&group).shard(SHARD_COUNT);
    let buyers = ids.iter().map(|id| id.as_ref().parse().expect("an id")).collect();
    let command = AccessCommand::ExcludeEntrants { group, extension: Default::default(), buyers };
    let key = ScopedIdempotencyKey {
        principal: "role admin".into(),
        route: "exclude shoe".into(),
        key: key.into(),
    };

    match fixture.backend.apply_command(shard, Command::Access(Box::new(command)), Some(key)) {
        CommandResult::Done { replayed, .. } => replayed,
        CommandResult::Refused(refusal) => panic!("{refusal:?}"),
    }
}

#[tokio::test]
async fn exclusion_of_an_older_release_replays_after_the_upgrade() {
    let fixture = gateway_with_open_draw_of_rules_5().await;
    enter_draw(&fixture, ANN, "shoe.42", None).await.assert_status(200);
    let bots = Vec::from_iter((0..600).map(|number| format!("{number}@bot.example")));
    let signed_in_bots = bots.iter().map(|bot| format!("email:{bot}"));
    let bots_under_rules_5 = Vec::from_iter(bots.iter().cloned().chain(signed_in_bots).take(1000));

    exclude_on_older_node(&fixture, "0.5.0", &[ANN]);
    exclude_on_older_node(&fixture, "0.6.0", &[ANN, SIGNED_IN_ANN]);
    exclude_on_older_node(&fixture, "0.5.0 long", &bots);
    exclude_on_older_node(&fixture, "0.6.0 long", &bots_under_rules_5);
    enter_draw(&fixture, "bo", "shoe.42", None).await.assert_status(200);

    fixture.backend.activate_rules(engine::OLDEST_SERVED_VERSION);
    for (key, ids) in [
        ("0.5.0", json!([ANN])),
        ("0.6.0", json!([ANN])),
        ("0.5.0 long", json!(bots)),
        ("0.6.0 long", json!(bots)),
    ] {
        let retry = exclude_with_key(&fixture, key, &json!({ "buyer_ids": ids })).await;
        assert_eq!(retry.assert_status(200)["draw"]["entries"], 0, "{key}: the first response predates bo");
        assert_eq!(retry.header("idempotent-replayed"), Some("true"), "{key}");

        for other in [json!(["bo"]), json!([ANN, "bo"]), json!([SIGNED_IN_ANN])] {
            let reuse = exclude_with_key(&fixture, key, &json!({ "buyer_ids": other })).await;
            reuse.assert_problem(422, "idempotency_key_reused");
        }
    }

    let with_domain = json!({ "buyer_ids": [ANN], "domains": ["bot.example"] });
    exclude_with_key(&fixture, "0.5.0", &with_domain).await.assert_problem(422, "idempotency_key_reused");
    assert_eq!(fixture.get(DRAW_ENTRIES_PATH).buyer("bo").await.assert_status(200)["status"], "entered");
}

#[tokio::test]
async fn outcome_of_a_win_outlives_its_reservation() {
    let fixture = gateway_with_scheduled_draw().await;
    fixture.backend.advance_secs(10);
    enter_draw(&fixture, "ann", "shoe.42", None).await.assert_status(200);
    fixture.backend.advance_secs(360);
    fixture.backend.finish_draws();

    for (seconds, outcome) in [(1, "held"), (90, "expired"), (3 * 86_400, "expired")] {
        fixture.backend.advance_secs(seconds);
        let page = fixture
            .get("/v1/groups/shoe/draw/entries/all")
            .bearer_token(ADMIN_TOKEN)
            .await
            .assert_status(200);
        assert_eq!([&page["data"][0]["status"], &page["data"][0]["outcome"]], ["won", outcome]);
    }
}
