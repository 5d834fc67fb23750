//! Handles the results of capturing a payment. A failed capture cancels the order. `slot` is the
//! reservation's index in storage, and `attempt` is the number of its payment attempt.

use super::{InvalidTransition, TransitionResult};
use crate::containers::{NO_SLOT, StorageSlot};
use crate::shard::context::ApplyContext;
use crate::shard::shared::returns;
use crate::state::orders::saga::PaymentStage;
use crate::types::ProviderErrorCode;
use crate::types::marks::PaymentMarks;
use crate::types::view::{CaptureStatus, OrderStatus, PaymentError, RefundStatus};

/// Returns the decline code to record when the payment provider has cancelled a payment intent.
pub(super) fn cancelled_error_code() -> ProviderErrorCode {
    ProviderErrorCode::new("canceled").expect("valid error code")
}

impl ApplyContext<'_> {
    /// Handles a successful capture. `partial_amount` is `None` if the full amount was captured.
    pub(super) fn on_captured(
        &mut self,
        slot: StorageSlot,
        attempt: u8,
        partial_amount: Option<u64>,
        marks: &PaymentMarks,
    ) -> TransitionResult {
        let total = self.shard.reservations.at(slot).amount;
        let uncaptured_amount = partial_amount.map_or(0, |amount| total.saturating_sub(amount));

        let payment = self.payment_attempt(slot, attempt)?;
        let has_intent = payment.intent.is_some();
        match payment.stage {
            PaymentStage::Created | PaymentStage::Processing | PaymentStage::RequiresAction(_) => {
                self.place_order(slot, attempt, PaymentStage::Captured, uncaptured_amount, None, marks);
                // Someone captured the payment in the provider's dashboard, and may also have refunded it
                // there before the order existed. Read the payment again to find such refunds.
                let order = self.shard.reservations.at(slot).order_slot;
                if order != NO_SLOT {
                    self.request_payment_sync(order);
                }
            }
            PaymentStage::Authorized => {
                self.change_payment_attempt(slot, attempt, |payment| {
                    payment.set_stage(PaymentStage::Captured)
                });
                self.set_capture_status(slot, CaptureStatus::Captured, uncaptured_amount);
                let order = self.shard.reservations.at(slot).order_slot;
                if order != NO_SLOT {
                    returns::end_trial(self, order);
                }
            }
            PaymentStage::Captured | PaymentStage::Compensating => {}
            PaymentStage::Cancelling
            | PaymentStage::Declined
            | PaymentStage::Unsettled
            | PaymentStage::Closed
                if has_intent =>
            {
                let now = self.now();
                self.change_payment_attempt(slot, attempt, |payment| {
                    payment.step_started_at = now;
                    payment.set_stage(PaymentStage::Compensating);
                });
            }
            _ => return Err(InvalidTransition),
        }

        Ok(())
    }

    pub(super) fn on_capture_failed(
        &mut self,
        slot: StorageSlot,
        attempt: u8,
        code: &ProviderErrorCode,
    ) -> TransitionResult {
        if self.attempt_stage(slot, attempt)? != PaymentStage::Authorized {
            return Err(InvalidTransition);
        }
        self.fail_capture(slot, attempt, code, PaymentStage::Unsettled);
        Ok(())
    }

    /// Moves the payment attempt to `stage`, cancels and restocks the order, and fails the order's pending
    /// refunds. Keeps the reservation for another day, so that operators can see its `capture_failed` alarm.
    pub(super) fn fail_capture(
        &mut self,
        slot: StorageSlot,
        attempt: u8,
        code: &ProviderErrorCode,
        stage: PaymentStage,
    ) {
        self.change_payment_attempt(slot, attempt, |payment| {
            payment.fail(stage, PaymentError::CaptureFailed(code.clone()))
        });

        let reservation = self.shard.reservations.at(slot);
        let id = reservation.id;
        let order = reservation.order_slot;
        let product = reservation.product_slot;
        if order != NO_SLOT {
            let restock_result = self.restock_remaining_units(order);
            let is_restocked = self.freeze_on_violation(product, restock_result).is_ok();

            let mut refunds = self.shard.pending_payment_tasks.open_refunds(id).collect::<Vec<_>>();
            // Sort by id so that all replicas fail the refunds in the same sequence. Storage slots can differ
            // between replicas.
            refunds.sort_unstable_by_key(|&refund| self.shard.refunds.at(refund).id);
            for refund in refunds {
                if self.shard.refunds.at(refund).order == order {
                    self.finish_refund(refund, RefundStatus::Failed, Some(code));
                }
            }

            self.shard.return_code_use_of_order(order);
            self.shard.change_order(order, |order| {
                order.status = OrderStatus::Cancelled;
                order.restocked = is_restocked;
            });
        }

        self.set_capture_status(slot, CaptureStatus::Failed, 0);
        self.extend_retention(slot);
    }

    fn set_capture_status(
        &mut self,
        slot: StorageSlot,
        capture_status: CaptureStatus,
        uncaptured_amount: u64,
    ) {
        let order = self.shard.reservations.at(slot).order_slot;
        if order == NO_SLOT {
            return;
        }
        self.shard
            .change_provider_payment(order, |payment| payment.set_capture(capture_status, uncaptured_amount));
        self.emit_order_event(order);
    }
}
