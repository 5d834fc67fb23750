//! Tests a group's settings, the totals that follow from them, consent and withdrawals.

use axum::http::Method;
use gateway::{BuyerAuth, Config, SalePageConfig, ShopProfile};
use serde_json::{Value, json};

use crate::client::{TestRequest, TestResponse};
use crate::draw_proof::open_draw;
use crate::email_sign_in::sign_in_config;
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, VIEWER_TOKEN, gateway_without_buyer_auth, test_config};

async fn shop() -> GatewayFixture {
    let profile = ShopProfile {
        terms_url: Some("https://example.org/terms".to_owned()),
        withdrawal_url: Some("https://example.org/withdrawal".to_owned()),
        ..ShopProfile::default()
    };
    let sale_page = Some(SalePageConfig { profile, ..SalePageConfig::default() });
    let fixture = GatewayFixture::new(Config { sale_page, ..test_config(BuyerAuth::Open) });
    fixture.create_product("phone", json!({ "price": { "amount": 3_998, "currency": "eur" } })).await;
    fixture
}

async fn patch(fixture: &GatewayFixture, fields: Value) -> TestResponse {
    TestRequest::new(&fixture.app, Method::PATCH, "/v1/groups/phone")
        .bearer_token(ADMIN_TOKEN)
        .json(&fields)
        .await
}

#[tokio::test]
async fn patches_merge_by_country_and_null_clears() {
    let fixture = shop().await;
    let sale = patch(&fixture, json!({ "shipping": { "de": 490, "EU": 990 }, "title": "Phones" }))
        .await
        .assert_status(200);
    assert_eq!(
        json!([sale["shipping"]["DE"], sale["shipping"]["FR"], sale["currency"]]),
        json!([490, 990, "eur"])
    );
    let sale = patch(&fixture, json!({ "shipping": { "FR": null, "*": 1_990 } })).await.assert_status(200);
    let shipping = sale["shipping"].as_object().expect("an object");
    assert_eq!((shipping.len(), shipping.get("FR"), &sale["title"]), (27, None, &json!("Phones")));
    let sale = patch(&fixture, json!({ "shipping": null, "title": null })).await.assert_status(200);
    assert_eq!(
        json!([sale["shipping"], sale["currency"], sale["title"], sale["revision"]]),
        json!([{}, null, null, 3])
    );
}

#[tokio::test]
async fn eu_warns_about_the_rates_that_it_replaces() {
    let fixture = shop().await;
    for (fields, replaced) in [
        (json!({ "shipping": { "DE": 490, "EU": 990 } }), None),
        (json!({ "shipping": { "EU": 1_090 } }), Some("shipping rates: DE 4.90 EUR")),
        (json!({ "shipping": { "EU": 1_190, "DE": 490 } }), None),
        (json!({ "shipping": { "EU": 1_290, "de": 590 } }), None),
        (json!({ "shipping": { "EU": null } }), Some("shipping rates: DE 5.90 EUR")),
        (json!({ "tax_rates": { "DE": 19, "AT": 20, "FI": 25.5 }, "tax_included": true }), None),
        (json!({ "tax_rates": { "EU": 19 } }), Some("tax rates: AT 20%, FI 25.5%")),
    ] {
        let sale = patch(&fixture, fields).await.assert_status(200);
        let expected = replaced.map(|it| [format!("EU replaced these {it}; set them again to keep them")]);
        assert_eq!(sale["warnings"], json!(expected));
    }
}

#[tokio::test]
async fn invalid_settings_are_refused_with_their_field() {
    let fixture = shop().await;
    for (fields, field) in [
        (json!({ "shipping": { "Germany": 490 } }), "shipping.Germany"),
        (json!({ "shipping": { "ZZ": 490 } }), "shipping.ZZ"),
        (json!({ "shipping": { "DE": 4.9 } }), "shipping.DE"),
        (json!({ "shipping": { "DE": 1, "de": 2 } }), "twice"),
        (json!({ "tax_rates": { "DE": 0.19 }, "tax_included": true }), "tax_rates.DE"),
        (json!({ "tax_rates": { "DE": 19 } }), "tax_included"),
        (json!({ "free_shipping_from": 1 }), "free_shipping_from"),
        (json!({ "pickup": { "country": "EU", "instructions": "Here" } }), "pickup.country"),
        (json!({ "image_url": "javascript:alert(1)" }), "image_url"),
        (json!({ "language": "xx" }), "language"),
        (json!({ "max_orders_per_card": 0 }), "max_orders_per_card"),
    ] {
        patch(&fixture, fields).await.assert_invalid_request(&[field]);
    }
    assert_eq!(
        fixture.get("/v1/groups/phone").bearer_token(VIEWER_TOKEN).await.assert_status(200)["revision"],
        0
    );
}

#[tokio::test]
async fn order_keeps_the_breakdown_and_the_consent() {
    let fixture = shop().await;
    let rates = json!({ "shipping": { "DE": 490 }, "tax_rates": { "DE": 19 }, "tax_included": false });
    patch(&fixture, rates).await.assert_status(200);
    let hold = fixture.reserve("phone", "ann").await;
    let contact =
        |fields| fixture.put(&format!("/v1/reservations/{hold}/contact")).buyer("ann").json(&fields);
    let reason = |response: TestResponse| response.assert_problem(400, "invalid_request")["reason"].clone();
    assert_eq!(reason(fixture.confirm_payment(&hold, 3_998, "eur").await), "address_required");
    assert_eq!(reason(contact(json!({ "country": "FR" })).await), "country_not_served");
    assert_eq!(reason(contact(json!({ "delivery": "pickup" })).await), "no_pickup");

    let added = contact(json!({ "country": "DE" })).await.assert_status(200);
    assert_eq!(json!([added["amount"], added["charges"][1]["amount"]]), json!([5_341, 853]));
    patch(&fixture, json!({ "tax_included": true })).await.assert_status(200);
    assert_eq!(contact(json!({ "country": "DE" })).await.assert_status(200)["amount"], 5_341);
    contact(json!({})).await.assert_status(200);
    contact(json!({ "country": "DE", "accept_terms": true })).await.assert_status(200);
    let order = fixture.confirm_payment(&hold, 4_488, "eur").await.string_field("order_id");
    let order = fixture.get_order(&order).await;
    let tax = json!({ "type": "tax", "amount": 0, "rate": 19.0, "included_amount": 717 });
    assert_eq!(order["charges"], json!([{ "type": "shipping", "amount": 490 }, tax]));
    assert_eq!(order["metadata"]["terms_url"], "https://example.org/terms");
    assert!(order["metadata"]["terms_accepted_at"].is_string());
}

#[tokio::test]
async fn listed_sale_is_on_the_front_page_and_has_a_link_preview() {
    let fixture = shop().await;
    fixture.create_product("unlisted", json!({})).await;
    patch(&fixture, json!({ "title": "\"><b>", "description": "Few", "listed": true }))
        .await
        .assert_status(200);
    let sales = &fixture.get("/v1/shop").await.assert_status(200)["sales"];
    assert_eq!(json!([sales[0]["title"], sales[0]["amount"], sales[1]]), json!(["\"><b>", 3_998, null]));
    let page = fixture.get("/shop/phone").await;
    assert!(page.text().contains(r#""og:title" content="&quot;&gt;&lt;b&gt;""#), "{}", page.text());
}

#[tokio::test]
async fn pages_learn_of_a_draw_and_its_time_to_pay() {
    let fixture = shop().await;
    patch(&fixture, json!({ "listed": true })).await.assert_status(200);
    fixture.patch_product("phone", &json!({ "offer_seconds": 43_200 })).await.assert_status(200);
    open_draw(&fixture, &[]).await;

    assert_eq!(fixture.get("/v1/shop").await.assert_status(200)["sales"][0]["draw_status"], "open");
    assert_eq!(
        fixture.get("/v1/shop/phone").await.assert_status(200)["products"][0]["offer_seconds"],
        43_200
    );
}

#[tokio::test]
async fn only_its_buyer_can_withdraw_from_an_order_and_only_if_offered() {
    for (fixture, status) in [(shop().await, 200), (gateway_without_buyer_auth(), 404)] {
        fixture.create_product("cap", json!({})).await;
        let order = fixture.buy("cap", "ann").await;
        let withdraw = |buyer| fixture.post(&format!("/v1/orders/{order}/withdrawal")).buyer(buyer);
        withdraw("ben").await.assert_problem(404, "not_found");
        assert_eq!(withdraw("ann").await.status, status);
        let open = fixture.get("/v1/withdrawals").bearer_token(VIEWER_TOKEN).await.assert_status(200);
        assert_eq!(open["data"][0]["withdrawal_requested_at"].is_string(), status == 200);
    }
}

#[tokio::test]
async fn checkout_accepts_an_international_domain() {
    let fixture = shop().await;
    patch(&fixture, json!({ "shipping": { "DE": 490 } })).await.assert_status(200);
    let hold = fixture.reserve("phone", "ann").await;
    let contact = |email| {
        let fields = json!({ "email": email, "country": "DE" });
        fixture.put(&format!("/v1/reservations/{hold}/contact")).buyer("ann").json(&fields)
    };
    let updated = contact("pat@bücher.example").await.assert_status(200);
    assert_eq!(updated["metadata"]["email"], "pat@bücher.example");
    contact("jörg@example.org").await.assert_invalid_request(&["`email`"]);
}

#[tokio::test]
async fn sale_without_delivery_is_taxed_in_the_chosen_country() {
    let fixture = shop().await;
    patch(&fixture, json!({ "shipping": { "DE": 490 }, "tax_rates": { "DE": 19 }, "tax_included": false }))
        .await
        .assert_status(200);
    let taxed_in = |country| json!({ "no_delivery": true, "shipping": null, "tax_country": country });
    for (fields, cause) in [
        (json!({ "no_delivery": true }), "cannot have `shipping`"),
        (json!({ "tax_country": "DE" }), "needs `no_delivery`"),
        (taxed_in(""), "set `tax_country`"),
        (taxed_in("AT"), "no rate for"),
        (taxed_in("Germany"), "two-letter"),
    ] {
        patch(&fixture, fields).await.assert_invalid_request(&[cause]);
    }
    assert_eq!(patch(&fixture, taxed_in("de")).await.assert_status(200)["page_url"], "/shop/phone");
    let hold = fixture.reserve("phone", "ann").await;
    let contact = fixture.put(&format!("/v1/reservations/{hold}/contact")).buyer("ann");
    assert_eq!(contact.json(&json!({ "country": "US" })).await.assert_status(200)["amount"], 4_758);
    assert_eq!(
        patch(&fixture, json!({ "no_delivery": false })).await.assert_status(200)["tax_country"],
        Value::Null
    );
}

#[tokio::test]
async fn correction_keeps_the_consent_and_a_note_reaches_no_buyer() {
    let fixture = shop().await;
    let hold = fixture.reserve("phone", "ann").await;
    let contact = fixture.put(&format!("/v1/reservations/{hold}/contact")).buyer("ann");
    let consent = contact.json(&json!({ "accept_terms": true })).await.assert_status(200)["metadata"].take();
    let path =
        format!("/v1/orders/{}", fixture.confirm_payment(&hold, 3_998, "eur").await.string_field("order_id"));
    let correct = |metadata: Value| {
        TestRequest::new(&fixture.app, Method::PATCH, &path)
            .bearer_token(ADMIN_TOKEN)
            .json(&json!({ "metadata": metadata }))
    };
    correct(json!({ "country": "Österreich" })).await.assert_invalid_request(&["like AT"]);
    correct(json!({ "email": "jörg@example.org" })).await.assert_invalid_request(&["`metadata.email`"]);
    correct(json!({ "terms_accepted_at": "2020-01-01" })).await.assert_invalid_request(&["consent"]);
    correct(json!({ "terms_url": null })).await.assert_invalid_request(&["consent"]);
    correct(consent.clone()).await.assert_status(200);
    assert_eq!(correct(json!({ "country": " at" })).await.assert_status(200)["metadata"]["country"], "AT");
    assert_eq!(correct(Value::Null).await.assert_status(200)["metadata"], consent);

    let note = json!({ "note": "Called twice" });
    fixture.put(&format!("{path}/note")).bearer_token(ADMIN_TOKEN).json(&note).await.assert_status(200);
    assert_eq!(
        fixture.get(&format!("{path}/note")).bearer_token(VIEWER_TOKEN).await.assert_status(200),
        note
    );
    let order = fixture.get(&path).buyer("ann").await.assert_status(200);
    let log = fixture.get(&format!("{path}/activity")).bearer_token(VIEWER_TOKEN).await.assert_status(200);
    assert_eq!(log["data"][0]["order_number"], order["number"]);
    assert!(!format!("{order}{log}").contains("Called"));
}

#[tokio::test]
async fn correction_checks_only_changed_values_of_orders_from_the_sale_page() {
    let fixture =
        GatewayFixture::new(Config { sale_page: Some(SalePageConfig::default()), ..sign_in_config(1).0 });
    fixture.create_product("cap", json!({ "payment": "none" })).await;
    let stored = json!({ "email": "none given", "country": "de" });
    for (buyer, reference, is_from_page) in [
        ("ann", None, false),
        ("email:ben@example.org", Some("cart-1"), false),
        ("email:eve@example.org", None, true),
    ] {
        let purchase = fixture.post("/v1/products/cap/purchases").bearer_token(ADMIN_TOKEN).buyer(buyer);
        let body = json!({ "quantity": 1, "metadata": stored, "reference": reference });
        let path = format!(
            "/v1/orders/{}",
            purchase.idempotency_key("k").json(&body).await.string_field("order_id")
        );
        let correct = |metadata: &Value| {
            TestRequest::new(&fixture.app, Method::PATCH, &path)
                .bearer_token(ADMIN_TOKEN)
                .json(&json!({ "metadata": metadata }))
        };

        assert_eq!(correct(&stored).await.assert_status(200)["metadata"], stored);
        for (key, value) in [("country", "AUT"), ("email", "jörg@example.org"), ("terms_url", "v2")] {
            let response = correct(&json!({ key: value })).await;
            if is_from_page {
                response.assert_invalid_request(&[key]);
            } else {
                assert_eq!(response.assert_status(200)["metadata"][key], value);
            }
        }
    }
}

#[tokio::test]
async fn rescheduling_moves_the_queue_or_warns() {
    for (queue, warning) in [
        ("2090", None),
        ("2089", Some("too early")),
        ("2092", Some("only presale")),
        ("2020", Some("already open")),
    ] {
        let fixture = shop().await;
        let time = |year| format!("{year}-01-01T00:00:00.000Z");
        let schedule = |year| {
            fixture
                .post("/v1/groups/phone/schedule")
                .bearer_token(ADMIN_TOKEN)
                .idempotency_key(year)
                .json(&json!({ "opens_at": time(year) }))
        };
        schedule("2090").await.assert_status(200);
        let access = json!({ "mode": "queue", "max_active": 1, "opens_at": time(queue) });
        fixture
            .put("/v1/groups/phone/access")
            .bearer_token(ADMIN_TOKEN)
            .json(&access)
            .await
            .assert_status(200);
        let warnings = schedule("2091").await.assert_status(200)["warnings"].to_string();
        assert!(warnings.contains(warning.unwrap_or("null")), "{warnings}");
        let access =
            fixture.get("/v1/groups/phone/access").bearer_token(ADMIN_TOKEN).await.assert_status(200);
        assert_eq!(access["queue"]["opens_at"], time(warning.map_or("2091", |_| queue)));
    }
}
