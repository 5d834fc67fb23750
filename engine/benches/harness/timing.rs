//! Wall time and thread CPU time. On a shared machine only CPU time is reliable.

use std::iter::Sum;
use std::ops::Add;

use rustix::time::{ClockId, clock_gettime};

/// A measured duration in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Timing {
    pub(crate) cpu: u64,
    pub(crate) wall: u64,
}

impl Timing {
    /// Runs `work` and returns its duration and result.
    pub(crate) fn measure<T>(work: impl FnOnce() -> T) -> (Timing, T) {
        let (cpu, wall) = (nanos(ClockId::ThreadCPUTime), nanos(ClockId::Monotonic));
        let result = std::hint::black_box(work());
        let timing =
            Timing { cpu: nanos(ClockId::ThreadCPUTime) - cpu, wall: nanos(ClockId::Monotonic) - wall };
        (timing, result)
    }

    /// Returns the median of each clock separately.
    pub(crate) fn median(samples: &[Timing]) -> Timing {
        let median = |clock: fn(&Timing) -> u64| {
            let mut sorted = samples.iter().map(clock).collect::<Vec<_>>();
            sorted.sort_unstable();
            sorted.get(sorted.len() / 2).copied().unwrap_or(0)
        };
        Timing { cpu: median(|timing| timing.cpu), wall: median(|timing| timing.wall) }
    }

    /// Returns the maximum of each clock separately.
    pub(crate) fn max(self, other: Timing) -> Timing {
        Timing { cpu: self.cpu.max(other.cpu), wall: self.wall.max(other.wall) }
    }
}

impl Add for Timing {
    type Output = Timing;

    fn add(self, other: Timing) -> Timing {
        Timing { cpu: self.cpu + other.cpu, wall: self.wall + other.wall }
    }
}

impl Sum for Timing {
    fn sum<I: Iterator<Item = Timing>>(timings: I) -> Timing {
        timings.fold(Timing::default(), Timing::add)
    }
}

fn nanos(clock: ClockId) -> u64 {
    let time = clock_gettime(clock);
    let part = |part: i64| u64::try_from(part).unwrap_or(0);
    part(time.tv_sec) * 1_000_000_000 + part(time.tv_nsec)
}
