//! Refunds a payment that should not have been captured. This compensating refund is retried without a
//! deadline. `slot` is the reservation's storage index, and `attempt` is the number of its payment attempt.

use super::{InvalidTransition, TransitionResult};
use crate::containers::StorageSlot;
use crate::shard::context::ApplyContext;
use crate::state::orders::saga::PaymentStage;
use crate::types::{DurationMillis, ProviderRefundId};

impl ApplyContext<'_> {
    pub(super) fn on_compensation_created(
        &mut self,
        slot: StorageSlot,
        attempt: u8,
        refund_id: &ProviderRefundId,
    ) -> TransitionResult {
        let payment = self.payment_attempt(slot, attempt)?;
        if payment.stage != PaymentStage::Compensating
            || payment.compensating_refund_id.as_ref().is_some_and(|recorded| recorded != refund_id)
        {
            return Err(InvalidTransition);
        }
        self.change_payment_attempt(slot, attempt, |payment| {
            payment.compensating_refund_id = Some(refund_id.clone())
        });
        Ok(())
    }

    /// Handles a report from the payment saga that the refund succeeded. The report is accepted only once the
    /// current refund's id is recorded, so that later polls of the payment provider can verify the success.
    /// This is needed because the report has no refund id: it could be about an earlier refund that has since
    /// failed at the buyer's bank.
    pub(super) fn on_compensated(&mut self, slot: StorageSlot, attempt: u8) -> TransitionResult {
        let payment = self.payment_attempt(slot, attempt)?;
        match payment.stage {
            PaymentStage::Compensating if payment.compensating_refund_id.is_some() => {
                let now = self.now();
                self.change_payment_attempt(slot, attempt, |payment| {
                    // A succeeded refund can still fail, so it is polled for a limited period that starts
                    // now.
                    payment.step_started_at = now;
                    payment.set_stage(PaymentStage::Closed);
                });
                self.revert_to_held_or_expire(slot, attempt);
                Ok(())
            }
            PaymentStage::Closed if payment.compensating_refund_id.is_some() => Ok(()),
            _ => Err(InvalidTransition),
        }
    }

    /// Handles a report that the refund failed, by requesting another refund. The new refund needs a new
    /// idempotency key at the payment provider. That key's age counts from `step_started_at`, so this time
    /// starts again.
    ///
    /// The report has no refund id, so it may be about an earlier refund. To avoid refunding twice, the next
    /// call to the provider first looks for an existing refund that has not failed.
    pub(super) fn on_compensation_failed(&mut self, slot: StorageSlot, attempt: u8) -> TransitionResult {
        let payment = self.payment_attempt(slot, attempt)?;
        let had_refund_succeeded =
            payment.stage == PaymentStage::Closed && payment.compensating_refund_id.is_some();
        if payment.stage != PaymentStage::Compensating && !had_refund_succeeded {
            return Err(InvalidTransition);
        }
        let now = self.now();
        self.change_payment_attempt(slot, attempt, |payment| {
            payment.compensating_refund_id = None;
            payment.step_started_at = now.max(payment.step_started_at.after(DurationMillis(1)));
            payment.set_stage(PaymentStage::Compensating);
        });
        Ok(())
    }
}
