//! Test harness that steps through the core's actions under a manual clock.

use std::collections::VecDeque;

use engine::vocabulary::saga::{Finding, Report, Step, Task};
use engine::{LogTime, Span};

use super::author::{NOON, SHARD, of_one, task};
use crate::client::{Call, Endpoint, Verdict};
use crate::saga::core::{Action, Core, Ticket};
use crate::saga::{Applied, Rhythm, Trouble, Unrecorded};

pub(super) struct Stage {
    pub(super) core: Core,
    pub(super) now: LogTime,
    wanted: VecDeque<Action>,
    pub(super) troubles: Vec<Trouble>,
    /// Number of alarms that were marked as repeats.
    pub(super) repeated: usize,
    calling: Option<Ticket>,
}

impl Stage {
    /// Creates a core that has just become leader of a shard with this one task, at `START`.
    pub(super) fn with(step: Step) -> Stage {
        Stage::of(task(step), NOON)
    }

    pub(super) fn of(task: Task, now: LogTime) -> Stage {
        let core = Core::new(Rhythm::default(), 42);
        let mut stage =
            Stage { core, now, wanted: VecDeque::new(), troubles: Vec::new(), repeated: 0, calling: None };
        stage.core.took(now, SHARD, vec![task]);
        stage
    }

    /// Returns the next action, collecting any alarms before it.
    pub(super) fn next(&mut self) -> Option<Action> {
        loop {
            self.wanted.extend(self.core.actions());
            match self.wanted.pop_front()? {
                Action::Alarm(alarm) => {
                    self.repeated += usize::from(alarm.again);
                    self.troubles.push(alarm.trouble);
                }
                action => return Some(action),
            }
        }
    }

    /// Expects a call and returns it.
    pub(super) fn call(&mut self) -> Call {
        match self.next() {
            Some(Action::Call(ticket, call, _)) => {
                self.calling = Some(ticket);
                *call
            }
            other => panic!("expected a call, got {other:?}"),
        }
    }

    /// Expects a call to `endpoint` and completes it with `outcome`.
    pub(super) fn answer(&mut self, endpoint: Endpoint, verdict: Verdict) -> Call {
        let call = self.call();
        assert_eq!(call.endpoint, endpoint);
        self.give(verdict);
        call
    }

    /// Completes the most recent call with `outcome`.
    pub(super) fn give(&mut self, verdict: Verdict) {
        let ticket = self.calling.take().expect("a call is in flight");
        self.core.answered(self.now, ticket, verdict);
    }

    /// Expects a start permit request and grants or denies it.
    pub(super) fn begin(&mut self, is_turn: bool) {
        match self.next() {
            Some(Action::Begin(ticket, ..)) => self.core.on_turn(self.now, ticket, is_turn),
            other => panic!("expected a start permit request, got {other:?}"),
        }
    }

    /// Delivers webhook event `number` for the otherwise unchanged task.
    pub(super) fn notice(&mut self, step: Step, number: u64) {
        let noticed = Task { noticed: Some(number), ..task(step) };
        self.core.offer(self.now, SHARD, of_one(vec![noticed]));
    }

    /// Accepts all pending reports and returns their results.
    pub(super) fn findings(&mut self) -> Vec<Finding> {
        self.reports().into_iter().map(|(_, finding)| finding).collect()
    }

    /// Accepts reports until another action comes up. Returns each result with the webhook event number that
    /// it covers.
    pub(super) fn reports(&mut self) -> Vec<(u64, Finding)> {
        let mut reports = Vec::new();
        while let Some(action) = self.next() {
            let Action::Report(ticket, report) = action else {
                self.wanted.push_front(action);
                break;
            };
            reports.push((report.noticed, report.finding));
            self.core.recorded(self.now, ticket, Ok(Applied::Taken));
        }
        reports
    }

    /// Returns the next action, if any, which must be a report.
    pub(super) fn report(&mut self) -> Option<(Ticket, Report)> {
        match self.next()? {
            Action::Report(ticket, report) => Some((ticket, report)),
            other => panic!("expected a report, got {other:?}"),
        }
    }

    /// Expects a report, fails it, and returns its result.
    pub(super) fn unrecorded(&mut self) -> Finding {
        let (ticket, report) = self.report().expect("a report");
        self.core.recorded(self.now, ticket, Err(Unrecorded::Unknown));
        report.finding
    }

    /// Advances the clock to the next timer and returns the elapsed time.
    pub(super) fn wait(&mut self) -> Span {
        assert!(self.next().is_none(), "no action is pending before the timer");
        let at = self.core.wake_at(SHARD).expect("a timer is set");
        let waited = at.since(self.now);
        self.now = at;
        self.core.on_time(self.now, SHARD);
        waited
    }

    /// Returns whether no action is pending.
    pub(super) fn is_quiet(&mut self) -> bool {
        self.next().is_none()
    }
}
