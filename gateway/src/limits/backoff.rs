//! Adaptive `Retry-After` for rejected requests.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use super::due::Due;

/// Maximum mean delay. With jitter, a single delay is at most 1.5 times this.
const MOST: usize = 20;
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Chooses a retry delay at which most retries succeed.
///
/// Rejecting a request costs a fraction of serving one, so enough clients retrying every second would use all
/// capacity and none would be served. The delay grows by one second while rejections are too frequent
/// relative to served requests. It halves once there is spare capacity, so that capacity does not sit idle.
/// This resembles TCP congestion control.
pub(crate) struct Backoff {
    /// Target number of served requests per rejection.
    one_for: usize,
    secs: AtomicUsize,
    served: AtomicUsize,
    turned_away: AtomicUsize,
    look: Due,
}

impl Backoff {
    /// Creates a backoff for limits where a rejection uses none of the scarce resource: stream slots,
    /// connections, a rate or shard time.
    pub(crate) fn new() -> Backoff {
        Backoff::letting_one_come_for(4)
    }

    /// Creates a backoff that allows fewer rejections, for when the node's CPU is scarce. Even a minimal
    /// response is costly then, because it includes the connection handling. See docs/performance.md for the
    /// effect under overload.
    pub(crate) fn sparing() -> Backoff {
        Backoff::letting_one_come_for(16)
    }

    fn letting_one_come_for(served: usize) -> Backoff {
        Backoff {
            one_for: served,
            secs: AtomicUsize::new(1),
            served: AtomicUsize::new(0),
            turned_away: AtomicUsize::new(0),
            look: Due::new(),
        }
    }

    pub(crate) fn serve(&self) {
        self.served.fetch_add(1, Relaxed);
    }

    /// Records a rejection and returns the `Retry-After` delay in seconds.
    pub(crate) fn turn_away(&self) -> u64 {
        self.turn_away_at(self.look.now())
    }

    fn turn_away_at(&self, now: Duration) -> u64 {
        let number = self.turned_away.fetch_add(1, Relaxed);
        if let Some(late) = self.look.is_over(now, LOOK_EVERY) {
            self.think_over(late > LOOK_EVERY);
        }
        let secs = self.secs.load(Relaxed);
        // Jitter, so that clients rejected together do not retry together.
        (secs - secs / 2 + number % (secs / 2 * 2 + 1)) as u64
    }

    fn think_over(&self, was_quiet: bool) {
        let (served, turned_away) = (self.served.swap(0, Relaxed), self.turned_away.swap(0, Relaxed));
        let secs = self.secs.load(Relaxed);
        let next = match turned_away {
            _ if was_quiet => 1,
            many if many > served / self.one_for => (secs + 1).min(MOST),
            few if few < served / (2 * self.one_for) => (secs / 2).max(1),
            _ => secs,
        };
        self.secs.store(next, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulated server: requests served per millisecond, concurrency limit, and number of rejections that
    /// cost as much as one served request.
    const SERVED: usize = 25;
    const PLACES: usize = 3_000;
    const TURNED_AWAY: usize = 3;

    #[derive(Debug)]
    struct Told {
        served: usize,
        turned_away: usize,
    }

    /// Simulates `secs` seconds in which `buyers` arrive during the first second and honor `Retry-After`.
    /// With `is_closed_loop`, a served buyer immediately sends another request.
    fn run(backoff: &Backoff, buyers: usize, are_there_again: bool, secs: usize) -> Told {
        let mut coming = vec![0; (secs + 3 * MOST) * 1_000];
        (0..buyers).for_each(|buyer| coming[buyer * 1_000 / buyers] += 1);
        let (mut told, mut places, mut work) = (Told { served: 0, turned_away: 0 }, 0, 0_usize);
        for millis in 0..secs * 1_000 {
            let room = coming[millis].min(PLACES - places);
            places += room;
            for _ in room..coming[millis] {
                let now = Duration::from_secs(3_600) + Duration::from_millis(millis as u64);
                let back = usize::try_from(backoff.turn_away_at(now)).expect("seconds");
                coming[millis + back * 1_000] += 1;
                told.turned_away += 1;
                work += 1;
            }
            let served = places.min(SERVED.saturating_sub(work / TURNED_AWAY));
            work = work.saturating_sub(SERVED * TURNED_AWAY);
            (0..served).for_each(|_| backoff.serve());
            places -= served;
            told.served += served;
            coming[millis + 1] += if are_there_again { served } else { 0 };
        }
        told
    }

    #[test]
    fn a_crowd_that_would_take_everything_by_coming_back_is_served() {
        for backoff in [Backoff::new(), Backoff::sparing()] {
            let told = run(&backoff, 150_000, false, 25);
            assert_eq!(told.served, 150_000, "{told:?}");
            assert!(told.turned_away < 4 * told.served, "{told:?}");
        }
    }

    #[test]
    fn few_come_in_vain_where_others_take_every_place() {
        let told = run(&Backoff::new(), 10_000, true, 60);
        assert!(told.served > SERVED * 60_000 * 9 / 10, "{told:?}");
        assert!(told.turned_away < told.served / 3, "{told:?}");
        let told = run(&Backoff::sparing(), 10_000, true, 60);
        assert!(told.served > SERVED * 60_000 * 97 / 100, "{told:?}");
        assert!(told.turned_away < told.served / 12, "{told:?}");
    }

    #[test]
    fn the_wait_is_halved_each_second_once_there_is_room() {
        let backoff = Backoff::sparing();
        let wait_after = |secs, served| {
            (0..served).for_each(|_| backoff.serve());
            backoff.turn_away_at(Duration::from_secs(secs));
            backoff.secs.load(Relaxed)
        };
        assert_eq!((0..60).map(|secs| wait_after(secs, 0)).max(), Some(MOST));
        assert_eq!([60, 61, 62, 63, 64].map(|secs| wait_after(secs, 100)), [10, 5, 2, 1, 1]);
    }

    #[test]
    fn who_comes_after_a_quiet_time_waits_no_longer_than_at_first() {
        let backoff = Backoff::new();
        let longest = (0..60).map(|secs| backoff.turn_away_at(Duration::from_secs(secs))).max();
        assert!(longest >= Some(10), "the delay must grow while no request is served: {longest:?}");
        assert_eq!(backoff.turn_away_at(Duration::from_secs(600)), 1);
    }
}
