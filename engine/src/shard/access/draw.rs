//! A draw: a verifiable lottery for the units of a group of products. On another thread, the leader computes
//! the commitment (a hash of the entries and stock), verifies the randomness beacon's signature and computes
//! the ranking. The shard records the results, and decides each entry once.
//!
//! Each command handler returns a product of the group, from which the caller builds the response.

use std::collections::BTreeSet;

use super::commands::{Join, Order};
use super::{IMMEDIATELY, conflict};
use crate::shard::Shard;
use crate::shard::context::ApplyContext;
use crate::state::Slot;
use crate::state::access::{ListIndex, Schedule};
use crate::state::access_list::{Draw, Entry, ListKind, Tier};
use crate::types::access::{AccessConflict, DrawPhase, EntryStatus, ListId};
use crate::types::limits::{ACCESS_RETENTION, ALLOCATE_ENTRIES_MAX};
use crate::types::{BuyerId, ProductId, Refusal};

pub(super) fn plan_entry(
    shard: &Shard,
    product: &ProductId,
    buyer: &BuyerId,
    quantity: u32,
) -> Result<Join, Refusal> {
    let product = shard.find_wanted_product(product, quantity)?;
    let draw = shard.draw_of(product).filter(|(_, draw)| draw.is_enforced);
    let (id, draw) = draw.ok_or_else(|| conflict(AccessConflict::Mode(shard.mode_of(product))))?;
    if let Some(slot) = shard.find_entry(id, buyer) {
        return shard.same_entry(slot, product, quantity);
    }
    check_open(shard, draw)?;
    shard.check_can_buy(product, buyer, quantity)?;
    Ok(Join::New { list: Some(id), product, order: Order::Next(Tier::Early) })
}

/// Refuses unless the draw accepts entries now. It checks the clock and not the phase, because the phase
/// changes late if a batch uses up its budget of steps.
pub(super) fn check_open(shard: &Shard, draw: &Draw) -> Result<(), Refusal> {
    match draw.settings.opens_at {
        Some(opens_at) if shard.now < opens_at => Err(Refusal::SaleNotStarted { opens_at }),
        _ if shard.now < draw.settings.closes_at => Ok(()),
        _ => Err(conflict(AccessConflict::DrawPhase(draw.progress.phase.max(DrawPhase::Closed)))),
    }
}

pub(super) fn schedule(draw: &Draw, index: &ListIndex) -> Schedule {
    let phase = draw.progress.phase;
    let step_at = match phase {
        DrawPhase::Scheduled => Some(draw.settings.opens_at.unwrap_or(IMMEDIATELY)),
        DrawPhase::Open => Some(draw.settings.closes_at),
        DrawPhase::Purged if index.len() > 0 => Some(IMMEDIATELY),
        _ => None,
    };
    let purge_at = draw.done_at.filter(|_| phase == DrawPhase::Done).map(|time| time.after(ACCESS_RETENTION));
    Schedule { step_at, purge_at, needs_leader: phase.freezes_products() }
}

/// Takes the draw's next step, and returns whether a step was due.
pub(super) fn step(shard: &mut Shard, id: ListId) -> bool {
    let Some(draw) = shard.access.list(id).draw() else { return false };
    let Schedule { step_at, purge_at, .. } = schedule(draw, shard.access.index(id));
    if step_at.or(purge_at).is_none_or(|time| time > shard.now) {
        return false;
    }
    match draw.progress.phase {
        DrawPhase::Scheduled => shard.access.change_draw(id, |draw| draw.progress.phase = DrawPhase::Open),
        DrawPhase::Open => {
            let units = |slot| {
                let product = shard.products.at(slot);
                let units = if product.archived || product.frozen { 0 } else { product.stock.available };
                (slot, (units, units))
            };
            let stock = shard.products.of_group(&draw.group).into_iter().map(units).collect();
            shard
                .access
                .change_draw(id, |draw| (draw.progress.phase, draw.stock) = (DrawPhase::Closed, stock));
        }
        DrawPhase::Done => shard.access.change_draw(id, |draw| draw.progress.phase = DrawPhase::Purged),
        _ => return shard.remove_any_entry(id),
    }
    true
}

/// Returns the draw and a product of its group, if the draw is in `phase`.
fn require_phase(shard: &Shard, id: ListId, phase: DrawPhase) -> Result<(&Draw, Slot), Refusal> {
    let draw = shard.access.get(id).and_then(|list| Some((list.draw()?, list.product)));
    match draw.ok_or(conflict(AccessConflict::Stale))? {
        (draw, product) if draw.progress.phase == phase => Ok((draw, product)),
        (draw, _) => Err(conflict(AccessConflict::DrawPhase(draw.progress.phase))),
    }
}

pub(super) fn commit(shard: &mut Shard, id: ListId, commitment: [u8; 32]) -> Result<Slot, Refusal> {
    let ((_, product), now) = (require_phase(shard, id, DrawPhase::Closed)?, shard.now);
    shard.access.change_draw(id, |Draw { progress, .. }| {
        progress.phase = DrawPhase::Committed;
        (progress.commitment, progress.committed_at) = (Some(commitment), Some(now));
    });
    Ok(product)
}

pub(super) fn reveal(shard: &mut Shard, id: ListId, signature: [u8; 48]) -> Result<Slot, Refusal> {
    let (_, product) = require_phase(shard, id, DrawPhase::Committed)?;
    shard.access.change_draw(id, |Draw { progress, .. }| {
        (progress.phase, progress.signature) = (DrawPhase::Allocating, Some(signature));
    });
    finish_if_decided(shard, id);
    Ok(product)
}

/// Decides the next part of the ranking. `numbers` identifies the entries in ranking order, and `start` must
/// equal the number of entries decided so far.
pub(super) fn allocate(
    ctx: &mut ApplyContext<'_>,
    id: ListId,
    start: u32,
    numbers: &[u32],
) -> Result<Slot, Refusal> {
    let (draw, product) = require_phase(ctx.shard, id, DrawPhase::Allocating)?;
    let is_next = start == draw.progress.decided
        && numbers.len() <= ALLOCATE_ENTRIES_MAX
        && numbers.iter().collect::<BTreeSet<_>>().len() == numbers.len();
    let waiting = &ctx.shard.access.index(id).waiting;
    let find = |&number: &u32| Some(waiting.get(Tier::Early.key(number.into()))?.slot);
    let slots: Option<Vec<Slot>> = is_next.then(|| numbers.iter().map(find).collect()).flatten();
    slots.ok_or(conflict(AccessConflict::Stale))?.into_iter().for_each(|slot| decide(ctx, id, slot));
    finish_if_decided(ctx.shard, id);
    Ok(product)
}

/// Reserves the entry's units if it wins, and otherwise adds the buyer to the waitlist. As in the public
/// proof, the result depends only on the ranking and the stock at closing. The buyer's limits were checked on
/// entering, and a pause or the product's own sale window must not change who wins.
fn decide(ctx: &mut ApplyContext<'_>, id: ListId, slot: Slot) {
    let Entry { buyer, product, quantity, .. } = ctx.shard.access.entry(slot).clone();
    let Some(draw) = ctx.shard.access.list(id).draw() else { return };
    let left = draw.stock.get(&product).and_then(|&(_, left)| left.checked_sub(quantity.into()));
    let offer = draw.settings.offer;
    let left = left.filter(|_| ctx.grant(slot, EntryStatus::Won, offer).is_some());
    ctx.shard.access.change_draw(id, |draw| {
        draw.progress.decided = draw.progress.decided.saturating_add(1);
        if let Some(left) = left {
            draw.progress.winners = draw.progress.winners.saturating_add(1);
            draw.stock.entry(product).and_modify(|stock| stock.1 = left);
        }
    });
    if left.is_none() {
        let shard = &mut *ctx.shard;
        shard.change_entry(slot, |entry| entry.status = EntryStatus::Lost);
        let waitlist =
            shard.waitlist_of(product).unwrap_or_else(|| shard.create_list(product, ListKind::Waitlist));
        shard.add_waiting(waitlist, &buyer, Order::Next(Tier::Last), (product, quantity), None);
        ctx.emit_entry(slot);
    }
}

fn finish_if_decided(shard: &mut Shard, id: ListId) {
    if shard.access.index(id).waiting.len() == 0 {
        let now = shard.now;
        shard
            .access
            .change_draw(id, |draw| (draw.progress.phase, draw.done_at) = (DrawPhase::Done, Some(now)));
        let waitlists = shard.waitlists_of_group(shard.access.list(id).product);
        waitlists.into_iter().for_each(|waitlist| shard.access.reschedule(waitlist));
    }
}
