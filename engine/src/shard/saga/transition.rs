//! Moves a payment attempt to its next stage, given the result of a call to the payment provider. The parent
//! module lists the valid transitions.

use super::{InvalidTransition, TransitionResult};
use crate::containers::StorageSlot;
use crate::shard::context::ApplyContext;
use crate::state::orders::saga::{PaymentAttempt, PaymentStage, Saga};
use crate::types::marks::PaymentMarks;
use crate::types::saga::{PaymentTaskReport, ProviderResult};
use crate::types::view::{PaymentError, ReservationStatus};
use crate::types::{DurationMillis, IntentId};

impl ApplyContext<'_> {
    /// Applies the result of a provider call to the payment attempt that `report` names. Emits a reservation
    /// event if clients can see a change.
    pub(in crate::shard) fn apply_report(
        &mut self,
        reservation_slot: StorageSlot,
        report: &PaymentTaskReport,
    ) -> TransitionResult {
        let attempt_number = report.attempt;
        let old_view = self.shard.reservation_view(reservation_slot);
        let old_event_count = self.reservation_event_count;
        self.apply_provider_result(reservation_slot, attempt_number, &report.result, &report.marks)?;
        if self.payment_attempt(reservation_slot, attempt_number)?.event_counter.pending_event().is_some() {
            self.change_payment_attempt(reservation_slot, attempt_number, |payment| {
                payment.event_counter.mark_polled(report.last_seen_event)
            });
        }
        if self.reservation_event_count == old_event_count
            && self.shard.reservation_view(reservation_slot) != old_view
        {
            self.emit_reservation_event(reservation_slot);
        }
        Ok(())
    }

    fn apply_provider_result(
        &mut self,
        reservation_slot: StorageSlot,
        attempt_number: u8,
        result: &ProviderResult,
        marks: &PaymentMarks,
    ) -> TransitionResult {
        match result {
            ProviderResult::Started => self.on_started(reservation_slot, attempt_number, None),
            ProviderResult::StartedWithWindow(window) => {
                self.on_started(reservation_slot, attempt_number, Some(*window))
            }
            ProviderResult::TimedOut => self.on_timeout_reported(reservation_slot, attempt_number),
            ProviderResult::Created(intent) => self.on_created(reservation_slot, attempt_number, intent),
            ProviderResult::Rejected(code) => {
                self.on_declined(reservation_slot, attempt_number, PaymentError::Declined(code.clone()), true)
            }
            ProviderResult::RequestFailed(code) => self.on_declined(
                reservation_slot,
                attempt_number,
                PaymentError::RequestFailed(code.clone()),
                true,
            ),
            ProviderResult::Declined(code) => self.on_declined(
                reservation_slot,
                attempt_number,
                PaymentError::Declined(code.clone()),
                false,
            ),
            ProviderResult::ActionRequired(action) => self.on_authorization_pending(
                reservation_slot,
                attempt_number,
                PaymentStage::RequiresAction(action.clone()),
            ),
            ProviderResult::Processing => {
                self.on_authorization_pending(reservation_slot, attempt_number, PaymentStage::Processing)
            }
            ProviderResult::Authorized { capture_before } => {
                self.on_authorized(reservation_slot, attempt_number, *capture_before, None, marks)
            }
            ProviderResult::CardAuthorized { capture_before, card } => {
                self.on_authorized(reservation_slot, attempt_number, *capture_before, Some(card), marks)
            }
            ProviderResult::Cancelled => self.on_cancelled(reservation_slot, attempt_number),
            ProviderResult::Captured => self.on_captured(reservation_slot, attempt_number, None, marks),
            ProviderResult::PartiallyCaptured(0) => Err(InvalidTransition),
            ProviderResult::PartiallyCaptured(amount) => {
                self.on_captured(reservation_slot, attempt_number, Some(*amount), marks)
            }
            ProviderResult::CaptureFailed(code) => {
                self.on_capture_failed(reservation_slot, attempt_number, code)
            }
            ProviderResult::CompensationCreated(refund) => {
                self.on_compensation_created(reservation_slot, attempt_number, refund)
            }
            ProviderResult::Compensated => self.on_compensated(reservation_slot, attempt_number),
            ProviderResult::CompensationFailed(_) => {
                self.on_compensation_failed(reservation_slot, attempt_number)
            }
            ProviderResult::Unchanged => Ok(()),
            ProviderResult::RefundCreated(..)
            | ProviderResult::RefundSucceeded(_)
            | ProviderResult::RefundFailed(..)
            | ProviderResult::RefundReduced(..)
            | ProviderResult::RefundUnknown(_)
            | ProviderResult::PaymentObserved(_)
            | ProviderResult::PaidInTestMode(_)
            | ProviderResult::RefundUnchanged(_) => Err(InvalidTransition),
        }
    }

    fn on_started(
        &mut self,
        reservation_slot: StorageSlot,
        attempt_number: u8,
        authorization_window: Option<DurationMillis>,
    ) -> TransitionResult {
        if self.attempt_stage(reservation_slot, attempt_number)? != PaymentStage::Queued {
            return Err(InvalidTransition);
        }
        let now = self.now();
        self.change_payment_attempt(reservation_slot, attempt_number, |payment| {
            payment.started_at = Some(now);
            payment.step_started_at = now;
            payment.settings.0.authorization_window = authorization_window;
            payment.set_stage(PaymentStage::Started);
        });
        Ok(())
    }

    fn on_created(
        &mut self,
        reservation_slot: StorageSlot,
        attempt_number: u8,
        intent: &IntentId,
    ) -> TransitionResult {
        let payment = self.payment_attempt(reservation_slot, attempt_number)?;
        match (&payment.intent, &payment.stage) {
            (Some(recorded_intent), _) if recorded_intent == intent => Ok(()),
            (None, PaymentStage::Started) => {
                self.change_payment_attempt(reservation_slot, attempt_number, |payment| {
                    payment.intent = Some(intent.clone());
                    payment.set_stage(PaymentStage::Created);
                });
                Ok(())
            }
            _ => Err(InvalidTransition),
        }
    }

    fn on_authorization_pending(
        &mut self,
        reservation_slot: StorageSlot,
        attempt_number: u8,
        stage: PaymentStage,
    ) -> TransitionResult {
        match self.attempt_stage(reservation_slot, attempt_number)? {
            PaymentStage::Created | PaymentStage::Processing | PaymentStage::RequiresAction(_) => {
                self.change_payment_attempt(reservation_slot, attempt_number, |payment| {
                    payment.set_stage(stage)
                });
                Ok(())
            }
            _ => Err(InvalidTransition),
        }
    }

    fn on_cancelled(&mut self, reservation_slot: StorageSlot, attempt_number: u8) -> TransitionResult {
        match self.attempt_stage(reservation_slot, attempt_number)? {
            PaymentStage::Created
            | PaymentStage::Processing
            | PaymentStage::RequiresAction(_)
            | PaymentStage::Cancelling => {
                self.change_payment_attempt(reservation_slot, attempt_number, |payment| {
                    payment.fail(PaymentStage::Closed, PaymentError::Cancelled)
                });
                self.revert_to_held_or_expire(reservation_slot, attempt_number);
            }
            PaymentStage::Declined | PaymentStage::Unsettled => {
                self.change_payment_attempt(reservation_slot, attempt_number, |payment| {
                    payment.set_stage(PaymentStage::Closed)
                });
            }
            PaymentStage::Authorized => {
                self.fail_capture(
                    reservation_slot,
                    attempt_number,
                    &super::capture::cancelled_error_code(),
                    PaymentStage::Closed,
                );
            }
            PaymentStage::Closed
                if self.payment_attempt(reservation_slot, attempt_number)?.intent.is_some() => {}
            _ => return Err(InvalidTransition),
        }
        Ok(())
    }

    pub(super) fn payment_attempt(
        &self,
        reservation_slot: StorageSlot,
        attempt_number: u8,
    ) -> Result<&PaymentAttempt, InvalidTransition> {
        let saga = self.shard.sagas.find(self.shard.reservations.at(reservation_slot).id);
        saga.and_then(|saga| saga.attempt(attempt_number)).ok_or(InvalidTransition)
    }

    pub(super) fn attempt_stage(
        &self,
        reservation_slot: StorageSlot,
        attempt_number: u8,
    ) -> Result<PaymentStage, InvalidTransition> {
        self.payment_attempt(reservation_slot, attempt_number).map(|payment| payment.stage.clone())
    }

    pub(in crate::shard) fn change_payment_attempt(
        &mut self,
        reservation_slot: StorageSlot,
        attempt_number: u8,
        change: impl FnOnce(&mut PaymentAttempt),
    ) {
        self.shard.change_saga(reservation_slot, |saga| {
            if let Some(payment) = saga.attempt_mut(attempt_number) {
                change(payment);
            }
        });
    }

    /// Returns whether the reservation is `Paying` and `attempt_number` is the number of its latest payment
    /// attempt.
    pub(super) fn is_paying_with_attempt(&self, reservation_slot: StorageSlot, attempt_number: u8) -> bool {
        let reservation = self.shard.reservations.at(reservation_slot);
        let last_attempt = self.shard.sagas.find(reservation.id).map(Saga::last_attempt_number);
        reservation.status == ReservationStatus::Paying && last_attempt == Some(attempt_number)
    }

    /// Stops a payment that is not authorized yet. The reservation reverts once nothing is left at the provider.
    pub(in crate::shard) fn cancel_payment(&mut self, reservation_slot: StorageSlot, attempt_number: u8) {
        let has_intent = self
            .payment_attempt(reservation_slot, attempt_number)
            .is_ok_and(|payment| payment.intent.is_some());
        let stage = if has_intent { PaymentStage::Cancelling } else { PaymentStage::Closed };
        self.change_payment_attempt(reservation_slot, attempt_number, |payment| {
            payment.fail(stage, PaymentError::Cancelled)
        });
        if has_intent {
            self.emit_reservation_event(reservation_slot);
        } else {
            self.revert_to_held_or_expire(reservation_slot, attempt_number);
        }
    }

    /// Handles a declined card or, if `is_rejection`, a request that the provider rejected.
    fn on_declined(
        &mut self,
        reservation_slot: StorageSlot,
        attempt_number: u8,
        error: PaymentError,
        is_rejection: bool,
    ) -> TransitionResult {
        let payment = self.payment_attempt(reservation_slot, attempt_number)?;
        if !payment.can_be_authorized() || (payment.stage == PaymentStage::Queued && !is_rejection) {
            return Err(InvalidTransition);
        }
        let stage = if payment.intent.is_some() { PaymentStage::Declined } else { PaymentStage::Closed };
        self.change_payment_attempt(reservation_slot, attempt_number, |payment| payment.fail(stage, error));
        self.revert_to_held_or_expire(reservation_slot, attempt_number);
        Ok(())
    }

    /// If the reservation is `Paying` with this attempt, moves it back to `Held` with its original deadline.
    /// If that deadline has passed, expires the reservation instead.
    pub(super) fn revert_to_held_or_expire(&mut self, reservation_slot: StorageSlot, attempt_number: u8) {
        if !self.is_paying_with_attempt(reservation_slot, attempt_number) {
            return;
        }
        if self.now() < self.shard.reservations.at(reservation_slot).expires_at() {
            self.set_hold_status(reservation_slot, ReservationStatus::Held);
        } else {
            let hold_check = self.check_hold_invariants(reservation_slot);
            self.expire_hold(reservation_slot, hold_check);
        }
    }
}
