//! The JSON representations of orders and of their refunds, returns and disputes.

use engine::cart::Line;
use engine::view::{CaptureStatus, Dispute, OrderStatus, OrderView, RefundStatus, RefundView, ReturnView};
use engine::{Currency, OrderId, RefundId, ReservationId, ReturnId};
use serde::Serialize;
use utoipa::ToSchema;

use super::reservation::ChargeJson;
use crate::api_enum::ApiEnum;
use crate::json::{MetadataJson, SerializeAsString, Timestamp};
use crate::schemas;

/// A completed purchase.
#[derive(Serialize, ToSchema)]
#[schema(as = Order)]
pub(crate) struct OrderJson<'a> {
    #[schema(schema_with = schemas::uuid)]
    id: SerializeAsString<'a, OrderId>,
    #[schema(schema_with = schemas::uuid)]
    reservation_id: SerializeAsString<'a, ReservationId>,
    /// The product of the first line. `quantity`, `sku` and `returned_quantity` describe that line too.
    product_id: &'a str,
    buyer_id: &'a str,
    quantity: u32,
    /// The total including `charges`, in the smallest currency unit.
    amount: u64,
    #[schema(schema_with = schemas::currency)]
    currency: SerializeAsString<'a, Currency>,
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
    /// Amounts added to the price of the units, copied from the reservation.
    charges: Option<Vec<ChargeJson>>,
    /// The units that are back on sale after returns, a refund with `restock` or a failed capture.
    returned_quantity: u32,
    /// The amount that the payment provider collected, which is less than `amount` after a partial capture.
    /// Null unless `capture` is `captured`.
    captured_amount: Option<u64>,
    dispute: Option<DisputeJson<'a>>,
    /// Present if the buyer has asked to withdraw from the order.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = schemas::time)]
    withdrawal_requested_at: Option<Timestamp>,
    /// Present if the order's sale was cancelled. Do not deliver the order.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    sale_cancelled: Option<bool>,
    /// The products to deliver. Only an order from a cart has several.
    lines: Vec<OrderLineJson>,
    /// The short number that the buyer sees: the last eight digits of `id`. It is not unique.
    number: String,
    /// The metadata's `name`, or else its `first_name` and `last_name`.
    buyer_name: Option<String>,
}

/// The units of one product in an order.
#[derive(Serialize, ToSchema)]
#[schema(as = OrderLine)]
struct OrderLineJson {
    product_id: String,
    #[schema(required)]
    sku: Option<String>,
    quantity: u32,
    /// The price of one unit when it was reserved, in the smallest currency unit.
    unit_amount: u64,
    /// The units that are back on sale.
    returned_quantity: u32,
}

impl From<Line> for OrderLineJson {
    fn from(Line { product, sku, quantity, unit_amount, returned_units }: Line) -> OrderLineJson {
        let product_id = product.to_string();
        let sku = sku.map(|sku| sku.to_string());
        OrderLineJson { product_id, sku, quantity, unit_amount, returned_quantity: returned_units }
    }
}

impl<'a> From<&'a OrderView> for OrderJson<'a> {
    fn from(order: &'a OrderView) -> OrderJson<'a> {
        OrderJson {
            id: SerializeAsString(&order.id),
            reservation_id: SerializeAsString(&order.reservation),
            product_id: &order.product,
            buyer_id: &order.buyer,
            quantity: order.quantity,
            amount: order.price.amount,
            currency: SerializeAsString(&order.price.currency),
            reference: order.reference.as_deref(),
            payment_id: order.payment.as_deref(),
            status: order.status.api_name(),
            capture: order.capture.api_name(),
            refunded_amount: order.refunded_amount,
            created_at: Timestamp(order.created_at),
            sku: order.sku.as_deref(),
            metadata: MetadataJson(&order.metadata),
            charges: order.charges.as_deref().map(|lines| ChargeJson::from_lines(lines, *order.tax)),
            returned_quantity: *order.returned_units,
            captured_amount: (order.capture == CaptureStatus::Captured)
                .then(|| order.price.amount.saturating_sub(*order.uncaptured_amount)),
            dispute: order.dispute.as_deref().map(|dispute| DisputeJson::new(dispute, order)),
            withdrawal_requested_at: order.withdrawal_requested_at.map(Timestamp),
            sale_cancelled: order.is_sale_cancelled.then_some(true),
            lines: order.lines().into_iter().map(Into::into).collect(),
            number: order.id.number(),
            buyer_name: order.metadata.buyer_name(),
        }
    }
}

/// A full or partial refund of an order.
#[derive(Serialize, ToSchema)]
#[schema(as = Refund)]
pub(crate) struct RefundJson<'a> {
    #[schema(schema_with = schemas::uuid)]
    id: SerializeAsString<'a, RefundId>,
    #[schema(schema_with = schemas::uuid)]
    order_id: SerializeAsString<'a, OrderId>,
    amount: u64,
    #[schema(schema_with = schemas::currency)]
    currency: SerializeAsString<'a, Currency>,
    /// Whether the refund returns the order's units to stock.
    restock: bool,
    #[schema(schema_with = schemas::enum_of::<RefundStatus>)]
    status: &'static str,
    failure_reason: Option<&'a str>,
    #[schema(schema_with = schemas::time)]
    created_at: Timestamp,
    #[schema(schema_with = schemas::refund_source)]
    source: &'static str,
}

impl<'a> From<&'a RefundView> for RefundJson<'a> {
    fn from(refund: &'a RefundView) -> RefundJson<'a> {
        RefundJson {
            id: SerializeAsString(&refund.id),
            order_id: SerializeAsString(&refund.order),
            amount: refund.price.amount,
            currency: SerializeAsString(&refund.price.currency),
            restock: refund.restock,
            status: refund.status.api_name(),
            failure_reason: refund.error.as_deref(),
            created_at: Timestamp(refund.created_at),
            source: if *refund.is_made_at_provider { "provider" } else { "api" },
        }
    }
}

/// Units of an order that were put back on sale.
#[derive(Serialize, ToSchema)]
#[schema(as = Return)]
pub(crate) struct ReturnJson<'a> {
    #[schema(schema_with = schemas::uuid)]
    id: SerializeAsString<'a, ReturnId>,
    #[schema(schema_with = schemas::uuid)]
    order_id: SerializeAsString<'a, OrderId>,
    product_id: &'a str,
    /// The units in this return.
    quantity: u32,
    /// The `returned_quantity` of the order's line after this return.
    returned_quantity: u32,
    #[schema(schema_with = schemas::time)]
    created_at: Timestamp,
}

impl<'a> From<&'a ReturnView> for ReturnJson<'a> {
    fn from(unit_return: &'a ReturnView) -> ReturnJson<'a> {
        let line = unit_return.order.lines().into_iter().find(|line| line.product == *unit_return.product());
        ReturnJson {
            id: SerializeAsString(&unit_return.id),
            order_id: SerializeAsString(&unit_return.order.id),
            product_id: unit_return.product(),
            quantity: unit_return.quantity,
            returned_quantity: line.map_or(0, |line| line.returned_units),
            created_at: Timestamp(unit_return.created_at),
        }
    }
}

/// A buyer's claim, through their bank, against the payment of an order.
#[derive(Serialize, ToSchema)]
#[schema(as = Dispute)]
pub(super) struct DisputeJson<'a> {
    /// The payment provider's ID for the dispute.
    id: &'a str,
    #[schema(schema_with = schemas::uuid)]
    order_id: SerializeAsString<'a, OrderId>,
    /// The provider's status, such as `needs_response`, `won` or `lost`.
    status: &'a str,
    /// Whether the outcome is still undecided.
    open: bool,
    /// The provider's reason, such as `fraudulent`.
    reason: &'a str,
    /// The disputed amount, in the smallest currency unit.
    amount: u64,
    #[schema(schema_with = schemas::currency)]
    currency: SerializeAsString<'a, Currency>,
    #[schema(schema_with = schemas::time_or_null)]
    evidence_due_by: Option<Timestamp>,
    #[schema(schema_with = schemas::time)]
    created_at: Timestamp,
}

impl<'a> DisputeJson<'a> {
    pub(super) fn new(dispute: &'a Dispute, order: &'a OrderView) -> DisputeJson<'a> {
        DisputeJson {
            id: &dispute.id,
            order_id: SerializeAsString(&order.id),
            status: &dispute.status,
            open: dispute.is_open(),
            reason: &dispute.reason,
            amount: dispute.amount,
            currency: SerializeAsString(&order.price.currency),
            evidence_due_by: dispute.evidence_due_by.map(Timestamp),
            created_at: Timestamp(dispute.created_at),
        }
    }
}
