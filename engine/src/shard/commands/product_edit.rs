//! Steps shared by the operator commands that change products.

use crate::containers::StorageSlot;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::types::{CommandSuccess, ConflictingStatus, InvalidField, ProductId, Refusal};

/// Finds a product to edit. A product's stock may be split across shards into shares called lanes. Only the
/// shard that holds lane 0 accepts edits.
pub(super) fn find_editable(ctx: &ApplyContext<'_>, product: &ProductId) -> Result<StorageSlot, Refusal> {
    let slot = find_product_in_any_lane(ctx, product)?;
    if ctx.shard.products.at(slot).lane_index() == 0 {
        Ok(slot)
    } else {
        Err(Refusal::Invalid(InvalidField::Lanes))
    }
}

pub(super) fn find_product_in_any_lane(
    ctx: &ApplyContext<'_>,
    product: &ProductId,
) -> Result<StorageSlot, Refusal> {
    let hash_key = ctx.shard.hash_key.as_ref().ok_or(Refusal::NotReady)?;
    ctx.shard.products.find(hash_key, product).ok_or(Refusal::NotFound)
}

/// Refuses the command if it requires a different revision of the product.
pub(super) fn check_revision(
    ctx: &ApplyContext<'_>,
    product: StorageSlot,
    required_revision: Option<u64>,
) -> Result<(), Refusal> {
    let revision = ctx.shard.products.at(product).revision;
    if required_revision.is_some_and(|required| required != revision) {
        Err(Refusal::RevisionMismatch { revision })
    } else {
        Ok(())
    }
}

pub(super) fn refuse_with_status_conflict(ctx: &ApplyContext<'_>, product: StorageSlot) -> HandlerResult {
    let status = ctx.shard.products.at(product).view_across_lanes(ctx.now()).status;
    Err(Refusal::Conflict(ConflictingStatus::Product(status)))
}

pub(super) fn product_result(ctx: &ApplyContext<'_>, product: StorageSlot, created: bool) -> HandlerResult {
    let product = Box::new(ctx.shard.products.at(product).view_across_lanes(ctx.now()));
    Ok((CommandSuccess::Product { created, product }, IdempotencyTarget::Admin))
}
