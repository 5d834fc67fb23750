//! Tests of the Stripe simulator's accounts and API keys.

use simulator::Account;

use crate::fixture::{INTENT_PARAMS, SimulatorFixture, authorize};

#[tokio::test]
async fn request_with_missing_or_invalid_api_key_is_rejected() {
    let fixture = SimulatorFixture::new().await;
    let anonymous = fixture.client_with_key("").get("/v1/events").await.assert_status(401);
    assert_eq!(anonymous.str_at("/error/type"), "invalid_request_error");
    assert!(anonymous.header("www-authenticate").is_some());
    let invalid =
        fixture.client_with_key("sk_test_wrong_and_long_enough").get("/v1/events").await.assert_status(401);
    assert!(invalid.str_at("/error/message").contains("****") && !invalid.text.contains("wrong_and_long"));
}

#[tokio::test]
async fn platform_acts_for_connected_account() {
    let fixture = SimulatorFixture::new().await;
    let platform = fixture.client().with_header("stripe-account", "acct_1flashsale0003");
    let created = platform.post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    let path = format!("/v1/payment_intents/{}", created.str_at("/id"));
    fixture.client_with_key("sk_test_flashsale_0003").get_ok(&path).await;
    fixture.client().get(&path).await.assert_status(404);
    let unrelated_account = fixture
        .client_with_key("sk_test_flashsale_0002")
        .with_header("stripe-account", "acct_1flashsale0003");
    unrelated_account.get(&path).await.assert_error(403, "account_invalid");
}

#[tokio::test]
async fn tokenized_card_is_scoped_to_its_account() {
    let fixture = SimulatorFixture::new().await;
    let card = [
        ("type", "card"),
        ("card[number]", "4000 0000 0000 9995"),
        ("card[exp_month]", "12"),
        ("card[exp_year]", "2030"),
        ("card[cvc]", "123"),
    ];
    let browser = fixture.client_with_key("pk_test_flashsale_0001");
    let method = browser.post_ok("/v1/payment_methods", &card).await;
    assert_eq!((method.str_at("/card/last4"), method.str_at("/card/brand")), ("9995", "visa"));
    let declined =
        authorize(&fixture.client(), method.str_at("/id")).await.assert_error(402, "card_declined");
    assert_eq!(declined.str_at("/error/decline_code"), "insufficient_funds");
    authorize(&fixture.client_with_key("sk_test_flashsale_0002"), method.str_at("/id"))
        .await
        .assert_error(400, "resource_missing");
    browser.get("/v1/payment_intents").await.assert_error(403, "secret_key_required");
    let unknown_card = [&[("card[number]", "4111111111111111")][..], &card[..1], &card[2..]].concat();
    browser.post("/v1/payment_methods", &unknown_card).await.assert_error(402, "incorrect_number");
}

#[tokio::test]
async fn each_mode_refuses_the_cards_of_the_other() {
    let fixture = SimulatorFixture::with_options(|options| options.accounts.push(Account::live(1))).await;
    let live = fixture.client_with_key("rk_live_flashsale_0001");
    let paid = authorize(&live, "pm_card_real").await.assert_status(200);
    assert_eq!(paid.body["livemode"], true);
    assert_eq!(live.get_ok("/v1/events").await.body["data"][0]["livemode"], true);
    fixture.client().get(&format!("/v1/payment_intents/{}", paid.id())).await.assert_status(404);

    assert!(authorize(&live, "pm_card_visa").await.assert_status(400).text.contains("in livemode"));
    let card = [
        ("type", "card"),
        ("card[number]", "4242424242424242"),
        ("card[exp_month]", "12"),
        ("card[exp_year]", "2030"),
    ];
    let typed = fixture.client_with_key("pk_live_flashsale_0001").post_ok("/v1/payment_methods", &card).await;
    assert_eq!(authorize(&live, &typed.id()).await.str_at("/error/decline_code"), "live_mode_test_card");
    let declined = authorize(&fixture.client(), "pm_card_real").await;
    assert_eq!(declined.str_at("/error/decline_code"), "test_mode_live_card");
}

#[tokio::test]
async fn account_that_is_not_activated_charges_only_in_test_mode() {
    let accounts =
        [Account::numbered(1), Account::live(1)].map(|account| Account { is_activated: false, ..account });
    let fixture = SimulatorFixture::with_options(|options| options.accounts = accounts.into()).await;
    let live = fixture.client_with_key("sk_live_flashsale_0001");
    assert_eq!(live.get_ok("/v1/account").await.body["charges_enabled"], false);
    authorize(&live, "pm_card_real").await.assert_error(400, "testmode_charges_only");
    authorize(&fixture.client(), "pm_card_visa").await.assert_status(200);
}

#[tokio::test]
async fn restricted_key_does_only_what_it_names() {
    let fixture = SimulatorFixture::new().await;
    let id = authorize(&fixture.client_with_key("rk_test_flashsale_0001"), "pm_card_visa").await.id();
    let expanded = format!("/v1/payment_intents/{id}?expand[]=review");
    for (suffix, path, status) in [
        ("", "/v1/events", 200),
        ("", "/v1/reviews", 403),
        ("", "/v1/radar/early_fraud_warnings", 403),
        ("", "/_simulator/audit", 403),
        ("", &expanded, 403),
        (".review_read", &expanded, 200),
        (".review_read.event_none", "/v1/events", 403),
        (".reviews_read", "/v1/events", 401),
    ] {
        fixture
            .client_with_key(&format!("rk_test_flashsale_0001{suffix}"))
            .get(path)
            .await
            .assert_status(status);
    }

    let reader = fixture.client_with_key("rk_test_flashsale_0001.charge_read");
    assert!(reader.post("/v1/refunds", &[]).await.assert_status(403).text.contains("rak_charge_write"));
}
