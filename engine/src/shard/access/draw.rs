//! Applies the steps of a draw.
//!
//! The Raft leader does the expensive work on another thread. It hashes the entries and the stock into a
//! commitment, verifies the signature from a public randomness beacon, and ranks the entries. It then submits
//! the results as commands, which [`record_commitment`], [`record_beacon_signature`] and [`allocate_units`]
//! apply. Each of these functions returns one product of the group, from which the caller builds the
//! response.

use std::collections::BTreeSet;

use super::draw_entrants;
use super::entries::{EntryPosition, JoinPlan};
use super::lists::{IMMEDIATELY, check_draw_open, conflict_refusal, require_current_draw};
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::ApplyContext;
use crate::state::access::access_list::{AccessEntry, AccessKind, DrawRecord, PriorityTier};
use crate::state::access::access_store::{AccessIndex, ListSchedule};
use crate::types::access::{AccessConflict, AccessListId, DrawPhase, EntryStatus};
use crate::types::limits::{ACCESS_RETENTION, DRAW_ALLOCATION_ENTRIES_MAX};
use crate::types::{BuyerId, ProductId, Refusal};

pub(super) fn plan_join(
    shard: &Shard,
    product: &ProductId,
    buyer: &BuyerId,
    quantity: u32,
) -> Result<JoinPlan, Refusal> {
    let product = shard.find_product_to_join(product, quantity)?;
    let (id, draw) = require_current_draw(shard, product)?;
    draw_entrants::check_eligible(shard, id, draw, buyer)?;
    if let Some(slot) = shard.find_entry(id, buyer) {
        return shard.plan_repeated_join(slot, product, quantity);
    }
    check_draw_open(shard, draw)?;
    shard.check_can_buy(product, buyer, quantity)?;
    Ok(JoinPlan::New { list: Some(id), product, position: EntryPosition::EndOfTier(PriorityTier::Early) })
}

pub(super) fn compute_schedule(draw: &DrawRecord, index: &AccessIndex) -> ListSchedule {
    let phase = draw.progress.phase;
    let step_at = match phase {
        DrawPhase::Scheduled => Some(draw.settings.opens_at.unwrap_or(IMMEDIATELY)),
        DrawPhase::Open => Some(draw.settings.closes_at),
        DrawPhase::Purged if index.len() > 0 => Some(IMMEDIATELY),
        _ => None,
    };
    let purge_at = draw.done_at.filter(|_| phase == DrawPhase::Done).map(|time| time.after(ACCESS_RETENTION));
    ListSchedule { step_at, purge_at, needs_leader_command: phase.freezes_products() }
}

/// Takes the draw's next step, and returns whether a step was due.
pub(super) fn run_due_step(shard: &mut Shard, id: AccessListId) -> bool {
    let Some(draw) = shard.access.list(id).draw() else { return false };
    let ListSchedule { step_at, purge_at, .. } = compute_schedule(draw, shard.access.index(id));
    if step_at.or(purge_at).is_none_or(|time| time > shard.now) {
        return false;
    }
    match draw.progress.phase {
        DrawPhase::Scheduled => shard.access.change_draw(id, |draw| draw.progress.phase = DrawPhase::Open),
        DrawPhase::Open => {
            let closing_stock_of = |slot| {
                let product = shard.products.at(slot);
                let units = if product.archived || product.frozen { 0 } else { product.stock.available };
                (slot, (units, units))
            };
            let slots = shard.products.group_slots(&draw.group).into_iter();
            let published = slots.filter(|&slot| !shard.products.at(slot).details.extension.is_draft);
            let stock = published.map(closing_stock_of).collect();
            shard.access.change_draw(id, |draw| {
                draw.progress.phase = DrawPhase::Closed;
                draw.stock = stock;
            });
        }
        DrawPhase::Done => shard.access.change_draw(id, |draw| draw.progress.phase = DrawPhase::Purged),
        _ => return shard.remove_any_entry(id),
    }
    true
}

/// Returns the draw and a product of its group, if the draw is in `phase`.
fn require_phase(
    shard: &Shard,
    id: AccessListId,
    phase: DrawPhase,
) -> Result<(&DrawRecord, StorageSlot), Refusal> {
    let draw = shard.access.get_list(id).and_then(|list| Some((list.draw()?, list.product)));
    match draw.ok_or(conflict_refusal(AccessConflict::Stale))? {
        (draw, product) if draw.progress.phase == phase => Ok((draw, product)),
        (draw, _) => Err(conflict_refusal(AccessConflict::DrawPhase(draw.progress.phase))),
    }
}

/// Records the commitment, which the leader computed after entries closed.
pub(super) fn record_commitment(
    shard: &mut Shard,
    id: AccessListId,
    commitment: [u8; 32],
) -> Result<StorageSlot, Refusal> {
    let (_, product) = require_phase(shard, id, DrawPhase::Closed)?;
    let now = shard.now;
    shard.access.change_draw(id, |DrawRecord { progress, .. }| {
        progress.phase = DrawPhase::Committed;
        progress.commitment = Some(commitment);
        progress.committed_at = Some(now);
    });
    Ok(product)
}

/// Records the beacon's signature, which seeds the ranking, and starts allocating units.
pub(super) fn record_beacon_signature(
    shard: &mut Shard,
    id: AccessListId,
    signature: [u8; 48],
) -> Result<StorageSlot, Refusal> {
    let (_, product) = require_phase(shard, id, DrawPhase::Committed)?;
    shard.access.change_draw(id, |DrawRecord { progress, .. }| {
        progress.phase = DrawPhase::Allocating;
        progress.signature = Some(signature);
    });
    finish_if_all_entries_decided(shard, id);
    Ok(product)
}

/// Decides whether each of the next entries in the ranking wins or loses. `entry_numbers` lists those entries
/// in ranking order. `start_rank` must equal the number of entries decided so far, so that none is decided
/// twice.
pub(super) fn allocate_units(
    ctx: &mut ApplyContext<'_>,
    id: AccessListId,
    start_rank: u32,
    entry_numbers: &[u32],
) -> Result<StorageSlot, Refusal> {
    let (draw, product) = require_phase(ctx.shard, id, DrawPhase::Allocating)?;
    let is_valid_next_batch = start_rank == draw.progress.decided_count
        && entry_numbers.len() <= DRAW_ALLOCATION_ENTRIES_MAX
        && entry_numbers.iter().collect::<BTreeSet<_>>().len() == entry_numbers.len();
    let undecided_entries = &ctx.shard.access.index(id).waiting;
    let find_entry_slot =
        |&number: &u32| Some(undecided_entries.get(PriorityTier::Early.sort_key(number.into()))?.entry_slot);
    let slots: Option<Vec<StorageSlot>> =
        is_valid_next_batch.then(|| entry_numbers.iter().map(find_entry_slot).collect()).flatten();
    for slot in slots.ok_or(conflict_refusal(AccessConflict::Stale))? {
        decide_entry(ctx, id, slot);
    }
    finish_if_all_entries_decided(ctx.shard, id);
    Ok(product)
}

/// Reserves the entry's units if it wins, and otherwise adds the buyer to the product's waitlist.
///
/// Anyone must be able to recompute the winners from the ranking and the stock at closing. This function
/// therefore ignores whether the product is paused or outside its sale window. The buyer's purchase limits
/// were already checked when the buyer entered the draw.
fn decide_entry(ctx: &mut ApplyContext<'_>, id: AccessListId, slot: StorageSlot) {
    let AccessEntry { buyer, product, quantity, .. } = ctx.shard.access.entry(slot).clone();
    let Some(draw) = ctx.shard.access.list(id).draw() else { return };
    let remaining_units = draw.stock.get(&product).and_then(|&(_, left)| left.checked_sub(quantity.into()));
    let offer_duration = draw.settings.offer_duration;
    let remaining_units =
        remaining_units.filter(|_| ctx.reserve_for_entry(slot, EntryStatus::Won, offer_duration).is_some());
    ctx.shard.access.change_draw(id, |draw| {
        draw.progress.decided_count = draw.progress.decided_count.saturating_add(1);
        if let Some(remaining_units) = remaining_units {
            draw.progress.winner_count = draw.progress.winner_count.saturating_add(1);
            draw.stock.entry(product).and_modify(|stock| stock.1 = remaining_units);
        }
    });
    if remaining_units.is_none() {
        let shard = &mut *ctx.shard;
        shard.change_entry(slot, |entry| entry.status = EntryStatus::Lost);
        let waitlist =
            shard.waitlist_of(product).unwrap_or_else(|| shard.create_list(product, AccessKind::Waitlist));
        shard.add_waiting_entry(
            waitlist,
            &buyer,
            EntryPosition::EndOfTier(PriorityTier::Last),
            (product, quantity),
            None,
        );
        ctx.emit_entry_event(slot);
    }
}

fn finish_if_all_entries_decided(shard: &mut Shard, id: AccessListId) {
    if shard.access.index(id).waiting.len() == 0 {
        let now = shard.now;
        shard.access.change_draw(id, |draw| {
            draw.progress.phase = DrawPhase::Done;
            draw.done_at = Some(now);
        });
        let waitlists = shard.waitlists_of_group(shard.access.list(id).product);
        for waitlist in waitlists {
            shard.access.reschedule(waitlist);
        }
    }
}
