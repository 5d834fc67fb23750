//! Tests the Stripe simulator's confirmation tokens.

use crate::client::{TestClient, TestResponse};
use crate::fixture::{SimulatorFixture, create_intent};

const INVALID_TOKEN_CODE: &str = "payment_intent_confirmation_token_invalid";

async fn new_token(client: &TestClient, card: &str, extra_fields: &[(&str, &str)]) -> String {
    let form = [&[("payment_method", card)], extra_fields].concat();
    client.post_ok("/v1/test_helpers/confirmation_tokens", &form).await.id()
}

/// Creates an intent with automatic payment methods, then confirms it with the token.
async fn pay_with_token(
    client: &TestClient,
    token: &str,
    allow_redirects: &str,
    extra_fields: &[(&str, &str)],
) -> TestResponse {
    let form = [
        ("amount", "2000"),
        ("currency", "usd"),
        ("capture_method", "manual"),
        ("automatic_payment_methods[enabled]", "true"),
        ("automatic_payment_methods[allow_redirects]", allow_redirects),
    ];
    let id = client.post_ok("/v1/payment_intents", &form).await.id();
    let form = [&[("confirmation_token", token)], extra_fields].concat();
    client.post(&format!("/v1/payment_intents/{id}/confirm"), &form).await
}

#[tokio::test]
async fn token_is_used_once_even_if_declined() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let token = new_token(&client, "pm_card_visa", &[]).await;
    let intent =
        pay_with_token(&client, &token, "never", &[("use_stripe_sdk", "true")]).await.assert_status(200);
    assert_eq!(intent.str_at("/status"), "requires_capture");
    let used_token = client.get_ok(&format!("/v1/confirmation_tokens/{token}")).await;
    assert_eq!(used_token.str_at("/payment_intent"), intent.id());
    pay_with_token(&client, &token, "never", &[]).await.assert_error(400, INVALID_TOKEN_CODE);
    let declining_token = new_token(&client, "pm_card_chargeDeclined", &[]).await;
    pay_with_token(&client, &declining_token, "never", &[]).await.assert_error(402, "card_declined");
    pay_with_token(&client, &declining_token, "never", &[]).await.assert_error(400, INVALID_TOKEN_CODE);
}

#[tokio::test]
async fn token_expires_after_twelve_hours() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let first = new_token(&client, "pm_card_visa", &[]).await;
    let second = new_token(&client, "pm_card_visa", &[]).await;
    fixture.advance_secs(12 * 60 * 60 - 1);
    pay_with_token(&client, &first, "never", &[]).await.assert_status(200);
    fixture.advance_secs(1);
    pay_with_token(&client, &second, "never", &[]).await.assert_error(400, INVALID_TOKEN_CODE);
}

#[tokio::test]
async fn request_overrides_return_url_and_sdk_flag_of_token() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let (app_return_url, no_sdk) = (("return_url", "shop://paid"), ("use_stripe_sdk", "false"));
    for (form, redirect) in [
        (&[][..], None),
        (&[app_return_url], None),
        (&[no_sdk], Some("https://shop.test/back")),
        (&[app_return_url, no_sdk], Some("shop://paid")),
    ] {
        let token =
            new_token(&client, "pm_card_authenticationRequired", &[("return_url", "https://shop.test/back")])
                .await;
        let intent = pay_with_token(&client, &token, "always", form).await.assert_status(200);
        let action = &intent.body["next_action"];
        assert_eq!(action["type"], if redirect.is_some() { "redirect_to_url" } else { "use_stripe_sdk" });
        assert_eq!(action["redirect_to_url"]["return_url"].as_str(), redirect);
    }
}

#[tokio::test]
async fn token_must_match_intent_and_account() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let token = new_token(&client, "pm_card_visa", &[]).await;
    let payment_method_types_error =
        create_intent(&client, &[("confirm", "true"), ("confirmation_token", &token)])
            .await
            .assert_status(400);
    assert!(
        payment_method_types_error.str_at("/error/message").contains("payment_method_types"),
        "{}",
        payment_method_types_error.text
    );
    let return_url_error = pay_with_token(&client, &token, "always", &[]).await.assert_status(400);
    assert!(return_url_error.str_at("/error/message").contains("return_url"), "{}", return_url_error.text);
    let other_account_client = fixture.client_with_key("sk_test_flashsale_0002");
    pay_with_token(&other_account_client, &token, "never", &[]).await.assert_error(400, "resource_missing");
    let future_usage_token =
        new_token(&client, "pm_card_visa", &[("setup_future_usage", "off_session")]).await;
    let refused = pay_with_token(&client, &future_usage_token, "never", &[]).await.assert_status(400);
    assert_eq!(refused.str_at("/error/param"), "setup_future_usage");
    pay_with_token(&client, &token, "never", &[]).await.assert_status(200);
}
