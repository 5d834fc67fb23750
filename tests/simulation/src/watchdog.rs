//! Detects two failures that the simulation's invariant checks miss: a panic in a spawned task, and a task
//! that never yields. A task that never yields stops simulated time, so no simulated timeout can fire.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

/// Real time between progress checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(20);

/// A counter of simulated milliseconds that a background thread monitors.
pub(crate) struct Watchdog(Arc<AtomicU64>);

impl Watchdog {
    /// Records that one simulated millisecond has passed.
    pub(crate) fn record_simulated_millisecond(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    /// Starts a thread that exits the process with status 3 if there is no progress between two checks.
    pub(crate) fn start() -> Watchdog {
        let watchdog = Watchdog(Arc::default());
        let simulated_ms = Arc::clone(&watchdog.0);
        thread::spawn(move || {
            let mut previous_ms = None;
            loop {
                thread::sleep(CHECK_INTERVAL);
                let now_ms = simulated_ms.load(Ordering::Relaxed);
                if previous_ms.replace(now_ms) == Some(now_ms) {
                    eprintln!("simulation stalled at {now_ms} ms: a task never yields");
                    std::process::exit(3);
                }
            }
        });
        watchdog
    }
}

thread_local! {
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Installs a panic hook that prints and records each panic.
pub(crate) fn install_panic_hook() {
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("{panic}");
        PANICS.with_borrow_mut(|panics| panics.push(panic.to_string()));
    }));
}

/// Returns the panics recorded on this thread since the last call.
pub(crate) fn take_panics() -> Vec<String> {
    PANICS.take()
}
