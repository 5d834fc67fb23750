//! Looks up payment intents, and checks which calls their status allows.

use crate::expand::ExpandPaths;
use crate::object::{ApiError, Intent, IntentStatus, PaymentErrorDetails};
use crate::store::Transaction;

/// Returns the intent with this id, or a 404 error.
pub(super) fn find_intent(txn: &Transaction<'_>, id: &str) -> Result<Intent, ApiError> {
    let intent = txn.store.intents.get(id).cloned();
    intent.ok_or_else(|| ApiError::resource_missing(404, "payment_intent", id, "intent"))
}

/// Returns the error for a call that the intent's status does not allow. As in Stripe's API, the error
/// contains the intent.
pub(super) fn unexpected_state_error(
    txn: &Transaction<'_>,
    intent: &Intent,
    message: impl Into<String>,
) -> ApiError {
    embed_intent_in_error(
        txn,
        intent,
        ApiError::invalid_request(message).with_code("payment_intent_unexpected_state"),
    )
}

pub(super) fn embed_intent_in_error(txn: &Transaction<'_>, intent: &Intent, error: ApiError) -> ApiError {
    let payment_intent = Some(txn.renderer().intent(intent, &ExpandPaths::default()));
    error.with_details(PaymentErrorDetails { payment_intent, ..PaymentErrorDetails::default() })
}

pub(super) fn is_confirmable(status: IntentStatus) -> bool {
    matches!(
        status,
        IntentStatus::RequiresPaymentMethod
            | IntentStatus::RequiresConfirmation
            | IntentStatus::RequiresAction
    )
}
