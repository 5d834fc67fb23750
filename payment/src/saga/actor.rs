//! Async driver for the saga core: feeds it shard updates and runs the calls and reports that it requests.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use engine::vocabulary::saga::{SagaTasks, Task};
use engine::{LogTime, ShardId};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{error, warn};

use super::core::{Action, Core, Ticket};
use super::inbox::{Inbox, Mail};
use super::journal::{Journal, Unrecorded};
use super::leg::Leg;
use super::rhythm::Rhythm;
use super::work::{Ended, Work};
use crate::metrics::Snapshot;
use crate::provider::Provider;

/// How long shutdown waits for calls that are in flight.
const GRACE: Duration = Duration::from_secs(2);

/// Timeout for recording a report. After it, the outcome is unknown and the report is retried.
const RECORDED_WITHIN: Duration = Duration::from_secs(10);

/// Returns this node's estimate of a shard's log time. Used only to measure delays and deadlines.
pub type Clock = Arc<dyn Fn(ShardId) -> LogTime + Send + Sync>;

/// Handle to a node's saga executor. Owns the actor task, and through it all calls and reports, until
/// [`SagaExecutor::shutdown`].
pub struct Saga {
    inbox: Arc<Inbox>,
    provider: Arc<Provider>,
    clock: Clock,
    open: Arc<Open>,
    ended: CancellationToken,
    /// Cancelled when the actor task exits for any reason.
    over: CancellationToken,
    task: Mutex<Option<JoinHandle<()>>>,
}

impl Saga {
    /// Starts the executor. `seed` seeds the backoff jitter. Must be called within a Tokio runtime.
    pub fn start<J: Journal>(
        provider: Arc<Provider>,
        journal: J,
        clock: Clock,
        rhythm: Rhythm,
        seed: u64,
    ) -> Saga {
        let (inbox, open) = (Arc::<Inbox>::default(), Arc::<Open>::default());
        let ended = CancellationToken::new();
        let actor = Actor {
            core: Core::new(rhythm, seed),
            inbox: Arc::clone(&inbox),
            provider: Arc::clone(&provider),
            journal: Arc::new(journal),
            clock: Clock::clone(&clock),
            work: Work::default(),
            open: Arc::clone(&open),
        };
        let (over, runs) = (CancellationToken::new(), actor.run(ended.clone()));
        let tell = over.clone().drop_guard();
        let task = tokio::spawn(async move {
            runs.await;
            drop(tell);
        });
        Saga { inbox, provider, clock, open, ended, over, task: Mutex::new(Some(task)) }
    }

    /// Signals that this node now leads `shard`, whose complete task list is `tasks`. Never blocks.
    pub fn took(&self, shard: ShardId, tasks: Vec<Task>) {
        self.inbox.took(shard, tasks);
    }

    /// Replaces the tasks of the given reservations; an empty list means that a reservation is finished.
    /// Ignored unless this node leads `shard`. Never blocks.
    pub fn offer(&self, shard: ShardId, changed: Vec<SagaTasks>) {
        self.inbox.offer(shard, changed);
    }

    /// Signals that this node no longer leads `shard`. Never blocks.
    pub fn lost(&self, shard: ShardId) {
        self.inbox.lost(shard);
    }

    /// Waits until the executor or its provider stops, after a shutdown or a panic.
    pub async fn over(&self) {
        tokio::select! {
            () = self.over.cancelled() => {}
            () = self.provider.is_over() => {}
        }
    }

    /// Returns the current call, report and task metrics.
    pub fn metrics(&self) -> Snapshot {
        let [tasks, rechecks] =
            [&self.open.tasks, &self.open.rechecks].map(|count| count.load(Ordering::Relaxed));
        let oldest = self.open.oldest.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let age = |(shard, since)| Duration::from_millis((self.clock)(shard).since(since).0);
        let ages = oldest.into_iter().map(|(leg, oldest)| (leg, age(oldest))).collect();
        Snapshot { tasks, rechecks, ages, ..self.provider.metrics() }
    }

    /// Stops making calls, waits up to two seconds for those in flight, and aborts the rest.
    pub async fn shutdown(&self) {
        self.ended.cancel();
        let task = self.task.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(task) = task
            && let Err(broken) = task.await
        {
            error!(error = %broken, "payment saga task failed");
        }
    }
}

/// Task statistics, published each time the actor goes idle.
#[derive(Debug, Default)]
struct Open {
    tasks: AtomicUsize,
    rechecks: AtomicUsize,
    oldest: Mutex<BTreeMap<Leg, (ShardId, LogTime)>>,
}

struct Actor<J> {
    core: Core,
    inbox: Arc<Inbox>,
    provider: Arc<Provider>,
    journal: Arc<J>,
    clock: Clock,
    work: Work,
    open: Arc<Open>,
}

impl<J: Journal> Actor<J> {
    async fn run(mut self, end: CancellationToken) {
        loop {
            self.do_actions();
            self.open.tasks.store(self.core.tasks(), Ordering::Relaxed);
            self.open.rechecks.store(self.core.rechecks(), Ordering::Relaxed);
            let oldest = Leg::ALL.into_iter().filter_map(|leg| Some((leg, self.core.oldest(leg)?)));
            *self.open.oldest.lock().unwrap_or_else(PoisonError::into_inner) = oldest.collect();
            let wake = self.wake_at();
            tokio::select! {
                () = end.cancelled() => break,
                mail = self.inbox.mail() => self.take_in(mail),
                Some(ended) = self.work.ended() => self.on_ended(ended),
                () = until(wake) => self.on_time(),
            }
        }
        self.work.shutdown(GRACE).await;
    }

    fn take_in(&mut self, mail: BTreeMap<ShardId, Mail>) {
        for (shard, mail) in mail {
            let now = (self.clock)(shard);
            if mail.lost {
                self.core.lost(shard);
            }
            if mail.took {
                self.core.took(now, shard, mail.changed.into_values().flatten().collect());
            } else {
                let saga = |(reservation, tasks)| SagaTasks { reservation, tasks };
                self.core.offer(now, shard, mail.changed.into_iter().map(saga).collect());
            }
        }
    }

    fn on_ended(&mut self, ended: Ended) {
        let now = |ticket: Ticket| (self.clock)(ticket.shard());
        match ended {
            Ended::Turn(ticket, is_turn) => self.core.on_turn(now(ticket), ticket, is_turn),
            Ended::Call(ticket, verdict) => self.core.answered(now(ticket), ticket, verdict),
            Ended::Report(ticket, result) => {
                self.provider.metrics.recorded(result.is_ok());
                self.core.recorded(now(ticket), ticket, result);
            }
        }
    }

    fn wake_at(&self) -> Option<Instant> {
        let at = |shard| self.core.wake_at(shard).map(|at| self.instant(shard, at));
        self.core.led().filter_map(at).min()
    }

    fn on_time(&mut self) {
        let led: Vec<ShardId> = self.core.led().collect();
        led.into_iter().for_each(|shard| self.core.on_time((self.clock)(shard), shard));
    }

    fn do_actions(&mut self) {
        for action in self.core.actions() {
            match action {
                Action::Begin(ticket, account, due) => {
                    let due = self.due(ticket, due);
                    let provider = Arc::clone(&self.provider);
                    let wait = |off| async move { provider.begin(&account, due, &off).await };
                    self.work.turn(ticket, wait);
                }
                Action::Call(ticket, call, due) => {
                    let due = self.due(ticket, due);
                    let provider = Arc::clone(&self.provider);
                    let make = |off| async move {
                        // No request triggers this call directly, so its span joins the reservation's trace.
                        let span = traces::Span::of_thing(ticket.reservation().0, call.endpoint.name());
                        traces::during(span, provider.call(&call, due, &off)).await
                    };
                    self.work.call(ticket, make);
                }
                Action::Report(ticket, report) => {
                    let journal = Arc::clone(&self.journal);
                    let recorded = async move { journal.report(ticket.shard(), report).await };
                    let recorded = timeout(RECORDED_WITHIN, recorded);
                    self.work
                        .report(ticket, async move { recorded.await.unwrap_or(Err(Unrecorded::Unknown)) });
                }
                Action::Drop(ticket) => self.work.drop_call(ticket),
                Action::Alarm(alarm) => {
                    self.provider.metrics.alarmed();
                    if alarm.again {
                        continue;
                    }
                    warn!(
                        reservation = %alarm.reservation,
                        attempt = alarm.attempt,
                        "payment needs attention: {}", alarm.trouble
                    );
                }
            }
        }
    }

    fn due(&self, ticket: Ticket, due: LogTime) -> Option<Instant> {
        (due != LogTime::NEVER).then(|| self.instant(ticket.shard(), due))
    }

    /// Converts a shard's log time to an estimated local instant.
    fn instant(&self, shard: ShardId, at: LogTime) -> Instant {
        let wait = at.since((self.clock)(shard));
        let now = Instant::now();
        now.checked_add(Duration::from_millis(wait.0)).unwrap_or(now + Duration::from_secs(365 * 86_400))
    }
}

async fn until(wake: Option<Instant>) {
    match wake {
        Some(wake) => sleep_until(wake).await,
        None => pending().await,
    }
}
