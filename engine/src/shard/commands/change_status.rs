//! Pauses, resumes or archives a product. Existing reservations are not affected.

use super::product_edit;
use crate::shard::context::{ApplyContext, HandlerResult};
use crate::shard::shared::product::{self, ProductEdit, archive};
use crate::shard::shared::sale_terms;
use crate::types::command::StatusChange;
use crate::types::sale::SaleSchedule;
use crate::types::{GroupId, ProductId};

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
    } else {
        let mut edit = ProductEdit { paused: should_pause, ..ProductEdit::of(product) };
        edit.details.extension.is_draft &= should_pause;
        if let Some(group) = GroupId::new(product_id.group()).ok().filter(|_| !should_pause) {
            if product.details.extension.is_draft {
                sale_terms::publish(ctx.shard, &group, &mut edit)?;
            } else if ctx.shard.is_only_product(&group, slot) {
                let schedule = SaleSchedule { is_paused: false, ..ctx.shard.sale_of(slot).schedule() };
                ctx.shard.set_schedule(&group, schedule);
            }
        }
        product::edit(ctx, slot, edit);
    }
    product_edit::product_result(ctx, slot, false)
}
