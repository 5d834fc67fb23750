//! The decision logic of the payment saga, without I/O. A shard's replicated state lists the work that is due
//! at the payment provider, as [`PaymentTask`]s. This module runs each task, and records the result in the
//! shard's Raft log as a [`PaymentTaskReport`].

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use engine::types::saga::{PaymentTask, PaymentTaskReport, ProviderResult, SagaTasks};
use engine::types::text::AccountName;
use engine::{DurationMillis, ReservationId, ShardId, UnixMillis};

use super::dispatch;
use super::outcome_handler::{Alarm, OutcomeHandler, TaskDecision};
use super::phase::PaymentPhase;
use super::plan::{self, NextStep};
use super::report_writer::{ReportError, ReportStatus};
use super::retry_policy::{JitterRng, RetryPolicy};
use super::task_entry::{TaskEntry, TaskState};
use super::task_table::{JobId, TaskTable};
use crate::client::{CallOutcome, ProviderCall};

const RESERVATION_ID_MIN: ReservationId = ReservationId([0; 16]);
const RESERVATION_ID_MAX: ReservationId = ReservationId([0xff; 16]);

/// Identifies one operation: a provider call, a report, or a request for a permit to start a payment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OperationId {
    job: JobId,
    sequence: u64,
}

impl OperationId {
    pub fn shard(&self) -> ShardId {
        self.job.shard
    }

    pub fn reservation(&self) -> ReservationId {
        self.job.reservation
    }
}

/// A side effect that [`SagaCore`] asks its caller to perform.
#[derive(Debug)]
pub enum SagaAction {
    /// Wait until the provider account's rate limiter allows a new payment, then call
    /// [`SagaCore::on_start_permit`]. The last field is the payment's deadline.
    AwaitStart(OperationId, AccountName, UnixMillis),
    /// Send this call, then call [`SagaCore::on_call_outcome`]. The last field is the call's deadline, which
    /// sets its priority.
    Call(OperationId, Box<ProviderCall>, UnixMillis),
    /// Record this report in the Raft log, then call [`SagaCore::on_report_result`].
    Report(OperationId, PaymentTaskReport),
    /// Cancel this permit request or call. A call that has already been sent is not interrupted.
    Cancel(OperationId),
    /// Alert an operator.
    Alarm(Alarm),
}

/// Saga state for all shards that this node leads. Each shard has its own clock ([`UnixMillis`]), derived
/// from the timestamps in its Raft log. `now` is always the time of the shard concerned.
#[derive(Debug)]
pub struct SagaCore {
    led_shards: BTreeSet<ShardId>,
    task_table: TaskTable,
    timers: BTreeMap<ShardId, BTreeSet<(UnixMillis, JobId)>>,
    retry_policy: RetryPolicy,
    jitter: JitterRng,
    last_operation_sequence: u64,
    actions: Vec<SagaAction>,
}

impl SagaCore {
    /// Creates a core with no shards. `seed` is its only source of randomness.
    pub fn new(retry_policy: RetryPolicy, seed: u64) -> SagaCore {
        SagaCore {
            led_shards: BTreeSet::new(),
            task_table: TaskTable::default(),
            timers: BTreeMap::new(),
            retry_policy,
            jitter: JitterRng::new(seed),
            last_operation_sequence: 0,
            actions: Vec::new(),
        }
    }

    /// Starts running the tasks of `shard`, which this node now leads. `tasks` is the complete list.
    pub fn on_leader_elected(&mut self, now: UnixMillis, shard: ShardId, tasks: Vec<PaymentTask>) {
        self.led_shards.insert(shard);
        let all_jobs = JobId::range_for_reservations(shard, RESERVATION_ID_MIN, RESERVATION_ID_MAX);
        self.replace_tasks(now, all_jobs, tasks);
    }

    /// Replaces the tasks of the given reservations. Ignored unless this node leads `shard`.
    pub fn update_tasks(&mut self, now: UnixMillis, shard: ShardId, updates: Vec<SagaTasks>) {
        if !self.led_shards.contains(&shard) {
            return;
        }
        for SagaTasks { reservation, tasks } in updates {
            self.replace_tasks(now, JobId::range_for_reservations(shard, reservation, reservation), tasks);
        }
    }

    /// Drops all tasks of `shard`. The outcomes of calls still in flight are ignored.
    pub fn on_leader_lost(&mut self, shard: ShardId) {
        self.led_shards.remove(&shard);
        self.replace_tasks(
            UnixMillis(0),
            JobId::range_for_reservations(shard, RESERVATION_ID_MIN, RESERVATION_ID_MAX),
            Vec::new(),
        );
        self.timers.remove(&shard);
    }

    /// Handles the rate limiter's decision on whether a payment may start. A refusal is retried after a
    /// backoff.
    pub fn on_start_permit(&mut self, now: UnixMillis, op_id: OperationId, is_granted: bool) {
        let Some((job, mut entry)) = self.take_entry(op_id) else { return };
        if !is_granted {
            return self.retry_later(now, job, entry, DurationMillis(0));
        }
        entry
            .pending_results
            .push_back(ProviderResult::StartedWithWindow(self.retry_policy.window_for(&entry.task)));
        self.advance(now, job, entry);
    }

    pub fn on_call_outcome(&mut self, now: UnixMillis, op_id: OperationId, outcome: CallOutcome) {
        let Some((job, mut entry)) = self.take_entry(op_id) else { return };
        let TaskState::Calling { endpoint, .. } = entry.state else {
            return self.task_table.insert(job, entry);
        };

        let progress = &mut entry.progress;
        let mut handler = OutcomeHandler { task: &entry.task, progress, now, alarms: Vec::new() };
        let decision = dispatch::on_outcome(&mut handler, endpoint, outcome);

        for cause in handler.alarms {
            let reservation = entry.task.reservation;
            let attempt_number = entry.task.attempt;
            let is_repeat = entry.last_alarm_cause.as_ref().is_some_and(|previous| cause.repeats(previous));
            entry.last_alarm_cause = Some(cause.clone());
            // Live keys cannot recheck a sandbox's refunds, which is no fault of the setup.
            let is_request_failure = cause.is_request_failure() && !entry.is_refund_recheck();
            let alarm = Alarm { reservation, attempt_number, cause, is_repeat, is_request_failure };
            self.actions.push(SagaAction::Alarm(alarm));
        }

        match decision {
            TaskDecision::Report(results) => {
                entry.queue_results(results);
                self.report_or_poll(now, job, entry);
            }
            TaskDecision::Continue => self.advance(now, job, entry),
            TaskDecision::Retry(min_delay) => {
                let min_delay =
                    min_delay.map_or(0, |min_delay| u64::try_from(min_delay.as_millis()).unwrap_or(u64::MAX));
                self.retry_later(now, job, entry, DurationMillis(min_delay));
            }
            TaskDecision::PollLater => {
                entry.queue_results(Vec::new());
                self.report_or_poll(now, job, entry);
            }
        }
    }

    pub fn on_report_result(
        &mut self,
        now: UnixMillis,
        op_id: OperationId,
        result: Result<ReportStatus, ReportError>,
    ) {
        let Some((job, mut entry)) = self.take_entry(op_id) else { return };
        let Ok(status) = result else { return self.retry_later(now, job, entry, DurationMillis(0)) };
        entry.on_reported(status);
        self.report_or_poll(now, job, entry);
    }

    /// Advances all tasks of `shard` whose timers have expired.
    pub fn on_timer(&mut self, now: UnixMillis, shard: ShardId) {
        while self.next_wake_time(shard).is_some_and(|at| at <= now) {
            let earliest = self.timers.get_mut(&shard).and_then(BTreeSet::pop_first);
            if let Some((_, job)) = earliest
                && let Some(entry) = self.task_table.remove(&job)
            {
                self.advance(now, job, entry);
            }
        }
    }

    /// Returns when [`SagaCore::on_timer`] must next be called for `shard`.
    pub fn next_wake_time(&self, shard: ShardId) -> Option<UnixMillis> {
        self.timers.get(&shard)?.first().map(|(at, _)| *at)
    }

    pub fn led_shards(&self) -> impl Iterator<Item = ShardId> {
        self.led_shards.iter().copied()
    }

    pub fn take_actions(&mut self) -> Vec<SagaAction> {
        std::mem::take(&mut self.actions)
    }

    /// Returns the number of tasks, excluding those that only recheck a succeeded refund.
    pub fn task_count(&self) -> usize {
        self.task_table.task_count()
    }

    /// Returns the number of rechecks. A recheck is a task that keeps polling a succeeded refund, because the
    /// refund can still fail at the bank.
    pub fn refund_recheck_count(&self) -> usize {
        self.task_table.refund_recheck_count()
    }

    /// Returns the shard and start time of the oldest task in `phase`.
    pub fn oldest_task(&self, phase: PaymentPhase) -> Option<(ShardId, UnixMillis)> {
        self.task_table.oldest_task_start(phase)
    }

    /// Replaces all tasks whose job id is in `range` with `tasks`. A job id identifies one payment attempt,
    /// one refund, or the reading of one order's refunds and disputes.
    fn replace_tasks(&mut self, now: UnixMillis, range: RangeInclusive<JobId>, tasks: Vec<PaymentTask>) {
        let tasks: BTreeMap<JobId, PaymentTask> =
            tasks.into_iter().map(|task| (JobId::for_task(range.start().shard, &task), task)).collect();
        let obsolete: Vec<JobId> =
            self.task_table.jobs_in_range(range).filter(|job| !tasks.contains_key(job)).collect();
        for job in obsolete {
            self.remove(job);
        }
        for (job, task) in tasks {
            self.upsert(now, job, task);
        }
    }

    fn upsert(&mut self, now: UnixMillis, job: JobId, task: PaymentTask) {
        let Some(mut entry) = self.task_table.remove(&job) else {
            return self.start(now, job, TaskEntry::new(task, None, now));
        };
        if !entry.is_same_work(&task) {
            self.cancel_pending(job, &entry);
            return self.start(now, job, TaskEntry::new(task, entry.last_reported_result, now));
        }
        let has_new_event = entry.update(task);
        match entry.state {
            TaskState::Sleeping(wake_at) if has_new_event => {
                self.cancel_timer(wake_at, job);
                entry.progress.poll_count = 0;
                entry.progress.require_fetch();
                self.advance(now, job, entry);
            }
            _ => self.task_table.insert(job, entry),
        }
    }

    /// Starts a task. A task that rechecks a succeeded refund first waits for a uniformly random delay, so
    /// that a leader change or a mass refund does not cause a burst of polls.
    fn start(&mut self, now: UnixMillis, job: JobId, mut entry: TaskEntry) {
        if !entry.is_refund_recheck() {
            return self.advance(now, job, entry);
        }
        let delay = self.jitter.full_jitter(self.retry_policy.poll_interval(&entry.task, 0, now));
        entry.progress.poll_count = 1;
        self.schedule_wakeup(now, job, entry, delay);
    }

    fn remove(&mut self, job: JobId) {
        if let Some(entry) = self.task_table.remove(&job) {
            self.cancel_pending(job, &entry);
        }
    }

    /// Cancels the timer, permit request or call that `entry` is waiting for.
    fn cancel_pending(&mut self, job: JobId, entry: &TaskEntry) {
        match entry.state {
            TaskState::Sleeping(wake_at) => self.cancel_timer(wake_at, job),
            TaskState::AwaitingStartPermit { sequence } | TaskState::Calling { sequence, .. } => {
                self.actions.push(SagaAction::Cancel(OperationId { job, sequence }));
            }
            TaskState::Reporting { .. } => {}
        }
    }

    /// Removes and returns the entry that is waiting for `op_id`, or `None` if the operation is stale.
    fn take_entry(&mut self, op_id: OperationId) -> Option<(JobId, TaskEntry)> {
        let job = op_id.job;
        let is_awaited = self.task_table.get(&job).is_some_and(|entry| match entry.state {
            TaskState::Sleeping(_) => false,
            TaskState::AwaitingStartPermit { sequence }
            | TaskState::Calling { sequence, .. }
            | TaskState::Reporting { sequence } => sequence == op_id.sequence,
        });
        if is_awaited { self.task_table.remove(&job).map(|entry| (job, entry)) } else { None }
    }

    /// Advances a task: reports a pending result if there is one, and otherwise runs the next planned step.
    fn advance(&mut self, now: UnixMillis, job: JobId, mut entry: TaskEntry) {
        if entry.pending_results.is_empty() {
            match plan::next_step(&entry.task, &entry.progress, now) {
                NextStep::AwaitStart => {
                    let op_id = self.next_op_id(job);
                    entry.state = TaskState::AwaitingStartPermit { sequence: op_id.sequence };
                    self.actions.push(SagaAction::AwaitStart(
                        op_id,
                        entry.task.account.clone(),
                        entry.task.deadline,
                    ));
                    return self.task_table.insert(job, entry);
                }
                NextStep::Report(result) => entry.pending_results.push_back(result),
                NextStep::PollLater => return self.poll_later(now, job, entry),
                NextStep::Call(call) => {
                    let op_id = self.next_op_id(job);
                    entry.state = TaskState::Calling { sequence: op_id.sequence, endpoint: call.endpoint };
                    entry.on_call(&call, now);
                    // Calls are prioritized by deadline, so `NEVER` gives refund rechecks the lowest
                    // priority.
                    let deadline =
                        if entry.is_refund_recheck() { UnixMillis::NEVER } else { entry.task.deadline };
                    self.actions.push(SagaAction::Call(op_id, Box::new(call), deadline));
                    return self.task_table.insert(job, entry);
                }
            }
        }
        self.report_or_poll(now, job, entry);
    }

    /// Reports the next pending result, or schedules a poll if there is none.
    fn report_or_poll(&mut self, now: UnixMillis, job: JobId, mut entry: TaskEntry) {
        let Some(report) = entry.next_report() else { return self.poll_later(now, job, entry) };
        let op_id = self.next_op_id(job);
        entry.state = TaskState::Reporting { sequence: op_id.sequence };
        self.actions.push(SagaAction::Report(op_id, report));
        self.task_table.insert(job, entry);
    }

    /// Schedules a retry with exponential backoff.
    fn retry_later(&mut self, now: UnixMillis, job: JobId, mut entry: TaskEntry, min_delay: DurationMillis) {
        entry.progress.failure_count = entry.progress.failure_count.saturating_add(1);
        let delay =
            self.jitter.equal_jitter(self.retry_policy.backoff(&entry.task, entry.progress.failure_count));
        self.schedule_wakeup(now, job, entry, delay.max(min_delay));
    }

    /// Schedules the next poll, which reads the intent or refund again. Polls immediately if a new webhook
    /// event has arrived.
    fn poll_later(&mut self, now: UnixMillis, job: JobId, mut entry: TaskEntry) {
        if entry.has_new_event() {
            entry.restart_fetch();
            return self.advance(now, job, entry);
        }
        let interval = self.retry_policy.poll_interval(&entry.task, entry.progress.poll_count, now);
        let delay = self.jitter.equal_jitter(interval);
        entry.progress.poll_count = entry.progress.poll_count.saturating_add(1);
        entry.progress.failure_count = 0;
        entry.progress.must_back_off = false;
        entry.progress.require_fetch();
        self.schedule_wakeup(now, job, entry, delay);
    }

    fn schedule_wakeup(&mut self, now: UnixMillis, job: JobId, mut entry: TaskEntry, wait: DurationMillis) {
        let wake_at = now.after(wait).min(entry.final_check_at().unwrap_or(UnixMillis::NEVER));
        entry.state = TaskState::Sleeping(wake_at);
        self.timers.entry(job.shard).or_default().insert((wake_at, job));
        self.task_table.insert(job, entry);
    }

    fn cancel_timer(&mut self, wake_at: UnixMillis, job: JobId) {
        if let Some(timers) = self.timers.get_mut(&job.shard) {
            timers.remove(&(wake_at, job));
        }
    }

    fn next_op_id(&mut self, job: JobId) -> OperationId {
        self.last_operation_sequence += 1;
        OperationId { job, sequence: self.last_operation_sequence }
    }
}
