//! Tracks product and reservation changes on this node. One task, the consumer, collects the changes and
//! pushes updates to clients over server-sent event streams.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use engine::{Event, EventPayload, ReservationId};
use tokio::sync::Notify;
use tokio::time::Instant;

/// Maximum number of reservation ids to buffer (1 MB). On overflow, the consumer must assume that everything
/// changed.
pub(crate) const CHANGED_RESERVATIONS_MAX: usize = 65_536;
/// The consumer is assumed to be gone once this many changes have arrived in the `Invalidated` state. An
/// active consumer calls [`ChangeTracker::next`] ten times a second, which leaves that state much sooner.
const CHANGES_WHILE_INVALIDATED_MAX: usize = 10_000;
/// The consumer counts as idle if changes are waiting and it has taken none for this long. This node then
/// stops asking other nodes which of their reservations changed.
const POLL_GAP_MAX: Duration = Duration::from_secs(2);

/// Accumulator of changes, active from the first call to [`ChangeTracker::next`].
///
/// Supports a single consumer, because each call removes the changes that it returns.
#[derive(Debug, Default)]
pub struct ChangeTracker {
    state: Mutex<TrackerState>,
    consumer_wakeup: Notify,
}

#[derive(Debug, Default)]
enum TrackerState {
    /// No active consumer, so changes are not recorded.
    #[default]
    Inactive,
    /// Anything may have changed. Holds the number of changes since entering this state.
    Invalidated(usize),
    /// Holds the changes, and when the consumer last took any.
    Recording(LocalChanges, Instant),
}

/// Changes since the previous call to [`ChangeTracker::next`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LocalChanges {
    /// Whether any cached product changed.
    pub any_product_changed: bool,
    /// Reservations that changed. May contain duplicates.
    pub reservation_ids: Vec<ReservationId>,
}

impl ChangeTracker {
    /// Waits for changes since the previous call. Returns `None` if they were not recorded, in which case
    /// anything may have changed.
    pub async fn next(&self) -> Option<LocalChanges> {
        loop {
            if let Some(changes) = self.try_next() {
                return changes;
            }
            self.consumer_wakeup.notified().await;
        }
    }

    /// Non-blocking form of [`ChangeTracker::next`]. The outer `None` means that nothing has changed yet.
    fn try_next(&self) -> Option<Option<LocalChanges>> {
        let mut state = self.lock_state();
        match &mut *state {
            TrackerState::Recording(changes, _) if *changes == LocalChanges::default() => None,
            TrackerState::Recording(changes, taken_at) => {
                *taken_at = Instant::now();
                Some(Some(std::mem::take(changes)))
            }
            TrackerState::Inactive | TrackerState::Invalidated(_) => {
                *state = TrackerState::Recording(LocalChanges::default(), Instant::now());
                Some(None)
            }
        }
    }

    /// Returns whether a consumer is active. If this returns `false`, a caller may skip recording its
    /// changes. That caller must then call [`ChangeTracker::invalidate`], since a consumer may have started
    /// meanwhile.
    pub(crate) fn has_consumer(&self) -> bool {
        !matches!(*self.lock_state(), TrackerState::Inactive)
    }

    /// Returns whether the consumer is still polling: either no changes are waiting, or the consumer took
    /// some within `POLL_GAP_MAX`. The consumer polls only while clients have event streams open on this
    /// node.
    pub(crate) fn is_consumer_polling(&self) -> bool {
        matches!(&*self.lock_state(), TrackerState::Recording(changes, taken_at)
            if *changes == LocalChanges::default() || taken_at.elapsed() < POLL_GAP_MAX)
    }

    pub(crate) fn record_product_change(&self) {
        self.update(|changes| changes.any_product_changed = true);
    }

    pub(crate) fn record_reservations(&self, reservations: impl IntoIterator<Item = ReservationId>) {
        self.update(|changes| changes.reservation_ids.extend(reservations));
    }

    /// Notifies the consumer that anything may have changed.
    pub(crate) fn invalidate(&self) {
        let mut state = self.lock_state();
        if let TrackerState::Recording(..) = *state {
            *state = TrackerState::Invalidated(0);
            drop(state);
            self.consumer_wakeup.notify_one();
        }
    }

    fn update(&self, update: impl FnOnce(&mut LocalChanges)) {
        let mut state = self.lock_state();
        match &mut *state {
            TrackerState::Inactive => return,
            TrackerState::Invalidated(count) if *count >= CHANGES_WHILE_INVALIDATED_MAX => {
                *state = TrackerState::Inactive
            }
            TrackerState::Invalidated(count) => *count += 1,
            TrackerState::Recording(changes, _) => {
                update(changes);
                if changes.reservation_ids.len() > CHANGED_RESERVATIONS_MAX {
                    *state = TrackerState::Invalidated(0);
                }
            }
        }
        drop(state);
        self.consumer_wakeup.notify_one();
    }

    fn lock_state(&self) -> MutexGuard<'_, TrackerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the reservations that `events` refer to.
pub(crate) fn changed_reservations(events: &[Event]) -> impl Iterator<Item = ReservationId> {
    events.iter().filter_map(|event| match &event.payload {
        EventPayload::Reservation(view) => Some(view.id),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use engine::view::{ReservationStatus, ReservationView};
    use engine::{Money, ShardId, UnixMillis};
    use futures_util::FutureExt;

    use super::*;

    fn reservation_id(number: u64) -> ReservationId {
        ReservationId::new(ShardId(1), 1, number)
    }

    fn reservation_events(numbers: std::ops::Range<u64>) -> Vec<Event> {
        let event = |number| {
            let view = ReservationView {
                id: reservation_id(number),
                product: "x".parse().expect("valid id"),
                more_lines: Default::default(),
                buyer: "b".parse().expect("valid id"),
                charges: Default::default(),
                tax: Default::default(),
                quantity: 1,
                price: Money { amount: 1, currency: "usd".parse().expect("valid currency") },
                metadata: Default::default(),
                reference: None,
                status: ReservationStatus::Held,
                created_at: UnixMillis(1),
                expires_at: UnixMillis(2),
                order: None,
                pay_by: None,
                payment: None,
            };
            Event {
                sequence: number,
                occurred_at: UnixMillis(1),
                restore_id: engine::OmittedIfDefault(0),
                payload: EventPayload::Reservation(Box::new(view)),
            }
        };
        numbers.map(event).collect()
    }

    #[test]
    fn changes_are_delivered_once_after_first_poll() {
        let tracker = ChangeTracker::default();
        tracker.record_product_change();
        assert_eq!(tracker.next().now_or_never(), Some(None), "nothing is recorded before the first poll");
        assert_eq!(tracker.next().now_or_never(), None);
        tracker.record_reservations(changed_reservations(&reservation_events(1..3)));
        tracker.record_product_change();
        let expected = LocalChanges {
            any_product_changed: true,
            reservation_ids: vec![reservation_id(1), reservation_id(2)],
        };
        assert_eq!(tracker.next().now_or_never(), Some(Some(expected)));
        assert_eq!(tracker.next().now_or_never(), None);
        tracker.invalidate();
        assert_eq!(tracker.next().now_or_never(), Some(None));
    }

    #[tokio::test]
    async fn change_wakes_consumer() {
        let tracker = ChangeTracker::default();
        assert_eq!(tracker.next().await, None);
        let received = tokio::join!(tracker.next(), async { tracker.record_product_change() }).0;
        assert_eq!(received, Some(LocalChanges { any_product_changed: true, reservation_ids: Vec::new() }));
    }

    #[test]
    fn buffer_overflow_reports_that_anything_may_have_changed() {
        let tracker = ChangeTracker::default();
        assert_eq!(tracker.next().now_or_never(), Some(None));
        tracker.record_reservations(changed_reservations(&reservation_events(
            0..CHANGED_RESERVATIONS_MAX as u64 + 1,
        )));
        assert_eq!(tracker.next().now_or_never(), Some(None));
        tracker.record_reservations(changed_reservations(&reservation_events(0..1)));
        assert!(matches!(tracker.next().now_or_never(), Some(Some(_))), "recording resumes");
    }

    #[tokio::test(start_paused = true)]
    async fn consumer_that_leaves_changes_waiting_is_not_polling() {
        let tracker = ChangeTracker::default();
        assert!(!tracker.is_consumer_polling());
        tracker.next().await;
        tracker.record_product_change();
        assert!(tracker.is_consumer_polling());
        tokio::time::advance(POLL_GAP_MAX).await;
        assert!(!tracker.is_consumer_polling());
        tracker.next().await;
        tokio::time::advance(POLL_GAP_MAX).await;
        assert!(tracker.is_consumer_polling(), "no change is waiting");
    }

    #[test]
    fn idle_consumer_is_dropped() {
        let tracker = ChangeTracker::default();
        assert!(!tracker.has_consumer());
        assert_eq!(tracker.next().now_or_never(), Some(None));
        tracker.invalidate();
        assert!(tracker.has_consumer(), "the consumer may still poll");
        (0..=CHANGES_WHILE_INVALIDATED_MAX).for_each(|_| tracker.record_product_change());
        assert!(!tracker.has_consumer());
        assert_eq!(tracker.next().now_or_never(), Some(None));
    }
}
