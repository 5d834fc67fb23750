//! Single-flight for idempotency keys: concurrent sends of one key wait for the first and share its result.

use std::collections::hash_map::Entry;

use engine::{Fingerprint, LogTime};
use smallvec::{SmallVec, smallvec};

use super::hashed::Hashed;

/// Maximum number of waiters per key, to bound memory. A well-behaved client retries only a few times.
pub(super) const WAITERS_MAX: usize = 16;

/// A reply handle and the deadline of its request.
#[derive(Debug)]
pub(super) struct Waiter<R> {
    pub(super) reply: R,
    pub(super) not_after: LogTime,
}

/// Waiters for one result. There is usually exactly one.
pub(super) type Waiters<R> = SmallVec<[Waiter<R>; 1]>;

pub(super) enum Joined<R> {
    /// The key was not in flight, and the waiter is now its first.
    First,
    /// The waiter will share the result of an earlier send.
    Waits,
    /// The key is in flight with a different request.
    Reused(Waiter<R>),
    /// The key already has [`WAITERS_MAX`] waiters.
    Full(Waiter<R>),
}

/// Idempotency keys of the commands that are queued, parked or proposed on this leader.
#[derive(Debug)]
pub(super) struct Twins<R> {
    by_scope: Hashed<[u8; 16], Twin<R>>,
    /// Lower bound on the waiters' deadlines, used to skip expiry scans.
    patient_until: LogTime,
}

#[derive(Debug)]
struct Twin<R> {
    request: [u8; 16],
    waiters: Waiters<R>,
}

impl<R> Default for Twins<R> {
    fn default() -> Twins<R> {
        Twins { by_scope: Hashed::default(), patient_until: LogTime::NEVER }
    }
}

impl<R> Twins<R> {
    pub(super) fn knows(&self, key: &Fingerprint) -> bool {
        self.by_scope.contains_key(&key.scope)
    }

    /// Adds `waiter` under `key`.
    pub(super) fn join(&mut self, key: &Fingerprint, waiter: Waiter<R>) -> Joined<R> {
        self.patient_until = self.patient_until.min(waiter.not_after);
        match self.by_scope.entry(key.scope) {
            Entry::Vacant(vacant) => {
                vacant.insert(Twin { request: key.request, waiters: smallvec![waiter] });
                Joined::First
            }
            Entry::Occupied(twin) if twin.get().request != key.request => Joined::Reused(waiter),
            Entry::Occupied(twin) if twin.get().waiters.len() >= WAITERS_MAX => Joined::Full(waiter),
            Entry::Occupied(mut twin) => {
                twin.get_mut().waiters.push(waiter);
                Joined::Waits
            }
        }
    }

    /// Removes `key` and returns its waiters in arrival order.
    pub(super) fn settle(&mut self, key: &Fingerprint) -> Waiters<R> {
        self.by_scope.remove(&key.scope).map(|twin| twin.waiters).unwrap_or_default()
    }

    /// Removes the waiters whose deadline has passed. Their keys stay in flight.
    pub(super) fn overdue(&mut self, now: LogTime) -> Vec<Waiter<R>> {
        let mut overdue = Vec::new();
        if now <= self.patient_until {
            return overdue;
        }
        self.patient_until = LogTime::NEVER;
        for twin in self.by_scope.values_mut() {
            while let Some(late) = twin.waiters.iter().position(|waiter| waiter.not_after < now) {
                overdue.push(twin.waiters.remove(late));
            }
            let ends = twin.waiters.iter().map(|waiter| waiter.not_after);
            self.patient_until = ends.fold(self.patient_until, LogTime::min);
        }
        overdue
    }

    pub(super) fn drain(&mut self) -> Vec<Waiter<R>> {
        self.by_scope.drain().flat_map(|(_, twin)| twin.waiters).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everybody_is_overdue_at_their_own_time_in_whatever_order_they_came() {
        let mut twins = Twins::default();
        for (scope, end) in [(1, 30), (2, 40), (1, 10), (3, 20)] {
            let key = Fingerprint { scope: [scope; 16], request: [0; 16] };
            twins.join(&key, Waiter { reply: end, not_after: LogTime(end) });
        }
        for end in [10, 20, 30, 40] {
            assert!(twins.overdue(LogTime(end)).is_empty());
            let overdue: Vec<_> = twins.overdue(LogTime(end + 1)).iter().map(|waiter| waiter.reply).collect();
            assert_eq!(overdue, [end]);
        }
    }
}
