//! Orders and refunds in JSON.

use engine::view::{CaptureStatus, OrderStatus, OrderView, RefundStatus, RefundView};
use engine::{Currency, OrderId, RefundId, ReservationId};
use serde::Serialize;
use utoipa::ToSchema;

use crate::api_enum::ApiEnum;
use crate::json::{AsString, MetadataJson, Timestamp};
use crate::schemas;

/// A completed purchase.
#[derive(Serialize, ToSchema)]
#[schema(as = Order)]
pub(crate) struct OrderJson<'a> {
    #[schema(schema_with = schemas::id)]
    id: AsString<'a, OrderId>,
    #[schema(schema_with = schemas::id)]
    reservation_id: AsString<'a, ReservationId>,
    product_id: &'a str,
    buyer_id: &'a str,
    quantity: u32,
    /// The amount paid, in the smallest currency unit.
    amount: u64,
    #[schema(schema_with = schemas::currency)]
    currency: AsString<'a, Currency>,
    reference: Option<&'a str>,
    /// The ID of the payment at the payment provider, or your reference for an external payment.
    payment_id: Option<&'a str>,
    #[schema(schema_with = schemas::enum_of::<OrderStatus>)]
    status: &'static str,
    /// The capture status of the payment.
    #[schema(schema_with = schemas::enum_of::<CaptureStatus>)]
    capture: &'static str,
    refunded_amount: u64,
    #[schema(schema_with = schemas::time)]
    created_at: Timestamp,
    /// The SKU that the product was sold under.
    sku: Option<&'a str>,
    #[schema(schema_with = schemas::metadata)]
    metadata: MetadataJson<'a>,
}

impl<'a> From<&'a OrderView> for OrderJson<'a> {
    fn from(order: &'a OrderView) -> OrderJson<'a> {
        OrderJson {
            id: AsString(&order.id),
            reservation_id: AsString(&order.reservation),
            product_id: &order.product,
            buyer_id: &order.buyer,
            quantity: order.quantity,
            amount: order.price.amount,
            currency: AsString(&order.price.currency),
            reference: order.reference.as_deref(),
            payment_id: order.payment.as_deref(),
            status: order.status.api_name(),
            capture: order.capture.api_name(),
            refunded_amount: order.refunded,
            created_at: Timestamp(order.created_at),
            sku: order.sku.as_deref(),
            metadata: MetadataJson(&order.metadata),
        }
    }
}

/// A full or partial refund of an order.
#[derive(Serialize, ToSchema)]
#[schema(as = Refund)]
pub(crate) struct RefundJson<'a> {
    #[schema(schema_with = schemas::id)]
    id: AsString<'a, RefundId>,
    #[schema(schema_with = schemas::id)]
    order_id: AsString<'a, OrderId>,
    amount: u64,
    #[schema(schema_with = schemas::currency)]
    currency: AsString<'a, Currency>,
    /// Whether the refund returns the order's units to stock.
    restock: bool,
    #[schema(schema_with = schemas::enum_of::<RefundStatus>)]
    status: &'static str,
    failure_reason: Option<&'a str>,
    #[schema(schema_with = schemas::time)]
    created_at: Timestamp,
}

impl<'a> From<&'a RefundView> for RefundJson<'a> {
    fn from(refund: &'a RefundView) -> RefundJson<'a> {
        RefundJson {
            id: AsString(&refund.id),
            order_id: AsString(&refund.order),
            amount: refund.price.amount,
            currency: AsString(&refund.price.currency),
            restock: refund.restock,
            status: refund.status.api_name(),
            failure_reason: refund.error.as_deref(),
            created_at: Timestamp(refund.created_at),
        }
    }
}
