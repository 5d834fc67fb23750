//! Sets the mode in which a group of products is sold (open, queue or draw, which is a lottery), and the
//! mode's settings. Each command handler returns a product of the group, from which the caller builds the
//! response.

use super::conflict;
use crate::shard::Shard;
use crate::state::Slot;
use crate::state::access_list::{Draw, ListKind, Queue, SlotUsage};
use crate::state::product::Product;
use crate::types::access::{
    AccessConflict, AccessField, DrawPhase, DrawProgress, DrawSettings, ListId, Mode, QueuePatch,
    QueueSettings,
};
use crate::types::limits::{DRAW_CANCEL_DELAY, EXTERNAL_HOLD_MAX, HOLD_MAX, HOLD_MIN, LIST_ENTRIES_MAX};
use crate::types::{Field, GroupId, LogTime, Refusal};

pub(super) fn set(shard: &mut Shard, group: &GroupId, mode: &Mode, force: bool) -> Result<Slot, Refusal> {
    match mode {
        Mode::Open => {}
        Mode::Queue(settings) => validate_queue(settings)?,
        Mode::Draw(settings) => validate_draw(settings)?,
    }
    let product = shard.find_group(group)?;
    // `offer` is the time that winners have to pay. An operator who knows the result could shorten it to pass
    // the winners' units down the ranking.
    if let (Mode::Draw(new), Some((_, Draw { settings: old, .. }))) = (mode, shard.draw_of(product))
        && (new.closes_at, new.beacon) == (old.closes_at, old.beacon)
        && new.offer != old.offer
    {
        shard.check_not_drawing(product)?;
    }
    if !update_in_place(shard, product, mode) {
        check_replaceable(shard, product, mode, force)?;
        replace(shard, group, product, mode);
    }
    Ok(product)
}

/// Changes the settings of the current queue or draw, unless `mode` describes a different queue or draw.
/// Returns whether it changed them.
fn update_in_place(shard: &mut Shard, product: Slot, mode: &Mode) -> bool {
    let is_future = |opens_at: Option<LogTime>| opens_at.is_some_and(|time| time > shard.now);
    // A list that has opened cannot go back to before its opening.
    let keeps_opening = |old, new| is_future(old) || !is_future(new);
    match (mode, shard.queue_of(product), shard.draw_of(product)) {
        (Mode::Queue(new), Some((id, queue)), _) if keeps_opening(queue.settings.opens_at, new.opens_at) => {
            set_queue_settings(shard, id, new.clone());
        }
        (Mode::Draw(new), _, Some((id, Draw { settings: old, is_enforced: true, .. })))
            if (old.closes_at, old.beacon) == (new.closes_at, new.beacon)
                && keeps_opening(old.opens_at, new.opens_at) =>
        {
            shard.access.change_draw(id, |draw| draw.settings = new.clone());
        }
        _ => return false,
    }
    true
}

fn check_replaceable(shard: &Shard, product: Slot, mode: &Mode, force: bool) -> Result<(), Refusal> {
    if matches!(mode, Mode::Draw(settings) if settings.closes_at <= shard.now) {
        return Err(Refusal::Invalid(Field::Access(AccessField::DrawClosesAt)));
    }
    let is_restricted = *mode != Mode::Open;
    // A queue or draw cannot control stock that is split over shards (lanes). An archived product is exempt,
    // because it never sells again.
    let sells_in_lanes = |member: &Product| member.lane.is_some() && !member.archived;
    if is_restricted
        && shard.products.has_lanes_in_group_of(product)
        && shard.products.in_group_of(product).any(sells_in_lanes)
    {
        return Err(conflict(AccessConflict::Lanes));
    }
    let waiting = |id| u64::from(shard.access.index(id).waiting.len());
    let mut discarded = 0;
    if let Some((id, draw)) = shard.draw_of(product) {
        // Once the randomness beacon's round is due, the operator can know the result. Cancelling would let
        // the operator repeat the draw for a different result.
        let due_at = draw.settings.beacon.due_at;
        let is_decided = (due_at..due_at.after(DRAW_CANCEL_DELAY)).contains(&shard.now);
        if waiting(id) > 0 && (is_decided || draw.progress.phase == DrawPhase::Allocating) {
            return Err(conflict(AccessConflict::DrawPhase(draw.progress.phase)));
        }
        discarded += waiting(id);
    }
    if let Some((id, _)) = shard.queue_of(product) {
        discarded +=
            waiting(id) + if is_restricted { shard.access.index(id).admitted.len() as u64 } else { 0 };
    }
    if is_restricted {
        discarded += shard.waitlisted(product);
    }
    if discarded > 0 && !force { Err(conflict(AccessConflict::BuyersWaiting(discarded))) } else { Ok(()) }
}

fn replace(shard: &mut Shard, group: &GroupId, product: Slot, mode: &Mode) {
    if let Some((id, _)) = shard.queue_of(product) {
        shard.drop_list(id);
    }
    match shard.draw_of(product) {
        Some((id, draw)) if draw.progress.phase < DrawPhase::Done => shard.drop_list(id),
        Some((id, _)) => shard.access.change_draw(id, |draw| draw.is_enforced = false),
        None => {}
    }
    let group = group.clone();
    let kind = match mode.clone() {
        Mode::Open => return,
        Mode::Queue(settings) => ListKind::Queue(Box::new(Queue {
            group,
            settings,
            seed: None,
            has_opened: false,
            next_admission_us: 0,
            finished_at: None,
            slots: SlotUsage::default(),
            admitted_total: 0,
            no_show_total: 0,
        })),
        Mode::Draw(settings) => ListKind::Draw(Box::new(Draw {
            group,
            settings,
            progress: DrawProgress::default(),
            is_enforced: true,
            stock: Default::default(),
            done_at: None,
        })),
    };
    // Earlier waitlist entries would get units without passing the new queue or draw.
    shard.waitlists_of_group(product).into_iter().for_each(|id| shard.drop_list(id));
    shard.create_list(product, kind);
}

pub(super) fn change_queue(shard: &mut Shard, group: &GroupId, patch: &QueuePatch) -> Result<Slot, Refusal> {
    let product = shard.find_group(group)?;
    let (id, Queue { settings: old, .. }) = shard.require_queue(product)?;
    let settings = QueueSettings {
        max_active: patch.max_active.unwrap_or(old.max_active),
        admit_per_minute: patch.admit_per_minute.unwrap_or(old.admit_per_minute),
        admission: patch.admission.unwrap_or(old.admission),
        opens_at: old.opens_at,
        max_waiting: patch.max_waiting.unwrap_or(old.max_waiting),
        paused: patch.paused.unwrap_or(old.paused),
        message: patch.message.as_ref().unwrap_or(&old.message).clone(),
    };
    validate_queue(&settings)?;
    set_queue_settings(shard, id, settings);
    Ok(product)
}

fn set_queue_settings(shard: &mut Shard, id: ListId, settings: QueueSettings) {
    // If the admission rate is raised, the next admission must not wait for the old, longer interval.
    let latest_us = shard.now.0.saturating_mul(1_000).saturating_add(super::queue::interval_us(&settings));
    shard.access.change_queue(id, |queue| {
        if queue.settings.admit_per_minute != settings.admit_per_minute {
            queue.next_admission_us = queue.next_admission_us.min(latest_us);
        }
        queue.settings = settings;
    });
}

fn validate_queue(settings: &QueueSettings) -> Result<(), Refusal> {
    first_invalid([
        ((1..=LIST_ENTRIES_MAX).contains(&settings.max_active), AccessField::MaxActive),
        (settings.admit_per_minute != Some(0), AccessField::AdmitPerMinute),
        ((HOLD_MIN..=HOLD_MAX).contains(&settings.admission), AccessField::AdmissionSeconds),
        ((1..=LIST_ENTRIES_MAX).contains(&settings.max_waiting), AccessField::MaxWaiting),
    ])
}

fn validate_draw(settings: &DrawSettings) -> Result<(), Refusal> {
    let DrawSettings { opens_at, closes_at, beacon, offer, .. } = *settings;
    first_invalid([
        (opens_at < Some(closes_at) && closes_at < beacon.due_at, AccessField::DrawClosesAt),
        (
            offer.is_none_or(|offer| (HOLD_MIN..=EXTERNAL_HOLD_MAX).contains(&offer)),
            AccessField::OfferSeconds,
        ),
    ])
}

fn first_invalid<const N: usize>(checks: [(bool, AccessField); N]) -> Result<(), Refusal> {
    let invalid = checks.into_iter().find(|&(is_valid, _)| !is_valid);
    invalid.map_or(Ok(()), |(_, field)| Err(Refusal::Invalid(Field::Access(field))))
}
