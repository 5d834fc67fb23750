//! Moves a payment attempt to its next stage, given the result of a call to the payment provider. The parent
//! module lists the valid transitions.

use super::{InvalidTransition, TransitionResult};
use crate::shard::context::ApplyContext;
use crate::state::StorageSlot;
use crate::state::saga::{PaymentAttempt, PaymentStage, Saga};
use crate::types::saga::{PaymentTaskReport, ProviderResult};
use crate::types::view::{PaymentError, ReservationStatus};
use crate::types::{DurationMillis, IntentId};

impl ApplyContext<'_> {
    /// Applies the result of a provider call to the payment attempt that `report` names. Emits a reservation
    /// event if clients can see a change.
    pub(in crate::shard) fn apply_report(
        &mut self,
        slot: StorageSlot,
        report: &PaymentTaskReport,
    ) -> TransitionResult {
        let attempt = report.attempt;
        let (old_view, old_event_count) = (self.shard.reservation_view(slot), self.reservation_event_count);
        self.apply_provider_result(slot, attempt, &report.result)?;
        if self.payment_attempt(slot, attempt)?.event_counter.pending_event().is_some() {
            self.change_payment_attempt(slot, attempt, |payment| {
                payment.event_counter.mark_polled(report.last_seen_event)
            });
        }
        if self.reservation_event_count == old_event_count && self.shard.reservation_view(slot) != old_view {
            self.emit_reservation_event(slot);
        }
        Ok(())
    }

    fn apply_provider_result(
        &mut self,
        slot: StorageSlot,
        attempt: u8,
        result: &ProviderResult,
    ) -> TransitionResult {
        match result {
            ProviderResult::Started => self.on_started(slot, attempt, None),
            ProviderResult::StartedWithWindow(window) => self.on_started(slot, attempt, Some(*window)),
            ProviderResult::TimedOut => self.on_timeout_reported(slot, attempt),
            ProviderResult::Created(intent) => self.on_created(slot, attempt, intent),
            ProviderResult::Rejected(code) => {
                self.on_declined(slot, attempt, PaymentError::Declined(code.clone()), true)
            }
            ProviderResult::RequestFailed(code) => {
                self.on_declined(slot, attempt, PaymentError::RequestFailed(code.clone()), true)
            }
            ProviderResult::Declined(code) => {
                self.on_declined(slot, attempt, PaymentError::Declined(code.clone()), false)
            }
            ProviderResult::ActionRequired(action) => {
                self.on_authorization_pending(slot, attempt, PaymentStage::RequiresAction(action.clone()))
            }
            ProviderResult::Processing => {
                self.on_authorization_pending(slot, attempt, PaymentStage::Processing)
            }
            ProviderResult::Authorized { capture_before } => {
                self.on_authorized(slot, attempt, *capture_before)
            }
            ProviderResult::Cancelled => self.on_cancelled(slot, attempt),
            ProviderResult::Captured => self.on_captured(slot, attempt, None),
            ProviderResult::PartiallyCaptured(0) => Err(InvalidTransition),
            ProviderResult::PartiallyCaptured(amount) => self.on_captured(slot, attempt, Some(*amount)),
            ProviderResult::CaptureFailed(code) => self.on_capture_failed(slot, attempt, code),
            ProviderResult::CompensationCreated(refund) => {
                self.on_compensation_created(slot, attempt, refund)
            }
            ProviderResult::Compensated => self.on_compensated(slot, attempt),
            ProviderResult::CompensationFailed(_) => self.on_compensation_failed(slot, attempt),
            ProviderResult::Unchanged => Ok(()),
            ProviderResult::RefundCreated(..)
            | ProviderResult::RefundSucceeded(_)
            | ProviderResult::RefundFailed(..)
            | ProviderResult::RefundReduced(..)
            | ProviderResult::Synced(_)
            | ProviderResult::RefundUnchanged(_) => Err(InvalidTransition),
        }
    }

    fn on_started(
        &mut self,
        slot: StorageSlot,
        attempt: u8,
        authorization_window: Option<DurationMillis>,
    ) -> TransitionResult {
        if self.attempt_stage(slot, attempt)? != PaymentStage::Queued {
            return Err(InvalidTransition);
        }
        let now = self.now();
        self.change_payment_attempt(slot, attempt, |payment| {
            (payment.started_at, payment.step_started_at) = (Some(now), now);
            payment.terms.0.authorization_window = authorization_window;
            payment.set_stage(PaymentStage::Started);
        });
        Ok(())
    }

    fn on_created(&mut self, slot: StorageSlot, attempt: u8, intent: &IntentId) -> TransitionResult {
        let payment = self.payment_attempt(slot, attempt)?;
        match (&payment.intent, &payment.stage) {
            (Some(recorded_intent), _) if recorded_intent == intent => Ok(()),
            (None, PaymentStage::Started) => {
                self.change_payment_attempt(slot, attempt, |payment| {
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
        slot: StorageSlot,
        attempt: u8,
        stage: PaymentStage,
    ) -> TransitionResult {
        match self.attempt_stage(slot, attempt)? {
            PaymentStage::Created | PaymentStage::Processing | PaymentStage::RequiresAction(_) => {
                self.change_payment_attempt(slot, attempt, |payment| payment.set_stage(stage));
                Ok(())
            }
            _ => Err(InvalidTransition),
        }
    }

    fn on_cancelled(&mut self, slot: StorageSlot, attempt: u8) -> TransitionResult {
        match self.attempt_stage(slot, attempt)? {
            PaymentStage::Created
            | PaymentStage::Processing
            | PaymentStage::RequiresAction(_)
            | PaymentStage::Cancelling => {
                self.change_payment_attempt(slot, attempt, |payment| {
                    payment.fail(PaymentStage::Closed, PaymentError::Cancelled)
                });
                self.revert_to_held_or_expire(slot, attempt);
            }
            PaymentStage::Declined | PaymentStage::Unsettled => {
                self.change_payment_attempt(slot, attempt, |payment| payment.set_stage(PaymentStage::Closed));
            }
            PaymentStage::Authorized => {
                self.fail_capture(
                    slot,
                    attempt,
                    &super::capture::cancelled_decline_code(),
                    PaymentStage::Closed,
                );
            }
            PaymentStage::Closed if self.payment_attempt(slot, attempt)?.intent.is_some() => {}
            _ => return Err(InvalidTransition),
        }
        Ok(())
    }

    pub(super) fn payment_attempt(
        &self,
        slot: StorageSlot,
        attempt: u8,
    ) -> Result<&PaymentAttempt, InvalidTransition> {
        let saga = self.shard.sagas.find(self.shard.reservations.at(slot).id);
        saga.and_then(|saga| saga.attempt(attempt)).ok_or(InvalidTransition)
    }

    pub(super) fn attempt_stage(
        &self,
        slot: StorageSlot,
        attempt: u8,
    ) -> Result<PaymentStage, InvalidTransition> {
        self.payment_attempt(slot, attempt).map(|payment| payment.stage.clone())
    }

    pub(in crate::shard) fn change_payment_attempt(
        &mut self,
        slot: StorageSlot,
        attempt: u8,
        change: impl FnOnce(&mut PaymentAttempt),
    ) {
        self.shard.change_saga(slot, |saga| {
            if let Some(payment) = saga.attempt_mut(attempt) {
                change(payment);
            }
        });
    }

    /// Returns whether the reservation is `Paying` and `attempt` is the number of its latest payment attempt.
    pub(super) fn is_paying_with_attempt(&self, slot: StorageSlot, attempt: u8) -> bool {
        let reservation = self.shard.reservations.at(slot);
        let last_attempt = self.shard.sagas.find(reservation.id).map(Saga::last_attempt_number);
        reservation.status == ReservationStatus::Paying && last_attempt == Some(attempt)
    }

    /// Handles a declined card or, if `is_rejection`, a request that the provider rejected.
    fn on_declined(
        &mut self,
        slot: StorageSlot,
        attempt: u8,
        error: PaymentError,
        is_rejection: bool,
    ) -> TransitionResult {
        let payment = self.payment_attempt(slot, attempt)?;
        if !payment.can_be_authorized() || (payment.stage == PaymentStage::Queued && !is_rejection) {
            return Err(InvalidTransition);
        }
        let stage = if payment.intent.is_some() { PaymentStage::Declined } else { PaymentStage::Closed };
        self.change_payment_attempt(slot, attempt, |payment| payment.fail(stage, error));
        self.revert_to_held_or_expire(slot, attempt);
        Ok(())
    }

    /// If the reservation is `Paying` with this attempt, moves it back to `Held` (reserved but unpaid) with
    /// its original deadline. If that deadline has passed, expires the reservation instead.
    pub(super) fn revert_to_held_or_expire(&mut self, slot: StorageSlot, attempt: u8) {
        if !self.is_paying_with_attempt(slot, attempt) {
            return;
        }
        if self.now() < self.shard.reservations.at(slot).expires_at() {
            self.set_hold_status(slot, ReservationStatus::Held);
        } else {
            let hold_check = self.check_hold_invariants(slot);
            self.expire_hold(slot, hold_check);
        }
    }
}
