//! A node's shutdown signals.

use std::future::Future;
use std::io;

use tokio::signal::unix::{SignalKind, signal};

/// Installs the handlers immediately, and returns a future that completes on SIGTERM or SIGINT.
pub(super) fn shutdown_signal() -> io::Result<impl Future<Output = ()>> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}
