//! The model of a product's waitlist. When units become free, it *offers* a hold to the first waiting buyer
//! whose quantity fits.

use engine::access::EntryStatus::{self, Admitted, Offered, Waiting};
use engine::access::{AccessConflict, DrawPhase, EntryView, ListName, ModeKind, QueueState};
use engine::view::ReservationStatus;
use engine::{BuyerId, LogTime, ProductId, Refusal, ReservationId};

use super::{Checked, LIST_RETENTION, Turn, conflict, count, entry_view, first_refusal, require};
use crate::model::reference::holds::check_status;
use crate::model::reference::records::{DAY, add_millis};
use crate::model::reference::shop::Shop;

pub(super) struct Waitlist {
    pub(super) product: ProductId,
    /// Sorted by turn.
    entries: Vec<Entry>,
    /// The number of entries ever added.
    joins: u32,
}

struct Entry {
    buyer: BuyerId,
    quantity: u32,
    turn: Turn,
    status: EntryStatus,
    reservation: Option<ReservationId>,
    ended_at: Option<LogTime>,
}

impl Waitlist {
    pub(super) fn buyers(&self) -> impl Iterator<Item = (ListName, BuyerId)> {
        self.entries.iter().map(|entry| (ListName::Waitlist(self.product.clone()), entry.buyer.clone()))
    }

    fn waiting(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| entry.status == Waiting)
    }

    fn first_that_fits(&self, units: u64) -> Option<usize> {
        self.entries.iter().position(|entry| entry.status == Waiting && u64::from(entry.quantity) <= units)
    }
}

impl Shop {
    fn waitlist(&self, product: &ProductId) -> Option<&Waitlist> {
        self.lists.waitlists.iter().find(|list| list.product == *product)
    }

    fn waitlist_entry(&self, product: &ProductId, buyer: &BuyerId) -> Option<&Entry> {
        self.waitlist(product)?.entries.iter().find(|entry| entry.buyer == *buyer)
    }

    fn open_entry(&self, product: &ProductId, buyer: &BuyerId) -> Option<&Entry> {
        self.waitlist_entry(product, buyer).filter(|entry| entry.ended_at.is_none())
    }

    pub(super) fn waitlisted(&self, group: &str) -> u64 {
        let lists = self
            .lists
            .waitlists
            .iter()
            .filter(|list| list.product.group() == group && self.sale_end(&list.product).is_none());
        count(lists.flat_map(Waitlist::waiting)).into()
    }

    pub(super) fn waitlist_entry_view(&self, product: &ProductId, buyer: &BuyerId) -> Option<EntryView> {
        let entry = self.waitlist_entry(product, buyer)?;
        let has_ended = entry.status == Waiting && self.sale_end(product).is_some();
        let status = if has_ended { EntryStatus::SaleEnded } else { entry.status };
        let ahead = count(self.waitlist(product)?.waiting().take_while(|other| other.buyer != *buyer));
        Some(EntryView {
            ahead: (status == Waiting).then_some(ahead),
            expires_at: self.hold_end(entry.reservation),
            units: Some((product.clone(), entry.quantity)),
            reservation: entry.reservation,
            ..entry_view(status)
        })
    }

    pub(super) fn check_join_waitlist(&self, id: &ProductId, buyer: &BuyerId, quantity: u32) -> Checked {
        self.check_wanted_units(id, quantity)?;
        if let Some(entry) = self.open_entry(id, buyer) {
            return require(entry.quantity == quantity, conflict(AccessConflict::EntryExists));
        }
        let product = &self.products[id];
        require(product.details.waitlist, conflict(AccessConflict::WaitlistDisabled))?;
        self.turn_under_mode(id, buyer)?;
        self.check_can_buy(id, buyer, quantity)?;
        // A pause delays offers. Until the pause ends, the units count as promised to the buyers who wait.
        let available = self.available(id);
        let delayed = self.waitlist(id).filter(|list| list.first_that_fits(available).is_some());
        let promised: u64 =
            delayed.iter().flat_map(|list| list.waiting()).map(|e| u64::from(e.quantity)).sum();
        let must_wait = self.mode(id.group()) == ModeKind::Draw
            || self.now < product.terms.opens_at
            || available < promised + u64::from(quantity);
        require(
            must_wait,
            if product.is_paused { Refusal::SalePaused } else { conflict(AccessConflict::UnitsAvailable) },
        )
    }

    /// Returns the turn that the buyer keeps from the group's queue, if any. Refuses a buyer who would bypass
    /// the group's queue or draw (lottery) by joining the waitlist.
    fn turn_under_mode(&self, product: &ProductId, buyer: &BuyerId) -> Checked<Option<Turn>> {
        let group = product.group();
        let refusal = Refusal::NotAdmitted(self.mode(group));
        if let Some(queue) = self.queue(group) {
            let is_sold_out = self.queue_state(queue) == QueueState::SoldOut;
            let turn = queue.turn_of(buyer).filter(|turn| !matches!(turn, Turn::Unshuffled(_)));
            let mut entries = self.waitlist(product).into_iter().flat_map(Waitlist::waiting);
            let has_later_buyer = entries.any(|entry| turn.is_some_and(|turn| entry.turn > turn));
            return match queue.status_of(buyer) {
                Some(Admitted) => Ok(queue.turn_of(buyer)),
                Some(Waiting) if is_sold_out || has_later_buyer => Ok(queue.turn_of(buyer)),
                Some(EntryStatus::Done | EntryStatus::Expired)
                    if is_sold_out || queue.count(Waiting) == 0 =>
                {
                    Ok(None)
                }
                _ => Err(refusal),
            };
        }
        if let Some(draw) = self.draw(group).filter(|draw| draw.is_enforced) {
            let keeps_win = draw.has_won(buyer) && self.buyer_units(buyer, |id| id.group() == group) > 0;
            require(draw.phase >= DrawPhase::Done && !keeps_win, refusal)?;
        }
        Ok(None)
    }

    pub(super) fn join_waitlist(&mut self, product: &ProductId, buyer: &BuyerId, quantity: u32) {
        if self.open_entry(product, buyer).is_none() {
            let turn = self.turn_under_mode(product, buyer).expect("it was validated");
            self.edge_cases.push(format!("waitlist is joined in mode {:?}", self.mode(product.group())));
            self.add_to_waitlist((product, quantity), buyer, turn);
        }
    }

    pub(super) fn add_to_waitlist(
        &mut self,
        (product, quantity): (&ProductId, u32),
        buyer: &BuyerId,
        turn: Option<Turn>,
    ) {
        if self.waitlist(product).is_none() {
            self.lists.next_id();
            self.lists.waitlists.push(Waitlist { product: product.clone(), entries: Vec::new(), joins: 0 });
        }
        let list = self.lists.waitlists.iter_mut().find(|list| list.product == *product).expect("it exists");
        let (buyer, turn) = (buyer.clone(), turn.unwrap_or(Turn::Last(list.joins)));
        if list.waiting().any(|other| other.turn > turn) {
            self.edge_cases.push("waitlist keeps the order of the queue".into());
        }
        list.entries.retain(|entry| entry.buyer != buyer);
        list.entries.push(Entry {
            buyer,
            quantity,
            turn,
            status: Waiting,
            reservation: None,
            ended_at: None,
        });
        list.entries.sort_by_key(|entry| entry.turn);
        list.joins += 1;
    }

    /// Leaving cancels an offered hold, which is not possible during its payment.
    pub(super) fn check_decline(&self, entry: &EntryView) -> Checked {
        let Some(id) = entry.reservation.filter(|_| entry.status == Offered) else { return Ok(()) };
        first_refusal(|refusals| check_status(&self.reservations[&id], &[ReservationStatus::Held], refusals))
    }

    pub(super) fn leave_waitlist(&mut self, product: &ProductId, buyer: &BuyerId) {
        if let Some(offer) = self.open_entry(product, buyer).and_then(|entry| entry.reservation) {
            self.cancel(offer);
            self.edge_cases.push("leaving cancels an offer".into());
        }
        for list in self.lists.waitlists.iter_mut().filter(|list| list.product == *product) {
            list.entries.retain(|entry| entry.buyer != *buyer);
        }
    }

    /// Ends the entry that was offered this reservation, unless the reservation is still held or being paid.
    pub(super) fn end_offer(&mut self, id: ReservationId) {
        let status = match self.reservations[&id].status {
            ReservationStatus::Held | ReservationStatus::Paying => return,
            ReservationStatus::Paid => EntryStatus::Done,
            ReservationStatus::Cancelled => EntryStatus::Declined,
            ReservationStatus::Expired => EntryStatus::Expired,
        };
        let entries = self.lists.waitlists.iter_mut().flat_map(|list| &mut list.entries);
        for entry in entries.filter(|entry| entry.reservation == Some(id)) {
            (entry.status, entry.ended_at) = (status, Some(self.now));
            self.edge_cases.push(format!("offer ends as {status:?}"));
        }
    }

    pub(super) fn serve_waitlists(&mut self) {
        for index in 0..self.lists.waitlists.len() {
            let product = self.lists.waitlists[index].product.clone();
            let is_drawing = self.draw(product.group()).is_some_and(|draw| draw.phase < DrawPhase::Done);
            while let Some(position) = self.lists.waitlists[index].first_that_fits(self.available(&product)) {
                if is_drawing || !self.is_on_sale(&product) {
                    self.edge_cases.push(format!("offer waits while {:?}", self.product_status(&product)));
                    break;
                }
                self.offer(index, position);
            }
            self.purge_entries(index);
        }
    }

    fn offer(&mut self, index: usize, position: usize) {
        let list = &self.lists.waitlists[index];
        let Entry { buyer, quantity, .. } = &list.entries[position];
        let (product, buyer, quantity) = (list.product.clone(), buyer.clone(), *quantity);
        if list.waiting().next().is_some_and(|first| first.buyer != buyer) {
            self.edge_cases.push("offer passes a larger entry".into());
        }
        if list.waiting().last().is_some_and(|last| last.buyer != buyer) {
            self.edge_cases.push("offer precedes a later entry".into());
        }
        if self.check_can_buy(&product, &buyer, quantity).is_err() {
            let entry = &mut self.lists.waitlists[index].entries[position];
            (entry.status, entry.ended_at) = (EntryStatus::LimitReached, Some(self.now));
            return self.edge_cases.push("offer ends as LimitReached".into());
        }
        let id = self.grant((&product, quantity), &buyer, None);
        let entry = &mut self.lists.waitlists[index].entries[position];
        (entry.status, entry.reservation) = (Offered, Some(id));
        self.edge_cases.push(format!("offer is {:?}", self.reservations[&id].status));
        self.publish(ListName::Waitlist(product.clone()), &buyer);
        self.finish_place(&product, &buyer, Waiting);
        self.finish_place(&product, &buyer, Admitted);
        self.end_offer(id);
    }

    fn purge_entries(&mut self, index: usize) {
        let (now, sale_end) = (self.now, self.sale_end(&self.lists.waitlists[index].product));
        let is_due = |entry: &mut Entry| match entry.status {
            Waiting => sale_end.is_some_and(|at| add_millis(at, LIST_RETENTION) <= now),
            _ => entry.ended_at.is_some_and(|at| add_millis(at, DAY) <= now),
        };
        let purged = self.lists.waitlists[index].entries.extract_if(.., is_due);
        self.edge_cases.extend(purged.map(|entry| format!("entry is purged while {:?}", entry.status)));
    }
}
