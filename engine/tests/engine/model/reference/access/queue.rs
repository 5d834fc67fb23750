//! The reference model of a product group's queue, which tests compare with the engine.

use std::hash::Hasher;

use engine::access::EntryStatus::{self, Admitted, Done, Expired, Waiting};
use engine::access::{
    AccessConflict, AccessField, AccessListId, AccessListName, EntryView, QueueSettings, QueueState,
    QueueView,
};
use engine::{BuyerId, DurationMillis, GroupId, ProductId, Refusal, UnixMillis};
use siphasher::sip128::{Hasher128, SipHasher24};

use super::{
    LIST_RETENTION_MS, RefusalOr, ServeOrder, count_u32, entry_view_with_status, invalid_list_field,
    list_conflict, require,
};
use crate::model::reference::model_shard::ModelShard;
use crate::model::reference::records::{DAY_MS, add_millis};

/// The burst allowance of the admission rate. If admissions fall behind schedule, the queue may catch up on
/// at most this much time.
const RATE_TOLERANCE_US: u64 = 100_000;

pub(crate) struct Queue {
    pub(crate) id: AccessListId,
    pub(super) group: GroupId,
    pub(super) settings: QueueSettings,
    /// Sorted by `serve_order`.
    entries: Vec<QueueEntry>,
    /// The number of entries ever added.
    join_count: u32,
    shuffle_seed: Option<[u8; 16]>,
    next_admission_us: u64,
    /// Each buyer admitted from the queue occupies one of `max_active` slots. This lists the buyer, the time
    /// when the slot was taken and the time when it was freed.
    admission_slots: Vec<(BuyerId, UnixMillis, Option<UnixMillis>)>,
    /// The number of admitted buyers who let their time run out without reserving, although units were free.
    no_show_count: u64,
    /// When the product group sold out or its sale ended. If a buyer joins after that, this becomes the time
    /// of the join. Waiting entries are deleted `LIST_RETENTION_MS` after this time.
    finished_at: Option<UnixMillis>,
}

struct QueueEntry {
    buyer: BuyerId,
    serve_order: ServeOrder,
    status: EntryStatus,
    /// When the admission ends or, after it has ended, when the entry is deleted. Unused while the buyer
    /// waits.
    expires_at: UnixMillis,
    /// Where the buyer was waiting when an operator admitted them.
    kept_place: Option<ServeOrder>,
}

impl Queue {
    pub(super) fn new(id: AccessListId, group: GroupId, settings: QueueSettings) -> Queue {
        Queue {
            id,
            group,
            settings,
            entries: Vec::new(),
            join_count: 0,
            shuffle_seed: None,
            next_admission_us: 0,
            admission_slots: Vec::new(),
            no_show_count: 0,
            finished_at: None,
        }
    }

    pub(super) fn buyers(&self) -> impl Iterator<Item = (AccessListName, BuyerId)> {
        self.entries.iter().map(|entry| (AccessListName::Queue(self.group.clone()), entry.buyer.clone()))
    }

    pub(crate) fn status_of(&self, buyer: &BuyerId) -> Option<EntryStatus> {
        self.entry_of(buyer).map(|entry| entry.status)
    }

    pub(super) fn serve_order_of(&self, buyer: &BuyerId) -> Option<ServeOrder> {
        self.entry_of(buyer).map(|entry| entry.serve_order)
    }

    pub(super) fn count_with_status(&self, status: EntryStatus) -> u32 {
        count_u32(self.entries.iter().filter(|entry| entry.status == status))
    }

    fn entry_of(&self, buyer: &BuyerId) -> Option<&QueueEntry> {
        self.entries.iter().find(|entry| entry.buyer == *buyer)
    }

    fn waiting_entries(&self) -> impl Iterator<Item = &QueueEntry> {
        self.entries.iter().filter(|entry| entry.status == Waiting)
    }

    fn awaits_shuffle(&self) -> bool {
        self.waiting_entries().any(|entry| matches!(entry.serve_order, ServeOrder::Unshuffled(_)))
    }

    fn active_slot_count(&self) -> u32 {
        count_u32(self.admission_slots.iter().filter(|(.., freed_at)| freed_at.is_none()))
    }

    fn admission_interval_us(&self) -> u64 {
        self.settings.admit_per_minute.map_or(0, |rate| 60_000_000_u64.div_ceil(rate.into()))
    }

    /// Gives the buyer a new entry that replaces any earlier one.
    fn add_entry(
        &mut self,
        buyer: &BuyerId,
        serve_order_for: fn(u32) -> ServeOrder,
        status: EntryStatus,
        expires_at: UnixMillis,
    ) {
        self.entries.retain(|entry| entry.buyer != *buyer);
        self.entries.push(QueueEntry {
            buyer: buyer.clone(),
            serve_order: serve_order_for(self.join_count),
            status,
            expires_at,
            kept_place: None,
        });
        self.entries.sort_by_key(|entry| entry.serve_order);
        self.join_count += 1;
    }

    fn entry_mut(&mut self, buyer: &BuyerId) -> &mut QueueEntry {
        self.entries.iter_mut().find(|entry| entry.buyer == *buyer).expect("the buyer has a place")
    }

    /// Puts the buyer back where they waited, or where the shuffle would have put them since.
    fn return_to_place(&mut self, buyer: &BuyerId, place: ServeOrder) {
        let place = match (place, self.shuffle_seed) {
            (ServeOrder::Unshuffled(number), Some(seed)) => {
                ServeOrder::Shuffled(random_position(&seed, number), number)
            }
            _ => place,
        };
        let entry = self.entry_mut(buyer);
        (entry.serve_order, entry.kept_place) = (place, None);
        self.entries.sort_by_key(|entry| entry.serve_order);
    }

    fn set_status(&mut self, buyer: &BuyerId, status: EntryStatus, until: UnixMillis) {
        let entry = self.entry_mut(buyer);
        (entry.status, entry.expires_at) = (status, until);
    }

    fn free_slot(&mut self, buyer: &BuyerId, now: UnixMillis) {
        for (.., freed_at) in self.admission_slots.iter_mut().filter(|(owner, ..)| owner == buyer) {
            freed_at.get_or_insert(now);
        }
    }

    fn end_entry(&mut self, buyer: &BuyerId, status: EntryStatus, now: UnixMillis) {
        self.free_slot(buyer, now);
        self.set_status(buyer, status, add_millis(now, DAY_MS));
    }
}

impl ModelShard {
    pub(crate) fn queue(&self, group: &str) -> Option<&Queue> {
        self.access.queues.iter().find(|queue| &*queue.group == group)
    }

    fn queue_mut(&mut self, group: &str) -> &mut Queue {
        self.access.queues.iter_mut().find(|queue| &*queue.group == group).expect("the group has a queue")
    }

    pub(super) fn require_queue(&self, group: &str) -> RefusalOr<&Queue> {
        self.check_group_exists(group)?;
        self.queue(group).ok_or_else(|| self.wrong_mode_refusal(group))
    }

    fn has_free_unit(&self, group: &str) -> bool {
        self.products
            .keys()
            .any(|id| id.group() == group && self.is_on_sale(id) && self.available_units(id) > 0)
    }

    pub(crate) fn move_queue_with(&mut self, product: &ProductId, old: Option<UnixMillis>) {
        let group = self.products.iter().filter(|(id, it)| id.group() == product.group() && !it.is_archived);
        let openings = Vec::from_iter(group.map(|(_, it)| Some(it.terms.opens_at)));
        if self.active_state_machine_version() < 4 || old <= Some(self.now) || openings.contains(&old) {
            return;
        }
        let mut queues = self.access.queues.iter_mut();
        let Some(queue) = queues.find(|it| &*it.group == product.group() && it.settings.opens_at == old)
        else {
            return;
        };
        let new = self.products[product].terms.opens_at;
        if Some(new) > old {
            queue.settings.opens_at = openings.into_iter().filter(|&time| time > old).min().flatten();
        } else if new > self.now && queue.entries.iter().all(|entry| entry.status != EntryStatus::Admitted) {
            queue.settings.opens_at = openings.into_iter().flatten().filter(|&time| time > self.now).min();
        }
    }

    pub(super) fn queue_state(&self, queue: &Queue) -> QueueState {
        let group_products = self.products.keys().filter(|id| id.group() == &*queue.group);
        let unfinished_products: Vec<_> =
            group_products.filter(|id| self.sale_ended_at(id).is_none()).collect();
        let has_free_unit = self.has_free_unit(&queue.group);
        let may_get_units = unfinished_products.iter().any(|&id| {
            self.now < self.products[id].terms.opens_at || self.available_units(id) + self.held_units(id) > 0
        });
        let conditions = [
            (unfinished_products.is_empty(), QueueState::Ended),
            (queue.settings.opens_at > Some(self.now), QueueState::Scheduled),
            (queue.awaits_shuffle(), QueueState::Shuffling),
            (!has_free_unit && !may_get_units, QueueState::SoldOut),
            (queue.settings.paused, QueueState::Paused),
            (!has_free_unit, QueueState::WaitingForStock),
        ];
        conditions.into_iter().find(|&(applies, _)| applies).map_or(QueueState::Admitting, |(_, state)| state)
    }

    pub(super) fn queue_view(&self, queue: &Queue) -> QueueView {
        let slot_durations_ms = queue
            .admission_slots
            .iter()
            .map(|(_, taken_at, freed_at)| freed_at.unwrap_or(self.now).0 - taken_at.0);
        let (admitted_total, admission_duration) =
            (queue.admission_slots.len() as u64, queue.settings.admission_duration);
        let mean_slot_ms =
            slot_durations_ms.sum::<u64>().checked_div(admitted_total - u64::from(queue.active_slot_count()));
        QueueView {
            settings: queue.settings.clone(),
            state: self.queue_state(queue),
            waiting_count: queue.count_with_status(Waiting),
            active_count: queue.active_slot_count(),
            admitted_total,
            no_show_total: queue.no_show_count,
            departed_total: engine::OmittedIfDefault(
                (self.is_state_machine_v3 && queue.count_with_status(Admitted) == queue.active_slot_count())
                    .then(|| queue.join_count - queue.count_with_status(Waiting)),
            ),
            mean_slot_duration: mean_slot_ms
                .map_or(admission_duration, DurationMillis)
                .min(admission_duration),
            seed: queue.shuffle_seed,
        }
    }

    pub(super) fn queue_entry_view(&self, queue: &Queue, buyer: &BuyerId) -> Option<EntryView> {
        let entry = queue.entry_of(buyer)?;
        let ahead = count_u32(queue.waiting_entries().take_while(|other| other.buyer != *buyer));
        Some(EntryView {
            entries_ahead: (entry.status == Waiting && !queue.awaits_shuffle()).then_some(ahead),
            expires_at: (entry.status == Admitted).then_some(entry.expires_at),
            queue: Some(self.queue_view(queue)),
            ..entry_view_with_status(entry.status)
        })
    }

    pub(super) fn set_queue_settings(&mut self, group: &str, settings: QueueSettings) {
        let (now, queue) = (self.now, self.queue_mut(group));
        let old_settings = std::mem::replace(&mut queue.settings, settings);
        if old_settings.admit_per_minute != queue.settings.admit_per_minute {
            queue.next_admission_us =
                queue.next_admission_us.min(now.0 * 1_000 + queue.admission_interval_us());
        }
    }

    pub(super) fn check_join_queue(&self, group: &str, buyer: &BuyerId) -> RefusalOr {
        let queue = self.require_queue(group)?;
        if queue.status_of(buyer).is_some_and(|status| status != Expired) {
            return Ok(());
        }
        require(self.queue_state(queue) != QueueState::Ended, Refusal::SaleEnded)?;
        let limit = queue.settings.max_waiting;
        require(queue.count_with_status(Waiting) < limit, Refusal::ListFull { limit })
    }

    pub(super) fn join_queue(&mut self, group: &str, buyer: &BuyerId) {
        let (now, queue) = (self.now, self.queue_mut(group));
        let status = queue.status_of(buyer);
        if status.is_none_or(|status| status == Expired) {
            let serve_order_for = if queue.settings.opens_at > Some(now) {
                ServeOrder::Unshuffled
            } else {
                ServeOrder::AfterOpening
            };
            queue.add_entry(buyer, serve_order_for, Waiting, UnixMillis::NEVER);
            queue.finished_at = queue.finished_at.map(|_| now);
        }
        self.edge_cases.extend(status.map(|status| format!("buyer joins again while {status:?}")));
    }

    pub(super) fn leave_queue(&mut self, group: &str, buyer: &BuyerId) {
        let (now, queue) = (self.now, self.queue_mut(group));
        queue.free_slot(buyer, now);
        queue.entries.retain(|entry| entry.buyer != *buyer);
    }

    pub(super) fn check_presale(
        &self,
        group: &str,
        buyers: &[BuyerId],
        expires_at: Option<UnixMillis>,
    ) -> RefusalOr {
        let is_valid = (1..=1_000).contains(&buyers.len()) && !buyers.iter().any(BuyerId::is_erased);
        require(is_valid, invalid_list_field(AccessField::Buyers))?;
        require(
            expires_at.is_none_or(|at| at > self.now),
            invalid_list_field(AccessField::AdmissionExpiresAt),
        )?;
        self.require_queue(group).map(drop)
    }

    /// Admits a buyer whom an operator chose. The buyer occupies none of the `max_active` slots. If the buyer
    /// is already admitted, the admission is never shortened and no second event is published.
    pub(super) fn admit_to_presale(
        &mut self,
        group: &GroupId,
        buyer: &BuyerId,
        expires_at: Option<UnixMillis>,
    ) {
        let (now, keeps_places, queue) = (self.now, self.is_state_machine_v3, self.queue_mut(group));
        let kept_place = queue.entry_of(buyer).and_then(|entry| match entry.status {
            Waiting if keeps_places => Some(entry.serve_order),
            Admitted => entry.kept_place,
            _ => None,
        });
        let starts_at = queue.settings.opens_at.map_or(now, |at| at.max(now));
        let until = expires_at.unwrap_or(add_millis(starts_at, queue.settings.admission_duration.0));
        let admitted_until =
            queue.entry_of(buyer).filter(|entry| entry.status == Admitted).map(|entry| entry.expires_at);
        queue.free_slot(buyer, now);
        queue.add_entry(
            buyer,
            ServeOrder::Presale,
            Admitted,
            admitted_until.map_or(until, |old| old.max(until)),
        );
        queue.entry_mut(buyer).kept_place = kept_place;
        match admitted_until {
            Some(_) => self.edge_cases.push("presale includes an admitted buyer".into()),
            None => self.publish_entry_event(AccessListName::Queue(group.clone()), buyer),
        }
    }

    pub(super) fn check_shuffle(&self, id: AccessListId) -> RefusalOr {
        let is_due = |queue: &Queue| {
            queue.id == id && queue.settings.opens_at <= Some(self.now) && queue.awaits_shuffle()
        };
        require(self.access.queues.iter().any(is_due), list_conflict(AccessConflict::Stale))
    }

    pub(super) fn shuffle(&mut self, id: AccessListId, seed: [u8; 16]) {
        let queue = self.access.queues.iter_mut().find(|queue| queue.id == id).expect("it was validated");
        for entry in &mut queue.entries {
            if let ServeOrder::Unshuffled(number) = entry.serve_order {
                entry.serve_order = ServeOrder::Shuffled(random_position(&seed, number), number);
            }
        }
        if !queue.entries.is_sorted_by_key(|entry| entry.serve_order) {
            self.edge_cases.push("shuffle changes the order".into());
        }
        if queue.waiting_entries().any(|entry| matches!(entry.serve_order, ServeOrder::AfterOpening(_))) {
            self.edge_cases.push("shuffle has later buyers behind it".into());
        }
        queue.entries.sort_by_key(|entry| entry.serve_order);
        queue.shuffle_seed = Some(seed);
    }

    /// Marks the buyer's entry as done if it has `status`.
    pub(super) fn finish_queue_entry(&mut self, product: &ProductId, buyer: &BuyerId, status: EntryStatus) {
        if self.queue(product.group()).and_then(|queue| queue.status_of(buyer)) == Some(status) {
            let now = self.now;
            self.queue_mut(product.group()).end_entry(buyer, Done, now);
            self.edge_cases.push(format!("place is done after being {status:?}"));
        }
    }

    pub(super) fn advance_queues(&mut self) {
        for index in 0..self.access.queues.len() {
            self.end_admissions(index);
            self.purge_queue_entries(index);
            while self.next_admission_at(&self.access.queues[index]).is_some_and(|at| at <= self.now) {
                self.admit_next_buyer(index);
            }
        }
    }

    pub(super) fn queue_deadlines(&self, queue: &Queue) -> impl Iterator<Item = UnixMillis> {
        let admitted = queue.entries.iter().filter(|entry| entry.status == Admitted);
        admitted
            .map(|entry| entry.expires_at)
            .chain(queue.settings.opens_at)
            .chain(self.next_admission_at(queue))
    }

    /// Returns when the admission rate allows the next admission, or `None` if something else prevents it.
    fn next_admission_at(&self, queue: &Queue) -> Option<UnixMillis> {
        let can_admit = queue.count_with_status(Waiting) > 0
            && queue.active_slot_count() < queue.settings.max_active
            && self.queue_state(queue) == QueueState::Admitting;
        can_admit.then(|| UnixMillis(queue.next_admission_us.div_ceil(1_000)))
    }

    fn admit_next_buyer(&mut self, queue_index: usize) {
        let (now, queue) = (self.now, &mut self.access.queues[queue_index]);
        let buyer = queue.waiting_entries().next().expect("a buyer waits").buyer.clone();
        if queue.next_admission_us.div_ceil(1_000) == now.0 {
            self.edge_cases.push("admission waits for the rate limit".into());
        }
        queue.set_status(&buyer, Admitted, add_millis(now, queue.settings.admission_duration.0));
        queue.admission_slots.push((buyer.clone(), now, None));
        queue.next_admission_us =
            queue.next_admission_us.max(now.0 * 1_000 - RATE_TOLERANCE_US) + queue.admission_interval_us();
        let list = AccessListName::Queue(queue.group.clone());
        self.publish_entry_event(list, &buyer);
    }

    /// Ends the admissions whose time is up. If no unit is free, a buyer who had a slot but reserved nothing
    /// returns to the same position in the queue and does not count in `no_show_count`.
    fn end_admissions(&mut self, queue_index: usize) {
        let (now, queue) = (self.now, &self.access.queues[queue_index]);
        let has_ended = self.queue_state(queue) == QueueState::Ended;
        let lacks_units = !self.has_free_unit(&queue.group) && !has_ended;
        let due = queue.entries.iter().filter(|entry| entry.status == Admitted && entry.expires_at <= now);
        let ended = due.map(|QueueEntry { buyer, serve_order, kept_place, .. }| {
            let has_hold = !self.live_reservations(buyer, |id| id.group() == &*queue.group).is_empty();
            (
                buyer.clone(),
                has_hold,
                !matches!(serve_order, ServeOrder::Presale(_)),
                kept_place.filter(|_| !has_ended && !has_hold),
            )
        });
        for (buyer, has_hold, has_slot, kept_place) in ended.collect::<Vec<_>>() {
            let status = match has_hold {
                true => Done,
                false if kept_place.is_some() || (has_slot && lacks_units) => Waiting,
                false => Expired,
            };
            let queue = &mut self.access.queues[queue_index];
            queue.end_entry(&buyer, status, now);
            if let Some(place) = kept_place {
                queue.return_to_place(&buyer, place);
            }
            queue.no_show_count += u64::from(has_slot && status == Expired && !has_ended);
            self.edge_cases
                .push(format!("{} ends as {status:?}", if has_slot { "admission" } else { "presale" }));
        }
    }

    fn purge_queue_entries(&mut self, queue_index: usize) {
        let state = self.queue_state(&self.access.queues[queue_index]);
        let (now, queue) = (self.now, &mut self.access.queues[queue_index]);
        let is_finished = matches!(state, QueueState::SoldOut | QueueState::Ended);
        if queue.count_with_status(Waiting) > 0 {
            self.edge_cases.push(format!("buyer waits while the queue is {state:?}"));
            if queue.finished_at.is_some() && state == QueueState::Admitting {
                self.edge_cases.push("queue resumes after a sell-out".into());
            }
        }
        queue.finished_at = is_finished.then(|| queue.finished_at.unwrap_or(now));
        let is_abandoned = queue.finished_at.is_some_and(|at| add_millis(at, LIST_RETENTION_MS) <= now);
        let is_due = |entry: &mut QueueEntry| {
            if entry.status == Waiting { is_abandoned } else { entry.expires_at <= now }
        };
        let purged = queue.entries.extract_if(.., is_due);
        self.edge_cases.extend(purged.map(|entry| format!("place is purged while {:?}", entry.status)));
    }
}

/// Returns the shuffled position of the `number`th entry to join: 30 bits of a keyed hash, as in the engine.
fn random_position(seed: &[u8; 16], number: u32) -> u32 {
    let mut hasher = SipHasher24::new_with_key(seed);
    hasher.write(&number.to_le_bytes());
    u32::try_from(hasher.finish128().h1 % (1 << 30)).expect("it has 30 bits")
}
