//! Advances time in the engine's reference model: fires timeouts and purges expired records.

use engine::view::{PaymentError, ReservationStatus};
use engine::{ReservationId, UnixMillis};

use super::model_shard::ModelShard;
use super::records::{DAY_MS, PaymentAttempt, PaymentStage, REFUND_RECHECK_PERIOD_MS, add_millis};

impl ModelShard {
    /// Advances time to `now`, never backwards. Everything due by then takes effect at the new time.
    pub(crate) fn advance_time(&mut self, now: UnixMillis) {
        let has_changed =
            now > self.now || self.next_timeout().is_some_and(|(deadline, _)| deadline <= self.now);
        self.now = self.now.max(now);
        self.purge_expired();
        while let Some((deadline, id)) = self.next_timeout().filter(|&(deadline, _)| deadline <= self.now) {
            self.fire_timeout(deadline, id);
        }
        if has_changed {
            self.advance_access();
        }
    }

    /// Returns the earliest deadline of any reservation or its payment, and the id of that reservation.
    /// Nothing times out while the shard is paused.
    pub(crate) fn next_timeout(&self) -> Option<(UnixMillis, ReservationId)> {
        let timeouts =
            self.reservations.iter().filter_map(|(&id, reservation)| Some((reservation.deadline()?, id)));
        timeouts.min().filter(|_| !self.is_paused)
    }

    /// Returns the future opening and closing times of all sales.
    pub(crate) fn sale_window_times(&self) -> impl Iterator<Item = UnixMillis> {
        let unarchived_products = self.products.values().filter(|product| !product.is_archived);
        let times = unarchived_products.flat_map(|product| {
            [Some(product.terms.opens_at), product.terms.closes_at].into_iter().flatten()
        });
        times.filter(|&at| at > self.now)
    }

    fn purge_expired(&mut self) {
        let now = self.now;
        if self.idempotency_records.iter().any(|record| record.expires_at() == now) {
            self.edge_cases.push("idempotency record expires exactly on time".into());
        }
        self.idempotency_records.retain(|record| record.expires_at() > now);
        self.reservations.retain(|_, reservation| {
            if reservation.status.is_live() || reservation.retained_until > now {
                return true;
            }
            let has_unfinished_payment =
                reservation.payment_attempts.iter().any(|payment| payment_may_change(payment, now));
            let timing_suffix = if reservation.retained_until == now { " exactly on time" } else { "" };
            self.edge_cases.push(format!(
                "reservation is {}{timing_suffix}",
                if has_unfinished_payment { "retained" } else { "purged" }
            ));
            reservation.retained_until = add_millis(now, DAY_MS);
            has_unfinished_payment
        });
    }

    fn fire_timeout(&mut self, deadline: UnixMillis, id: ReservationId) {
        let reservation = self.reservations.get_mut(&id).expect("existence was checked earlier");
        let release_by = reservation.final_payment_deadline();
        let is_final = reservation.status == ReservationStatus::Held || deadline >= release_by;
        let (label, expected_deadline) = (
            format!("{:?}, {}", reservation.status, stage_label(reservation.payment_attempts.last())),
            reservation.deadline(),
        );
        self.edge_cases.push(format!("timeout: {label}{}", if is_final { ", final" } else { "" }));
        if deadline == self.now {
            self.edge_cases.push("timeout fires exactly on time".into());
        }
        assert_eq!(expected_deadline, Some(deadline), "the timeout should match the reservation's deadline");
        if reservation.status == ReservationStatus::Paying
            && let Some(last) = reservation.payment_attempts.last_mut()
        {
            if last.restored_grace_ends_at == Some(deadline) {
                self.edge_cases.push("payment from the backup times out".into());
            }
            time_out_attempt(last, is_final);
        }
        if is_final {
            return self.finalize_reservation(id, ReservationStatus::Expired);
        }
        let attempt_count =
            u8::try_from(reservation.payment_attempts.len()).expect("at most ten payment attempts");
        if reservation.payment_attempts.last().is_some_and(|last| last.stage == PaymentStage::Closed) {
            self.revert_to_held_or_expire(id, attempt_count);
        }
    }
}

/// Returns whether a payment attempt can still change. A reservation with such an attempt is not purged.
fn payment_may_change(payment: &PaymentAttempt, now: UnixMillis) -> bool {
    let refund_may_fail = payment.compensating_refund_id.is_some()
        && now < add_millis(payment.compensated_at, REFUND_RECHECK_PERIOD_MS);
    match payment.stage {
        PaymentStage::Captured => false,
        PaymentStage::Closed => {
            (payment.received_event_count > payment.handled_event_count && payment.intent.is_some())
                || refund_may_fail
        }
        _ => true,
    }
}

/// Times out the last payment attempt. Without a payment intent, the attempt becomes `Closed`. With an
/// intent, it becomes `Cancelling`, or `Unsettled` at the final deadline.
fn time_out_attempt(last_attempt: &mut PaymentAttempt, is_final: bool) {
    let next_stage = if is_final { PaymentStage::Unsettled } else { PaymentStage::Cancelling };
    if last_attempt.stage.can_be_authorized() {
        last_attempt.record_error(PaymentError::TimedOut);
        last_attempt.set_stage(if last_attempt.intent.is_some() { next_stage } else { PaymentStage::Closed });
    } else if last_attempt.stage == PaymentStage::Cancelling {
        last_attempt.set_stage(next_stage);
    }
}

fn stage_label(last_attempt: Option<&PaymentAttempt>) -> String {
    last_attempt.map_or("no attempt".into(), |last| format!("{:?}", last.stage))
}
