//! The simulator's test-only endpoints that question a payment, as a cardholder's bank or Radar would.

use serde_json::Value;

use crate::api;
use crate::card::DisputeGrounds;
use crate::expand::ExpandPaths;
use crate::form::FormFields;
use crate::object::{ApiError, Charge, ChargeStatus};
use crate::shared_state::SimulatedProvider;
use crate::store::Transaction;

/// Stripe's dispute reasons that apply to cards.
const DISPUTE_REASONS: &[&str] = &[
    "credit_not_processed",
    "duplicate",
    "fraudulent",
    "general",
    "noncompliant",
    "product_not_received",
    "product_unacceptable",
    "subscription_canceled",
    "unrecognized",
];

const REVIEW_CLOSED_REASONS: &[&str] = &["approved", "acknowledged", "payment_never_settled", "redacted"];

/// Disputes the captured charge of an intent. A bank can do so even after a refund or an earlier dispute.
pub(super) fn open_dispute(
    provider: &SimulatedProvider,
    account_index: usize,
    intent_id: &str,
    mut fields: FormFields,
) -> Result<Value, ApiError> {
    let amount = fields.take_integer_at_least("amount", 1)?;
    let reason = fields.take_one_of("reason", DISPUTE_REASONS)?;
    let is_inquiry = fields.take_boolean("inquiry")?.unwrap_or(false);
    fields.reject_unknown()?;

    let grounds = DisputeGrounds { reason: reason.as_deref().unwrap_or("fraudulent"), is_inquiry };
    change_charge(provider, account_index, intent_id, |txn, mut charge| {
        check_captured(&charge)?;
        let captured = charge.amount_captured;
        let amount = amount.unwrap_or(captured);
        if amount > captured {
            let message = format!("The disputed amount must be at most the captured amount, {captured}.");
            return Err(ApiError::invalid_request(message).with_param("amount"));
        }

        let dispute = api::open_dispute(txn, &mut charge, amount, grounds);
        Ok(txn.renderer().dispute(&dispute, &ExpandPaths::default()))
    })
}

pub(super) fn open_review(
    provider: &SimulatedProvider,
    account_index: usize,
    intent_id: &str,
    fields: FormFields,
) -> Result<Value, ApiError> {
    fields.reject_unknown()?;
    change_charge(provider, account_index, intent_id, |txn, mut charge| {
        if charge.review.is_some() {
            return Err(ApiError::invalid_request(format!("{intent_id} already has a review.")));
        }
        let review = api::open_review(txn, &mut charge, "manual");
        Ok(txn.renderer().review(&review, &ExpandPaths::default()))
    })
}

pub(super) fn close_review(
    provider: &SimulatedProvider,
    account_index: usize,
    intent_id: &str,
    mut fields: FormFields,
) -> Result<Value, ApiError> {
    let reason = fields.take_one_of("reason", REVIEW_CLOSED_REASONS)?;
    fields.reject_unknown()?;
    change_charge(provider, account_index, intent_id, |txn, charge| {
        let review = api::close_review(txn, &charge, reason.as_deref().unwrap_or("approved"));
        let review =
            review.ok_or_else(|| ApiError::invalid_request(format!("{intent_id} has no open review.")))?;
        Ok(txn.renderer().review(&review, &ExpandPaths::default()))
    })
}

pub(super) fn issue_warning(
    provider: &SimulatedProvider,
    account_index: usize,
    intent_id: &str,
    fields: FormFields,
) -> Result<Value, ApiError> {
    fields.reject_unknown()?;
    change_charge(provider, account_index, intent_id, |txn, mut charge| {
        check_captured(&charge)?;
        if charge.early_fraud_warning.is_some() {
            return Err(ApiError::invalid_request(format!(
                "{intent_id} already has an early fraud warning."
            )));
        }
        let warning = api::issue_warning(txn, &mut charge);
        Ok(txn.renderer().early_fraud_warning(&warning, &ExpandPaths::default()))
    })
}

/// Runs `change` as one transaction on the authorized charge of an intent.
fn change_charge(
    provider: &SimulatedProvider,
    account_index: usize,
    intent_id: &str,
    change: impl FnOnce(&mut Transaction<'_>, Charge) -> Result<Value, ApiError>,
) -> Result<Value, ApiError> {
    let context = provider.internal_context(provider.clock.now_ms());
    provider.transact(&mut provider.lock_state(), account_index, &context, |txn| {
        if txn.is_ledger_full() {
            return Err(ApiError::ledger_full());
        }

        let intent = txn.store.intents.get(intent_id);
        let intent =
            intent.ok_or_else(|| ApiError::resource_missing(404, "payment_intent", intent_id, "intent"))?;
        let charge =
            txn.store.latest_charge(intent).filter(|charge| charge.status == ChargeStatus::Succeeded);
        let charge = charge.cloned().ok_or_else(|| {
            ApiError::invalid_request(format!("{intent_id} has no authorized charge; confirm it first."))
        })?;
        change(txn, charge)
    })
}

fn check_captured(charge: &Charge) -> Result<(), ApiError> {
    if charge.captured {
        return Ok(());
    }
    Err(ApiError::invalid_request(format!("{} has no captured charge; capture it first.", charge.intent)))
}
