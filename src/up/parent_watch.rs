//! Stops a node when its parent process exits.
//!
//! The parent holds the write end of the node's stdin. A killed parent cannot signal its children, but the
//! kernel still closes its pipes.

use std::io::Read;

use rustix::process::{Signal, getpid, kill_process};

/// Spawns a thread that sends SIGTERM to this process when stdin is closed.
pub(crate) fn spawn() {
    std::thread::spawn(|| {
        let mut stdin = std::io::stdin().lock();
        let mut ignored = [0; 64];
        while matches!(stdin.read(&mut ignored), Ok(read) if read > 0) {}
        tracing::info!("parent process exited; stopping");
        if let Err(error) = kill_process(getpid(), Signal::TERM) {
            tracing::error!(%error, "cannot send SIGTERM to this process");
        }
    });
}
