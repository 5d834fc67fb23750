//! Pauses, resumes or archives a product. Existing reservations are not affected.

use super::product_edit;
use crate::shard::context::{ApplyContext, HandlerResult};
use crate::shard::shared::product::archive;
use crate::types::ProductId;
use crate::types::command::StatusChange;

pub(in crate::shard) fn run(
    ctx: &mut ApplyContext<'_>,
    product_id: &ProductId,
    change: StatusChange,
    expected_revision: Option<u64>,
) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let slot = product_edit::find_editable(ctx, product_id)?;
    ctx.check_idempotency_key_unused()?;
    product_edit::check_revision(ctx, slot, expected_revision)?;
    let product = ctx.shard.products.at(slot);
    let should_pause = change == StatusChange::Pause;
    if change == StatusChange::Archive {
        // Archiving is allowed even if an invariant violation has frozen the product. Pausing and resuming
        // are not.
        if !product.archived {
            ctx.shard.check_no_draw_in_progress(slot)?;
            archive(ctx, slot);
        }
    } else if product.archived || product.frozen {
        return product_edit::refuse_with_status_conflict(ctx, slot);
    } else if product.paused != should_pause {
        ctx.shard.products.mark_for_lane_sync_mut(slot).paused = should_pause;
        ctx.emit_product_event(slot);
    }
    product_edit::product_result(ctx, slot, false)
}
