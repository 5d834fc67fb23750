//! The part of the tests' reference model that handles input from the payment provider: the reported results
//! of calls to the provider, and the provider's webhook events.

use engine::command::ProviderEvent;
use engine::saga::{PaymentTaskReport, ProviderResult};
use engine::view::{CaptureStatus, PaymentError, RefundStatus, ReservationStatus};
use engine::{ConflictingStatus, ProviderErrorCode, ProviderEventId, RefundId, Refusal, ReservationId};

use super::model_shard::ModelShard;
use super::payment_transitions::Transition;
use super::records::{DAY_MS, OrderPayment, PaymentAttempt, PaymentStage, Reservation, add_millis};
use super::refusals::Refusals;

/// The number of provider event ids kept per reservation to detect duplicates.
const RECENT_EVENT_IDS_MAX: usize = 16;

impl ModelShard {
    pub(crate) fn payment_attempt(
        &self,
        id: ReservationId,
        attempt: u8,
    ) -> Option<(&Reservation, &PaymentAttempt)> {
        let reservation = self.reservations.get(&id)?;
        Some((reservation, reservation.payment_attempts.get(usize::from(attempt).checked_sub(1)?)?))
    }

    pub(crate) fn check_task_report(&self, report: &PaymentTaskReport, refusals: &mut Refusals) {
        let Some((reservation, payment)) = self.payment_attempt(report.reservation, report.attempt) else {
            return refusals.add(Refusal::NotFound);
        };
        let is_refused = match Transition::lookup(payment, &report.result) {
            Transition::TimedOut => {
                self.now < payment.authorization_deadline(reservation.final_payment_deadline())
            }
            transition => transition == Transition::Refused,
        };
        refusals.add_if(is_refused, Refusal::Conflict(ConflictingStatus::Reservation(reservation.status)));
    }

    pub(crate) fn apply_task_report(&mut self, report: &PaymentTaskReport) {
        let (id, attempt) = (report.reservation, report.attempt);
        let transition = Transition::lookup(self.payment_attempt_mut(id, attempt), &report.result);
        let now = self.now;
        match transition {
            Transition::Refused => unreachable!("invalid reports are refused before this point"),
            Transition::Unchanged => {}
            Transition::ToStage(stage) => self.advance_payment(id, attempt, stage, &report.result),
            Transition::Created(intent) => {
                let payment = self.payment_attempt_mut(id, attempt);
                payment.intent = Some(intent);
                payment.set_stage(PaymentStage::Created);
            }
            Transition::Fail(stage, error) => {
                let payment = self.payment_attempt_mut(id, attempt);
                error.into_iter().for_each(|error| payment.record_error(error));
                payment.set_stage(stage);
                self.revert_to_held_or_expire(id, attempt);
            }
            Transition::CreateOrder(stage) => {
                self.create_order_or_undo_payment(id, attempt, stage);
                if let Some(order) = self.reservations[&id].order.filter(|_| stage == PaymentStage::Captured)
                {
                    self.record_partial_capture(id, &report.result);
                    self.request_sync(order);
                }
            }
            Transition::TimedOut => {
                let payment = self.payment_attempt_mut(id, attempt);
                payment.record_error(PaymentError::TimedOut);
                payment.set_stage(PaymentStage::Cancelling);
                self.edge_cases.push("final check times a payment out".into());
            }
            Transition::Captured => {
                self.payment_attempt_mut(id, attempt).set_stage(PaymentStage::Captured);
                self.set_capture_status(id, CaptureStatus::Captured);
                self.record_partial_capture(id, &report.result);
            }
            Transition::CaptureFailed(stage, code) => self.fail_capture(id, attempt, stage, &code),
            Transition::CompensationCreated(refund) => {
                self.payment_attempt_mut(id, attempt).compensating_refund_id = Some(refund)
            }
            Transition::Compensated => {
                let payment = self.payment_attempt_mut(id, attempt);
                payment.compensated_at = now;
                payment.set_stage(PaymentStage::Closed);
                self.revert_to_held_or_expire(id, attempt);
            }
            Transition::CompensationFailed => {
                let payment = self.payment_attempt_mut(id, attempt);
                payment.compensating_refund_id = None;
                payment.set_stage(PaymentStage::Compensating);
            }
        }
        let payment = self.payment_attempt_mut(id, attempt);
        payment.handled_event_count =
            payment.handled_event_count.max(report.last_seen_event.min(payment.received_event_count));
    }

    fn advance_payment(
        &mut self,
        id: ReservationId,
        attempt: u8,
        stage: PaymentStage,
        result: &ProviderResult,
    ) {
        let now = self.now;
        let payment = self.payment_attempt_mut(id, attempt);
        payment.set_stage(stage);
        if stage == PaymentStage::Started {
            payment.started_at = Some(now);
        }
        match result {
            ProviderResult::ActionRequired(action) => payment.next_action = Some(action.clone()),
            ProviderResult::StartedWithWindow(window) => payment.authorization_window_ms = Some(window.0),
            _ => {}
        }
    }

    fn record_partial_capture(&mut self, id: ReservationId, result: &ProviderResult) {
        if let (ProviderResult::PartiallyCaptured(amount), Some(order)) =
            (result, self.reservations[&id].order)
        {
            let order = self.order_mut(order);
            order.paid_amount = order.paid_amount.min(*amount);
        }
    }

    fn is_waiting_for_attempt(&self, id: ReservationId, attempt: u8) -> bool {
        let reservation = &self.reservations[&id];
        reservation.status == ReservationStatus::Paying
            && reservation.payment_attempts.len() == usize::from(attempt)
    }

    /// Returns the reservation to `Held`, or expires it if its expiry time has passed. Does nothing unless
    /// the reservation is waiting for this payment attempt.
    pub(crate) fn revert_to_held_or_expire(&mut self, id: ReservationId, attempt: u8) {
        if !self.is_waiting_for_attempt(id, attempt) {
            return;
        }
        if self.now < self.reservations[&id].expires_at {
            let reservation = self.reservations.get_mut(&id).expect("the record exists");
            reservation.status = ReservationStatus::Held;
            reservation.was_paying = self.is_state_machine_v6;
        } else {
            self.finalize_reservation(id, ReservationStatus::Expired);
        }
    }

    fn create_order_or_undo_payment(&mut self, id: ReservationId, attempt: u8, stage: PaymentStage) {
        let is_waiting = self.is_waiting_for_attempt(id, attempt);
        let order = self.payment_attempt_mut(id, attempt).order;
        if !is_waiting || self.orders.contains_key(&order) {
            self.edge_cases.push(format!("cannot create an order for a payment that is {stage:?}"));
            let payment = self.payment_attempt_mut(id, attempt);
            payment.record_error(PaymentError::Cancelled);
            return payment.set_stage(match stage {
                PaymentStage::Captured => PaymentStage::Compensating,
                _ => PaymentStage::Cancelling,
            });
        }
        let payment = self.payment_attempt_mut(id, attempt);
        payment.set_stage(stage);
        let intent = payment.intent.clone().expect("the intent is recorded before authorization");
        let (is_captured, payment) = (stage == PaymentStage::Captured, payment.clone());
        if self.now >= payment.authorization_deadline(self.reservations[&id].final_payment_deadline()) {
            self.edge_cases.push("final check finds an authorization".into());
        }
        let capture = if is_captured { CaptureStatus::Captured } else { CaptureStatus::Pending };
        self.create_order(id, order, OrderPayment::Provider { intent, attempt, capture });
    }

    /// Cancels the order, restocks its units and fails the refunds that were waiting for the capture.
    fn fail_capture(
        &mut self,
        id: ReservationId,
        attempt: u8,
        stage: PaymentStage,
        code: &ProviderErrorCode,
    ) {
        let retained_until = add_millis(self.now, DAY_MS);
        let payment = self.payment_attempt_mut(id, attempt);
        payment.record_error(PaymentError::CaptureFailed(code.clone()));
        payment.set_stage(stage);
        let reservation = self.reservations.get_mut(&id).expect("the record exists");
        reservation.retained_until = retained_until;
        let order_id = reservation.order.expect("an authorized payment has an order");
        let order = self.orders.get_mut(&order_id).expect("the record exists");
        (order.is_cancelled, order.is_restocked) = (true, true);
        for refund in self.refunds.values_mut().filter(|refund| refund.order == order_id) {
            (refund.status, refund.error) = (RefundStatus::Failed, Some(code.clone()));
        }
        self.set_capture_status(id, CaptureStatus::Failed);
    }

    fn set_capture_status(&mut self, id: ReservationId, status: CaptureStatus) {
        let order = self.reservations[&id].order.expect("an authorized payment has an order");
        let order = self.orders.get_mut(&order).expect("the record exists");
        let OrderPayment::Provider { capture, .. } = &mut order.payment else {
            unreachable!("the order was paid through the provider")
        };
        *capture = status;
    }

    pub(crate) fn check_provider_event(&self, provider_event: &ProviderEvent, refusals: &mut Refusals) {
        let exists = match provider_event.refund {
            Some(refund) => self.refunds.get(&refund).is_some_and(|refund| {
                let order = &self.orders[&refund.order];
                order.reservation == provider_event.reservation
                    && matches!(order.payment, OrderPayment::Provider { .. })
            }),
            None => self.payment_attempt(provider_event.reservation, 1).is_some(),
        };
        refusals.add_if(!exists, Refusal::NotFound);
    }

    /// Records a webhook event, unless it is a duplicate. An event about a payment increments that payment
    /// attempt's `received_event_count`. The provider is polled for an attempt while that count exceeds
    /// `handled_event_count`.
    pub(crate) fn apply_provider_event(&mut self, provider_event: &ProviderEvent) {
        if let Some(refund) = provider_event.refund {
            return self.apply_refund_event(refund, &provider_event.event);
        }
        let reservation =
            self.reservations.get_mut(&provider_event.reservation).expect("existence was checked earlier");
        if !insert_recent_event(&mut reservation.recent_webhook_event_ids, &provider_event.event) {
            return self.edge_cases.push("duplicate provider event".into());
        }
        let matching_index = reservation
            .payment_attempts
            .iter()
            .position(|payment| provider_event.intent.is_some() && payment.intent == provider_event.intent);
        let last = reservation.payment_attempts.len() - 1;
        reservation.payment_attempts[matching_index.unwrap_or(last)].received_event_count += 1;
    }

    /// Records a webhook event about a refund. Unless the event is a duplicate, also schedules a new read of
    /// the order's payment from the provider in two cases: the provider refused the refund, or someone may
    /// have changed the payment directly at the provider.
    fn apply_refund_event(&mut self, id: RefundId, event: &ProviderEventId) {
        let refund = self.refunds.get_mut(&id).expect("existence was checked earlier");
        let (order_id, order) = (refund.order, &self.orders[&refund.order]);
        let is_refused = refund.status == RefundStatus::Failed && refund.provider_refund_id.is_none();
        let may_have_changed = order.sync_request_count > 0 || order.paid_amount < order.price.amount;
        let is_new = insert_recent_event(&mut refund.recent_webhook_event_ids, event);
        refund.received_event_count += u64::from(is_new);
        if is_new && (is_refused || may_have_changed) {
            self.request_sync(order_id);
        }
    }

    pub(crate) fn payment_attempt_mut(&mut self, id: ReservationId, attempt: u8) -> &mut PaymentAttempt {
        let reservation = self.reservations.get_mut(&id).expect("existence was checked earlier");
        &mut reservation.payment_attempts[usize::from(attempt) - 1]
    }
}

pub(crate) fn insert_recent_event(recent_ids: &mut Vec<ProviderEventId>, event: &ProviderEventId) -> bool {
    if recent_ids.contains(event) {
        return false;
    }
    recent_ids.push(event.clone());
    if recent_ids.len() > RECENT_EVENT_IDS_MAX {
        recent_ids.remove(0);
    }
    true
}
