//! Defines how each result from the payment provider changes the stage of a payment attempt. This is part of
//! the reference model, a simple implementation that tests compare the engine with. It follows the table in
//! `engine/src/shard/saga/mod.rs`.

use engine::saga::ProviderResult;
use engine::view::PaymentError;
use engine::{IntentId, ProviderErrorCode, ProviderRefundId};

use super::records::{PaymentAttempt, PaymentStage};

/// The effect of a provider result on a payment attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Transition {
    /// The result is invalid in this stage.
    Refused,
    /// The result is accepted without effect.
    Unchanged,
    /// Only the attempt's stage changes.
    ToStage(PaymentStage),
    /// The id of the provider's payment intent is recorded.
    Created(IntentId),
    /// The attempt fails. A reservation that is waiting for this attempt returns to `held` or expires.
    Fail(PaymentStage, Option<PaymentError>),
    /// The order is created. If that is impossible, the payment is undone.
    CreateOrder(PaymentStage),
    Captured,
    /// The attempt starts cancelling. This is valid only after the deadline for authorizing the payment.
    TimedOut,
    /// The capture failed, so the order is cancelled.
    CaptureFailed(PaymentStage, ProviderErrorCode),
    /// The id of the compensating refund is recorded. That refund repays a buyer who was charged but got no
    /// order.
    CompensationCreated(ProviderRefundId),
    Compensated,
    /// The compensating refund failed, so a new refund is needed.
    CompensationFailed,
}

impl Transition {
    /// Looks up the transition for `result` in the attempt's current stage.
    pub(crate) fn lookup(payment: &PaymentAttempt, result: &ProviderResult) -> Transition {
        // These results were added in version 2 of the state machine. Each is a more detailed form of a
        // version 1 result, and follows that result's transitions.
        match result {
            ProviderResult::StartedWithWindow(_) => {
                return Transition::lookup(payment, &ProviderResult::Started);
            }
            ProviderResult::PartiallyCaptured(1..) => {
                return Transition::lookup(payment, &ProviderResult::Captured);
            }
            ProviderResult::RequestFailed(code) => {
                return match Transition::lookup(payment, &ProviderResult::Rejected(code.clone())) {
                    Transition::Fail(stage, _) => {
                        Transition::Fail(stage, Some(PaymentError::RequestFailed(code.clone())))
                    }
                    refused => refused,
                };
            }
            _ => {}
        }
        let is_same_intent =
            matches!(result, ProviderResult::Created(intent) if payment.intent.as_ref() == Some(intent));
        if is_same_intent || *result == ProviderResult::Unchanged {
            return Transition::Unchanged;
        }
        match payment.stage {
            PaymentStage::Queued => from_queued(result),
            PaymentStage::Started => from_started(result),
            PaymentStage::Created | PaymentStage::Processing | PaymentStage::RequiresAction => {
                from_awaiting_authorization(result)
            }
            PaymentStage::Authorized => from_authorized(result),
            PaymentStage::Captured => unchanged_or_refused(matches!(result, ProviderResult::Captured)),
            PaymentStage::Cancelling => from_cancelling(result),
            PaymentStage::Declined => from_abandoned(result, Transition::ToStage(PaymentStage::Unsettled)),
            PaymentStage::Unsettled => from_abandoned(result, Transition::Unchanged),
            PaymentStage::Compensating => from_compensating(payment, result),
            PaymentStage::Closed => from_closed(payment, result),
        }
    }
}

fn from_queued(result: &ProviderResult) -> Transition {
    match result {
        ProviderResult::Started => Transition::ToStage(PaymentStage::Started),
        ProviderResult::Rejected(code) => fail_as_declined(PaymentStage::Closed, code),
        _ => Transition::Refused,
    }
}

fn from_started(result: &ProviderResult) -> Transition {
    match result {
        ProviderResult::Created(intent) => Transition::Created(intent.clone()),
        ProviderResult::Rejected(code) | ProviderResult::Declined(code) => {
            fail_as_declined(PaymentStage::Closed, code)
        }
        _ => Transition::Refused,
    }
}

fn from_awaiting_authorization(result: &ProviderResult) -> Transition {
    match result {
        ProviderResult::Rejected(code) | ProviderResult::Declined(code) => {
            fail_as_declined(PaymentStage::Declined, code)
        }
        ProviderResult::ActionRequired(_) => Transition::ToStage(PaymentStage::RequiresAction),
        ProviderResult::Processing => Transition::ToStage(PaymentStage::Processing),
        ProviderResult::TimedOut => Transition::TimedOut,
        ProviderResult::Authorized { .. } => Transition::CreateOrder(PaymentStage::Authorized),
        ProviderResult::Captured => Transition::CreateOrder(PaymentStage::Captured),
        ProviderResult::Cancelled => Transition::Fail(PaymentStage::Closed, Some(PaymentError::Cancelled)),
        _ => Transition::Refused,
    }
}

fn from_authorized(result: &ProviderResult) -> Transition {
    match result {
        ProviderResult::Authorized { .. } => Transition::Unchanged,
        ProviderResult::Cancelled => {
            Transition::CaptureFailed(PaymentStage::Closed, "canceled".parse().expect("well formed"))
        }
        ProviderResult::Captured => Transition::Captured,
        ProviderResult::CaptureFailed(code) => {
            Transition::CaptureFailed(PaymentStage::Unsettled, code.clone())
        }
        _ => Transition::Refused,
    }
}

fn from_cancelling(result: &ProviderResult) -> Transition {
    match result {
        ProviderResult::Authorized { .. } => Transition::Unchanged,
        ProviderResult::Cancelled => Transition::Fail(PaymentStage::Closed, Some(PaymentError::Cancelled)),
        ProviderResult::Captured => Transition::ToStage(PaymentStage::Compensating),
        _ => Transition::Refused,
    }
}

/// Handles an abandoned attempt whose intent is being cancelled in the background.
fn from_abandoned(result: &ProviderResult, on_authorized: Transition) -> Transition {
    match result {
        ProviderResult::Authorized { .. } => on_authorized,
        ProviderResult::Cancelled => Transition::ToStage(PaymentStage::Closed),
        ProviderResult::Captured => Transition::ToStage(PaymentStage::Compensating),
        _ => Transition::Refused,
    }
}

fn from_compensating(payment: &PaymentAttempt, result: &ProviderResult) -> Transition {
    match result {
        ProviderResult::Captured => Transition::Unchanged,
        ProviderResult::CompensationCreated(refund) if payment.compensating_refund_id.is_none() => {
            Transition::CompensationCreated(refund.clone())
        }
        ProviderResult::CompensationCreated(refund) => {
            unchanged_or_refused(payment.compensating_refund_id.as_ref() == Some(refund))
        }
        // A refund must be recorded before it can succeed.
        ProviderResult::Compensated if payment.compensating_refund_id.is_some() => Transition::Compensated,
        ProviderResult::CompensationFailed(_) => Transition::CompensationFailed,
        _ => Transition::Refused,
    }
}

/// Handles a closed attempt. If the attempt has no recorded intent, no payment was ever confirmed at the
/// provider, so every result is refused.
fn from_closed(payment: &PaymentAttempt, result: &ProviderResult) -> Transition {
    match result {
        _ if payment.intent.is_none() => Transition::Refused,
        ProviderResult::Authorized { .. } => Transition::ToStage(PaymentStage::Unsettled),
        ProviderResult::Cancelled => Transition::Unchanged,
        ProviderResult::Captured => Transition::ToStage(PaymentStage::Compensating),
        ProviderResult::Compensated => unchanged_or_refused(payment.compensating_refund_id.is_some()),
        ProviderResult::CompensationFailed(_) if payment.compensating_refund_id.is_some() => {
            Transition::CompensationFailed
        }
        _ => Transition::Refused,
    }
}

fn fail_as_declined(stage: PaymentStage, code: &ProviderErrorCode) -> Transition {
    Transition::Fail(stage, Some(PaymentError::Declined(code.clone())))
}

fn unchanged_or_refused(is_duplicate: bool) -> Transition {
    if is_duplicate { Transition::Unchanged } else { Transition::Refused }
}
