//! Pauses, resumes or schedules a sale, or changes its prices.

use std::collections::{BTreeMap, BTreeSet};

use crate::containers::StorageSlot;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::shard::shared::product::{self, ProductEdit};
use crate::shard::shared::sale_terms::{self, SharedTerms, Span};
use crate::shard::{Shard, access};
use crate::types::command::{ChangeGroup, GroupChange};
use crate::types::limits::UNIT_PRICE_MAX;
use crate::types::sale::{PriceChange, SaleSchedule};
use crate::types::view::GroupSummary;
use crate::types::{CommandSuccess, Feature, GroupId, InvalidField, Refusal, UnixMillis};

/// The products that can change. All checks run on these copies, so that a refused command changes nothing.
type Edits = Vec<(StorageSlot, ProductEdit)>;

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &ChangeGroup) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;

    let mut summary = GroupSummary::default();
    let mut edits = Edits::new();
    for slot in ctx.shard.products.group_slots(&command.group) {
        let product = ctx.shard.products.at(slot);
        if product.lane_index() > 0 {
            return Err(Refusal::Invalid(InvalidField::Lanes));
        }
        summary.product_count += 1;
        summary.has_lanes.0 |= product.lane.is_some();
        if product.is_editable() {
            edits.push((slot, ProductEdit::of(product)));
        } else {
            summary.skipped_count += 1;
        }
    }
    if summary.product_count == 0 {
        return Err(Refusal::NotFound);
    }

    let change = if ctx.shard.has(Feature::SaleSchedules) { change_sale } else { copy_to_products };
    summary.changed_count = change(ctx, command, edits)?;
    Ok((CommandSuccess::Group(summary), IdempotencyTarget::Admin))
}

fn change_sale(ctx: &mut ApplyContext<'_>, command: &ChangeGroup, mut edits: Edits) -> Result<u32, Refusal> {
    let ChangeGroup { group, change, extension } = command;
    let shard = &*ctx.shard;
    let old = SharedTerms::of(shard, group);
    let schedule = SaleSchedule {
        opens_at: change.opens_at.unwrap_or(old.schedule.opens_at),
        closes_at: change.closes_at.unwrap_or(old.schedule.closes_at),
        is_paused: change.paused.unwrap_or(old.schedule.is_paused),
    };
    if change.opens_at.is_some() || change.closes_at.is_some() {
        reschedule(shard, command, SharedTerms { schedule, ..old }, &mut edits)?;
    }
    if change.paused == Some(false) && !old.schedule.is_paused {
        for (_, edit) in &mut edits {
            edit.paused &= edit.details.extension.is_draft;
        }
    }
    if let Some(prices) = &extension.prices {
        change_prices(shard, group, prices, &mut edits)?;
    }
    ctx.check_idempotency_key_unused()?;

    // The queue and the draw can still refuse, so they move first.
    let span = Span::of(edits.iter().map(|(_, edit)| (&edit.terms, &edit.details)), ctx.now());
    let draw = extension.draw.as_deref().map(|closing| (change.opens_at, closing));
    access::follow_sale(ctx.shard, group, span, draw)?;
    ctx.shard.set_schedule(group, schedule);
    Ok(apply(ctx, edits))
}

fn reschedule(
    shard: &Shard,
    command: &ChangeGroup,
    new: SharedTerms,
    edits: &mut Edits,
) -> Result<(), Refusal> {
    let GroupChange { opens_at, closes_at, .. } = command.change;
    let old = SharedTerms::of(shard, &command.group).schedule;
    // In a sale that was built product by product, the first opening and the last closing are the sale's.
    let span = Span::of_stored(shard, &command.group, UnixMillis::default());
    let takes_opening = opens_at.is_some() && old.opens_at == UnixMillis::default();
    // The price after an early one may still be a draft, or hidden.
    let closes_later = |(_, edit): &(_, ProductEdit)| match edit.terms.closes_at {
        None => edit.details.extension.is_draft,
        time => time > span.closes_at,
    };
    let takes_closing = closes_at.is_some() && old.closes_at.is_none() && !edits.iter().any(closes_later);

    let sale_opens_at = opens_at.unwrap_or(span.opens_at);
    let ends_now = opens_at.is_none() && closes_at.flatten().is_some_and(|time| time <= shard.now);
    if !ends_now && closes_at.unwrap_or(span.closes_at).is_some_and(|closes_at| closes_at <= sale_opens_at) {
        return Err(Refusal::Invalid(InvalidField::ClosesAt));
    }

    for (_, edit) in edits {
        let own = &mut edit.own_terms;
        own.opens_at.take_if(|time| takes_opening && *time == span.opens_at);
        own.closes_at.take_if(|time| takes_closing && Some(*time) == span.closes_at);
        // A presale that has had its turn would otherwise go on selling until the sale's next opening.
        own.opens_at
            .take_if(|time| opens_at.is_some() && *time <= span.opens_at && span.opens_at <= shard.now);
        new.resolve(edit);
        sale_terms::check_window(&mut edit.terms, Some(shard.now))?;
    }
    Ok(())
}

fn change_prices(
    shard: &Shard,
    group: &GroupId,
    change: &PriceChange,
    edits: &mut Edits,
) -> Result<(), Refusal> {
    if change.price.amount > UNIT_PRICE_MAX {
        return Err(Refusal::Invalid(InvalidField::Price));
    }
    let listed = BTreeSet::from_iter(shard.find_listed_products(group, &change.products)?);

    for (slot, edit) in edits.iter_mut().filter(|(slot, _)| listed.is_empty() || listed.contains(slot)) {
        if edit.terms.price != change.price {
            shard.check_no_draw_in_progress(*slot)?;
            edit.terms.price = change.price;
            edit.details.total_min.0 = change.total_min.or(*edit.details.total_min);
            shard.check_terms_fit_sale(&shard.products.at(*slot).id, &edit.terms)?;
        }
    }
    Ok(())
}

/// Before rules 8, a sale has no times or pause of its own.
fn copy_to_products(
    ctx: &mut ApplyContext<'_>,
    command: &ChangeGroup,
    mut edits: Edits,
) -> Result<u32, Refusal> {
    let GroupChange { paused, opens_at, closes_at } = command.change;
    let mut moved_by_old_opening = BTreeMap::new();
    for (slot, ProductEdit { terms, details, paused: is_paused, .. }) in &mut edits {
        if opens_at.is_some_and(|time| time != terms.opens_at) && !*details.requires_code {
            moved_by_old_opening.insert(terms.opens_at, *slot);
        }
        *is_paused = paused.unwrap_or(*is_paused);
        terms.opens_at = opens_at.unwrap_or(terms.opens_at);
        terms.closes_at = closes_at.unwrap_or(terms.closes_at);
        if terms.closes_at.is_some_and(|closes_at| closes_at <= terms.opens_at) {
            return Err(Refusal::Invalid(InvalidField::ClosesAt));
        }
    }
    ctx.check_idempotency_key_unused()?;

    // The draw can still refuse, so it moves first.
    if let Some(closing) = &command.extension.draw {
        access::move_draw(ctx.shard, &command.group, opens_at, closing)?;
    }
    let changed_count = apply(ctx, edits);
    for (old_opening, slot) in moved_by_old_opening {
        ctx.shard.move_queue_with(slot, old_opening);
    }
    Ok(changed_count)
}

/// Returns the number of products that changed.
fn apply(ctx: &mut ApplyContext<'_>, edits: Edits) -> u32 {
    edits.into_iter().map(|(slot, edit)| u32::from(product::edit(ctx, slot, edit))).sum()
}
