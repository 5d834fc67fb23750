//! Handles a card authorization, which turns the reservation into an order in the same step. `slot` is the
//! reservation's index in storage, and `attempt` is the number of its payment attempt.

use super::{InvalidTransition, TransitionResult};
use crate::codec::Extension;
use crate::shard::commands::order::{self, OrderPayment};
use crate::shard::context::ApplyContext;
use crate::state::Slot;
use crate::state::order::Charge;
use crate::state::saga::Stage;
use crate::types::view::{CaptureStatus, PaymentError};
use crate::types::{LogTime, OrderId};

impl ApplyContext<'_> {
    pub(super) fn on_authorized(
        &mut self,
        slot: Slot,
        attempt: u8,
        capture_before: Option<LogTime>,
    ) -> TransitionResult {
        let payment = self.payment_attempt(slot, attempt)?;
        let has_intent = payment.intent.is_some();
        match payment.stage {
            Stage::Created | Stage::Processing | Stage::RequiresAction(_) => {
                self.change_payment_attempt(slot, attempt, |payment| payment.capture_before = capture_before);
                self.place_order(slot, attempt, Stage::Authorized, 0);
            }
            Stage::Authorized | Stage::Cancelling | Stage::Unsettled => {}
            Stage::Declined | Stage::Closed if has_intent => {
                self.change_payment_attempt(slot, attempt, |payment| payment.set_stage(Stage::Unsettled));
            }
            _ => return Err(InvalidTransition),
        }
        Ok(())
    }

    /// Sells the units, creates the order and moves the attempt to `stage`. If the units cannot be sold,
    /// starts to cancel or refund the payment instead.
    pub(super) fn place_order(&mut self, slot: Slot, attempt: u8, stage: Stage, uncaptured: u64) {
        let Some((id, mut charge)) = self.order_id_and_charge(slot, attempt) else { return };
        let is_captured = stage == Stage::Captured;
        if is_captured {
            charge.set_capture(CaptureStatus::Captured, uncaptured);
        }
        if !self.try_sell_units(slot, attempt, id) {
            let cleanup_stage = if is_captured { Stage::Compensating } else { Stage::Cancelling };
            let now = self.now();
            return self.change_payment_attempt(slot, attempt, |payment| {
                payment.step_started_at = if is_captured { now } else { payment.step_started_at };
                payment.fail(cleanup_stage, PaymentError::Cancelled);
            });
        }
        self.change_payment_attempt(slot, attempt, |payment| payment.set_stage(stage));
        order::create(self, slot, id, OrderPayment::Provider(Box::new(charge)));
    }

    fn try_sell_units(&mut self, slot: Slot, attempt: u8, order: OrderId) -> bool {
        let product = self.shard.reservations.at(slot).product;
        let is_id_unused = order::check_id_unused(self.shard, order).is_ok();
        if !is_id_unused || !self.is_waiting_for(slot, attempt) || self.check_not_frozen(product).is_err() {
            return false;
        }
        let sold = self.check_hold(slot).and_then(|()| self.sell_units(slot));
        self.freeze_on_violation(product, sold).is_ok()
    }

    fn order_id_and_charge(&self, slot: Slot, attempt: u8) -> Option<(OrderId, Charge)> {
        let payment = self.payment_attempt(slot, attempt).ok()?;
        let (outside, capture) = (Extension(None), CaptureStatus::Pending);
        let (account, intent) = (payment.account.clone(), payment.intent.clone()?);
        Some((
            payment.order,
            Charge { account, intent, attempt, outside, capture, refunding: 0, wants_restock: false },
        ))
    }
}
