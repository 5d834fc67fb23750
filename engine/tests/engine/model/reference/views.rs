//! Builds the views that the reference model expects the engine to return to clients.
//!
//! The model always reports `Stock::version` as 0. The API promises only that the version increases, so there
//! is no exact value to expect.

use engine::marks::OrderMarks;
use engine::view::{
    CaptureStatus, OrderView, OrderViewExtension, PaymentView, ProductView, RefundStatus, RefundView,
    ReservationStatus, ReservationView,
};
use engine::{OmittedIfDefault, OrderId, PaymentReference, ProductId, RefundId, ReservationId, Stock};

use super::model_shard::ModelShard;
use super::records::OrderPayment;

impl ModelShard {
    pub(crate) fn stock(&self, id: &ProductId) -> Stock {
        Stock {
            total: self.products[id].total_units,
            available: self.available_units(id),
            held: self.held_units(id),
            sold: self.sold_units(id),
            ..Stock::default()
        }
    }

    pub(crate) fn product_view(&self, id: &ProductId) -> ProductView {
        let product = &self.products[id];
        ProductView {
            id: id.clone(),
            terms: product.terms.clone(),
            details: OmittedIfDefault(product.details.clone()),
            revision: product.revision,
            lane: OmittedIfDefault(None),
            status: self.product_status(id),
            quota_room: Default::default(),
            stock: self.stock(id),
            own_terms: Default::default(),
            created_at: product.created_at,
        }
    }

    pub(crate) fn reservation_view(&self, id: ReservationId) -> ReservationView {
        let reservation = &self.reservations[&id];
        let is_paying = reservation.status == ReservationStatus::Paying;
        let payment = reservation.payment_attempts.last().map(|last| {
            Box::new(PaymentView {
                status: last.status(is_paying),
                attempt: u8::try_from(reservation.payment_attempts.len())
                    .expect("at most ten payment attempts"),
                amount: OmittedIfDefault(last.amount),
                pay_by: last.authorization_deadline(reservation.final_payment_deadline()),
                next_action: last.next_action.clone(),
                error: last.error.clone(),
            })
        });
        let pay_by = payment.as_ref().map_or(reservation.final_payment_deadline(), |payment| payment.pay_by);
        ReservationView {
            id,
            product: reservation.product.clone(),
            more_lines: Default::default(),
            buyer: reservation.buyer.clone(),
            charges: OmittedIfDefault(reservation.extra_charges.clone()),
            tax: Default::default(),
            quantity: reservation.quantity,
            price: reservation.price,
            metadata: OmittedIfDefault(reservation.metadata.clone()),
            reference: reservation.reference.clone(),
            status: reservation.status,
            created_at: reservation.created_at,
            expires_at: reservation.expires_at,
            order: reservation.order,
            pay_by: is_paying.then_some(pay_by),
            payment,
        }
    }

    pub(crate) fn order_view(&self, id: OrderId) -> OrderView {
        let order = &self.orders[&id];
        let (payment, capture) = match &order.payment {
            OrderPayment::Free => (None, CaptureStatus::External),
            OrderPayment::External(payment) => (Some(payment.clone()), CaptureStatus::External),
            OrderPayment::Provider { intent, capture, .. } => {
                (Some(PaymentReference::from(intent)), *capture)
            }
        };
        let is_refund_pending = self.is_state_machine_v7
            && self.refundable_amount(id) == 0
            && self.refunds.values().any(|it| it.order == id && it.status == RefundStatus::Pending);
        OrderView {
            id,
            reservation: order.reservation,
            product: order.product.clone(),
            more_lines: Default::default(),
            buyer: order.buyer.clone(),
            charges: OmittedIfDefault(order.extra_charges.clone()),
            tax: Default::default(),
            withdrawal_requested_at: Default::default(),
            refunded_units: Default::default(),
            extension: OrderViewExtension {
                marks: OrderMarks { is_refund_pending, ..OrderMarks::default() },
                ..OrderViewExtension::default()
            },
            code_set: Default::default(),
            is_sale_cancelled: Default::default(),
            quantity: order.quantity,
            // Version 1 of the state machine does not report returned units.
            returned_units: OmittedIfDefault(if self.is_state_machine_v2 {
                order.quantity - order.kept_units()
            } else {
                0
            }),
            uncaptured_amount: OmittedIfDefault(order.price.amount - order.paid_amount),
            dispute: OmittedIfDefault(
                order.newest_open_dispute().or(order.disputes.last()).cloned().map(Box::new),
            ),
            price: order.price,
            sku: OmittedIfDefault(
                order.sku.clone().or_else(|| self.products[&order.product].details.sku.clone()),
            ),
            metadata: OmittedIfDefault(order.metadata.clone()),
            reference: order.reference.clone(),
            payment,
            status: self.order_status(id),
            capture,
            refunded_amount: self.refunded_amount(id),
            created_at: order.created_at,
        }
    }

    pub(crate) fn refund_view(&self, id: RefundId) -> RefundView {
        let refund = &self.refunds[&id];
        RefundView {
            id,
            order: refund.order,
            price: engine::Money { amount: refund.amount, ..self.orders[&refund.order].price },
            is_made_at_provider: OmittedIfDefault(refund.is_made_at_provider),
            restock: refund.restock,
            status: refund.status,
            error: refund.error.clone(),
            created_at: refund.created_at,
            lines: Default::default(),
            extension: Default::default(),
        }
    }
}
