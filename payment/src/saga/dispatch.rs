//! Passes the outcome of a call to the payment provider to the code that handles that kind of outcome.

use engine::marks::PAID_IN_TEST_MODE_CODE;
use engine::types::saga::{PaymentTask, PaymentTaskStep, ProviderResult};

use super::outcome_handler::{OutcomeHandler, TaskDecision};
use super::{intent, order_sync, refund, sanitize};
use crate::client::{CallOutcome, Endpoint, ProviderObject, RefusedRequest, Retry, RetryReason};

/// Part of the provider's message when a live key asks for a test object of its own account. No error code says so, and
/// a sandbox can be another account, whose objects are simply missing.
const TEST_OBJECT_MESSAGE: &str = "a similar object exists in test mode";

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

    if let CallOutcome::Refused(refused) = &outcome
        && let Some(result) = end_of_test_payment(handler.task, refused)
    {
        handler.progress.require_fetch();
        return TaskDecision::Report(vec![result]);
    }

    match outcome {
        _ if order_sync::is_optional_read_refused(handler, &outcome) => {
            order_sync::skip_optional_read(handler)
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

/// Returns the result that ends the task, if its order was paid before the change to live keys. No retry can succeed,
/// and no money is at stake, so the task must not raise the alerts of real payments.
fn end_of_test_payment(task: &PaymentTask, refused: &RefusedRequest) -> Option<ProviderResult> {
    let is_test = task.extension.is_test_order
        || refused.message.as_ref().is_some_and(|message| message.contains(TEST_OBJECT_MESSAGE));
    if !is_test || refused.error.code_or_kind() != refund::RESOURCE_MISSING_CODE {
        return None;
    }

    match task.step {
        PaymentTaskStep::Sync { order, .. } => Some(ProviderResult::PaidInTestMode(order)),
        PaymentTaskStep::Refund { refund, .. } | PaymentTaskStep::FindRefund { refund, .. } => {
            Some(ProviderResult::RefundFailed(refund, sanitize::sanitize_error_code(PAID_IN_TEST_MODE_CODE)))
        }
        _ => None,
    }
}
