//! A stock adjustment in JSON.

use engine::AdjustmentId;
use engine::view::Adjustment;
use serde::Serialize;
use utoipa::ToSchema;

use super::{AsString, StockJson, Timestamp};
use crate::openapi::schemas;

/// A stock adjustment and the resulting stock.
#[derive(Serialize, ToSchema)]
#[schema(as = Adjustment)]
pub(crate) struct AdjustmentJson<'a> {
    #[schema(schema_with = schemas::id)]
    id: AsString<'a, AdjustmentId>,
    product_id: &'a str,
    delta: i64,
    reason: &'a str,
    stock: StockJson,
    #[schema(schema_with = schemas::time)]
    created_at: Timestamp,
}

impl<'a> From<&'a Adjustment> for AdjustmentJson<'a> {
    fn from(adjustment: &'a Adjustment) -> AdjustmentJson<'a> {
        AdjustmentJson {
            id: AsString(&adjustment.id),
            product_id: &adjustment.product,
            delta: adjustment.delta,
            reason: &adjustment.reason,
            stock: adjustment.stock.into(),
            created_at: Timestamp(adjustment.created_at),
        }
    }
}
