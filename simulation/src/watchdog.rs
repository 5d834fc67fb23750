//! Aborts a stalled run. A task that never yields stops virtual time, so no simulated timeout can fire.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

/// Real time between progress checks.
const EVERY: Duration = Duration::from_secs(20);

/// A counter of simulated milliseconds that a background thread monitors.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pulse(Arc<AtomicU64>);

impl Pulse {
    /// Records that one simulated millisecond has passed.
    pub(crate) fn beat(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    /// Starts a thread that exits the process with status 3 if there is no progress between two checks.
    pub(crate) fn watch(&self) {
        let beats = Arc::clone(&self.0);
        thread::spawn(move || {
            let mut before = None;
            loop {
                thread::sleep(EVERY);
                let now = beats.load(Ordering::Relaxed);
                if before.replace(now) == Some(now) {
                    eprintln!("simulation stalled at {now} ms: a task never yields");
                    std::process::exit(3);
                }
            }
        });
    }
}
