//! Pauses, resumes or archives a product. Existing holds are not affected.

use super::operation;
use crate::shard::step::{Effect, Step};
use crate::vocabulary::command::StatusChange;
use crate::vocabulary::text::ProductId;

pub(super) fn run(
    step: &mut Step<'_>,
    product: &ProductId,
    change: StatusChange,
    if_revision: Option<u64>,
) -> Effect {
    step.key_fits_operators()?;
    let slot = operation::find(step, product)?;
    step.key_is_free()?;
    operation::check_revision(step, slot, if_revision)?;
    let product = step.shard.products.at(slot);
    let paused = change == StatusChange::Pause;
    if change == StatusChange::Archive {
        // Archiving is the only change that a frozen product allows.
        if !product.archived {
            step.shard.products.unschedule(slot);
            step.shard.products.change(slot).archived = true;
            step.emit_product(slot);
        }
    } else if product.archived || product.frozen {
        return operation::conflict(step, slot);
    } else if product.paused != paused {
        step.shard.products.change(slot).paused = paused;
        step.emit_product(slot);
    }
    operation::done(step, slot, false)
}
