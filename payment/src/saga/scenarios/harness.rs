//! Test harness that steps through the actions of a [`SagaCore`] under a manual clock.

use std::collections::VecDeque;

use engine::types::saga::{ProviderResult, Task, TaskReport, TaskStep};
use engine::{LogDuration, LogTime};
use serde_json::Value;

use super::fixtures::{SHARD, START, refund_page, saga_tasks, task};
use crate::client::{Call, CallOutcome, Endpoint};
use crate::saga::core::{Action, OperationId, SagaCore};
use crate::saga::{AlarmCause, ReportError, ReportStatus, RetryPolicy};

pub(super) struct CoreHarness {
    pub(super) core: SagaCore,
    pub(super) now: LogTime,
    actions: VecDeque<Action>,
    pub(super) alarms: Vec<AlarmCause>,
    /// Number of alarms that were marked as repeats.
    pub(super) repeated_alarms: usize,
    pending_call: Option<OperationId>,
}

impl CoreHarness {
    /// Creates a core that has just become leader of a shard at time `START`. The shard's only task is at
    /// `step`.
    pub(super) fn with_step(step: TaskStep) -> CoreHarness {
        CoreHarness::with_task(task(step), START)
    }

    pub(super) fn with_task(task: Task, now: LogTime) -> CoreHarness {
        let core = SagaCore::new(RetryPolicy::default(), 42);
        let mut harness = CoreHarness {
            core,
            now,
            actions: VecDeque::new(),
            alarms: Vec::new(),
            repeated_alarms: 0,
            pending_call: None,
        };
        harness.core.on_leader_elected(now, SHARD, vec![task]);
        harness
    }

    /// Returns the next action, collecting any alarms before it.
    pub(super) fn next_action(&mut self) -> Option<Action> {
        loop {
            self.actions.extend(self.core.take_actions());
            match self.actions.pop_front()? {
                Action::Alarm(alarm) => {
                    self.repeated_alarms += usize::from(alarm.is_repeat);
                    self.alarms.push(alarm.cause);
                }
                action => return Some(action),
            }
        }
    }

    pub(super) fn expect_call(&mut self) -> Call {
        match self.next_action() {
            Some(Action::Call(op_id, call, _)) => {
                self.pending_call = Some(op_id);
                *call
            }
            other => panic!("expected a call, got {other:?}"),
        }
    }

    /// Expects a call to `endpoint` and completes it with `outcome`.
    pub(super) fn respond(&mut self, endpoint: Endpoint, outcome: CallOutcome) -> Call {
        let call = self.expect_call();
        assert_eq!(call.endpoint, endpoint);
        self.complete_call(outcome);
        call
    }

    pub(super) fn complete_call(&mut self, outcome: CallOutcome) {
        let op_id = self.pending_call.take().expect("a call is in flight");
        self.core.on_call_outcome(self.now, op_id, outcome);
    }

    /// Expects a start permit request and grants or denies it.
    pub(super) fn resolve_start(&mut self, is_granted: bool) {
        match self.next_action() {
            Some(Action::AwaitStart(op_id, ..)) => self.core.on_start_permit(self.now, op_id, is_granted),
            other => panic!("expected a start permit request, got {other:?}"),
        }
    }

    pub(super) fn set_tasks(&mut self, tasks: Vec<Task>) {
        self.core.update_tasks(self.now, SHARD, saga_tasks(tasks));
    }

    /// Expects a call that lists refunds and completes it with `refunds` as the last page.
    pub(super) fn respond_with_refunds(&mut self, refunds: &[Value]) -> Call {
        self.respond(Endpoint::ListRefunds, refund_page(refunds, false))
    }

    /// Delivers webhook event `number` for the otherwise unchanged task.
    pub(super) fn deliver_event(&mut self, step: TaskStep, number: u64) {
        self.set_tasks(vec![Task { pending_event: Some(number), ..task(step) }]);
    }

    /// Accepts all pending reports and returns their results.
    pub(super) fn take_results(&mut self) -> Vec<ProviderResult> {
        self.take_reports().into_iter().map(|(_, result)| result).collect()
    }

    /// Accepts reports until the next action is not a report. Returns each result with the number of the
    /// latest webhook event that its report marks as handled.
    pub(super) fn take_reports(&mut self) -> Vec<(u64, ProviderResult)> {
        let mut reports = Vec::new();
        while let Some(action) = self.next_action() {
            let Action::Report(op_id, report) = action else {
                self.actions.push_front(action);
                break;
            };
            reports.push((report.last_seen_event, report.result));
            self.core.on_report_result(self.now, op_id, Ok(ReportStatus::Accepted));
        }
        reports
    }

    /// Returns the next action, if any, which must be a report.
    pub(super) fn next_report(&mut self) -> Option<(OperationId, TaskReport)> {
        match self.next_action()? {
            Action::Report(op_id, report) => Some((op_id, report)),
            other => panic!("expected a report, got {other:?}"),
        }
    }

    /// Expects a report, fails it, and returns its result.
    pub(super) fn fail_report(&mut self) -> ProviderResult {
        let (op_id, report) = self.next_report().expect("a report");
        self.core.on_report_result(self.now, op_id, Err(ReportError::Unknown));
        report.result
    }

    /// Advances the clock to the next timer and returns the elapsed time.
    pub(super) fn advance_to_timer(&mut self) -> LogDuration {
        assert!(self.next_action().is_none(), "no action is pending before the timer");
        let wake_at = self.core.wake_at(SHARD).expect("a timer is set");
        let elapsed = wake_at.since(self.now);
        self.now = wake_at;
        self.core.on_timer(self.now, SHARD);
        elapsed
    }

    /// Returns whether no action is pending.
    pub(super) fn is_idle(&mut self) -> bool {
        self.next_action().is_none()
    }
}
