//! The payment saga actor, which runs the payment tasks (such as captures and refunds) of the shards that
//! this node leads. It makes the calls to the payment provider that [`SagaCore`] requests. It writes each
//! result to the shard's Raft log as a *report*.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, AsyncContext, Context, StreamHandler};
use engine::saga::ProviderResult;
use engine::saga::SagaTasks;
use engine::{ShardId, UnixMillis};
use futures_util::{StreamExt, stream};
use payment::Provider;
use payment::client::CallOutcome;
use payment::saga::{
    OperationId, PaymentPhase, ReportError, ReportStatus, ReportWriter, SagaAction, SagaCore,
};
use raft::fatal_exit::{self, abort_on_panic};
use telemetry::traces::{self, Span};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::warn;

use super::ActorTimer;
use crate::replica::payment_tasks::{PaymentTaskQueue, TaskUpdates};

/// How long shutdown waits for calls that are in flight.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);
/// Maximum number of finished operations queued for the actor. If the queue is full, an operation waits to
/// deliver its result.
const QUEUED_COMPLETIONS_MAX: usize = 1_024;

/// Returns this node's estimate of the time on a shard's clock. The estimate is used only to measure delays
/// and deadlines.
pub type ShardClock = Arc<dyn Fn(ShardId) -> UnixMillis + Send + Sync>;

pub struct SagaDeps<J> {
    pub task_queue: Arc<PaymentTaskQueue>,
    pub payment_provider: Arc<Provider>,
    /// Writes task results to the shard's Raft log.
    pub report_writer: Arc<J>,
    pub clock: ShardClock,
}

#[derive(Clone, Debug, Default)]
pub struct SagaStats {
    /// Number of reports recorded in the log.
    pub recorded_report_count: u64,
    /// Number of times that recording a report failed.
    pub failed_report_count: u64,
    /// Number of alarms raised. An alarm means that a payment needs an operator's attention.
    pub alarm_count: u64,
    /// Number of calls that the provider refused because of a problem with the request itself or
    /// with the shop's merchant account, rather than with the buyer's card.
    pub rejected_payment_request_count: u64,
    /// Number of payments that were declined in the way that wrong keys cause.
    pub key_mismatch_count: u64,
    /// Number of payment attempts that were recorded as declined.
    pub decline_count: u64,
    /// Number of pending tasks.
    pub pending_task_count: usize,
    /// Number of succeeded refunds that are still polled, because the buyer's bank can still reject them.
    pub refund_recheck_count: usize,
    /// Shard and start time of the oldest task in each payment phase. Phases without tasks have no entry.
    oldest_tasks: BTreeMap<PaymentPhase, (ShardId, UnixMillis)>,
}

/// Handle to the actor. It owns the actor and the actor's background tasks until [`SagaHandle::shutdown`].
pub struct SagaHandle {
    stats: watch::Receiver<SagaStats>,
    clock: ShardClock,
    shutdown_control: ShutdownControl,
}

#[derive(Clone, Default)]
struct ShutdownControl {
    tracker: TaskTracker,
    /// Stops the actor and the operations that are waiting for a rate limit permit.
    stop_token: CancellationToken,
    /// Drops all operations.
    abort_token: CancellationToken,
}

impl SagaHandle {
    /// Starts the actor on the calling thread.
    ///
    /// # Panics
    /// Panics outside of a `LocalRuntime` or `LocalSet`.
    pub fn start<J: ReportWriter>(core: SagaCore, deps: SagaDeps<J>) -> SagaHandle {
        let (stats_tx, stats) = watch::channel(SagaStats::default());
        let clock = Arc::clone(&deps.clock);
        let shutdown_control = ShutdownControl::default();
        // Deliver completions as a stream: actix drains a mailbox without yielding, which would starve Raft.
        let (completion_tx, mut completion_rx) = mpsc::channel(QUEUED_COMPLETIONS_MAX);
        let mut ctx = Context::new();
        ctx.add_stream(stream::poll_fn(move |task_cx| completion_rx.poll_recv(task_cx)));
        let actor = SagaActor {
            core,
            deps,
            stats: stats_tx,
            cancel_tokens: BTreeMap::new(),
            completion_tx,
            timer: ActorTimer::default(),
            shutdown_control: shutdown_control.clone(),
        };
        shutdown_control.tracker.spawn_local(abort_on_panic(ctx.into_future(actor)));
        SagaHandle { stats, clock, shutdown_control }
    }

    pub fn stats(&self) -> SagaStats {
        self.stats.borrow().clone()
    }

    /// Returns the age of the oldest task in `phase`, or zero if there is none.
    pub fn oldest_task_age(&self, phase: PaymentPhase) -> Duration {
        let oldest = self.stats.borrow().oldest_tasks.get(&phase).copied();
        Duration::from_millis(oldest.map_or(0, |(shard, started_at)| (self.clock)(shard).since(started_at).0))
    }

    /// Stops making calls, waits up to two seconds for the calls in flight, and drops those that have not
    /// finished. The next leader recovers the results of the dropped calls.
    pub async fn shutdown(&self) {
        let ShutdownControl { tracker, stop_token, abort_token } = &self.shutdown_control;
        stop_token.cancel();
        tracker.close();
        if timeout(SHUTDOWN_GRACE, tracker.wait()).await.is_err() {
            abort_token.cancel();
            tracker.wait().await;
        }
    }
}

struct SagaActor<J> {
    core: SagaCore,
    deps: SagaDeps<J>,
    stats: watch::Sender<SagaStats>,
    /// Tokens of the operations in flight. Cancelling has no effect on a call that was already sent.
    cancel_tokens: BTreeMap<OperationId, CancellationToken>,
    completion_tx: mpsc::Sender<Completion>,
    timer: ActorTimer,
    shutdown_control: ShutdownControl,
}

/// The outcome of a background operation. An operation waits for the rate limiter to let a payment start,
/// calls the provider, or writes a report.
struct Completion(OperationId, OperationOutcome);

enum OperationOutcome {
    StartPermit { is_granted: bool },
    Call(CallOutcome),
    Report { result: Result<ReportStatus, ReportError>, is_decline: bool },
}

impl<J: ReportWriter> SagaActor<J> {
    /// Performs the actions that [`SagaCore`] has queued, publishes the statistics and sets the timer. Call
    /// this after every input to the core.
    fn flush(&mut self, ctx: &mut Context<Self>) {
        for action in self.core.take_actions() {
            self.perform(action);
        }
        let core = &self.core;
        self.stats.send_modify(|stats| {
            stats.pending_task_count = core.task_count();
            stats.refund_recheck_count = core.refund_recheck_count();
            let oldest = |phase| Some((phase, core.oldest_task(phase)?));
            stats.oldest_tasks = PaymentPhase::ALL.into_iter().filter_map(oldest).collect();
        });
        let delay = |shard| Some(core.next_wake_time(shard)?.since((self.deps.clock)(shard)));
        if let Some(delay) = core.led_shards().filter_map(delay).min() {
            self.timer.fire_within(ctx, delay, Self::on_timer);
        }
    }

    fn on_timer(&mut self, ctx: &mut Context<Self>) {
        self.timer.clear(ctx);
        for shard in self.core.led_shards().collect::<Vec<_>>() {
            self.core.on_timer((self.deps.clock)(shard), shard);
        }
        self.flush(ctx);
    }

    fn perform(&mut self, action: SagaAction) {
        let provider = Arc::clone(&self.deps.payment_provider);
        match action {
            SagaAction::AwaitStart(id, account, deadline) => {
                let deadline = self.local_deadline(id, deadline);
                let cancel = self.register_cancel_token(id);
                self.spawn(id, async move {
                    let is_granted = provider.wait_to_start_payment(&account, deadline, &cancel).await;
                    OperationOutcome::StartPermit { is_granted }
                });
            }
            SagaAction::Call(id, call, deadline) => {
                let deadline = self.local_deadline(id, deadline);
                let cancel = self.register_cancel_token(id);
                self.spawn(id, async move {
                    // This call has no incoming HTTP request whose trace it could join, so it joins the trace
                    // of its reservation.
                    let span = Span::for_entity(id.reservation().0, call.endpoint.name());
                    OperationOutcome::Call(
                        traces::in_span(span, provider.call(&call, deadline, &cancel)).await,
                    )
                });
            }
            SagaAction::Report(id, report) => {
                let report_writer = Arc::clone(&self.deps.report_writer);
                let is_decline =
                    matches!(report.result, ProviderResult::Declined(_) | ProviderResult::Rejected(_));
                self.spawn(id, async move {
                    let result = report_writer.write_report(id.shard(), report).await;
                    OperationOutcome::Report { result, is_decline }
                });
            }
            SagaAction::Cancel(id) => {
                if let Some(token) = self.cancel_tokens.remove(&id) {
                    token.cancel();
                }
            }
            SagaAction::Alarm(alarm) => {
                self.stats.send_modify(|stats| {
                    stats.alarm_count += 1;
                    stats.rejected_payment_request_count += u64::from(alarm.is_request_failure);
                    stats.key_mismatch_count += u64::from(alarm.cause.suggests_wrong_keys());
                });
                if !alarm.is_repeat {
                    let reservation = alarm.reservation;
                    let attempt = alarm.attempt_number;
                    warn!(%reservation, attempt, "payment needs attention: {}", alarm.cause);
                }
            }
        }
    }

    /// Runs `operation` as a tokio task, not as an actor future: thousands may wait for rate limit permits,
    /// and actix polls all of an actor's futures on every wakeup.
    fn spawn(&self, id: OperationId, operation: impl Future<Output = OperationOutcome> + Send + 'static) {
        let completions = self.completion_tx.clone();
        let abort = self.shutdown_control.abort_token.clone();
        self.shutdown_control.tracker.spawn(abort_on_panic(async move {
            if let Some(outcome) = abort.run_until_cancelled(operation).await {
                // Fails only if the actor has stopped.
                drop(completions.send(Completion(id, outcome)).await);
            }
        }));
    }

    fn register_cancel_token(&mut self, id: OperationId) -> CancellationToken {
        let token = self.shutdown_control.stop_token.child_token();
        self.cancel_tokens.insert(id, token.clone());
        token
    }

    /// Converts a deadline on the shard's clock to an estimated local instant. Returns `None` if there is no
    /// deadline.
    fn local_deadline(&self, id: OperationId, deadline: UnixMillis) -> Option<Instant> {
        let remaining = Duration::from_millis(deadline.since((self.deps.clock)(id.shard())).0);
        Instant::now().checked_add(remaining).filter(|_| deadline != UnixMillis::NEVER)
    }
}

impl<J: ReportWriter> Actor for SagaActor<J> {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        let stop = self.shutdown_control.stop_token.clone();
        let provider = Arc::clone(&self.deps.payment_provider);
        let stopped = async move {
            if stop.run_until_cancelled(provider.stopped()).await.is_some() {
                // Exit if the provider's rate limiter stops. Otherwise this node would keep leading its
                // shards while no node processes their payments.
                fatal_exit::exit_with_error("the payment rate limiter stopped unexpectedly: exiting");
            }
        };
        let updates = stream::unfold(Arc::clone(&self.deps.task_queue), async |task_queue| {
            Some((task_queue.take().await, task_queue))
        });
        // The actor stops when this stream ends.
        ctx.add_stream(updates.take_until(stopped));
    }
}

impl<J: ReportWriter> StreamHandler<BTreeMap<ShardId, TaskUpdates>> for SagaActor<J> {
    fn handle(&mut self, updates: BTreeMap<ShardId, TaskUpdates>, ctx: &mut Context<Self>) {
        for (shard, TaskUpdates { is_reset, is_leader, tasks_by_reservation }) in updates {
            let now = (self.deps.clock)(shard);
            if !is_leader {
                self.core.on_leader_lost(shard);
            } else if is_reset {
                self.core.on_leader_elected(
                    now,
                    shard,
                    tasks_by_reservation.into_values().flatten().collect(),
                );
            } else {
                let to_saga_tasks = |(reservation, tasks)| SagaTasks { reservation, tasks };
                self.core.update_tasks(
                    now,
                    shard,
                    tasks_by_reservation.into_iter().map(to_saga_tasks).collect(),
                );
            }
        }
        self.flush(ctx);
    }
}

impl<J: ReportWriter> StreamHandler<Completion> for SagaActor<J> {
    fn handle(&mut self, Completion(id, outcome): Completion, ctx: &mut Context<Self>) {
        self.cancel_tokens.remove(&id);
        let now = (self.deps.clock)(id.shard());
        match outcome {
            OperationOutcome::StartPermit { is_granted } => self.core.on_start_permit(now, id, is_granted),
            OperationOutcome::Call(outcome) => self.core.on_call_outcome(now, id, outcome),
            OperationOutcome::Report { result, is_decline } => {
                if is_decline && matches!(result, Ok(ReportStatus::Accepted)) {
                    self.stats.send_modify(|stats| stats.decline_count += 1);
                }
                self.stats.send_modify(|stats| match result {
                    Ok(_) => stats.recorded_report_count += 1,
                    Err(_) => stats.failed_report_count += 1,
                });
                self.core.on_report_result(now, id, result);
            }
        }
        self.flush(ctx);
    }
}
