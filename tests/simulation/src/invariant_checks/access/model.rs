//! A model that predicts the queues, waitlists and draws of one shard. It passes each command and event to
//! the model of the product group concerned.

use std::collections::BTreeMap;

use draw::LocalRandomnessBeacon;
use engine::access::{AccessCommand, AccessEvent, AccessListName, EntryStatus};
use engine::view::{ReservationStatus, ReservationView};
use engine::{CommandSuccess, Event, EventPayload, GroupId, ReservationId, Shard};

use super::history::list_name_of;
use super::product_group::ProductGroupModel;
use super::{entry_status_in_shard, product_group_of};
use crate::invariant_checks::buyer_limit::BuyerLimitCheck;

pub(super) struct AccessModel {
    randomness_beacon: LocalRandomnessBeacon,
    pub(super) product_groups: BTreeMap<GroupId, ProductGroupModel>,
    /// The latest state of each reservation.
    reservations: BTreeMap<ReservationId, ReservationView>,
    buyer_limit_check: BuyerLimitCheck,
    /// The names of the test coverage counters to increment for the current batch of commands.
    pub(super) coverage_counter_names: Vec<&'static str>,
}

impl AccessModel {
    pub(super) fn new(randomness_beacon: LocalRandomnessBeacon) -> AccessModel {
        AccessModel {
            randomness_beacon,
            product_groups: BTreeMap::new(),
            reservations: BTreeMap::new(),
            buyer_limit_check: BuyerLimitCheck::default(),
            coverage_counter_names: Vec::new(),
        }
    }

    fn product_group_model(&mut self, id: GroupId) -> &mut ProductGroupModel {
        self.product_groups.entry(id.clone()).or_insert_with(|| ProductGroupModel::new(id))
    }

    /// Checks one step: the `events` that one command or the passing of time caused, and the `state` after
    /// them. `command` is set only for a successful [`AccessCommand`].
    pub(super) fn on_step(
        &mut self,
        log_index: u64,
        command: Option<(&AccessCommand, &CommandSuccess)>,
        events: &[Event],
        state: &Shard,
    ) -> Result<(), String> {
        self.coverage_counter_names
            .extend(self.product_groups.values_mut().flat_map(|group| group.on_time_advanced(state)));
        // The client of a gate checks it.
        if let Some((command, success)) = command
            && !matches!(command, AccessCommand::Gate(..))
        {
            let id = group_of_command(command, success, state).ok_or("the command names no group")?;
            let group = self.product_groups.get_mut(&id).ok_or("the group has no products")?;
            group.on_command(command, state, &self.randomness_beacon)?;
        }
        events.iter().for_each(|event| self.buyer_limit_check.on_event(log_index, event));
        self.end_entries_over_limit(state);
        for (position, event) in events.iter().enumerate() {
            match &event.payload {
                EventPayload::Product(view) => {
                    self.product_group_model(product_group_of(&view.id))
                        .waitlists
                        .entry(view.id.clone())
                        .or_default();
                }
                EventPayload::Reservation(view) => self.on_reservation(view, &events[position..])?,
                EventPayload::Access(list_event) => {
                    self.on_access_event(list_event, &events[position..], state)?
                }
                EventPayload::Erasure(buyer) => {
                    for group in self.product_groups.values_mut() {
                        group.erase(buyer);
                    }
                }
                _ => {}
            }
        }
        self.product_groups.values_mut().try_for_each(|group| group.compare_with_shard(state))
    }

    /// Copies the status `LimitReached` from the shard to the model, for each waitlist entry that really
    /// exceeds the per-buyer limit. This reads the shard's state, because no event reports the change.
    fn end_entries_over_limit(&mut self, state: &Shard) {
        for (product, list) in self.product_groups.values_mut().flat_map(|group| &mut group.waitlists) {
            for (buyer, entry) in &mut list.entries {
                let is_ended_in_shard = entry.status == EntryStatus::Waiting
                    && entry_status_in_shard(state, &AccessListName::Waitlist(product.clone()), buyer)
                        == Some(EntryStatus::LimitReached);
                let exceeds_limit = || {
                    let units =
                        self.buyer_limit_check.units_of(product, buyer).and_then(|units| units.latest());
                    let total_units = units.unwrap_or(&0) + entry.quantity();
                    state.product(product).is_some_and(|view| total_units > view.terms.max_per_buyer.into())
                };
                if is_ended_in_shard && exceeds_limit() {
                    entry.status = EntryStatus::LimitReached;
                }
            }
        }
    }

    /// Checks a reservation event. `remaining_events` has this event and the later events of the step.
    fn on_reservation(&mut self, view: &ReservationView, remaining_events: &[Event]) -> Result<(), String> {
        let previous = self.reservations.insert(view.id, view.clone());
        let is_from_waitlist_or_draw =
            access_events(remaining_events).any(|event| event.entry.reservation == Some(view.id));
        let group = self.product_group_model(product_group_of(&view.product));
        let is_late_payment = previous.is_none()
            && view.status == ReservationStatus::Paid
            && group.may_repeat_turn(&view.buyer);
        if !is_from_waitlist_or_draw
            && !is_late_payment
            && previous.as_ref().is_none_or(|previous| previous.quantity < view.quantity)
        {
            group.check_admitted(&view.buyer)?;
        }
        if previous.is_none_or(|previous| previous.status != view.status) {
            group.on_reservation_ended(view);
            let queue = group.queue.as_mut().filter(|_| view.status == ReservationStatus::Paid);
            queue.into_iter().for_each(|queue| queue.mark_done_if_status(&view.buyer, EntryStatus::Admitted));
        }
        Ok(())
    }

    /// Checks an event in which a queue admits a buyer, a waitlist offers units to a buyer, or a buyer wins
    /// or loses a draw. `remaining_events` has this event and the later events of the step.
    fn on_access_event(
        &mut self,
        event: &AccessEvent,
        remaining_events: &[Event],
        state: &Shard,
    ) -> Result<(), String> {
        // Compute the stock that was available before this event: the stock after the step, plus the units of
        // this waitlist offer and all later ones. This is exact, because the shard frees no units after the
        // first offer of a step.
        let available_units = event.entry.product_and_quantity.as_ref().map_or(0, |(product, _)| {
            let offers = access_events(remaining_events).filter(|later| later.list == event.list);
            let offered: u64 = offers
                .flat_map(|offer| &offer.entry.product_and_quantity)
                .map(|units| u64::from(units.1))
                .sum();
            offered + state.product(product).map_or(0, |view| view.stock.available)
        });
        let reservation = event.entry.reservation.and_then(|id| self.reservations.get(&id)).cloned();
        let is_offer_or_win = matches!(event.entry.status, EntryStatus::Offered | EntryStatus::Won);
        let reserved_buyer_and_units =
            reservation.as_ref().map(|hold| (&hold.buyer, Some((hold.product.clone(), hold.quantity))));
        if reserved_buyer_and_units
            != is_offer_or_win.then(|| (&event.buyer, event.entry.product_and_quantity.clone()))
        {
            return Err(format!("{event:?} does not match its reservation {reservation:?}"));
        }
        let group = self.product_group_model(group_of_list(&event.list));
        let coverage_counter_name = group.on_access_event(event, available_units, state.now())?;
        // If the product needs no payment, the reservation of a waitlist offer is already paid, so record its
        // end now. The call does nothing for a reservation that is still open.
        reservation.iter().for_each(|hold| group.on_reservation_ended(hold));
        self.coverage_counter_names.push(coverage_counter_name);
        Ok(())
    }
}

fn access_events(events: &[Event]) -> impl Iterator<Item = &AccessEvent> {
    events.iter().filter_map(|event| match &event.payload {
        EventPayload::Access(list_event) => Some(&**list_event),
        _ => None,
    })
}

fn group_of_list(list: &AccessListName) -> GroupId {
    match list {
        AccessListName::Queue(group) | AccessListName::Draw(group) => group.clone(),
        AccessListName::Waitlist(product) => product_group_of(product),
    }
}

fn group_of_command(command: &AccessCommand, success: &CommandSuccess, state: &Shard) -> Option<GroupId> {
    match (command, success) {
        (_, CommandSuccess::Access(view)) => Some(view.group.clone()),
        (AccessCommand::SetMode { group, .. }, _) => Some(group.clone()),
        (AccessCommand::Join(_, request), _) => Some(group_of_list(&list_name_of(request))),
        (AccessCommand::Leave(_, list), _) => Some(group_of_list(list)),
        (AccessCommand::ClearWaitlist(product), _) => Some(product_group_of(product)),
        (AccessCommand::Shuffle { seed, .. }, _) => {
            let views = state.all_group_access().into_iter();
            let mut queues = views.filter_map(|view| Some((view.group, view.queue?)));
            queues.find(|(_, queue)| queue.seed == Some(*seed)).map(|(group, _)| group)
        }
        _ => None,
    }
}
