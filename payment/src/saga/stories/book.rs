//! In-memory model of a reservation's saga state: the current step and its transitions.

use engine::vocabulary::saga::{Finding, Report, Step, Task};
use engine::vocabulary::text::IntentId;

use super::author::{card, create, order, task};
use crate::saga::Applied;

#[derive(Debug)]
pub(super) struct Book {
    pub(super) step: Option<Step>,
    /// Whether the payment was abandoned, so that no funds may be kept.
    pub(super) given_up: bool,
}

impl Book {
    pub(super) fn new() -> Book {
        Book { step: Some(Step::Begin), given_up: false }
    }

    pub(super) fn task(&self) -> Option<Task> {
        self.step.clone().map(task)
    }

    /// Applies `report` if it matches the current step.
    pub(super) fn apply(&mut self, report: &Report) -> Applied {
        let Some(step) = self.step.clone() else { return Applied::Stale };
        let next = match (step, report.finding.clone()) {
            (Step::Begin, Finding::Begun) => Some(create()),
            (Step::Create { .. }, Finding::Created(intent)) => {
                Some(Step::Confirm { intent, method: card(), return_url: None })
            }
            (Step::Confirm { .. } | Step::Watch { .. }, Finding::Begun | Finding::Created(_)) => {
                return Applied::Stale;
            }
            (Step::Confirm { intent, .. } | Step::Watch { intent }, finding) => {
                after_confirmation(intent, &finding)
            }
            (Step::Capture { .. }, Finding::Captured) => None,
            (Step::Cancel { .. }, Finding::Cancelled) => None,
            (Step::Cancel { intent }, Finding::Captured) => Some(Step::Compensate { intent, made: None }),
            (Step::Compensate { intent, made: None }, Finding::CompensationMade(made)) => {
                Some(Step::Compensate { intent, made: Some(made) })
            }
            (Step::Compensate { made: Some(_), .. }, Finding::Compensated) => None,
            (Step::Compensate { intent, made: Some(_) }, Finding::CompensationFailed(_)) => {
                Some(Step::Compensate { intent, made: None })
            }
            (Step::Capture { .. }, Finding::CaptureFailed(code)) => panic!("the capture failed: {code}"),
            (Step::Create { .. }, Finding::Rejected(code)) => panic!("the attempt was rejected: {code}"),
            _ => return Applied::Stale,
        };
        self.step = next;
        Applied::Taken
    }

    /// Expires the payment. An intent that may be authorized is cancelled; an existing order is unaffected.
    pub(super) fn give_up(&mut self) {
        let next = match self.step.take() {
            Some(Step::Begin | Step::Create { .. }) => None,
            Some(Step::Confirm { intent, .. } | Step::Watch { intent }) => Some(Step::Cancel { intent }),
            other => {
                self.step = other;
                return;
            }
        };
        self.step = next;
        self.given_up = true;
    }
}

fn after_confirmation(intent: IntentId, finding: &Finding) -> Option<Step> {
    match finding {
        Finding::Authorized { .. } => Some(Step::Capture { intent, order: order() }),
        Finding::Processing | Finding::ActionRequired(_) => Some(Step::Watch { intent }),
        other => panic!("unexpected result for a valid card: {other:?}"),
    }
}
