//! Tests a sale as one thing: its creation, its own limit, its state, the list of sales, and moving its draw.

use std::time::{Duration, UNIX_EPOCH};

use axum::http::Method;
use gateway::{BuyerAuth, Config, SalePageConfig};
use serde_json::{Value, json};

use crate::client::{TestRequest, TestResponse};
use crate::draw_proof::{close_and_commit_draw, open_draw};
use crate::fixture::{
    ADMIN_TOKEN, GatewayFixture, VIEWER_TOKEN, gateway_without_buyer_auth, product_body, test_config,
};

pub(crate) const DAY_SECS: u64 = 86_400;

/// Returns a sale with the sizes `m` and `l`, and with `fields` merged over it.
pub(crate) fn sale(group: &str, fields: Value) -> Value {
    let products = ["m", "l"].map(|size| product_body(json!({ "id": format!("{group}.{size}") })));
    let mut sale = json!({ "group": group, "products": products });
    sale.as_object_mut().expect("an object").extend(fields.as_object().cloned().unwrap_or_default());
    sale
}

pub(crate) async fn create(fixture: &GatewayFixture, key: &str, sale: &Value) -> TestResponse {
    fixture.post("/v1/groups").bearer_token(ADMIN_TOKEN).idempotency_key(key).json(sale).await
}

pub(crate) async fn read(fixture: &GatewayFixture, path: &str) -> Value {
    fixture.get(path).bearer_token(VIEWER_TOKEN).await.assert_status(200)
}

pub(crate) async fn schedule(fixture: &GatewayFixture, group: &str, times: Value) -> TestResponse {
    let request = fixture.post(&format!("/v1/groups/{group}/schedule")).bearer_token(ADMIN_TOKEN);
    request.idempotency_key(&times.to_string().replace(['"', ' '], "")).json(&times).await
}

pub(crate) fn time_in(fixture: &GatewayFixture, seconds: u64) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(fixture.backend.now().0 + seconds * 1_000);
    api_model::system_time_text(time)
}

#[tokio::test]
async fn sale_is_created_once_with_its_times_mode_and_limit() {
    let fixture = gateway_without_buyer_auth();
    let opens_at = time_in(&fixture, DAY_SECS);
    let mut body = sale(
        "cap",
        json!({
            "opens_at": opens_at,
            "settings": { "title": "Caps", "max_per_buyer": 2 },
            "access": { "mode": "queue", "max_active": 5 },
        }),
    );
    body["products"][1]["max_per_buyer"] = json!(1);

    let created = create(&fixture, "k1", &body).await;
    assert_eq!(created.assert_status(201)["max_per_buyer"], 2);
    assert_eq!(created.header("location"), Some("/v1/groups/cap"));
    for (id, limit) in [("cap.m", 2), ("cap.l", 1)] {
        let product = read(&fixture, &format!("/v1/products/{id}")).await;
        assert_eq!(json!([product["opens_at"], product["max_per_buyer"]]), json!([opens_at, limit]));
    }
    assert_eq!(read(&fixture, "/v1/groups/cap/access").await["queue"]["opens_at"], opens_at);

    let retry = create(&fixture, "k1", &body).await;
    assert_eq!(retry.text(), created.text());
    assert_eq!(retry.header("idempotent-replayed"), Some("true"));
    assert_eq!(create(&fixture, "k2", &body).await.assert_problem(409, "conflict")["reason"], "group_exists");
}

#[tokio::test]
async fn invalid_part_is_named_and_nothing_is_created() {
    let fixture = gateway_without_buyer_auth();
    let with_second = |fields| {
        let mut body = sale("cap", json!({}));
        body["products"][1] = product_body(fields);
        body
    };

    for (body, fragments) in [
        (sale("cap", json!({ "products": [] })), &["`products` must be a list of 1 to 500"][..]),
        (with_second(json!({})), &["products[1]", "`id` must be", "cap.m"]),
        (with_second(json!({ "id": "hat.l" })), &["products[1]", "`id` must be"]),
        (with_second(json!({ "id": "cap.m" })), &["`products[1].id`", "different"]),
        (with_second(json!({ "id": "cap.l", "stock": 2_000_000_000 })), &["`products[1].stock`"]),
        (with_second(json!({ "id": "cap.l", "lanes": 2 })), &["products[1]", "PUT /v1/products"]),
        (
            with_second(json!({ "id": "cap.l", "hold_seconds": 90_000, "payment": "none" })),
            &["products[1]", "hold_seconds"],
        ),
        (sale("cap", json!({ "settings": { "max_per_buyer": 0 } })), &["`settings.max_per_buyer`"]),
        (sale("cap", json!({ "settings": { "tax_rates": { "DE": 19 } } })), &["`settings`", "tax_included"]),
        (sale("cap", json!({ "access": { "mode": "queue" } })), &["`access`", "max_active"]),
        (
            sale("cap", json!({ "access": { "mode": "draw", "closes_at": "2020-01-01T00:00:00Z" } })),
            &["`access`", "closes_at"],
        ),
        (
            sale(
                "cap",
                json!({
                    "closes_at": "2099-01-01T00:00:00Z",
                    "access": { "mode": "draw", "closes_at": "2099-01-02T00:00:00Z" },
                }),
            ),
            &["`closes_at` must be after `access.closes_at`"],
        ),
        (
            sale("cap", json!({ "opens_at": "2099-01-02T00:00:00Z", "closes_at": "2099-01-01T00:00:00Z" })),
            &["`closes_at`"],
        ),
    ] {
        create(&fixture, "k", &body).await.assert_invalid_request(fragments);
    }
    fixture.get("/v1/products/cap.m").bearer_token(VIEWER_TOKEN).await.assert_problem(404, "not_found");
}

#[tokio::test]
async fn sale_limit_covers_a_size_that_is_added_later() {
    let fixture = gateway_without_buyer_auth();
    create(&fixture, "k", &sale("cap", json!({ "settings": { "max_per_buyer": 2 } })))
        .await
        .assert_status(201);
    fixture.reservation_request("cap.m", "ann", "first", 2).await.assert_status(201);

    fixture.create_product("cap.xl", json!({ "max_per_buyer": 2 })).await;
    fixture.reservation_request("cap.xl", "ann", "second", 1).await.assert_problem(403, "limit_reached");
    let with_lanes = fixture.put_product("cap.xxl", json!({ "lanes": 2 })).await;
    with_lanes.assert_problem_detail(409, "conflict", &["`max_per_buyer`", "`lanes`"]);

    let set_limit = async |limit: Option<u32>| {
        let patch = TestRequest::new(&fixture.app, Method::PATCH, "/v1/groups/cap").bearer_token(ADMIN_TOKEN);
        patch.json(&json!({ "max_per_buyer": limit })).await.assert_status(200)["warnings"].take()
    };
    assert!(set_limit(Some(3)).await.to_string().contains("of cap.xl is below 3"));
    assert_eq!(set_limit(Some(2)).await, Value::Null);
    set_limit(None).await;
    fixture.reservation_request("cap.xl", "ann", "third", 1).await.assert_status(201);
}

#[tokio::test]
async fn state_follows_the_products_that_are_closest_to_being_on_sale() {
    let config = Config { sale_page: Some(SalePageConfig::default()), ..test_config(BuyerAuth::Open) };
    let fixture = GatewayFixture::new(config);
    let state = async || read(&fixture, "/v1/groups/cap").await["state"].take();
    let opens_at = time_in(&fixture, DAY_SECS);
    create(&fixture, "k", &sale("cap", json!({ "opens_at": opens_at }))).await.assert_status(201);
    let group = read(&fixture, "/v1/groups/cap").await;
    assert_eq!(json!([group["state"], group["opens_at"]]), json!(["scheduled", opens_at]));
    assert_eq!(group["setup_warnings"], json!(["no_mail_server", "no_limit"]));

    // A presale does not open the sale.
    fixture.create_product("cap.vip", json!({ "requires_code": true })).await;
    assert_eq!(state().await, "scheduled");

    schedule(&fixture, "cap", json!({ "opens_at": null })).await.assert_status(200);
    fixture.admin_post("/v1/products/cap.l/pause", "pause").await.assert_status(200);
    fixture.buy("cap.m", "ann").await;
    let group = read(&fixture, "/v1/groups/cap").await;
    assert_eq!(group["state"], "on_sale");
    assert_eq!(group["setup_warnings"][0], "paused_products");
    assert_eq!(group["totals"]["stock"], json!({ "total": 30, "available": 29, "held": 0, "sold": 1 }));
    assert_eq!(fixture.get("/v1/shop/cap/stock").await.assert_status(200)["state"], "on_sale");

    for buyer in 0..9 {
        fixture.reserve("cap.m", &format!("buyer-{buyer}")).await;
    }
    assert_eq!(state().await, "paused");
    fixture.admin_post("/v1/products/cap.l/archive", "archive").await.assert_status(200);
    assert_eq!(state().await, "sold_out");
    let stock = read(&fixture, "/v1/groups/cap").await["totals"]["stock"].take();
    assert_eq!(
        stock,
        json!({ "total": 20, "available": 10, "held": 9, "sold": 1 }),
        "only the presale is left"
    );

    // A product's status hides its end while it is paused.
    fixture.admin_post("/v1/groups/cap/pause", "pause").await.assert_status(200);
    schedule(&fixture, "cap", json!({ "closes_at": "2020-01-01T00:00:00Z" })).await.assert_status(200);
    let group = read(&fixture, "/v1/groups/cap").await;
    assert_eq!(json!([group["state"], group["setup_warnings"]]), json!(["ended", null]));
}

#[tokio::test]
async fn external_payment_needs_no_provider_if_the_page_has_a_checkout() {
    for checkout_url in [None, Some("https://shop.example/pay".to_owned())] {
        let mut page = SalePageConfig::default();
        page.profile.checkout_url.clone_from(&checkout_url);
        let config = Config { sale_page: Some(page), ..test_config(BuyerAuth::Open) };
        let fixture = GatewayFixture::new(config);
        fixture.backend.with_provider(|provider| provider.is_configured = false);
        create(&fixture, "k", &sale("cap", json!({}))).await.assert_status(201);

        let warnings = read(&fixture, "/v1/groups/cap").await["setup_warnings"].to_string();
        assert_eq!(warnings.contains("no_payment_provider"), checkout_url.is_none());
    }
}

#[tokio::test]
async fn list_is_sorted_searched_and_paged() {
    let fixture = gateway_without_buyer_auth();
    for (group, fields) in [
        ("old", json!({ "settings": { "title": "Édition" } })),
        ("soon", json!({ "settings": { "title": "Autumn" }, "opens_at": time_in(&fixture, DAY_SECS) })),
        ("new", json!({})),
    ] {
        create(&fixture, "k", &sale(group, fields)).await.assert_status(201);
        fixture.backend.advance_secs(1);
    }

    for (query, expected) in [
        ("", &["new", "old", "soon"][..]),
        ("sort=newest", &["new", "soon", "old"]),
        ("sort=title", &["soon", "old", "new"]),
        ("sort=title&after=soon&limit=1", &["old"]),
        ("search=EDITION", &["old"]),
        ("search=soo", &["soon"]),
    ] {
        let page = read(&fixture, &format!("/v1/groups?{query}")).await;
        let groups = page["data"].as_array().expect("a list").iter().map(|sale| &sale["group"]);
        assert_eq!(json!(Vec::from_iter(groups)), json!(expected), "{query}");
        assert_eq!(page["has_more"], query.contains("limit"), "{query}");
    }
    fixture.get("/v1/groups?sort=size").bearer_token(VIEWER_TOKEN).await.assert_invalid_request(&["newest"]);
}

#[tokio::test]
async fn schedule_moves_a_draw_and_keeps_its_delay() {
    let fixture = gateway_without_buyer_auth();
    let day = |number| time_in(&fixture, number * DAY_SECS);
    let access = json!({ "mode": "draw", "closes_at": day(2), "draw_delay_seconds": 3_600 });
    create(&fixture, "k", &sale("cap", json!({ "opens_at": day(1), "access": access })))
        .await
        .assert_status(201);

    let times = json!({ "opens_at": day(8), "draw_closes_at": day(9) });
    assert_eq!(schedule(&fixture, "cap", times.clone()).await.assert_status(200)["warnings"], Value::Null);
    assert_eq!(schedule(&fixture, "cap", times.clone()).await.header("idempotent-replayed"), Some("true"));

    let draw = read(&fixture, "/v1/groups/cap/access").await["draw"].take();
    assert_eq!(json!({ "opens_at": draw["opens_at"], "draw_closes_at": draw["closes_at"] }), times);
    let time_of =
        |field: &str| api_model::parse_system_time(draw[field].as_str().expect(field)).expect("a time");
    let delay = time_of("round_due_at").duration_since(time_of("closes_at")).expect("a later time");
    assert!((3_600..3_610).contains(&delay.as_secs()), "{delay:?}");

    let too_early = schedule(&fixture, "cap", json!({ "draw_closes_at": day(7) })).await;
    too_early.assert_invalid_request(&["`draw_closes_at`"]);
    let too_late =
        schedule(&fixture, "cap", json!({ "closes_at": day(10), "draw_closes_at": day(11) })).await;
    too_late.assert_invalid_request(&["`closes_at` must be after `draw_closes_at`"]);
}

#[tokio::test]
async fn draw_with_entries_only_closes_later_and_a_committed_one_stays() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let closing_in = |seconds| json!({ "draw_closes_at": time_in(&fixture, seconds) });
    schedule(&fixture, "phone", closing_in(90)).await.assert_problem_detail(
        409,
        "conflict",
        &["not sold by a draw"],
    );

    open_draw(&fixture, &["ann"]).await;
    schedule(&fixture, "phone", closing_in(30)).await.assert_problem_detail(
        409,
        "buyers_waiting",
        &["only move later"],
    );
    let times = json!({ "opens_at": time_in(&fixture, 100), "draw_closes_at": time_in(&fixture, 120) });
    let moved = schedule(&fixture, "phone", times).await.assert_status(200);
    assert!(moved["warnings"].to_string().contains("stays open"), "{moved}");
    assert_eq!(read(&fixture, "/v1/groups/phone").await["state"], "entries_open");

    fixture.backend.advance_secs(60);
    close_and_commit_draw(&fixture);
    schedule(&fixture, "phone", closing_in(900)).await.assert_problem_detail(
        409,
        "conflict",
        &["committed", "another result"],
    );
    assert_eq!(read(&fixture, "/v1/groups/phone").await["state"], "drawing");
}

#[tokio::test]
async fn buyer_removes_a_line_of_a_held_cart() {
    let fixture = gateway_without_buyer_auth();
    let mut body = sale("cap", json!({ "settings": { "carts": true, "max_per_buyer": 4 } }));
    for index in 0..2 {
        body["products"][index]["buyer_can_edit"] = json!(true);
    }
    create(&fixture, "k", &body).await.assert_status(201);

    let lines = |lines: &[(&str, u32)]| json!({ "lines": Vec::from_iter(lines.iter().map(|(id, units)| json!({ "product_id": id, "quantity": units }))) });
    let cart = fixture.post("/v1/groups/cap/reservations").buyer("ann").idempotency_key("cart");
    let id = cart.json(&lines(&[("cap.m", 1), ("cap.l", 2)])).await.string_field("id");
    let patch = async |body: Value| {
        let request = TestRequest::new(&fixture.app, Method::PATCH, &format!("/v1/reservations/{id}"));
        request.buyer("ann").json(&body).await
    };

    patch(lines(&[("cap.l", 3)])).await.assert_invalid_request(&["`lines[0]`", "at most 2"]);
    patch(lines(&[("cap.l", 0)])).await.assert_invalid_request(&["every line to keep"]);
    patch(json!({ "quantity": 1 })).await.assert_problem_detail(409, "conflict", &["send `lines`"]);

    let hold = patch(lines(&[("cap.l", 1)])).await.assert_status(200);
    assert_eq!(json!([hold["product_id"], hold["quantity"], hold["amount"]]), json!(["cap.l", 1, 99_900]));
    assert_eq!(read(&fixture, "/v1/groups/cap").await["totals"]["stock"]["held"], 1);
}
