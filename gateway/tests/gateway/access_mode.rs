//! Tests the operator routes that manage a product group's waiting queue and set its access mode. The mode
//! decides how buyers get units: directly (`open`), through the queue (`queue`) or by draw (`draw`).

use axum::http::Method;
use engine::UnixMillis;
use serde_json::{Value, json};

use crate::client::TestRequest;
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, VIEWER_TOKEN, gateway_without_buyer_auth};

const ACCESS_MODE_PATH: &str = "/v1/groups/shoe/access";
const ADMISSIONS_PATH: &str = "/v1/groups/shoe/queue/admissions";
pub(crate) const QUEUE_PATH: &str = "/v1/groups/shoe/queue";

/// Creates the product `shoe.42`, and sets the access mode of its product group `shoe` to `settings`.
pub(crate) async fn with_shoe_group_in_mode(gateway: GatewayFixture, settings: Value) -> GatewayFixture {
    gateway.create_product("shoe.42", json!({})).await;
    set_access_mode(&gateway, &settings).await.assert_status(200);
    gateway
}

pub(crate) fn set_access_mode(gateway: &GatewayFixture, settings: &Value) -> TestRequest {
    gateway.put(ACCESS_MODE_PATH).bearer_token(ADMIN_TOKEN).json(settings)
}

pub(crate) fn patch_queue(gateway: &GatewayFixture, settings: &Value) -> TestRequest {
    TestRequest::new(&gateway.app, Method::PATCH, ACCESS_MODE_PATH).bearer_token(ADMIN_TOKEN).json(settings)
}

/// Returns the settings of a queue that admits one buyer at a time.
pub(crate) fn one_slot_queue_settings() -> Value {
    json!({ "mode": "queue", "max_active": 1 })
}

/// Returns a timestamp in the API's format that is `seconds` ahead of the test backend's clock.
pub(crate) fn timestamp_after_secs(gateway: &GatewayFixture, seconds: u64) -> String {
    let UnixMillis(now_ms) = gateway.backend.now();
    let time = std::time::UNIX_EPOCH + std::time::Duration::from_millis(now_ms + seconds * 1_000);
    api_model::system_time_text(time)
}

#[tokio::test]
async fn access_mode_defaults_to_open() {
    let gateway = gateway_without_buyer_auth();
    gateway.get(ACCESS_MODE_PATH).bearer_token(VIEWER_TOKEN).await.assert_problem_detail(
        404,
        "not_found",
        &["no products"],
    );
    set_access_mode(&gateway, &one_slot_queue_settings()).await.assert_problem_detail(
        404,
        "not_found",
        &["no products"],
    );
    gateway.create_product("shoe.42", json!({})).await;
    let open_mode_response =
        json!({ "group": "shoe", "mode": "open", "queue": null, "draw": null, "waitlisted": 0 });
    assert_eq!(
        gateway.get(ACCESS_MODE_PATH).bearer_token(VIEWER_TOKEN).await.assert_status(200),
        open_mode_response
    );

    let mode_response = set_access_mode(&gateway, &one_slot_queue_settings())
        .idempotency_key("queue")
        .await
        .assert_status(200);
    let defaults = json!({
        "max_active": 1, "admit_per_minute": null, "admission_seconds": 300, "opens_at": null,
        "max_waiting": 2_000_000, "paused": false, "message": null, "state": "admitting", "waiting": 0,
        "active": 0, "admitted_total": 0, "no_show_total": 0, "seed": null,
    });
    assert_eq!((&mode_response["mode"], &mode_response["queue"]), (&json!("queue"), &defaults));
    assert_eq!(
        gateway.get(ACCESS_MODE_PATH).bearer_token(VIEWER_TOKEN).await.assert_status(200),
        mode_response
    );
    assert_eq!(
        set_access_mode(&gateway, &json!({ "mode": "open" }))
            .idempotency_key("open")
            .await
            .assert_status(200),
        open_mode_response
    );

    // A late retry does not undo the newer change.
    let retry = set_access_mode(&gateway, &one_slot_queue_settings()).idempotency_key("queue");
    assert_eq!(retry.await.assert_status(200), mode_response);
    assert_eq!(
        gateway.get(ACCESS_MODE_PATH).bearer_token(VIEWER_TOKEN).await.assert_status(200),
        open_mode_response
    );
}

#[tokio::test]
async fn access_mode_and_queue_changes_require_the_admin_role() {
    let gateway = with_shoe_group_in_mode(gateway_without_buyer_auth(), one_slot_queue_settings()).await;
    let requests = || {
        [
            gateway.put(ACCESS_MODE_PATH).json(&one_slot_queue_settings()),
            TestRequest::new(&gateway.app, Method::PATCH, ACCESS_MODE_PATH).json(&json!({ "paused": true })),
            gateway.post(ADMISSIONS_PATH).json(&json!({ "buyer_ids": ["ann"] })),
            gateway.delete("/v1/groups/shoe/queue/buyers/ann"),
            gateway.delete("/v1/products/shoe.42/waitlist/entries"),
        ]
    };
    for request in requests() {
        request.bearer_token(SERVICE_TOKEN).await.assert_problem(403, "forbidden");
    }
    for request in requests().into_iter().chain([gateway.get(ACCESS_MODE_PATH)]) {
        request.buyer("ann").await.assert_problem(401, "unauthenticated");
    }
}

#[tokio::test]
async fn error_for_invalid_settings_names_the_field() {
    let gateway = with_shoe_group_in_mode(gateway_without_buyer_auth(), json!({ "mode": "open" })).await;
    gateway.backend.use_default_beacon();
    let (soon, later) = (timestamp_after_secs(&gateway, 60), timestamp_after_secs(&gateway, 120));
    for (settings, fragment) in [
        (json!({}), "`mode` is missing"),
        (json!({ "mode": "lottery" }), "`mode` must be one of"),
        (json!({ "mode": "open", "message": "hi" }), "`message` does not apply to the mode \"open\""),
        (json!({ "mode": "queue" }), "`max_active` must be"),
        (json!({ "mode": "queue", "max_active": 2_000_001 }), "`max_active`"),
        (json!({ "mode": "queue", "max_active": 1, "admit_per_minute": 0 }), "`admit_per_minute`"),
        (json!({ "mode": "queue", "max_active": 1, "admission_seconds": u64::MAX }), "`admission_seconds`"),
        (json!({ "mode": "queue", "max_active": 1, "max_waiting": 0 }), "`max_waiting`"),
        (json!({ "mode": "queue", "max_active": 1, "message": "\u{1b}[2J" }), "`message`"),
        (json!({ "mode": "queue", "max_active": 1, "opens_at": "noon" }), "`opens_at`"),
        (json!({ "mode": "queue", "max_active": 1, "closes_at": soon }), "`closes_at` does not apply"),
        (json!({ "mode": "draw" }), "`closes_at` must be"),
        (json!({ "mode": "draw", "closes_at": "2020-01-01T00:00:00Z" }), "`closes_at` must be in the future"),
        (json!({ "mode": "draw", "closes_at": soon, "opens_at": later }), "after `opens_at`"),
        (json!({ "mode": "draw", "closes_at": soon, "max_active": 1 }), "`max_active` does not apply"),
        (json!({ "mode": "draw", "closes_at": soon, "draw_delay_seconds": 59 }), "`draw_delay_seconds`"),
        (json!({ "mode": "draw", "closes_at": soon, "draw_delay_seconds": 604_801 }), "`draw_delay_seconds`"),
        (json!({ "mode": "draw", "closes_at": soon, "offer_seconds": 0 }), "`offer_seconds`"),
    ] {
        set_access_mode(&gateway, &settings).await.assert_invalid_request(&[fragment]);
    }
    set_access_mode(&gateway, &one_slot_queue_settings())
        .header("If-Match", "\"1\"")
        .await
        .assert_invalid_request(&["no precondition"]);
}

#[tokio::test]
async fn mode_change_that_discards_waiting_buyers_requires_force() {
    let gateway = with_shoe_group_in_mode(gateway_without_buyer_auth(), one_slot_queue_settings()).await;
    for buyer in ["ann", "bob", "cy"] {
        gateway.post(QUEUE_PATH).buyer(buyer).await.assert_status(200);
    }
    let refused = set_access_mode(&gateway, &json!({ "mode": "open" })).await;
    refused.assert_problem_detail(409, "buyers_waiting", &["force"]);
    assert_eq!(refused.json()["waiting"], 2);
    let enlarged_queue_response =
        set_access_mode(&gateway, &json!({ "mode": "queue", "max_active": 2 })).await.assert_status(200);
    assert_eq!(
        (&enlarged_queue_response["queue"]["active"], &enlarged_queue_response["queue"]["waiting"]),
        (&json!(2), &json!(1))
    );
    set_access_mode(&gateway, &json!({ "mode": "open", "force": true })).await.assert_status(200);
    assert_eq!(gateway.get(QUEUE_PATH).buyer("cy").await.assert_problem(409, "conflict")["mode"], "open");
}

#[tokio::test]
async fn patch_keeps_omitted_settings_and_resets_null_ones() {
    let gateway = with_shoe_group_in_mode(gateway_without_buyer_auth(), one_slot_queue_settings()).await;
    let settings = json!({
        "max_active": 7, "admit_per_minute": 60, "admission_seconds": 30, "max_waiting": 9, "paused": true,
        "message": "Back soon",
    });
    patch_queue(&gateway, &settings).await.assert_status(200);
    let mut expected = patch_queue(&gateway, &json!({})).await.assert_status(200)["queue"].take();
    for (name, value) in settings.as_object().expect("an object") {
        assert_eq!(&expected[name], value, "{name}");
    }
    let nulls = json!({ "admit_per_minute": null, "message": null, "admission_seconds": null });
    (expected["admit_per_minute"], expected["message"]) = (Value::Null, Value::Null);
    expected["admission_seconds"] = json!(300);
    assert_eq!(patch_queue(&gateway, &nulls).await.assert_status(200)["queue"], expected);

    patch_queue(&gateway, &json!({ "max_active": null })).await.assert_invalid_request(&["`max_active`"]);
    patch_queue(&gateway, &json!({ "mode": "open" })).await.assert_invalid_request(&["unknown field `mode`"]);
    set_access_mode(&gateway, &json!({ "mode": "open" })).await.assert_status(200);
    patch_queue(&gateway, &json!({ "paused": true })).await.assert_problem_detail(
        409,
        "conflict",
        &["`open`", "PUT"],
    );
}

#[tokio::test]
async fn editing_a_draw_keeps_its_entries_and_beacon_round() {
    for delay_seconds in [1, 604_800] {
        let gateway = with_shoe_group_in_mode(gateway_without_buyer_auth(), json!({ "mode": "open" })).await;
        let settings = json!({ "mode": "draw", "closes_at": "2099-01-01T00:00:00.250Z", "draw_delay_seconds": delay_seconds });
        let draw = set_access_mode(&gateway, &settings).await.assert_status(200)["draw"].take();
        assert_eq!(draw["round"], 4_070_908_800_u64 + delay_seconds + 1);
        let entry = gateway.post("/v1/groups/shoe/draw/entries").json(&json!({ "product_id": "shoe.42" }));
        entry.buyer("ann").await.assert_status(200);
        let edited = json!({
            "mode": "draw", "closes_at": draw["closes_at"], "opens_at": draw["opens_at"],
            "draw_delay_seconds": draw["draw_delay_seconds"], "offer_seconds": 90, "message": "Good luck",
        });
        let edited = set_access_mode(&gateway, &edited).await.assert_status(200)["draw"].take();
        let fields = ["round", "entries", "offer_seconds", "message"].map(|name| edited[name].clone());
        assert_eq!(fields, [draw["round"].clone(), json!(1), json!(90), json!("Good luck")]);
    }
}

#[tokio::test]
async fn buyers_admitted_by_an_operator_can_buy_before_the_queue_opens() {
    let gateway = gateway_without_buyer_auth();
    let settings =
        json!({ "mode": "queue", "max_active": 1, "opens_at": timestamp_after_secs(&gateway, 3_600) });
    let gateway = with_shoe_group_in_mode(gateway, settings).await;
    let admit = |body: Value| gateway.post(ADMISSIONS_PATH).bearer_token(ADMIN_TOKEN).json(&body);
    let expires_at = timestamp_after_secs(&gateway, 60);
    admit(json!({ "buyer_ids": ["ann"], "expires_at": expires_at })).await.assert_status(200);
    assert_eq!(gateway.get(QUEUE_PATH).buyer("ann").await.assert_status(200)["expires_at"], expires_at);
    gateway.reservation_request("shoe.42", "ann", "k", 1).await.assert_status(201);
    gateway.reservation_request("shoe.42", "bob", "k", 1).await.assert_problem(403, "not_admitted");

    let longest_ids = |count| (0..count).map(|number| format!("{number:0>255}")).collect::<Vec<_>>();
    admit(json!({ "buyer_ids": longest_ids(1_000) })).await.assert_status(200);
    for (body, fragment) in [
        (json!({ "buyer_ids": longest_ids(1_001) }), "1 to 1000"),
        (json!({ "buyer_ids": [] }), "1 to 1000"),
        (json!({ "buyer_ids": ["ann", "two words"] }), "`buyer_ids[1]`"),
        (json!({ "buyer_ids": ["[erased]"] }), "placeholder"),
        (json!({ "buyer_ids": ["ann"], "expires_at": "2020-01-01T00:00:00Z" }), "`expires_at`"),
    ] {
        admit(body).await.assert_invalid_request(&[fragment]);
    }
}

#[tokio::test]
async fn removing_an_admitted_buyer_admits_the_next_one() {
    let gateway = with_shoe_group_in_mode(gateway_without_buyer_auth(), one_slot_queue_settings()).await;
    for buyer in ["a/n%n", "bob"] {
        gateway.post(QUEUE_PATH).buyer(buyer).await.assert_status(200);
    }
    let remove =
        |id: &str| gateway.delete(&format!("/v1/groups/shoe/queue/buyers/{id}")).bearer_token(ADMIN_TOKEN);
    assert_eq!(remove("a%2Fn%25n").await.status, 204);
    remove("a%2Fn%25n").await.assert_problem(404, "not_found");
    remove("two%20words").await.assert_invalid_request(&["buyer id"]);
    remove("%FF").await.assert_invalid_request(&["buyer id"]);
    assert_eq!(gateway.get(QUEUE_PATH).buyer("bob").await.assert_status(200)["status"], "admitted");
}
