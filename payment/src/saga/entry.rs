//! A task and its execution state.

use std::collections::VecDeque;

use engine::LogTime;
use engine::vocabulary::saga::{Finding, Report, Step, Task};

use super::alarm::Trouble;
use super::course::Course;
use super::journal::Applied;
use crate::client::{Call, Endpoint};

/// The single thing that a task is waiting for.
#[derive(Clone, Copy, Debug)]
pub(super) enum Phase {
    /// A timer that expires at this time.
    Waiting(LogTime),
    /// A permit to start the payment.
    InLine { number: u64 },
    /// A provider call.
    Calling { number: u64, endpoint: Endpoint },
    /// The report of the first pending result.
    Reporting { number: u64 },
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) task: Task,
    pub(super) course: Course,
    pub(super) phase: Phase,
    /// Results that are not yet recorded in the log, in order.
    pub(super) findings: VecDeque<Finding>,
    /// Last result recorded for this job.
    pub(super) said: Option<Finding>,
    /// Cause of the last alarm raised.
    pub(super) trouble: Option<Trouble>,
    /// Webhook event numbers, 0 for none:
    /// - `event_seen`: the latest event received.
    /// - `event_at_fetch`: the latest event when the current fetch started. Its results may predate later
    ///   events.
    /// - `event_settled`: the latest event covered by an accepted report.
    heard: u64,
    asked: u64,
    told: u64,
}

impl Entry {
    pub(super) fn new(task: Task, said: Option<Finding>, now: LogTime) -> Entry {
        Entry {
            heard: task.noticed.unwrap_or(0),
            asked: 0,
            told: 0,
            task,
            course: Course::default(),
            phase: Phase::Waiting(now),
            findings: VecDeque::new(),
            said,
            trouble: None,
        }
    }

    /// Replaces the task with a newer version of the same work. Returns whether it carries a new webhook
    /// event.
    pub(super) fn renew(&mut self, task: Task) -> bool {
        let noticed = task.noticed.unwrap_or(0);
        let is_news = noticed > self.heard;
        self.heard = self.heard.max(noticed);
        self.task = task;
        is_news
    }

    /// Notes that `call` is being sent. Only the first read of a fetch reflects all events seen so far. A
    /// write does not, because the provider may replay an old response for its key.
    pub(super) fn ask(&mut self, call: &Call) {
        if call.key().is_none() && !self.course.is_midway() {
            self.asked = self.heard;
        }
    }

    /// Returns whether a webhook event arrived after the current fetch started, so that the fetch must be
    /// repeated.
    pub(super) fn has_news(&self) -> bool {
        self.heard > self.asked
    }

    /// Restarts the fetch after a new webhook event. There must be no pending results.
    pub(super) fn look_again(&mut self) {
        self.asked = self.heard;
        self.course.look_first();
    }

    /// Builds the report for the first pending result.
    pub(super) fn report(&self) -> Option<Report> {
        let finding = self.findings.front()?.clone();
        let Task { reservation, attempt, .. } = self.task;
        Some(Report { reservation, attempt, noticed: self.asked, finding })
    }

    /// Removes the first pending result after its report was recorded.
    pub(super) fn recorded(&mut self, applied: Applied) {
        if applied == Applied::Taken {
            self.told = self.told.max(self.asked);
        }
        match self.findings.pop_front() {
            Some(Finding::Unchanged | Finding::RefundUnchanged(_)) => {}
            said => self.said = said,
        }
    }

    /// Returns whether `task` describes the same work, in which case the current operation continues.
    pub(super) fn is_same_work(&self, task: &Task) -> bool {
        let of = |task: &Task| (task.attempt, task.account.clone(), task.price);
        of(&self.task) == of(task) && self.task.step == task.step
    }

    /// Returns whether the task only rechecks a succeeded refund.
    pub(super) fn is_recheck(&self) -> bool {
        matches!(self.task.step, Step::Recheck { .. })
    }

    /// Queues `results` for reporting. While an intent is polled, an intermediate result that is already
    /// recorded is skipped. If nothing remains and a webhook event is unsettled, queues an "unchanged" result
    /// to settle it.
    pub(super) fn note(&mut self, findings: Vec<Finding>) {
        let watched = matches!(self.task.step, Step::Watch { .. });
        let known = |finding: &Finding| watched && is_passing(finding) && self.said.as_ref() == Some(finding);
        self.findings = findings.into_iter().filter(|finding| !known(finding)).collect();
        if self.findings.is_empty() && self.asked > self.told && !self.has_news() {
            self.findings.push_back(match &self.task.step {
                Step::Refund { refund, .. } => Finding::RefundUnchanged(*refund),
                _ => Finding::Unchanged,
            });
        }
    }
}

/// Returns whether `result` describes a payment that is still in progress.
fn is_passing(finding: &Finding) -> bool {
    matches!(finding, Finding::ActionRequired(_) | Finding::Processing)
}
