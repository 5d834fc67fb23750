//! Test harness that steps through the actions of the payment saga's state machine, [`SagaCore`], under a
//! manual clock.

use std::collections::VecDeque;

use engine::types::saga::{PaymentTask, PaymentTaskReport, PaymentTaskStep, ProviderResult};
use engine::{DurationMillis, UnixMillis};
use serde_json::Value;

use super::fixtures::{SHARD, START_TIME, refund_page_outcome, saga_tasks, task_at_step};
use crate::client::{CallOutcome, Endpoint, ProviderCall};
use crate::saga::core::{OperationId, SagaAction, SagaCore};
use crate::saga::{AlarmCause, ReportError, ReportStatus, RetryPolicy};

pub(super) struct SagaCoreHarness {
    pub(super) core: SagaCore,
    pub(super) now: UnixMillis,
    actions: VecDeque<SagaAction>,
    pub(super) alarms: Vec<AlarmCause>,
    /// Number of alarms that had the same cause as their task's previous alarm.
    pub(super) repeated_alarm_count: usize,
    pending_call: Option<OperationId>,
}

impl SagaCoreHarness {
    /// Creates a harness whose node has just become leader of a shard at `START_TIME`. The shard's only
    /// payment task is at `step`.
    pub(super) fn with_step(step: PaymentTaskStep) -> SagaCoreHarness {
        SagaCoreHarness::with_task(task_at_step(step), START_TIME)
    }

    pub(super) fn with_task(task: PaymentTask, now: UnixMillis) -> SagaCoreHarness {
        let core = SagaCore::new(RetryPolicy::default(), 42);
        let mut harness = SagaCoreHarness {
            core,
            now,
            actions: VecDeque::new(),
            alarms: Vec::new(),
            repeated_alarm_count: 0,
            pending_call: None,
        };
        harness.core.on_leader_elected(now, SHARD, vec![task]);
        harness
    }

    /// Returns the next action that is not an alarm. Alarms before it are added to `alarms`.
    pub(super) fn next_action(&mut self) -> Option<SagaAction> {
        loop {
            self.actions.extend(self.core.take_actions());
            match self.actions.pop_front()? {
                SagaAction::Alarm(alarm) => {
                    self.repeated_alarm_count += usize::from(alarm.is_repeat);
                    self.alarms.push(alarm.cause);
                }
                action => return Some(action),
            }
        }
    }

    pub(super) fn expect_call(&mut self) -> ProviderCall {
        match self.next_action() {
            Some(SagaAction::Call(op_id, call, _)) => {
                self.pending_call = Some(op_id);
                *call
            }
            other => panic!("expected a call, got {other:?}"),
        }
    }

    /// Expects a call to `endpoint` and completes it with `outcome`.
    pub(super) fn respond_to_call(&mut self, endpoint: Endpoint, outcome: CallOutcome) -> ProviderCall {
        let call = self.expect_call();
        assert_eq!(call.endpoint, endpoint);
        self.complete_call(outcome);
        call
    }

    pub(super) fn complete_call(&mut self, outcome: CallOutcome) {
        let op_id = self.pending_call.take().expect("a call is in flight");
        self.core.on_call_outcome(self.now, op_id, outcome);
    }

    /// Expects a request for the rate limiter's permission to start a payment, and grants or denies it.
    pub(super) fn resolve_start_permit(&mut self, is_granted: bool) {
        match self.next_action() {
            Some(SagaAction::AwaitStart(op_id, ..)) => self.core.on_start_permit(self.now, op_id, is_granted),
            other => panic!("expected a start permit request, got {other:?}"),
        }
    }

    pub(super) fn set_tasks(&mut self, tasks: Vec<PaymentTask>) {
        self.core.update_tasks(self.now, SHARD, saga_tasks(tasks));
    }

    /// Expects a call that lists refunds and completes it with `refunds` as the last page.
    pub(super) fn respond_with_refunds(&mut self, refunds: &[Value]) -> ProviderCall {
        self.respond_to_call(Endpoint::ListRefunds, refund_page_outcome(refunds, false))
    }

    /// Simulates the arrival of webhook event `event_number`: replaces the shard's tasks with one task at
    /// `step` that has not handled this event yet.
    pub(super) fn deliver_webhook_event(&mut self, step: PaymentTaskStep, event_number: u64) {
        self.set_tasks(vec![PaymentTask { pending_event: Some(event_number), ..task_at_step(step) }]);
    }

    /// Accepts the reports in which the saga tells the shard the results of its calls to the payment
    /// provider. Returns those results.
    pub(super) fn take_results(&mut self) -> Vec<ProviderResult> {
        self.take_reports().into_iter().map(|(_, result)| result).collect()
    }

    /// Accepts reports until the next action is not a report. Returns each result with the number of the
    /// latest webhook event that its report marks as handled.
    pub(super) fn take_reports(&mut self) -> Vec<(u64, ProviderResult)> {
        let mut reports = Vec::new();
        while let Some(action) = self.next_action() {
            let SagaAction::Report(op_id, report) = action else {
                self.actions.push_front(action);
                break;
            };
            reports.push((report.last_seen_event, report.result));
            self.core.on_report_result(self.now, op_id, Ok(ReportStatus::Accepted));
        }
        reports
    }

    /// Returns the saga's next report, or `None` if it has no action. Panics if the next action is not a
    /// report.
    pub(super) fn next_report(&mut self) -> Option<(OperationId, PaymentTaskReport)> {
        match self.next_action()? {
            SagaAction::Report(op_id, report) => Some((op_id, report)),
            other => panic!("expected a report, got {other:?}"),
        }
    }

    /// Expects a report and tells the saga that writing it failed. Returns the provider result in the report.
    pub(super) fn fail_report(&mut self) -> ProviderResult {
        let (op_id, report) = self.next_report().expect("a report");
        self.core.on_report_result(self.now, op_id, Err(ReportError::Unknown));
        report.result
    }

    /// Advances the clock to the next timer and returns the elapsed time.
    pub(super) fn advance_to_timer(&mut self) -> DurationMillis {
        assert!(self.next_action().is_none(), "no action is pending before the timer");
        let wake_at = self.core.next_wake_time(SHARD).expect("a timer is set");
        let elapsed = wake_at.since(self.now);
        self.now = wake_at;
        self.core.on_timer(self.now, SHARD);
        elapsed
    }

    pub(super) fn is_idle(&mut self) -> bool {
        self.next_action().is_none()
    }
}
