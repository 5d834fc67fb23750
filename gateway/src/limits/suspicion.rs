//! Tracks how far a buyer or client exceeds a normal rate.

use std::convert::Infallible;
use std::hash::Hash;
use std::time::{Duration, Instant};

use governor::nanos::Nanos;
use governor::state::StateStore;

use super::rate::Rate;
use super::table::{Keys, Table};

/// Default cap on the tracked backlog, in bursts.
const TIMES_MAX: u64 = 16;

/// Leaky-bucket counter per buyer or client address. Unlike a token bucket it also counts rejected attempts,
/// so the suspicion level keeps rising while the caller persists. It decays at the normal rate.
pub(super) struct Suspicion {
    times: Table,
    keys: Keys,
    since: Instant,
    /// Nanoseconds in which one attempt drains. `window` is the same for a full burst.
    period: u64,
    window: u64,
    /// Cap on the tracked backlog, in bursts.
    times_max: u64,
}

impl Suspicion {
    /// Creates a tracker that tolerates `normal_rate`.
    pub(super) fn new(usual: Rate) -> Suspicion {
        let period = u64::try_from(usual.period().as_nanos()).unwrap_or(u64::MAX);
        Suspicion {
            times: Table::default(),
            keys: Keys::default(),
            since: Instant::now(),
            period,
            window: period * u64::from(usual.burst()),
            times_max: TIMES_MAX,
        }
    }

    /// Creates a tracker that returns to normal within one burst window after the caller stops.
    pub(super) fn brief(usual: Rate) -> Suspicion {
        Suspicion { times_max: 2, ..Suspicion::new(usual) }
    }

    /// Records an attempt and returns the suspicion level: 0 within the normal rate, plus one for each
    /// started burst beyond it.
    pub(super) fn note(&self, who: &impl Hash) -> u32 {
        self.note_at(u64::try_from(self.since.elapsed().as_nanos()).unwrap_or(u64::MAX), who)
    }

    /// Returns the time until `key` is back within the normal rate, or `None` if it already is.
    pub(super) fn wait(&self, who: &impl Hash) -> Option<Duration> {
        self.wait_at(u64::try_from(self.since.elapsed().as_nanos()).unwrap_or(u64::MAX), who)
    }

    fn wait_at(&self, now: u64, who: &impl Hash) -> Option<Duration> {
        let forgotten_at = self.times.get(self.keys.of(who)).map_or(0, u64::from);
        let wait = forgotten_at.saturating_sub(now + self.window);
        (wait > 0).then(|| Duration::from_nanos(wait))
    }

    fn note_at(&self, now: u64, who: &impl Hash) -> u32 {
        let most = now + self.times_max * self.window;
        let count = |forgotten_at: Option<Nanos>| {
            let forgotten_at = forgotten_at.map_or(now, u64::from).max(now) + self.period;
            let forgotten_at = forgotten_at.min(most);
            Ok::<_, Infallible>(((forgotten_at - now - 1) / self.window, Nanos::from(forgotten_at)))
        };
        let times = self.times.measure_and_replace(&self.keys.of(who), count);
        times.map_or_else(|never| match never {}, |times| u32::try_from(times).unwrap_or(u32::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn who_attempts_more_than_a_hundred_times_a_minute_is_suspicious() {
        let suspicion = Suspicion::new("100/m".parse().expect("a rate"));
        assert!((0..100).all(|_| suspicion.note_at(SECOND, &1) == 0));
        assert_eq!(suspicion.wait_at(SECOND, &1), None);
        assert_eq!(suspicion.note_at(SECOND, &1), 1);
        assert_eq!(suspicion.wait_at(SECOND, &1), Some(Duration::from_millis(600)));
        assert_eq!(suspicion.wait_at(2 * SECOND, &1), None);
        assert_eq!(suspicion.note_at(SECOND, &2), 0, "keys are independent");
        assert_eq!(suspicion.note_at(90 * SECOND, &1), 0, "the level decays");
    }

    #[test]
    fn who_attempts_ten_times_as_often_gets_more_suspicious_and_never_without_end() {
        let suspicion = Suspicion::new("100/m".parse().expect("a rate"));
        let after = |from: u64, secs: u64| {
            // 1,000 attempts per minute.
            let attempts = secs * 1_000 / 60;
            (0..attempts).fold(None, |_, n| Some(suspicion.note_at(from + n * SECOND * 60 / 1_000, &1)))
        };
        assert_eq!(after(0, 5), Some(0));
        assert_eq!(after(5 * SECOND, 25), Some(4));
        assert_eq!(after(30 * SECOND, 600), Some(15));
        assert_eq!(suspicion.note_at(630 * SECOND + 16 * 60 * SECOND, &1), 0);
    }

    #[test]
    fn what_is_brief_is_over_within_a_burst() {
        let suspicion = Suspicion::brief("10/s burst 20".parse().expect("a rate"));
        assert!((0..1_000).map(|_| suspicion.note_at(SECOND, &1)).all(|times| times < 2));
        assert_eq!(suspicion.wait_at(SECOND, &1), Some(Duration::from_secs(2)));
        assert_eq!(suspicion.wait_at(3 * SECOND, &1), None);
    }
}
