//! Signals that interrupt a command.

use tokio::signal::unix::{Signal, SignalKind, signal};

use super::Error;

/// Listeners for SIGINT (Ctrl-C) and SIGTERM.
#[derive(Debug)]
pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    /// Installs the signal handlers.
    pub(crate) fn install() -> Result<Signals, Error> {
        let listen = |kind| signal(kind).map_err(|source| Error::Signals { source });
        Ok(Signals {
            interrupt: listen(SignalKind::interrupt())?,
            terminate: listen(SignalKind::terminate())?,
        })
    }

    /// Waits for the next signal.
    pub(crate) async fn recv(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}
