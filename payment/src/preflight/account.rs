//! Checks an account and its keys without creating anything.

use serde::Deserialize;
use serde::de::IgnoredAny;

use super::step::{ACTIVATE_REMEDY, describe, is_forbidden, is_inactive_account, is_unknown_key};
use super::{Finding, Preflight, is_busy};
use crate::client::{ApiKey, CallOutcome, Endpoint, Intent, Page, ProviderCall, RefusedRequest};

/// Each request, and the permission of a restricted key that it needs.
const PROBES: [(Endpoint, &str, &str); 4] = [
    (Endpoint::CreateIntent, "payment_intents", "Payment Intents: Write"),
    (Endpoint::CreateRefund, "refunds", "Charges and Refunds: Write"),
    (Endpoint::ListDisputes, "disputes", "Payment Disputes: Read"),
    (Endpoint::ListEvents, "events", "Events: Read"),
];

#[derive(Deserialize)]
struct AccountObject {
    id: String,
    charges_enabled: bool,
}

impl Preflight<'_> {
    pub(super) fn check_mode(&self) -> Finding {
        match self.is_test_mode() {
            true => Finding::warning(
                "these are test keys, so test cards buy real stock and real cards are declined; before the sale, change \
                 to live keys and check again",
            ),
            false => Finding::ok("these are not test keys, so the check creates nothing"),
        }
    }

    /// Returns an error if the key does not work at all.
    pub(super) async fn check_permissions(&self) -> Result<Finding, Finding> {
        let mut missing = Vec::new();
        let mut doubt = None;
        for (endpoint, resource, permission) in PROBES {
            match self.probe(endpoint, resource).await {
                Ok(_) => {}
                Err(CallOutcome::Refused(refused))
                    if !endpoint.is_read() && is_past_permissions(&refused) => {}
                Err(outcome) if is_forbidden(&outcome) => missing.push(permission),
                Err(outcome @ CallOutcome::Retry(_)) if !is_busy(&outcome) => {
                    return Err(Finding::failed(describe(&outcome)));
                }
                Err(outcome) => doubt = Some(format!("cannot try {permission}: {}", describe(&outcome))),
            }
        }

        if missing.is_empty() {
            return Ok(doubt
                .map_or(Finding::ok("the key may make every request that a sale needs"), Finding::warning));
        }
        let missing = missing.join(", ");
        Ok(Finding::failed(format!(
            "the key lacks permissions; give it these in Stripe's dashboard: {missing}"
        )))
    }

    /// A write has no parameters, so it creates nothing.
    async fn probe(&self, endpoint: Endpoint, resource: &str) -> Result<IgnoredAny, CallOutcome> {
        let fields: &[_] = if endpoint.is_read() { &[("limit", "1")] } else { &[] };
        self.send(&ProviderCall::for_check(&self.account.name, endpoint, &[resource], fields)).await
    }

    pub(super) async fn check_radar_permissions(&self) -> Finding {
        let lists =
            [(&["reviews"][..], "reviews"), (&["radar", "early_fraud_warnings"], "early fraud warnings")];
        let mut unreadable = Vec::new();
        for (path, name) in lists {
            match self.list::<IgnoredAny>(path, "1").await {
                Ok(_) => {}
                Err(outcome) if is_forbidden(&outcome) => {
                    unreadable.push(with_named_permission(name, &outcome))
                }
                Err(outcome) => return Finding::not_checked(describe(&outcome)),
            }
        }

        if unreadable.is_empty() {
            return Finding::ok("the key may read reviews and early fraud warnings");
        }
        Finding::warning(format!(
            "the key may not read {}, so only their events mark an order; add the permissions in Stripe's dashboard",
            unreadable.join(" or ")
        ))
    }

    pub(super) async fn check_activation(&self) -> Finding {
        let call = ProviderCall::for_check(&self.account.name, Endpoint::GetIntent, &["account"], &[]);
        let finding = match self.send::<AccountObject>(&call).await {
            Ok(AccountObject { id, charges_enabled: true }) => Finding::ok(format!("{id:?} can charge")),
            // A sandbox charges test cards anyway, and can be another account than the live one.
            Ok(AccountObject { id, .. }) if self.is_test_mode() => Finding::warning(format!(
                "{id:?} cannot make live charges; unless only the sandbox says so, {ACTIVATE_REMEDY}"
            )),
            Ok(AccountObject { id, .. }) => {
                return Finding::failed(format!("{id:?} cannot make live charges; {ACTIVATE_REMEDY}"));
            }
            Err(outcome) => {
                Finding::of_optional_call(&with_named_permission("Accounts: Read", &outcome), &outcome)
            }
        };

        // This needs no further permission. Its silence proves nothing, because Stripe may name a missing parameter first.
        match self.probe(Endpoint::CreateIntent, "payment_intents").await {
            Err(CallOutcome::Refused(refused)) if is_inactive_account(&refused) => {
                Finding::failed(format!("the account cannot make live charges; {ACTIVATE_REMEDY}"))
            }
            _ => finding,
        }
    }

    /// Reads the newest intent as a buyer's browser would. Only its own account's publishable key finds it.
    pub(super) async fn check_publishable_key(&self) -> Finding {
        let newest = match self.list::<Page<Intent>>(&["payment_intents"], "1").await {
            Ok(page) => page.data.into_iter().next(),
            Err(outcome) => return Finding::of_optional_call("Payment Intents: Write", &outcome),
        };
        let Some(Intent { id, client_secret: Some(secret), .. }) = newest else {
            return Finding::not_checked(
                "the account has no payment to read with it; create one in Stripe's dashboard, and check again",
            );
        };

        let fields = [("client_secret", secret.expose().as_str())];
        let call = ProviderCall::for_check(
            &self.account.name,
            Endpoint::GetIntent,
            &["payment_intents", &id],
            &fields,
        );
        match self.send_with::<IgnoredAny>(&call, ApiKey::Publishable).await {
            Ok(_) => Finding::ok("it belongs to the account of `secret_key`"),
            Err(CallOutcome::Refused(refused)) if refused.error.code_or_kind() == "resource_missing" => {
                Finding::failed(
                    "it belongs to another account or mode than `secret_key`, so every buyer is declined; copy both from the \
                 same page of API keys",
                )
            }
            Err(outcome) if names_invalid_key(&outcome) => Finding::failed(
                "Stripe does not accept it; copy `publishable_key` again from the dashboard's API keys",
            ),
            Err(outcome) if is_unknown_key(&outcome) || is_forbidden(&outcome) => Finding::not_checked(
                "the server refuses to read a payment with a publishable key, as stripe-mock does",
            ),
            Err(outcome) => Finding::not_checked(describe(&outcome)),
        }
    }
}

/// Stripe checks a key's permission before the parameters and the account. A missing parameter does not always have a code.
fn is_past_permissions(refused: &RefusedRequest) -> bool {
    let lacks_parameter = matches!(refused.error.code.as_deref(), None | Some("parameter_missing"));
    refused.status == 400 && lacks_parameter || is_inactive_account(refused)
}

fn stripe_message(outcome: &CallOutcome) -> &str {
    let CallOutcome::Retry(retry) = outcome else { return "" };
    retry.refused.as_ref().and_then(|refused| refused.message.as_deref()).unwrap_or_default()
}

/// Recognizes Stripe's "Invalid API Key provided" and "Expired API Key provided". The first has no code.
fn names_invalid_key(outcome: &CallOutcome) -> bool {
    is_unknown_key(outcome) && stripe_message(outcome).to_ascii_lowercase().contains("api key provided")
}

/// Appends Stripe's id of the missing permission, if its error has one. The dashboard's labels change.
fn with_named_permission(name: &str, outcome: &CallOutcome) -> String {
    let mut words =
        stripe_message(outcome).split(|letter: char| !letter.is_ascii_lowercase() && letter != '_');
    words.find(|word| word.starts_with("rak_")).map_or(name.to_owned(), |id| format!("{name} ({id})"))
}
