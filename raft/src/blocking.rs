//! Helpers for running work on tokio's blocking thread pool and for locking mutexes.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Error returned when a blocking task panics or the runtime is shutting down.
#[derive(Debug, thiserror::Error)]
#[error("blocking task did not complete: {0}")]
pub struct BlockingError(#[from] tokio::task::JoinError);

impl From<BlockingError> for std::io::Error {
    fn from(error: BlockingError) -> std::io::Error {
        std::io::Error::other(error)
    }
}

/// Runs `work` on a blocking thread.
///
/// # Errors
/// Fails if `work` panics or the runtime is shutting down.
pub async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, BlockingError> {
    #[cfg(feature = "simulation")]
    if let Some(delay) = crate::simulation::blocking_delay() {
        tokio::time::sleep(delay).await;
        return Ok(work());
    }
    Ok(tokio::task::spawn_blocking(work).await?)
}

/// Locks `mutex` even if it is poisoned, so that a panic in one thread does not stop other threads from
/// replying to their callers. The thread that panicked reports the panic itself.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
