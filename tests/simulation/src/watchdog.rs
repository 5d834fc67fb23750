//! Aborts a stalled run. A task that never yields stops virtual time, so no simulated timeout can fire.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

/// Real time between progress checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(20);

/// A counter of simulated milliseconds that a background thread monitors.
#[derive(Clone, Debug, Default)]
pub(crate) struct Watchdog(Arc<AtomicU64>);

impl Watchdog {
    /// Records that one simulated millisecond has passed.
    pub(crate) fn heartbeat(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    /// Starts a thread that exits the process with status 3 if there is no progress between two checks.
    pub(crate) fn start(&self) {
        let heartbeats = Arc::clone(&self.0);
        thread::spawn(move || {
            let mut previous = None;
            loop {
                thread::sleep(CHECK_INTERVAL);
                let now = heartbeats.load(Ordering::Relaxed);
                if previous.replace(now) == Some(now) {
                    eprintln!("simulation stalled at {now} ms: a task never yields");
                    std::process::exit(3);
                }
            }
        });
    }
}
