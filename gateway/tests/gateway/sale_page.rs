//! Tests the sale page that the gateway serves to buyers: its public data, its content security policy, and
//! the contact details that buyers enter.

use std::time::Duration;

use gateway::{
    BuyerAuth, CaptchaService, CaptchaWidget, Config, ContactDetails, LimiterConfig, PaymentFormKind,
    SalePageConfig, ShopProfile,
};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::client::TestRequest;
use crate::fake_backend::{Fault, RequestGate};
use crate::fixture::{
    ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, VIEWER_TOKEN, gateway_without_buyer_auth, test_config,
};
use crate::jwt;

const CLIENT_IP: &str = "203.0.113.7";

fn config_with_sale_page(sale_page: SalePageConfig) -> Config {
    Config { sale_page: Some(sale_page), ..test_config(BuyerAuth::Open) }
}

fn phone_only_sale_page_config() -> SalePageConfig {
    SalePageConfig {
        product_groups: Some(["phone".parse().expect("a group")].into()),
        ..SalePageConfig::default()
    }
}

fn put_contact_details(fixture: &GatewayFixture, reservation: &str, fields: Value) -> TestRequest {
    fixture.put(&format!("/v1/reservations/{reservation}/contact")).json(&fields)
}

async fn get_reservation(fixture: &GatewayFixture, reservation: &str) -> Value {
    fixture
        .get(&format!("/v1/reservations/{reservation}"))
        .bearer_token(VIEWER_TOKEN)
        .await
        .assert_status(200)
}

#[tokio::test(start_paused = true)]
async fn sale_page_data_has_only_public_fields_and_reflects_changes() {
    let profile = ShopProfile { name: Some("<A & B>".to_owned()), ..ShopProfile::default() };
    let page_config = SalePageConfig {
        profile,
        payment_form: Some(PaymentFormKind::TestCards),
        is_test_mode: true,
        ..SalePageConfig::default()
    };
    let fixture = GatewayFixture::new(Config {
        sale_page: Some(page_config),
        ..test_config(jwt::jwt_auth_gateway().gateway.buyer_auth().clone())
    });
    fixture.create_product("phone.red", json!({ "sku": "private", "metadata": { "cost": "private" } })).await;
    for other in ["phone.old", "phones"] {
        fixture.create_product(other, json!({})).await;
    }
    fixture.admin_post("/v1/products/phone.old/archive", "archive").await.assert_status(200);

    assert!(fixture.get("/shop/phone").await.text().contains("<title>&lt;A &amp; B&gt;</title>"));
    let sale = fixture.get("/v1/shop/phone").await;
    assert_eq!(sale.header("cache-control"), Some("public, max-age=1"));
    let mut settings = fixture.get("/v1/groups/phone").bearer_token(VIEWER_TOKEN).await.assert_status(200);
    for private in ["page_url", "state", "totals", "setup_warnings"] {
        settings.as_object_mut().expect("an object").remove(private);
    }
    let expected = json!({
        "group": "phone", "identity": "jwt", "payment_form": "test_cards", "test_mode": true, "captcha": null,
        "shop": {
            "name": "<A & B>", "logo_url": null, "color": null, "login_url": null, "checkout_url": null,
            "contact": "shipping", "stripe_receipts": false, "seller": null, "terms_url": null, "privacy_url": null,
            "withdrawal_url": null,
        },
        "sale": settings, "cancelled": false,
        "email_sign_in": false, "openid": null, "mails": [], "language": "en", "messages": {},
        "products": [{
            "id": "phone.red", "name": "Phone", "article": null, "description": null, "image_url": null,
            "price": { "amount": 99_900, "currency": "usd" }, "max_per_buyer": 1, "max_per_buyer_in_group": null,
            "hold_seconds": sale.json()["products"][0]["hold_seconds"], "payment": "external", "waitlist": false,
            "require_charges": false, "opens_at": null, "closes_at": null, "revision": 1, "position": null,
        }],
    });
    assert_eq!(sale.assert_status(200), expected);

    fixture.reserve("phone.red", "b-1").await;
    fixture.patch_product("phone.red", &json!({ "name": "Red" })).await.assert_status(200);
    let queue = json!({ "mode": "queue", "max_active": 1 });
    fixture.put("/v1/groups/phone/access").bearer_token(ADMIN_TOKEN).json(&queue).await.assert_status(200);
    let cached = fixture.get("/v1/shop/phone/stock").await.assert_status(200);
    assert_eq!(json!([cached["mode"], cached["products"][0]["held"]]), json!(["open", 0]));
    tokio::time::advance(Duration::from_secs(1)).await;
    let stock = fixture.get("/v1/shop/phone/stock").await.assert_status(200);
    let products = json!([{ "id": "phone.red", "status": "open", "available": 9, "held": 1, "revision": 2 }]);
    assert_eq!((&stock["mode"], &stock["products"]), (&json!("queue"), &products));
    assert_eq!(fixture.get("/v1/shop/phone").await.assert_status(200)["products"][0]["name"], "Red");

    fixture.admin_post("/v1/products/phone.red/archive", "archive").await.assert_status(200);
    tokio::time::advance(Duration::from_secs(1)).await;
    fixture.get("/v1/shop/phone/stock").await.assert_problem(404, "not_found");
    let settings = fixture.get("/v1/shop/phone/settings").await.assert_status(200);
    assert_eq!((&settings["shop"], &settings["products"]), (&expected["shop"], &json!([])));
}

#[tokio::test]
async fn product_groups_without_a_sale_page_are_not_found() {
    let (page_disabled, phone_page_only) = (
        gateway_without_buyer_auth(),
        GatewayFixture::new(config_with_sale_page(phone_only_sale_page_config())),
    );
    for (fixture, hint) in [(page_disabled, "shop.enabled"), (phone_page_only, "shop.groups")] {
        fixture.create_product("secret", json!({})).await;
        for group in ["secret", "phone"] {
            let page = fixture.get(&format!("/shop/{group}")).await;
            assert_eq!((page.status, page.header("content-type")), (404, Some("text/html; charset=utf-8")));
            for path in [format!("/v1/shop/{group}"), format!("/v1/shop/{group}/stock")] {
                fixture.get(&path).await.assert_problem_detail(404, "not_found", &[hint]);
            }
        }
        assert_eq!(fixture.get("/shop/phone.red").await.status, 404);
        let hold = fixture.reserve("secret", "b-1").await;
        let response = put_contact_details(&fixture, &hold, json!({ "name": "Ann" })).buyer("b-1").await;
        response.assert_problem_detail(404, "not_found", &[hint]);
    }
}

#[tokio::test]
async fn content_security_policy_allows_only_the_services_in_use() {
    let hosts = ["js.stripe.com", "challenges.cloudflare.com", "hcaptcha.com", "www.gstatic.com/recaptcha/"];
    for (payment_form, captcha_service, expected) in [
        (PaymentFormKind::TestCards, None, [false; 4]),
        (PaymentFormKind::Stripe, Some(CaptchaService::Turnstile), [true, true, false, false]),
        (PaymentFormKind::TestCards, Some(CaptchaService::Hcaptcha), [false, false, true, false]),
        (PaymentFormKind::Stripe, Some(CaptchaService::Recaptcha), [true, false, false, true]),
    ] {
        let captcha = captcha_service.map(|service| CaptchaWidget { service, action: None });
        let page_config =
            SalePageConfig { payment_form: Some(payment_form), captcha, ..SalePageConfig::default() };
        let page = GatewayFixture::new(config_with_sale_page(page_config))
            .with_phone_product()
            .await
            .get("/shop/phone")
            .await;
        assert_eq!(page.status, 200);
        let policy = page.header("content-security-policy").expect("a policy");
        let sources =
            |name| policy.split("; ").find_map(|directive| directive.strip_prefix(name)).unwrap_or("");
        assert_eq!(hosts.map(|host| sources("script-src").contains(host)), expected, "{policy}");
        assert_eq!(sources("frame-src").contains("hooks.stripe.com"), expected[0], "{policy}");
        assert_eq!(sources("frame-src").is_empty(), captcha_service.is_none(), "{policy}");
        assert!(policy.contains("frame-ancestors 'none'") && !policy.contains("unsafe"), "{policy}");
    }
}

#[tokio::test]
async fn stock_polls_skip_the_ip_rate_limit_and_contact_updates_obey_the_buyer_rate_limit() {
    let rate = "1/h burst 2".parse().ok();
    let limiter_config = LimiterConfig { per_ip: rate, per_buyer: rate, ..LimiterConfig::default() };
    let fixture = GatewayFixture::new(Config {
        limiter_config,
        ..config_with_sale_page(phone_only_sale_page_config())
    })
    .with_phone_product()
    .await;
    for path in ["/shop/phone", "/v1/shop/phone/stock"].repeat(3) {
        assert_eq!(fixture.get(path).client_ip(CLIENT_IP).await.status, 200, "{path}");
    }
    for status in [200, 200, 429] {
        let response = fixture.get("/v1/shop/phone").client_ip(CLIENT_IP).await;
        assert_eq!(response.status, status);
        assert!(status == 429 || response.header("ratelimit").is_none());
    }
    let hold = fixture.reserve("phone", "b-1").await;
    put_contact_details(&fixture, &hold, json!({ "name": "Ann" })).buyer("b-1").await.assert_status(200);
    put_contact_details(&fixture, &hold, json!({ "name": "Bob" }))
        .buyer("b-1")
        .await
        .assert_problem(429, "rate_limited");
}

#[tokio::test]
async fn contact_update_is_exempt_from_the_global_limit_and_load_shedding() {
    let limiter_config = LimiterConfig { global: "1/h burst 66".parse().ok(), ..LimiterConfig::default() };
    let fixture = GatewayFixture::new(Config {
        limiter_config,
        ..config_with_sale_page(phone_only_sale_page_config())
    })
    .with_phone_product()
    .await;
    fixture.backend.set_queue_delay(Duration::from_secs(60));
    let hold = fixture.reserve("phone", "b-1").await;
    let (gate, mut blocked_requests) = (RequestGate::new(), JoinSet::new());
    for _ in 0..64 {
        fixture.backend.inject_fault(Fault::Blocked(gate.clone()));
        blocked_requests.spawn(fixture.reservation_request("phone", "b-2", "k", 1).send());
        gate.wait_for_arrival().await;
    }
    for status in [503, 429] {
        fixture.reservation_request("phone", "b-3", "k", 1).await.assert_status(status);
    }
    put_contact_details(&fixture, &hold, json!({ "name": "Ann" })).buyer("b-1").await.assert_status(200);
}

#[tokio::test]
async fn buyer_replaces_only_the_contact_keys_of_their_own_hold() {
    let fixture =
        GatewayFixture::new(config_with_sale_page(phone_only_sale_page_config())).with_phone_product().await;
    let hold = fixture.reserve("phone", "b-1").await;
    let merchant_patch = json!({ "metadata": { "tier": "gold", "line2": "Floor 2" } });
    fixture.patch_reservation(&hold, &merchant_patch).bearer_token(SERVICE_TOKEN).await.assert_status(200);
    let put = |fields| put_contact_details(&fixture, &hold, fields).buyer("b-1");

    let details = json!({ "name": " Zoë <b> ", "email": "zoe@shop.example", "city": "", "state": null });
    let stored = json!({ "tier": "gold", "name": "Zoë <b>", "email": "zoe@shop.example" });
    assert_eq!(put(details.clone()).await.assert_status(200)["metadata"], stored);

    put_contact_details(&fixture, &hold, json!({})).await.assert_problem(401, "unauthenticated");
    put_contact_details(&fixture, &hold, json!({})).buyer("b-2").await.assert_problem(404, "not_found");
    put(json!({ "tier": "free" })).await.assert_invalid_request(&["unknown field `tier`"]);
    put(json!({ "email": "zoe@shop" })).await.assert_invalid_request(&["`email`"]);
    put(json!({ "city": "a\nb" })).await.assert_invalid_request(&["`city`"]);
    put(json!({ "line1": "x".repeat(256) })).await.assert_invalid_request(&["`line1`"]);

    let charges = json!({ "charges": [{ "type": "shipping", "amount": 495 }] });
    fixture.patch_reservation(&hold, &charges).bearer_token(SERVICE_TOKEN).await.assert_status(200);
    put(json!({ "name": "Ann" })).await.assert_problem_detail(409, "conflict", &["`charges`"]);
    assert_eq!(put(details).await.assert_status(200)["charges"], charges["charges"]);
    fixture.confirm_payment(&hold, 100_395, "usd").await.assert_status(200);
    assert_eq!(put(json!({})).await.assert_problem(409, "conflict")["current_status"], "paid");
    assert_eq!(get_reservation(&fixture, &hold).await["metadata"], stored);
}

#[tokio::test]
async fn buyer_cannot_set_contact_fields_that_the_page_does_not_collect() {
    for (collected, email_status) in [(ContactDetails::Email, 200), (ContactDetails::None, 400)] {
        let profile = ShopProfile { contact: collected, ..ShopProfile::default() };
        let fixture = GatewayFixture::new(config_with_sale_page(SalePageConfig {
            profile,
            ..phone_only_sale_page_config()
        }))
        .with_phone_product()
        .await;
        let hold = fixture.reserve("phone", "b-1").await;
        let merchant_patch = json!({ "metadata": { "city": "Oslo" } });
        fixture
            .patch_reservation(&hold, &merchant_patch)
            .bearer_token(SERVICE_TOKEN)
            .await
            .assert_status(200);
        put_contact_details(&fixture, &hold, json!({ "city": "Rome" }))
            .buyer("b-1")
            .await
            .assert_invalid_request(&["shop.contact"]);
        put_contact_details(&fixture, &hold, json!({ "email": "a@shop.example" }))
            .buyer("b-1")
            .await
            .assert_status(email_status);
        assert_eq!(get_reservation(&fixture, &hold).await["metadata"]["city"], "Oslo");
    }
}

#[tokio::test]
async fn contact_update_is_refused_if_charges_are_set_concurrently() {
    let fixture =
        GatewayFixture::new(config_with_sale_page(phone_only_sale_page_config())).with_phone_product().await;
    let hold = fixture.reserve("phone", "b-1").await;
    let gate = RequestGate::new();
    // Block two backend calls: the request's read of the reservation, and its edit.
    (0..2).for_each(|_| fixture.backend.inject_fault(Fault::Blocked(gate.clone())));
    let request =
        tokio::spawn(put_contact_details(&fixture, &hold, json!({ "country": "NZ" })).buyer("b-1").send());
    gate.wait_for_arrival().await;
    gate.release_one();
    gate.wait_for_arrival().await;
    let charges = json!({ "charges": [{ "type": "shipping", "amount": 0 }] });
    fixture.patch_reservation(&hold, &charges).bearer_token(SERVICE_TOKEN).await.assert_status(200);
    gate.release_one();
    request.await.expect("no panic").assert_problem_detail(409, "conflict", &["`charges`"]);
    assert_eq!(get_reservation(&fixture, &hold).await["metadata"], json!({}));
}

#[tokio::test(start_paused = true)]
async fn pace_follows_the_state_of_the_sale_and_the_crowd() {
    let fixture = GatewayFixture::new(config_with_sale_page(SalePageConfig::default()));
    let pace = async |group: &str| {
        tokio::time::advance(Duration::from_millis(300)).await;
        let stock = fixture.get(&format!("/v1/shop/{group}/stock")).await.assert_status(200);
        stock["poll_after_seconds"].as_u64().expect("a number")
    };
    let soon = api_model::whole_seconds_text(std::time::SystemTime::now() + Duration::from_secs(120));
    for (id, fields) in [
        ("open.gone", json!({ "stock": 0 })),
        ("open.left", json!({})),
        ("gone", json!({ "stock": 0 })),
        ("later", json!({ "opens_at": "2100-01-01T00:00:00Z" })),
        ("soon", json!({ "opens_at": soon.to_string() })),
        ("queue", json!({})),
    ] {
        fixture.create_product(id, fields).await;
    }
    let queue = json!({ "mode": "queue", "max_active": 1, "admission_seconds": 60 });
    fixture.put("/v1/groups/queue/access").bearer_token(ADMIN_TOKEN).json(&queue).await.assert_status(200);
    assert_eq!(
        [pace("open").await, pace("gone").await, pace("later").await, pace("queue").await],
        [2, 45, 45, 20]
    );
    assert!((3..=40).contains(&pace("soon").await));

    // These polls stand for about 25,000 pages.
    for _ in 0..20_000 {
        fixture.get("/v1/shop/soon/stock").await;
    }
    assert!(pace("open").await > 2);
}
