//! Async rate limiter that drives the call queue.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use engine::vocabulary::text::AccountName;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::admission::Admission;
use super::endpoints::Place;
pub use super::line::NotPaced;
use super::line::{Line, Wish};
use crate::client::{Endpoint, Limited};
use crate::config::Accounts;

/// State shared by the limiter task, its callers and admission control.
#[derive(Debug)]
pub(super) struct Shared {
    line: Mutex<Line<oneshot::Sender<()>>>,
    changed: Notify,
    epoch: Instant,
}

impl Shared {
    pub(super) fn line(&self) -> MutexGuard<'_, Line<oneshot::Sender<()>>> {
        self.line.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn now(&self) -> Duration {
        self.at(Instant::now())
    }

    pub(super) fn at(&self, moment: Instant) -> Duration {
        moment.saturating_duration_since(self.epoch)
    }

    /// Grants all available permits and returns when the next one can be granted.
    fn let_through(&self) -> Option<Instant> {
        let now = self.now();
        let mut line = self.line();
        while let Some(waiter) = line.turn(now) {
            // If the waiter was just dropped, its token is wasted. That errs on the side of fewer calls.
            let _gone = waiter.send(());
        }
        line.next_turn().map(|at| self.epoch + at)
    }
}

/// Keeps calls within the provider's rate limits. Owns a background task that runs until
/// [`CallRateLimiter::shutdown`].
#[derive(Debug)]
pub struct Pacer {
    shared: Arc<Shared>,
    ended: CancellationToken,
    /// Cancelled when the background task exits for any reason.
    over: CancellationToken,
    task: Mutex<Option<JoinHandle<()>>>,
}

impl Pacer {
    /// Creates a limiter for `accounts`. Must be called within a Tokio runtime with timers enabled.
    pub fn new(accounts: &Accounts) -> Pacer {
        let line = Mutex::new(Line::new(accounts));
        let shared = Arc::new(Shared { line, changed: Notify::new(), epoch: Instant::now() });
        let ended = CancellationToken::new();
        let (runs, until) = (run(Arc::clone(&shared)), ended.clone());
        let over = CancellationToken::new();
        let tell = over.clone().drop_guard();
        let task = tokio::spawn(async move {
            until.run_until_cancelled(runs).await;
            drop(tell);
        });
        Pacer { shared, ended, over, task: Mutex::new(Some(task)) }
    }

    /// Waits until a payment may start, which is when its first call is about to get a permit. Earlier
    /// deadlines go first. Dropping the future leaves the queue.
    ///
    /// # Errors
    /// Returns [`PermitError`] if the queue is full, the account is unknown, or the limiter has shut down.
    pub async fn begin(&self, account: &AccountName, due: Option<Instant>) -> Result<(), NotPaced> {
        self.wait(account, Wish::Begin, due).await
    }

    /// Waits for a permit to call `endpoint`. Earlier deadlines go first. Dropping the future leaves the
    /// queue.
    ///
    /// # Errors
    /// Returns [`PermitError`] if the queue is full, the account is unknown, or the limiter has shut down.
    pub async fn turn(
        &self,
        account: &AccountName,
        endpoint: Endpoint,
        due: Option<Instant>,
    ) -> Result<(), NotPaced> {
        self.wait(account, Wish::Call(endpoint), due).await
    }

    async fn wait(&self, account: &AccountName, wish: Wish, due: Option<Instant>) -> Result<(), NotPaced> {
        if self.ended.is_cancelled() {
            return Err(NotPaced::Ended);
        }
        let due = due.map_or(Duration::MAX, |due| self.shared.at(due));
        let (tell, told) = oneshot::channel();
        let place = self.shared.line().enqueue(account, wish, due, tell)?;
        let _waiting = Waiting { shared: &self.shared, account, wish, place };
        self.shared.changed.notify_one();
        tokio::select! {
            told = told => told.map_err(|_| NotPaced::Ended),
            () = self.ended.cancelled() => Err(NotPaced::Ended),
        }
    }

    /// Lowers the rate after a 429 response.
    pub fn complained(
        &self,
        account: &AccountName,
        endpoint: Endpoint,
        limited: Limited,
        after: Option<Duration>,
    ) {
        self.shared.line().complained(account, endpoint, limited, self.shared.now(), after);
    }

    /// Returns a handle for payment admission control.
    pub fn admission(&self) -> Admission {
        Admission { shared: Arc::clone(&self.shared) }
    }

    /// Waits until the limiter stops, after [`CallRateLimiter::shutdown`] or a panic.
    pub async fn over(&self) {
        self.over.cancelled().await;
    }

    /// Returns the number of waiters at `account`.
    pub fn waiting(&self, account: &str) -> usize {
        self.shared.line().waiting(account)
    }

    /// Stops granting permits and fails all waiters.
    pub async fn shutdown(&self) {
        self.ended.cancel();
        let task = self.task.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(task) = task {
            let _ended = task.await;
        }
    }
}

async fn run(shared: Arc<Shared>) {
    loop {
        match shared.let_through() {
            Some(next) => tokio::select! {
                () = sleep_until(next) => {}
                () = shared.changed.notified() => {}
            },
            None => shared.changed.notified().await,
        }
    }
}

/// Removes a waiter from the queue when dropped.
struct Waiting<'a> {
    shared: &'a Shared,
    account: &'a str,
    wish: Wish,
    place: Place,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.shared.line().leave(self.account, self.wish, self.place);
    }
}
