//! Handles a card authorization: the reservation becomes an order as soon as its payment is authorized.

use super::{InvalidTransition, TransitionResult};
use crate::codec::OmittedIfDefault;
use crate::containers::StorageSlot;
use crate::shard::context::ApplyContext;
use crate::shard::shared::order;
use crate::shard::shared::order::OrderPayment;
use crate::state::orders::order::ProviderPayment;
use crate::state::orders::saga::PaymentStage;
use crate::types::marks::PaymentMarks;
use crate::types::sale::{CARD_LIMIT_CODE, CardHash};
use crate::types::view::{CaptureStatus, PaymentError};
use crate::types::{OrderId, ProviderErrorCode, UnixMillis};

impl ApplyContext<'_> {
    pub(super) fn on_authorized(
        &mut self,
        reservation_slot: StorageSlot,
        attempt_number: u8,
        capture_before: Option<UnixMillis>,
        card: Option<&CardHash>,
        marks: &PaymentMarks,
    ) -> TransitionResult {
        let payment = self.payment_attempt(reservation_slot, attempt_number)?;
        let has_intent = payment.intent.is_some();

        match payment.stage {
            PaymentStage::Created | PaymentStage::Processing | PaymentStage::RequiresAction(_) => {
                self.change_payment_attempt(reservation_slot, attempt_number, |payment| {
                    payment.capture_before = capture_before
                });

                let product = self.shard.reservations.at(reservation_slot).product_slot;
                match card.and_then(|card| self.shard.card_usage(product, card)) {
                    Some((_, true)) => {
                        self.change_payment_attempt(reservation_slot, attempt_number, |payment| {
                            let code = ProviderErrorCode::new(CARD_LIMIT_CODE).expect("valid error code");
                            payment.fail(PaymentStage::Cancelling, PaymentError::Declined(code));
                        })
                    }
                    usage => {
                        let card = usage.map(|(card, _)| card);
                        let stage = PaymentStage::Authorized;
                        self.place_order(reservation_slot, attempt_number, stage, 0, card, marks);
                    }
                }
            }
            PaymentStage::Authorized | PaymentStage::Cancelling | PaymentStage::Unsettled => {}
            PaymentStage::Declined | PaymentStage::Closed if has_intent => {
                self.change_payment_attempt(reservation_slot, attempt_number, |payment| {
                    payment.set_stage(PaymentStage::Unsettled)
                });
            }
            _ => return Err(InvalidTransition),
        }

        Ok(())
    }

    /// Marks the reserved units as sold, creates the order and moves the payment attempt to `stage`. If the
    /// units cannot be sold, starts to cancel or refund the payment instead.
    pub(super) fn place_order(
        &mut self,
        reservation_slot: StorageSlot,
        attempt_number: u8,
        stage: PaymentStage,
        uncaptured_amount: u64,
        card: Option<CardHash>,
        marks: &PaymentMarks,
    ) {
        let Some((order_id, mut provider_payment)) =
            self.order_id_and_provider_payment(reservation_slot, attempt_number)
        else {
            return;
        };
        provider_payment.marks.merge(marks);
        let is_captured = stage == PaymentStage::Captured;
        if is_captured {
            provider_payment.set_capture(CaptureStatus::Captured, uncaptured_amount);
        }

        if !self.try_sell_units(reservation_slot, attempt_number, order_id) {
            let cleanup_stage =
                if is_captured { PaymentStage::Compensating } else { PaymentStage::Cancelling };
            let now = self.now();
            return self.change_payment_attempt(reservation_slot, attempt_number, |payment| {
                payment.step_started_at = if is_captured { now } else { payment.step_started_at };
                payment.fail(cleanup_stage, PaymentError::Cancelled);
            });
        }

        self.change_payment_attempt(reservation_slot, attempt_number, |payment| payment.set_stage(stage));
        order::create(
            self,
            reservation_slot,
            order_id,
            OrderPayment::Provider(Box::new(provider_payment), card),
        );
    }

    fn try_sell_units(
        &mut self,
        reservation_slot: StorageSlot,
        attempt_number: u8,
        order_id: OrderId,
    ) -> bool {
        let product = self.shard.reservations.at(reservation_slot).product_slot;
        let is_id_unused = order::check_order_id_unused(self.shard, order_id).is_ok();
        if !is_id_unused
            || !self.is_paying_with_attempt(reservation_slot, attempt_number)
            || self.check_not_frozen(product).is_err()
        {
            return false;
        }
        let sale_result = self
            .check_hold_invariants(reservation_slot)
            .and_then(|()| self.sell_held_units(reservation_slot));
        self.freeze_on_violation(product, sale_result).is_ok()
    }

    fn order_id_and_provider_payment(
        &self,
        reservation_slot: StorageSlot,
        attempt_number: u8,
    ) -> Option<(OrderId, ProviderPayment)> {
        let payment = self.payment_attempt(reservation_slot, attempt_number).ok()?;
        let changes_at_provider = OmittedIfDefault(None);
        let capture_status = CaptureStatus::Pending;
        let account = payment.account.clone();
        let intent = payment.intent.clone()?;
        Some((
            payment.order,
            ProviderPayment {
                account,
                marks: PaymentMarks::default(),
                intent,
                attempt_number,
                changes_at_provider,
                capture_status,
                pending_refund_amount: 0,
                wants_restock: false,
            },
        ))
    }
}
