//! The model of a product group's queue (waiting room). A *place* is a buyer's entry in the queue. A *slot*
//! is one of its `max_active` simultaneous admissions. A *presale* is an admission by an operator, and takes
//! no slot.

use std::hash::Hasher;

use engine::access::EntryStatus::{self, Admitted, Done, Expired, Waiting};
use engine::access::{
    AccessConflict, AccessField, EntryView, ListId, ListName, QueueSettings, QueueState, QueueView,
};
use engine::{BuyerId, GroupId, LogDuration, LogTime, ProductId, Refusal};
use siphasher::sip128::{Hasher128, SipHasher24};

use super::{Checked, LIST_RETENTION, Turn, conflict, count, entry_view, invalid, require};
use crate::model::reference::records::{DAY, add_millis};
use crate::model::reference::shop::Shop;

/// The rate limit's burst allowance: how much unused time late admissions may make up for, in microseconds.
const RATE_TOLERANCE_US: u64 = 100_000;

pub(crate) struct Queue {
    pub(crate) id: ListId,
    pub(super) group: GroupId,
    pub(super) settings: QueueSettings,
    /// Sorted by turn.
    places: Vec<Place>,
    /// The number of places ever added.
    joins: u32,
    seed: Option<[u8; 16]>,
    next_admission_us: u64,
    /// For each admission from the queue: the buyer, and when the slot was taken and freed.
    slots: Vec<(BuyerId, LogTime, Option<LogTime>)>,
    /// The number of admissions that ended without a hold or an order although units were free.
    no_shows: u64,
    /// When the group sold out or ended, or when the last buyer joined after that.
    finished_at: Option<LogTime>,
}

struct Place {
    buyer: BuyerId,
    turn: Turn,
    status: EntryStatus,
    /// When the admission ends, or the ended place is deleted. It has no meaning while the buyer waits.
    until: LogTime,
}

impl Queue {
    pub(super) fn new(id: ListId, group: GroupId, settings: QueueSettings) -> Queue {
        Queue {
            id,
            group,
            settings,
            places: Vec::new(),
            joins: 0,
            seed: None,
            next_admission_us: 0,
            slots: Vec::new(),
            no_shows: 0,
            finished_at: None,
        }
    }

    pub(super) fn buyers(&self) -> impl Iterator<Item = (ListName, BuyerId)> {
        self.places.iter().map(|place| (ListName::Queue(self.group.clone()), place.buyer.clone()))
    }

    pub(crate) fn status_of(&self, buyer: &BuyerId) -> Option<EntryStatus> {
        self.place(buyer).map(|place| place.status)
    }

    pub(super) fn turn_of(&self, buyer: &BuyerId) -> Option<Turn> {
        self.place(buyer).map(|place| place.turn)
    }

    pub(super) fn count(&self, status: EntryStatus) -> u32 {
        count(self.places.iter().filter(|place| place.status == status))
    }

    fn place(&self, buyer: &BuyerId) -> Option<&Place> {
        self.places.iter().find(|place| place.buyer == *buyer)
    }

    fn waiting(&self) -> impl Iterator<Item = &Place> {
        self.places.iter().filter(|place| place.status == Waiting)
    }

    fn is_unshuffled(&self) -> bool {
        self.waiting().any(|place| matches!(place.turn, Turn::Unshuffled(_)))
    }

    fn active(&self) -> u32 {
        count(self.slots.iter().filter(|(.., freed_at)| freed_at.is_none()))
    }

    fn interval_us(&self) -> u64 {
        self.settings.admit_per_minute.map_or(0, |rate| 60_000_000_u64.div_ceil(rate.into()))
    }

    /// Gives the buyer a new place that replaces any earlier place.
    fn add(&mut self, buyer: &BuyerId, turn: fn(u32) -> Turn, status: EntryStatus, until: LogTime) {
        self.places.retain(|place| place.buyer != *buyer);
        self.places.push(Place { buyer: buyer.clone(), turn: turn(self.joins), status, until });
        self.places.sort_by_key(|place| place.turn);
        self.joins += 1;
    }

    fn set_status(&mut self, buyer: &BuyerId, status: EntryStatus, until: LogTime) {
        let place =
            self.places.iter_mut().find(|place| place.buyer == *buyer).expect("the buyer has a place");
        (place.status, place.until) = (status, until);
    }

    fn free_slot(&mut self, buyer: &BuyerId, now: LogTime) {
        for (.., freed_at) in self.slots.iter_mut().filter(|(owner, ..)| owner == buyer) {
            freed_at.get_or_insert(now);
        }
    }

    fn end_place(&mut self, buyer: &BuyerId, status: EntryStatus, now: LogTime) {
        self.free_slot(buyer, now);
        self.set_status(buyer, status, add_millis(now, DAY));
    }
}

impl Shop {
    pub(crate) fn queue(&self, group: &str) -> Option<&Queue> {
        self.lists.queues.iter().find(|queue| &*queue.group == group)
    }

    fn queue_mut(&mut self, group: &str) -> &mut Queue {
        self.lists.queues.iter_mut().find(|queue| &*queue.group == group).expect("the group has a queue")
    }

    pub(super) fn require_queue(&self, group: &str) -> Checked<&Queue> {
        self.check_group_exists(group)?;
        self.queue(group).ok_or_else(|| self.wrong_mode(group))
    }

    fn has_free_unit(&self, group: &str) -> bool {
        self.products.keys().any(|id| id.group() == group && self.is_on_sale(id) && self.available(id) > 0)
    }

    /// Returns the first state that applies.
    pub(super) fn queue_state(&self, queue: &Queue) -> QueueState {
        let members = self.products.keys().filter(|id| id.group() == &*queue.group);
        let running: Vec<_> = members.filter(|id| self.sale_end(id).is_none()).collect();
        let has_free_unit = self.has_free_unit(&queue.group);
        let may_get_units = running
            .iter()
            .any(|&id| self.now < self.products[id].terms.opens_at || self.available(id) + self.held(id) > 0);
        let conditions = [
            (running.is_empty(), QueueState::Ended),
            (queue.settings.opens_at > Some(self.now), QueueState::Scheduled),
            (queue.is_unshuffled(), QueueState::Shuffling),
            (!has_free_unit && !may_get_units, QueueState::SoldOut),
            (queue.settings.paused, QueueState::Paused),
            (!has_free_unit, QueueState::WaitingForStock),
        ];
        conditions.into_iter().find(|&(applies, _)| applies).map_or(QueueState::Admitting, |(_, state)| state)
    }

    pub(super) fn queue_view(&self, queue: &Queue) -> QueueView {
        let times =
            queue.slots.iter().map(|(_, taken_at, freed_at)| freed_at.unwrap_or(self.now).0 - taken_at.0);
        let (admitted_total, admission) = (queue.slots.len() as u64, queue.settings.admission);
        let mean = times.sum::<u64>().checked_div(admitted_total - u64::from(queue.active()));
        QueueView {
            settings: queue.settings.clone(),
            state: self.queue_state(queue),
            waiting: queue.count(Waiting),
            active: queue.active(),
            admitted_total,
            no_show_total: queue.no_shows,
            slot_time: mean.map_or(admission, LogDuration).min(admission),
            seed: queue.seed,
        }
    }

    pub(super) fn place_view(&self, queue: &Queue, buyer: &BuyerId) -> Option<EntryView> {
        let place = queue.place(buyer)?;
        let ahead = count(queue.waiting().take_while(|other| other.buyer != *buyer));
        Some(EntryView {
            ahead: (place.status == Waiting && !queue.is_unshuffled()).then_some(ahead),
            expires_at: (place.status == Admitted).then_some(place.until),
            queue: Some(self.queue_view(queue)),
            ..entry_view(place.status)
        })
    }

    pub(super) fn set_queue_settings(&mut self, group: &str, settings: QueueSettings) {
        let (now, queue) = (self.now, self.queue_mut(group));
        let old = std::mem::replace(&mut queue.settings, settings);
        if old.admit_per_minute != queue.settings.admit_per_minute {
            queue.next_admission_us = queue.next_admission_us.min(now.0 * 1_000 + queue.interval_us());
        }
    }

    pub(super) fn check_join_queue(&self, group: &str, buyer: &BuyerId) -> Checked {
        let queue = self.require_queue(group)?;
        if queue.status_of(buyer).is_some_and(|status| status != Expired) {
            return Ok(());
        }
        require(self.queue_state(queue) != QueueState::Ended, Refusal::SaleEnded)?;
        let limit = queue.settings.max_waiting;
        require(queue.count(Waiting) < limit, Refusal::ListFull { limit })
    }

    pub(super) fn join_queue(&mut self, group: &str, buyer: &BuyerId) {
        let (now, queue) = (self.now, self.queue_mut(group));
        let status = queue.status_of(buyer);
        if status.is_none_or(|status| status == Expired) {
            let turn =
                if queue.settings.opens_at > Some(now) { Turn::Unshuffled } else { Turn::AfterOpening };
            queue.add(buyer, turn, Waiting, LogTime::NEVER);
            queue.finished_at = queue.finished_at.map(|_| now);
        }
        self.edge_cases.extend(status.map(|status| format!("buyer joins again while {status:?}")));
    }

    pub(super) fn leave_queue(&mut self, group: &str, buyer: &BuyerId) {
        let (now, queue) = (self.now, self.queue_mut(group));
        queue.free_slot(buyer, now);
        queue.places.retain(|place| place.buyer != *buyer);
    }

    pub(super) fn check_presale(
        &self,
        group: &str,
        buyers: &[BuyerId],
        expires_at: Option<LogTime>,
    ) -> Checked {
        let is_valid = (1..=1_000).contains(&buyers.len()) && !buyers.iter().any(BuyerId::is_erased);
        require(is_valid, invalid(AccessField::Buyers))?;
        require(expires_at.is_none_or(|at| at > self.now), invalid(AccessField::AdmissionExpiresAt))?;
        self.require_queue(group).map(drop)
    }

    /// Admits a buyer without a slot. An existing admission is never shortened, and is not announced again.
    pub(super) fn admit_to_presale(&mut self, group: &GroupId, buyer: &BuyerId, expires_at: Option<LogTime>) {
        let (now, queue) = (self.now, self.queue_mut(group));
        let starts_at = queue.settings.opens_at.map_or(now, |at| at.max(now));
        let until = expires_at.unwrap_or(add_millis(starts_at, queue.settings.admission.0));
        let admitted_until =
            queue.place(buyer).filter(|place| place.status == Admitted).map(|place| place.until);
        queue.free_slot(buyer, now);
        queue.add(buyer, Turn::Presale, Admitted, admitted_until.map_or(until, |old| old.max(until)));
        match admitted_until {
            Some(_) => self.edge_cases.push("presale includes an admitted buyer".into()),
            None => self.publish(ListName::Queue(group.clone()), buyer),
        }
    }

    pub(super) fn check_shuffle(&self, id: ListId) -> Checked {
        let is_due = |queue: &Queue| {
            queue.id == id && queue.settings.opens_at <= Some(self.now) && queue.is_unshuffled()
        };
        require(self.lists.queues.iter().any(is_due), conflict(AccessConflict::Stale))
    }

    pub(super) fn shuffle(&mut self, id: ListId, seed: [u8; 16]) {
        let queue = self.lists.queues.iter_mut().find(|queue| queue.id == id).expect("it was validated");
        for place in &mut queue.places {
            if let Turn::Unshuffled(number) = place.turn {
                place.turn = Turn::Shuffled(random_position(&seed, number), number);
            }
        }
        if !queue.places.is_sorted_by_key(|place| place.turn) {
            self.edge_cases.push("shuffle changes the order".into());
        }
        if queue.waiting().any(|place| matches!(place.turn, Turn::AfterOpening(_))) {
            self.edge_cases.push("shuffle has later buyers behind it".into());
        }
        queue.places.sort_by_key(|place| place.turn);
        queue.seed = Some(seed);
    }

    /// Marks the buyer's place as done if it has `status`.
    pub(super) fn finish_place(&mut self, product: &ProductId, buyer: &BuyerId, status: EntryStatus) {
        if self.queue(product.group()).and_then(|queue| queue.status_of(buyer)) == Some(status) {
            let now = self.now;
            self.queue_mut(product.group()).end_place(buyer, Done, now);
            self.edge_cases.push(format!("place is done after being {status:?}"));
        }
    }

    pub(super) fn serve_queues(&mut self) {
        for index in 0..self.lists.queues.len() {
            self.end_admissions(index);
            self.purge_places(index);
            while self.next_admission(&self.lists.queues[index]).is_some_and(|at| at <= self.now) {
                self.admit_first(index);
            }
        }
    }

    pub(super) fn queue_deadlines(&self, queue: &Queue) -> impl Iterator<Item = LogTime> {
        let admitted = queue.places.iter().filter(|place| place.status == Admitted);
        admitted.map(|place| place.until).chain(queue.settings.opens_at).chain(self.next_admission(queue))
    }

    /// Returns when the rate allows the next admission, if nothing else prevents it.
    fn next_admission(&self, queue: &Queue) -> Option<LogTime> {
        let can_admit = queue.count(Waiting) > 0
            && queue.active() < queue.settings.max_active
            && self.queue_state(queue) == QueueState::Admitting;
        can_admit.then(|| LogTime(queue.next_admission_us.div_ceil(1_000)))
    }

    fn admit_first(&mut self, index: usize) {
        let (now, queue) = (self.now, &mut self.lists.queues[index]);
        let buyer = queue.waiting().next().expect("a buyer waits").buyer.clone();
        if queue.next_admission_us.div_ceil(1_000) == now.0 {
            self.edge_cases.push("admission waits for the rate limit".into());
        }
        queue.set_status(&buyer, Admitted, add_millis(now, queue.settings.admission.0));
        queue.slots.push((buyer.clone(), now, None));
        queue.next_admission_us =
            queue.next_admission_us.max(now.0 * 1_000 - RATE_TOLERANCE_US) + queue.interval_us();
        let list = ListName::Queue(queue.group.clone());
        self.publish(list, &buyer);
    }

    /// Ends the admissions whose time is up. A buyer who had a slot but has no free unit to reserve does not
    /// count in `no_shows`, and waits again with the same turn.
    fn end_admissions(&mut self, index: usize) {
        let (now, queue) = (self.now, &self.lists.queues[index]);
        let has_ended = self.queue_state(queue) == QueueState::Ended;
        let lacks_units = !self.has_free_unit(&queue.group) && !has_ended;
        let due = queue.places.iter().filter(|place| place.status == Admitted && place.until <= now);
        let ended = due.map(|Place { buyer, turn, .. }| {
            let has_hold = !self.live_reservations(buyer, |id| id.group() == &*queue.group).is_empty();
            (buyer.clone(), has_hold, !matches!(turn, Turn::Presale(_)))
        });
        for (buyer, has_hold, has_slot) in ended.collect::<Vec<_>>() {
            let status = match has_hold {
                true => Done,
                false if has_slot && lacks_units => Waiting,
                false => Expired,
            };
            let queue = &mut self.lists.queues[index];
            queue.end_place(&buyer, status, now);
            queue.no_shows += u64::from(has_slot && status == Expired && !has_ended);
            self.edge_cases
                .push(format!("{} ends as {status:?}", if has_slot { "admission" } else { "presale" }));
        }
    }

    fn purge_places(&mut self, index: usize) {
        let state = self.queue_state(&self.lists.queues[index]);
        let (now, queue) = (self.now, &mut self.lists.queues[index]);
        let is_finished = matches!(state, QueueState::SoldOut | QueueState::Ended);
        if queue.count(Waiting) > 0 {
            self.edge_cases.push(format!("buyer waits while the queue is {state:?}"));
            if queue.finished_at.is_some() && state == QueueState::Admitting {
                self.edge_cases.push("queue resumes after a sell-out".into());
            }
        }
        queue.finished_at = is_finished.then(|| queue.finished_at.unwrap_or(now));
        let is_abandoned = queue.finished_at.is_some_and(|at| add_millis(at, LIST_RETENTION) <= now);
        let is_due =
            |place: &mut Place| if place.status == Waiting { is_abandoned } else { place.until <= now };
        let purged = queue.places.extract_if(.., is_due);
        self.edge_cases.extend(purged.map(|place| format!("place is purged while {:?}", place.status)));
    }
}

/// Returns 30 bits of the keyed hash of a place's number, as the engine's shuffle does.
fn random_position(seed: &[u8; 16], number: u32) -> u32 {
    let mut hasher = SipHasher24::new_with_key(seed);
    hasher.write(&number.to_le_bytes());
    u32::try_from(hasher.finish128().h1 % (1 << 30)).expect("it has 30 bits")
}
