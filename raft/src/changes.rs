//! What changed on this node since somebody last asked: for whoever shows it to people as it changes.

use std::sync::{Mutex, MutexGuard, PoisonError};

use engine::{Event, Fact, ReservationId};
use tokio::sync::Notify;

/// How many reservations are named. If more change, whoever asks is told that anything may have changed. So what nobody fetches
/// takes a megabyte at most.
const NAMED_MAX: usize = 65_536;
/// After how many changes beyond that nobody seems to ask any more: those who do, do so ten times a second.
const UNASKED_MAX: usize = 10_000;

/// What changed, noted from the first question on. One asks: two would take each other's answers away.
#[derive(Debug, Default)]
pub struct Changes {
    noted: Mutex<Noted>,
    news: Notify,
}

/// What is known since the last question.
#[derive(Debug, Default)]
enum Noted {
    /// Nobody asks, or not any more.
    #[default]
    Nothing,
    /// Anything may have changed, and so often something did since.
    Anything(usize),
    These(Changed),
}

/// What changed since the question before.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changed {
    /// Whether some product on the board did.
    pub products: bool,
    /// The reservations that did, some of them more than once.
    pub reservations: Vec<ReservationId>,
}

impl Changes {
    /// Waits until something has changed since the question before. Nothing: that is not known, so anything may have.
    pub async fn next(&self) -> Option<Changed> {
        loop {
            if let Some(changed) = self.take() {
                return changed;
            }
            self.news.notified().await;
        }
    }

    /// What there is to tell, if there is.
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

    /// Whether anybody asks what changes. If nobody did, and somebody begins to meanwhile, tell them that
    /// [anything](Changes::anything) may have.
    pub(crate) fn is_asked(&self) -> bool {
        !matches!(*self.noted(), Noted::Nothing)
    }

    /// A product on the board changed.
    pub(crate) fn product(&self) {
        self.note(|changed| changed.products = true);
    }

    /// These facts came about.
    pub(crate) fn facts(&self, events: &[Event]) {
        let reservations = events.iter().filter_map(|event| match &event.fact {
            Fact::Reservation(view) => Some(view.id),
            _ => None,
        });
        self.note(|changed| changed.reservations.extend(reservations));
    }

    /// Anything may have changed.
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
                product: "x".parse().expect("an id"),
                buyer: "b".parse().expect("an id"),
                quantity: 1,
                price: Money { amount: 1, currency: "usd".parse().expect("a currency") },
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
        assert_eq!(changes.next().now_or_never(), Some(None), "before the first question nothing was noted");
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
        assert!(matches!(changes.next().now_or_never(), Some(Some(_))), "it is noted again from here on");
    }

    #[test]
    fn whoever_does_not_ask_any_more_is_forgotten_in_time() {
        let changes = Changes::default();
        assert!(!changes.is_asked());
        assert_eq!(changes.next().now_or_never(), Some(None));
        changes.anything();
        assert!(changes.is_asked(), "they may ask again in a moment");
        (0..=UNASKED_MAX).for_each(|_| changes.product());
        assert!(!changes.is_asked());
        assert_eq!(changes.next().now_or_never(), Some(None));
    }
}
