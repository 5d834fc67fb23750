//! Confirmation tokens.

use crate::client::{TestClient, TestResponse};
use crate::fixture::{Fixture, create};

const INVALID_TOKEN_CODE: &str = "payment_intent_confirmation_token_invalid";

async fn new_token(client: &TestClient, card: &str, extra: &[(&str, &str)]) -> String {
    let form = [&[("payment_method", card)], extra].concat();
    client.post_ok("/v1/test_helpers/confirmation_tokens", &form).await.id()
}

/// Creates an intent with automatic payment methods, then confirms it with the token.
async fn pay(
    client: &TestClient,
    token: &str,
    allow_redirects: &str,
    extra: &[(&str, &str)],
) -> TestResponse {
    let form = [
        ("amount", "2000"),
        ("currency", "usd"),
        ("capture_method", "manual"),
        ("automatic_payment_methods[enabled]", "true"),
        ("automatic_payment_methods[allow_redirects]", allow_redirects),
    ];
    let id = client.post_ok("/v1/payment_intents", &form).await.id();
    let form = [&[("confirmation_token", token)], extra].concat();
    client.post(&format!("/v1/payment_intents/{id}/confirm"), &form).await
}

#[tokio::test]
async fn token_is_used_once_even_if_declined() {
    let fixture = Fixture::new().await;
    let client = fixture.client();
    let token = new_token(&client, "pm_card_visa", &[]).await;
    let intent = pay(&client, &token, "never", &[("use_stripe_sdk", "true")]).await.assert_status(200);
    assert_eq!(intent.str_at("/status"), "requires_capture");
    let used = client.get_ok(&format!("/v1/confirmation_tokens/{token}")).await;
    assert_eq!(used.str_at("/payment_intent"), intent.id());
    pay(&client, &token, "never", &[]).await.assert_error(400, INVALID_TOKEN_CODE);
    let declining = new_token(&client, "pm_card_chargeDeclined", &[]).await;
    pay(&client, &declining, "never", &[]).await.assert_error(402, "card_declined");
    pay(&client, &declining, "never", &[]).await.assert_error(400, INVALID_TOKEN_CODE);
}

#[tokio::test]
async fn token_expires_after_twelve_hours() {
    let fixture = Fixture::new().await;
    let client = fixture.client();
    let first = new_token(&client, "pm_card_visa", &[]).await;
    let second = new_token(&client, "pm_card_visa", &[]).await;
    fixture.advance(12 * 60 * 60 - 1);
    pay(&client, &first, "never", &[]).await.assert_status(200);
    fixture.advance(1);
    pay(&client, &second, "never", &[]).await.assert_error(400, INVALID_TOKEN_CODE);
}

#[tokio::test]
async fn request_overrides_return_url_and_sdk_flag_of_token() {
    let fixture = Fixture::new().await;
    let client = fixture.client();
    let (app, no_sdk) = (("return_url", "shop://paid"), ("use_stripe_sdk", "false"));
    for (form, redirect) in [
        (&[][..], None),
        (&[app], None),
        (&[no_sdk], Some("https://shop.test/back")),
        (&[app, no_sdk], Some("shop://paid")),
    ] {
        let token =
            new_token(&client, "pm_card_authenticationRequired", &[("return_url", "https://shop.test/back")])
                .await;
        let intent = pay(&client, &token, "always", form).await.assert_status(200);
        let action = &intent.body["next_action"];
        assert_eq!(action["type"], if redirect.is_some() { "redirect_to_url" } else { "use_stripe_sdk" });
        assert_eq!(action["redirect_to_url"]["return_url"].as_str(), redirect);
    }
}

#[tokio::test]
async fn token_must_match_intent_and_account() {
    let fixture = Fixture::new().await;
    let client = fixture.client();
    let token = new_token(&client, "pm_card_visa", &[]).await;
    let named =
        create(&client, &[("confirm", "true"), ("confirmation_token", &token)]).await.assert_status(400);
    assert!(named.str_at("/error/message").contains("payment_method_types"), "{}", named.text);
    let redirecting = pay(&client, &token, "always", &[]).await.assert_status(400);
    assert!(redirecting.str_at("/error/message").contains("return_url"), "{}", redirecting.text);
    let other_account = fixture.client_with_key("sk_test_flashsale_0002");
    pay(&other_account, &token, "never", &[]).await.assert_error(400, "resource_missing");
    let saving = new_token(&client, "pm_card_visa", &[("setup_future_usage", "off_session")]).await;
    let refused = pay(&client, &saving, "never", &[]).await.assert_status(400);
    assert_eq!(refused.str_at("/error/param"), "setup_future_usage");
    pay(&client, &token, "never", &[]).await.assert_status(200);
}
