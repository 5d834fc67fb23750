//! The result of one step of the check, and what Stripe's errors mean for it.

use serde::Serialize;

use super::is_busy;
use crate::client::{CallOutcome, RefusedRequest, RetryReason};

pub(super) const ACTIVATE_REMEDY: &str = "complete the account's activation in Stripe's dashboard";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Judgment {
    Ok,
    Warning,
    NotChecked,
    Failed,
}

#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    pub result: Judgment,
    /// What worked, or the cause and the remedy.
    pub detail: String,
}

#[derive(Clone, Debug, Serialize)]
pub struct Step {
    pub name: &'static str,
    #[serde(flatten)]
    pub finding: Finding,
}

impl Finding {
    pub fn ok(detail: impl Into<String>) -> Finding {
        Finding { result: Judgment::Ok, detail: detail.into() }
    }

    pub fn warning(detail: impl Into<String>) -> Finding {
        Finding { result: Judgment::Warning, detail: detail.into() }
    }

    pub fn not_checked(detail: impl Into<String>) -> Finding {
        Finding { result: Judgment::NotChecked, detail: detail.into() }
    }

    pub fn failed(detail: impl Into<String>) -> Finding {
        Finding { result: Judgment::Failed, detail: detail.into() }
    }

    pub fn named(self, name: &'static str) -> Step {
        Step { name, finding: self }
    }

    /// Judges the error of a request that a sale needs. `action` completes "cannot ...".
    pub(super) fn of_needed_call(action: &str, outcome: &CallOutcome) -> Finding {
        let detail = format!("cannot {action}: {}", describe(outcome));
        match outcome {
            CallOutcome::Refused(_) | CallOutcome::Declined(_) => Finding::failed(detail),
            CallOutcome::Retry(retry) if retry.reason.needs_operator() => Finding::failed(detail),
            _ => Finding::warning(detail),
        }
    }

    /// Judges the error of a request that only the check makes. A restricted key would need `permission` for it.
    pub(super) fn of_optional_call(permission: &str, outcome: &CallOutcome) -> Finding {
        if is_forbidden(outcome) {
            return Finding::not_checked(format!("to check this, give the key {permission}"));
        }
        Finding::not_checked(describe(outcome))
    }
}

pub(super) fn is_forbidden(outcome: &CallOutcome) -> bool {
    matches!(outcome, CallOutcome::Retry(retry) if retry.reason == RetryReason::Unauthorized(403))
}

pub(super) fn is_unknown_key(outcome: &CallOutcome) -> bool {
    matches!(outcome, CallOutcome::Retry(retry) if retry.reason == RetryReason::Unauthorized(401))
}

/// Stripe sends this error with and without a code.
pub(super) fn is_inactive_account(refused: &RefusedRequest) -> bool {
    refused.error.code.as_deref() == Some("testmode_charges_only")
        || refused.message.as_deref().is_some_and(|text| text.contains("cannot currently make live charges"))
}

/// Returns the cause of an error and its remedy.
pub(super) fn describe(outcome: &CallOutcome) -> String {
    match outcome {
        _ if is_unknown_key(outcome) => {
            "Stripe does not accept the key; copy `secret_key` again from the dashboard's API keys".to_owned()
        }
        CallOutcome::Retry(retry) if is_forbidden(outcome) => {
            format!("the key lacks a permission ({retry}); add it in Stripe's dashboard")
        }
        CallOutcome::Retry(retry) if is_busy(outcome) => format!("Stripe is busy ({retry}); try again"),
        CallOutcome::Retry(retry) => {
            format!("the call failed ({retry}); check `payment.base_url`, `outbound.proxy` and the firewall")
        }
        CallOutcome::Refused(refused) => {
            let remedy = match refused.param.as_deref() {
                _ if is_inactive_account(refused) => ACTIVATE_REMEDY,
                Some("amount") => "change the price",
                Some("currency") => "sell in a currency that the account supports",
                _ => "the request's entry in the logs of Stripe's dashboard has the details",
            };
            format!("Stripe refused the request ({refused}); {remedy}")
        }
        CallOutcome::Declined(decline) => {
            format!("the test card was declined ({:?}); check the account's Radar rules", decline.code)
        }
        CallOutcome::Success(_) | CallOutcome::IdempotencyKeyUnusable { .. } => {
            "Stripe failed; try again".to_owned()
        }
    }
}
