//! Polling with a deadline. Tests wait for conditions only through these functions; other sleeps are client
//! retry delays or fault timing.

use std::time::{Duration, Instant};

const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Sleeps for `time`. Use this only when the elapsed time is part of the scenario.
pub async fn pass(time: Duration) {
    tokio::time::sleep(time).await;
}

/// Polls until `poll` returns a value.
///
/// # Panics
///
/// Panics with `description` after `timeout`.
#[track_caller]
pub fn until_some<T, F: Future<Output = Option<T>>>(
    what: &str,
    within: Duration,
    mut look: impl FnMut() -> F,
) -> impl Future<Output = T> {
    let caller = std::panic::Location::caller();
    let what = what.to_owned();
    async move {
        let start = Instant::now();
        loop {
            if let Some(found) = look().await {
                return found;
            }
            assert!(start.elapsed() < within, "{caller}: timed out after {within:?} waiting until {what}");
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

/// Polls until `poll` returns an empty list.
///
/// # Panics
///
/// Panics with `description` and the remaining items after `timeout`.
#[track_caller]
pub fn until_none<F: Future<Output = Vec<String>>>(
    what: &str,
    within: Duration,
    mut look: impl FnMut() -> F,
) -> impl Future<Output = ()> {
    let caller = std::panic::Location::caller();
    let what = what.to_owned();
    async move {
        let start = Instant::now();
        loop {
            let left = look().await;
            if left.is_empty() {
                return;
            }
            assert!(
                start.elapsed() < within,
                "{caller}: timed out after {within:?} waiting until {what}: {left:#?}"
            );
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

/// Polls until `poll` returns true.
///
/// # Panics
///
/// Panics with `description` after `timeout`.
#[track_caller]
pub fn until<F: Future<Output = bool>>(
    what: &str,
    within: Duration,
    mut look: impl FnMut() -> F,
) -> impl Future<Output = ()> {
    until_some(what, within, move || {
        let looked = look();
        async move { looked.await.then_some(()) }
    })
}
