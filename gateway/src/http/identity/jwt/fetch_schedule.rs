//! Decides when JWT keys are fetched from the identity provider, and lets requests wait for a fetch.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// Pause before the next fetch, after a fetch that failed or that was triggered by a token with an unknown
/// key. Any client can send an unknown `kid`, so the pause bounds the load on the identity provider.
const FETCH_COOLDOWN: Duration = Duration::from_secs(5);
/// Maximum time that a request waits for a fetch.
const FETCH_WAIT_MAX: Duration = Duration::from_secs(3);
/// Maximum number of requests that wait for a fetch. They need their own limit because they have not passed
/// the rate limits yet.
const WAITERS_MAX: usize = 4_096;

pub(super) struct FetchSchedule(watch::Sender<FetchState>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum FetchState {
    Fetching,
    /// The last fetch succeeded, and a token with an unknown key may trigger the next fetch.
    Ready,
    /// The last fetch succeeded, and the next fetch must wait until the pause ends.
    Paused,
    /// The last fetch failed, and will be retried after the pause.
    Failed,
}

impl FetchSchedule {
    pub(super) fn new() -> FetchSchedule {
        FetchSchedule(watch::Sender::new(FetchState::Fetching))
    }

    /// Returns whether the last fetch has finished successfully. If so, the keys count as current, and a
    /// token with an unknown key is invalid.
    pub(super) fn has_current_keys(&self) -> bool {
        matches!(*self.0.borrow(), FetchState::Ready | FetchState::Paused)
    }

    /// Starts a fetch or joins the running fetch, and returns a future that waits for it. Returns `None`
    /// during a pause, or if too many requests are waiting.
    pub(super) fn request_fetch(&self) -> Option<impl Future<Output = ()> + Send + use<>> {
        self.0.send_if_modified(|state| {
            let is_ready = *state == FetchState::Ready;
            if is_ready {
                *state = FetchState::Fetching;
            }
            is_ready
        });
        let is_fetching = *self.0.borrow() == FetchState::Fetching;
        let mut state = (is_fetching && self.0.receiver_count() < WAITERS_MAX).then(|| self.0.subscribe())?;
        // After a timeout, the request is verified with the keys that are already loaded.
        Some(async move {
            drop(timeout(FETCH_WAIT_MAX, state.wait_for(|state| *state != FetchState::Fetching)).await)
        })
    }

    /// Calls `fetch` at once, then every `interval` and on request. `fetch` returns whether it succeeded.
    pub(super) async fn run(&self, interval: Duration, mut fetch: impl AsyncFnMut() -> bool) {
        let mut state = self.0.subscribe();
        let mut was_requested = false;
        loop {
            self.0.send_replace(FetchState::Fetching);
            let has_succeeded = fetch().await;
            if was_requested || !has_succeeded {
                self.0.send_replace(if has_succeeded { FetchState::Paused } else { FetchState::Failed });
                sleep(FETCH_COOLDOWN).await;
            }
            if has_succeeded {
                self.0.send_replace(FetchState::Ready);
                let request = state.wait_for(|state| *state == FetchState::Fetching);
                was_requested = timeout(interval, request).await.is_ok();
            }
        }
    }
}
