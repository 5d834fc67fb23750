//! Test helpers that poll for a condition with a timeout, or run a background task. A test that waits for a
//! condition must poll instead of sleeping. A test may sleep only to delay a retry or to time a fault.

use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::task::JoinHandle;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Sleeps for `duration`. Use this only when the elapsed time is part of the scenario.
pub async fn let_time_pass(duration: Duration) {
    tokio::time::sleep(duration).await;
}

/// Polls until `poll` returns a value. Panics with `description` after `timeout`.
#[track_caller]
pub fn wait_until_some<T, F: Future<Output = Option<T>>>(
    description: &str,
    timeout: Duration,
    mut poll: impl FnMut() -> F,
) -> impl Future<Output = T> {
    let caller = std::panic::Location::caller();
    let description = description.to_owned();
    async move {
        let start = Instant::now();
        loop {
            if let Some(value) = poll().await {
                return value;
            }
            assert!(
                start.elapsed() < timeout,
                "{caller}: timed out after {timeout:?} waiting until {description}"
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Polls until `poll` returns an empty list. Panics with `description` and the remaining items after
/// `timeout`.
#[track_caller]
pub fn wait_until_empty<F: Future<Output = Vec<String>>>(
    description: &str,
    timeout: Duration,
    mut poll: impl FnMut() -> F,
) -> impl Future<Output = ()> {
    let caller = std::panic::Location::caller();
    let description = description.to_owned();
    async move {
        let start = Instant::now();
        loop {
            let remaining = poll().await;
            if remaining.is_empty() {
                return;
            }
            assert!(
                start.elapsed() < timeout,
                "{caller}: timed out after {timeout:?} waiting until {description}: {remaining:#?}"
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Polls until `poll` returns true. Panics with `description` after `timeout`.
#[track_caller]
pub fn wait_until<F: Future<Output = bool>>(
    description: &str,
    timeout: Duration,
    mut poll: impl FnMut() -> F,
) -> impl Future<Output = ()> {
    wait_until_some(description, timeout, move || {
        let condition = poll();
        async move { condition.await.then_some(()) }
    })
}

/// A task that runs until this handle is dropped or [`BackgroundTask::stop`] is called.
#[derive(Debug)]
pub struct BackgroundTask<T> {
    stop_on_drop: watch::Sender<()>,
    task: JoinHandle<T>,
}

/// Tells a [`BackgroundTask`] when to return.
#[derive(Debug)]
pub struct StopSignal(watch::Receiver<()>);

impl<T: Send + 'static> BackgroundTask<T> {
    pub fn spawn<F: Future<Output = T> + Send + 'static>(
        run: impl FnOnce(StopSignal) -> F,
    ) -> BackgroundTask<T> {
        let (stop_on_drop, receiver) = watch::channel(());
        BackgroundTask { stop_on_drop, task: tokio::spawn(run(StopSignal(receiver))) }
    }

    /// Stops the task and returns its result.
    pub async fn stop(self) -> T {
        drop(self.stop_on_drop);
        self.task.await.expect("background task does not panic")
    }
}

impl StopSignal {
    pub fn is_set(&self) -> bool {
        self.0.has_changed().is_err()
    }
}
