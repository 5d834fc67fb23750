//! The reference model's commands on a hold: cancellation, payment and order creation. Tests compare the real
//! engine with this model.

use engine::command::{AbandonCheckout, AbandonPayment, Cancel, Checkout, Confirm, Pay};
use engine::saga::PaymentParams;
use engine::view::{PaymentError, ReservationStatus};
use engine::{
    BuyerId, CommandSuccess, ConflictingStatus, InvalidField, OrderId, PaymentMode, Refusal, ReservationId,
};

use super::model_shard::ModelShard;
use super::records::{DAY_MS, Order, OrderPayment, PaymentAttempt, PaymentStage, Reservation, add_millis};
use super::refusals::Refusals;

/// The maximum number of payment attempts per reservation, not counting attempts that ended with
/// `RequestFailed`.
const PAYMENT_ATTEMPTS_MAX: usize = 3;
/// The maximum number of payment attempts per reservation, counting every attempt.
const PAYMENT_ATTEMPTS_HARD_MAX: usize = 10;

impl ModelShard {
    pub(crate) fn check_cancel(&self, cancel: &Cancel, refusals: &mut Refusals) {
        let Some(reservation) = self.find_visible_reservation(cancel.reservation, cancel.buyer.as_ref())
        else {
            return refusals.add(Refusal::NotFound);
        };
        use ReservationStatus::{Cancelled, Held};
        check_status(reservation, &[Held, Cancelled], refusals);
    }

    pub(crate) fn cancel(&mut self, id: ReservationId) -> CommandSuccess {
        if self.reservations[&id].status == ReservationStatus::Held {
            self.finalize_reservation(id, ReservationStatus::Cancelled);
        }
        CommandSuccess::Cancelled(id)
    }

    pub(crate) fn check_checkout(
        &self,
        checkout: &Checkout,
        has_idempotency_key: bool,
        refusals: &mut Refusals,
    ) {
        let Some(reservation) = self.find_visible_reservation(checkout.reservation, checkout.buyer.as_ref())
        else {
            return refusals.add(Refusal::NotFound);
        };
        refusals.add_if(
            has_idempotency_key && !self.is_below_key_limit(&reservation.buyer),
            Refusal::TooManyKeys,
        );
        check_status(reservation, &[ReservationStatus::Held], refusals);
        self.check_external_payment(reservation, refusals);
        self.check_required_extra_charges_set(reservation, refusals);
    }

    pub(crate) fn checkout(&mut self, id: ReservationId) -> CommandSuccess {
        self.count_checkout(id);
        let reservation = self.reservations.get_mut(&id).expect("existence was checked earlier");
        reservation.status = ReservationStatus::Paying;
        CommandSuccess::CheckedOut { reservation: id, pay_by: reservation.final_payment_deadline() }
    }

    pub(crate) fn check_confirm(&self, confirm: &Confirm, refusals: &mut Refusals) {
        let Some(reservation) = self.find_visible_reservation(confirm.reservation, confirm.buyer.as_ref())
        else {
            return refusals.add(Refusal::NotFound);
        };
        let (paid, price) = (confirm.paid, reservation.price);
        let expected = price.amount;
        refusals.add_if(paid.amount != expected, Refusal::Invalid(InvalidField::Amount { expected }));
        refusals.add_if(paid.currency != price.currency, Refusal::Invalid(InvalidField::Currency));
        if self.is_paid_by(reservation, confirm) {
            return;
        }
        check_status(reservation, &[ReservationStatus::Held, ReservationStatus::Paying], refusals);
        if reservation.status.is_live() {
            self.check_external_payment(reservation, refusals);
            self.check_required_extra_charges_set(reservation, refusals);
            check_order_id_unused(self, confirm.order, refusals);
        }
    }

    pub(crate) fn confirm(&mut self, confirm: &Confirm) -> CommandSuccess {
        let id = confirm.reservation;
        if self.reservations[&id].status.is_live() {
            self.create_order(id, confirm.order, OrderPayment::External(confirm.payment.clone()));
        }
        CommandSuccess::Confirmed(id)
    }

    pub(crate) fn check_abandon_checkout(&self, abandon: &AbandonCheckout, refusals: &mut Refusals) {
        let Some(reservation) = self.find_visible_reservation(abandon.reservation, abandon.buyer.as_ref())
        else {
            return refusals.add(Refusal::NotFound);
        };
        check_status(reservation, &[ReservationStatus::Paying], refusals);
        self.check_external_payment(reservation, refusals);
    }

    pub(crate) fn abandon_checkout(&mut self, id: ReservationId) -> CommandSuccess {
        if self.now >= self.reservations[&id].expires_at {
            self.finalize_reservation(id, ReservationStatus::Expired);
            return CommandSuccess::CheckoutAbandonedAndExpired(id);
        }
        let reservation = self.reservations.get_mut(&id).expect("existence was checked earlier");
        reservation.status = ReservationStatus::Held;
        reservation.was_paying = self.is_state_machine_v6;
        CommandSuccess::CheckoutAbandoned(id)
    }

    /// Returns the reservation unless it belongs to another buyer.
    pub(crate) fn find_visible_reservation(
        &self,
        id: ReservationId,
        buyer: Option<&BuyerId>,
    ) -> Option<&Reservation> {
        self.reservations.get(&id).filter(|reservation| buyer.is_none_or(|buyer| *buyer == reservation.buyer))
    }

    /// Checks that the merchant may collect the payment itself (an external payment). Refuses if a payment
    /// through the payment provider was already attempted, or if the reservation is `Held` and its product
    /// must be paid through the provider.
    fn check_external_payment(&self, reservation: &Reservation, refusals: &mut Refusals) {
        if !reservation.status.is_live() {
            return;
        }
        let payment_mode = self.products[&reservation.product].terms.payment_mode;
        let is_held = reservation.status == ReservationStatus::Held;
        let has_attempts = !reservation.payment_attempts.is_empty();
        refusals.add_if(has_attempts, Refusal::Conflict(ConflictingStatus::Reservation(reservation.status)));
        let product_status = self.product_status(&reservation.product);
        let mode_mismatch =
            Refusal::Conflict(ConflictingStatus::PaymentModeMismatch(product_status, payment_mode));
        refusals.add_if(is_held && payment_mode == PaymentMode::Provider, mode_mismatch);
    }

    fn check_required_extra_charges_set(&self, reservation: &Reservation, refusals: &mut Refusals) {
        let is_missing = reservation.status == ReservationStatus::Held
            && self.products[&reservation.product].details.require_charges
            && reservation.extra_charges.is_none();
        refusals.add_if(is_missing, Refusal::Conflict(ConflictingStatus::ChargesRequired));
    }

    fn is_paid_by(&self, reservation: &Reservation, confirm: &Confirm) -> bool {
        let order_payment = reservation.order.map(|order| &self.orders[&order].payment);
        matches!(order_payment, Some(OrderPayment::External(payment)) if *payment == confirm.payment)
    }

    pub(crate) fn create_order(&mut self, reservation: ReservationId, id: OrderId, payment: OrderPayment) {
        self.finalize_reservation(reservation, ReservationStatus::Paid);
        let record = self.reservations.get_mut(&reservation).expect("the record exists");
        record.order = Some(id);
        let order = Order {
            reservation,
            product: record.product.clone(),
            buyer: record.buyer.clone(),
            quantity: record.quantity,
            price: record.price,
            sku: self.products[&record.product].details.sku.clone(),
            metadata: record.metadata.clone(),
            reference: record.reference.clone(),
            extra_charges: record.extra_charges.clone(),
            paid_amount: record.price.amount,
            return_quantities: Vec::new(),
            disputes: Vec::new(),
            sync_request_count: 0,
            answered_sync_request_count: 0,
            recent_webhook_event_ids: Vec::new(),
            payment,
            is_cancelled: false,
            is_restocked: false,
            created_at: self.now,
        };
        self.orders.insert(id, order);
    }

    /// Sets a reservation's final status and retains it for another day.
    pub(crate) fn finalize_reservation(&mut self, id: ReservationId, status: ReservationStatus) {
        let retained_until = add_millis(self.now, DAY_MS);
        let record = self.reservations.get_mut(&id).expect("the record exists");
        (record.status, record.retained_until) = (status, retained_until);
        match status {
            ReservationStatus::Paid => self.count_in_funnel(id, |funnel| &mut funnel.ordered),
            ReservationStatus::Expired => self.count_in_funnel(id, |funnel| &mut funnel.expired),
            _ => self.count_in_funnel(id, |funnel| &mut funnel.cancelled),
        }
        self.end_entries_of_hold(id);
    }

    pub(crate) fn check_pay(&self, pay: &Pay, has_idempotency_key: bool, refusals: &mut Refusals) {
        let Some(reservation) = self.find_visible_reservation(pay.reservation, pay.buyer.as_ref()) else {
            return refusals.add(Refusal::NotFound);
        };
        refusals.add_if(
            has_idempotency_key && !self.is_below_key_limit(&reservation.buyer),
            Refusal::TooManyKeys,
        );
        check_status(reservation, &[ReservationStatus::Held], refusals);
        check_expected_amount(&pay.params, reservation.price.amount, refusals);
        if reservation.status != ReservationStatus::Held {
            return;
        }
        let payment_mode = self.products[&reservation.product].terms.payment_mode;
        let product_status = self.product_status(&reservation.product);
        let mode_mismatch =
            Refusal::Conflict(ConflictingStatus::PaymentModeMismatch(product_status, payment_mode));
        refusals.add_if(payment_mode != PaymentMode::Provider, mode_mismatch);
        let is_request_failure =
            |payment: &&PaymentAttempt| matches!(payment.error, Some(PaymentError::RequestFailed(_)));
        let (attempt_count, request_failure_count) = (
            reservation.payment_attempts.len(),
            reservation.payment_attempts.iter().filter(is_request_failure).count(),
        );
        refusals.add_if(
            attempt_count - request_failure_count >= PAYMENT_ATTEMPTS_MAX
                || attempt_count >= PAYMENT_ATTEMPTS_HARD_MAX,
            Refusal::Conflict(ConflictingStatus::PaymentAttemptsExhausted),
        );
        self.check_required_extra_charges_set(reservation, refusals);
        check_order_id_unused(self, pay.order, refusals);
    }

    pub(crate) fn start_payment(&mut self, id: ReservationId, payment: PaymentAttempt) -> CommandSuccess {
        self.count_checkout(id);
        let reservation = self.reservations.get_mut(&id).expect("existence was checked earlier");
        let amount = self.is_state_machine_v2.then_some(reservation.price.amount);
        reservation.payment_attempts.push(PaymentAttempt { amount, ..payment });
        reservation.status = ReservationStatus::Paying;
        let attempt_number =
            u8::try_from(reservation.payment_attempts.len()).expect("at most ten payment attempts");
        CommandSuccess::PaymentStarted { reservation: id, attempt: attempt_number }
    }

    pub(crate) fn check_abandon_payment(&self, abandon: &AbandonPayment, refusals: &mut Refusals) {
        let Some(reservation) = self.find_visible_reservation(abandon.reservation, abandon.buyer.as_ref())
        else {
            return refusals.add(Refusal::NotFound);
        };
        check_status(reservation, &[ReservationStatus::Held, ReservationStatus::Paying], refusals);
        let last_attempt = reservation.payment_attempts.last();
        let is_allowed = last_attempt.is_some_and(|last| {
            last.stage == PaymentStage::RequiresAction || !last.stage.can_be_authorized()
        });
        let no_pending_action = Refusal::Conflict(ConflictingStatus::NoPendingAction(reservation.status));
        refusals.add_if(reservation.status.is_live() && !is_allowed, no_pending_action);
    }

    pub(crate) fn abandon_payment(&mut self, id: ReservationId) -> CommandSuccess {
        let reservation = self.reservations.get_mut(&id).expect("existence was checked earlier");
        let last_attempt = reservation.payment_attempts.last_mut().expect("existence was checked earlier");
        if last_attempt.stage == PaymentStage::RequiresAction {
            last_attempt.record_error(PaymentError::Cancelled);
            last_attempt.set_stage(PaymentStage::Cancelling);
            self.edge_cases.push("payment is abandoned".into());
        }
        CommandSuccess::Reservation(Box::new(self.reservation_view(id)))
    }
}

pub(crate) fn check_expected_amount(params: &PaymentParams, amount: u64, refusals: &mut Refusals) {
    let differs = params.options.expected_amount.is_some_and(|expected| expected != amount);
    refusals.add_if(differs, Refusal::AmountMismatch { amount });
}

/// Refuses a reservation whose status is not in `allowed`. An expired reservation always gets
/// `ReservationExpired`.
pub(crate) fn check_status(
    reservation: &Reservation,
    allowed: &[ReservationStatus],
    refusals: &mut Refusals,
) {
    if reservation.status == ReservationStatus::Expired {
        return refusals.add(Refusal::ReservationExpired);
    }
    refusals.add_if(
        !allowed.contains(&reservation.status),
        Refusal::Conflict(ConflictingStatus::Reservation(reservation.status)),
    );
}

pub(crate) fn check_order_id_unused(model: &ModelShard, id: OrderId, refusals: &mut Refusals) {
    if model.orders.contains_key(&id) {
        refusals.add(Refusal::Conflict(ConflictingStatus::Order(model.order_status(id))));
    }
}
