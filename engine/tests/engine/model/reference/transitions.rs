//! The payment attempt transition table of `engine/src/shard/saga/mod.rs`, with one function per row.

use engine::saga::ProviderResult;
use engine::view::PaymentError;
use engine::{DeclineCode, IntentId, ProviderRefundId};

use super::records::{PaymentAttempt, Stage};

/// The effect of a provider result on a payment attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Transition {
    /// The result is invalid in this stage.
    Refused,
    /// The result is accepted without effect.
    Unchanged,
    /// Only the attempt's stage changes.
    To(Stage),
    /// The intent is recorded.
    Created(IntentId),
    /// The attempt fails, and a reservation that waits for it leaves `paying`.
    Fail(Stage, Option<PaymentError>),
    /// The order is created. If that is impossible, the payment is undone.
    CreateOrder(Stage),
    Captured,
    /// The attempt starts cancelling. This is valid only once its deadline has passed.
    TimedOut,
    /// The capture failed, so the order is cancelled.
    CaptureFailed(Stage, DeclineCode),
    /// The compensating refund is recorded.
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
            Stage::Queued => queued(result),
            Stage::Started => started(result),
            Stage::Created | Stage::Processing | Stage::RequiresAction => awaiting_authorization(result),
            Stage::Authorized => authorized(result),
            Stage::Captured => unchanged_if(matches!(result, ProviderResult::Captured)),
            Stage::Cancelling => cancelling(result),
            Stage::Declined => abandoned(result, Transition::To(Stage::Unsettled)),
            Stage::Unsettled => abandoned(result, Transition::Unchanged),
            Stage::Compensating => compensating(payment, result),
            Stage::Closed => closed(payment, result),
        }
    }
}

fn queued(result: &ProviderResult) -> Transition {
    match result {
        ProviderResult::Started => Transition::To(Stage::Started),
        ProviderResult::Rejected(code) => declined(Stage::Closed, code),
        _ => Transition::Refused,
    }
}

fn started(result: &ProviderResult) -> Transition {
    match result {
        ProviderResult::Created(intent) => Transition::Created(intent.clone()),
        ProviderResult::Rejected(code) | ProviderResult::Declined(code) => declined(Stage::Closed, code),
        _ => Transition::Refused,
    }
}

fn awaiting_authorization(result: &ProviderResult) -> Transition {
    match result {
        ProviderResult::Rejected(code) | ProviderResult::Declined(code) => declined(Stage::Declined, code),
        ProviderResult::ActionRequired(_) => Transition::To(Stage::RequiresAction),
        ProviderResult::Processing => Transition::To(Stage::Processing),
        ProviderResult::TimedOut => Transition::TimedOut,
        ProviderResult::Authorized { .. } => Transition::CreateOrder(Stage::Authorized),
        ProviderResult::Captured => Transition::CreateOrder(Stage::Captured),
        ProviderResult::Cancelled => Transition::Fail(Stage::Closed, Some(PaymentError::Cancelled)),
        _ => Transition::Refused,
    }
}

fn authorized(result: &ProviderResult) -> Transition {
    match result {
        ProviderResult::Authorized { .. } => Transition::Unchanged,
        ProviderResult::Cancelled => {
            Transition::CaptureFailed(Stage::Closed, "canceled".parse().expect("well formed"))
        }
        ProviderResult::Captured => Transition::Captured,
        ProviderResult::CaptureFailed(code) => Transition::CaptureFailed(Stage::Unsettled, code.clone()),
        _ => Transition::Refused,
    }
}

fn cancelling(result: &ProviderResult) -> Transition {
    match result {
        ProviderResult::Authorized { .. } => Transition::Unchanged,
        ProviderResult::Cancelled => Transition::Fail(Stage::Closed, Some(PaymentError::Cancelled)),
        ProviderResult::Captured => Transition::To(Stage::Compensating),
        _ => Transition::Refused,
    }
}

/// Handles an abandoned attempt whose intent is being cancelled in the background.
fn abandoned(result: &ProviderResult, on_authorized: Transition) -> Transition {
    match result {
        ProviderResult::Authorized { .. } => on_authorized,
        ProviderResult::Cancelled => Transition::To(Stage::Closed),
        ProviderResult::Captured => Transition::To(Stage::Compensating),
        _ => Transition::Refused,
    }
}

fn compensating(payment: &PaymentAttempt, result: &ProviderResult) -> Transition {
    match result {
        ProviderResult::Captured => Transition::Unchanged,
        ProviderResult::CompensationCreated(refund) if payment.compensation.is_none() => {
            Transition::CompensationCreated(refund.clone())
        }
        ProviderResult::CompensationCreated(refund) => {
            unchanged_if(payment.compensation.as_ref() == Some(refund))
        }
        // A refund must be recorded before it can succeed.
        ProviderResult::Compensated if payment.compensation.is_some() => Transition::Compensated,
        ProviderResult::CompensationFailed(_) => Transition::CompensationFailed,
        _ => Transition::Refused,
    }
}

/// Handles a closed attempt. If it has no recorded intent, nothing was ever confirmed, so every result is
/// refused.
fn closed(payment: &PaymentAttempt, result: &ProviderResult) -> Transition {
    match result {
        _ if payment.intent.is_none() => Transition::Refused,
        ProviderResult::Authorized { .. } => Transition::To(Stage::Unsettled),
        ProviderResult::Cancelled => Transition::Unchanged,
        ProviderResult::Captured => Transition::To(Stage::Compensating),
        ProviderResult::Compensated => unchanged_if(payment.compensation.is_some()),
        ProviderResult::CompensationFailed(_) if payment.compensation.is_some() => {
            Transition::CompensationFailed
        }
        _ => Transition::Refused,
    }
}

fn declined(stage: Stage, code: &DeclineCode) -> Transition {
    Transition::Fail(stage, Some(PaymentError::Declined(code.clone())))
}

fn unchanged_if(is_duplicate: bool) -> Transition {
    if is_duplicate { Transition::Unchanged } else { Transition::Refused }
}
