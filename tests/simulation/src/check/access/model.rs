//! The expected queues, waitlists and draws (lotteries) of one shard. The model passes each command and event
//! to the product group that it concerns.

use std::collections::BTreeMap;

use draw::LocalBeacon;
use engine::access::{AccessCommand, AccessEvent, EntryStatus, ListName};
use engine::view::{ReservationStatus, ReservationView};
use engine::{Done, Event, EventPayload, GroupId, ReservationId, Shard};

use super::group::Group;
use super::history::list_of;
use super::{group_of, status_in};
use crate::check::buyer_limit::BuyerLimitCheck;

pub(super) struct Model {
    beacon: LocalBeacon,
    pub(super) groups: BTreeMap<GroupId, Group>,
    /// The latest state of each reservation.
    reservations: BTreeMap<ReservationId, ReservationView>,
    buyer_units: BuyerLimitCheck,
    /// The names of the coverage counters to increment for the current batch.
    pub(super) counters: Vec<&'static str>,
}

impl Model {
    pub(super) fn new(beacon: LocalBeacon) -> Model {
        Model {
            beacon,
            groups: BTreeMap::new(),
            reservations: BTreeMap::new(),
            buyer_units: BuyerLimitCheck::default(),
            counters: Vec::new(),
        }
    }

    fn group(&mut self, id: GroupId) -> &mut Group {
        self.groups.entry(id.clone()).or_insert_with(|| Group::new(id))
    }

    /// Checks one step: the `events` that one command or the passing of time caused, and the `state` after
    /// them. `command` is set only for a successful [`AccessCommand`].
    pub(super) fn on_step(
        &mut self,
        index: u64,
        command: Option<(&AccessCommand, &Done)>,
        events: &[Event],
        state: &Shard,
    ) -> Result<(), String> {
        self.counters.extend(self.groups.values_mut().flat_map(|group| group.on_time(state)));
        if let Some((command, done)) = command {
            let id = group_of_command(command, done, state).ok_or("the command names no group")?;
            let group = self.groups.get_mut(&id).ok_or("the group has no products")?;
            group.on_command(command, state, &self.beacon)?;
        }
        events.iter().for_each(|event| self.buyer_units.on_event(index, event));
        self.end_entries_over_limit(state);
        for (position, event) in events.iter().enumerate() {
            match &event.payload {
                EventPayload::Product(view) => {
                    self.group(group_of(&view.id)).waitlists.entry(view.id.clone()).or_default();
                }
                EventPayload::Reservation(view) => self.on_reservation(view, &events[position..])?,
                EventPayload::Access(access) => self.on_access_event(access, &events[position..], state)?,
                EventPayload::Erasure(buyer) => {
                    let lists = self.groups.values_mut().flat_map(Group::lists);
                    lists.for_each(|(_, list)| drop(list.entries.remove(buyer)));
                }
                _ => {}
            }
        }
        self.groups.values_mut().try_for_each(|group| group.compare(state))
    }

    /// Ends each waitlist entry that the shard has ended as `LimitReached`, provided that the entry really
    /// exceeds the per-buyer limit. This reads the shard's state, because no event reports the change.
    fn end_entries_over_limit(&mut self, state: &Shard) {
        for (product, list) in self.groups.values_mut().flat_map(|group| &mut group.waitlists) {
            for (buyer, entry) in &mut list.entries {
                let is_ended = entry.status == EntryStatus::Waiting
                    && status_in(state, &ListName::Waitlist(product.clone()), buyer)
                        == Some(EntryStatus::LimitReached);
                let exceeds_limit = || {
                    let units = self.buyer_units.units_of(product, buyer).and_then(|units| units.latest());
                    let wanted = units.unwrap_or(&0) + entry.quantity();
                    state.product(product).is_some_and(|view| wanted > view.terms.max_per_buyer.into())
                };
                if is_ended && exceeds_limit() {
                    entry.status = EntryStatus::LimitReached;
                }
            }
        }
    }

    /// Checks a reservation event. `rest` has this event and the later events of the step.
    fn on_reservation(&mut self, view: &ReservationView, rest: &[Event]) -> Result<(), String> {
        let previous = self.reservations.insert(view.id, view.clone());
        let is_granted = access_events(rest).any(|event| event.entry.reservation == Some(view.id));
        let group = self.group(group_of(&view.product));
        if !is_granted && previous.as_ref().is_none_or(|previous| previous.quantity < view.quantity) {
            group.check_admitted(&view.buyer)?;
        }
        if previous.is_none_or(|previous| previous.status != view.status) {
            group.on_reservation_ended(view);
            let queue = group.queue.as_mut().filter(|_| view.status == ReservationStatus::Paid);
            queue.into_iter().for_each(|queue| queue.finish(&view.buyer, EntryStatus::Admitted));
        }
        Ok(())
    }

    /// Checks an admission, offer, win or loss. `rest` has this event and the later events of the step.
    fn on_access_event(&mut self, event: &AccessEvent, rest: &[Event], state: &Shard) -> Result<(), String> {
        // A step frees units only before its first offer. The stock before this event is therefore the stock
        // after the step plus the units of this offer and of all later offers.
        let available = event.entry.units.as_ref().map_or(0, |(product, _)| {
            let offers = access_events(rest).filter(|later| later.list == event.list);
            let offered: u64 =
                offers.flat_map(|offer| &offer.entry.units).map(|units| u64::from(units.1)).sum();
            offered + state.product(product).map_or(0, |view| view.stock.available)
        });
        let hold = event.entry.reservation.and_then(|id| self.reservations.get(&id)).cloned();
        let is_grant = matches!(event.entry.status, EntryStatus::Offered | EntryStatus::Won);
        let granted = hold.as_ref().map(|hold| (&hold.buyer, Some((hold.product.clone(), hold.quantity))));
        if granted != is_grant.then(|| (&event.buyer, event.entry.units.clone())) {
            return Err(format!("{event:?} does not match its reservation {hold:?}"));
        }
        let group = self.group(group_of_list(&event.list));
        let counter = group.on_access_event(event, available, state.now())?;
        // If the product needs no payment, the offer's reservation has already become an order.
        hold.iter().for_each(|hold| group.on_reservation_ended(hold));
        self.counters.push(counter);
        Ok(())
    }
}

fn access_events(events: &[Event]) -> impl Iterator<Item = &AccessEvent> {
    events.iter().filter_map(|event| match &event.payload {
        EventPayload::Access(access) => Some(&**access),
        _ => None,
    })
}

fn group_of_list(list: &ListName) -> GroupId {
    match list {
        ListName::Queue(group) | ListName::Draw(group) => group.clone(),
        ListName::Waitlist(product) => group_of(product),
    }
}

fn group_of_command(command: &AccessCommand, done: &Done, state: &Shard) -> Option<GroupId> {
    match (command, done) {
        (_, Done::Access(view)) => Some(view.group.clone()),
        (AccessCommand::Join(_, request), _) => Some(group_of_list(&list_of(request))),
        (AccessCommand::Leave(_, list), _) => Some(group_of_list(list)),
        (AccessCommand::ClearWaitlist(product), _) => Some(group_of(product)),
        (AccessCommand::Shuffle { seed, .. }, _) => {
            let views = state.access_views().into_iter();
            let mut queues = views.filter_map(|view| Some((view.group, view.queue?)));
            queues.find(|(_, queue)| queue.seed == Some(*seed)).map(|(group, _)| group)
        }
        _ => None,
    }
}
