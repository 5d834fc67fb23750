//! Tracks product and reservation changes on this node, to drive live update streams.

use std::sync::{Mutex, MutexGuard, PoisonError};

use engine::{Event, Fact, ReservationId};
use tokio::sync::Notify;

/// Maximum number of reservation ids to buffer (1 MB). On overflow, the consumer learns only that anything
/// may have changed.
const NAMED_MAX: usize = 65_536;
/// Number of changes in the `Invalidated` state after which the consumer is assumed to be gone. An active
/// consumer polls ten times a second.
const UNASKED_MAX: usize = 10_000;

/// Accumulator of changes, active from the first call to [`ChangeTracker::next`].
///
/// Supports a single consumer, because each call removes the changes that it returns.
#[derive(Debug, Default)]
pub struct Changes {
    noted: Mutex<Noted>,
    news: Notify,
}

#[derive(Debug, Default)]
enum Noted {
    /// No active consumer, so changes are not recorded.
    #[default]
    Nothing,
    /// Anything may have changed. Holds the number of changes since entering this state.
    Anything(usize),
    These(Changed),
}

/// Changes since the previous call to [`ChangeTracker::next`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changed {
    /// Whether any cached product changed.
    pub products: bool,
    /// Reservations that changed. May contain duplicates.
    pub reservations: Vec<ReservationId>,
}

impl Changes {
    /// Waits for changes since the previous call. Returns `None` if they were not recorded, in which case
    /// anything may have changed.
    pub async fn next(&self) -> Option<Changed> {
        loop {
            if let Some(changed) = self.take() {
                return changed;
            }
            self.news.notified().await;
        }
    }

    /// Takes the next result of [`ChangeTracker::next`], if one is ready.
    fn take(&self) -> Option<Option<Changed>> {
        let mut noted = self.noted();
        match &mut *noted {
            Noted::These(changed) if *changed == Changed::default() => None,
            Noted::These(changed) => Some(Some(std::mem::take(changed))),
            Noted::Nothing | Noted::Anything(_) => {
                *noted = Noted::These(Changed::default());
                Some(None)
            }
        }
    }

    /// Returns whether changes are being recorded. A caller that skips collecting events because this is
    /// false must call [`ChangeTracker::invalidate`] afterwards, since a consumer may have started in
    /// between.
    pub(crate) fn is_asked(&self) -> bool {
        !matches!(*self.noted(), Noted::Nothing)
    }

    pub(crate) fn product(&self) {
        self.note(|changed| changed.products = true);
    }

    /// Records the reservations that `events` refer to.
    pub(crate) fn facts(&self, events: &[Event]) {
        let reservations = events.iter().filter_map(|event| match &event.fact {
            Fact::Reservation(view) => Some(view.id),
            _ => None,
        });
        self.note(|changed| changed.reservations.extend(reservations));
    }

    /// Notifies the consumer that anything may have changed.
    pub(crate) fn anything(&self) {
        let mut noted = self.noted();
        if let Noted::These(_) = *noted {
            *noted = Noted::Anything(0);
            drop(noted);
            self.news.notify_one();
        }
    }

    fn note(&self, note: impl FnOnce(&mut Changed)) {
        let mut noted = self.noted();
        match &mut *noted {
            Noted::Nothing => return,
            Noted::Anything(since) if *since >= UNASKED_MAX => *noted = Noted::Nothing,
            Noted::Anything(since) => *since += 1,
            Noted::These(changed) => {
                note(changed);
                if changed.reservations.len() > NAMED_MAX {
                    *noted = Noted::Anything(0);
                }
            }
        }
        drop(noted);
        self.news.notify_one();
    }

    fn noted(&self) -> MutexGuard<'_, Noted> {
        self.noted.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use engine::view::{ReservationStatus, ReservationView};
    use engine::{LogTime, Money, ShardId};
    use futures_util::FutureExt;

    use super::*;

    fn reservation(number: u64) -> ReservationId {
        ReservationId::new(ShardId(1), 1, number)
    }

    fn events(numbers: std::ops::Range<u64>) -> Vec<Event> {
        let event = |number| {
            let view = ReservationView {
                id: reservation(number),
                product: "x".parse().expect("valid id"),
                buyer: "b".parse().expect("valid id"),
                quantity: 1,
                price: Money { amount: 1, currency: "usd".parse().expect("valid currency") },
                metadata: Default::default(),
                reference: None,
                status: ReservationStatus::Held,
                created_at: LogTime(1),
                expires_at: LogTime(2),
                order: None,
                pay_by: None,
                payment: None,
            };
            Event { sequence: number, at: LogTime(1), fact: Fact::Reservation(Box::new(view)) }
        };
        numbers.map(event).collect()
    }

    #[test]
    fn what_changes_is_told_once_to_whoever_has_asked_before() {
        let changes = Changes::default();
        changes.product();
        assert_eq!(changes.next().now_or_never(), Some(None), "nothing is recorded before the first poll");
        assert_eq!(changes.next().now_or_never(), None);
        changes.facts(&events(1..3));
        changes.product();
        let both = Changed { products: true, reservations: vec![reservation(1), reservation(2)] };
        assert_eq!(changes.next().now_or_never(), Some(Some(both)));
        assert_eq!(changes.next().now_or_never(), None);
        changes.anything();
        assert_eq!(changes.next().now_or_never(), Some(None));
    }

    #[tokio::test]
    async fn whoever_waits_is_woken() {
        let changes = Changes::default();
        assert_eq!(changes.next().await, None);
        let told = tokio::join!(changes.next(), async { changes.product() }).0;
        assert_eq!(told, Some(Changed { products: true, reservations: Vec::new() }));
    }

    #[test]
    fn more_than_can_be_named_is_anything() {
        let changes = Changes::default();
        assert_eq!(changes.next().now_or_never(), Some(None));
        changes.facts(&events(0..NAMED_MAX as u64 + 1));
        assert_eq!(changes.next().now_or_never(), Some(None));
        changes.facts(&events(0..1));
        assert!(matches!(changes.next().now_or_never(), Some(Some(_))), "recording resumes");
    }

    #[test]
    fn whoever_does_not_ask_any_more_is_forgotten_in_time() {
        let changes = Changes::default();
        assert!(!changes.is_asked());
        assert_eq!(changes.next().now_or_never(), Some(None));
        changes.anything();
        assert!(changes.is_asked(), "the consumer may still poll");
        (0..=UNASKED_MAX).for_each(|_| changes.product());
        assert!(!changes.is_asked());
        assert_eq!(changes.next().now_or_never(), Some(None));
    }
}
