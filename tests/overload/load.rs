//! Throughput and latency statistics of a load phase.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::AddAssign;
use std::time::Duration;

/// The responses that buyers received over a period.
#[derive(Default)]
pub(crate) struct Load {
    pub(crate) took: Duration,
    /// Attempts refused as `overloaded`.
    pub(crate) turned_away: u64,
    /// Counts of all other responses and connection errors.
    pub(crate) other: BTreeMap<String, u64>,
    /// The latency of each granted attempt.
    waits: Vec<Duration>,
}

impl Load {
    pub(crate) fn grant(&mut self, after: Duration) {
        self.waits.push(after);
    }

    pub(crate) fn granted(&self) -> u64 {
        self.waits.len() as u64
    }

    /// Returns the granted attempts per second.
    #[expect(clippy::cast_precision_loss, reason = "the counts are far below 2^52")]
    pub(crate) fn goodput(&self) -> f64 {
        self.granted() as f64 / self.took.as_secs_f64()
    }

    /// Returns the highest latency of granted attempts, ignoring the slowest `tail_permille` per thousand.
    pub(crate) fn waited(&self, beyond_permille: usize) -> Duration {
        let mut waits = self.waits.clone();
        waits.sort_unstable();
        let place = waits.len() - waits.len() * beyond_permille / 1_000;
        waits.get(place.saturating_sub(1)).copied().unwrap_or_default()
    }
}

impl AddAssign for Load {
    fn add_assign(&mut self, Load { took, turned_away, other, waits }: Load) {
        self.took += took;
        self.turned_away += turned_away;
        self.waits.extend(waits);
        for (what, times) in other {
            *self.other.entry(what).or_default() += times;
        }
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (median, p99) = (self.waited(500), self.waited(10));
        write!(f, "{:.0} granted per second, median {median:.0?}, p99 {p99:.0?}; ", self.goodput())?;
        write!(f, "{} granted, {} shed, {:?} other", self.granted(), self.turned_away, self.other)
    }
}
