//! The part of the tests' reference model that changes a product group's access mode and the mode's settings.
//! The access mode is open (anyone may reserve), queue or draw.

use engine::access::{
    AccessConflict, AccessField, AccessMode, DrawPhase, EntryStatus, QueuePatch, QueueSettings,
};
use engine::{GroupId, UnixMillis};

use super::draw::Draw;
use super::queue::Queue;
use super::{RefusalOr, invalid_list_field, list_conflict, require};
use crate::model::reference::model_shard::ModelShard;
use crate::model::reference::records::{DAY_MS, add_millis};

impl ModelShard {
    pub(super) fn check_set_mode(&self, group: &GroupId, mode: &AccessMode, force: bool) -> RefusalOr {
        check_settings(mode)?;
        self.check_group_exists(group)?;
        if let (AccessMode::Draw(new), Some(Draw { settings: old, phase, .. })) = (mode, self.draw(group)) {
            let changes_offer_duration = (old.closes_at, old.beacon_round)
                == (new.closes_at, new.beacon_round)
                && old.offer_duration != new.offer_duration;
            let is_deciding = (DrawPhase::Closed..DrawPhase::Done).contains(phase);
            require(
                !(changes_offer_duration && is_deciding),
                list_conflict(AccessConflict::DrawPhase(*phase)),
            )?;
        }
        if self.keeps_queue_or_draw(group, mode) || self.postpones_draw(group, mode) {
            return Ok(());
        }
        if let AccessMode::Draw(settings) = mode {
            require(settings.closes_at > self.now, invalid_list_field(AccessField::DrawClosesAt))?;
        }
        let undecided_count = self.draw(group).map_or(0, |draw| draw.undecided_entry_numbers().len() as u64);
        if let Some(draw) = self.draw(group).filter(|_| undecided_count > 0) {
            let due_at = draw.settings.beacon_round.due_at;
            let is_result_known = due_at <= self.now && self.now < add_millis(due_at, DAY_MS);
            let can_cancel = !is_result_known && draw.phase != DrawPhase::Allocating;
            require(can_cancel, list_conflict(AccessConflict::DrawPhase(draw.phase)))?;
        }
        let queue_entry_count =
            |status| self.queue(group).map_or(0, |queue| u64::from(queue.count_with_status(status)));
        let mut discarded_count = undecided_count + queue_entry_count(EntryStatus::Waiting);
        // Switching to queue or draw mode also discards the admitted buyers and the waitlists, so count them.
        // Switching to open mode keeps the waitlists, and admitted buyers can still reserve, as anyone can.
        if *mode != AccessMode::Open {
            discarded_count += queue_entry_count(EntryStatus::Admitted) + self.waitlisted_count(group);
        }
        require(force || discarded_count == 0, list_conflict(AccessConflict::BuyersWaiting(discarded_count)))
    }

    /// Returns whether setting `mode` keeps the product group's current queue or draw. The list is replaced
    /// if `mode` moves a past opening time into the future. A draw is also replaced if `mode` changes its
    /// closing time, or the round of the public randomness beacon that decides the winners.
    fn keeps_queue_or_draw(&self, group: &GroupId, mode: &AccessMode) -> bool {
        let reopens =
            |old: Option<UnixMillis>, new: Option<UnixMillis>| old <= Some(self.now) && new > Some(self.now);
        match mode {
            AccessMode::Open => false,
            AccessMode::Queue(new) => {
                self.queue(group).is_some_and(|old| !reopens(old.settings.opens_at, new.opens_at))
            }
            AccessMode::Draw(new) => {
                self.draw(group).is_some_and(|Draw { settings: old, is_current_mode, .. }| {
                    *is_current_mode
                        && (old.closes_at, old.beacon_round) == (new.closes_at, new.beacon_round)
                        && !reopens(old.opens_at, new.opens_at)
                })
            }
        }
    }

    fn postpones_draw(&self, group: &GroupId, mode: &AccessMode) -> bool {
        let (AccessMode::Draw(new), Some(Draw { settings: old, .. })) = (mode, self.draw(group)) else {
            return false;
        };
        let have_opened = old.opens_at.max(new.opens_at) <= Some(self.now);
        self.is_state_machine_v3 && have_opened && self.now < old.closes_at && old.closes_at < new.closes_at
    }

    pub(super) fn set_mode(&mut self, group: &GroupId, mode: &AccessMode) {
        match mode {
            AccessMode::Draw(settings) if self.postpones_draw(group, mode) => {
                self.edge_cases.push("mode change postpones the draw".into());
                let draw = self.draw_mut(group);
                let old = std::mem::replace(&mut draw.settings, settings.clone());
                draw.earlier_closing_times.push(old.closes_at);
            }
            AccessMode::Queue(settings) if self.keeps_queue_or_draw(group, mode) => {
                self.edge_cases.push("mode change keeps the queue".into());
                self.set_queue_settings(group, settings.clone());
            }
            AccessMode::Draw(settings) if self.keeps_queue_or_draw(group, mode) => {
                self.edge_cases.push("mode change keeps the draw".into());
                self.draw_mut(group).settings = settings.clone();
            }
            _ => self.replace_lists(group, mode),
        }
    }

    fn replace_lists(&mut self, group: &GroupId, mode: &AccessMode) {
        let entry_count_before = self.entries().len();
        let lists = &mut self.access;
        lists.queues.retain(|queue| queue.group != *group);
        // A finished draw stays until the next draw, so that its result can be verified.
        let is_kept = |draw: &Draw| draw.phase >= DrawPhase::Done && !matches!(mode, AccessMode::Draw(_));
        lists.draws.retain(|draw| draw.group != *group || is_kept(draw));
        lists
            .draws
            .iter_mut()
            .filter(|draw| draw.group == *group)
            .for_each(|draw| draw.is_current_mode = false);
        lists.waitlists.retain(|list| list.product.group() != &**group || *mode == AccessMode::Open);
        match mode.clone() {
            AccessMode::Open => {}
            AccessMode::Queue(settings) => {
                let queue = Queue::new(lists.next_id(), group.clone(), settings);
                lists.queues.push(queue);
            }
            AccessMode::Draw(settings) => {
                let draw = Draw::new(lists.next_id(), group.clone(), settings);
                lists.draws.push(draw);
            }
        }
        if self.entries().len() < entry_count_before {
            self.edge_cases.push("mode change discards entries".into());
        }
    }

    pub(super) fn patched_queue_settings(
        &self,
        group: &GroupId,
        patch: &QueuePatch,
    ) -> RefusalOr<QueueSettings> {
        let (old, patch) = (self.require_queue(group)?.settings.clone(), patch.clone());
        let settings = QueueSettings {
            max_active: patch.max_active.unwrap_or(old.max_active),
            admit_per_minute: patch.admit_per_minute.unwrap_or(old.admit_per_minute),
            admission_duration: patch.admission_duration.unwrap_or(old.admission_duration),
            opens_at: old.opens_at,
            max_waiting: patch.max_waiting.unwrap_or(old.max_waiting),
            paused: patch.paused.unwrap_or(old.paused),
            message: patch.message.unwrap_or(old.message),
        };
        check_settings(&AccessMode::Queue(settings.clone())).map(|()| settings)
    }
}

fn check_settings(mode: &AccessMode) -> RefusalOr {
    match mode {
        AccessMode::Open => Ok(()),
        AccessMode::Queue(queue) => {
            require((1..=2_000_000).contains(&queue.max_active), invalid_list_field(AccessField::MaxActive))?;
            require(queue.admit_per_minute != Some(0), invalid_list_field(AccessField::AdmitPerMinute))?;
            require(
                (1_000..=DAY_MS).contains(&queue.admission_duration.0),
                invalid_list_field(AccessField::AdmissionSeconds),
            )?;
            require((1..=2_000_000).contains(&queue.max_waiting), invalid_list_field(AccessField::MaxWaiting))
        }
        AccessMode::Draw(draw) => {
            let are_times_ordered = draw.opens_at.is_none_or(|at| at < draw.closes_at)
                && draw.closes_at < draw.beacon_round.due_at;
            require(are_times_ordered, invalid_list_field(AccessField::DrawClosesAt))?;
            let is_offer_duration_valid =
                draw.offer_duration.is_none_or(|offer| (1_000..=14 * DAY_MS).contains(&offer.0));
            require(is_offer_duration_valid, invalid_list_field(AccessField::OfferSeconds))
        }
    }
}
