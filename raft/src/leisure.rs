//! Throttles background work so that it does not compete with requests for disk and CPU.
//!
//! Otherwise a snapshot would saturate the disk, and every log sync would queue behind one of its writes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

/// Size of one background write, in whole blocks. A log sync goes to the disk twice and may queue behind one
/// such write each time (ADR 32).
pub(crate) const PIECE_BYTES: u32 = 64 << 10;
/// Minimum amount of work between two pauses.
const STINT: Duration = Duration::from_micros(100);
/// Ratio of a pause to the work before it.
const RESTS: u32 = 3;
/// Cap on a pause, so that the work still finishes on a slow machine.
const REST_MAX: Duration = Duration::from_millis(5);

/// Switch that disables throttling while a caller is waiting for the work. Clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Haste(Arc<AtomicUsize>);

/// Guard that keeps throttling disabled until dropped.
#[must_use]
pub(crate) struct Waiting(Haste);

impl Haste {
    /// Disables throttling until the returned guard is dropped.
    pub(crate) fn wait(&self) -> Waiting {
        self.0.fetch_add(1, Relaxed);
        Waiting(self.clone())
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Relaxed);
    }
}

/// Duty-cycle throttle for work on a blocking thread.
#[derive(Debug)]
pub(crate) struct Leisure {
    haste: Haste,
    /// End of the last pause.
    since: Instant,
}

impl Leisure {
    pub(crate) fn new(haste: &Haste) -> Leisure {
        Leisure { haste: haste.clone(), since: Instant::now() }
    }

    /// Sleeps in proportion to the preceding work, unless bypassed. Call this between units of work.
    pub(crate) fn rest(&mut self) {
        // The simulation runs on virtual time.
        #[cfg(feature = "simulation")]
        if crate::simulation::labour().is_some() {
            return;
        }
        if let Some(rest) = self.rest_after(self.since.elapsed()) {
            thread::sleep(rest);
            self.since = Instant::now();
        }
    }

    /// Returns whether throttling is in effect, that is, not bypassed.
    pub(crate) fn has_time(&self) -> bool {
        self.haste.0.load(Relaxed) == 0
    }

    fn rest_after(&self, work: Duration) -> Option<Duration> {
        (self.has_time() && work >= STINT).then(|| (work * RESTS).min(REST_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rest_is_three_times_as_long_as_the_work_and_never_long() {
        let leisure = Leisure::new(&Haste::default());
        let rests =
            [0, 99, 100, 1_500, 90_000].map(|micros| leisure.rest_after(Duration::from_micros(micros)));
        let expected = [None, None, Some(300), Some(4_500), Some(5_000)];
        assert_eq!(rests, expected.map(|rest| rest.map(Duration::from_micros)));
    }

    #[test]
    fn there_is_no_rest_while_anybody_waits() {
        let haste = Haste::default();
        let leisure = Leisure::new(&haste);
        let (one, other) = (haste.wait(), haste.wait());
        drop(one);
        assert_eq!(leisure.rest_after(STINT), None);
        drop(other);
        assert!(leisure.rest_after(STINT).is_some());
    }
}
