//! Wall time and thread CPU time. On a shared machine only CPU time is reliable.

use std::ops::{Add, Div};

use rustix::time::{ClockId, clock_gettime};

/// A measured duration in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Spent {
    pub(crate) cpu: u64,
    pub(crate) wall: u64,
}

impl Spent {
    /// Runs `work` and returns its duration and result.
    pub(crate) fn on<T>(work: impl FnOnce() -> T) -> (Spent, T) {
        let (cpu, wall) = (nanos(ClockId::ThreadCPUTime), nanos(ClockId::Monotonic));
        let done = std::hint::black_box(work());
        let spent =
            Spent { cpu: nanos(ClockId::ThreadCPUTime) - cpu, wall: nanos(ClockId::Monotonic) - wall };
        (spent, done)
    }

    /// Returns the median of each clock separately.
    pub(crate) fn median(all: &[Spent]) -> Spent {
        let median = |of: fn(&Spent) -> u64| {
            let mut sorted = all.iter().map(of).collect::<Vec<_>>();
            sorted.sort_unstable();
            sorted.get(sorted.len() / 2).copied().unwrap_or(0)
        };
        Spent { cpu: median(|spent| spent.cpu), wall: median(|spent| spent.wall) }
    }

    /// Returns the maximum of each clock separately.
    pub(crate) fn max(self, other: Spent) -> Spent {
        Spent { cpu: self.cpu.max(other.cpu), wall: self.wall.max(other.wall) }
    }
}

impl Add for Spent {
    type Output = Spent;

    fn add(self, other: Spent) -> Spent {
        Spent { cpu: self.cpu + other.cpu, wall: self.wall + other.wall }
    }
}

impl Div<u64> for Spent {
    type Output = Spent;

    fn div(self, by: u64) -> Spent {
        Spent { cpu: self.cpu / by, wall: self.wall / by }
    }
}

fn nanos(clock: ClockId) -> u64 {
    let time = clock_gettime(clock);
    let part = |part: i64| u64::try_from(part).unwrap_or(0);
    part(time.tv_sec) * 1_000_000_000 + part(time.tv_nsec)
}
