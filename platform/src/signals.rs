//! Handles the Unix signals that stop the process.

use std::io::{self, Read};

use rustix::process::{Signal, getpid, kill_process};
use tokio::runtime::Builder;
use tokio::signal::unix::{self, SignalKind, signal};

#[derive(Debug, thiserror::Error)]
#[error("cannot install signal handlers: {0}")]
pub struct Error(#[from] io::Error);

/// Listeners for SIGINT (Ctrl-C) and SIGTERM.
pub struct ShutdownSignals {
    interrupt: unix::Signal,
    terminate: unix::Signal,
}

impl ShutdownSignals {
    pub fn install() -> Result<ShutdownSignals, Error> {
        Ok(ShutdownSignals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        })
    }

    pub async fn recv(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// Installs the handlers immediately, and returns a future that completes on SIGTERM or SIGINT.
pub fn shutdown_signal() -> Result<impl Future<Output = ()>, Error> {
    let mut signals = ShutdownSignals::install()?;
    Ok(async move { signals.recv().await })
}

/// Ignores SIGXFSZ, so that a write past the file size limit (`ulimit -f`) returns an error, as on a full
/// disk, instead of silently killing the process.
///
/// Must not be called from within a tokio runtime.
pub fn ignore_sigxfsz() -> Result<(), Error> {
    ignore(Signal::XFSZ)
}

/// Ignores SIGHUP, which log rotation sends to make a server reopen its files.
///
/// Must not be called from within a tokio runtime.
pub fn ignore_sighup() -> Result<(), Error> {
    ignore(Signal::HUP)
}

fn ignore(ignored: Signal) -> Result<(), Error> {
    // Register a listener and drop it at once. tokio never restores a signal's default action, so the signal
    // stays ignored.
    let runtime = Builder::new_current_thread().enable_io().build()?;
    let _context = runtime.enter();
    Ok(signal(SignalKind::from_raw(ignored.as_raw())).map(drop)?)
}

/// Spawns a thread that sends SIGTERM to this process when its parent exits.
///
/// The thread waits for the end of stdin, so the parent must hold the write end of that pipe. A killed parent
/// cannot signal its children, but the kernel still closes its pipes.
pub fn terminate_with_parent() {
    std::thread::spawn(|| {
        let mut stdin = io::stdin().lock();
        let mut ignored = [0; 64];
        while matches!(stdin.read(&mut ignored), Ok(bytes_read) if bytes_read > 0) {}
        tracing::info!("parent process exited; stopping");
        if let Err(error) = kill_process(getpid(), Signal::TERM) {
            tracing::error!(%error, "cannot send SIGTERM to this process");
        }
    });
}
