//! Tests the payment simulator's 3-D Secure cardholder authentication.

use crate::fixture::{SimulatorFixture, authorize, create_intent};

#[tokio::test]
async fn cardholder_authenticates_via_redirect() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let params = [
        ("payment_method", "pm_card_threeDSecure2Required"),
        ("confirm", "true"),
        ("return_url", "http://shop.test/back?cart=7"),
    ];
    let pending_intent = create_intent(&client, &params).await.assert_status(200);
    assert_eq!(
        (pending_intent.str_at("/status"), pending_intent.str_at("/next_action/type")),
        ("requires_action", "redirect_to_url")
    );
    let url = pending_intent.str_at("/next_action/redirect_to_url/url");
    let browser = fixture.client_with_key("");
    let page = browser.get_ok(url).await;
    assert!(
        page.text.contains("$20.00") && page.header("content-type").is_some_and(|kind| kind.contains("html"))
    );
    let redirect = browser.post(url, &[("outcome", "succeed")]).await.assert_status(303);
    let location = redirect.header("location").expect("Location header");
    assert!(location.starts_with("http://shop.test/back?cart=7&payment_intent=pi_"), "{location}");
    let authorized_intent =
        client.get_ok(&format!("/v1/payment_intents/{}", pending_intent.str_at("/id"))).await;
    assert_eq!(authorized_intent.str_at("/status"), "requires_capture");
    assert!(authorized_intent.body["next_action"].is_null());
    browser.post(url, &[("outcome", "succeed")]).await.assert_status(404);
}

#[tokio::test]
async fn failed_authentication_requires_new_payment_method() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let pending_intent = authorize(&client, "pm_card_authenticationRequired").await.assert_status(200);
    assert_eq!(pending_intent.str_at("/next_action/type"), "use_stripe_sdk");
    let url = pending_intent.str_at("/next_action/use_stripe_sdk/stripe_js");
    let guessed_url = format!("{}0", url.trim_end_matches(|c: char| c.is_ascii_hexdigit()));
    fixture.client_with_key("").post(&guessed_url, &[("outcome", "succeed")]).await.assert_status(404);
    fixture.client_with_key("").post(url, &[("outcome", "perhaps")]).await.assert_status(400);
    fixture.client_with_key("").post_ok(url, &[("outcome", "fail")]).await;
    let intent = client.get_ok(&format!("/v1/payment_intents/{}", pending_intent.str_at("/id"))).await;
    assert_eq!(intent.str_at("/status"), "requires_payment_method");
    assert_eq!(intent.str_at("/last_payment_error/code"), "payment_intent_authentication_failure");
}

#[tokio::test]
async fn publishable_key_retrieves_intent_by_client_secret() {
    let fixture = SimulatorFixture::new().await;
    let pending_intent =
        authorize(&fixture.client(), "pm_card_authenticationRequired").await.assert_status(200);
    let (path, secret) = (
        format!("/v1/payment_intents/{}", pending_intent.str_at("/id")),
        pending_intent.str_at("/client_secret"),
    );
    let browser = fixture.client_with_key("pk_test_flashsale_0001");
    browser.get(&path).await.assert_error(403, "secret_key_required");
    let guessed_url = format!("{path}?client_secret={}_secret_0", pending_intent.str_at("/id"));
    browser.get(&guessed_url).await.assert_error(400, "payment_intent_client_secret_mismatch");
    let retrieved = browser.get_ok(&format!("{path}?client_secret={secret}")).await;
    assert_eq!(retrieved.body["next_action"], pending_intent.body["next_action"]);
    assert!(
        retrieved.body.get("metadata").is_none() && retrieved.body.get("latest_charge").is_none(),
        "{}",
        retrieved.text
    );
    let other_account = fixture.client_with_key("pk_test_flashsale_0002");
    other_account.get(&format!("{path}?client_secret={secret}")).await.assert_error(404, "resource_missing");
}

#[tokio::test]
async fn card_can_be_declined_after_authentication() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let pending_intent =
        authorize(&client, "pm_card_threeDSecureRequiredChargeDeclined").await.assert_status(200);
    let url = pending_intent.str_at("/next_action/use_stripe_sdk/stripe_js");
    fixture.client_with_key("").post_ok(url, &[("outcome", "succeed")]).await;
    let intent = client.get_ok(&format!("/v1/payment_intents/{}", pending_intent.str_at("/id"))).await;
    assert_eq!(intent.str_at("/last_payment_error/code"), "card_declined");
}

#[tokio::test]
async fn payment_is_declined_when_authentication_is_not_possible() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    for name in ["off_session", "error_on_requires_action"] {
        let params =
            [("payment_method", "pm_card_authenticationRequired"), ("confirm", "true"), (name, "true")];
        let declined = create_intent(&client, &params).await.assert_error(402, "authentication_required");
        assert_eq!(declined.str_at("/error/payment_intent/status"), "requires_payment_method");
    }
}

#[tokio::test]
async fn merchant_or_injected_fault_can_require_authentication() {
    let fixture = SimulatorFixture::with_faults(
        "[[fault]]\nkind = 'authenticate'\norder = 3\n[[fault]]\nkind = 'authenticate'\norder = 4",
    )
    .await;
    let client = fixture.client();
    let optional_3ds_card = "pm_card_threeDSecureOptional";
    assert_eq!(
        authorize(&client, optional_3ds_card).await.assert_status(200).str_at("/status"),
        "requires_capture"
    );
    let params = [
        ("payment_method", optional_3ds_card),
        ("confirm", "true"),
        ("payment_method_options[card][request_three_d_secure]", "any"),
    ];
    let requested = create_intent(&client, &params).await.assert_status(200);
    assert_eq!(requested.str_at("/status"), "requires_action");
    assert_eq!(
        authorize(&client, "pm_card_visa").await.assert_status(200).str_at("/status"),
        "requires_action"
    );
    authorize(&client, "pm_card_chargeDeclined").await.assert_error(402, "card_declined");
}
