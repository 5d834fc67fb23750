//! Steps shared by the operator commands on products.

use crate::shard::step::{About, Effect, Step};
use crate::state::Slot;
use crate::vocabulary::outcome::Done;
use crate::vocabulary::product::{Description, Details};
use crate::vocabulary::refusal::{Refusal, Status};
use crate::vocabulary::text::ProductId;

pub(super) fn find(step: &Step<'_>, product: &ProductId) -> Result<Slot, Refusal> {
    let secret = step.shard.secret.as_ref().ok_or(Refusal::NotReady)?;
    step.shard.products.find(secret, product).ok_or(Refusal::NotFound)
}

/// Refuses the command if it requires a different revision of the product.
pub(super) fn check_revision(step: &Step<'_>, product: Slot, required: Option<u64>) -> Result<(), Refusal> {
    let revision = step.shard.products.at(product).revision;
    if required.is_some_and(|required| required != revision) {
        Err(Refusal::RevisionMismatch { revision })
    } else {
        Ok(())
    }
}

/// Updates a product and emits one event, unless nothing differs. `None` keeps a value. Returns whether it changed.
pub(super) fn edit(
    step: &mut Step<'_>,
    slot: Slot,
    description: &Description,
    details: Option<&Details>,
    paused: Option<bool>,
) -> bool {
    let product = step.shard.products.at(slot);
    let details = details.unwrap_or(&product.details).clone();
    let paused = paused.unwrap_or(product.paused);
    let is_revised = product.description != *description || *product.details != details;
    if !is_revised && product.paused == paused {
        return false;
    }
    step.shard.products.unschedule(slot);
    let product = step.shard.products.change(slot);
    product.paused = paused;
    if is_revised {
        product.redescribe(description.clone(), details);
    }
    step.shard.products.schedule(slot, step.now());
    step.emit_product(slot);
    true
}

pub(super) fn conflict(step: &Step<'_>, product: Slot) -> Effect {
    let status = step.shard.products.at(product).status(step.now());
    Err(Refusal::Conflict(Status::Product(status)))
}

pub(super) fn done(step: &Step<'_>, product: Slot, created: bool) -> Effect {
    let product = Box::new(step.shard.products.at(product).view(step.now()));
    Ok((Done::Product { created, product }, About::Operation))
}
