//! Runs blocking work on tokio's blocking thread pool.

/// Error returned when a blocking task panics or the runtime is shutting down.
#[derive(Debug, thiserror::Error)]
#[error("blocking task did not complete: {0}")]
pub struct NotDone(#[from] tokio::task::JoinError);

impl From<NotDone> for std::io::Error {
    fn from(not_done: NotDone) -> std::io::Error {
        std::io::Error::other(not_done)
    }
}

/// Runs `work` on a blocking thread.
///
/// # Errors
/// Fails if `work` panics or the runtime is shutting down.
pub(crate) async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, NotDone> {
    #[cfg(feature = "simulation")]
    if let Some(labour) = crate::simulation::labour() {
        tokio::time::sleep(labour).await;
        return Ok(work());
    }
    Ok(tokio::task::spawn_blocking(work).await?)
}
