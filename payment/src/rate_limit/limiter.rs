//! An async rate limiter for calls to the payment provider. It also provides admission control, which refuses
//! a new payment up front if the queued calls would make that payment miss its deadline.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use engine::types::text::AccountName;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::call_queue::{CallQueue, PermitError, PermitRequest};
use super::endpoint_queues::QueueKey;
use crate::client::{Endpoint, RateLimitScope};
use crate::config::Accounts;

/// State shared by the limiter task, its callers and admission control.
#[derive(Debug)]
struct LimiterState {
    queue: Mutex<CallQueue<oneshot::Sender<()>>>,
    waiter_added: Notify,
    epoch: Instant,
}

impl LimiterState {
    fn lock_queue(&self) -> MutexGuard<'_, CallQueue<oneshot::Sender<()>>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self) -> Duration {
        self.since_epoch(Instant::now())
    }

    fn since_epoch(&self, instant: Instant) -> Duration {
        instant.saturating_duration_since(self.epoch)
    }

    /// Grants all available permits and returns when the next one can be granted.
    fn grant_permits(&self) -> Option<Instant> {
        let now = self.now();
        let mut queue = self.lock_queue();
        while let Some(waiter) = queue.grant(now) {
            // If the waiter was just dropped, its permit is wasted. That is safe: it only lowers the call
            // rate.
            let _result = waiter.send(());
        }
        queue.next_grant_at().map(|at| self.epoch + at)
    }
}

/// Keeps calls within the provider's rate limits. Owns a background task that runs until
/// [`CallRateLimiter::shutdown`].
#[derive(Debug)]
pub struct CallRateLimiter {
    state: Arc<LimiterState>,
    shutdown: CancellationToken,
    /// Cancelled when the background task exits for any reason.
    stopped: CancellationToken,
    task: Mutex<Option<JoinHandle<()>>>,
}

impl CallRateLimiter {
    /// Creates a limiter for `accounts`. Must be called within a Tokio runtime with timers enabled.
    pub fn new(accounts: &Accounts) -> CallRateLimiter {
        let queue = Mutex::new(CallQueue::new(accounts));
        let state = Arc::new(LimiterState { queue, waiter_added: Notify::new(), epoch: Instant::now() });
        let shutdown = CancellationToken::new();
        let grant_loop = run_grant_loop(Arc::clone(&state));
        let task_shutdown = shutdown.clone();
        let stopped = CancellationToken::new();
        let stopped_guard = stopped.clone().drop_guard();
        let task = tokio::spawn(async move {
            task_shutdown.run_until_cancelled(grant_loop).await;
            drop(stopped_guard);
        });
        CallRateLimiter { state, shutdown, stopped, task: Mutex::new(Some(task)) }
    }

    /// Waits until a new payment may start, which is shortly before the rate limit allows its first call.
    /// Earlier deadlines go first. Dropping the future removes the waiter from the queue.
    ///
    /// # Errors
    /// Returns [`PermitError`] if the queue is full, the account is unknown, or the limiter has shut down.
    pub async fn acquire_start_permit(
        &self,
        account: &AccountName,
        deadline: Option<Instant>,
    ) -> Result<(), PermitError> {
        self.wait_for_permit(account, PermitRequest::Start, deadline).await
    }

    /// Waits for a permit to call `endpoint`. Earlier deadlines go first. Dropping the future removes the
    /// waiter from the queue.
    ///
    /// # Errors
    /// Returns [`PermitError`] if the queue is full, the account is unknown, or the limiter has shut down.
    pub async fn acquire_call_permit(
        &self,
        account: &AccountName,
        endpoint: Endpoint,
        deadline: Option<Instant>,
    ) -> Result<(), PermitError> {
        self.wait_for_permit(account, PermitRequest::Call(endpoint), deadline).await
    }

    async fn wait_for_permit(
        &self,
        account: &AccountName,
        request: PermitRequest,
        deadline: Option<Instant>,
    ) -> Result<(), PermitError> {
        if self.shutdown.is_cancelled() {
            return Err(PermitError::ShutDown);
        }
        let deadline = deadline.map_or(Duration::MAX, |deadline| self.state.since_epoch(deadline));
        let (sender, permit) = oneshot::channel();
        let key = self.state.lock_queue().enqueue(account, request, deadline, sender)?;
        let _guard = QueueGuard { state: &self.state, account, request, key };
        self.state.waiter_added.notify_one();
        tokio::select! {
            permit = permit => permit.map_err(|_| PermitError::ShutDown),
            () = self.shutdown.cancelled() => Err(PermitError::ShutDown),
        }
    }

    /// Lowers the rate after a 429 response.
    pub fn on_rate_limited(
        &self,
        account: &AccountName,
        endpoint: Endpoint,
        scope: RateLimitScope,
        retry_after: Option<Duration>,
    ) {
        self.state.lock_queue().on_rate_limited(account, endpoint, scope, self.state.now(), retry_after);
    }

    pub fn admission_control(&self) -> AdmissionControl {
        AdmissionControl { state: Arc::clone(&self.state) }
    }

    /// Waits until the limiter stops, after [`CallRateLimiter::shutdown`] or a panic.
    pub async fn stopped(&self) {
        self.stopped.cancelled().await;
    }

    pub fn waiter_count(&self, account: &str) -> usize {
        self.state.lock_queue().waiter_count(account)
    }

    /// Stops granting permits and fails all waiters.
    pub async fn shutdown(&self) {
        self.shutdown.cancel();
        let task = self.task.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(task) = task {
            let _result = task.await;
        }
    }
}

async fn run_grant_loop(state: Arc<LimiterState>) {
    loop {
        match state.grant_permits() {
            Some(next_grant_at) => tokio::select! {
                () = sleep_until(next_grant_at) => {}
                () = state.waiter_added.notified() => {}
            },
            None => state.waiter_added.notified().await,
        }
    }
}

/// Removes a waiter from the queue when dropped.
struct QueueGuard<'a> {
    state: &'a LimiterState,
    account: &'a str,
    request: PermitRequest,
    key: QueueKey,
}

impl Drop for QueueGuard<'_> {
    fn drop(&mut self) {
        self.state.lock_queue().remove(self.account, self.request, self.key);
    }
}

/// The error for a payment that admission control refused. Holds how late the payment would be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the payment would miss its deadline by {} s; retry after that delay", .0.as_secs_f64())]
pub struct RetryAfter(pub Duration);

/// Decides whether to accept a new payment, based on the calls already queued on this node. It is cheap to
/// clone, and a check holds a lock for about a microsecond.
#[derive(Clone, Debug)]
pub struct AdmissionControl {
    state: Arc<LimiterState>,
}

impl AdmissionControl {
    /// Admits a payment if its payment intent can be created and confirmed by `deadline`. The estimate
    /// assumes that all queued and previously admitted payments go first.
    ///
    /// An admitted payment counts against later admissions until it joins the call queue,
    /// [`AdmissionControl::release`] is called, or five seconds have passed.
    ///
    /// # Errors
    /// Returns [`RetryAfter`] with how far past `deadline` the payment would finish.
    pub fn try_admit(&self, account: &str, deadline: Instant) -> Result<(), RetryAfter> {
        let now = self.state.now();
        let deadline = self.state.since_epoch(deadline);
        self.state.lock_queue().try_admit(account, now, deadline).map_err(RetryAfter)
    }

    /// Releases the capacity of an admitted payment that will not be made.
    pub fn release(&self, account: &str) {
        self.state.lock_queue().release_admission(account);
    }
}
