//! Tests the CLI commands `access`, `queue`, `waitlist` and `draw` against a real node. `flashsale access`
//! selects how buyers get stock: by reserving directly, through a queue, or by a draw.

use std::time::Duration;

use cluster::{ApiRequest, ClusterSettings, TestRandomnessBeacon, wait_until};
use reqwest::Method;
use serde_json::{Value, json};

use crate::cli::catalog::CliFixture;
use crate::cli::cli_runner::{path_str, windows_encodings};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Starts a node that has one unit of the product `shoe`.
async fn start_with_product(randomness_beacon: Option<TestRandomnessBeacon>) -> CliFixture {
    let fixture = CliFixture::start_with(ClusterSettings {
        storage_node_count: 1,
        randomness_beacon,
        ..ClusterSettings::light_load()
    })
    .await;
    fixture.run_json("product put shoe --name Shoe --price 100 --currency EUR --stock 1 --payment external");
    fixture
}

/// Sends a buyer's request, and returns the response body.
async fn call_as_buyer(
    fixture: &CliFixture,
    method: Method,
    path: &str,
    buyer: &str,
    body: Option<Value>,
) -> Value {
    let request = ApiRequest::new(method, path).with_admin_token().buyer(buyer).idempotency_key(path);
    let request = if let Some(body) = body { request.body(body) } else { request };
    fixture.cluster.api.call(1, &request).await.body
}

fn field_values(object: &Value, names: &[&str]) -> Value {
    names.iter().map(|&name| object[name].clone()).collect()
}

#[tokio::test]
async fn queue_commands_change_settings_and_remove_or_admit_buyers() {
    let fixture = start_with_product(None).await;
    let call_queue_endpoint =
        async |method, buyer| call_as_buyer(&fixture, method, "/v1/groups/shoe/queue", buyer, None).await;
    let run_and_read_queue_settings = |line: &str| {
        let names = ["max_active", "admit_per_minute", "admission_seconds", "paused", "message"];
        field_values(&fixture.run_json(line)["queue"], &names)
    };
    fixture.run_expecting("access show shoes", 1, "group shoes");
    fixture.run_expecting("queue pause shoe", 1, "mode is `open`");
    let command_line =
        "access queue shoe --max-active 5 --admit-per-minute 60 --admission-seconds 2m --message Soon";
    let scheduled_command = format!("{command_line} --opens-at '27.11.2090 10:00' --timezone Europe/Berlin");
    fixture.run_expecting(&scheduled_command, 0, "2090-11-27T09:00:00");
    fixture.run_expecting(command_line, 0, "2090-11-27T09:00:00");
    assert_eq!(run_and_read_queue_settings("queue pause shoe"), json!([5, 60, 120, true, "Soon"]));
    assert_eq!(
        run_and_read_queue_settings("queue set shoe --max-active 7"),
        json!([7, 60, 120, true, "Soon"])
    );
    let repeated = "access queue shoe --max-active 7 --opens-at 2090-11-27T09:00:00Z";
    assert_eq!(run_and_read_queue_settings(repeated), json!([7, 60, 120, true, "Soon"]));
    fixture.run_expecting("access show shoe", 0, "scheduled, paused");
    fixture.run_json("queue set shoe --admit-per-minute off");
    fixture.run_json("queue message shoe --clear");
    assert_eq!(run_and_read_queue_settings("queue resume shoe"), json!([7, null, 120, false, null]));
    fixture.run_json("queue message shoe 'Two\nlines'");
    fixture.run_expecting("queue status shoe", 0, "message   Two\\nlines");

    for buyer in ["a/b?c#100%", "stays"] {
        assert_eq!(call_queue_endpoint(Method::POST, buyer).await["status"], "waiting");
    }
    fixture.run_expecting("queue list shoe --limit 1", 0, "more: --after 0-");
    fixture.run_expecting("queue export shoe --delimiter ;", 0, r#""stays";"waiting""#);
    assert_eq!(fixture.run_json("queue remove shoe a/b?c#100%")["removed"], true);
    assert_eq!(call_queue_endpoint(Method::GET, "a/b?c#100%").await["code"], "not_found");

    let rows: String = (0..2_001).map(|n| format!("\"Doe, Jo\";vip|{n}\n")).collect();
    let buyer_csv = format!("Name;Buyer ID\n\n{rows}Again;vip|0\n");
    let admit_command = |content: &[u8]| format!("queue admit shoe --file {}", fixture.write_file(content));
    fixture.run_expecting(&admit_command(format!("{buyer_csv}Last;not valid").as_bytes()), 2, "row 2005");
    assert_eq!(call_queue_endpoint(Method::GET, "vip|0").await["code"], "not_found", "nothing was sent");
    for content in windows_encodings(&buyer_csv) {
        assert_eq!(fixture.run_json(&admit_command(&content))["admitted"], 2_001);
    }
    for buyer in ["vip|0", "vip|1000", "vip|2000"] {
        assert_eq!(call_queue_endpoint(Method::GET, buyer).await["status"], "admitted");
    }
    fixture.run_expecting("queue admit shoe x x --dry-run", 0, "x\n");
    assert_eq!(call_queue_endpoint(Method::GET, "x").await["code"], "not_found");
    fixture.run_expecting("queue admit shoe x x --expires-at 2090-01-01T00:00Z", 0, "admitted 1 buyer");
    assert_eq!(call_queue_endpoint(Method::GET, "x").await["expires_at"], "2090-01-01T00:00:00.000Z");

    fixture.run_expecting("access open shoe", 1, "--force");
    assert_eq!(
        field_values(&fixture.run_json("access open shoe --force"), &["mode", "queue"]),
        json!(["open", null])
    );
}

#[tokio::test]
async fn operator_completes_a_draw_while_the_beacon_is_unreachable() {
    let randomness_beacon = TestRandomnessBeacon::start();
    randomness_beacon.set_relay_available(false);
    let fixture = start_with_product(Some(randomness_beacon.clone())).await;
    let command_line = "access draw shoe --closes-at 'in 3s' --draw-delay-seconds 3 --offer-seconds 1h";
    let draw = &fixture.run_json(command_line)["draw"];
    assert_eq!(draw["offer_seconds"], 3_600);
    let mut ticket = Value::Null;
    for buyer in ["a", "b"] {
        let body = Some(json!({ "product_id": "shoe" }));
        ticket =
            call_as_buyer(&fixture, Method::POST, "/v1/groups/shoe/draw/entries", buyer, body).await["ticket"].take();
    }
    let proof_path = fixture.cluster.file_path("proof.json");
    let download_command = format!("draw proof shoe --out '{}'", path_str(&proof_path));
    fixture.run_expecting(&download_command, 1, "409");
    assert!(!proof_path.exists());

    let has_status = async |status: &str| fixture.run_json("draw status shoe")["status"] == status;
    wait_until("the draw is committed", TIMEOUT, || has_status("committed")).await;
    let commitment =
        fixture.run_json("draw proof shoe")["commitment"].as_str().expect("a commitment").to_owned();
    fixture.run_expecting("draw status shoe", 0, &commitment);
    let round = draw["round"].as_u64().expect("a round");
    fixture.run_expecting(
        &format!("draw beacon shoe {}", hex::encode(randomness_beacon.sign(round + 1))),
        2,
        "signature",
    );
    let signed_round_json = draw::SignedRound { round, signature: randomness_beacon.sign(round) }.to_json();
    let [_, utf16, _] = windows_encodings(&signed_round_json);
    fixture.run_json(&format!("draw beacon shoe --file {}", fixture.write_file(utf16)));
    wait_until("the draw is done", TIMEOUT, || has_status("done")).await;

    let bytes = fixture.run_json(&download_command)["bytes"].as_u64();
    assert_eq!(bytes, Some(proof_path.metadata().expect("the proof exists").len()));
    let (proof, chain_path, ticket) =
        (proof_path.display(), randomness_beacon.chain_file(), ticket.as_str().expect("a ticket"));
    let chain = chain_path.display();
    let verify_command =
        format!("draw verify '{proof}' --chain '{chain}' --commitment {commitment} --ticket {ticket}");
    assert_eq!(field_values(&fixture.run_json(&verify_command), &["entries", "winners"]), json!([2, 1]));

    fixture.run_expecting("draw list shoe", 0, "won, held");
    fixture.run_expecting("draw export shoe", 0, "outcome");
    fixture.run_expecting("draw export shoe", 0, "held");
    fixture.run_expecting("draw export shoe", 0, ticket);
    fixture.run_expecting("waitlist list shoe", 0, "waiting         1  shoe");
    assert_eq!(
        field_values(&fixture.run_json("waitlist export shoe"), &["status", "position"]),
        json!(["waiting", 1])
    );
    assert_eq!(fixture.run_json("product list --search HOE")["data"][0]["id"], "shoe");
    assert_eq!(fixture.run_json("product list --search hat")["data"], json!([]));
    assert_eq!(fixture.run_json("access show shoe")["waitlisted"], 1);
    assert_eq!(fixture.run_json("waitlist clear shoe"), json!({ "product_id": "shoe", "cleared": true }));
    assert_eq!(fixture.run_json("access show shoe")["waitlisted"], 0);
}

#[tokio::test]
async fn commands_warn_about_effects_that_the_operator_may_not_expect() {
    let fixture = start_with_product(None).await;
    call_as_buyer(
        &fixture,
        Method::POST,
        "/v1/products/shoe/reservations",
        "ann",
        Some(json!({ "quantity": 1 })),
    )
    .await;
    fixture.run_json("product put cap --name Cap --price 100 --currency EUR --stock 1 --payment external");
    for (command_line, warning) in [
        ("access draw cap --closes-at 2090-01-01T00:00Z", ""),
        ("product pause cap", ""),
        ("access draw cap --closes-at 2090-01-01T00:00Z", "cap is paused"),
        ("product resume cap", ""),
        ("access open cap", ""),
        ("product schedule cap --opens-at '2090-07-01 10:00' --timezone EST", "America/New_York"),
        ("product schedule cap --opens-at '2090-01-01 10:00' --timezone EST", ""),
        ("product schedule cap --closes-at 2090-07-31 --timezone UTC", "that whole last day is lost"),
        ("product schedule cap --closes-at '2090-07-31 00:00' --timezone UTC", ""),
        ("access queue cap --max-active 5", ""),
        ("access queue cap --max-active 5 --opens-at 2090-01-01T15:00:00Z", ""),
        ("access queue shoe --max-active 5", ""),
        ("queue admit cap 1042.0 7", "1042.0 does not admit the buyer 1042"),
        ("queue admit cap 1042 1.5", ""),
        ("product archive shoe", "open holds for 1 of its units"),
        ("product archive cap", ""),
    ] {
        let stderr = fixture.run_expecting(command_line, 0, warning).stderr;
        assert_eq!(stderr.contains("warning"), !warning.is_empty(), "`{command_line}`: {stderr}");
    }
}

#[tokio::test]
async fn a_draw_that_closes_later_keeps_its_entries() {
    let fixture = start_with_product(None).await;
    let first = fixture.run_json("access draw shoe --closes-at 2090-01-01T00:00Z")["draw"].take();
    let body = Some(json!({ "product_id": "shoe" }));
    call_as_buyer(&fixture, Method::POST, "/v1/groups/shoe/draw/entries", "ann", body).await;
    fixture.run_expecting("access draw shoe --closes-at 2089-01-01T00:00Z", 1, "--force");
    let moved = fixture.run_json("access draw shoe --closes-at 2090-01-02T00:00Z")["draw"].take();
    assert_eq!(field_values(&moved, &["entries", "earlier_closing_times"]), json!([1, [first["closes_at"]]]));
    assert!(moved["round"].as_u64() > first["round"].as_u64(), "{moved}");
    fixture.run_expecting("access show shoe", 0, "moved from");
}

#[tokio::test]
async fn operator_limits_mailboxes_and_excludes_entrants() {
    let fixture = start_with_product(None).await;
    let enter = async |buyer| {
        let body = Some(json!({ "product_id": "shoe" }));
        call_as_buyer(&fixture, Method::POST, "/v1/groups/shoe/draw/entries", buyer, body).await
    };
    let command_line = "access draw shoe --closes-at 2090-01-01T00:00Z --one-entry-per-mailbox";
    fixture.run_expecting(command_line, 0, "one entry per mailbox");

    assert_eq!(enter("sam+0@sam.example").await["status"], "entered");
    assert_eq!(enter("sam+1@sam.example").await["reason"], "mailbox_entered");
    assert_eq!(enter("sue@sam.example").await["status"], "entered");

    fixture.run_expecting("draw clusters shoe", 0, "domain  sam.example");
    let draw = fixture.run_json("draw exclude shoe sue@sam.example nobody")["draw"].take();
    assert_eq!(field_values(&draw, &["entries", "excluded"]), json!([1, 1]));
    fixture.run_expecting("draw export shoe", 0, "excluded");
    fixture.run_expecting("draw exclude shoe SAM+0@sam.example", 0, "0 of 1 ids had an entry");

    assert_eq!(enter("kim@mail.cheat.example").await["status"], "entered");
    fixture.run_expecting("draw exclude shoe --domain example", 2, "like example.org");
    assert_eq!(fixture.run_json("draw exclude shoe --domain @Cheat.example")["draw"]["excluded"], 2);
    assert_eq!(enter("new@cheat.example").await["reason"], "excluded");
    fixture.run_expecting("draw clusters shoe", 0, "excluded domains: cheat.example");

    assert_eq!(enter("email:ann@fans.example").await["status"], "entered");
    assert_eq!(fixture.run_json("draw exclude shoe ann@fans.example")["draw"]["excluded"], 3);
    for (flag, is_limited) in [("", true), (" --one-entry-per-mailbox=false", false)] {
        let draw =
            fixture.run_json(&format!("access draw shoe --closes-at 2091-01-01T00:00Z{flag}"))["draw"].take();
        assert_eq!(draw["one_entry_per_mailbox"], is_limited);
    }
}
