//! A refund in JSON.

use engine::view::{RefundStatus, RefundView};
use engine::{Currency, OrderId, RefundId};
use serde::Serialize;
use utoipa::ToSchema;

use super::{ApiEnum, AsString, Timestamp};
use crate::openapi::schemas;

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
