//! The simulator's test-only endpoint that opens a dispute, as a cardholder's bank would.

use serde_json::Value;

use crate::api::open_dispute;
use crate::card::DisputeGrounds;
use crate::expand::ExpandPaths;
use crate::form::FormFields;
use crate::object::ApiError;
use crate::shared_state::SimulatedProvider;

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

/// Disputes the captured charge of an intent. A bank can do so even after a refund or an earlier dispute.
pub(super) fn open(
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
    let context = provider.internal_context(provider.clock.now_ms());
    provider.transact(&mut provider.lock_state(), account_index, &context, |txn| {
        if txn.is_ledger_full() {
            return Err(ApiError::ledger_full());
        }

        let intent = txn.store.intents.get(intent_id);
        let intent =
            intent.ok_or_else(|| ApiError::resource_missing(404, "payment_intent", intent_id, "intent"))?;
        let Some(mut charge) = txn.store.latest_charge(intent).filter(|charge| charge.captured).cloned()
        else {
            return Err(ApiError::invalid_request(format!(
                "{intent_id} has no captured charge to dispute; capture it first."
            )));
        };

        let captured = charge.amount_captured;
        let amount = amount.unwrap_or(captured);
        if amount > captured {
            let message = format!("The disputed amount must be at most the captured amount, {captured}.");
            return Err(ApiError::invalid_request(message).with_param("amount"));
        }

        let dispute = open_dispute(txn, &mut charge, amount, grounds);
        Ok(txn.renderer().dispute(&dispute, &ExpandPaths::default()))
    })
}
