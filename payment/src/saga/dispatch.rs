//! Passes the outcome of a call to the payment provider to the code that handles that kind of outcome.

use engine::types::saga::PaymentTaskStep;

use super::outcome_handler::{OutcomeHandler, TaskDecision};
use super::{intent, order_sync, refund};
use crate::client::{CallOutcome, Endpoint, ProviderObject, Retry, RetryReason};

/// Decides what to do after a call to `endpoint`.
pub(super) fn on_outcome(
    handler: &mut OutcomeHandler<'_>,
    endpoint: Endpoint,
    outcome: CallOutcome,
) -> TaskDecision {
    let is_read = endpoint.is_read();
    let is_order_sync = matches!(handler.task.step, PaymentTaskStep::Sync { .. });
    let is_refund = matches!(
        handler.task.step,
        PaymentTaskStep::Compensate { .. }
            | PaymentTaskStep::Refund { .. }
            | PaymentTaskStep::FindRefund { .. }
            | PaymentTaskStep::Recheck { .. }
    );

    handler.alarms.extend(intent::key_mismatch(&outcome));

    match outcome {
        _ if order_sync::is_optional_read_refused(handler, &outcome) => {
            order_sync::skip_optional_read(handler)
        }
        CallOutcome::Refused(refused) if is_order_sync && order_sync::is_in_test_mode(&refused) => {
            order_sync::on_test_payment(handler)
        }
        CallOutcome::Retry(retry)
            if endpoint == Endpoint::ListDisputes && retry.reason == RetryReason::Unauthorized(403) =>
        {
            order_sync::on_disputes_forbidden(handler)
        }
        // The buyer cannot wait for an operator to correct the key.
        CallOutcome::Retry(Retry { refused: Some(refused), .. })
            if matches!(
                handler.task.step,
                PaymentTaskStep::Create { .. } | PaymentTaskStep::Confirm { .. }
            ) =>
        {
            intent::on_key_refused(handler, is_read, *refused)
        }
        CallOutcome::Retry(retry) => handler.on_retryable_error(&retry),
        CallOutcome::IdempotencyKeyUnusable { status } => handler.on_key_exhausted(is_read, status),
        CallOutcome::Success(object) => match object {
            ProviderObject::Intent(intent) if is_order_sync => order_sync::on_intent(handler, &intent),
            ProviderObject::Intent(intent) if is_refund => refund::on_compensation_intent(handler, &intent),
            ProviderObject::Intent(intent) => intent::on_intent(handler, is_read, &intent),
            ProviderObject::Refund(refund) => refund::on_refund(handler, &refund),
            ProviderObject::Refunds(page) => refund::on_refund_page(handler, page),
            ProviderObject::Disputes(page) => order_sync::on_disputes(handler, &page.data),
            ProviderObject::EarlyFraudWarnings(page) => order_sync::on_fraud_warnings(handler, &page.data),
            ProviderObject::Intents(_) | ProviderObject::Events(_) => {
                handler.on_invalid_response("unexpected list")
            }
        },
        CallOutcome::Refused(refused) => match refused.error.code_or_kind() {
            code if is_read && is_refund => refund::on_fetch_refused(handler, code),
            code if is_read => handler.on_fetch_refused(code),
            code if is_refund => refund::on_refund_call_refused(handler, code),
            _ if intent::is_merchant_side_error(handler.task, &refused) => {
                intent::on_request_failure(handler, refused)
            }
            code => intent::on_refused(handler, code),
        },
        CallOutcome::Declined(decline) => match decline.code.as_str() {
            code if is_read => handler.on_fetch_refused(code),
            code if is_refund => refund::on_refund_call_refused(handler, code),
            code => intent::on_declined(handler, code, decline.intent.as_deref()),
        },
    }
}
