//! Tries an account's key before a sale. With a live key, it changes nothing at the provider.

use crate::client::{
    CallOutcome, Endpoint, Intent, IntentStatus, ProviderCall, ProviderClient, ProviderObject, RetryReason,
};
use crate::config::Account;

/// Each call, and the permission of a restricted key that it needs. The writes lack their required fields, so a
/// key that may make them gets a 400.
const PROBES: [(Endpoint, &str, &str); 4] = [
    (Endpoint::CreateIntent, "payment_intents", "Payment Intents: Write"),
    (Endpoint::CreateRefund, "refunds", "Charges and Refunds: Write"),
    (Endpoint::ListDisputes, "disputes", "Payment Disputes: Read"),
    (Endpoint::ListEvents, "events", "Events: Read"),
];

/// # Errors
/// Names the remedy, such as every permission that the key lacks.
pub async fn check_permissions(client: &ProviderClient, account: &Account) -> Result<(), String> {
    let mut missing = Vec::new();
    for (endpoint, resource, permission) in PROBES {
        let fields: &[(&[&str], &str)] = if endpoint.is_read() { &[(&["limit"], "1")] } else { &[] };
        match client.send(&ProviderCall::standalone(&account.name, endpoint, &[resource], fields)).await {
            CallOutcome::Success(_) => {}
            CallOutcome::Refused(refused) if refused.status == 400 => {}
            CallOutcome::Refused(refused) if refused.status == 403 => missing.push(permission),
            CallOutcome::Retry(retry) if retry.reason == RetryReason::Unauthorized(403) => {
                missing.push(permission)
            }
            other => return Err(describe(&other)),
        }
    }
    match missing.is_empty() {
        true => Ok(()),
        false => Err(format!(
            "the key lacks permissions; give it these in Stripe's dashboard: {}",
            missing.join(", ")
        )),
    }
}

/// Authorizes, captures and refunds 1 USD from a test card, and returns the payment's id. It needs a test key.
///
/// # Errors
/// Names the step that failed.
pub async fn make_test_payment(client: &ProviderClient, account: &Account) -> Result<String, String> {
    let call = async |step: &str, endpoint, path: &[&str], fields: &[(&[&str], &str)]| match client
        .send(&ProviderCall::standalone(&account.name, endpoint, path, fields))
        .await
    {
        CallOutcome::Success(object) => Ok(object),
        other => Err(format!("cannot {step} a test payment: {}", describe(&other))),
    };

    let fields: [(&[&str], &str); 6] = [
        (&["amount"], "100"),
        (&["currency"], "usd"),
        (&["capture_method"], "manual"),
        (&["payment_method"], "pm_card_visa"),
        (&["payment_method_types", "0"], "card"),
        (&["description"], "flashsale config check"),
    ];
    let created = call("create", Endpoint::CreateIntent, &["payment_intents"], &fields).await?;
    let id = expect_intent(created, &IntentStatus::RequiresConfirmation)?.id;

    let expand: [(&[&str], &str); 1] = [(&["expand", "0"], "latest_charge")];
    let confirmed =
        call("authorize", Endpoint::ConfirmIntent, &["payment_intents", &id, "confirm"], &expand).await?;
    expect_intent(confirmed, &IntentStatus::RequiresCapture)?;

    let captured =
        call("capture", Endpoint::CaptureIntent, &["payment_intents", &id, "capture"], &[]).await?;
    expect_intent(captured, &IntentStatus::Succeeded)?;

    let refunded =
        call("refund", Endpoint::CreateRefund, &["refunds"], &[(&["payment_intent"], &id)]).await?;
    match refunded {
        ProviderObject::Refund(refund) if refund.has_not_failed() => Ok(id),
        _ => Err(format!("the refund of the test payment {id} failed; see Stripe's dashboard")),
    }
}

fn expect_intent(object: ProviderObject, status: &IntentStatus) -> Result<Box<Intent>, String> {
    match object {
        ProviderObject::Intent(intent) if intent.status == *status => Ok(intent),
        _ => Err(format!(
            "the test payment did not reach the status {status:?}; check the account's Radar rules"
        )),
    }
}

fn describe(outcome: &CallOutcome) -> String {
    match outcome {
        // The provider's message quotes part of the key.
        CallOutcome::Retry(retry) if retry.reason == RetryReason::Unauthorized(401) => {
            "Stripe does not accept the key; copy `secret_key` again from the dashboard's API keys".to_owned()
        }
        CallOutcome::Retry(retry) => {
            format!("the call failed ({retry}); check `payment.base_url`, `outbound.proxy` and the firewall")
        }
        CallOutcome::Refused(refused) => {
            format!("Stripe refused the call ({refused}); check the account's settings")
        }
        CallOutcome::Declined(decline) => {
            format!("the test card was declined ({}); check the account's Radar rules", decline.code)
        }
        CallOutcome::Success(_) | CallOutcome::IdempotencyKeyUnusable { .. } => {
            "Stripe failed; try again".to_owned()
        }
    }
}
