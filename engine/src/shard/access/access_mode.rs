//! Handles the commands that set how a product group is sold: openly, through a queue or by a draw.
//!
//! Each handler returns the storage slot of one product in the group. The caller uses that product to find
//! the group when it builds the response.

use super::lists::{check_draw_open, conflict_refusal};
use super::queue_state::admission_interval_us;
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::state::access::access_list::{AccessKind, DrawRecord, QueueRecord};
use crate::state::products::product::Product;
use crate::types::access::{
    AccessConflict, AccessField, AccessListId, AccessMode, DrawPhase, DrawProgress, DrawSettings, QueuePatch,
    QueueSettings,
};
use crate::types::limits::{
    ACCESS_ENTRIES_MAX, DRAW_CANCEL_DELAY, DRAW_POSTPONEMENTS_MAX, EXTERNAL_HOLD_DURATION_MAX,
    HOLD_DURATION_MAX, HOLD_DURATION_MIN,
};
use crate::types::{ConflictingStatus, Feature, GroupFeature, GroupId, InvalidField, Refusal, UnixMillis};

pub(super) fn set_access_mode(
    shard: &mut Shard,
    group: &GroupId,
    mode: &AccessMode,
    force: bool,
) -> Result<StorageSlot, Refusal> {
    validate_mode(mode)?;

    let product = shard.any_product_of_group(group)?;
    // `offer_duration`, the time that winners have to pay, cannot change while the draw is in progress.
    // Unpaid units pass to the next entrants, so an operator who knows the result could otherwise shorten the
    // time to favor those entrants.
    if let (AccessMode::Draw(new), Some((_, DrawRecord { settings: old, .. }))) =
        (mode, shard.draw_of(product))
        && (new.closes_at, new.beacon_round) == (old.closes_at, old.beacon_round)
        && new.offer_duration != old.offer_duration
    {
        shard.check_no_draw_in_progress(product)?;
    }

    if let (AccessMode::Draw(new), Some((id, old_closing))) = (mode, shard.draw_postponed_by(product, mode)) {
        shard.access.change_draw(id, |draw| {
            draw.earlier_closing_times.0.push(old_closing);
            draw.settings = new.clone();
        });
    } else if !update_in_place(shard, product, mode) {
        check_access_mode_replaceable(shard, product, mode, force)?;
        replace_access_mode(shard, group, product, mode);
    }

    Ok(product)
}

/// Checks a mode as if the group had no other.
pub(in crate::shard) fn check_first_mode(shard: &Shard, mode: &AccessMode) -> Result<(), Refusal> {
    validate_mode(mode)?;
    check_draw_ends_later(shard, mode)
}

fn validate_mode(mode: &AccessMode) -> Result<(), Refusal> {
    match mode {
        AccessMode::Open => Ok(()),
        AccessMode::Queue(settings) => validate_queue(settings),
        AccessMode::Draw(settings) => validate_draw(settings),
    }
}

fn check_draw_ends_later(shard: &Shard, mode: &AccessMode) -> Result<(), Refusal> {
    if matches!(mode, AccessMode::Draw(settings) if settings.closes_at <= shard.now) {
        return Err(Refusal::Invalid(InvalidField::Access(AccessField::DrawClosesAt)));
    }
    Ok(())
}

impl Shard {
    /// Before rules 8, call it after the product's opening has moved from `old`. An unopened queue with that time
    /// follows the last public product that had it, so that the shuffle still happens when the crowd is there.
    pub(in crate::shard) fn move_queue_with(&mut self, product: StorageSlot, old: UnixMillis) {
        let Some((id, queue)) = self.queue_of(product) else { return };
        let moved = self.products.at(product);
        let is_public = |product: &&Product| !product.archived && !*product.details.requires_code;
        let openings =
            || self.products.iter_same_group(product).filter(is_public).map(|it| it.terms.opens_at);
        if !self.has(Feature::QueueRescheduling)
            || queue.settings.opens_at != Some(old)
            || old <= self.now
            || !is_public(&moved)
            || openings().any(|time| time == old)
        {
            return;
        }
        let has_presale = !self.access.index(id).admitted.is_empty()
            || self.codes.sets_of_group(moved.id.group()).any(|set| set.terms.skips_queue);
        let opens_at = match moved.terms.opens_at {
            new if new > old => openings().filter(|&time| time > old).min(),
            // Opening the products before the queue is what starts a presale.
            _ if has_presale => return,
            // Opening a queue cannot be undone, so it must not be a side effect.
            new if new <= self.now => return,
            _ => openings().filter(|&time| time > self.now).min(),
        };
        self.access.change_queue(id, |queue| queue.settings.opens_at = opens_at);
    }

    /// Drops the group's queue, its waitlists and a draw that has not finished.
    pub(in crate::shard) fn cancel_lists_of_group(&mut self, group: &GroupId, product: StorageSlot) {
        let waitlists = self.waitlists_of_group(product);
        let queue = self.queue_of(product).map(|(id, _)| id);
        let draw =
            self.draw_of(product).filter(|(_, draw)| draw.progress.phase < DrawPhase::Done).map(|(id, _)| id);
        replace_access_mode(self, group, product, &AccessMode::Open);
        for &id in &waitlists {
            self.drop_list(id);
        }
        if self.has(Feature::CancelledEntries) {
            for id in waitlists.into_iter().chain(queue).chain(draw) {
                self.access.change_list(id).kind = AccessKind::Cancelled;
            }
        }
    }

    /// Returns the group's draw and its closing time, if the draw is open and `mode` moves that time later.
    pub(super) fn draw_postponed_by(
        &self,
        product: StorageSlot,
        mode: &AccessMode,
    ) -> Option<(AccessListId, UnixMillis)> {
        let (AccessMode::Draw(new), (id, draw)) = (mode, self.draw_of(product)?) else { return None };
        let is_postponed = self.has(Feature::DrawPostponement)
            && check_draw_open(self, draw).is_ok()
            && new.opens_at <= Some(self.now)
            && new.closes_at > draw.settings.closes_at
            && draw.earlier_closing_times.len() < DRAW_POSTPONEMENTS_MAX;
        is_postponed.then_some((id, draw.settings.closes_at))
    }
}

/// Changes the settings of the current queue or draw, unless `mode` describes a different queue or draw.
/// Returns whether it changed them.
fn update_in_place(shard: &mut Shard, product: StorageSlot, mode: &AccessMode) -> bool {
    let is_future = |opens_at: Option<UnixMillis>| opens_at.is_some_and(|time| time > shard.now);
    // A queue or draw that has already opened cannot get an opening time in the future.
    let is_valid_opening_change = |old, new| is_future(old) || !is_future(new);
    match (mode, shard.queue_of(product), shard.draw_of(product)) {
        (AccessMode::Queue(new), Some((id, queue)), _)
            if is_valid_opening_change(queue.settings.opens_at, new.opens_at) =>
        {
            set_queue_settings(shard, id, new.clone());
        }
        (
            AccessMode::Draw(new),
            _,
            Some((id, DrawRecord { settings: old, is_current_access_mode: true, .. })),
        ) if (old.closes_at, old.beacon_round) == (new.closes_at, new.beacon_round)
            && is_valid_opening_change(old.opens_at, new.opens_at) =>
        {
            shard.access.change_draw(id, |draw| draw.settings = new.clone());
        }
        _ => return false,
    }
    true
}

fn check_access_mode_replaceable(
    shard: &Shard,
    product: StorageSlot,
    mode: &AccessMode,
    force: bool,
) -> Result<(), Refusal> {
    check_draw_ends_later(shard, mode)?;

    let is_queue_or_draw = *mode != AccessMode::Open;
    // A queue or draw cannot control stock that is split into lanes. An archived product is
    // exempt, because it never sells again.
    let sells_in_lanes = |member: &Product| member.lane.is_some() && !member.archived;
    if is_queue_or_draw
        && shard.products.has_lanes_in_group_of(product)
        && shard.products.iter_same_group(product).any(sells_in_lanes)
    {
        return Err(conflict_refusal(AccessConflict::Lanes));
    }
    if matches!(mode, AccessMode::Draw(_))
        && let Some(feature) = shard.feature_in_use(shard.products.at(product).id.group())
        && feature != GroupFeature::Codes
    {
        return Err(Refusal::Conflict(ConflictingStatus::DrawWith(feature)));
    }

    let waiting_count = |id| u64::from(shard.access.index(id).waiting.len());
    let mut discarded_entry_count = 0;
    if let Some((id, draw)) = shard.draw_of(product) {
        // An operator must not be able to cancel and repeat a draw after seeing its result. The result can be
        // known from `due_at`, when a public randomness beacon publishes the deciding value. Cancelling is
        // therefore refused for `DRAW_CANCEL_DELAY` after that time, and while units are being allocated.
        let due_at = draw.settings.beacon_round.due_at;
        let is_within_cancel_delay = (due_at..due_at.after(DRAW_CANCEL_DELAY)).contains(&shard.now);
        if waiting_count(id) > 0 && (is_within_cancel_delay || draw.progress.phase == DrawPhase::Allocating) {
            return Err(conflict_refusal(AccessConflict::DrawPhase(draw.progress.phase)));
        }
        discarded_entry_count += waiting_count(id);
    }
    if let Some((id, _)) = shard.queue_of(product) {
        discarded_entry_count += waiting_count(id)
            + if is_queue_or_draw { shard.access.index(id).admitted.len() as u64 } else { 0 };
    }
    if is_queue_or_draw {
        discarded_entry_count += shard.waitlisted_count(product);
    }

    if discarded_entry_count > 0 && !force {
        Err(conflict_refusal(AccessConflict::BuyersWaiting(discarded_entry_count)))
    } else {
        Ok(())
    }
}

pub(in crate::shard) fn replace_access_mode(
    shard: &mut Shard,
    group: &GroupId,
    product: StorageSlot,
    mode: &AccessMode,
) {
    if let Some((id, _)) = shard.queue_of(product) {
        shard.drop_list(id);
    }
    match shard.draw_of(product) {
        Some((id, draw)) if draw.progress.phase < DrawPhase::Done => shard.drop_list(id),
        Some((id, _)) => shard.access.change_draw(id, |draw| draw.is_current_access_mode = false),
        None => {}
    }
    let group = group.clone();
    let kind = match mode.clone() {
        AccessMode::Open => return,
        AccessMode::Queue(settings) => {
            let mut queue = QueueRecord::new(group, settings);
            if shard.has(Feature::LatePayments) {
                queue.extension.created_at = shard.now;
            }
            AccessKind::Queue(Box::new(queue))
        }
        AccessMode::Draw(settings) => AccessKind::Draw(Box::new(DrawRecord {
            group,
            settings,
            progress: DrawProgress::default(),
            earlier_closing_times: Default::default(),
            extension: Default::default(),
            is_current_access_mode: true,
            stock: Default::default(),
            done_at: None,
        })),
    };
    // Drop the group's waitlists. Otherwise their buyers would get units without passing through the new
    // queue or draw.
    for id in shard.waitlists_of_group(product) {
        shard.drop_list(id);
    }
    shard.create_list(product, kind);
}

pub(super) fn change_queue(
    shard: &mut Shard,
    group: &GroupId,
    patch: &QueuePatch,
) -> Result<StorageSlot, Refusal> {
    let product = shard.any_product_of_group(group)?;
    let (id, QueueRecord { settings: old, .. }) = shard.require_queue(product)?;
    let settings = QueueSettings {
        max_active: patch.max_active.unwrap_or(old.max_active),
        admit_per_minute: patch.admit_per_minute.unwrap_or(old.admit_per_minute),
        admission_duration: patch.admission_duration.unwrap_or(old.admission_duration),
        opens_at: old.opens_at,
        max_waiting: patch.max_waiting.unwrap_or(old.max_waiting),
        paused: patch.paused.unwrap_or(old.paused),
        message: patch.message.as_ref().unwrap_or(&old.message).clone(),
    };
    validate_queue(&settings)?;
    set_queue_settings(shard, id, settings);
    Ok(product)
}

pub(super) fn set_queue_settings(shard: &mut Shard, id: AccessListId, settings: QueueSettings) {
    // If the admission rate is raised, the next admission must not wait for the old, longer interval.
    let next_admission_us_max =
        shard.now.0.saturating_mul(1_000).saturating_add(admission_interval_us(&settings));
    shard.access.change_queue(id, |queue| {
        if queue.settings.admit_per_minute != settings.admit_per_minute {
            queue.next_admission_us = queue.next_admission_us.min(next_admission_us_max);
        }
        queue.settings = settings;
    });
}

pub(super) fn validate_queue(settings: &QueueSettings) -> Result<(), Refusal> {
    refuse_first_invalid([
        ((1..=ACCESS_ENTRIES_MAX).contains(&settings.max_active), AccessField::MaxActive),
        (settings.admit_per_minute != Some(0), AccessField::AdmitPerMinute),
        (
            (HOLD_DURATION_MIN..=HOLD_DURATION_MAX).contains(&settings.admission_duration),
            AccessField::AdmissionSeconds,
        ),
        ((1..=ACCESS_ENTRIES_MAX).contains(&settings.max_waiting), AccessField::MaxWaiting),
    ])
}

fn validate_draw(settings: &DrawSettings) -> Result<(), Refusal> {
    let DrawSettings { opens_at, closes_at, beacon_round, offer_duration, .. } = *settings;
    refuse_first_invalid([
        (opens_at < Some(closes_at) && closes_at < beacon_round.due_at, AccessField::DrawClosesAt),
        (
            offer_duration
                .is_none_or(|offer| (HOLD_DURATION_MIN..=EXTERNAL_HOLD_DURATION_MAX).contains(&offer)),
            AccessField::OfferSeconds,
        ),
    ])
}

fn refuse_first_invalid<const N: usize>(checks: [(bool, AccessField); N]) -> Result<(), Refusal> {
    let invalid = checks.into_iter().find(|&(is_valid, _)| !is_valid);
    invalid.map_or(Ok(()), |(_, field)| Err(Refusal::Invalid(InvalidField::Access(field))))
}
