//! A refund in JSON.

use engine::view::{RefundStatus, RefundView};
use engine::{Currency, OrderId, RefundId};
use serde::Serialize;
use utoipa::ToSchema;

use super::{Shown, Timestamp, Word};
use crate::openapi::text;

/// A full or partial refund of an order.
#[derive(Serialize, ToSchema)]
#[schema(as = Refund)]
pub(crate) struct RefundJson<'a> {
    #[schema(schema_with = text::id)]
    id: Shown<'a, RefundId>,
    #[schema(schema_with = text::id)]
    order_id: Shown<'a, OrderId>,
    amount: u64,
    #[schema(schema_with = text::currency)]
    currency: Shown<'a, Currency>,
    /// Whether the refund returns the order's units to stock.
    restock: bool,
    #[schema(schema_with = text::word::<RefundStatus>)]
    status: &'static str,
    failure_reason: Option<&'a str>,
    #[schema(schema_with = text::time)]
    created_at: Timestamp,
}

impl<'a> From<&'a RefundView> for RefundJson<'a> {
    fn from(refund: &'a RefundView) -> RefundJson<'a> {
        RefundJson {
            id: Shown(&refund.id),
            order_id: Shown(&refund.order),
            amount: refund.price.amount,
            currency: Shown(&refund.price.currency),
            restock: refund.restock,
            status: refund.status.word(),
            failure_reason: refund.error.as_deref(),
            created_at: Timestamp(refund.created_at),
        }
    }
}
