//! Terminates the process when a node cannot safely continue. No cleanup is needed, because acknowledged data
//! is already on disk.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt;

const EXIT_FAILURE: i32 = 1;

/// Logs `reason` and exits with code 1, so that the node acknowledges no more writes.
pub fn exit_with_error(reason: &str) -> ! {
    tracing::error!("{reason}");
    #[cfg(feature = "simulation")]
    if crate::simulation::current_host().is_some() {
        abort();
    }
    telemetry::log_queue::flush();
    std::process::exit(EXIT_FAILURE)
}

/// Aborts the process. The caller must already have logged the reason.
pub(crate) fn abort() -> ! {
    #[cfg(feature = "simulation")]
    if let Some(host) = crate::simulation::current_host() {
        host.terminate();
        std::panic::resume_unwind(Box::new("simulated process aborted"));
    }
    telemetry::log_queue::flush();
    std::process::abort();
}

/// Runs `task` and aborts the process if the task panics. Otherwise the node would keep running without the
/// task, and its peers would still consider it healthy. The panic hook logs the panic.
pub async fn abort_on_panic(task: impl Future<Output = ()>) {
    if AssertUnwindSafe(task).catch_unwind().await.is_err() {
        abort();
    }
}
