//! Measures wall time and thread CPU time. On a shared machine, only CPU time is reliable.

use std::iter::Sum;
use std::ops::Add;

use rustix::time::{ClockId, clock_gettime};

/// A measured duration in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Timing {
    pub(crate) cpu_nanos: u64,
    pub(crate) wall_nanos: u64,
}

impl Timing {
    /// Runs `work` and returns its duration and result.
    pub(crate) fn measure<T>(work: impl FnOnce() -> T) -> (Timing, T) {
        let (cpu_start, wall_start) =
            (read_clock_nanos(ClockId::ThreadCPUTime), read_clock_nanos(ClockId::Monotonic));
        let result = std::hint::black_box(work());
        let timing = Timing {
            cpu_nanos: read_clock_nanos(ClockId::ThreadCPUTime) - cpu_start,
            wall_nanos: read_clock_nanos(ClockId::Monotonic) - wall_start,
        };
        (timing, result)
    }

    /// Returns the median of each clock separately.
    pub(crate) fn median(samples: &[Timing]) -> Timing {
        let median = |clock: fn(&Timing) -> u64| {
            let mut sorted = samples.iter().map(clock).collect::<Vec<_>>();
            sorted.sort_unstable();
            sorted.get(sorted.len() / 2).copied().unwrap_or(0)
        };
        Timing {
            cpu_nanos: median(|timing| timing.cpu_nanos),
            wall_nanos: median(|timing| timing.wall_nanos),
        }
    }

    /// Returns the maximum of each clock separately.
    pub(crate) fn max(self, other: Timing) -> Timing {
        Timing {
            cpu_nanos: self.cpu_nanos.max(other.cpu_nanos),
            wall_nanos: self.wall_nanos.max(other.wall_nanos),
        }
    }
}

impl Add for Timing {
    type Output = Timing;

    fn add(self, other: Timing) -> Timing {
        Timing { cpu_nanos: self.cpu_nanos + other.cpu_nanos, wall_nanos: self.wall_nanos + other.wall_nanos }
    }
}

impl Sum for Timing {
    fn sum<I: Iterator<Item = Timing>>(timings: I) -> Timing {
        timings.fold(Timing::default(), Timing::add)
    }
}

fn read_clock_nanos(clock: ClockId) -> u64 {
    let time = clock_gettime(clock);
    let to_u64 = |part: i64| u64::try_from(part).unwrap_or(0);
    to_u64(time.tv_sec) * 1_000_000_000 + to_u64(time.tv_nsec)
}
