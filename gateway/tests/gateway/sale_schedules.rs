//! Tests what products, queues and draws take from their sale: its times, its pause and its limit.

use axum::http::Method;
use gateway::{BuyerAuth, Config, SalePageConfig};
use serde_json::{Value, json};

use crate::client::{TestRequest, TestResponse};
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, test_config};
use crate::whole_sales::{DAY_SECS, create, read, sale, schedule, time_in};

fn shop() -> GatewayFixture {
    GatewayFixture::new(Config { sale_page: Some(SalePageConfig::default()), ..test_config(BuyerAuth::Open) })
}

fn in_days(fixture: &GatewayFixture, days: u64) -> String {
    time_in(fixture, days * DAY_SECS)
}

/// Creates the sale `cap`, with the sizes `m` and `l`.
async fn create_cap(fixture: &GatewayFixture, fields: Value) {
    create(fixture, "k", &sale("cap", fields)).await.assert_status(201);
}

async fn admin(fixture: &GatewayFixture, method: Method, path: &str, body: Value) -> TestResponse {
    let request = TestRequest::new(&fixture.app, method, &format!("/v1/groups/cap{path}"));
    request.bearer_token(ADMIN_TOKEN).idempotency_key(&uuid::Uuid::new_v4().to_string()).json(&body).await
}

/// Returns a field of each product of `cap`, in the order of their ids.
async fn each(fixture: &GatewayFixture, field: &str) -> Value {
    let list = read(fixture, "/v1/products?group=cap&consistent=true").await;
    list["data"].as_array().expect("a list").iter().map(|product| product[field].clone()).collect()
}

async fn attempt(fixture: &GatewayFixture, product: &str, code: Option<&str>) -> TestResponse {
    let request = fixture.post(&format!("/v1/products/{product}/reservations")).buyer("ann");
    let body = json!({ "quantity": 1, "access_code": code });
    request.idempotency_key(&uuid::Uuid::new_v4().to_string()).json(&body).await
}

#[tokio::test]
async fn added_size_waits_for_its_scheduled_or_paused_sale() {
    let fixture = shop();
    let [opens_at, closes_at] = [1, 9].map(|days| in_days(&fixture, days));
    create_cap(&fixture, json!({ "opens_at": opens_at, "closes_at": closes_at })).await;

    let size = fixture.create_product("cap.s", json!({})).await;
    assert_eq!(json!([size["opens_at"], size["closes_at"]]), json!([opens_at, closes_at]));
    attempt(&fixture, "cap.s", None).await.assert_problem(403, "sale_not_started");

    schedule(&fixture, "cap", json!({ "opens_at": null })).await.assert_status(200);
    fixture.admin_post("/v1/groups/cap/pause", "k").await.assert_status(200);
    assert_eq!(fixture.create_product("cap.xs", json!({})).await["status"], "paused");
    fixture.admin_post("/v1/groups/cap/resume", "k").await.assert_status(200);
    assert_eq!(each(&fixture, "status").await, json!(["open", "open", "open", "open"]));
}

#[tokio::test]
async fn sale_that_is_created_paused_holds_back_any_added_size() {
    let fixture = shop();
    create_cap(&fixture, json!({ "paused": true })).await;
    assert_eq!(fixture.create_product("cap.s", json!({ "opens_at": null })).await["status"], "paused");

    fixture.admin_post("/v1/groups/cap/resume", "k").await.assert_status(200);
    assert_eq!(each(&fixture, "status").await, json!(["open", "open", "open"]));
}

#[tokio::test]
async fn patched_limit_is_the_products_own_even_if_it_applied_already() {
    let fixture = shop();
    create_cap(&fixture, json!({})).await;
    fixture.patch_product("cap.m", &json!({ "max_per_buyer": 1 })).await.assert_status(200);

    admin(&fixture, Method::PATCH, "", json!({ "max_per_buyer": 6 })).await.assert_status(200);
    assert_eq!(each(&fixture, "max_per_buyer").await, json!([6, 1]));
}

#[tokio::test]
async fn size_without_a_time_waits_for_products_that_have_their_own() {
    let fixture = shop();
    let [first, second] = [1, 2].map(|days| in_days(&fixture, days));
    fixture.create_product("cap.a", json!({ "opens_at": second, "max_per_buyer_in_group": 2 })).await;
    fixture.create_product("cap.b", json!({ "opens_at": first })).await;
    fixture.create_product("cap.c", json!({})).await;

    assert_eq!(each(&fixture, "opens_at").await, json!([second, first, first]));
    assert_eq!(each(&fixture, "max_per_buyer_in_group").await, json!([2, 2, 2]));
    assert_eq!(fixture.create_product("cap.d", json!({ "opens_at": null })).await["status"], "open");
}

#[tokio::test]
async fn only_null_opens_reopens_reveals_or_lifts() {
    let fixture = shop();
    let limits =
        json!({ "max_per_buyer": 2, "max_per_buyer_in_group": 3, "requires_code": true, "draft": true });
    for (id, fields) in [
        ("later", json!({ "opens_at": in_days(&fixture, 7) })),
        ("ended", json!({ "closes_at": "2020-01-01T00:00:00.000Z" })),
        ("limited", limits),
    ] {
        let created = fixture.create_product(id, fields.clone()).await;
        let renamed = fixture.put_product(id, json!({ "name": "Corrected" })).await.assert_status(200);
        assert_eq!(renamed["status"], created["status"]);

        let fields = fields.as_object().expect("an object");
        assert!(fields.iter().all(|(name, value)| renamed[name] == *value), "{renamed}");
        let nulls = fields.keys().map(|name| (name.clone(), Value::Null)).collect();
        let cleared = fixture.put_product(id, nulls).await.assert_status(200);
        let terms = ["status", "max_per_buyer", "max_per_buyer_in_group"].map(|name| &cleared[name]);
        assert_eq!(json!(terms), json!(["open", 1, null]));
    }
}

#[tokio::test]
async fn product_that_is_sent_back_still_follows_its_sale() {
    let fixture = shop();
    create_cap(&fixture, json!({ "opens_at": in_days(&fixture, 7), "settings": { "max_per_buyer": 2 } }))
        .await;
    let product = read(&fixture, "/v1/products/cap.m").await;
    fixture.put("/v1/products/cap.m").bearer_token(ADMIN_TOKEN).json(&product).await.assert_status(200);

    schedule(&fixture, "cap", json!({ "opens_at": null })).await.assert_status(200);
    admin(&fixture, Method::PATCH, "", json!({ "max_per_buyer": 3 })).await.assert_status(200);
    assert_eq!(each(&fixture, "status").await, json!(["open", "open"]));
    assert_eq!(each(&fixture, "max_per_buyer").await, json!([3, 3]));
}

#[tokio::test]
async fn resuming_a_sale_leaves_a_draft_hidden_and_a_paused_size_paused() {
    let fixture = shop();
    create_cap(&fixture, json!({})).await;
    fixture.create_product("cap.new", json!({ "draft": true, "name": "Secret", "waitlist": true })).await;
    fixture.admin_post("/v1/products/cap.l/pause", "k").await.assert_status(200);

    fixture.admin_post("/v1/groups/cap/pause", "k").await.assert_status(200);
    fixture.admin_post("/v1/groups/cap/resume", "k").await.assert_status(200);
    assert_eq!(each(&fixture, "status").await, json!(["paused", "open", "draft"]));
    fixture.admin_post("/v1/groups/cap/resume", "again").await.assert_status(200);
    assert_eq!(each(&fixture, "status").await, json!(["open", "open", "draft"]));

    attempt(&fixture, "cap.new", None).await.assert_problem(404, "not_found");
    for path in ["/v1/products/cap.new", "/v1/products/cap.new/stock"] {
        fixture.get(path).buyer("ann").await.assert_problem(404, "not_found");
    }
    for path in ["/v1/products", "/v1/shop/cap", "/v1/shop/cap/stock"] {
        let response = fixture.get(path).buyer("ann").await;
        assert!(response.text().contains("cap.m") && !response.text().contains("cap.new"), "{path}");
    }

    assert_eq!(
        fixture.admin_post("/v1/products/cap.new/resume", "k").await.assert_status(200)["status"],
        "open"
    );
}

#[tokio::test]
async fn early_price_and_door_price_keep_their_own_times() {
    let fixture = shop();
    let [opening, postponed, change, closing, extended] =
        [1, 2, 29, 30, 31].map(|days| in_days(&fixture, days));
    fixture.create_product("cap.door", json!({ "opens_at": change, "closes_at": closing })).await;
    fixture.create_product("cap.early", json!({ "opens_at": opening, "closes_at": change })).await;

    schedule(&fixture, "cap", json!({ "opens_at": postponed, "closes_at": extended }))
        .await
        .assert_status(200);
    assert_eq!(each(&fixture, "opens_at").await, json!([change, postponed]));
    assert_eq!(each(&fixture, "closes_at").await, json!([extended, change]));
    schedule(&fixture, "cap", json!({ "opens_at": closing }))
        .await
        .assert_invalid_request(&[&change, &closing]);
}

#[tokio::test]
async fn sizes_follow_the_sales_limit_unless_they_have_their_own() {
    let fixture = shop();
    let mut body = sale("cap", json!({ "settings": { "max_per_buyer": 2 } }));
    body["products"][1]["max_per_buyer"] = json!(2);
    create(&fixture, "k", &body).await.assert_status(201);

    let raised = admin(&fixture, Method::PATCH, "", json!({ "max_per_buyer": 4 })).await.assert_status(200);
    assert!(raised["warnings"][0].as_str().is_some_and(|text| text.contains("cap.l is below 4")), "{raised}");
    fixture.create_product("cap.s", json!({})).await;
    assert_eq!(each(&fixture, "max_per_buyer").await, json!([2, 4, 4]));

    admin(&fixture, Method::PATCH, "", json!({ "max_per_buyer": null })).await.assert_status(200);
    assert_eq!(each(&fixture, "max_per_buyer").await, json!([2, 1, 1]));

    fixture.create_product("cap.card", json!({ "payment": "provider" })).await;
    let too_high = admin(&fixture, Method::PATCH, "", json!({ "max_per_buyer": 100_000 })).await;
    too_high.assert_invalid_request(&["`max_per_buyer` must be at most", "cap.card"]);
}

#[tokio::test]
async fn queue_and_draw_open_and_move_with_their_sale() {
    let fixture = shop();
    let [before, opening, postponed, draw, late, closing, after] =
        [1, 2, 3, 4, 5, 6, 7].map(|days| in_days(&fixture, days));
    create_cap(&fixture, json!({ "opens_at": opening, "closes_at": closing })).await;
    let set_mode = async |body| admin(&fixture, Method::PUT, "/access", body).await;

    let queue =
        set_mode(json!({ "mode": "queue", "max_active": 1 })).await.assert_status(200)["queue"].take();
    assert_eq!(json!([queue["opens_at"], queue["state"]]), json!([opening, "scheduled"]));

    set_mode(json!({ "mode": "draw", "closes_at": before }))
        .await
        .assert_invalid_request(&["winners could pay"]);
    set_mode(json!({ "mode": "draw", "closes_at": after }))
        .await
        .assert_invalid_request(&["sale would close"]);
    let access = set_mode(json!({ "mode": "draw", "closes_at": draw })).await.assert_status(200);
    assert_eq!(json!([access["draw"]["opens_at"], access["draw"]["status"]]), json!([opening, "scheduled"]));

    schedule(&fixture, "cap", json!({ "opens_at": postponed })).await.assert_status(200);
    schedule(&fixture, "cap", json!({ "opens_at": late })).await.assert_invalid_request(&["draw_closes_at"]);
    schedule(&fixture, "cap", json!({ "draw_closes_at": after }))
        .await
        .assert_invalid_request(&["sale would close"]);
    let moved = read(&fixture, "/v1/groups/cap/access").await["draw"].take();
    assert_eq!(json!([moved["opens_at"], moved["closes_at"]]), json!([postponed, draw]));
}

#[tokio::test]
async fn units_of_an_ended_price_are_not_available() {
    let fixture = shop();
    fixture.create_product("cap.early", json!({ "stock": 50, "closes_at": "2020-01-01T00:00:00Z" })).await;
    fixture.create_product("cap.door", json!({ "stock": 1 })).await;
    fixture.buy("cap.door", "ann").await;

    let group = read(&fixture, "/v1/groups/cap").await;
    assert_eq!(json!([group["state"], group["totals"]["stock"]["available"]]), json!(["sold_out", 0]));
}

#[tokio::test]
async fn prices_change_together_or_not_at_all() {
    let fixture = shop();
    create_cap(&fixture, json!({})).await;
    fixture.create_product("cap.s", json!({ "payment": "provider" })).await;
    let price = |amount: u64| json!({ "amount": amount, "currency": "usd" });
    let change = async |body| admin(&fixture, Method::POST, "/prices", body).await;

    change(json!({ "price": price(1) })).await.assert_invalid_request(&["price.amount"]);
    let with_unknown = json!({ "price": price(500), "products": ["cap.m", "cap.xl"] });
    change(with_unknown).await.assert_invalid_request(&["cap.xl"]);
    assert_eq!(each(&fixture, "price").await, json!([99_900; 3].map(price)));

    assert_eq!(change(json!({ "price": price(500) })).await.assert_status(200)["changed"], 3);
    change(json!({ "price": price(1), "products": ["cap.m"] })).await.assert_status(200);
    assert_eq!(each(&fixture, "price").await, json!([500, 1, 500].map(price)));
}

#[tokio::test]
async fn only_a_trial_code_buys_before_the_opening() {
    let fixture = shop();
    let access = json!({ "mode": "queue", "max_active": 1 });
    create_cap(&fixture, json!({ "opens_at": in_days(&fixture, 1), "access": access })).await;
    for (set, terms) in
        [("staff", json!({ "trial": true, "max_uses": 9 })), ("fans", json!({ "skips_queue": true }))]
    {
        admin(&fixture, Method::PUT, &format!("/code-sets/{set}"), terms).await.assert_status(200);
        let codes = json!({ "codes": [set] });
        admin(&fixture, Method::POST, &format!("/code-sets/{set}/codes"), codes).await.assert_status(200);
    }
    let queue = read(&fixture, "/v1/groups/cap/access").await;

    attempt(&fixture, "cap.m", Some("fans")).await.assert_problem(403, "sale_not_started");
    attempt(&fixture, "cap.m", Some("staff")).await.assert_status(201);
    assert_eq!(read(&fixture, "/v1/groups/cap/access").await, queue);

    fixture.backend.advance_secs(DAY_SECS);
    attempt(&fixture, "cap.l", Some("staff")).await.assert_problem(403, "not_admitted");
}

#[tokio::test]
async fn id_that_differs_only_by_case_is_refused() {
    let fixture = shop();
    fixture.create_product("cap.M", json!({})).await;
    fixture.put_product("cap.m", json!({})).await.assert_problem_detail(409, "conflict", &["cap.M"]);
    fixture.create_product("Cap.m", json!({})).await;
}
