//! The payment attempt transition table of `engine/src/shard/saga/mod.rs`, with one function per row.

use engine::saga::Finding;
use engine::view::PaymentError;
use engine::{DeclineCode, IntentId, ProviderRefundId};

use super::tries::{Stage, Try};

/// The effect of a provider result on a payment attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Leads {
    /// The result is invalid in this stage.
    Refused,
    /// The result is accepted without effect.
    Nowhere,
    /// Only the attempt's stage changes.
    To(Stage),
    /// The intent is recorded.
    Created(IntentId),
    /// The attempt fails, and a reservation that waits for it leaves `paying`.
    Leaves(Stage, Option<PaymentError>),
    /// The order is created. If that is impossible, the payment is undone.
    Order(Stage),
    /// The order's amount is captured.
    Taken,
    /// The capture failed, so the order is cancelled.
    Untaken(Stage, DeclineCode),
    /// The compensating refund is recorded.
    Made(ProviderRefundId),
    /// The compensating refund succeeded.
    Back,
    /// The compensating refund failed, so another one is needed.
    Again,
}

impl Leads {
    /// Looks up the transition for `result` in the attempt's current stage.
    pub(crate) fn of(one: &Try, finding: &Finding) -> Leads {
        let is_its = matches!(finding, Finding::Created(intent) if one.intent.as_ref() == Some(intent));
        if is_its || *finding == Finding::Unchanged {
            return Leads::Nowhere;
        }
        match one.stage {
            Stage::Queued => queued(finding),
            Stage::Begun => begun(finding),
            Stage::Created | Stage::Processing | Stage::RequiresAction => confirmed(finding),
            Stage::Authorized => authorized(finding),
            Stage::Captured => no_news_if(matches!(finding, Finding::Captured)),
            Stage::Cancelling => cancelling(finding),
            Stage::Declined => given_up(finding, Leads::To(Stage::Unsettled)),
            Stage::Unsettled => given_up(finding, Leads::Nowhere),
            Stage::Compensating => compensating(one, finding),
            Stage::Dead => dead(one, finding),
        }
    }
}

fn queued(finding: &Finding) -> Leads {
    match finding {
        Finding::Begun => Leads::To(Stage::Begun),
        Finding::Rejected(code) => declined(Stage::Dead, code),
        _ => Leads::Refused,
    }
}

fn begun(finding: &Finding) -> Leads {
    match finding {
        Finding::Created(intent) => Leads::Created(intent.clone()),
        Finding::Rejected(code) | Finding::Declined(code) => declined(Stage::Dead, code),
        _ => Leads::Refused,
    }
}

fn confirmed(finding: &Finding) -> Leads {
    match finding {
        Finding::Rejected(code) | Finding::Declined(code) => declined(Stage::Declined, code),
        Finding::ActionRequired(_) => Leads::To(Stage::RequiresAction),
        Finding::Processing => Leads::To(Stage::Processing),
        Finding::Authorized { .. } => Leads::Order(Stage::Authorized),
        Finding::Captured => Leads::Order(Stage::Captured),
        Finding::Cancelled => Leads::Leaves(Stage::Dead, Some(PaymentError::Cancelled)),
        _ => Leads::Refused,
    }
}

fn authorized(finding: &Finding) -> Leads {
    match finding {
        Finding::Authorized { .. } => Leads::Nowhere,
        Finding::Cancelled => Leads::Untaken(Stage::Dead, "canceled".parse().expect("well formed")),
        Finding::Captured => Leads::Taken,
        Finding::CaptureFailed(code) => Leads::Untaken(Stage::Unsettled, code.clone()),
        _ => Leads::Refused,
    }
}

fn cancelling(finding: &Finding) -> Leads {
    match finding {
        Finding::Authorized { .. } => Leads::Nowhere,
        Finding::Cancelled => Leads::Leaves(Stage::Dead, Some(PaymentError::Cancelled)),
        Finding::Captured => Leads::To(Stage::Compensating),
        _ => Leads::Refused,
    }
}

/// Handles an abandoned attempt whose intent is being cancelled in the background.
fn given_up(finding: &Finding, on_authorized: Leads) -> Leads {
    match finding {
        Finding::Authorized { .. } => on_authorized,
        Finding::Cancelled => Leads::To(Stage::Dead),
        Finding::Captured => Leads::To(Stage::Compensating),
        _ => Leads::Refused,
    }
}

fn compensating(one: &Try, finding: &Finding) -> Leads {
    match finding {
        Finding::Captured => Leads::Nowhere,
        Finding::CompensationMade(made) if one.compensation.is_none() => Leads::Made(made.clone()),
        Finding::CompensationMade(made) => no_news_if(one.compensation.as_ref() == Some(made)),
        // A refund must be recorded before it can succeed.
        Finding::Compensated if one.compensation.is_some() => Leads::Back,
        Finding::CompensationFailed(_) => Leads::Again,
        _ => Leads::Refused,
    }
}

/// Without a recorded intent nothing was ever confirmed, so every result is refused.
fn dead(one: &Try, finding: &Finding) -> Leads {
    match finding {
        _ if one.intent.is_none() => Leads::Refused,
        Finding::Authorized { .. } => Leads::To(Stage::Unsettled),
        Finding::Cancelled => Leads::Nowhere,
        Finding::Captured => Leads::To(Stage::Compensating),
        Finding::Compensated => no_news_if(one.compensation.is_some()),
        Finding::CompensationFailed(_) if one.compensation.is_some() => Leads::Again,
        _ => Leads::Refused,
    }
}

fn declined(stage: Stage, code: &DeclineCode) -> Leads {
    Leads::Leaves(stage, Some(PaymentError::Declined(code.clone())))
}

fn no_news_if(is_known: bool) -> Leads {
    if is_known { Leads::Nowhere } else { Leads::Refused }
}
