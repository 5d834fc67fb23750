//! Twins: sends of one idempotency key while the first of them is under way. They wait for it and share its answer.

use std::collections::hash_map::Entry;

use engine::{Fingerprint, LogTime};
use smallvec::{SmallVec, smallvec};

use super::hashed::Hashed;

/// How many sends of one key may wait. A caller repeats itself a few times, from a few nodes; who sends more than that
/// gains nothing, and each of them takes memory.
pub(super) const WAITERS_MAX: usize = 16;

/// Who waits for a reply, and until when.
#[derive(Debug)]
pub(super) struct Waiter<R> {
    /// How to reply.
    pub(super) reply: R,
    /// When the sender ceases to wait.
    pub(super) not_after: LogTime,
}

/// All who wait for one answer: nearly always one.
pub(super) type Waiters<R> = SmallVec<[Waiter<R>; 1]>;

/// What joining came to.
pub(super) enum Joined<R> {
    /// Nobody else is under way with this key: the waiter is now its first.
    First,
    /// An earlier send is under way: the waiter shares its answer.
    Waits,
    /// An earlier send is under way with the same key and another request.
    Reused(Waiter<R>),
    /// An earlier send is under way, and [`WAITERS_MAX`] wait for it already.
    Full(Waiter<R>),
}

/// The keys under way on this leader.
#[derive(Debug)]
pub(super) struct Twins<R> {
    by_scope: Hashed<[u8; 16], Twin<R>>,
    /// Nobody's time is up until then, so nobody has to be looked at.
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
    /// Whether a send of this key is under way.
    pub(super) fn knows(&self, key: &Fingerprint) -> bool {
        self.by_scope.contains_key(&key.scope)
    }

    /// `waiter` comes with `key`.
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

    /// The key is not under way any more: everyone who waits for it, in the order of arrival.
    pub(super) fn settle(&mut self, key: &Fingerprint) -> Waiters<R> {
        self.by_scope.remove(&key.scope).map(|twin| twin.waiters).unwrap_or_default()
    }

    /// Takes out everyone whose time is up. The keys stay under way.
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

    /// Takes out everyone.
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
