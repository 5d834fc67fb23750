//! The async rate limiter, which drives the call queue, and admission control. Admission control refuses a
//! payment up front if the payment cannot be authorized in time.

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
struct Shared {
    queue: Mutex<CallQueue<oneshot::Sender<()>>>,
    waiter_added: Notify,
    epoch: Instant,
}

impl Shared {
    fn queue(&self) -> MutexGuard<'_, CallQueue<oneshot::Sender<()>>> {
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
        let mut queue = self.queue();
        while let Some(waiter) = queue.grant(now) {
            // If the waiter was just dropped, its permit is wasted. That errs on the side of fewer calls.
            let _result = waiter.send(());
        }
        queue.next_grant_at().map(|at| self.epoch + at)
    }
}

/// Keeps calls within the provider's rate limits. Owns a background task that runs until
/// [`CallRateLimiter::shutdown`].
#[derive(Debug)]
pub struct CallRateLimiter {
    shared: Arc<Shared>,
    shutdown: CancellationToken,
    /// Cancelled when the background task exits for any reason.
    stopped: CancellationToken,
    task: Mutex<Option<JoinHandle<()>>>,
}

impl CallRateLimiter {
    /// Creates a limiter for `accounts`. Must be called within a Tokio runtime with timers enabled.
    pub fn new(accounts: &Accounts) -> CallRateLimiter {
        let queue = Mutex::new(CallQueue::new(accounts));
        let shared = Arc::new(Shared { queue, waiter_added: Notify::new(), epoch: Instant::now() });
        let shutdown = CancellationToken::new();
        let (run_loop, task_shutdown) = (run(Arc::clone(&shared)), shutdown.clone());
        let stopped = CancellationToken::new();
        let stopped_guard = stopped.clone().drop_guard();
        let task = tokio::spawn(async move {
            task_shutdown.run_until_cancelled(run_loop).await;
            drop(stopped_guard);
        });
        CallRateLimiter { shared, shutdown, stopped, task: Mutex::new(Some(task)) }
    }

    /// Waits until a payment may start, which is when its first call is about to get a permit. Earlier
    /// deadlines go first. Dropping the future removes the waiter from the queue.
    ///
    /// # Errors
    /// Returns [`PermitError`] if the queue is full, the account is unknown, or the limiter has shut down.
    pub async fn acquire_start(
        &self,
        account: &AccountName,
        deadline: Option<Instant>,
    ) -> Result<(), PermitError> {
        self.wait(account, PermitRequest::Start, deadline).await
    }

    /// Waits for a permit to call `endpoint`. Earlier deadlines go first. Dropping the future removes the
    /// waiter from the queue.
    ///
    /// # Errors
    /// Returns [`PermitError`] if the queue is full, the account is unknown, or the limiter has shut down.
    pub async fn acquire(
        &self,
        account: &AccountName,
        endpoint: Endpoint,
        deadline: Option<Instant>,
    ) -> Result<(), PermitError> {
        self.wait(account, PermitRequest::Call(endpoint), deadline).await
    }

    async fn wait(
        &self,
        account: &AccountName,
        request: PermitRequest,
        deadline: Option<Instant>,
    ) -> Result<(), PermitError> {
        if self.shutdown.is_cancelled() {
            return Err(PermitError::ShutDown);
        }
        let deadline = deadline.map_or(Duration::MAX, |deadline| self.shared.since_epoch(deadline));
        let (sender, permit) = oneshot::channel();
        let key = self.shared.queue().enqueue(account, request, deadline, sender)?;
        let _guard = QueueGuard { shared: &self.shared, account, request, key };
        self.shared.waiter_added.notify_one();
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
        self.shared.queue().on_rate_limited(account, endpoint, scope, self.shared.now(), retry_after);
    }

    pub fn admission(&self) -> Admission {
        Admission { shared: Arc::clone(&self.shared) }
    }

    /// Waits until the limiter stops, after [`CallRateLimiter::shutdown`] or a panic.
    pub async fn stopped(&self) {
        self.stopped.cancelled().await;
    }

    pub fn waiter_count(&self, account: &str) -> usize {
        self.shared.queue().waiter_count(account)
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

async fn run(shared: Arc<Shared>) {
    loop {
        match shared.grant_permits() {
            Some(next_grant_at) => tokio::select! {
                () = sleep_until(next_grant_at) => {}
                () = shared.waiter_added.notified() => {}
            },
            None => shared.waiter_added.notified().await,
        }
    }
}

/// Removes a waiter from the queue when dropped.
struct QueueGuard<'a> {
    shared: &'a Shared,
    account: &'a str,
    request: PermitRequest,
    key: QueueKey,
}

impl Drop for QueueGuard<'_> {
    fn drop(&mut self) {
        self.shared.queue().remove(self.account, self.request, self.key);
    }
}

/// The error for a refused payment. Holds the time by which the payment would miss its deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the payment would miss its deadline by {} s; retry after that delay", .0.as_secs_f64())]
pub struct RetryAfter(pub Duration);

/// Handle that admits payments based on this node's call queue. It is cheap to clone, and a check holds a
/// lock for about a microsecond.
#[derive(Clone, Debug)]
pub struct Admission {
    shared: Arc<Shared>,
}

impl Admission {
    /// Admits a payment if it can be created and confirmed by `deadline`, after all queued and previously
    /// admitted payments.
    ///
    /// The payment reserves capacity until it joins the queue or is released, for at most five seconds.
    ///
    /// # Errors
    /// Returns [`RetryAfter`] with the time by which the payment would miss `deadline`.
    pub fn try_admit(&self, account: &str, deadline: Instant) -> Result<(), RetryAfter> {
        let now = self.shared.now();
        let deadline = self.shared.since_epoch(deadline);
        self.shared.queue().try_admit(account, now, deadline).map_err(RetryAfter)
    }

    /// Releases the capacity of an admitted payment that will not be made.
    pub fn release(&self, account: &str) {
        self.shared.queue().release(account);
    }
}
