//! How long those who are turned away are told to wait.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use super::due::Due;

/// The longest wait that is told on the average, in seconds; nobody is told more than half as much again.
const MOST: usize = 20;
/// How often the wait is thought over.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Finds a wait at which most of those who come back are served.
///
/// Turning somebody away takes a part of what serving somebody does. If a great crowd came back every second, it would take
/// everything, and nobody would be served at all. So the wait grows while too many come in vain beside those who are served,
/// and shrinks twice as fast as it could grow once there is room again, lest places stand empty: as TCP finds its rate.
pub(crate) struct Backoff {
    /// For so many who are served, one may come in vain.
    one_for: usize,
    secs: AtomicUsize,
    served: AtomicUsize,
    turned_away: AtomicUsize,
    look: Due,
}

impl Backoff {
    /// For where turning somebody away takes nothing of what is scarce: seats, connections, a rate, a shard's time.
    pub(crate) fn new() -> Backoff {
        Backoff::letting_one_come_for(4)
    }

    /// For where the node's own work is scarce, of which even the plainest answer takes much: it is a connection's work too.
    /// What that gains under overload, and what is still lost, is in docs/performance.md.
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

    /// Takes into account that somebody was served.
    pub(crate) fn serve(&self) {
        self.served.fetch_add(1, Relaxed);
    }

    /// Takes into account that somebody is turned away, and gives how many seconds they are to wait.
    pub(crate) fn turn_away(&self) -> u64 {
        self.turn_away_at(self.look.now())
    }

    fn turn_away_at(&self, now: Duration) -> u64 {
        let number = self.turned_away.fetch_add(1, Relaxed);
        if let Some(late) = self.look.is_over(now, LOOK_EVERY) {
            self.think_over(late > LOOK_EVERY);
        }
        let secs = self.secs.load(Relaxed);
        // Around the wait, so that who was turned away together does not come back together.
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

    /// How many are served in a millisecond, how many may be under way at once, and how many are turned away with as much work
    /// as serving one takes.
    const SERVED: usize = 25;
    const PLACES: usize = 3_000;
    const TURNED_AWAY: usize = 3;

    #[derive(Debug)]
    struct Told {
        served: usize,
        turned_away: usize,
    }

    /// `buyers` come within a second, and whoever is turned away comes back when told to. Those who are served are gone, or
    /// there again at once. Tells what became of them in `secs` seconds.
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
        assert!(longest >= Some(10), "nobody is served: {longest:?}");
        assert_eq!(backoff.turn_away_at(Duration::from_secs(600)), 1);
    }
}
