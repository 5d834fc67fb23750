//! What came of a load.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::AddAssign;
use std::time::Duration;

/// What buyers were answered in some time.
#[derive(Default)]
pub(crate) struct Load {
    pub(crate) took: Duration,
    /// Refused at once as `overloaded`.
    pub(crate) turned_away: u64,
    /// Neither that nor granted: how many were answered what else, and how many connections were lost.
    pub(crate) other: BTreeMap<String, u64>,
    /// How long each waited who was granted something.
    waits: Vec<Duration>,
}

impl Load {
    pub(crate) fn grant(&mut self, after: Duration) {
        self.waits.push(after);
    }

    pub(crate) fn granted(&self) -> u64 {
        self.waits.len() as u64
    }

    /// How many attempts were granted a second.
    #[expect(clippy::cast_precision_loss, reason = "counts of a minute")]
    pub(crate) fn goodput(&self) -> f64 {
        self.granted() as f64 / self.took.as_secs_f64()
    }

    /// How long all but so many of a thousand waited at the most, of those who were granted something.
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
        write!(f, "{:.0} granted a second, median {median:.0?}, p99 {p99:.0?}; ", self.goodput())?;
        write!(f, "{} granted, {} turned away, {:?} other", self.granted(), self.turned_away, self.other)
    }
}
