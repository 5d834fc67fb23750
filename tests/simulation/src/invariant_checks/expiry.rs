//! Checks that holds expire on time, measured in the simulation's virtual time. A hold may expire early by at
//! most 0.1% of its duration. In a healthy cluster, it may be at most a second late.
//!
//! On slow links, a hold that spans two elections may expire earlier still, by up to one round trip. The
//! cause is that a new leader gets the time from other nodes, and cannot tell how long their messages were
//! delayed. The check allows for this error, but not for a wrong wall clock.
//!
//! Also checks that a payment times out between its deadline and the end of a grace period. At the deadline,
//! the leader reads the payment from the payment provider once more. That read shows whether the buyer
//! finished 3-D Secure in time. If the buyer did, the payment must not time out before the grace period ends.
//!
//! A restored shard must neither create nor expire a hold until the operator resumes it.

use std::collections::{BTreeMap, BTreeSet};

use engine::view::{PaymentError, ReservationStatus, ReservationView};
use engine::{ApplyOutcome, Command, Event, EventPayload, ReservationId, ShardId, UnixMillis};

use super::reference_shard::LogEntryEffects;
use crate::timeline::RunTimeline;

/// Maximum lateness in a healthy cluster, in addition to 0.1% of the hold's duration.
const LATENESS_MAX_MS: u64 = 1_000;
/// How long the cluster must be healthy before lateness is checked: enough for a new leader to be elected and
/// get the time from other nodes.
const HEALTHY_PERIOD_MIN_MS: u64 = 3_000;
/// Tolerance for rounding to milliseconds and for one message delay.
const TIMING_TOLERANCE_MS: u64 = 5;
/// The grace period after a payment's deadline.
const PAYMENT_GRACE_MS: u64 = 30_000;

/// Records the timing of every hold and payment, and reports those that expire early or late.
#[derive(Debug, Default)]
pub(crate) struct ExpiryCheck {
    /// When the client first requested each hold.
    requested_at: BTreeMap<ReservationId, u64>,
    /// For each shard, the latest request time among the holds in its log. A shard creates some holds itself,
    /// for waitlisted buyers and draw winners. Such a hold has no request, so this time stands in for its
    /// request time. The hold cannot be older, because it comes later in the log.
    latest_requested_at: BTreeMap<ShardId, u64>,
    /// When a replica first applied each hold.
    applied_at: BTreeMap<ReservationId, u64>,
    /// Reservations with a payment in progress.
    paying_reservations: BTreeSet<ReservationId>,
    /// For each hold, the time at which it was last created, edited or resumed after a failed payment, and
    /// the deadline that it then had.
    held_at_and_deadline: BTreeMap<ReservationId, (u64, UnixMillis)>,
    /// When the buyer finished 3-D Secure, by reservation and payment attempt.
    authenticated_at: BTreeMap<(ReservationId, u8), u64>,
    /// The payment attempts whose timeout has been checked.
    checked_timeouts: BTreeSet<(ReservationId, u8)>,
    /// The restored shards that the operator has yet to resume.
    pub(super) paused_shards: BTreeSet<ShardId>,
    /// The groups whose sale is cancelled, which expires their holds with an external payment at once.
    pub(super) cancelled_groups: BTreeSet<String>,
    /// Largest message delay that a fault has allowed so far, in milliseconds.
    pub(crate) max_delay_ms: u64,
    /// When an operator had finished moving log time forward, and by how much. Earlier holds lose that time.
    pub(crate) time_step: Option<(u64, u64)>,
    /// Start of the current fault-free period, or `None` during a fault.
    pub(crate) healthy_since: Option<u64>,
    /// Number of holds that were checked for lateness.
    pub(crate) lateness_check_count: u64,
}

impl ExpiryCheck {
    /// Records a request for a hold. Retries with the same id keep the first time.
    pub(crate) fn on_request(&mut self, reservation: ReservationId, now: u64) {
        self.requested_at.entry(reservation).or_insert(now);
    }

    /// Records that the provider has accepted the buyer's response to a 3-D Secure challenge.
    pub(crate) fn on_authenticated(&mut self, reservation: ReservationId, attempt: u8, now: u64) {
        self.authenticated_at.entry((reservation, attempt)).or_insert(now);
    }

    /// Returns a violation if an entry of a paused shard changes a reservation. No client knows those of the
    /// backup, so only an expiry or a sale could do that.
    pub(super) fn check_pause(
        &mut self,
        now: u64,
        shard: ShardId,
        effects: &LogEntryEffects<'_>,
        timeline: &RunTimeline,
    ) -> Option<String> {
        if !self.paused_shards.contains(&shard) {
            return None;
        }
        let mut changed = effects.events.iter().filter_map(|event| match &event.payload {
            EventPayload::Reservation(view) => Some(view),
            _ => None,
        });
        let is_resumed = effects.batch.proposals.iter().zip(&effects.outcomes).any(|(proposal, outcome)| {
            matches!((&proposal.command, outcome), (Command::ResumeShard, ApplyOutcome::Done(_)))
        });
        if !is_resumed {
            return changed
                .next()
                .map(|view| format!("pause: shard {shard} is not resumed, but changed {view:?}"));
        }
        self.paused_shards.remove(&shard);
        timeline.increment("paused shards resumed");
        let expired = changed.filter(|view| view.status == ReservationStatus::Expired);
        timeline.increment_by("holds expired by a resume", expired.count() as u64);
        // The lateness of an overdue hold counts from now.
        let holds = self.held_at_and_deadline.iter_mut().filter(|(id, _)| id.shard() == shard);
        holds.for_each(|(_, (held_at, _))| *held_at = now);
        None
    }

    /// Processes events applied at `now` and returns any violations.
    pub(crate) fn check_events(&mut self, now: u64, events: &[Event]) -> Vec<String> {
        let mut violations = Vec::new();
        for event in events {
            let EventPayload::Reservation(view) = &event.payload else { continue };
            let latest_request_time = self.latest_requested_at.entry(view.id.shard()).or_default();
            *latest_request_time =
                (*latest_request_time).max(*self.requested_at.entry(view.id).or_insert(*latest_request_time));
            violations.extend(self.check_payment_timeout(now, event.occurred_at, view));
            match view.status {
                ReservationStatus::Held => {
                    self.applied_at.entry(view.id).or_insert(now);
                    self.paying_reservations.remove(&view.id);
                    self.held_at_and_deadline.insert(view.id, (now, view.expires_at));
                }
                ReservationStatus::Paying => {
                    self.paying_reservations.insert(view.id);
                }
                ReservationStatus::Expired => violations.extend(self.check_expiry(now, view)),
                _ => {}
            }
        }
        violations
    }

    fn check_expiry(&mut self, now: u64, view: &ReservationView) -> Option<String> {
        if self.cancelled_groups.contains(view.product.group()) && self.paying_reservations.contains(&view.id)
        {
            return None;
        }
        let requested_at = *self.requested_at.get(&view.id)?;
        let (held_at, expires_at) =
            self.held_at_and_deadline.get(&view.id).copied().unwrap_or((0, view.expires_at));
        let duration = expires_at.since(view.created_at).0;
        let slack = duration / 1_000 + TIMING_TOLERANCE_MS;
        let (id, elapsed) = (view.id, now - requested_at);
        if elapsed + slack + 2 * self.max_delay_ms + self.stepped_ms(requested_at) < duration {
            return Some(format!(
                "hold expiry (I6): hold {id} of {duration} ms expired early, {elapsed} ms after it was \
                 requested"
            ));
        }
        if self.paying_reservations.contains(&view.id) {
            // During a payment, the payment's deadline applies instead of the hold's.
            return None;
        }
        // Only the first event counts. A late change to a payment attempt repeats the status.
        let applied_at = self.applied_at.remove(&view.id)?;
        // A hold can be edited, or resume after a failed payment, when its deadline has already passed. Its
        // lateness then counts from that moment.
        let due = (applied_at + duration).max(held_at);
        let was_healthy = self.was_healthy(due);
        self.lateness_check_count += u64::from(was_healthy);
        let lateness = now.saturating_sub(due);
        (was_healthy && lateness > LATENESS_MAX_MS + slack).then(|| {
            format!(
                "hold expiry (I6): hold {id} of {duration} ms expired {lateness} ms late in a healthy cluster"
            )
        })
    }

    /// Checks the first event that shows a payment attempt as timed out. `event_time` is the event's time on
    /// the shard's replicated clock.
    fn check_payment_timeout(
        &mut self,
        now: u64,
        event_time: UnixMillis,
        view: &ReservationView,
    ) -> Option<String> {
        let payment =
            view.payment.as_ref().filter(|payment| payment.error == Some(PaymentError::TimedOut))?;
        let (id, attempt) = (view.id, payment.attempt);
        if !self.checked_timeouts.insert((id, attempt)) {
            return None;
        }
        // An attempt without an amount gets no grace period. It was started by version 1 of the shard's state
        // machine, which has none.
        let grace_end = payment.pay_by.0 + payment.amount.map_or(0, |_| PAYMENT_GRACE_MS);
        let lateness = event_time.0.saturating_sub(grace_end);
        let time_to_deadline_ms = payment.pay_by.since(view.created_at).0;
        let slack = time_to_deadline_ms / 1_000 + TIMING_TOLERANCE_MS + 2 * self.max_delay_ms;
        let requested_at = *self.requested_at.get(&id)?;
        let earliest_deadline =
            (requested_at + time_to_deadline_ms).saturating_sub(slack + self.stepped_ms(requested_at));
        let was_in_time = self.authenticated_at.get(&(id, attempt)).is_some_and(|at| *at < earliest_deadline);
        let problem = if event_time < payment.pay_by {
            "before its deadline"
        } else if event_time.0 < grace_end && was_in_time {
            "although the buyer finished 3-D Secure in time"
        } else if lateness > LATENESS_MAX_MS && self.was_healthy(now.saturating_sub(lateness)) {
            "after its grace period in a healthy cluster"
        } else {
            return None;
        };
        Some(format!(
            "payment timeout (I6): attempt {attempt} of {id} timed out {problem}: {event_time:?}, {payment:?}"
        ))
    }

    /// Returns how much time an operator's step may have taken from a hold.
    fn stepped_ms(&self, requested_at: u64) -> u64 {
        self.time_step.filter(|&(finished_at, _)| requested_at <= finished_at).map_or(0, |(_, millis)| millis)
    }

    /// Returns whether the current fault-free period began at least `HEALTHY_PERIOD_MIN_MS` before `due`.
    fn was_healthy(&self, due: u64) -> bool {
        self.healthy_since.is_some_and(|since| since + HEALTHY_PERIOD_MIN_MS <= due)
    }
}

#[cfg(test)]
mod tests {
    use engine::OmittedIfDefault;
    use engine::view::{PaymentStatus, PaymentView};

    use super::*;
    use crate::invariant_checks::fixtures::{reservation_event, sample_reservation};

    /// Returns an `ExpiryCheck` for a healthy cluster in which `hold` was created at time 0.
    fn expiry_check_with_hold(hold: &ReservationView) -> ExpiryCheck {
        let mut check = ExpiryCheck { healthy_since: Some(0), ..ExpiryCheck::default() };
        check.on_request(hold.id, 0);
        assert!(check.check_events(0, &[reservation_event(0, hold.clone())]).is_empty());
        check
    }

    #[test]
    fn hold_must_expire_at_its_edited_deadline() {
        let is_valid = |deadline, now| {
            let hold = sample_reservation(1, ReservationStatus::Held);
            let mut check = expiry_check_with_hold(&hold);
            check.check_events(
                100,
                &[reservation_event(100, ReservationView { expires_at: UnixMillis(deadline), ..hold })],
            );
            check
                .check_events(
                    now,
                    &[reservation_event(now, sample_reservation(1, ReservationStatus::Expired))],
                )
                .is_empty()
        };
        assert!(is_valid(9_000, 9_000) && is_valid(3_000, 3_000));
        assert!(
            !is_valid(9_000, 5_000) && !is_valid(3_000, 5_000),
            "the original deadline no longer applies"
        );
    }

    #[test]
    fn hold_that_the_shard_created_must_expire_on_time() {
        let is_valid = |now| {
            let mut check = expiry_check_with_hold(&sample_reservation(1, ReservationStatus::Held));
            check.check_events(100, &[reservation_event(0, sample_reservation(2, ReservationStatus::Held))]);
            check
                .check_events(
                    now,
                    &[reservation_event(now, sample_reservation(2, ReservationStatus::Expired))],
                )
                .is_empty()
        };
        assert!(is_valid(5_100) && !is_valid(4_000) && !is_valid(7_000));
    }

    #[test]
    fn repeated_expired_status_is_not_a_late_expiry() {
        let mut check = expiry_check_with_hold(&sample_reservation(1, ReservationStatus::Held));
        for now in [5_000, 9_000] {
            let event = reservation_event(now, sample_reservation(1, ReservationStatus::Expired));
            assert!(check.check_events(now, &[event]).is_empty(), "at {now}");
        }
    }

    #[test]
    fn payment_must_time_out_within_its_grace_period() {
        let is_valid = |authenticated_at, now| {
            let hold = sample_reservation(1, ReservationStatus::Paying);
            let mut check = expiry_check_with_hold(&hold);
            check.on_authenticated(hold.id, 1, authenticated_at);
            let payment = PaymentView {
                status: PaymentStatus::Cancelling,
                attempt: 1,
                amount: OmittedIfDefault(Some(100)),
                pay_by: UnixMillis(10_000),
                next_action: None,
                error: Some(PaymentError::TimedOut),
            };
            check
                .check_events(
                    now,
                    &[reservation_event(now, ReservationView { payment: Some(Box::new(payment)), ..hold })],
                )
                .is_empty()
        };
        assert!(is_valid(10_001, 10_100) && is_valid(10_001, 40_000));
        assert!(!is_valid(10_001, 9_999) && !is_valid(10_001, 42_000));
        assert!(!is_valid(9_000, 10_100), "the last read must have shown the result of 3-D Secure");
        assert!(is_valid(9_000, 40_000), "the provider may have been unreachable");
    }
}
