//! Pauses, resumes or schedules all products of a group.

use super::operation;
use crate::shard::step::{About, Effect, Step};
use crate::vocabulary::command::{ChangeGroup, GroupChange};
use crate::vocabulary::outcome::Done;
use crate::vocabulary::refusal::{Field, Refusal};
use crate::vocabulary::view::GroupSummary;

pub(super) fn run(step: &mut Step<'_>, command: &ChangeGroup) -> Effect {
    step.key_fits_operators()?;
    let GroupChange { paused, opens_at, closes_at } = command.change;
    let mut summary = GroupSummary::default();
    // Validate every product before changing the first.
    let mut edits = Vec::new();
    for slot in step.shard.products.of_group(&command.group) {
        let product = step.shard.products.at(slot);
        summary.products += 1;
        if product.archived || product.frozen {
            summary.skipped += 1;
            continue;
        }
        let mut description = product.description.clone();
        description.opens_at = opens_at.unwrap_or(description.opens_at);
        description.closes_at = closes_at.unwrap_or(description.closes_at);
        if description.closes_at.is_some_and(|closes_at| closes_at <= description.opens_at) {
            return Err(Refusal::Invalid(Field::ClosesAt));
        }
        edits.push((slot, description));
    }
    if summary.products == 0 {
        return Err(Refusal::NotFound);
    }
    step.key_is_free()?;
    for (slot, description) in edits {
        summary.changed += u32::from(operation::edit(step, slot, &description, None, paused));
    }
    Ok((Done::Group(summary), About::Operation))
}
