//! Decides what a payment task does next, after the payment provider has answered a call about the task's
//! payment intent. A fetch is a call that only reads the intent.

use engine::UnixMillis;
use engine::types::saga::{PaymentTask, PaymentTaskStep, ProviderResult};
use engine::types::text::{IntentId, ProviderErrorCode};
use sha2::{Digest, Sha256};

use super::outcome_handler::{AlarmCause, OutcomeHandler, TaskDecision};
use super::progress::StepRefusal;
use super::{order_sync, sanitize};
use crate::client::{CallOutcome, Intent, IntentStatus, RefusedRequest};

/// Error code: the intent's status does not allow the step. A fetch reveals the actual status.
const UNEXPECTED_STATE_CODE: &str = "payment_intent_unexpected_state";
/// Error code: the authorization has expired and can never be captured.
const CHARGE_EXPIRED_CODE: &str = "charge_expired_for_capture";
const ALREADY_CAPTURED_CODE: &str = "charge_already_captured";

/// Handles a response that contains the intent.
pub(super) fn on_intent(handler: &mut OutcomeHandler<'_>, is_fetch: bool, intent: &Intent) -> TaskDecision {
    if is_cancel_complete(handler.task, intent) {
        return TaskDecision::Report(vec![ProviderResult::Cancelled]);
    }

    if !matches_task(handler.task, intent) {
        handler.alarms.push(AlarmCause::ObjectMismatch(intent.id.clone()));
        return match handler.task.step {
            PaymentTaskStep::Create { .. } => TaskDecision::Report(vec![ProviderResult::Rejected(
                sanitize::sanitize_error_code("intent_mismatch"),
            )]),
            _ => TaskDecision::Retry(None),
        };
    }

    if let IntentStatus::Unknown(status) = &intent.status {
        handler.alarms.push(AlarmCause::UnknownStatus(status.clone()));
        if !matches!(handler.task.step, PaymentTaskStep::Create { .. }) {
            return TaskDecision::PollLater;
        }
    }

    match handler.task.step {
        PaymentTaskStep::Create { .. } => on_created(handler, intent),
        PaymentTaskStep::Confirm { .. } | PaymentTaskStep::Poll { .. } => {
            on_intent_while_authorizing(handler, is_fetch, intent)
        }
        PaymentTaskStep::Capture { .. } => on_intent_while_capturing(handler, is_fetch, intent),
        PaymentTaskStep::Cancel { .. } => on_intent_while_cancelling(handler, is_fetch, intent),
        PaymentTaskStep::Start
        | PaymentTaskStep::Compensate { .. }
        | PaymentTaskStep::Refund { .. }
        | PaymentTaskStep::FindRefund { .. }
        | PaymentTaskStep::Recheck { .. }
        | PaymentTaskStep::Sync { .. } => handler.on_invalid_response("unexpected intent for this step"),
    }
}

/// Handles a call that the provider refused with the error `code`.
pub(super) fn on_refused(handler: &mut OutcomeHandler<'_>, code: &str) -> TaskDecision {
    match handler.task.step {
        PaymentTaskStep::Create { .. } => {
            TaskDecision::Report(vec![ProviderResult::Rejected(sanitize::sanitize_error_code(code))])
        }
        PaymentTaskStep::Capture { .. } | PaymentTaskStep::Cancel { .. } => {
            if !matches!(code, UNEXPECTED_STATE_CODE | CHARGE_EXPIRED_CODE | ALREADY_CAPTURED_CODE) {
                handler.alarms.push(AlarmCause::Refused(code.to_owned()));
            }
            // The provider stores the refusal under this idempotency key, so a later retry needs a new key.
            handler.progress.exhausted_key_count = handler.progress.exhausted_key_count.saturating_add(1);
            handler.progress.must_back_off = true;
            handler.fetch_after_refusal(code, code == CHARGE_EXPIRED_CODE)
        }
        _ => handler.fetch_after_refusal(code, false),
    }
}

/// Returns whether the refusal ends a payment attempt and was not caused by the buyer's input.
pub(super) fn is_merchant_side_error(task: &PaymentTask, refused: &RefusedRequest) -> bool {
    matches!(task.step, PaymentTaskStep::Create { .. } | PaymentTaskStep::Confirm { .. })
        && refused.error.code_or_kind() != UNEXPECTED_STATE_CODE
        && !refused.is_caused_by_buyer()
}

/// Returns an alarm for an error that every buyer gets if the shop has the wrong keys. The attempt still counts as
/// declined, because one buyer can cause the same error with a made-up payment method.
pub(super) fn key_mismatch(outcome: &CallOutcome) -> Option<AlarmCause> {
    match outcome {
        CallOutcome::Refused(refused)
            if refused.is_caused_by_buyer()
                && matches!(refused.error.code_or_kind(), "resource_missing" | "livemode_mismatch") =>
        {
            Some(AlarmCause::UnknownPaymentMethod)
        }
        CallOutcome::Declined(decline) if decline.code == "test_mode_live_card" => {
            Some(AlarmCause::RealCardInTestMode)
        }
        _ => None,
    }
}

/// Alerts the operator and fails the payment attempt. If the refused call was a confirmation, fetches the
/// intent before failing, because an earlier confirmation may have succeeded.
pub(super) fn on_request_failure(handler: &mut OutcomeHandler<'_>, refused: RefusedRequest) -> TaskDecision {
    let code = sanitize::sanitize_error_code(refused.error.code_or_kind());
    handler.alarms.push(AlarmCause::RequestFailed(Box::new(refused)));
    if matches!(handler.task.step, PaymentTaskStep::Create { .. }) {
        return TaskDecision::Report(vec![ProviderResult::RequestFailed(code)]);
    }
    handler.progress.refusal = Some(StepRefusal { code, is_final: false, is_merchant_side_error: true });
    handler.progress.require_fetch();
    TaskDecision::Continue
}

/// Fails the payment attempt because of the account's API key. If the key cannot read the intent either, an earlier
/// confirmation stays unknown, and cancelling the intent releases any authorization.
pub(super) fn on_key_refused(
    handler: &mut OutcomeHandler<'_>,
    is_fetch: bool,
    refused: RefusedRequest,
) -> TaskDecision {
    if !is_fetch {
        return on_request_failure(handler, refused);
    }
    let code = sanitize::sanitize_error_code(refused.error.code_or_kind());
    if !handler.progress.refusal.as_ref().is_some_and(|refusal| refusal.is_merchant_side_error) {
        handler.alarms.push(AlarmCause::RequestFailed(Box::new(refused)));
    }
    TaskDecision::Report(vec![ProviderResult::RequestFailed(code)])
}

pub(super) fn on_declined(
    handler: &mut OutcomeHandler<'_>,
    code: &str,
    intent: Option<&Intent>,
) -> TaskDecision {
    match handler.task.step {
        PaymentTaskStep::Confirm { .. } => match intent {
            Some(intent) if matches_task(handler.task, intent) && !can_follow_decline(&intent.status) => {
                on_intent_while_authorizing(handler, false, intent)
            }
            _ => TaskDecision::Report(vec![ProviderResult::Declined(sanitize::sanitize_error_code(code))]),
        },
        PaymentTaskStep::Capture { .. } => handler.fetch_after_refusal(code, true),
        _ => on_refused(handler, code),
    }
}

/// Returns whether an intent can have `status` directly after a card decline.
fn can_follow_decline(status: &IntentStatus) -> bool {
    matches!(
        status,
        IntentStatus::RequiresPaymentMethod | IntentStatus::RequiresConfirmation | IntentStatus::Unknown(_)
    )
}

fn on_created(handler: &mut OutcomeHandler<'_>, intent: &Intent) -> TaskDecision {
    match IntentId::new(&intent.id) {
        Ok(id) => TaskDecision::Report(vec![ProviderResult::Created(id)]),
        Err(_) => handler.on_invalid_response("invalid intent id"),
    }
}

fn on_intent_while_authorizing(
    handler: &mut OutcomeHandler<'_>,
    is_fetch: bool,
    intent: &Intent,
) -> TaskDecision {
    // The report that places the order carries these, so no consumer sees the order without them.
    handler.progress.marks = order_sync::marks_of(intent);

    // Only a read that started after the deadline proves that the buyer did not finish in time.
    let is_read_after_deadline = is_fetch && handler.progress.last_read_at >= handler.task.deadline;
    let result = match &intent.status {
        IntentStatus::RequiresAction | IntentStatus::Processing if is_read_after_deadline => {
            ProviderResult::TimedOut
        }
        IntentStatus::RequiresCapture => authorization_result(intent),
        IntentStatus::RequiresAction => match sanitize::sanitize_next_action(intent) {
            Some(action) => ProviderResult::ActionRequired(action),
            None => return TaskDecision::PollLater,
        },
        IntentStatus::Processing => ProviderResult::Processing,
        IntentStatus::Succeeded => capture_result(handler.task, intent),
        IntentStatus::Canceled => ProviderResult::Cancelled,
        IntentStatus::RequiresPaymentMethod if is_unconfirmed(handler, intent) => {
            return on_unconfirmed(handler, is_fetch);
        }
        IntentStatus::RequiresPaymentMethod => {
            ProviderResult::Declined(failure_code(handler, intent.decline_code(), "payment_failed"))
        }
        IntentStatus::RequiresConfirmation => return on_unconfirmed(handler, is_fetch),
        IntentStatus::Unknown(_) => return TaskDecision::PollLater,
    };
    TaskDecision::Report(vec![result])
}

/// Returns whether an intent that requires a payment method is still unconfirmed. That status usually means a
/// decline. But if the buyer pays with a confirmation token, the intent also has that status until it is
/// confirmed.
fn is_unconfirmed(handler: &OutcomeHandler<'_>, intent: &Intent) -> bool {
    let has_failed_request =
        handler.progress.refusal.as_ref().is_some_and(|refusal| refusal.is_merchant_side_error);
    has_failed_request || (handler.task.has_confirmation_token() && intent.last_payment_error.is_none())
}

/// Reports only a hash of the card's fingerprint, because the result is written to the log.
fn authorization_result(intent: &Intent) -> ProviderResult {
    let capture_before = capture_deadline(intent);
    match intent.card_fingerprint().and_then(|fingerprint| Sha256::digest(fingerprint).first_chunk().copied())
    {
        Some(card) => ProviderResult::CardAuthorized { capture_before, card },
        None => ProviderResult::Authorized { capture_before },
    }
}

/// Returns the result for a captured intent. The capture may be partial, because the merchant can capture
/// less than the total in the provider's dashboard.
fn capture_result(task: &PaymentTask, intent: &Intent) -> ProviderResult {
    let partial = intent.amount_received.filter(|received| (1..task.price.amount).contains(received));
    partial.map_or(ProviderResult::Captured, ProviderResult::PartiallyCaptured)
}

fn on_unconfirmed(handler: &mut OutcomeHandler<'_>, is_fetch: bool) -> TaskDecision {
    match (&handler.task.step, &handler.progress.refusal) {
        (PaymentTaskStep::Poll { .. }, _) => TaskDecision::PollLater,
        (_, Some(refusal)) if refusal.is_merchant_side_error => {
            TaskDecision::Report(vec![ProviderResult::RequestFailed(refusal.code.clone())])
        }
        (_, Some(refusal)) => TaskDecision::Report(vec![ProviderResult::Rejected(refusal.code.clone())]),
        _ if !is_fetch => TaskDecision::Retry(None),
        _ if handler.progress.last_read_at >= handler.task.deadline => {
            TaskDecision::Report(vec![ProviderResult::TimedOut])
        }
        _ if handler.now >= handler.task.deadline => TaskDecision::PollLater,
        _ => handler.proceed_to_write(),
    }
}

fn on_intent_while_capturing(
    handler: &mut OutcomeHandler<'_>,
    is_fetch: bool,
    intent: &Intent,
) -> TaskDecision {
    let is_refusal_final = handler.progress.refusal.as_ref().is_some_and(|refusal| refusal.is_final);
    let code = match &intent.status {
        IntentStatus::Succeeded => return TaskDecision::Report(vec![capture_result(handler.task, intent)]),
        IntentStatus::Processing | IntentStatus::Unknown(_) => return TaskDecision::PollLater,
        IntentStatus::RequiresCapture if !is_refusal_final => {
            return if is_fetch { handler.proceed_to_write() } else { TaskDecision::Retry(None) };
        }
        IntentStatus::Canceled => failure_code(handler, intent.cancellation_reason.as_deref(), "canceled"),
        _ => failure_code(handler, intent.decline_code(), "hold_lost"),
    };
    handler.alarms.push(AlarmCause::CaptureFailed(code.to_string()));
    TaskDecision::Report(vec![ProviderResult::CaptureFailed(code)])
}

fn on_intent_while_cancelling(
    handler: &mut OutcomeHandler<'_>,
    is_fetch: bool,
    intent: &Intent,
) -> TaskDecision {
    match &intent.status {
        IntentStatus::Canceled => TaskDecision::Report(vec![ProviderResult::Cancelled]),
        IntentStatus::Succeeded => TaskDecision::Report(vec![ProviderResult::Captured]),
        IntentStatus::Processing | IntentStatus::Unknown(_) => TaskDecision::PollLater,
        _ if is_fetch => handler.proceed_to_write(),
        _ => {
            handler.progress.require_fetch();
            TaskDecision::Retry(None)
        }
    }
}

/// Chooses the failure code to report. In order of preference, it is the code of a refusal that no retry can
/// change, `intent_code`, the code of any other refusal, or `fallback`.
fn failure_code(
    handler: &OutcomeHandler<'_>,
    intent_code: Option<&str>,
    fallback: &str,
) -> ProviderErrorCode {
    let refusal =
        handler.progress.refusal.as_ref().filter(|refusal| refusal.is_final || intent_code.is_none());
    refusal.map_or_else(
        || sanitize::sanitize_error_code(intent_code.unwrap_or(fallback)),
        |refusal| refusal.code.clone(),
    )
}

fn capture_deadline(intent: &Intent) -> Option<UnixMillis> {
    intent.capture_before().map(|seconds| UnixMillis(seconds.saturating_mul(1_000)))
}

/// Returns whether `task` cancels this intent and the intent is now cancelled. Ignores the amount, which may
/// have been changed outside flashsale.
fn is_cancel_complete(task: &PaymentTask, intent: &Intent) -> bool {
    let is_same_intent =
        matches!(&task.step, PaymentTaskStep::Cancel { intent: expected } if **expected == *intent.id);
    is_same_intent && intent.status == IntentStatus::Canceled
}

/// Returns whether the intent's id, amount and currency match the task. A value that either side lacks is not
/// compared.
fn matches_task(task: &PaymentTask, intent: &Intent) -> bool {
    let expected_id = match &task.step {
        PaymentTaskStep::Confirm { intent, .. }
        | PaymentTaskStep::Poll { intent }
        | PaymentTaskStep::Capture { intent, .. }
        | PaymentTaskStep::Cancel { intent } => Some(intent),
        _ => None,
    };
    let currency = task.price.currency.to_string();
    expected_id.is_none_or(|id| **id == *intent.id)
        && intent.amount.is_none_or(|amount| amount == task.price.amount)
        && intent.currency.as_ref().is_none_or(|actual| *actual == currency)
}
