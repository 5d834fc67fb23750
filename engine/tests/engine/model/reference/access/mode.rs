//! The model of changes to a product group's mode (open, queue or draw) and its settings. A draw is a
//! lottery.

use engine::access::{AccessConflict, AccessField, DrawPhase, EntryStatus, Mode, QueuePatch, QueueSettings};
use engine::{GroupId, LogTime};

use super::draw::Draw;
use super::queue::Queue;
use super::{Checked, conflict, invalid, require};
use crate::model::reference::records::{DAY, add_millis};
use crate::model::reference::shop::Shop;

impl Shop {
    pub(super) fn check_set_mode(&self, group: &GroupId, mode: &Mode, force: bool) -> Checked {
        check_settings(mode)?;
        self.check_group_exists(group)?;
        if let (Mode::Draw(new), Some(Draw { settings: old, phase, .. })) = (mode, self.draw(group)) {
            let changes_offer =
                (old.closes_at, old.beacon) == (new.closes_at, new.beacon) && old.offer != new.offer;
            let is_deciding = (DrawPhase::Closed..DrawPhase::Done).contains(phase);
            require(!(changes_offer && is_deciding), conflict(AccessConflict::DrawPhase(*phase)))?;
        }
        if self.keeps_list(group, mode) {
            return Ok(());
        }
        if let Mode::Draw(settings) = mode {
            require(settings.closes_at > self.now, invalid(AccessField::DrawClosesAt))?;
        }
        let undecided = self.draw(group).map_or(0, |draw| draw.undecided().len() as u64);
        if let Some(draw) = self.draw(group).filter(|_| undecided > 0) {
            let due_at = draw.settings.beacon.due_at;
            let is_result_known = due_at <= self.now && self.now < add_millis(due_at, DAY);
            let can_cancel = !is_result_known && draw.phase != DrawPhase::Allocating;
            require(can_cancel, conflict(AccessConflict::DrawPhase(draw.phase)))?;
        }
        let places = |status| self.queue(group).map_or(0, |queue| u64::from(queue.count(status)));
        let mut discarded = undecided + places(EntryStatus::Waiting);
        // Open mode takes nothing from admitted buyers, and keeps the waitlists.
        if *mode != Mode::Open {
            discarded += places(EntryStatus::Admitted) + self.waitlisted(group);
        }
        require(force || discarded == 0, conflict(AccessConflict::BuyersWaiting(discarded)))
    }

    /// Returns whether `mode` describes the current queue or draw. It describes a new list if it changes a
    /// draw's closing time or randomness beacon round, or moves a past opening time into the future.
    fn keeps_list(&self, group: &GroupId, mode: &Mode) -> bool {
        let reopens =
            |old: Option<LogTime>, new: Option<LogTime>| old <= Some(self.now) && new > Some(self.now);
        match mode {
            Mode::Open => false,
            Mode::Queue(new) => {
                self.queue(group).is_some_and(|old| !reopens(old.settings.opens_at, new.opens_at))
            }
            Mode::Draw(new) => self.draw(group).is_some_and(|Draw { settings: old, is_enforced, .. }| {
                *is_enforced
                    && (old.closes_at, old.beacon) == (new.closes_at, new.beacon)
                    && !reopens(old.opens_at, new.opens_at)
            }),
        }
    }

    pub(super) fn set_mode(&mut self, group: &GroupId, mode: &Mode) {
        match mode {
            Mode::Queue(settings) if self.keeps_list(group, mode) => {
                self.edge_cases.push("mode change keeps the queue".into());
                self.set_queue_settings(group, settings.clone());
            }
            Mode::Draw(settings) if self.keeps_list(group, mode) => {
                self.edge_cases.push("mode change keeps the draw".into());
                self.draw_mut(group).settings = settings.clone();
            }
            _ => self.replace_lists(group, mode),
        }
    }

    fn replace_lists(&mut self, group: &GroupId, mode: &Mode) {
        let entries_before = self.entries().len();
        let lists = &mut self.lists;
        lists.queues.retain(|queue| queue.group != *group);
        // A finished draw stays until the next draw, so that its result can be verified.
        let is_kept = |draw: &Draw| draw.phase >= DrawPhase::Done && !matches!(mode, Mode::Draw(_));
        lists.draws.retain(|draw| draw.group != *group || is_kept(draw));
        lists.draws.iter_mut().filter(|draw| draw.group == *group).for_each(|draw| draw.is_enforced = false);
        lists.waitlists.retain(|list| list.product.group() != &**group || *mode == Mode::Open);
        match mode.clone() {
            Mode::Open => {}
            Mode::Queue(settings) => {
                let queue = Queue::new(lists.next_id(), group.clone(), settings);
                lists.queues.push(queue);
            }
            Mode::Draw(settings) => {
                let draw = Draw::new(lists.next_id(), group.clone(), settings);
                lists.draws.push(draw);
            }
        }
        if self.entries().len() < entries_before {
            self.edge_cases.push("mode change discards entries".into());
        }
    }

    pub(super) fn patched_settings(&self, group: &GroupId, patch: &QueuePatch) -> Checked<QueueSettings> {
        let (old, patch) = (self.require_queue(group)?.settings.clone(), patch.clone());
        let settings = QueueSettings {
            max_active: patch.max_active.unwrap_or(old.max_active),
            admit_per_minute: patch.admit_per_minute.unwrap_or(old.admit_per_minute),
            admission: patch.admission.unwrap_or(old.admission),
            opens_at: old.opens_at,
            max_waiting: patch.max_waiting.unwrap_or(old.max_waiting),
            paused: patch.paused.unwrap_or(old.paused),
            message: patch.message.unwrap_or(old.message),
        };
        check_settings(&Mode::Queue(settings.clone())).map(|()| settings)
    }
}

fn check_settings(mode: &Mode) -> Checked {
    match mode {
        Mode::Open => Ok(()),
        Mode::Queue(queue) => {
            require((1..=2_000_000).contains(&queue.max_active), invalid(AccessField::MaxActive))?;
            require(queue.admit_per_minute != Some(0), invalid(AccessField::AdmitPerMinute))?;
            require((1_000..=DAY).contains(&queue.admission.0), invalid(AccessField::AdmissionSeconds))?;
            require((1..=2_000_000).contains(&queue.max_waiting), invalid(AccessField::MaxWaiting))
        }
        Mode::Draw(draw) => {
            let is_ordered =
                draw.opens_at.is_none_or(|at| at < draw.closes_at) && draw.closes_at < draw.beacon.due_at;
            require(is_ordered, invalid(AccessField::DrawClosesAt))?;
            let is_valid = draw.offer.is_none_or(|offer| (1_000..=14 * DAY).contains(&offer.0));
            require(is_valid, invalid(AccessField::OfferSeconds))
        }
    }
}
