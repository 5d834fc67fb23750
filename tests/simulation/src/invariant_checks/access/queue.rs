//! Models the expected state of a queue. The queue admits up to `max_active` buyers at once, and an admitted
//! buyer may reserve for a limited time.

use engine::access::{EntryStatus, QueuePatch, QueueSettings};
use engine::{BuyerId, Shard, UnixMillis};

use super::list::{EntryRank, ExpectedAccessList, ExpectedEntry};

#[derive(Debug)]
pub(super) struct QueueModel {
    pub(super) settings: QueueSettings,
    /// Each buyer's place in the queue.
    pub(super) places: ExpectedAccessList,
    /// Whether the buyers who joined before the queue opened have been put in random order.
    is_shuffled: bool,
    /// The buyers whom an operator has just admitted, and whose admission events have not been seen yet.
    pub(super) awaiting_admission_event: Vec<BuyerId>,
}

impl QueueModel {
    pub(super) fn new(settings: QueueSettings) -> QueueModel {
        QueueModel {
            settings,
            places: ExpectedAccessList::default(),
            is_shuffled: false,
            awaiting_admission_event: Vec::new(),
        }
    }

    pub(super) fn is_before_opening(&self, now: UnixMillis) -> bool {
        self.settings.opens_at.is_some_and(|opens_at| now < opens_at)
    }

    pub(super) fn is_admitted(&self, buyer: &BuyerId) -> bool {
        self.places.status_of(buyer) == Some(EntryStatus::Admitted)
    }

    pub(super) fn apply_patch(&mut self, patch: &QueuePatch) {
        let settings = &mut self.settings;
        settings.max_active = patch.max_active.unwrap_or(settings.max_active);
        settings.admission_duration = patch.admission_duration.unwrap_or(settings.admission_duration);
        settings.paused = patch.paused.unwrap_or(settings.paused);
    }

    /// Gives the buyer a place, unless they have one that has not expired.
    pub(super) fn join(&mut self, buyer: &BuyerId, now: UnixMillis, arrival_number: u64) {
        if matches!(self.places.status_of(buyer), None | Some(EntryStatus::Expired)) {
            let rank = if self.is_before_opening(now) {
                EntryRank::Random
            } else {
                EntryRank::InOrder(arrival_number)
            };
            self.places.entries.insert(buyer.clone(), ExpectedEntry::waiting(rank, now, None));
        }
    }

    pub(super) fn shuffle(&mut self, now: UnixMillis) -> Result<(), String> {
        if std::mem::replace(&mut self.is_shuffled, true) || self.is_before_opening(now) {
            return Err("the queue was shuffled again or before its opening".to_owned());
        }
        Ok(())
    }

    /// Records that an operator admitted the buyer. Such a buyer does not count against `max_active`.
    pub(super) fn admit_by_operator(
        &mut self,
        buyer: &BuyerId,
        until: Option<UnixMillis>,
        shard: &Shard,
        arrival_number: u64,
    ) {
        let now = shard.now();
        let kept_rank = self.places.entries.get(buyer).and_then(|place| match place.status {
            EntryStatus::Waiting if shard.state_machine_version() >= 3 => Some(place.rank),
            EntryStatus::Admitted => place.kept_rank,
            _ => None,
        });
        let starts_at = self.settings.opens_at.unwrap_or(now).max(now);
        let mut admission_expires_at = until.or(Some(starts_at.after(self.settings.admission_duration)));
        if self.is_admitted(buyer) {
            admission_expires_at = admission_expires_at.max(self.places.entries[buyer].admission_expires_at);
        } else {
            self.awaiting_admission_event.push(buyer.clone());
        }
        let place = ExpectedEntry::waiting(EntryRank::AdmittedByOperator(arrival_number), now, None);
        self.places.entries.insert(
            buyer.clone(),
            ExpectedEntry { status: EntryStatus::Admitted, admission_expires_at, kept_rank, ..place },
        );
    }

    /// Checks and records an event that says that the buyer was admitted. Returns the buyer's rank.
    pub(super) fn on_admission(&mut self, buyer: &BuyerId, now: UnixMillis) -> Result<EntryRank, String> {
        if self.awaiting_admission_event.extract_if(.., |other| other == buyer).count() > 0 {
            return Ok(self.places.entries[buyer].rank);
        }
        let admitted = self.places.entries_with_status(EntryStatus::Admitted);
        let active_count =
            admitted.filter(|(_, place)| !matches!(place.rank, EntryRank::AdmittedByOperator(_))).count();
        let is_closed = self.settings.paused || self.is_before_opening(now);
        if is_closed || active_count >= self.settings.max_active as usize {
            return Err(format!(
                "{buyer} was admitted at {now:?} with {active_count} slots in use: {:?}",
                self.settings
            ));
        }
        let place = self.places.serve(buyer, EntryStatus::Admitted, u64::MAX)?;
        place.admission_expires_at = Some(now.after(self.settings.admission_duration));
        if place.rank == EntryRank::Random && !self.is_shuffled {
            return Err(format!("{buyer} was admitted before the shuffle"));
        }
        Ok(place.rank)
    }

    /// Ends the expired admissions. Returns a label for each outcome, for the simulation's statistics.
    ///
    /// A buyer who has reserved becomes `Done`. If the sale has not ended but no product is on sale now, the
    /// other buyers return to `Waiting`, unless an operator admitted them. So do those who were waiting when an
    /// operator admitted them, until the sale ends. The rest become `Expired`.
    pub(super) fn expire_admissions(
        &mut self,
        now: UnixMillis,
        has_reserved: impl Fn(&BuyerId) -> bool,
        is_waiting_for_stock: impl Fn() -> bool,
        has_ended: impl Fn() -> bool,
    ) -> Vec<&'static str> {
        let places = self.places.entries.iter_mut();
        let expired_places = places.filter(|(_, place)| {
            place.status == EntryStatus::Admitted && place.admission_expires_at <= Some(now)
        });
        let end_admission = |(buyer, place): (&BuyerId, &mut ExpectedEntry)| {
            let outcome_label;
            (place.status, outcome_label) = if has_reserved(buyer) {
                (EntryStatus::Done, "admissions ended with a hold")
            } else if let Some(rank) = place.kept_rank.take().filter(|_| !has_ended()) {
                place.rank = rank;
                (EntryStatus::Waiting, "presale admissions ended with the place kept")
            } else if !matches!(place.rank, EntryRank::AdmittedByOperator(_)) && is_waiting_for_stock() {
                (EntryStatus::Waiting, "admissions ended without stock")
            } else {
                (EntryStatus::Expired, "no-shows")
            };
            outcome_label
        };
        expired_places.map(end_admission).collect()
    }

    /// Marks the buyer's place as done if it has `status`.
    pub(super) fn mark_done_if_status(&mut self, buyer: &BuyerId, status: EntryStatus) {
        if let Some(place) = self.places.entries.get_mut(buyer).filter(|place| place.status == status) {
            place.status = EntryStatus::Done;
        }
    }
}
