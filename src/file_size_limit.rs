//! Handling of the process's file size limit (`ulimit -f`).

use std::io;

use rustix::process::Signal;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

/// Ignores SIGXFSZ, so that a write past the limit returns an error, as on a full disk, instead of silently
/// killing the process.
///
/// Must not be called from within a runtime.
pub(crate) fn ignore_sigxfsz() -> io::Result<()> {
    // tokio replaces the default signal action for the rest of the process, even after the stream is dropped.
    let runtime = Builder::new_current_thread().enable_io().build()?;
    let _context = runtime.enter();
    signal(SignalKind::from_raw(Signal::XFSZ.as_raw())).map(drop)
}
