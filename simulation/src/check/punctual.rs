//! Checks I6: measured in virtual time, no hold expires early by more than 0.1% of its duration, or late by
//! more than a second while the cluster is healthy.
//!
//! A new leader gets the time from other nodes and cannot tell how long their messages were delayed. On slow
//! links, a hold that spans two elections may therefore expire early by up to one round trip. A wrong wall
//! clock earns no extra tolerance.

use std::collections::{BTreeMap, BTreeSet};

use engine::view::{ReservationStatus, ReservationView};
use engine::{Event, Fact, ReservationId};

/// Maximum lateness in a healthy cluster, in addition to 0.1% of the hold's duration.
const LATE_MAX: u64 = 1_000;
/// How long the cluster must be healthy before lateness is checked: enough to elect a leader and anchor its
/// clock.
const WELL_FOR: u64 = 3_000;
/// Tolerance for rounding to milliseconds and for one message delay.
const ROUNDING: u64 = 5;

/// The timing of every hold.
#[derive(Debug, Default)]
pub(crate) struct Punctual {
    /// When the client first requested each hold.
    asked: BTreeMap<ReservationId, u64>,
    /// When a replica first applied each hold.
    begun: BTreeMap<ReservationId, u64>,
    /// Reservations with a payment in progress.
    paying: BTreeSet<ReservationId>,
    /// When each reservation last returned to `Held` after a failed payment.
    resumed: BTreeMap<ReservationId, u64>,
    /// Largest message delay that a fault has allowed so far, in milliseconds.
    pub(crate) slowest: u64,
    /// Start of the current fault-free period, or `None` during a fault.
    pub(crate) well_since: Option<u64>,
    /// Number of holds that were checked for lateness.
    pub(crate) timed: u64,
}

impl Punctual {
    /// Records a request for a hold. Retries with the same id keep the first time.
    pub(crate) fn asked(&mut self, reservation: ReservationId, now: u64) {
        self.asked.entry(reservation).or_insert(now);
    }

    /// Processes events applied at `now` and returns any violations.
    pub(crate) fn violations(&mut self, now: u64, events: &[Event]) -> Vec<String> {
        let mut violations = Vec::new();
        for event in events {
            let Fact::Reservation(view) = &event.fact else { continue };
            match view.status {
                ReservationStatus::Held => {
                    self.begun.entry(view.id).or_insert(now);
                    if self.paying.remove(&view.id) {
                        self.resumed.insert(view.id, now);
                    }
                }
                ReservationStatus::Paying => {
                    self.paying.insert(view.id);
                }
                ReservationStatus::Expired => violations.extend(self.ended(now, view)),
                _ => {}
            }
        }
        violations
    }

    fn ended(&mut self, now: u64, view: &ReservationView) -> Option<String> {
        let asked = *self.asked.get(&view.id)?;
        let length = view.expires_at.since(view.created_at).0;
        let slack = length / 1_000 + ROUNDING;
        let (id, lasted) = (view.id, now - asked);
        if lasted + slack + 2 * self.slowest < length {
            return Some(format!(
                "I6: hold {id} of {length} ms expired early, {lasted} ms after it was requested"
            ));
        }
        if self.paying.contains(&view.id) {
            // During a payment, the payment's deadline applies instead of the hold's.
            return None;
        }
        let begun = *self.begun.get(&view.id)?;
        // A payment may fail after the hold's original deadline.
        let due = (begun + length).max(self.resumed.get(&view.id).copied().unwrap_or_default());
        let was_well = self.well_since.is_some_and(|since| since + WELL_FOR <= due);
        self.timed += u64::from(was_well);
        let late = now.saturating_sub(due);
        (was_well && late > LATE_MAX + slack)
            .then(|| format!("I6: hold {id} of {length} ms expired {late} ms late in a healthy cluster"))
    }
}
