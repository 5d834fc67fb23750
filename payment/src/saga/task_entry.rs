//! Tracks the execution of one payment task (an operation to run at the payment provider). The task's results
//! are reported to its shard through the Raft log.
//!
//! A webhook event from the provider makes the task fetch (read) the current state of its payment intent or
//! refund. A fetch covers an event if it started after that event arrived.

use std::collections::VecDeque;

use engine::UnixMillis;
use engine::types::saga::{PaymentTask, PaymentTaskReport, PaymentTaskStep, ProviderResult};

use super::outcome_handler::AlarmCause;
use super::progress::TaskProgress;
use super::report_writer::ReportStatus;
use crate::client::{Endpoint, ProviderCall};

/// What a task is currently waiting for. `sequence` numbers the awaited operation, so that a late result of
/// an earlier operation can be ignored.
#[derive(Clone, Copy, Debug)]
pub(super) enum TaskState {
    /// The task sleeps until this time.
    Sleeping(UnixMillis),
    /// The task waits until the rate limiter allows the payment to start.
    AwaitingStartPermit { sequence: u64 },
    /// The task waits for the response to a provider call.
    Calling { sequence: u64, endpoint: Endpoint },
    /// The task waits for the shard to apply the report of the first entry in `pending_results`.
    Reporting { sequence: u64 },
}

#[derive(Debug)]
pub(super) struct TaskEntry {
    pub(super) task: PaymentTask,
    /// When this node received the task.
    pub(super) received_at: UnixMillis,
    pub(super) progress: TaskProgress,
    pub(super) state: TaskState,
    /// Results that have yet to be reported, in order.
    pub(super) pending_results: VecDeque<ProviderResult>,
    /// The last result reported for this payment attempt or refund, other than `Unchanged` or
    /// `RefundUnchanged`.
    pub(super) last_reported_result: Option<ProviderResult>,
    /// Why the task last raised an alarm for an operator.
    pub(super) last_alarm_cause: Option<AlarmCause>,
    /// The number of the latest webhook event received. Events are numbered in order of arrival; 0 means
    /// none.
    last_received_event: u64,
    /// The number of the latest event that the current fetch covers.
    last_fetched_event: u64,
    /// The number of the latest event whose fetch result the shard has accepted.
    last_handled_event: u64,
}

impl TaskEntry {
    pub(super) fn new(
        task: PaymentTask,
        last_reported_result: Option<ProviderResult>,
        now: UnixMillis,
    ) -> TaskEntry {
        TaskEntry {
            last_received_event: task.pending_event.unwrap_or(0),
            last_fetched_event: 0,
            last_handled_event: 0,
            task,
            received_at: now,
            progress: TaskProgress::default(),
            state: TaskState::Sleeping(now),
            pending_results: VecDeque::new(),
            last_reported_result,
            last_alarm_cause: None,
        }
    }

    /// Replaces the task with a newer copy, for which [`TaskEntry::is_same_work`] holds. Returns whether the
    /// copy carries a new webhook event.
    pub(super) fn update(&mut self, task: PaymentTask) -> bool {
        let latest_event = task.pending_event.unwrap_or(0);
        let is_new = latest_event > self.last_received_event;
        self.last_received_event = self.last_received_event.max(latest_event);
        self.task = task;
        is_new
    }

    /// Notes that `call` is being sent. A fetch can take several reads, and the first read determines which
    /// webhook events the fetch covers. A write (a call with an idempotency key) covers no events, because
    /// the provider may replay an old response for that key.
    pub(super) fn on_call(&mut self, call: &ProviderCall, now: UnixMillis) {
        if call.idempotency_key().is_none() {
            self.progress.last_read_at = now;
        }
        if call.idempotency_key().is_none() && !self.progress.is_mid_fetch() {
            self.last_fetched_event = self.last_received_event;
        }
    }

    /// Returns whether a webhook event arrived after the current fetch started, so that the fetch must be
    /// repeated.
    pub(super) fn has_new_event(&self) -> bool {
        self.last_received_event > self.last_fetched_event
    }

    /// Restarts the fetch after a new webhook event. There must be no pending results.
    pub(super) fn restart_fetch(&mut self) {
        self.last_fetched_event = self.last_received_event;
        self.progress.require_fetch();
    }

    /// Builds the report for the first pending result.
    pub(super) fn next_report(&self) -> Option<PaymentTaskReport> {
        let result = self.pending_results.front()?.clone();
        Some(self.progress.report(&self.task, self.last_fetched_event, result))
    }

    /// Removes the first pending result once the shard has accepted its report or found it stale.
    pub(super) fn on_reported(&mut self, status: ReportStatus) {
        if status == ReportStatus::Accepted {
            self.last_handled_event = self.last_handled_event.max(self.last_fetched_event);
        }
        match self.pending_results.pop_front() {
            Some(ProviderResult::Unchanged | ProviderResult::RefundUnchanged(_)) => {}
            result => self.last_reported_result = result,
        }
    }

    /// Returns whether `task` has the same payment attempt, account, price and step as the current task. If
    /// so, the operation in progress can continue.
    pub(super) fn is_same_work(&self, task: &PaymentTask) -> bool {
        let identity = |task: &PaymentTask| (task.attempt, task.account.clone(), task.price);
        identity(&self.task) == identity(task) && self.task.step == task.step
    }

    /// Returns the authorization deadline if the intent still needs a final read after that deadline. That
    /// read is needed because the buyer may finish 3-D Secure between the last regular poll and the deadline.
    pub(super) fn final_check_at(&self) -> Option<UnixMillis> {
        let is_authorizing =
            matches!(self.task.step, PaymentTaskStep::Confirm { .. } | PaymentTaskStep::Poll { .. });
        let is_unchecked = self.progress.last_read_at < self.task.deadline;
        (is_authorizing && is_unchecked && self.pending_results.is_empty()).then_some(self.task.deadline)
    }

    /// Returns whether the task only polls a succeeded refund, which the buyer's bank can still reject.
    pub(super) fn is_refund_recheck(&self) -> bool {
        matches!(self.task.step, PaymentTaskStep::Recheck { .. })
    }

    /// Queues `results` for reporting. A polling task omits an in-progress status if its last report had the
    /// same status.
    ///
    /// Only a report marks a webhook event as handled. If the fetch covers an unhandled event and there is
    /// nothing else to report, this method therefore queues `Unchanged` or `RefundUnchanged`.
    pub(super) fn queue_results(&mut self, results: Vec<ProviderResult>) {
        let is_poll = matches!(self.task.step, PaymentTaskStep::Poll { .. });
        let is_repeat = |result: &ProviderResult| {
            is_poll && is_payment_in_progress(result) && self.last_reported_result.as_ref() == Some(result)
        };
        self.pending_results = results.into_iter().filter(|result| !is_repeat(result)).collect();
        if self.pending_results.is_empty()
            && self.last_fetched_event > self.last_handled_event
            && !self.has_new_event()
        {
            self.pending_results.push_back(match &self.task.step {
                PaymentTaskStep::Refund { refund, .. } | PaymentTaskStep::FindRefund { refund, .. } => {
                    ProviderResult::RefundUnchanged(*refund)
                }
                _ => ProviderResult::Unchanged,
            });
        }
    }
}

/// Returns whether `result` describes a payment that is still in progress.
fn is_payment_in_progress(result: &ProviderResult) -> bool {
    matches!(result, ProviderResult::ActionRequired(_) | ProviderResult::Processing)
}
