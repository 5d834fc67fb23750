//! Async driver for the saga core: feeds it shard updates and runs the calls and reports that it requests.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use engine::types::saga::{SagaTasks, Task};
use engine::{LogTime, ShardId};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{error, warn};

use super::core::{Action, OperationId, SagaCore};
use super::inbox::{Inbox, ShardUpdate};
use super::inflight::{Completion, InflightOperations};
use super::journal::{Journal, ReportError};
use super::phase::PaymentPhase;
use super::retry_policy::RetryPolicy;
use crate::metrics::MetricsSnapshot;
use crate::provider::Provider;

/// How long shutdown waits for calls that are in flight.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);

/// Timeout for recording a report. After it, the outcome is unknown and the report is retried.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns this node's estimate of a shard's log time. Used only to measure delays and deadlines.
pub type ShardClock = Arc<dyn Fn(ShardId) -> LogTime + Send + Sync>;

/// Handle to a node's saga executor. Owns the actor task, and through it all calls and reports, until
/// [`SagaExecutor::shutdown`].
pub struct SagaExecutor {
    inbox: Arc<Inbox>,
    provider: Arc<Provider>,
    clock: ShardClock,
    stats: Arc<TaskStats>,
    shutdown: CancellationToken,
    /// Cancelled when the actor task exits for any reason.
    stopped: CancellationToken,
    task: Mutex<Option<JoinHandle<()>>>,
}

impl SagaExecutor {
    /// Starts the executor. `seed` seeds the backoff jitter. Must be called within a Tokio runtime.
    pub fn start<J: Journal>(
        provider: Arc<Provider>,
        journal: J,
        clock: ShardClock,
        policy: RetryPolicy,
        seed: u64,
    ) -> SagaExecutor {
        let (inbox, stats) = (Arc::<Inbox>::default(), Arc::<TaskStats>::default());
        let shutdown = CancellationToken::new();
        let actor = Actor {
            core: SagaCore::new(policy, seed),
            inbox: Arc::clone(&inbox),
            provider: Arc::clone(&provider),
            journal: Arc::new(journal),
            clock: ShardClock::clone(&clock),
            inflight: InflightOperations::default(),
            stats: Arc::clone(&stats),
        };
        let (stopped, run_loop) = (CancellationToken::new(), actor.run(shutdown.clone()));
        let stopped_guard = stopped.clone().drop_guard();
        let task = tokio::spawn(async move {
            run_loop.await;
            drop(stopped_guard);
        });
        SagaExecutor { inbox, provider, clock, stats, shutdown, stopped, task: Mutex::new(Some(task)) }
    }

    /// Signals that this node now leads `shard`, whose complete task list is `tasks`. Never blocks.
    pub fn on_leader_elected(&self, shard: ShardId, tasks: Vec<Task>) {
        self.inbox.on_leader_elected(shard, tasks);
    }

    /// Replaces the tasks of the given reservations; an empty list means that a reservation is finished.
    /// Ignored unless this node leads `shard`. Never blocks.
    pub fn update_tasks(&self, shard: ShardId, changed: Vec<SagaTasks>) {
        self.inbox.update_tasks(shard, changed);
    }

    /// Signals that this node no longer leads `shard`. Never blocks.
    pub fn on_leader_lost(&self, shard: ShardId) {
        self.inbox.on_leader_lost(shard);
    }

    /// Waits until the executor or its provider stops, after a shutdown or a panic.
    pub async fn stopped(&self) {
        tokio::select! {
            () = self.stopped.cancelled() => {}
            () = self.provider.stopped() => {}
        }
    }

    /// Returns the current call, report and task metrics.
    pub fn metrics(&self) -> MetricsSnapshot {
        let [tasks, rechecks] =
            [&self.stats.tasks, &self.stats.rechecks].map(|count| count.load(Ordering::Relaxed));
        let oldest = self.stats.oldest.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let age = |(shard, since)| Duration::from_millis((self.clock)(shard).since(since).0);
        let ages = oldest.into_iter().map(|(phase, oldest)| (phase, age(oldest))).collect();
        MetricsSnapshot { tasks, rechecks, ages, ..self.provider.metrics() }
    }

    /// Stops making calls, waits up to two seconds for those in flight, and aborts the rest.
    pub async fn shutdown(&self) {
        self.shutdown.cancel();
        let task = self.task.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(task) = task
            && let Err(join_error) = task.await
        {
            error!(error = %join_error, "payment saga task failed");
        }
    }
}

/// Task statistics, published each time the actor goes idle.
#[derive(Debug, Default)]
struct TaskStats {
    tasks: AtomicUsize,
    rechecks: AtomicUsize,
    oldest: Mutex<BTreeMap<PaymentPhase, (ShardId, LogTime)>>,
}

struct Actor<J> {
    core: SagaCore,
    inbox: Arc<Inbox>,
    provider: Arc<Provider>,
    journal: Arc<J>,
    clock: ShardClock,
    inflight: InflightOperations,
    stats: Arc<TaskStats>,
}

impl<J: Journal> Actor<J> {
    async fn run(mut self, shutdown: CancellationToken) {
        loop {
            self.run_actions();
            self.stats.tasks.store(self.core.task_count(), Ordering::Relaxed);
            self.stats.rechecks.store(self.core.recheck_count(), Ordering::Relaxed);
            let oldest =
                PaymentPhase::ALL.into_iter().filter_map(|phase| Some((phase, self.core.oldest(phase)?)));
            *self.stats.oldest.lock().unwrap_or_else(PoisonError::into_inner) = oldest.collect();
            let wake = self.wake_at();
            tokio::select! {
                () = shutdown.cancelled() => break,
                updates = self.inbox.recv() => self.apply_updates(updates),
                Some(completion) = self.inflight.join_next() => self.on_completion(completion),
                () = sleep_until_some(wake) => self.on_timer(),
            }
        }
        self.inflight.shutdown(SHUTDOWN_GRACE).await;
    }

    fn apply_updates(&mut self, updates: BTreeMap<ShardId, ShardUpdate>) {
        for (shard, update) in updates {
            let now = (self.clock)(shard);
            if update.leader_lost {
                self.core.on_leader_lost(shard);
            }
            if update.leader_elected {
                self.core.on_leader_elected(now, shard, update.changed.into_values().flatten().collect());
            } else {
                let saga = |(reservation, tasks)| SagaTasks { reservation, tasks };
                self.core.update_tasks(now, shard, update.changed.into_iter().map(saga).collect());
            }
        }
    }

    fn on_completion(&mut self, completion: Completion) {
        let now = |op_id: OperationId| (self.clock)(op_id.shard());
        match completion {
            Completion::StartPermit(op_id, granted) => self.core.on_start_permit(now(op_id), op_id, granted),
            Completion::Call(op_id, outcome) => self.core.on_call_outcome(now(op_id), op_id, outcome),
            Completion::Report(op_id, result) => {
                self.provider.metrics.record_report(result.is_ok());
                self.core.on_report_result(now(op_id), op_id, result);
            }
        }
    }

    fn wake_at(&self) -> Option<Instant> {
        let at = |shard| self.core.wake_at(shard).map(|at| self.instant(shard, at));
        self.core.led_shards().filter_map(at).min()
    }

    fn on_timer(&mut self) {
        let shards: Vec<ShardId> = self.core.led_shards().collect();
        shards.into_iter().for_each(|shard| self.core.on_timer((self.clock)(shard), shard));
    }

    fn run_actions(&mut self) {
        for action in self.core.take_actions() {
            match action {
                Action::AwaitStart(op_id, account, deadline) => {
                    let deadline = self.deadline(op_id, deadline);
                    let provider = Arc::clone(&self.provider);
                    let wait =
                        |cancel| async move { provider.wait_to_start(&account, deadline, &cancel).await };
                    self.inflight.request_start(op_id, wait);
                }
                Action::Call(op_id, call, deadline) => {
                    let deadline = self.deadline(op_id, deadline);
                    let provider = Arc::clone(&self.provider);
                    let send = |cancel| async move {
                        // No request triggers this call directly, so its span joins the reservation's trace.
                        let span =
                            telemetry::traces::Span::for_entity(op_id.reservation().0, call.endpoint.name());
                        telemetry::traces::in_span(span, provider.call(&call, deadline, &cancel)).await
                    };
                    self.inflight.call(op_id, send);
                }
                Action::Report(op_id, report) => {
                    let journal = Arc::clone(&self.journal);
                    let submit = async move { journal.report(op_id.shard(), report).await };
                    let submit = timeout(REPORT_TIMEOUT, submit);
                    self.inflight
                        .report(op_id, async move { submit.await.unwrap_or(Err(ReportError::Unknown)) });
                }
                Action::Cancel(op_id) => self.inflight.cancel(op_id),
                Action::Alarm(alarm) => {
                    self.provider.metrics.record_alarm();
                    if alarm.is_repeat {
                        continue;
                    }
                    warn!(
                        reservation = %alarm.reservation,
                        attempt = alarm.attempt,
                        "payment needs attention: {}", alarm.cause
                    );
                }
            }
        }
    }

    fn deadline(&self, op_id: OperationId, deadline: LogTime) -> Option<Instant> {
        (deadline != LogTime::NEVER).then(|| self.instant(op_id.shard(), deadline))
    }

    /// Converts a shard's log time to an estimated local instant.
    fn instant(&self, shard: ShardId, at: LogTime) -> Instant {
        let wait = at.since((self.clock)(shard));
        let now = Instant::now();
        now.checked_add(Duration::from_millis(wait.0)).unwrap_or(now + Duration::from_secs(365 * 86_400))
    }
}

async fn sleep_until_some(wake: Option<Instant>) {
    match wake {
        Some(wake) => sleep_until(wake).await,
        None => pending().await,
    }
}
