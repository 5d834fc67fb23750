//! Intent lookup and status checks.

use crate::book::Step;
use crate::object::error::{About, ApiError};
use crate::object::intent::{Intent, IntentStatus};
use crate::render::Expand;

/// Returns the intent with this id, or a 404 error.
pub(super) fn found(step: &Step<'_>, id: &str) -> Result<Intent, ApiError> {
    let intent = step.book.intents.get(id).cloned();
    intent.ok_or_else(|| ApiError::missing(404, "payment_intent", id, "intent"))
}

/// Returns the error for a call that the intent's status does not allow. Like Stripe's, it embeds the intent.
pub(super) fn unexpected(step: &Step<'_>, intent: &Intent, message: impl Into<String>) -> ApiError {
    with_intent(step, intent, ApiError::invalid(message).code("payment_intent_unexpected_state"))
}

/// Embeds the intent in an error.
pub(super) fn with_intent(step: &Step<'_>, intent: &Intent, error: ApiError) -> ApiError {
    let payment_intent = Some(step.view().intent(intent, &Expand::default()));
    error.about(About { payment_intent, ..About::default() })
}

/// Returns whether an intent in this status can still be confirmed.
pub(super) fn is_open(status: IntentStatus) -> bool {
    matches!(
        status,
        IntentStatus::RequiresPaymentMethod
            | IntentStatus::RequiresConfirmation
            | IntentStatus::RequiresAction
    )
}
