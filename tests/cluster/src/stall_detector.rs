//! Detects stalls of the whole machine, so that they are not counted as cluster downtime.
//!
//! On each tick, a thread writes and syncs one page on the disk that the nodes use. The thread does nothing
//! else, so a late tick means that the machine stalled.

use std::fs::File;
use std::io::{Seek, Write};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::environment::scratch_dir;

const TICK_INTERVAL: Duration = Duration::from_millis(50);
/// Lateness above which a tick counts as a stall. Shorter waits for CPU or disk are normal under load.
const STALL_THRESHOLD: Duration = Duration::from_millis(250);

/// Owns the ticking thread, and stops it on drop.
#[derive(Debug)]
pub(crate) struct StallDetector {
    ticker: Arc<Ticker>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct Ticker {
    is_stopped: AtomicBool,
    // The time of the last tick, followed by the start and end of each stall so far.
    history: Mutex<(Instant, Vec<(Instant, Instant)>)>,
}

impl StallDetector {
    pub(crate) fn start() -> StallDetector {
        let file = tempfile::tempfile_in(scratch_dir()).expect("a file");
        let history = Mutex::new((Instant::now(), Vec::new()));
        let ticker = Arc::new(Ticker { is_stopped: AtomicBool::new(false), history });
        let thread = std::thread::spawn({
            let ticker = Arc::clone(&ticker);
            move || ticker.run(file)
        });
        StallDetector { ticker, thread: Some(thread) }
    }

    pub(crate) fn stall_time_between(&self, from: Instant, to: Instant) -> Duration {
        let history = self.ticker.history.lock().expect("lock is not poisoned");
        let since_last_tick = (history.0, to);
        let stalls = history.1.iter().copied().chain([since_last_tick]).filter(|stall| is_stall(*stall));
        stalls.map(|(start, end)| end.min(to).saturating_duration_since(start.max(from))).sum()
    }
}

impl Drop for StallDetector {
    fn drop(&mut self) {
        self.ticker.is_stopped.store(true, Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Ticker {
    fn run(&self, mut file: File) {
        while !self.is_stopped.load(Relaxed) {
            std::thread::sleep(TICK_INTERVAL);
            let written =
                file.rewind().and_then(|()| file.write_all(&[0; 4096])).and_then(|()| file.sync_data());
            written.expect("scratch disk is writable");
            let mut history = self.history.lock().expect("lock is not poisoned");
            let tick_interval = (history.0, Instant::now());
            history.0 = tick_interval.1;
            if is_stall(tick_interval) {
                history.1.push(tick_interval);
            }
        }
    }
}

fn is_stall((start, end): (Instant, Instant)) -> bool {
    end.saturating_duration_since(start) > TICK_INTERVAL + STALL_THRESHOLD
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_only_stall_time_within_range() {
        let start = Instant::now();
        let at = |ms: u64| start + Duration::from_millis(ms);
        let stalls = vec![(at(100), at(1_100)), (at(5_000), at(6_000))];
        let history = Mutex::new((at(7_000), stalls));
        let ticker = Arc::new(Ticker { is_stopped: AtomicBool::new(false), history });
        let detector = StallDetector { ticker, thread: None };
        let stalled_ms = |from: u64, to: u64| detector.stall_time_between(at(from), at(to)).as_millis();
        assert_eq!(stalled_ms(1_100, 5_000), 0);
        assert_eq!(stalled_ms(600, 5_500), 1_000);
        assert_eq!(stalled_ms(0, 7_100), 2_000, "the last tick is recent");
        assert_eq!(stalled_ms(6_000, 8_000), 1_000, "the next tick is overdue");
    }
}
