//! Fences delayed duplicates of refused requests.
//!
//! A client that gets no response retries, possibly through another node, and may be refused. If its first
//! send were admitted afterwards, it would hold units that the client does not know about. The leader
//! therefore records refused keys and rejects earlier sends of them. It does not know what previous leaders
//! refused, so it also rejects every keyed request made before its term.

use engine::{LogTime, Span};

use super::hashed::Hashed;

/// Maximum lifetime of one send, regardless of the caller's deadline.
pub const SEND_LIFETIME: Span = Span(10_000);

/// Maximum keys per generation. Two generations take about 13 MB. At 100,000 refusals per second a generation
/// lasts two seconds, longer than most sends are in transit.
const KEYS_MAX: usize = 200_000;

/// Recently refused keys, in two generations. A single cutoff time covers evicted keys, so eviction can force
/// an old send to be retried but never lets one through.
#[derive(Debug, Default)]
pub(super) struct Settled {
    young: Hashed<[u8; 16], LogTime>,
    old: Hashed<[u8; 16], LogTime>,
    /// Start of the current generation.
    turned_at: LogTime,
    /// Start of the previous generation. Earlier sends are rejected regardless of key.
    forgotten_before: LogTime,
}

impl Settled {
    /// Records that `scope` was refused at `now`, which must never decrease.
    pub(super) fn refused(&mut self, scope: [u8; 16], now: LogTime) {
        if self.young.len() >= KEYS_MAX || now.since(self.turned_at) > SEND_LIFETIME {
            self.turn(now);
        }
        self.young.insert(scope, now);
    }

    /// Evicts the previous generation. All of its keys were refused by the new cutoff.
    fn turn(&mut self, now: LogTime) {
        // Reuse the allocation to avoid repeated rehashing as the map grows.
        std::mem::swap(&mut self.old, &mut self.young);
        self.young.clear();
        self.young.shrink_to(self.old.len());
        self.forgotten_before = self.turned_at;
        self.turned_at = now;
    }

    /// Fences all sends before `now`, the start of the leader term.
    pub(super) fn begin(&mut self, now: LogTime) {
        (self.turned_at, self.forgotten_before) = (now, now);
    }

    /// Returns whether a send of `scope` at `sent_at` was, or may have been, superseded by a refusal. A
    /// refusal in the same millisecond counts.
    pub(super) fn covers(&self, scope: &[u8; 16], sent_at: LogTime) -> bool {
        #[cfg(feature = "planted")]
        if engine::planted::has(engine::planted::Bug::LateTwin) {
            return false;
        }
        // Skip the previous generation for sends made after it ended, which is the common case.
        let old = (sent_at <= self.turned_at).then_some(&self.old);
        let refused_at = self.young.get(scope).or_else(|| old?.get(scope));
        sent_at < self.forgotten_before || refused_at.is_some_and(|&refused_at| sent_at <= refused_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: usize) -> [u8; 16] {
        (number as u128).to_le_bytes()
    }

    #[test]
    fn an_earlier_send_is_covered_and_a_later_one_never() {
        let mut settled = Settled::default();
        settled.refused([1; 16], LogTime(100_000));
        assert!(settled.covers(&[1; 16], LogTime(99_999)));
        assert!(settled.covers(&[1; 16], LogTime(100_000)));
        assert!(!settled.covers(&[1; 16], LogTime(100_001)));
        assert!(!settled.covers(&[2; 16], LogTime(1)));
        settled.refused([2; 16], LogTime(100_000 + SEND_LIFETIME.0));
        assert!(settled.covers(&[1; 16], LogTime(99_999)));
    }

    #[test]
    fn a_send_of_the_millisecond_in_which_generations_turned_is_covered() {
        let mut settled = Settled::default();
        settled.begin(LogTime(100_000));
        settled.refused([1; 16], LogTime(100_005));
        settled.turn(LogTime(100_005));
        assert!(settled.covers(&[1; 16], LogTime(100_005)));
        assert!(!settled.covers(&[1; 16], LogTime(100_006)));
    }

    #[test]
    fn what_was_asked_for_before_the_leadership_is_covered_whatever_its_key() {
        let mut settled = Settled::default();
        settled.begin(LogTime(100_000));
        assert!(settled.covers(&[1; 16], LogTime(99_999)));
        assert!(!settled.covers(&[1; 16], LogTime(100_000)));
    }

    #[test]
    fn what_is_forgotten_stays_settled_and_a_send_of_now_is_free() {
        let mut settled = Settled::default();
        settled.refused([1; 16], LogTime(100_000));
        let much_later = LogTime(100_003 + 4 * SEND_LIFETIME.0);
        settled.refused([3; 16], LogTime(100_002 + 2 * SEND_LIFETIME.0));
        settled.refused([3; 16], much_later);
        assert!(!settled.young.contains_key(&[1; 16]) && !settled.old.contains_key(&[1; 16]));
        assert!(settled.covers(&[1; 16], LogTime(99_999)));
        assert!(!settled.covers(&[1; 16], LogTime(much_later.0 - SEND_LIFETIME.0)));
    }

    #[test]
    fn a_flood_of_refusals_takes_bounded_memory_and_lets_no_earlier_send_through() {
        let mut settled = Settled::default();
        let keys = 3 * KEYS_MAX;
        let refused_at = |number: usize| LogTime(100_000 + number as u64 / 100);
        for number in 0..keys {
            settled.refused(key(number), refused_at(number));
        }
        assert!(settled.young.len() + settled.old.len() <= 2 * KEYS_MAX);
        for number in 0..keys {
            let sent_at = LogTime(refused_at(number).0 - 1);
            assert!(settled.covers(&key(number), sent_at), "key {number}");
        }
        assert!(!settled.covers(&key(keys), refused_at(2 * KEYS_MAX)), "a new key is not fenced");
    }
}
