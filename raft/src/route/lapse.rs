//! Detects process pauses and backdates the requests that are read after one.
//!
//! A definite reply fences all earlier sends of the same idempotency key, so a request must never appear
//! newer than it is. While the process or its machine is paused, requests sit in kernel buffers with unknown
//! arrival times, and the client may retry elsewhere and be refused. Requests read shortly after a pause are
//! therefore dated to its start.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::shard::clock::Moment;

const LOOK_EVERY: Duration = Duration::from_millis(LOOK_EVERY_MS);
const LOOK_EVERY_MS: u64 = 25;
/// Shortest gap between ticks that counts as a pause. Clients are assumed not to give up sooner.
const LAPSE_MIN: u64 = 100;
/// Running time after a pause within which all buffered requests are assumed to have been read.
const READ_WITHIN: u64 = 1_000;

/// Tracker of recent process pauses. All times are [`ClockReading::boot_ms`] values.
#[derive(Debug)]
pub struct Lapses {
    looked_at: AtomicU64,
    /// Start of the oldest pause whose buffered requests may still be unread, or 0 if there is none.
    began: AtomicU64,
    open: Mutex<Open>,
}

/// Pauses whose buffered requests may still be unread.
#[derive(Debug, Default)]
struct Open {
    /// Total running time, excluding pauses.
    ran: u64,
    /// Start of each pause and the value of `run_ms` at that point.
    lapses: VecDeque<(u64, u64)>,
}

impl Lapses {
    /// Creates a detector for a process that is running at `at`.
    pub fn new(at: Moment) -> Lapses {
        Lapses { looked_at: AtomicU64::new(at.boot), began: AtomicU64::new(0), open: Mutex::default() }
    }

    /// Ticks periodically until `stop` is cancelled.
    pub async fn watch(&self, stop: CancellationToken) {
        let mut looks = tokio::time::interval(LOOK_EVERY);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = looks.tick() => self.look(Moment::now()),
                () = stop.cancelled() => return,
            }
        }
    }

    fn look(&self, at: Moment) {
        let looked_at = self.looked_at.load(Ordering::Relaxed);
        let passed = at.boot.saturating_sub(looked_at);
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let Open { ran, lapses } = &mut *open;
        if passed < LAPSE_MIN {
            *ran += passed;
        } else {
            lapses.push_back((looked_at, *ran));
            // Count some running time, or a process whose ticks are all late would stay paused forever.
            *ran += LOOK_EVERY_MS;
        }
        // Every tick adds running time, so the queue is bounded by the number of ticks in `DRAIN_MS`.
        while lapses.pop_front_if(|(_, before)| *ran - *before > READ_WITHIN).is_some() {}
        self.began.store(lapses.front().map_or(0, |(began, _)| *began), Ordering::Relaxed);
        // Release ordering: a reader that sees this tick also sees the pause that it detected.
        self.looked_at.store(at.boot, Ordering::Release);
    }

    /// Returns whether a request read at `at` may have been buffered during a pause.
    pub fn is_open(&self, at: Moment) -> bool {
        self.asked_at(at) != at
    }

    /// Returns the earliest time at which a request read at `at` may have arrived. Costs two atomic loads.
    pub fn asked_at(&self, at: Moment) -> Moment {
        let looked_at = self.looked_at.load(Ordering::Acquire);
        let began = match self.began.load(Ordering::Relaxed) {
            // The process has just resumed, and no tick has recorded the pause yet.
            0 if at.boot.saturating_sub(looked_at) >= LAPSE_MIN => looked_at,
            0 => return at,
            began => began,
        };
        Moment { boot: began.min(at.boot), ..at }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(boot: u64) -> Moment {
        Moment { boot, ..Moment::default() }
    }

    fn asked_at(lapses: &Lapses, boot: u64) -> u64 {
        lapses.asked_at(at(boot)).boot
    }

    /// Simulates running without a pause from `from` to `to`.
    fn runs(lapses: &Lapses, from: u64, to: u64) {
        (from..=to).step_by(50).for_each(|boot| lapses.look(at(boot)));
    }

    #[test]
    fn what_is_read_after_a_lapse_may_be_from_its_beginning() {
        let lapses = Lapses::new(at(10_000));
        lapses.look(at(10_050));
        assert!(!lapses.is_open(at(10_060)) && lapses.is_open(at(15_000)));
        assert_eq!(asked_at(&lapses, 10_060), 10_060);
        assert_eq!(asked_at(&lapses, 15_000), 10_050, "before the next tick");
        lapses.look(at(15_000));
        assert_eq!(asked_at(&lapses, 15_002), 10_050);
        runs(&lapses, 15_050, 15_950);
        assert_eq!(asked_at(&lapses, 15_960), 10_050);
        lapses.look(at(16_000));
        assert_eq!(asked_at(&lapses, 16_010), 16_010, "buffers are drained by then");
    }

    #[test]
    fn what_waited_for_two_lapses_in_a_row_is_from_the_first() {
        let lapses = Lapses::new(at(10_000));
        [15_000, 15_050, 17_000].into_iter().for_each(|boot| lapses.look(at(boot)));
        assert_eq!(asked_at(&lapses, 17_050), 10_000, "the process barely ran between the pauses");
        runs(&lapses, 17_050, 18_100);
        lapses.look(at(20_000));
        assert_eq!(asked_at(&lapses, 20_001), 18_100, "buffers were drained between the pauses");
    }

    #[test]
    fn of_a_process_that_stops_again_and_again_each_lapse_counts_for_a_while_only() {
        let lapses = Lapses::new(at(10_000));
        let mut boot = 10_000;
        for _ in 0..100 {
            runs(&lapses, boot + 50, boot + 500);
            boot += 700;
            lapses.look(at(boot));
            let asked = asked_at(&lapses, boot);
            assert!(boot - asked <= 200 + 3 * 700, "request read at {boot} was backdated to {asked}");
        }
        assert!(lapses.open.lock().expect("not poisoned").lapses.len() <= 4);
    }

    #[test]
    fn a_process_that_is_never_quick_does_read_what_comes_in_the_end() {
        let lapses = Lapses::new(at(10_000));
        for boot in (10_120..100_000).step_by(120) {
            lapses.look(at(boot));
            let asked = asked_at(&lapses, boot);
            assert!(boot - asked <= 42 * 120, "request read at {boot} was backdated to {asked}");
        }
        assert!(lapses.open.lock().expect("not poisoned").lapses.len() <= 42);
    }
}
