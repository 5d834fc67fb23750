//! Work that has time, and leaves disk and processors to what somebody waits for.
//!
//! A snapshot would else be written as fast as the disk takes it, and all syncs of the log wait behind one of its pieces.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

/// So many bytes are written at once: whole blocks. A sync of the log goes to the disk twice, and may find such a piece
/// before it each time (ADR 32).
pub(crate) const PIECE_BYTES: u32 = 64 << 10;
/// For how long there is work between two rests, at least.
const STINT: Duration = Duration::from_micros(100);
/// How many times as long as the work the rest after it is.
const RESTS: u32 = 3;
/// How long a rest is at most: where everything is slow, the work has to get done all the same.
const REST_MAX: Duration = Duration::from_millis(5);

/// Whether somebody waits for some work after all. Clones are about the same work.
#[derive(Clone, Debug, Default)]
pub(crate) struct Haste(Arc<AtomicUsize>);

/// Somebody who waits, for as long as this is there.
#[must_use]
pub(crate) struct Waiting(Haste);

impl Haste {
    /// From now on somebody waits: there are no more rests.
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

/// Rests from some work on a thread of its own.
#[derive(Debug)]
pub(crate) struct Leisure {
    haste: Haste,
    /// When the last rest ended.
    since: Instant,
}

impl Leisure {
    /// For work that begins now.
    pub(crate) fn new(haste: &Haste) -> Leisure {
        Leisure { haste: haste.clone(), since: Instant::now() }
    }

    /// To be called between two pieces of work. Blocks for some milliseconds, if the last rest was a while ago and nobody waits.
    pub(crate) fn rest(&mut self) {
        // There the time is not this machine's.
        #[cfg(feature = "simulation")]
        if crate::simulation::labour().is_some() {
            return;
        }
        if let Some(rest) = self.rest_after(self.since.elapsed()) {
            thread::sleep(rest);
            self.since = Instant::now();
        }
    }

    /// Whether nobody waits for the work.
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
