//! Caches a value that is expensive to read, so that concurrent callers share one read.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, timeout};

/// How long a caller waits for a refresh before it accepts the expired value.
const REFRESH_WAIT_MAX: Duration = Duration::from_millis(350);
/// How long after its expiry a value may still be returned.
const STALENESS_MAX: Duration = Duration::from_secs(10);

/// A value that is read again only when a caller finds it expired. At most one read runs at a time.
pub(super) struct CachedValue<T> {
    latest: watch::Sender<Option<CacheEntry<T>>>,
    refresh_semaphore: Arc<Semaphore>,
}

struct CacheEntry<T> {
    value: T,
    expires_at: Instant,
}

impl<T> Default for CachedValue<T> {
    fn default() -> CachedValue<T> {
        CachedValue { latest: watch::Sender::new(None), refresh_semaphore: Arc::new(Semaphore::new(1)) }
    }
}

impl<T: Clone + Send + Sync + 'static> CachedValue<T> {
    /// Returns the value. If it has expired, runs `read`, which returns a new value and the time to keep it.
    pub(super) async fn get_or_refresh(
        &self,
        read: impl Future<Output = (T, Duration)> + Send + 'static,
    ) -> T {
        let mut latest = self.latest.subscribe();
        let has_expired =
            latest.borrow_and_update().as_ref().is_none_or(|entry| entry.expires_at <= Instant::now());
        if has_expired {
            if let Ok(permit) = Arc::clone(&self.refresh_semaphore).try_acquire_owned() {
                let sender = self.latest.clone();
                // Spawn a task, so that the read completes even if its caller stops waiting.
                tokio::spawn(async move {
                    let (value, ttl) = read.await;
                    sender.send_replace(Some(CacheEntry { value, expires_at: Instant::now() + ttl }));
                    drop(permit);
                });
            }
            let _timed_out = timeout(REFRESH_WAIT_MAX, latest.changed()).await;
        }
        let is_acceptable = |entry: &CacheEntry<T>| entry.expires_at.elapsed() < STALENESS_MAX;
        let entry = latest.wait_for(|entry| entry.as_ref().is_some_and(is_acceptable)).await;
        entry.expect("`self` has a sender").as_ref().expect("the wait ends with an entry").value.clone()
    }
}
