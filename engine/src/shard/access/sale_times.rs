//! Keeps the times of a queue or a draw in step with those of its sale. Only rules 8 do that.

use super::access_mode::set_access_mode;
use super::draw_schedule::move_draw;
use super::lists::{has_presale, is_running};
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::shared::sale_terms::Span;
use crate::state::access::access_list::DrawRecord;
use crate::types::access::{AccessListId, AccessMode, AccessModeKind};
use crate::types::sale::DrawClosing;
use crate::types::{Feature, GroupId, InvalidField, Refusal, UnixMillis};

/// Like [`set_access_mode`], with the sale's opening for a mode that has none.
pub(super) fn set_mode(
    shard: &mut Shard,
    group: &GroupId,
    mode: &AccessMode,
    force: bool,
) -> Result<StorageSlot, Refusal> {
    if !shard.has(Feature::SaleSchedules) {
        return set_access_mode(shard, group, mode, force);
    }

    let product = shard.any_product_of_group(group).ok();
    let mut mode = mode.clone();
    let follows_sale = fit_to_sale(shard, product, &mut mode, Span::of_stored(shard, group, shard.now))?;
    let product = set_access_mode(shard, group, &mode, force)?;
    shard.set_follows_sale(product, follows_sale);
    Ok(product)
}

/// Replaces the opening of a command's `mode` by the one to store, and refuses new times that contradict the sale's.
/// Returns whether the mode follows the sale. `product` is `None` for a new sale.
pub(in crate::shard) fn fit_to_sale(
    shard: &Shard,
    product: Option<StorageSlot>,
    mode: &mut AccessMode,
    sale: Span,
) -> Result<bool, Refusal> {
    let sale_opens_at = Some(sale.opens_at).filter(|&time| time > shard.now);
    match mode {
        AccessMode::Open => Ok(false),
        AccessMode::Queue(new) => {
            let old = product.and_then(|product| shard.queue_of(product));
            let is_kept = old.is_some_and(|(_, old)| old.settings.opens_at == new.opens_at);
            let follows_sale = new.opens_at.is_none();
            new.opens_at = match (new.opens_at, old) {
                (None, Some((id, old))) if is_running(shard, id, old) => old.settings.opens_at,
                (None, _) => sale_opens_at,
                (Some(time), _) => Some(time).filter(|&time| time != UnixMillis::default()),
            };
            if !is_kept && let Some(opens_at) = new.opens_at.filter(|&time| time > shard.now) {
                check_sale_lasts(sale, AccessModeKind::Queue, opens_at)?;
            }
            Ok(follows_sale)
        }
        AccessMode::Draw(new) => {
            let old = product.and_then(|product| current_draw(shard, product));
            new.opens_at = match (new.opens_at, old) {
                (None, Some((id, old))) if shard.access.index(id).len() > 0 => old.settings.opens_at,
                (None, _) => sale_opens_at,
                (Some(time), _) => Some(time).filter(|&time| time != UnixMillis::default()),
            };
            if old.is_none_or(|(_, old)| old.settings.closes_at != new.closes_at) && new.closes_at > shard.now
            {
                check_sale_opens(sale, new.closes_at)?;
                check_sale_lasts(sale, AccessModeKind::Draw, new.closes_at)?;
            }
            Ok(false)
        }
    }
}

/// Moves the queue or the draw of a sale whose times are about to become `new`, or refuses without a change.
/// `draw_times` has the opening and the closing that the command itself gives the draw.
pub(in crate::shard) fn follow_sale(
    shard: &mut Shard,
    group: &GroupId,
    new: Span,
    draw_times: Option<(Option<UnixMillis>, &DrawClosing)>,
) -> Result<(), Refusal> {
    let now = shard.now;
    let product = shard.any_product_of_group(group)?;
    let old = Span::of_stored(shard, group, now);
    let has_ended = new.closes_at.is_some_and(|time| time <= now);
    let is_moved = !has_ended && old.opens_at.max(now) != new.opens_at.max(now);
    let reopens = !has_ended && old.closes_at.is_some_and(|time| time <= now);
    let had_sale_opening =
        |opens_at: Option<UnixMillis>| opens_at.unwrap_or_default().max(now) == old.opens_at.max(now);
    // An operator can always end a sale at once.
    let has_new_closing = !has_ended && new.closes_at != old.closes_at;

    if let Some((_, draw)) = current_draw(shard, product).filter(|(_, draw)| draw.settings.closes_at > now) {
        let stored =
            DrawClosing { closes_at: draw.settings.closes_at, beacon_round: draw.settings.beacon_round };
        let (opens_at, closing) = draw_times.unwrap_or((None, &stored));
        let moves_closing = closing.closes_at != stored.closes_at && closing.closes_at > now;
        if is_moved || moves_closing {
            check_sale_opens(new, closing.closes_at)?;
        }
        if has_new_closing || moves_closing {
            check_sale_lasts(new, AccessModeKind::Draw, closing.closes_at)?;
        }

        let opens_at =
            opens_at.or((is_moved && had_sale_opening(draw.settings.opens_at)).then_some(new.opens_at));
        if opens_at == Some(closing.closes_at) {
            let field = InvalidField::DrawBeforeSale {
                sale_opens_at: new.opens_at,
                draw_closes_at: closing.closes_at,
            };
            return Err(Refusal::Invalid(field));
        }
        if opens_at.is_some() || draw_times.is_some() {
            move_draw(shard, group, opens_at, closing)?;
        }
    } else if let Some((opens_at, closing)) = draw_times {
        // This names the reason why there is no draw to move.
        move_draw(shard, group, opens_at, closing)?;
    } else if let Some((id, queue)) = shard.queue_of(product) {
        let old_opening = queue.settings.opens_at;
        let follows_sale = queue.extension.follows_sale;
        let would_move =
            (is_moved && had_sale_opening(old_opening)) || (follows_sale && (is_moved || reopens));

        // Opening the products before the queue is what starts a presale. A queue cannot close again, so one that was
        // given its time does not open as a side effect either.
        let stays = is_running(shard, id, queue)
            || (has_presale(shard, id, group) && Some(new.opens_at) < old_opening)
            || (!follows_sale && new.opens_at <= now);
        let moves = would_move && !stays;

        let opens_at = if moves { Some(new.opens_at).filter(|&time| time > now) } else { old_opening };
        if has_new_closing && let Some(opens_at) = opens_at {
            check_sale_lasts(new, AccessModeKind::Queue, opens_at)?;
        }
        if moves {
            shard.access.change_queue(id, |queue| {
                queue.settings.opens_at = opens_at;
                queue.has_opened = false;
                queue.shuffle_seed = None;
            });
        } else if would_move {
            shard.set_follows_sale(product, false);
        }
    }
    Ok(())
}

impl Shard {
    pub(in crate::shard) fn set_follows_sale(&mut self, product: StorageSlot, follows_sale: bool) {
        if let Some((id, _)) =
            self.queue_of(product).filter(|(_, queue)| queue.extension.follows_sale != follows_sale)
        {
            self.access.change_queue(id, |queue| queue.extension.follows_sale = follows_sale);
        }
    }
}

fn current_draw(shard: &Shard, product: StorageSlot) -> Option<(AccessListId, &DrawRecord)> {
    shard.draw_of(product).filter(|(_, draw)| draw.is_current_access_mode)
}

fn check_sale_opens(sale: Span, draw_closes_at: UnixMillis) -> Result<(), Refusal> {
    if draw_closes_at < sale.opens_at {
        return Err(Refusal::Invalid(InvalidField::DrawBeforeSale {
            sale_opens_at: sale.opens_at,
            draw_closes_at,
        }));
    }
    Ok(())
}

fn check_sale_lasts(sale: Span, mode: AccessModeKind, list_time: UnixMillis) -> Result<(), Refusal> {
    match sale.closes_at.filter(|&time| time <= list_time) {
        Some(sale_closes_at) => {
            Err(Refusal::Invalid(InvalidField::SaleClosesFirst { sale_closes_at, mode, list_time }))
        }
        None => Ok(()),
    }
}
