//! An order in JSON.

use engine::view::{Capture, OrderStatus, OrderView};
use engine::{Currency, OrderId, ReservationId};
use serde::Serialize;
use utoipa::ToSchema;

use super::{MetadataJson, Shown, Timestamp, Word};
use crate::openapi::text;

/// A completed purchase.
#[derive(Serialize, ToSchema)]
#[schema(as = Order)]
pub(crate) struct OrderJson<'a> {
    #[schema(schema_with = text::id)]
    id: Shown<'a, OrderId>,
    #[schema(schema_with = text::id)]
    reservation_id: Shown<'a, ReservationId>,
    product_id: &'a str,
    buyer_id: &'a str,
    quantity: u32,
    /// The amount paid, in the smallest currency unit.
    amount: u64,
    #[schema(schema_with = text::currency)]
    currency: Shown<'a, Currency>,
    reference: Option<&'a str>,
    /// The ID of the payment at the payment provider, or your reference for an external payment.
    payment_id: Option<&'a str>,
    #[schema(schema_with = text::word::<OrderStatus>)]
    status: &'static str,
    /// The capture status of the payment.
    #[schema(schema_with = text::word::<Capture>)]
    capture: &'static str,
    refunded_amount: u64,
    #[schema(schema_with = text::time)]
    created_at: Timestamp,
    /// The SKU that the product was sold under.
    sku: Option<&'a str>,
    #[schema(schema_with = text::metadata)]
    metadata: MetadataJson<'a>,
}

impl<'a> From<&'a OrderView> for OrderJson<'a> {
    fn from(order: &'a OrderView) -> OrderJson<'a> {
        OrderJson {
            id: Shown(&order.id),
            reservation_id: Shown(&order.reservation),
            product_id: &order.product,
            buyer_id: &order.buyer,
            quantity: order.quantity,
            amount: order.price.amount,
            currency: Shown(&order.price.currency),
            reference: order.reference.as_deref(),
            payment_id: order.payment.as_deref(),
            status: order.status.word(),
            capture: order.capture.word(),
            refunded_amount: order.refunded,
            created_at: Timestamp(order.created_at),
            sku: order.sku.as_deref(),
            metadata: MetadataJson(&order.metadata),
        }
    }
}
