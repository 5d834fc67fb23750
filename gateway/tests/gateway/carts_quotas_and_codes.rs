//! Tests the routes of carts, quotas and access codes. The engine's scripts cover their rules.

use axum::http::Method;
use gateway::{BotChallengeConfig, BuyerAuth, Config, LimiterConfig, SalePageConfig};
use serde_json::{Value, json};

use crate::client::{TestRequest, TestResponse};
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, test_config};
use crate::payments::gateway_with_provider_product;
use crate::refunds::refund_as_shop;

async fn admin(fixture: &GatewayFixture, method: Method, path: &str, body: Value) -> TestResponse {
    let request = TestRequest::new(&fixture.app, method, &format!("/v1/groups/gig{path}"));
    request.bearer_token(ADMIN_TOKEN).json(&body).await
}

/// Three seats for `gig.a`, `gig.b` and the hidden `gig.vip`, which the code `FAN-1` unlocks once.
async fn sale() -> GatewayFixture {
    let limiter_config =
        LimiterConfig { wrong_codes: "1/h burst 2".parse().ok(), ..LimiterConfig::default() };
    let sale_page = Some(SalePageConfig::default());
    let fixture = GatewayFixture::new(Config { limiter_config, sale_page, ..test_config(BuyerAuth::Open) });
    for (id, amount) in [("gig.a", 1_000), ("gig.b", 500), ("gig.vip", 9_000)] {
        let price = json!({ "amount": amount, "currency": "usd" });
        let fields =
            json!({ "price": price, "stock": 5, "max_per_buyer": 4, "requires_code": id == "gig.vip" });
        fixture.create_product(id, fields).await;
    }
    for (method, path, body) in [
        (Method::PATCH, "", json!({ "carts": true })),
        (Method::PUT, "/quotas/room", json!({ "capacity": 3, "products": ["gig.a", "gig.b", "gig.vip"] })),
        (Method::PUT, "/code-sets/fans", json!({ "unlocks": ["gig.vip"] })),
        (Method::POST, "/code-sets/fans/codes", json!({ "codes": ["FAN-1"] })),
    ] {
        admin(&fixture, method, path, body).await.assert_status(200);
    }
    fixture
}

async fn cart(
    fixture: &GatewayFixture,
    buyer: &str,
    lines: &[(&str, u32)],
    code: Option<&str>,
) -> TestResponse {
    let lines: Value =
        lines.iter().map(|(id, quantity)| json!({ "product_id": id, "quantity": quantity })).collect();
    let body = json!({ "lines": lines, "access_code": code });
    fixture.post("/v1/groups/gig/reservations").buyer(buyer).idempotency_key("k").json(&body).await
}

#[tokio::test]
async fn cart_becomes_one_order_whose_lines_are_returned_one_by_one() {
    let fixture = sale().await;
    let hold = cart(&fixture, "ann", &[("gig.a", 1), ("gig.b", 2)], None).await.assert_status(201);
    assert_eq!(json!([hold["product_id"], hold["quantity"], hold["amount"]]), json!(["gig.a", 1, 2_000]));
    assert_eq!(hold["lines"][1], json!({ "product_id": "gig.b", "quantity": 2, "unit_amount": 500 }));
    let paid = fixture.confirm_payment(hold["id"].as_str().expect("an id"), 2_000, "usd").await;
    let order = paid.string_field("order_id");
    fixture.return_units(&order, "k", 1).await.assert_invalid_request(&["product_id"]);
    let request =
        fixture.post(&format!("/v1/orders/{order}/returns")).bearer_token(ADMIN_TOKEN).idempotency_key("k");
    let request = request.json(&json!({ "quantity": 1, "product_id": "gig.b" }));
    assert_eq!(request.await.assert_status(201)["product_id"], "gig.b");
    let order = fixture.get_order(&order).await;
    assert_eq!(json!([order["returned_quantity"], order["lines"][1]["returned_quantity"]]), json!([0, 1]));
}

#[tokio::test]
async fn refused_cart_names_its_line_and_holds_nothing() {
    let fixture = sale().await;
    let problem =
        cart(&fixture, "ann", &[("gig.a", 2), ("gig.b", 2)], None).await.assert_problem(409, "sold_out");
    assert_eq!(json!([problem["line"], problem["product_id"], problem["available"]]), json!([1, "gig.b", 1]));
    for (lines, fragment) in [
        (&[][..], "lines"),
        (&[("gig.a", 1), ("gig.a", 1)], "twice"),
        (&[("gig.a", 1), ("other", 1)], "not in the group"),
        (&[("gig.a", 1), ("gig.b", 0)], "lines[1].quantity"),
    ] {
        cart(&fixture, "ann", lines, None).await.assert_invalid_request(&[fragment]);
    }
    admin(&fixture, Method::PATCH, "", json!({ "carts": false })).await.assert_status(200);
    cart(&fixture, "ann", &[("gig.a", 1)], None).await.assert_problem_detail(409, "conflict", &["carts"]);
    assert_eq!(fixture.stock_counts("gig.a").await, [5, 5, 0, 0]);
}

#[tokio::test]
async fn full_quota_shows_as_sold_out_while_the_stock_adds_up() {
    let fixture = sale().await;
    cart(&fixture, "ann", &[("gig.a", 3)], None).await.assert_status(201);
    let product = fixture.get("/v1/products/gig.b").await.assert_status(200);
    let stock = &product["current_stock"];
    assert_eq!(json!([product["status"], stock["available"], stock["buyable"]]), json!(["sold_out", 5, 0]));
    let on_page = &fixture.get("/v1/shop/gig/stock").await.assert_status(200)["products"][1];
    assert_eq!(json!([on_page["available"], on_page["held"]]), json!([0, 3]));
    let mut quota =
        fixture.get("/v1/groups/gig/quotas/room").bearer_token(ADMIN_TOKEN).await.assert_status(200);
    assert_eq!(quota["usage"], json!({ "available": 0, "held": 3, "sold": 0 }));
    let typo = json!({ "capacity": 9, "products": ["gig.a", "gig.bb"] });
    admin(&fixture, Method::PUT, "/quotas/room", typo)
        .await
        .assert_invalid_request(&["gig.bb does not exist"]);
    quota["capacity"] = 2.into();
    admin(&fixture, Method::PUT, "/quotas/room", quota).await.assert_problem_detail(
        409,
        "stock_committed",
        &["capacity"],
    );
}

#[tokio::test]
async fn hidden_product_shows_only_with_its_code() {
    let fixture = sale().await;
    for path in ["/v1/products", "/v1/shop/gig", "/v1/shop/gig/stock", "/shop/gig"] {
        assert!(!fixture.get(path).await.text().contains("gig.vip"), "{path}");
    }
    assert_eq!(fixture.get("/v1/shop/gig/stock").await.assert_status(200)["has_codes"], true);
    for path in ["", "/stock", "/stock/stream"] {
        fixture.get(&format!("/v1/products/gig.vip{path}")).await.assert_problem(404, "not_found");
    }
    cart(&fixture, "ann", &[("gig.vip", 1)], None).await.assert_problem(404, "not_found");
    let check = || fixture.post("/v1/groups/gig/codes/check").json(&json!({ "access_code": " fan 1" }));
    let code = check().await.assert_status(200);
    assert_eq!(
        json!([code["products"][0]["id"], code["uses_left"], code["set"]]),
        json!(["gig.vip", 1, null])
    );
    cart(&fixture, "ann", &[("gig.a", 1), ("gig.vip", 1)], Some("fan1")).await.assert_status(201);
    let refused = cart(&fixture, "bob", &[("gig.vip", 1)], Some("fan1")).await;
    assert_eq!(refused.assert_problem(403, "access_code_refused")["reason"], "used_up");
    assert_eq!(check().await.assert_status(200)["problem"], "used_up");
}

#[tokio::test]
async fn only_wrong_codes_count_against_the_limit_on_guesses() {
    let fixture = sale().await;
    let attempt = async |buyer, code| cart(&fixture, buyer, &[("gig.vip", 4)], Some(code)).await;
    for (code, status) in [("fan1", 409), ("fan1", 409), ("fan1", 409), ("fan2", 404), ("fan3", 404)] {
        assert_eq!(attempt("ann", code).await.status, status);
    }
    assert_eq!(attempt("ann", "fan1").await.assert_problem(429, "rate_limited")["policy"], "wrong_codes");
    assert_eq!(attempt("bob", "fan1").await.status, 409);
    let guess = || {
        fixture
            .post("/v1/groups/gig/codes/check")
            .client_ip("203.0.113.7")
            .json(&json!({ "access_code": "x" }))
    };
    for _ in 0..40 {
        guess().await.assert_problem(403, "access_code_refused");
    }
    guess().await.assert_problem(429, "rate_limited");
}

#[tokio::test]
async fn retry_with_a_code_gets_its_first_response_at_the_limit_on_guesses() {
    let fixture = sale().await;
    let attempt = async |code| cart(&fixture, "ann", &[("gig.vip", 1)], Some(code)).await;
    let hold = attempt("fan1").await.assert_status(201);
    for key in ["a", "b"] {
        let request = fixture.post("/v1/products/gig.vip/reservations").buyer("ann").idempotency_key(key);
        request.json(&json!({ "quantity": 1, "access_code": "wrong" })).await.assert_status(404);
    }

    assert_eq!(attempt("fan1").await.assert_status(201)["id"], hold["id"]);
    // A used key allows no further guess.
    attempt("fan2").await.assert_problem(429, "rate_limited");
}

#[tokio::test]
async fn hidden_product_fails_exactly_as_a_missing_one() {
    let challenges = BotChallengeConfig {
        always_required_products: vec!["club".to_owned()],
        ..BotChallengeConfig::default()
    };
    let fixture = GatewayFixture::new(Config { challenges, ..test_config(BuyerAuth::Open) });
    for group in ["gig", "club"] {
        let free =
            json!({ "payment": "none", "price": { "amount": 0, "currency": "usd" }, "requires_code": true });
        fixture.create_product(&format!("{group}.hidden"), free).await;
        for body in [
            json!({ "quantity": 1 }),
            json!({ "quantity": 1, "access_code": "GUESS-1" }),
            json!({ "quantity": 1, "payment_method": "pm_card_visa", "customer": "cus_1" }),
        ] {
            let purchase = async |product| {
                let request = fixture.post(&format!("/v1/products/{group}.{product}/purchases"));
                let response = request.buyer("ann").idempotency_key("k").json(&body).await;
                json!([response.status, response.json()["code"], response.json()["detail"]])
            };
            assert_eq!(purchase("hidden").await, purchase("missing").await, "{group} {body}");
        }
    }
}

#[tokio::test]
async fn guesses_from_the_networks_of_one_customer_share_a_limit() {
    let fixture = sale().await;
    let body = json!({ "quantity": 1, "access_code": "WRONG-1" });
    for number in 0..=160 {
        let request =
            fixture.post("/v1/products/gig.vip/reservations").client_ip(&format!("2001:db8:1:{number:x}::1"));
        let response = request.buyer(&format!("b{number}")).idempotency_key("k").json(&body).await;
        assert_eq!(response.status == 429, number == 160, "guess {number}");
    }
}

async fn buy_cart(fixture: &GatewayFixture, lines: &[(&str, u32)], code: Option<&str>) -> String {
    let hold = cart(fixture, "ann", lines, code).await;
    let amount = hold.assert_status(201)["amount"].as_u64().expect("an amount");
    fixture.confirm_payment(&hold.string_field("id"), amount, "usd").await.string_field("order_id")
}

#[tokio::test]
async fn refunded_units_leave_the_packing_list() {
    let fixture = sale().await;
    let order = buy_cart(&fixture, &[("gig.a", 1), ("gig.b", 2)], None).await;
    let line = |id, quantity| json!({ "product_id": id, "quantity": quantity });
    let refund = |lines: &[Value]| refund_as_shop(&fixture, &order, &json!({ "lines": lines }));
    refund(&[]).await.assert_invalid_request(&["`lines`"]);
    refund(&[line("gig.vip", 1)]).await.assert_invalid_request(&["`lines[0].product_id`"]);
    refund(&[line("gig.a", 1), line("gig.b", 3)])
        .await
        .assert_invalid_request(&["`lines[1].quantity`", "1 to 2"]);

    let lines = [line("gig.a", 1), line("gig.b", 1)];
    let refunded = refund(&lines).await.assert_status(202);
    assert_eq!(json!([refunded["amount"], refunded["lines"]]), json!([1_500, lines]));
    let export = fixture.get("/v1/orders/export?preset=packing-list&columns=product_id,quantity_to_ship");
    let list = export.bearer_token(ADMIN_TOKEN).await;
    assert_eq!(Vec::from_iter(list.text().lines().skip(1)), [r#""gig.b","1""#]);
    assert_eq!(fixture.stock_counts("gig.a").await, [5, 4, 0, 1]);
}

#[tokio::test]
async fn returned_unit_is_restocked_once_as_the_preview_says() {
    for (returned, restocks, previews) in
        [(1, [false, true], [0, 0]), (1, [true, false], [0, 0]), (0, [false, true], [0, 1])]
    {
        let fixture = sale().await;
        let order = buy_cart(&fixture, &[("gig.b", 2)], None).await;
        if returned > 0 {
            fixture.return_units(&order, "k", returned).await.assert_status(201);
        }
        assert_eq!(fixture.get_order(&order).await["lines"][0]["quantity_to_ship"], 2 - returned);

        for (restock, restocked) in restocks.into_iter().zip(previews) {
            let body = json!({ "lines": [{ "product_id": "gig.b", "quantity": 1 }], "restock": restock });
            let post = |path| {
                fixture.post(&format!("/v1/orders/{order}/{path}")).bearer_token(ADMIN_TOKEN).json(&body)
            };
            let preview = post("refunds/preview").await.assert_status(200);
            let refund = post("refunds").idempotency_key(&restock.to_string()).await.assert_status(202);
            assert!(
                preview["amount"] == refund["amount"] && preview["restocked_quantity"] == restocked,
                "{preview}"
            );
        }
        assert_eq!(fixture.stock_counts("gig.b").await, [5, 4, 0, 1]);
    }
}

#[tokio::test]
async fn refund_says_how_many_units_go_back_on_sale() {
    let fixture = sale().await;
    let order = buy_cart(&fixture, &[("gig.b", 2), ("gig.a", 1)], None).await;
    let post = |path: &str, body: &Value| {
        let request = fixture.post(&format!("/v1/orders/{order}/{path}")).bearer_token(ADMIN_TOKEN);
        request.idempotency_key(if path == "returns" { "return" } else { "refund" }).json(body)
    };
    let line = |quantity: u32, restocked: u32| json!({ "product_id": "gig.b", "quantity": quantity, "restock_quantity": restocked });
    post("returns", &json!({ "product_id": "gig.b", "quantity": 1 })).await.assert_status(201);

    let without_number = json!({ "product_id": "gig.a", "quantity": 1 });
    for (body, cause) in [
        (json!({ "lines": [line(1, 1), without_number] }), "`lines[1].restock_quantity`"),
        (json!({ "lines": [line(1, 1)], "restock": false }), "contradicts"),
        (json!({ "lines": [line(1, 0)], "restock": true }), "contradicts"),
        (json!({ "lines": [line(2, 2)] }), "at most 1"),
    ] {
        for path in ["refunds/preview", "refunds"] {
            post(path, &body).await.assert_invalid_request(&[cause]);
        }
    }

    // `restock` would take this for the returned unit.
    let body = json!({ "lines": [line(1, 1)] });
    let preview = post("refunds/preview", &body).await.assert_status(200);
    assert_eq!(
        preview["lines"],
        json!([{ "product_id": "gig.b", "restocked_quantity": 1, "restockable_quantity": 1 }])
    );
    let refund = post("refunds", &body).await.assert_status(202);
    assert_eq!(refund["lines"], body["lines"]);
    assert_eq!(refund["restock"], true);
    assert_eq!(fixture.stock_counts("gig.b").await, [5, 5, 0, 0]);
}

#[tokio::test]
async fn code_can_return_after_a_refund_and_only_the_shop_sees_its_set() {
    let fixture = sale().await;
    let terms = json!({ "unlocks": ["gig.vip"], "reusable_after_refund": true });
    admin(&fixture, Method::PUT, "/code-sets/fans", terms).await.assert_status(200);
    let order = buy_cart(&fixture, &[("gig.vip", 1)], Some("FAN-1")).await;
    for path in [&format!("/v1/orders/{order}"), "/v1/orders"] {
        assert!(fixture.get(path).bearer_token(ADMIN_TOKEN).await.text().contains(r#""code_set":"fans""#));
        let own = fixture.get(path).buyer("ann").await;
        assert!(own.text().contains(&order) && !own.text().contains("fans"));
    }
    refund_as_shop(&fixture, &order, &json!({ "restock": true })).await.assert_status(202);
    cart(&fixture, "ben", &[("gig.vip", 1)], Some("FAN-1")).await.assert_status(201);
}

#[tokio::test]
async fn providers_minimum_applies_to_the_total_of_a_cart() {
    let fixture = gateway_with_provider_product().await;
    let product = |amount| json!({ "price": { "amount": amount, "currency": "usd" }, "payment": "provider" });
    fixture.create_product("gig.adult", product(3_000)).await;
    fixture.put_product("gig.infant", product(0)).await.assert_invalid_request(&["`carts`"]);
    admin(&fixture, Method::PATCH, "", json!({ "carts": true })).await.assert_status(200);
    fixture.create_product("gig.infant", product(0)).await;
    fixture.patch_product("gig.infant", &json!({ "name": "Baby" })).await.assert_status(200);
    cart(&fixture, "ann", &[("gig.infant", 1)], None).await.assert_invalid_request(&["at least 50"]);
    let hold = cart(&fixture, "ann", &[("gig.infant", 1), ("gig.adult", 1)], None).await;
    assert_eq!(hold.assert_status(201)["amount"], 3_000);
}

#[tokio::test]
async fn limit_per_article_counts_all_variants() {
    let fixture = sale().await;
    for id in ["gig.s", "gig.m"] {
        fixture.create_product(id, json!({ "article": "Hoodie", "max_per_buyer": 1 })).await;
    }
    admin(&fixture, Method::PATCH, "", json!({ "limit_per_article": true })).await.assert_status(200);
    buy_cart(&fixture, &[("gig.s", 1), ("gig.a", 1)], None).await;
    let refused = fixture.reservation_request("gig.m", "ann", "k", 1).await;
    assert_eq!(refused.assert_problem(403, "limit_reached")["in_article"], true);
}
