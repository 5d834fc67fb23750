//! Creates or updates a product, or one lane of it. A lane is one shard's share of a product's stock.

use super::product_edit::{self, product_result};
use crate::shard::context::{ApplyContext, HandlerResult};
use crate::state::Slot;
use crate::state::product::Product;
use crate::types::access::AccessField;
use crate::types::command::{PutLane, PutProduct, SaveProduct};
use crate::types::limits::{AMOUNT_MAX, HOLD_MIN, LANES_MAX, PRODUCTS_PER_SHARD, STOCK_MAX};
use crate::types::{Details, Field, Refusal, SaleTerms};

/// The fields that [`SaveProduct`] and [`PutLane`] add to [`PutProduct`].
#[derive(Clone, Copy, Default)]
struct Options<'a> {
    lane: Option<u16>,
    details: Option<&'a Details>,
    paused: Option<bool>,
}

pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &PutProduct) -> HandlerResult {
    put(ctx, command, Options::default())
}

pub(super) fn save(ctx: &mut ApplyContext<'_>, command: &SaveProduct) -> HandlerResult {
    put(ctx, &command.put, Options { lane: None, details: Some(&command.details), paused: command.paused })
}

pub(super) fn put_lane(ctx: &mut ApplyContext<'_>, command: &PutLane) -> HandlerResult {
    put(ctx, &command.put, Options { lane: Some(command.lane), ..Options::default() })
}

fn put(ctx: &mut ApplyContext<'_>, command: &PutProduct, options: Options<'_>) -> HandlerResult {
    ctx.check_operator_key_limit()?;
    validate(&command.terms, options.lane)?;
    let offer = options.details.and_then(|details| details.offer);
    if offer.is_some_and(|offer| !(HOLD_MIN..=command.terms.payment.hold_max()).contains(&offer)) {
        return Err(Refusal::Invalid(Field::Access(AccessField::OfferSeconds)));
    }
    match product_edit::find(ctx, &command.product) {
        Err(_) => create(ctx, command, options),
        Ok(slot) => update(ctx, command, options, slot),
    }
}

fn create(ctx: &mut ApplyContext<'_>, command: &PutProduct, options: Options<'_>) -> HandlerResult {
    if ctx.shard.products.len() >= PRODUCTS_PER_SHARD {
        return Err(Refusal::Invalid(Field::Products));
    }
    ctx.check_key_unused()?;
    if command.if_revision.is_some_and(|revision| revision != 0) {
        return Err(Refusal::RevisionMismatch { revision: 0 });
    }
    if options.lane.is_some() {
        ctx.shard.check_lanes_allowed(command.product.group())?;
    }
    let secret = ctx.shard.secret.ok_or(Refusal::NotReady)?;
    let now = ctx.now();
    let (id, terms) = (command.product.clone(), command.terms.clone());
    let product = match options.lane {
        Some(lane) => Product::new_lane(id, terms, lane, now),
        None => Product::new(id, terms, now),
    };
    let details = options.details.cloned().unwrap_or_default();
    let product = Product { paused: options.paused == Some(true), ..product.with_details(details) };
    let slot = ctx.shard.products.add(&secret, product);
    ctx.shard.products.schedule(slot, now);
    ctx.emit_product(slot);
    product_result(ctx, slot, true)
}

fn update(
    ctx: &mut ApplyContext<'_>,
    command: &PutProduct,
    options: Options<'_>,
    slot: Slot,
) -> HandlerResult {
    ctx.check_key_unused()?;
    let product = ctx.shard.products.at(slot);
    let (old, new) = (&product.terms, &command.terms);
    product_edit::check_revision(ctx, slot, command.if_revision)?;
    let lanes_differ = product.lane.as_ref().map(|lane| lane.index) != options.lane || old.lanes != new.lanes;
    if product.archived || product.frozen || old.stock != new.stock || lanes_differ {
        return product_edit::refuse_as_conflict(ctx, slot);
    }
    let draw_terms = |terms: &SaleTerms| (terms.price, terms.max_per_buyer, terms.max_per_buyer_in_group);
    if draw_terms(old) != draw_terms(new) {
        ctx.shard.check_not_drawing(slot)?;
    }
    product_edit::edit(ctx, slot, new, options.details, options.paused);
    product_result(ctx, slot, false)
}

/// Validates the sale terms. If several fields are invalid, reports the one declared first in [`Field`].
fn validate(terms: &SaleTerms, lane: Option<u16>) -> Result<(), Refusal> {
    let SaleTerms {
        price,
        stock,
        max_per_buyer,
        max_per_buyer_in_group,
        hold,
        opens_at,
        closes_at,
        lanes,
        ..
    } = terms;
    let checks = [
        (*stock > STOCK_MAX, Field::Stock),
        (price.amount > AMOUNT_MAX, Field::Price),
        (*max_per_buyer == 0, Field::MaxPerBuyer),
        (*max_per_buyer_in_group == Some(0), Field::MaxPerBuyerInGroup),
        (!(HOLD_MIN..=terms.payment.hold_max()).contains(hold), Field::HoldSeconds),
        (closes_at.is_some_and(|closes_at| closes_at <= *opens_at), Field::ClosesAt),
        (!are_lanes_valid(*lanes, lane), Field::Lanes),
    ];
    match checks.into_iter().find(|&(is_invalid, _)| is_invalid) {
        Some((_, field)) => Err(Refusal::Invalid(field)),
        None => Ok(()),
    }
}

/// A whole product (`lane` is `None`) must have one lane. A split one needs several, with `lane` in range.
fn are_lanes_valid(lane_count: u16, lane: Option<u16>) -> bool {
    match lane {
        None => lane_count == 1,
        Some(lane) => (2..=LANES_MAX).contains(&lane_count) && lane < lane_count,
    }
}
