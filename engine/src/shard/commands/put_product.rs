//! Creates or updates a product. A product's stock can be split over several shards, and each share is called
//! a lane. The shard that creates such a product holds lane 0, which starts with all the stock.

use super::product_edit::{self, product_result};
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::{ApplyContext, HandlerResult};
use crate::state::products::product::Product;
use crate::state::products::stock_lane::Lane;
use crate::types::access::AccessField;
use crate::types::command::{PutProduct, SaveProduct};
use crate::types::limits::{HOLD_DURATION_MIN, LANES_MAX, PRODUCTS_PER_SHARD, STOCK_MAX, UNIT_PRICE_MAX};
use crate::types::sale::NewProduct;
use crate::types::{ConflictingStatus, GroupFeature, InvalidField, ProductDetails, Refusal, SaleTerms};

/// The fields that [`SaveProduct`] adds to [`PutProduct`].
#[derive(Clone, Copy, Default)]
struct SaveOptions<'a> {
    details: Option<&'a ProductDetails>,
    paused: Option<bool>,
}

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &PutProduct) -> HandlerResult {
    put(ctx, command, SaveOptions::default())
}

pub(in crate::shard) fn save(ctx: &mut ApplyContext<'_>, command: &SaveProduct) -> HandlerResult {
    put(ctx, &command.put, SaveOptions { details: Some(&command.details), paused: command.paused })
}

fn put(ctx: &mut ApplyContext<'_>, command: &PutProduct, options: SaveOptions<'_>) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    validate_terms(&command.terms)?;
    if let Some(details) = options.details {
        validate_offer_duration(details, &command.terms)?;
    }
    match product_edit::find_editable(ctx, &command.product) {
        Err(Refusal::NotFound) => create(ctx, command, options),
        Err(refusal) => Err(refusal),
        Ok(slot) => update(ctx, command, options, slot),
    }
}

fn create(ctx: &mut ApplyContext<'_>, command: &PutProduct, options: SaveOptions<'_>) -> HandlerResult {
    if ctx.shard.products.len() >= PRODUCTS_PER_SHARD {
        return Err(Refusal::Invalid(InvalidField::Products));
    }
    ctx.check_idempotency_key_unused()?;
    if command.if_revision.is_some_and(|revision| revision != 0) {
        return Err(Refusal::RevisionMismatch { revision: 0 });
    }
    let member = ctx.shard.products.oldest_in_group(command.product.group());
    if member.is_some_and(|member| ctx.shard.cancellation_of(member).is_some()) {
        return Err(Refusal::Conflict(ConflictingStatus::SaleCancelled));
    }
    check_lane_conflicts(ctx.shard, command, options)?;
    check_can_hide(ctx.shard, command, options)?;
    ctx.shard.check_terms_fit_sale(&command.product, &command.terms)?;
    let hash_key = ctx.shard.hash_key.ok_or(Refusal::NotReady)?;

    let product = NewProduct {
        id: command.product.clone(),
        terms: command.terms.clone(),
        details: options.details.cloned().unwrap_or_default(),
        is_paused: options.paused == Some(true),
    };
    let slot = add(ctx, &hash_key, product);
    product_result(ctx, slot, true)
}

/// Stores a product that has passed all checks, and announces it.
pub(super) fn add(ctx: &mut ApplyContext<'_>, hash_key: &[u8; 16], new: NewProduct) -> StorageSlot {
    let now = ctx.now();
    let lane_count = new.terms.lane_count;
    let product = Product::new(new.id, new.terms, now).with_details(new.details);
    let slot = ctx.shard.products.add(hash_key, Product { paused: new.is_paused, ..product });
    if lane_count > 1 {
        ctx.shard.products.set_lane(slot, Lane::new(0, lane_count));
    }

    ctx.shard.products.set_sale_timers(slot, now);
    ctx.emit_product_event(slot);
    slot
}

fn update(
    ctx: &mut ApplyContext<'_>,
    command: &PutProduct,
    options: SaveOptions<'_>,
    slot: StorageSlot,
) -> HandlerResult {
    ctx.check_idempotency_key_unused()?;
    let product = ctx.shard.products.at(slot);
    let old = &product.terms;
    let new = &command.terms;
    product_edit::check_revision(ctx, slot, command.if_revision)?;
    if product.archived || product.frozen || old.stock != new.stock || old.lane_count != new.lane_count {
        return product_edit::refuse_with_status_conflict(ctx, slot);
    }
    check_lane_conflicts(ctx.shard, command, options)?;
    check_can_hide(ctx.shard, command, options)?;
    ctx.shard.check_terms_fit_sale(&command.product, &command.terms)?;
    let draw_terms = |terms: &SaleTerms| (terms.price, terms.max_per_buyer, terms.max_per_buyer_in_group);
    if draw_terms(old) != draw_terms(new) {
        ctx.shard.check_no_draw_in_progress(slot)?;
    }
    let old_opening = old.opens_at;
    product_edit::edit(ctx, slot, new, options.details, options.paused);
    if new.opens_at != old_opening {
        ctx.shard.move_queue_with(slot, old_opening);
    }
    product_result(ctx, slot, false)
}

/// Refuses to combine lanes with a feature that needs all units of a product or product group on one shard.
/// Examples are a waitlist and a per-buyer limit for the whole product group.
fn check_lane_conflicts(
    shard: &Shard,
    command: &PutProduct,
    options: SaveOptions<'_>,
) -> Result<(), Refusal> {
    let products = &shard.products;
    let has_lanes = command.terms.lane_count > 1;
    let oldest_in_group = products.oldest_in_group(command.product.group());
    let group_has_lanes = oldest_in_group.is_some_and(|member| products.has_lanes_in_group_of(member));

    let has_group_limit =
        |product: &Product| !product.archived && product.terms.max_per_buyer_in_group.is_some();
    let conflicts_with_limit = if command.terms.max_per_buyer_in_group.is_some() {
        has_lanes || group_has_lanes
    } else {
        // Scan the product group for such limits only when its first product with lanes is added.
        has_lanes
            && !group_has_lanes
            && oldest_in_group.is_some_and(|member| products.iter_same_group(member).any(has_group_limit))
    };
    if conflicts_with_limit {
        return Err(Refusal::Conflict(ConflictingStatus::LanesWithGroupLimit));
    }

    if !has_lanes {
        return Ok(());
    }
    if options.details.is_some_and(|details| details.has_waitlist) {
        return Err(Refusal::Conflict(ConflictingStatus::LanesWithWaitlist));
    }
    if !group_has_lanes && let Some(feature) = shard.feature_in_use(command.product.group()) {
        return Err(Refusal::Conflict(ConflictingStatus::LanesWith(feature)));
    }
    shard.check_lanes_allowed(command.product.group())
}

fn check_can_hide(shard: &Shard, command: &PutProduct, options: SaveOptions<'_>) -> Result<(), Refusal> {
    let Some(details) = options.details.filter(|details| *details.requires_code) else { return Ok(()) };
    if command.terms.lane_count > 1 {
        return Err(Refusal::Conflict(ConflictingStatus::LanesWith(GroupFeature::HiddenProducts)));
    }
    if details.has_waitlist {
        return Err(Refusal::Conflict(ConflictingStatus::HiddenWithWaitlist));
    }
    shard.check_feature_allowed(command.product.group(), GroupFeature::HiddenProducts)
}

pub(super) fn validate_offer_duration(details: &ProductDetails, terms: &SaleTerms) -> Result<(), Refusal> {
    let allowed = HOLD_DURATION_MIN..=terms.payment_mode.hold_duration_max();
    if details.offer_duration.is_some_and(|duration| !allowed.contains(&duration)) {
        return Err(Refusal::Invalid(InvalidField::Access(AccessField::OfferSeconds)));
    }
    Ok(())
}

/// If several fields are invalid, reports the one declared first in [`InvalidField`].
pub(super) fn validate_terms(terms: &SaleTerms) -> Result<(), Refusal> {
    let SaleTerms {
        price,
        stock,
        max_per_buyer,
        max_per_buyer_in_group,
        hold_duration,
        opens_at,
        closes_at,
        lane_count,
        ..
    } = terms;
    let checks = [
        (*stock > STOCK_MAX, InvalidField::Stock),
        (price.amount > UNIT_PRICE_MAX, InvalidField::Price),
        (*max_per_buyer == 0, InvalidField::MaxPerBuyer),
        (*max_per_buyer_in_group == Some(0), InvalidField::MaxPerBuyerInGroup),
        (
            !(HOLD_DURATION_MIN..=terms.payment_mode.hold_duration_max()).contains(hold_duration),
            InvalidField::HoldSeconds,
        ),
        (closes_at.is_some_and(|closes_at| closes_at <= *opens_at), InvalidField::ClosesAt),
        (!(1..=LANES_MAX).contains(lane_count), InvalidField::Lanes),
    ];
    match checks.into_iter().find(|&(is_invalid, _)| is_invalid) {
        Some((_, field)) => Err(Refusal::Invalid(field)),
        None => Ok(()),
    }
}
