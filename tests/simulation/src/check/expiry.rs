//! Checks hold expiry (I6): in virtual time, no hold expires early by more than 0.1% of its duration, or late
//! by more than a second while the cluster is healthy.
//!
//! A new leader gets the time from other nodes and cannot tell how long their messages were delayed. On slow
//! links, a hold that spans two elections may therefore expire early by up to one round trip. The check
//! allows nothing extra for a wrong wall clock.

use std::collections::{BTreeMap, BTreeSet};

use engine::view::{ReservationStatus, ReservationView};
use engine::{Event, EventPayload, ReservationId};

/// Maximum lateness in a healthy cluster, in addition to 0.1% of the hold's duration.
const LATENESS_MAX_MS: u64 = 1_000;
/// How long the cluster must be healthy before lateness is checked: enough for a new leader to be elected and
/// get the time from other nodes.
const HEALTHY_MIN_MS: u64 = 3_000;
/// Tolerance for rounding to milliseconds and for one message delay.
const ROUNDING_MS: u64 = 5;

/// The timing of every hold.
#[derive(Debug, Default)]
pub(crate) struct ExpiryCheck {
    /// When the client first requested each hold.
    requested_at: BTreeMap<ReservationId, u64>,
    /// When a replica first applied each hold.
    applied_at: BTreeMap<ReservationId, u64>,
    /// Reservations with a payment in progress.
    paying: BTreeSet<ReservationId>,
    /// When each reservation last returned to `Held` after a failed payment.
    resumed_at: BTreeMap<ReservationId, u64>,
    /// Largest message delay that a fault has allowed so far, in milliseconds.
    pub(crate) max_delay_ms: u64,
    /// Start of the current fault-free period, or `None` during a fault.
    pub(crate) healthy_since: Option<u64>,
    /// Number of holds that were checked for lateness.
    pub(crate) checked_count: u64,
}

impl ExpiryCheck {
    /// Records a request for a hold. Retries with the same id keep the first time.
    pub(crate) fn on_request(&mut self, reservation: ReservationId, now: u64) {
        self.requested_at.entry(reservation).or_insert(now);
    }

    /// Processes events applied at `now` and returns any violations.
    pub(crate) fn violations(&mut self, now: u64, events: &[Event]) -> Vec<String> {
        let mut violations = Vec::new();
        for event in events {
            let EventPayload::Reservation(view) = &event.payload else { continue };
            match view.status {
                ReservationStatus::Held => {
                    self.applied_at.entry(view.id).or_insert(now);
                    if self.paying.remove(&view.id) {
                        self.resumed_at.insert(view.id, now);
                    }
                }
                ReservationStatus::Paying => {
                    self.paying.insert(view.id);
                }
                ReservationStatus::Expired => violations.extend(self.check_expiry(now, view)),
                _ => {}
            }
        }
        violations
    }

    fn check_expiry(&mut self, now: u64, view: &ReservationView) -> Option<String> {
        let requested_at = *self.requested_at.get(&view.id)?;
        let duration = view.expires_at.since(view.created_at).0;
        let slack = duration / 1_000 + ROUNDING_MS;
        let (id, elapsed) = (view.id, now - requested_at);
        if elapsed + slack + 2 * self.max_delay_ms < duration {
            return Some(format!(
                "hold expiry (I6): hold {id} of {duration} ms expired early, {elapsed} ms after it was \
                 requested"
            ));
        }
        if self.paying.contains(&view.id) {
            // During a payment, the payment's deadline applies instead of the hold's.
            return None;
        }
        let applied_at = *self.applied_at.get(&view.id)?;
        // A payment may fail after the hold's original deadline.
        let due = (applied_at + duration).max(self.resumed_at.get(&view.id).copied().unwrap_or_default());
        let was_healthy = self.healthy_since.is_some_and(|since| since + HEALTHY_MIN_MS <= due);
        self.checked_count += u64::from(was_healthy);
        let lateness = now.saturating_sub(due);
        (was_healthy && lateness > LATENESS_MAX_MS + slack).then(|| {
            format!(
                "hold expiry (I6): hold {id} of {duration} ms expired {lateness} ms late in a healthy cluster"
            )
        })
    }
}
