//! Helpers for running work on tokio's blocking thread pool and for locking mutexes.

use std::any::Any;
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

    let result = spawn(Box::new(move || Box::new(work()))).await?;
    Ok(*result.downcast().expect("the task returns what `work` returned"))
}

type AnyResult = Box<dyn Any + Send>;

/// Not generic, because tokio's task code would be compiled again for each closure (ADR 31).
fn spawn(work: Box<dyn FnOnce() -> AnyResult + Send>) -> tokio::task::JoinHandle<AnyResult> {
    tokio::task::spawn_blocking(work)
}

/// Locks `mutex` even if it is poisoned, so that a panic in one thread does not stop other threads from
/// replying to their callers. The thread that panicked reports the panic itself.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
