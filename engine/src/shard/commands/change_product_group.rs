//! Pauses, resumes or schedules all products of a group, and can move its draw with them.

use std::collections::BTreeMap;

use super::product_edit;
use crate::shard::access;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::types::command::{ChangeGroup, GroupChange};
use crate::types::view::GroupSummary;
use crate::types::{CommandSuccess, InvalidField, Refusal};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &ChangeGroup) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;

    let GroupChange { paused, opens_at, closes_at } = command.change;
    let mut summary = GroupSummary::default();

    // Validate every product before changing any, so that a refused command changes nothing.
    let mut new_terms_by_slot = Vec::new();
    for slot in ctx.shard.products.group_slots(&command.group) {
        let product = ctx.shard.products.at(slot);
        if product.lane_index() > 0 {
            return Err(Refusal::Invalid(InvalidField::Lanes));
        }
        summary.product_count += 1;
        summary.has_lanes.0 |= product.lane.is_some();
        if product.archived || product.frozen {
            summary.skipped_count += 1;
            continue;
        }

        let mut terms = product.terms.clone();
        terms.opens_at = opens_at.unwrap_or(terms.opens_at);
        terms.closes_at = closes_at.unwrap_or(terms.closes_at);
        if terms.closes_at.is_some_and(|closes_at| closes_at <= terms.opens_at) {
            return Err(Refusal::Invalid(InvalidField::ClosesAt));
        }
        new_terms_by_slot.push((slot, terms));
    }

    if summary.product_count == 0 {
        return Err(Refusal::NotFound);
    }
    ctx.check_idempotency_key_unused()?;

    // The draw can still refuse, so it moves first.
    if let Some(closing) = &command.extension.draw {
        access::move_draw(ctx.shard, &command.group, opens_at, closing)?;
    }

    let mut moved_by_old_opening = BTreeMap::new();
    for (slot, terms) in new_terms_by_slot {
        let old = ctx.shard.products.at(slot);
        if old.terms.opens_at != terms.opens_at && !*old.details.requires_code {
            moved_by_old_opening.insert(old.terms.opens_at, slot);
        }
        summary.changed_count += u32::from(product_edit::edit(ctx, slot, &terms, None, paused));
    }
    for (old_opening, slot) in moved_by_old_opening {
        ctx.shard.move_queue_with(slot, old_opening);
    }

    Ok((CommandSuccess::Group(summary), IdempotencyTarget::Admin))
}
