//! Commands that keep a product's lanes in sync. A lane is one shard's share of the product's stock.
//!
//! Lane 0 owns the product's sale terms, such as its price, and the other lanes copy them. The other lanes
//! report their counts of held and sold units to lane 0.

use super::{product_edit, put_product};
use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::shard::shared::product::{add_lane, copy_terms};
use crate::state::products::product::Product;
use crate::types::lane::{LaneUsage, SyncLane};
use crate::types::{InvalidField, ProductId, Refusal};

/// Creates or updates a lane other than lane 0 with the terms from lane 0. Buyers need every lane of an
/// existing product, so this ignores the shard's limit on the number of products.
pub(in crate::shard) fn sync_terms(
    ctx: &mut ApplyContext<'_>,
    SyncLane { lane, shared_state }: &SyncLane,
) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    put_product::validate_terms(&shared_state.terms)?;
    let hash_key = ctx.shard.hash_key.ok_or(Refusal::NotReady)?;
    let slot = ctx.shard.products.find(&hash_key, &shared_state.product);
    let stored_product = slot.map(|slot| ctx.shard.products.at(slot));
    let is_different_lane = |stored: &Product| {
        (stored.lane_index(), stored.terms.lane_count) != (*lane, shared_state.terms.lane_count)
    };
    if !(1..shared_state.terms.lane_count).contains(lane) || stored_product.is_some_and(is_different_lane) {
        return Err(Refusal::Invalid(InvalidField::Lanes));
    }
    ctx.check_idempotency_key_unused()?;
    if stored_product
        .and_then(|stored| stored.lane.as_ref())
        .is_some_and(|lane| lane.terms_version >= shared_state.sync_version)
    {
        return OK_NO_RESPONSE;
    }
    let slot = slot.unwrap_or_else(|| add_lane(ctx.shard, &hash_key, *lane, shared_state));
    copy_terms(ctx.shard, slot, shared_state);
    OK_NO_RESPONSE
}

/// Records the other lanes' counts in lane 0, and ignores a report about lane 0 itself.
pub(in crate::shard) fn record_usage_reports(
    ctx: &mut ApplyContext<'_>,
    product: &ProductId,
    reports: &[LaneUsage],
) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let slot = product_edit::find_editable(ctx, product)?;
    let lane_count = ctx.shard.products.at(slot).terms.lane_count;
    if lane_count == 1 || reports.iter().any(|report| report.lane >= lane_count) {
        return Err(Refusal::Invalid(InvalidField::Lanes));
    }
    ctx.check_idempotency_key_unused()?;
    if let Some(lane) = &mut ctx.shard.products.mark_digest_stale_mut(slot).lane {
        for report in reports.iter().filter(|report| report.lane > 0) {
            lane.record_usage(*report);
        }
    }
    OK_NO_RESPONSE
}
