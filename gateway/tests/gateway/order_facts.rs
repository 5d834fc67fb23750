//! Tests that an order, its exports and its report say what was bought, through edits, exchanges and refunds.

use axum::http::Method;
use gateway::{BuyerAuth, Config, SalePageConfig};
use serde_json::{Value, json};

use crate::client::{TestRequest, TestResponse};
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, SUPPORT_TOKEN, VIEWER_TOKEN, test_config};
use crate::whole_sales::{create, read, sale, time_in};

/// Sells `cap.m` and `cap.l` for 999.00 each, with shipping and added tax.
async fn shop() -> GatewayFixture {
    let config = Config { sale_page: Some(SalePageConfig::default()), ..test_config(BuyerAuth::Open) };
    let fixture = GatewayFixture::new(config);
    let settings = json!({
        "carts": true, "max_per_buyer": 5, "shipping": { "DE": 490, "AT": 990 }, "tax_rates": { "DE": 19, "AT": 20 },
        "tax_included": false, "pickup": { "country": "DE", "instructions": "At the door" },
    });
    create(&fixture, "k", &sale("cap", json!({ "settings": settings }))).await.assert_status(201);
    fixture
}

fn address(country: &str) -> Value {
    json!({ "name": "Ann Lee", "line1": "Gasse 1", "postal_code": "1010", "city": "Wien", "country": country })
}

async fn send(
    fixture: &GatewayFixture,
    token: &str,
    method: Method,
    path: &str,
    body: Value,
) -> TestResponse {
    let request = TestRequest::new(&fixture.app, method, path).bearer_token(token);
    request.idempotency_key(&uuid::Uuid::new_v4().to_string()).json(&body).await
}

async fn hold(fixture: &GatewayFixture, lines: &[(&str, u32)], metadata: Value) -> Value {
    let lines =
        Vec::from_iter(lines.iter().map(|(id, units)| json!({ "product_id": id, "quantity": units })));
    let request = fixture.post("/v1/groups/cap/reservations").buyer(&uuid::Uuid::new_v4().to_string());
    request
        .idempotency_key("k")
        .json(&json!({ "lines": lines, "metadata": metadata }))
        .await
        .assert_status(201)
}

fn id(object: &Value) -> &str {
    object["id"].as_str().expect("an id")
}

/// Returns the order's path.
async fn buy(fixture: &GatewayFixture, lines: &[(&str, u32)], metadata: Value) -> String {
    let hold = hold(fixture, lines, metadata).await;
    let paid = fixture.confirm_payment(id(&hold), hold["amount"].as_u64().expect("an amount"), "usd").await;
    fixture.backend.advance_secs(10);
    format!("/v1/orders/{}", paid.string_field("order_id"))
}

async fn rows(fixture: &GatewayFixture, path: &str) -> Vec<String> {
    let response = fixture.get(path).bearer_token(VIEWER_TOKEN).await;
    assert_eq!(response.status, 200, "{}", response.text());
    response.text().lines().skip(1).map(|line| line.replace('"', "")).collect()
}

async fn packing_list(fixture: &GatewayFixture, query: &str) -> Vec<String> {
    let path = format!(
        "/v1/orders/export?preset=packing-list&columns=product_id,product_name,quantity_to_ship&{query}"
    );
    rows(fixture, &path).await.iter().map(|row| row.trim_end_matches(',').to_owned()).collect()
}

#[tokio::test]
async fn edit_keeps_no_outdated_amount_and_changes_none_without_a_cause() {
    let fixture = shop().await;
    let edit = async |hold: &Value, fields| {
        fixture.patch_reservation(id(hold), &fields).bearer_token(SERVICE_TOKEN).await
    };

    let cart = hold(&fixture, &[("cap.m", 1), ("cap.l", 1)], address("DE")).await;
    edit(&cart, json!({ "charges": [{ "type": "tax", "amount": 1_900 }] })).await.assert_status(200);
    let lines = json!([{ "product_id": "cap.l", "quantity": 1 }]);
    let refused = edit(&cart, json!({ "lines": lines })).await;
    assert_eq!(refused.assert_problem(409, "conflict")["reason"], "charges_outdated");
    assert_eq!(
        edit(&cart, json!({ "lines": lines, "charges": [] })).await.assert_status(200)["amount"],
        99_900
    );

    let single = hold(&fixture, &[("cap.m", 1)], address("DE")).await;
    fixture.patch_product("cap.m", &json!({ "price": { "amount": 150_000 } })).await.assert_status(200);
    assert_eq!(
        edit(&single, json!({ "quantity": 5 })).await.assert_problem(409, "conflict")["reason"],
        "price_raised"
    );

    send(&fixture, ADMIN_TOKEN, Method::PATCH, "/v1/groups/cap", json!({ "shipping": { "DE": 690 } }))
        .await
        .assert_status(200);
    assert_eq!(
        edit(&single, json!({ "expires_at": time_in(&fixture, 3_600) })).await.assert_status(200)["amount"],
        single["amount"]
    );
}

#[tokio::test]
async fn packing_list_has_the_name_that_was_bought_and_each_line_once() {
    let fixture = shop().await;
    buy(&fixture, &[("cap.m", 1), ("cap.l", 2)], address("DE")).await;
    fixture.patch_product("cap.m", &json!({ "name": "Cap in white" })).await.assert_status(200);
    fixture.backend.advance_secs(1);
    buy(&fixture, &[("cap.m", 3)], address("DE")).await;

    assert_eq!(packing_list(&fixture, "product_id=cap.m").await, ["cap.m,Cap in white,3", "cap.m,Phone,1"]);
    assert_eq!(packing_list(&fixture, "product_id=cap.l").await, ["cap.l,Phone,2"]);
}

#[tokio::test]
async fn correction_keeps_the_country_of_the_tax_and_a_complete_address() {
    let fixture = shop().await;
    let collected =
        buy(&fixture, &[("cap.m", 1)], json!({ "name": "Ann", "delivery": "pickup", "country": "AT" })).await;
    let shipped = buy(&fixture, &[("cap.m", 1)], address("DE")).await;
    let correct = async |order: &str, metadata: Value| {
        send(&fixture, SUPPORT_TOKEN, Method::PATCH, order, json!({ "metadata": metadata })).await
    };

    correct(&shipped, json!({ "country": "AT" })).await.assert_status(200);
    let exported = rows(&fixture, "/v1/orders/export?columns=metadata.country,tax_country,tax_rate").await;
    assert_eq!(exported, ["AT,DE,19", "AT,DE,19"]);

    correct(&shipped, json!({ "name": null })).await.assert_invalid_request(&["`metadata.name`"]);
    correct(&shipped, json!({ "postal_code": " " }))
        .await
        .assert_invalid_request(&["`metadata.postal_code`"]);
    correct(&collected, json!({ "delivery": null })).await.assert_invalid_request(&["`metadata.line1`"]);
    correct(&shipped, json!({ "country": "HK", "postal_code": null })).await.assert_status(200);
    correct(&shipped, json!({ "delivery": "pickup", "line1": null, "city": null })).await.assert_status(200);
}

#[tokio::test]
async fn exchange_corrects_the_order_and_ships_only_its_new_units() {
    let fixture = shop().await;
    let order = buy(&fixture, &[("cap.m", 2), ("cap.l", 1)], address("DE")).await;
    let amount = read(&fixture, &order).await["amount"].take();
    let shipped_at = time_in(&fixture, 0);
    fixture.backend.advance_secs(10);

    let path = format!("{order}/exchanges");
    let mut body = json!({ "quantity": 1, "to_product_id": "cap.l" });
    let unnamed = send(&fixture, SUPPORT_TOKEN, Method::POST, &path, body.clone()).await;
    unnamed.assert_invalid_request(&["`from_product_id`"]);
    body["from_product_id"] = json!("cap.m");
    let exchange =
        async || fixture.post(&path).bearer_token(SUPPORT_TOKEN).idempotency_key("k").json(&body).await;
    let exchanged = exchange().await.assert_status(200);
    assert_eq!(exchange().await.assert_status(200), exchanged);
    assert_eq!(exchanged["amount"], amount);

    assert_eq!(packing_list(&fixture, &format!("since={shipped_at}")).await, ["cap.l,Phone,1"]);
    assert_eq!(
        packing_list(&fixture, &format!("before={shipped_at}")).await,
        ["cap.m,Phone,1", "cap.l,Phone,1"]
    );
    let events = fixture.get("/v1/events?types=order,order_correction").bearer_token(SERVICE_TOKEN).await;
    let events = events.assert_status(200);
    let types = Vec::from_iter(events["data"].as_array().expect("a list").iter().map(|event| &event["type"]));
    assert_eq!(types, ["order", "order_correction"]);

    assert_eq!(fixture.stock_counts("cap.m").await, [10, 8, 0, 2]);
    let parcel = json!({ "quantity": 1, "product_id": "cap.m" });
    send(&fixture, SUPPORT_TOKEN, Method::POST, &format!("{order}/returns"), parcel).await.assert_status(201);
    assert_eq!(fixture.stock_counts("cap.m").await, [10, 9, 0, 1]);
    assert_eq!(packing_list(&fixture, "").await, ["cap.m,Phone,1", "cap.l,Phone,2"]);
}

#[tokio::test]
async fn size_that_is_exchanged_away_and_back_is_listed_as_possibly_shipped() {
    let fixture = shop().await;
    let order = buy(&fixture, &[("cap.m", 1), ("cap.l", 1)], address("DE")).await;
    let since = format!("since={}", time_in(&fixture, 0));
    fixture.backend.advance_secs(10);
    for (from, to) in [("cap.m", "cap.l"), ("cap.l", "cap.m")] {
        let body = json!({ "quantity": 1, "from_product_id": from, "to_product_id": to });
        send(&fixture, SUPPORT_TOKEN, Method::POST, &format!("{order}/exchanges"), body)
            .await
            .assert_status(200);
    }
    assert_eq!(packing_list(&fixture, &since).await, ["cap.l,Phone,1,true", "cap.m,Phone,1,true"]);
}

#[tokio::test]
async fn report_equals_the_sum_of_the_exports() {
    let fixture = shop().await;
    let mut second_refunds_at = String::new();
    let mut orders = Vec::new();
    for country in ["DE", "AT", "DE"] {
        orders.push(buy(&fixture, &[("cap.m", 2), ("cap.l", 1)], address(country)).await);
    }
    for body in [json!({ "amount": 333 }), json!({ "lines": [{ "product_id": "cap.m", "quantity": 1 }] })] {
        second_refunds_at = time_in(&fixture, 0);
        for order in &orders[1..] {
            send(&fixture, SUPPORT_TOKEN, Method::POST, &format!("{order}/refunds"), body.clone())
                .await
                .assert_status(202);
        }
        fixture.backend.advance_secs(10);
    }

    let report = read(&fixture, "/v1/groups/cap/report").await;
    let orders = rows(&fixture, "/v1/orders/export?columns=tax_country,amount,tax_amount").await;
    let refunds = rows(&fixture, "/v1/refunds/export?group=cap").await;
    let sum = |rows: &[String], country: &str, column: usize| -> u64 {
        let cells =
            rows.iter().map(|row| Vec::from_iter(row.split(','))).filter(|cells| cells.contains(&country));
        cells.map(|cells| cells[column].replace('.', "").parse::<u64>().expect("an amount")).sum()
    };
    let expected = [("AT", 20.0), ("DE", 19.0)].map(|(country, rate)| {
        json!({
            "country": country, "rate": rate, "currency": "usd",
            "amount": sum(&orders, country, 1), "tax_amount": sum(&orders, country, 2),
            "refunded_amount": sum(&refunds, country, 5), "refunded_tax_amount": sum(&refunds, country, 6),
        })
    });
    assert_eq!(report["taxes"], json!(expected));
    assert_eq!(json!([0, 1].map(|index| &report["products"][index]["units_kept"])), json!([3, 4]));

    for (bound, count) in [("", 4), ("since", 2), ("before", 2)] {
        let query = if bound.is_empty() { String::new() } else { format!("{bound}={second_refunds_at}") };
        assert_eq!(rows(&fixture, &format!("/v1/refunds/export?{query}")).await.len(), count, "{bound}");
    }

    assert_eq!(report["sale_cancelled"], false);
    fixture.admin_post("/v1/groups/cap/cancellation", "k").await;
    assert_eq!(read(&fixture, "/v1/groups/cap/report").await["sale_cancelled"], true);
}
