//! Stands in for the shard in payment saga tests. It tracks one reservation's current payment step, and
//! advances the step when the saga reports a result.

use engine::types::saga::{PaymentTask, PaymentTaskReport, PaymentTaskStep, ProviderResult};
use engine::types::text::IntentId;

use super::fixtures::{create_step, order_id, task_at_step, visa_card};
use crate::saga::ReportStatus;

#[derive(Debug)]
pub(super) struct ReservationModel {
    pub(super) step: Option<PaymentTaskStep>,
    /// Whether the payment was abandoned. If so, the buyer must end up uncharged.
    pub(super) is_abandoned: bool,
}

impl ReservationModel {
    pub(super) fn new() -> ReservationModel {
        ReservationModel { step: Some(PaymentTaskStep::Start), is_abandoned: false }
    }

    pub(super) fn task(&self) -> Option<PaymentTask> {
        self.step.clone().map(task_at_step)
    }

    /// Applies `report` if it matches the current step.
    pub(super) fn apply(&mut self, report: &PaymentTaskReport) -> ReportStatus {
        let Some(step) = self.step.clone() else { return ReportStatus::Stale };
        let next_step = match (step, report.result.clone()) {
            (PaymentTaskStep::Start, ProviderResult::StartedWithWindow(_)) => Some(create_step()),
            (PaymentTaskStep::Create { .. }, ProviderResult::Created(intent)) => {
                Some(PaymentTaskStep::Confirm { intent, method: visa_card(), return_url: None })
            }
            (
                PaymentTaskStep::Confirm { .. } | PaymentTaskStep::Poll { .. },
                ProviderResult::StartedWithWindow(_) | ProviderResult::Created(_),
            ) => {
                return ReportStatus::Stale;
            }
            (PaymentTaskStep::Confirm { .. } | PaymentTaskStep::Poll { .. }, ProviderResult::TimedOut) => {
                self.abandon_payment();
                return ReportStatus::Accepted;
            }
            (PaymentTaskStep::Confirm { intent, .. } | PaymentTaskStep::Poll { intent }, result) => {
                step_after_confirmation(intent, &result)
            }
            (PaymentTaskStep::Capture { .. }, ProviderResult::Captured) => None,
            (PaymentTaskStep::Cancel { .. }, ProviderResult::Cancelled) => None,
            (PaymentTaskStep::Cancel { intent }, ProviderResult::Captured) => {
                Some(PaymentTaskStep::Compensate { intent, provider_refund: None })
            }
            (
                PaymentTaskStep::Compensate { intent, provider_refund: None },
                ProviderResult::CompensationCreated(provider_id),
            ) => Some(PaymentTaskStep::Compensate { intent, provider_refund: Some(provider_id) }),
            (PaymentTaskStep::Compensate { provider_refund: Some(_), .. }, ProviderResult::Compensated) => {
                None
            }
            (
                PaymentTaskStep::Compensate { intent, provider_refund: Some(_) },
                ProviderResult::CompensationFailed(_),
            ) => Some(PaymentTaskStep::Compensate { intent, provider_refund: None }),
            (PaymentTaskStep::Capture { .. }, ProviderResult::CaptureFailed(code)) => {
                panic!("the capture failed: {code}")
            }
            (PaymentTaskStep::Create { .. }, ProviderResult::Rejected(code)) => {
                panic!("the attempt was rejected: {code}")
            }
            _ => return ReportStatus::Stale,
        };

        self.step = next_step;
        ReportStatus::Accepted
    }

    /// Gives up on the payment. If its PaymentIntent might have been authorized, the next step cancels the
    /// intent. A payment that has already produced an order is unaffected.
    pub(super) fn abandon_payment(&mut self) {
        let next_step = match self.step.take() {
            Some(PaymentTaskStep::Start | PaymentTaskStep::Create { .. }) => None,
            Some(PaymentTaskStep::Confirm { intent, .. } | PaymentTaskStep::Poll { intent }) => {
                Some(PaymentTaskStep::Cancel { intent })
            }
            other => {
                self.step = other;
                return;
            }
        };
        self.step = next_step;
        self.is_abandoned = true;
    }
}

fn step_after_confirmation(intent: IntentId, result: &ProviderResult) -> Option<PaymentTaskStep> {
    match result {
        ProviderResult::Authorized { .. } => Some(PaymentTaskStep::Capture { intent, order: order_id() }),
        ProviderResult::Processing | ProviderResult::ActionRequired(_) => {
            Some(PaymentTaskStep::Poll { intent })
        }
        other => panic!("unexpected result for a valid card: {other:?}"),
    }
}
