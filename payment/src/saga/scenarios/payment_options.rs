//! Tests how the payment saga sends optional fields to the payment provider: confirmation tokens, customer
//! ids, receipt emails and the merchant's order reference.

use engine::saga::{IntentOptions, PaymentOptions, PaymentTask, PaymentTaskStep, ProviderResult};
use serde_json::json;

use super::fixtures::*;
use super::harness::SagaCoreHarness;
use crate::client::{CallOutcome, Endpoint};

fn harness_with_options(step: PaymentTaskStep, options: IntentOptions) -> SagaCoreHarness {
    SagaCoreHarness::with_task(
        PaymentTask { intent_options: Some(Box::new(options)), ..task_at_step(step) },
        START_TIME,
    )
}

fn confirmation_token_options(has_return_url: bool) -> IntentOptions {
    let payment = PaymentOptions { is_confirmation_token: true, ..PaymentOptions::default() };
    IntentOptions { payment, has_return_url, ..IntentOptions::default() }
}

#[test]
fn intent_carries_reference_customer_and_email() {
    let payment = PaymentOptions {
        customer: "cus_1".parse().ok(),
        receipt_email: "a+b@shop.example".parse().ok(),
        ..PaymentOptions::default()
    };
    let options = IntentOptions { payment, reference: "cart 7&x".parse().ok(), ..IntentOptions::default() };
    let call = harness_with_options(create_step(), options).expect_call();
    let expected = "&metadata%5Bbody%5D=3&metadata%5Breference%5D=cart+7%26x&customer=cus_1&receipt_email=a%2Bb%40shop.example";
    assert!(call.body().ends_with(expected), "{}", call.body());
}

#[test]
fn confirmation_token_is_sent_only_in_confirm_call() {
    for has_return_url in [false, true] {
        let call =
            harness_with_options(create_step(), confirmation_token_options(has_return_url)).expect_call();
        assert!(call.body().contains("automatic_payment_methods%5Benabled%5D=true"));
        assert_eq!(call.body().contains("allow_redirects%5D=never"), !has_return_url);
        assert!(!call.body().contains("&payment_method"), "{}", call.body());
    }
    let call = harness_with_options(confirm_step(), confirmation_token_options(true)).expect_call();
    assert!(call.body().contains("use_stripe_sdk=false"), "{}", call.body());
    assert!(
        call.body().starts_with(&format!("confirmation_token={}&return_url=", visa_card())),
        "{}",
        call.body()
    );
}

#[test]
fn confirmation_token_payment_is_declined_only_if_intent_has_payment_error() {
    let mut harness = harness_with_options(confirm_step(), confirmation_token_options(true));
    harness.respond_to_call(Endpoint::ConfirmIntent, CallOutcome::IdempotencyKeyUnusable { status: 500 });
    harness.respond_to_call(Endpoint::GetIntent, intent_outcome("requires_payment_method"));
    harness.advance_to_timer();
    harness.respond_to_call(Endpoint::ConfirmIntent, CallOutcome::IdempotencyKeyUnusable { status: 500 });
    let error = json!({"last_payment_error": {"decline_code": "lost_card"}});
    harness
        .respond_to_call(Endpoint::GetIntent, intent_outcome_with_fields("requires_payment_method", error));
    assert_eq!(harness.take_results(), [ProviderResult::Declined(decline_code("lost_card"))]);
}

#[test]
fn quantity_and_description_are_sent_only_if_the_attempt_recorded_them() {
    let body = |item| {
        let mut options = IntentOptions::default();
        options.item.0 = item;
        harness_with_options(create_step(), options).expect_call().body().to_owned()
    };
    let added = "&metadata%5Bquantity%5D=2&description=2+%C3%97+Cap+%26+scarf";
    assert_eq!(body(Some((2, "Cap & scarf".parse().expect("a name")))), body(None) + added);
}

#[test]
fn only_a_payment_that_can_redirect_gets_the_longer_window() {
    let card_with_return_url = IntentOptions { has_return_url: true, ..IntentOptions::default() };
    for (options, seconds) in [
        (confirmation_token_options(true), 600),
        (confirmation_token_options(false), 120),
        (card_with_return_url, 120),
    ] {
        let task =
            PaymentTask { intent_options: Some(Box::new(options)), ..task_at_step(PaymentTaskStep::Start) };
        assert_eq!(crate::saga::RetryPolicy::default().window_for(&task).0, seconds * 1_000);
    }
}
