//! Sends every kind of request to `stripe-mock`, which checks it against Stripe's OpenAPI description.

use std::collections::BTreeSet;
use std::time::Duration;

use engine::saga::{IntentOptions, PaymentOptions, PaymentTask};
use engine::{OrderId, RefundId};
use payment::client::{CallOutcome, Endpoint, ProviderCall, ProviderClient};
use payment::config::{Account, Accounts, Secret, Timeouts};

use crate::fixtures;

fn parse<T: std::str::FromStr>(text: &str) -> T {
    text.parse().ok().expect("a valid value")
}

/// Returns a task for each combination of the options that change a request's fields.
fn tasks() -> impl Iterator<Item = PaymentTask> {
    let options = (0..8).map(|bits| {
        let is_full = bits & 4 != 0;
        let payment = PaymentOptions {
            is_confirmation_token: bits & 1 != 0,
            customer: is_full.then(|| parse("cus_1")),
            receipt_email: is_full.then(|| parse("ann@shop.example")),
            expected_amount: None,
        };
        let mut options =
            IntentOptions { payment, has_return_url: bits & 2 != 0, ..IntentOptions::default() };
        options.reference = is_full.then(|| parse("cart 7"));
        options.item.0 = is_full.then(|| (2, parse(&"語".repeat(200))));
        Some(Box::new(options))
    });
    options.chain([None]).map(|intent_options| PaymentTask {
        intent_options,
        ..fixtures::payment_task(fixtures::create_step())
    })
}

fn calls() -> Vec<ProviderCall> {
    let (account, intent, method) = (fixtures::eu_account(), parse("pi_1"), parse("pm_card_visa"));
    let task = fixtures::payment_task(fixtures::create_step());
    let mut calls = vec![
        ProviderCall::capture_intent(&task, &intent, OrderId::default(), 0),
        ProviderCall::cancel_intent(&task, &intent, 0),
        ProviderCall::create_refund(&task, RefundId::default(), &intent, 100, 0),
        ProviderCall::create_compensating_refund(&task, &intent, 0, 0),
        ProviderCall::get_intent(&account, &intent),
        ProviderCall::get_refund(&account, &parse("re_1")),
        ProviderCall::list_disputes(&account, &intent),
        ProviderCall::get_intent_with_review(&account, &intent),
        ProviderCall::list_early_fraud_warnings(&account, &intent),
    ];
    for after in [None, Some("id_1")] {
        calls.push(ProviderCall::list_refunds(&account, &intent, after));
        calls.push(ProviderCall::list_intents(&account, 1, 2, after));
        calls.push(ProviderCall::list_events(&account, 1, after));
    }
    for task in tasks() {
        calls.push(ProviderCall::create_intent(&task, &method, 0));
        for return_url in [None, Some(parse("https://shop.example/back"))] {
            calls.push(ProviderCall::confirm_intent(&task, &intent, &method, return_url.as_ref(), 0));
        }
    }
    calls
}

#[tokio::test]
#[ignore = "run by .ci/stripe-mock"]
async fn stripe_mock_accepts_every_request() {
    let mut config =
        fixtures::config_with_base_url(&std::env::var("STRIPE_MOCK_URL").expect("the mock's URL"));
    let account = config.accounts.iter().next().expect("an account");
    // The mock refuses a key with further underscores.
    let account = Account { secret_key: Secret::new("sk_test_123").expect("a secret"), ..account.clone() };
    config.accounts = Accounts::new(vec![account]).expect("valid accounts");
    config.timeouts = Timeouts { connect: Duration::from_secs(10), ..Timeouts::default() };
    let client = ProviderClient::new(fixtures::transport(&config), &config);

    let calls = calls();
    assert_eq!(BTreeSet::from_iter(calls.iter().map(|call| call.endpoint)), Endpoint::ALL.into());
    let mut failures = Vec::new();
    for call in calls {
        match client.send(&call).await {
            CallOutcome::Success(_) => {}
            outcome => failures.push(format!("{call:?}\n  {outcome:?}")),
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
