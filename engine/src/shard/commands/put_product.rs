//! Creates or updates a product. A product's stock can be split over several shards, and each share is called
//! a lane. The shard that creates such a product holds lane 0, which starts with all the stock.

use super::product_edit::{self, product_result};
use crate::containers::StorageSlot;
use crate::shard::context::{ApplyContext, HandlerResult};
use crate::shard::shared::product::{self, ProductEdit};
use crate::shard::shared::sale_terms::{self, SharedTerms, Span};
use crate::shard::{Shard, access};
use crate::state::products::product::Product;
use crate::state::products::stock_lane::Lane;
use crate::types::access::{AccessField, AccessModeKind};
use crate::types::command::{PutProduct, SaveProduct};
use crate::types::limits::{HOLD_DURATION_MIN, LANES_MAX, PRODUCTS_PER_SHARD, STOCK_MAX, UNIT_PRICE_MAX};
use crate::types::sale::SaleSchedule;
use crate::types::{
    ConflictingStatus, Feature, GroupFeature, GroupId, InheritedTerms, InvalidField, OwnTerms,
    ProductDetails, ProductId, Refusal, SaleTerms, UnixMillis,
};

/// The fields that [`SaveProduct`] adds to [`PutProduct`].
#[derive(Clone, Copy, Default)]
struct SaveOptions<'a> {
    details: Option<&'a ProductDetails>,
    inherited: InheritedTerms,
    paused: Option<bool>,
}

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &PutProduct) -> HandlerResult {
    put(ctx, command, SaveOptions::default())
}

pub(in crate::shard) fn save(ctx: &mut ApplyContext<'_>, command: &SaveProduct) -> HandlerResult {
    let SaveProduct { put: terms, details, inherited, paused } = command;
    put(ctx, terms, SaveOptions { details: Some(details), inherited: *inherited, paused: *paused })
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
    let sale = ctx.shard.sales.find(command.product.group());
    if sale.is_some_and(|sale| sale.cancellation.is_some()) {
        return Err(Refusal::Conflict(ConflictingStatus::SaleCancelled));
    }
    check_lane_conflicts(ctx.shard, command, options)?;
    check_can_hide(ctx.shard, command, options)?;
    ctx.shard.check_terms_fit_sale(&command.product, &command.terms)?;
    let hash_key = ctx.shard.hash_key.ok_or(Refusal::NotReady)?;

    let mut product = ProductEdit {
        terms: command.terms.clone(),
        own_terms: OwnTerms::default(),
        details: options.details.cloned().unwrap_or_default(),
        paused: options.paused == Some(true),
    };
    if ctx.shard.has(Feature::SaleSchedules) {
        join_sale(ctx.shard, &command.product, &mut product, options)?;
    }
    let slot = add(ctx, &hash_key, &command.product, product);
    product_result(ctx, slot, true)
}

/// Gives a new product what its command leaves to the sale.
fn join_sale(
    shard: &Shard,
    id: &ProductId,
    product: &mut ProductEdit,
    options: SaveOptions<'_>,
) -> Result<(), Refusal> {
    if shard.products.has_similar_id(id) {
        return Err(Refusal::Conflict(ConflictingStatus::SimilarId));
    }

    let mut inherited = options.inherited;
    if inherited.max_per_buyer_in_group
        && let Some(sale) = shard.sales.find(id.group())
    {
        product.terms.max_per_buyer_in_group = shard.products.limit_over_group(sale.first_product);
    }
    if inherited.opens_at
        && let Ok(group) = GroupId::new(id.group())
        && let Some((opens_at, is_paused)) = shard.wait_with_others(&group)
    {
        product.paused = options.paused.unwrap_or(is_paused);
        product.terms.opens_at = opens_at;
        inherited.opens_at = opens_at <= shard.now;
    }

    SharedTerms::of(shard, id.group()).take_stated(product, inherited, None);
    // A product that is added to an ended sale waits for its reopening, unless it has an opening of its own.
    let closed_by = product.own_terms.opens_at.is_none().then_some(shard.now);
    sale_terms::check_window(&mut product.terms, closed_by)
}

/// Stores a product that has passed all checks, and announces it.
pub(super) fn add(
    ctx: &mut ApplyContext<'_>,
    hash_key: &[u8; 16],
    id: &ProductId,
    new: ProductEdit,
) -> StorageSlot {
    let now = ctx.now();
    let ProductEdit { terms, own_terms, mut details, paused } = new;
    details.extension.former_names.clear();
    let lane_count = terms.lane_count;
    let product = Product { own_terms, paused, ..Product::new(id.clone(), terms, now).with_details(details) };
    let slot = ctx.shard.products.add(hash_key, product, &mut ctx.shard.sales);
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

    let mut edit = ProductEdit {
        terms: new.clone(),
        own_terms: product.own_terms,
        details: options.details.unwrap_or(&product.details).clone(),
        paused: options.paused.unwrap_or(product.paused),
    };
    keep_names(ctx.shard, product, &mut edit);
    let group = GroupId::new(command.product.group()).ok();
    let schedule = match ctx.shard.has(Feature::SaleSchedules) {
        true => Some(resolve_update(ctx.shard, slot, group.as_ref(), &mut edit, options)?),
        false => None,
    };

    let draw_terms = |terms: &SaleTerms| (terms.price, terms.max_per_buyer, terms.max_per_buyer_in_group);
    if draw_terms(old) != draw_terms(&edit.terms) {
        ctx.shard.check_no_draw_in_progress(slot)?;
    }
    if edit.details.extension.is_draft && !product.details.extension.is_draft {
        ctx.shard.check_may_become_draft(slot)?;
    }

    let old_opening = old.opens_at;
    let is_moved = (old.opens_at, old.closes_at) != (edit.terms.opens_at, edit.terms.closes_at);
    if let Some((group, schedule)) = group.zip(schedule) {
        // The queue and the draw can still refuse, so they move first.
        if is_moved && ctx.shard.access_mode_of(slot) != AccessModeKind::Open {
            let others = ctx.shard.products.editable_in(&group).filter(|&(other, _)| other != slot);
            let products =
                others.map(|(_, it)| (&it.terms, &*it.details)).chain([(&edit.terms, &edit.details)]);
            let span = Span::of(products, ctx.now());
            access::follow_sale(ctx.shard, &group, span, None)?;
        }
        ctx.shard.set_schedule(&group, schedule);
    }
    product::edit(ctx, slot, edit);
    if schedule.is_none() && new.opens_at != old_opening {
        ctx.shard.move_queue_with(slot, old_opening);
    }
    product_result(ctx, slot, false)
}

/// An order finds the name that was bought by its time, so that no hold or order has to store one.
fn keep_names(shard: &Shard, old: &Product, edit: &mut ProductEdit) {
    edit.details.extension.former_names.clone_from(&old.details.extension.former_names);
    let has_opened = old.terms.opens_at <= shard.now && !old.details.extension.is_draft;
    let may_have_orders = has_opened || old.stock.sold > 0 || old.lane.is_some();
    if shard.has(Feature::PurchaseFacts) && edit.terms.name != old.terms.name && may_have_orders {
        edit.details.extension.add_former_name(old.terms.name.clone(), shard.now);
    }
}

/// Derives the terms of a changed product, and returns its sale's schedule. A sale with one product is that product,
/// so it moves and resumes with it.
fn resolve_update(
    shard: &Shard,
    slot: StorageSlot,
    group: Option<&GroupId>,
    edit: &mut ProductEdit,
    options: SaveOptions<'_>,
) -> Result<SaleSchedule, Refusal> {
    let old = shard.products.at(slot);
    let moves_opening = edit.terms.opens_at != old.terms.opens_at;
    let moves_closing = edit.terms.closes_at != old.terms.closes_at;
    let mut shared = SharedTerms::of(shard, old.id.group());
    if group.is_some_and(|group| shard.is_only_product(group, slot)) {
        let schedule = &mut shared.schedule;
        if moves_opening && schedule.opens_at != UnixMillis::default() {
            schedule.opens_at = edit.terms.opens_at;
        }
        if moves_closing && schedule.closes_at.is_some() {
            schedule.closes_at = edit.terms.closes_at;
        }
        schedule.is_paused &= options.paused != Some(false);
    }

    shared.take_stated(edit, options.inherited, Some(old));
    // A product that its sale has closed before its own opening can still be edited.
    sale_terms::check_window(&mut edit.terms, (!moves_opening).then_some(shard.now))?;
    let is_published = old.details.extension.is_draft && !edit.details.extension.is_draft;
    if let Some(group) = group.filter(|_| is_published && !moves_opening) {
        sale_terms::publish(shard, group, edit)?;
    }
    Ok(shared.schedule)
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
    let member = shard.sales.find(command.product.group()).map(|sale| sale.first_product);
    let group_has_lanes = member.is_some_and(|member| products.has_lanes_in_group_of(member));

    let conflicts_with_limit = if command.terms.max_per_buyer_in_group.is_some() {
        has_lanes || group_has_lanes
    } else {
        has_lanes
            && !group_has_lanes
            && member.is_some_and(|member| products.limit_over_group(member).is_some())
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
