//! Starting a provider payment.

use engine::command::Pay;
use engine::view::ReservationStatus;
use engine::{ConflictState, Done, PaymentMode, Refusal, ReservationId};

use super::payment_attempt::PaymentAttempt;
use super::refusals::Refusals;
use super::shop::Shop;
use super::{holds, orders};

/// The maximum number of payment attempts per reservation.
const PAYMENT_ATTEMPTS_MAX: usize = 3;

impl Shop {
    pub(crate) fn check_pay(&self, pay: &Pay, has_key: bool, refusals: &mut Refusals) {
        let Some(reservation) = self.visible(pay.reservation, pay.buyer.as_ref()) else {
            return refusals.add(Refusal::NotFound);
        };
        refusals.add_if(has_key && !self.is_below_key_limit(&reservation.buyer), Refusal::TooManyKeys);
        holds::check_status(reservation, &[ReservationStatus::Held], refusals);
        if reservation.status != ReservationStatus::Held {
            return;
        }
        let mode = self.products[&reservation.product].description.payment;
        let status = self.product_status(&reservation.product);
        let mode_mismatch = Refusal::Conflict(ConflictState::PaymentModeMismatch(status, mode));
        refusals.add_if(mode != PaymentMode::Provider, mode_mismatch);
        refusals.add_if(
            reservation.attempts.len() >= PAYMENT_ATTEMPTS_MAX,
            Refusal::Conflict(ConflictState::PaymentAttemptsExhausted),
        );
        orders::check_id_unused(self, pay.order, refusals);
    }

    pub(crate) fn start_payment(&mut self, id: ReservationId, payment: PaymentAttempt) -> Done {
        let reservation = self.reservations.get_mut(&id).expect("existence was checked earlier");
        reservation.attempts.push(payment);
        reservation.status = ReservationStatus::Paying;
        let attempt = u8::try_from(reservation.attempts.len()).expect("at most three payment attempts");
        Done::PaymentStarted { reservation: id, attempt }
    }
}
