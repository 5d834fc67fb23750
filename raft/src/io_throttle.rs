//! Throttles background work so that it does not compete with requests for disk and CPU.
//!
//! Without throttling, writing a snapshot would saturate the disk, and every log sync would queue behind a
//! snapshot write.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

/// The size of one background write, a multiple of the disk's block size. It is small, because a write or
/// sync of the write-ahead log may have to wait until one background write finishes.
pub(crate) const WRITE_CHUNK_BYTES: u32 = 64 << 10;
/// Minimum working time between two pauses.
const WORK_TIME_MIN: Duration = Duration::from_micros(100);
/// Length of a pause, as a multiple of the working time before it.
const PAUSE_FACTOR: u32 = 3;
/// Cap on a pause, so that the work still finishes on a slow machine.
const PAUSE_MAX: Duration = Duration::from_millis(5);

/// Disables throttling while someone is waiting for the background work to finish. Clones share state.
#[derive(Clone, Debug, Default)]
pub struct ThrottleBypass(Arc<AtomicUsize>);

/// Guard that keeps throttling disabled until dropped.
#[must_use]
pub struct BypassGuard(ThrottleBypass);

impl ThrottleBypass {
    /// Disables throttling until the returned guard is dropped.
    pub fn engage(&self) -> BypassGuard {
        self.0.fetch_add(1, Relaxed);
        BypassGuard(self.clone())
    }
}

impl Drop for BypassGuard {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Relaxed);
    }
}

/// Slows down work on a blocking thread by sleeping between units of work.
#[derive(Debug)]
pub struct IoThrottle {
    bypass: ThrottleBypass,
    /// End of the last pause.
    last_resumed_at: Instant,
}

impl IoThrottle {
    pub fn new(bypass: &ThrottleBypass) -> IoThrottle {
        IoThrottle { bypass: bypass.clone(), last_resumed_at: Instant::now() }
    }

    /// Sleeps in proportion to the preceding work, unless bypassed. Call this between units of work.
    pub fn pause(&mut self) {
        // Do not sleep in the simulation, which runs on virtual time.
        #[cfg(feature = "simulation")]
        if crate::simulation::blocking_delay().is_some() {
            return;
        }
        if let Some(pause) = self.pause_after(self.last_resumed_at.elapsed()) {
            thread::sleep(pause);
            self.last_resumed_at = Instant::now();
        }
    }

    /// Returns whether throttling is in effect, which it is unless a [`BypassGuard`] exists.
    pub fn is_active(&self) -> bool {
        self.bypass.0.load(Relaxed) == 0
    }

    fn pause_after(&self, work_time: Duration) -> Option<Duration> {
        (self.is_active() && work_time >= WORK_TIME_MIN).then(|| (work_time * PAUSE_FACTOR).min(PAUSE_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_is_proportional_and_capped() {
        let throttle = IoThrottle::new(&ThrottleBypass::default());
        let pauses =
            [0, 99, 100, 1_500, 90_000].map(|micros| throttle.pause_after(Duration::from_micros(micros)));
        let expected = [None, None, Some(300), Some(4_500), Some(5_000)];
        assert_eq!(pauses, expected.map(|pause| pause.map(Duration::from_micros)));
    }

    #[test]
    fn bypass_lasts_until_all_guards_drop() {
        let bypass = ThrottleBypass::default();
        let throttle = IoThrottle::new(&bypass);
        let (first, second) = (bypass.engage(), bypass.engage());
        drop(first);
        assert_eq!(throttle.pause_after(WORK_TIME_MIN), None);
        drop(second);
        assert!(throttle.pause_after(WORK_TIME_MIN).is_some());
    }
}
