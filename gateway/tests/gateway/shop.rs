//! The hosted sale page: its public data, its content security policy and buyers' contact details.

use std::time::Duration;

use gateway::{
    BuyerAuth, CaptchaService, CaptchaWidget, Config, ContactDetails, Limits, PaymentForm, ShopConfig,
    ShopProfile,
};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::backend::{Fault, Gate};
use crate::client::TestRequest;
use crate::fixture::{ADMIN, Fixture, SERVICE, VIEWER, config, open_mode};
use crate::jwt;

const ADDRESS: &str = "203.0.113.7";

fn with_page(shop: ShopConfig) -> Config {
    Config { shop: Some(shop), ..config(BuyerAuth::Open) }
}

fn only_phone() -> ShopConfig {
    ShopConfig { groups: Some(["phone".parse().expect("a group")].into()), ..ShopConfig::default() }
}

fn contact(shop: &Fixture, reservation: &str, fields: Value) -> TestRequest {
    shop.put(&format!("/v1/reservations/{reservation}/contact")).json(&fields)
}

async fn read(shop: &Fixture, reservation: &str) -> Value {
    shop.get(&format!("/v1/reservations/{reservation}")).token(VIEWER).await.assert_status(200)
}

#[tokio::test(start_paused = true)]
async fn anyone_reads_public_fields_and_follows_changes() {
    let profile = ShopProfile { name: Some("<A & B>".to_owned()), ..ShopProfile::default() };
    let page = ShopConfig { profile, payment_form: Some(PaymentForm::TestCards), ..ShopConfig::default() };
    let shop = Fixture::new(Config { shop: Some(page), ..config(jwt::shop().gateway.buyer_auth().clone()) });
    shop.create_product("phone.red", json!({ "sku": "private", "metadata": { "cost": "private" } })).await;
    for other in ["phone.old", "phones"] {
        shop.create_product(other, json!({})).await;
    }
    shop.admin_post("/v1/products/phone.old/archive", "archive").await.assert_status(200);

    assert!(shop.get("/shop/phone").await.text().contains("<title>&lt;A &amp; B&gt;</title>"));
    let sale = shop.get("/v1/shop/phone").await;
    assert_eq!(sale.header("cache-control"), Some("public, max-age=1"));
    let expected = json!({
        "group": "phone", "identity": "jwt", "payment_form": "test_cards", "captcha": null,
        "shop": {
            "name": "<A & B>", "logo_url": null, "color": null, "login_url": null, "checkout_url": null,
            "contact": "shipping",
        },
        "products": [{
            "id": "phone.red", "name": "Phone", "description": null, "image_url": null,
            "price": { "amount": 99_900, "currency": "usd" }, "max_per_buyer": 1, "max_per_buyer_in_group": null,
            "hold_seconds": sale.json()["products"][0]["hold_seconds"], "payment": "external", "waitlist": false,
            "require_charges": false, "opens_at": null, "closes_at": null, "revision": 1,
        }],
    });
    assert_eq!(sale.assert_status(200), expected);

    shop.reserve("phone.red", "b-1").await;
    shop.patch_product("phone.red", &json!({ "name": "Red" })).await.assert_status(200);
    let queue = json!({ "mode": "queue", "max_active": 1 });
    shop.put("/v1/groups/phone/access").token(ADMIN).json(&queue).await.assert_status(200);
    let cached = shop.get("/v1/shop/phone/stock").await.assert_status(200);
    assert_eq!(json!([cached["mode"], cached["products"][0]["held"]]), json!(["open", 0]));
    tokio::time::advance(Duration::from_secs(1)).await;
    let stock = shop.get("/v1/shop/phone/stock").await.assert_status(200);
    let products = json!([{ "id": "phone.red", "status": "open", "available": 9, "held": 1, "revision": 2 }]);
    assert_eq!((&stock["mode"], &stock["products"]), (&json!("queue"), &products));
    assert_eq!(shop.get("/v1/shop/phone").await.assert_status(200)["products"][0]["name"], "Red");

    shop.admin_post("/v1/products/phone.red/archive", "archive").await.assert_status(200);
    tokio::time::advance(Duration::from_secs(1)).await;
    shop.get("/v1/shop/phone/stock").await.assert_problem(404, "not_found");
}

#[tokio::test]
async fn groups_without_a_page_are_not_found() {
    let (off, limited) = (open_mode(), Fixture::new(with_page(only_phone())));
    for (shop, hint) in [(off, "shop.enabled"), (limited, "shop.groups")] {
        shop.create_product("secret", json!({})).await;
        for group in ["secret", "phone"] {
            let page = shop.get(&format!("/shop/{group}")).await;
            assert_eq!((page.status, page.header("content-type")), (404, Some("text/html; charset=utf-8")));
            for path in [format!("/v1/shop/{group}"), format!("/v1/shop/{group}/stock")] {
                shop.get(&path).await.assert_detail(404, "not_found", &[hint]);
            }
        }
        assert_eq!(shop.get("/shop/phone.red").await.status, 404);
        let hold = shop.reserve("secret", "b-1").await;
        let response = contact(&shop, &hold, json!({ "name": "Ann" })).buyer("b-1").await;
        response.assert_detail(404, "not_found", &[hint]);
    }
}

#[tokio::test]
async fn policy_allows_only_the_services_in_use() {
    let hosts = ["js.stripe.com", "challenges.cloudflare.com", "hcaptcha.com", "www.gstatic.com/recaptcha/"];
    for (payment_form, service, expected) in [
        (PaymentForm::TestCards, None, [false; 4]),
        (PaymentForm::Stripe, Some(CaptchaService::Turnstile), [true, true, false, false]),
        (PaymentForm::TestCards, Some(CaptchaService::Hcaptcha), [false, false, true, false]),
        (PaymentForm::Stripe, Some(CaptchaService::Recaptcha), [true, false, false, true]),
    ] {
        let captcha = service.map(|service| CaptchaWidget { service, action: None });
        let page = ShopConfig { payment_form: Some(payment_form), captcha, ..ShopConfig::default() };
        let page = Fixture::new(with_page(page)).with_phone().await.get("/shop/phone").await;
        assert_eq!(page.status, 200);
        let policy = page.header("content-security-policy").expect("a policy");
        let sources =
            |name| policy.split("; ").find_map(|directive| directive.strip_prefix(name)).unwrap_or("");
        assert_eq!(hosts.map(|host| sources("script-src").contains(host)), expected, "{policy}");
        assert_eq!(sources("frame-src").contains("hooks.stripe.com"), expected[0], "{policy}");
        assert_eq!(sources("frame-src").is_empty(), service.is_none(), "{policy}");
        assert!(policy.contains("frame-ancestors 'none'") && !policy.contains("unsafe"), "{policy}");
    }
}

#[tokio::test]
async fn polls_have_no_address_limit_and_contact_updates_have_the_buyer_limit() {
    let rate = "1/h burst 2".parse().ok();
    let limits = Limits { per_ip: rate, per_buyer: rate, ..Limits::default() };
    let shop = Fixture::new(Config { limits, ..with_page(only_phone()) }).with_phone().await;
    for path in ["/shop/phone", "/v1/shop/phone/stock"].repeat(3) {
        assert_eq!(shop.get(path).client_ip(ADDRESS).await.status, 200, "{path}");
    }
    for status in [200, 200, 429] {
        let response = shop.get("/v1/shop/phone").client_ip(ADDRESS).await;
        assert_eq!(response.status, status);
        assert!(status == 429 || response.header("ratelimit").is_none());
    }
    let hold = shop.reserve("phone", "b-1").await;
    contact(&shop, &hold, json!({ "name": "Ann" })).buyer("b-1").await.assert_status(200);
    contact(&shop, &hold, json!({ "name": "Bob" })).buyer("b-1").await.assert_problem(429, "rate_limited");
}

#[tokio::test]
async fn contact_update_is_exempt_from_the_global_limit_and_load_shedding() {
    let limits = Limits { global: "1/h burst 66".parse().ok(), ..Limits::default() };
    let shop = Fixture::new(Config { limits, ..with_page(only_phone()) }).with_phone().await;
    shop.backend.set_queue_delay(Duration::from_secs(60));
    let hold = shop.reserve("phone", "b-1").await;
    let (gate, mut blocked) = (Gate::new(), JoinSet::new());
    for _ in 0..64 {
        shop.backend.inject(Fault::Blocked(gate.clone()));
        blocked.spawn(shop.attempt("phone", "b-2", "k", 1).send());
        gate.wait_for_arrival().await;
    }
    for status in [503, 429] {
        shop.attempt("phone", "b-3", "k", 1).await.assert_status(status);
    }
    contact(&shop, &hold, json!({ "name": "Ann" })).buyer("b-1").await.assert_status(200);
}

#[tokio::test]
async fn buyer_replaces_only_the_contact_keys_of_their_own_hold() {
    let shop = Fixture::new(with_page(only_phone())).with_phone().await;
    let hold = shop.reserve("phone", "b-1").await;
    let by_shop = json!({ "metadata": { "tier": "gold", "line2": "Floor 2" } });
    shop.patch_reservation(&hold, &by_shop).token(SERVICE).await.assert_status(200);
    let put = |fields| contact(&shop, &hold, fields).buyer("b-1");

    let details = json!({ "name": " Zoë <b> ", "email": "zoe@shop.example", "city": "", "state": null });
    let stored = json!({ "tier": "gold", "name": "Zoë <b>", "email": "zoe@shop.example" });
    assert_eq!(put(details.clone()).await.assert_status(200)["metadata"], stored);

    contact(&shop, &hold, json!({})).await.assert_problem(401, "unauthenticated");
    contact(&shop, &hold, json!({})).buyer("b-2").await.assert_problem(404, "not_found");
    put(json!({ "tier": "free" })).await.assert_invalid(&["unknown field `tier`"]);
    put(json!({ "email": "zoe@shop" })).await.assert_invalid(&["`email`"]);
    put(json!({ "city": "a\nb" })).await.assert_invalid(&["`city`"]);
    put(json!({ "line1": "x".repeat(256) })).await.assert_invalid(&["`line1`"]);

    let charges = json!({ "charges": [{ "type": "shipping", "amount": 495 }] });
    shop.patch_reservation(&hold, &charges).token(SERVICE).await.assert_status(200);
    put(json!({ "name": "Ann" })).await.assert_detail(409, "conflict", &["`charges`"]);
    assert_eq!(put(details).await.assert_status(200)["charges"], charges["charges"]);
    shop.confirm(&hold, 100_395, "usd").await.assert_status(200);
    assert_eq!(put(json!({})).await.assert_problem(409, "conflict")["current_status"], "paid");
    assert_eq!(read(&shop, &hold).await["metadata"], stored);
}

#[tokio::test]
async fn details_that_are_not_collected_belong_to_the_shop() {
    for (collected, email_status) in [(ContactDetails::Email, 200), (ContactDetails::None, 400)] {
        let profile = ShopProfile { contact: collected, ..ShopProfile::default() };
        let shop = Fixture::new(with_page(ShopConfig { profile, ..only_phone() })).with_phone().await;
        let hold = shop.reserve("phone", "b-1").await;
        let by_shop = json!({ "metadata": { "city": "Oslo" } });
        shop.patch_reservation(&hold, &by_shop).token(SERVICE).await.assert_status(200);
        contact(&shop, &hold, json!({ "city": "Rome" })).buyer("b-1").await.assert_invalid(&["shop.contact"]);
        contact(&shop, &hold, json!({ "email": "a@shop.example" }))
            .buyer("b-1")
            .await
            .assert_status(email_status);
        assert_eq!(read(&shop, &hold).await["metadata"]["city"], "Oslo");
    }
}

#[tokio::test]
async fn charges_lock_the_address_even_during_a_request() {
    let shop = Fixture::new(with_page(only_phone())).with_phone().await;
    let hold = shop.reserve("phone", "b-1").await;
    let gate = Gate::new();
    // Block two backend calls: the request's read of the reservation, and its edit.
    (0..2).for_each(|_| shop.backend.inject(Fault::Blocked(gate.clone())));
    let request = tokio::spawn(contact(&shop, &hold, json!({ "country": "NZ" })).buyer("b-1").send());
    gate.wait_for_arrival().await;
    gate.release_one();
    gate.wait_for_arrival().await;
    let charges = json!({ "charges": [{ "type": "shipping", "amount": 0 }] });
    shop.patch_reservation(&hold, &charges).token(SERVICE).await.assert_status(200);
    gate.release_one();
    request.await.expect("no panic").assert_detail(409, "conflict", &["`charges`"]);
    assert_eq!(read(&shop, &hold).await["metadata"], json!({}));
}
