//! The reference model of a product's waitlist, which tests compare with the engine. When units become free,
//! the first waiting buyer whose quantity is available gets an *offer*: a reservation made for that buyer.

use engine::access::EntryStatus::{self, Admitted, Offered, Waiting};
use engine::access::{AccessConflict, AccessListName, AccessModeKind, DrawPhase, EntryView, QueueState};
use engine::view::ReservationStatus;
use engine::{BuyerId, ProductId, Refusal, ReservationId, UnixMillis};

use super::{
    LIST_RETENTION_MS, RefusalOr, ServeOrder, count_u32, entry_view_with_status, highest_precedence_refusal,
    list_conflict, require,
};
use crate::model::reference::holds::check_status;
use crate::model::reference::model_shard::ModelShard;
use crate::model::reference::records::{DAY_MS, add_millis};

pub(super) struct Waitlist {
    pub(super) product: ProductId,
    /// Sorted by `serve_order`.
    entries: Vec<WaitlistEntry>,
    /// The number of entries ever added.
    join_count: u32,
}

struct WaitlistEntry {
    buyer: BuyerId,
    quantity: u32,
    serve_order: ServeOrder,
    status: EntryStatus,
    reservation: Option<ReservationId>,
    ended_at: Option<UnixMillis>,
}

impl Waitlist {
    pub(super) fn buyers(&self) -> impl Iterator<Item = (AccessListName, BuyerId)> {
        self.entries.iter().map(|entry| (AccessListName::Waitlist(self.product.clone()), entry.buyer.clone()))
    }

    fn waiting_entries(&self) -> impl Iterator<Item = &WaitlistEntry> {
        self.entries.iter().filter(|entry| entry.status == Waiting)
    }

    fn first_that_fits(&self, units: u64) -> Option<usize> {
        self.entries.iter().position(|entry| entry.status == Waiting && u64::from(entry.quantity) <= units)
    }
}

impl ModelShard {
    fn waitlist(&self, product: &ProductId) -> Option<&Waitlist> {
        self.access.waitlists.iter().find(|list| list.product == *product)
    }

    fn waitlist_entry(&self, product: &ProductId, buyer: &BuyerId) -> Option<&WaitlistEntry> {
        self.waitlist(product)?.entries.iter().find(|entry| entry.buyer == *buyer)
    }

    fn active_waitlist_entry(&self, product: &ProductId, buyer: &BuyerId) -> Option<&WaitlistEntry> {
        self.waitlist_entry(product, buyer).filter(|entry| entry.ended_at.is_none())
    }

    pub(super) fn waitlisted_count(&self, group: &str) -> u64 {
        let lists = self
            .access
            .waitlists
            .iter()
            .filter(|list| list.product.group() == group && self.sale_ended_at(&list.product).is_none());
        count_u32(lists.flat_map(Waitlist::waiting_entries)).into()
    }

    pub(super) fn waitlist_entry_view(&self, product: &ProductId, buyer: &BuyerId) -> Option<EntryView> {
        let entry = self.waitlist_entry(product, buyer)?;
        let has_ended = entry.status == Waiting && self.sale_ended_at(product).is_some();
        let status = if has_ended { EntryStatus::SaleEnded } else { entry.status };
        let ahead =
            count_u32(self.waitlist(product)?.waiting_entries().take_while(|other| other.buyer != *buyer));
        Some(EntryView {
            entries_ahead: (status == Waiting).then_some(ahead),
            expires_at: self.hold_expires_at(entry.reservation),
            product_and_quantity: Some((product.clone(), entry.quantity)),
            reservation: entry.reservation,
            ..entry_view_with_status(status)
        })
    }

    pub(super) fn check_join_waitlist(&self, id: &ProductId, buyer: &BuyerId, quantity: u32) -> RefusalOr {
        self.check_product_and_quantity(id, quantity)?;
        if let Some(entry) = self.active_waitlist_entry(id, buyer) {
            let lowers = self.is_state_machine_v3 && entry.status == Waiting && quantity < entry.quantity;
            return require(entry.quantity == quantity || lowers, list_conflict(AccessConflict::EntryExists));
        }
        let product = &self.products[id];
        require(product.details.has_waitlist, list_conflict(AccessConflict::WaitlistDisabled))?;
        self.inherited_serve_order(id, buyer)?;
        self.check_can_buy(id, buyer, quantity)?;
        // No offers are made while the sale is paused, so units can be available although buyers wait. Those
        // units count as promised to the waiting buyers.
        let available = self.available_units(id);
        let list_awaiting_offers = self.waitlist(id).filter(|list| list.first_that_fits(available).is_some());
        let promised_units: u64 = list_awaiting_offers
            .iter()
            .flat_map(|list| list.waiting_entries())
            .map(|e| u64::from(e.quantity))
            .sum();
        let must_wait = self.access_mode(id.group()) == AccessModeKind::Draw
            || self.now < product.terms.opens_at
            || available < promised_units + u64::from(quantity);
        require(
            must_wait,
            if product.is_paused || self.is_paused {
                Refusal::SalePaused
            } else {
                list_conflict(AccessConflict::UnitsAvailable)
            },
        )
    }

    /// Returns the buyer's position in the product group's queue, if that position carries over to the
    /// waitlist. Refuses a buyer who would bypass the queue or the group's draw by joining the waitlist.
    fn inherited_serve_order(&self, product: &ProductId, buyer: &BuyerId) -> RefusalOr<Option<ServeOrder>> {
        let group = product.group();
        let refusal = Refusal::NotAdmitted(self.access_mode(group));
        if let Some(queue) = self.queue(group) {
            let is_sold_out = self.queue_state(queue) == QueueState::SoldOut;
            let queue_order =
                queue.serve_order_of(buyer).filter(|turn| !matches!(turn, ServeOrder::Unshuffled(_)));
            let mut entries = self.waitlist(product).into_iter().flat_map(Waitlist::waiting_entries);
            let has_later_buyer =
                entries.any(|entry| queue_order.is_some_and(|turn| entry.serve_order > turn));
            return match queue.status_of(buyer) {
                Some(Admitted) => Ok(queue.serve_order_of(buyer)),
                Some(Waiting) if is_sold_out || has_later_buyer => Ok(queue.serve_order_of(buyer)),
                Some(EntryStatus::Done | EntryStatus::Expired)
                    if is_sold_out || queue.count_with_status(Waiting) == 0 =>
                {
                    Ok(None)
                }
                _ => Err(refusal),
            };
        }
        if let Some(draw) = self.draw(group).filter(|draw| draw.is_current_mode) {
            let keeps_win = draw.has_won(buyer) && self.buyer_units(buyer, |id| id.group() == group) > 0;
            require(draw.phase >= DrawPhase::Done && !keeps_win, refusal)?;
        }
        Ok(None)
    }

    pub(super) fn join_waitlist(&mut self, product: &ProductId, buyer: &BuyerId, quantity: u32) {
        let lists = self.access.waitlists.iter_mut().filter(|list| list.product == *product);
        for entry in lists.flat_map(|list| &mut list.entries) {
            if entry.buyer == *buyer && entry.status == Waiting && quantity < entry.quantity {
                entry.quantity = quantity;
                self.edge_cases.push("waitlist lowers a quantity".into());
            }
        }
        if self.active_waitlist_entry(product, buyer).is_none() {
            let queue_order = self.inherited_serve_order(product, buyer).expect("it was validated");
            self.edge_cases
                .push(format!("waitlist is joined in mode {:?}", self.access_mode(product.group())));
            self.add_to_waitlist((product, quantity), buyer, queue_order);
        }
    }

    pub(super) fn add_to_waitlist(
        &mut self,
        (product, quantity): (&ProductId, u32),
        buyer: &BuyerId,
        queue_order: Option<ServeOrder>,
    ) {
        if self.waitlist(product).is_none() {
            self.access.next_id();
            self.access.waitlists.push(Waitlist {
                product: product.clone(),
                entries: Vec::new(),
                join_count: 0,
            });
        }
        let list = self.access.waitlists.iter_mut().find(|list| list.product == *product).expect("it exists");
        let (buyer, serve_order) =
            (buyer.clone(), queue_order.unwrap_or(ServeOrder::WaitlistOnly(list.join_count)));
        if list.waiting_entries().any(|other| other.serve_order > serve_order) {
            self.edge_cases.push("waitlist keeps the order of the queue".into());
        }
        list.entries.retain(|entry| entry.buyer != buyer);
        list.entries.push(WaitlistEntry {
            buyer,
            quantity,
            serve_order,
            status: Waiting,
            reservation: None,
            ended_at: None,
        });
        list.entries.sort_by_key(|entry| entry.serve_order);
        list.join_count += 1;
    }

    /// Checks that the buyer may leave the waitlist. Leaving cancels an offered hold, so it is refused while
    /// that hold is being paid for.
    pub(super) fn check_leave_waitlist(&self, entry: &EntryView) -> RefusalOr {
        let Some(id) = entry.reservation.filter(|_| entry.status == Offered) else { return Ok(()) };
        highest_precedence_refusal(|refusals| {
            check_status(&self.reservations[&id], &[ReservationStatus::Held], refusals)
        })
    }

    pub(super) fn leave_waitlist(&mut self, product: &ProductId, buyer: &BuyerId) {
        if let Some(offer) = self.active_waitlist_entry(product, buyer).and_then(|entry| entry.reservation) {
            self.cancel(offer);
            self.edge_cases.push("leaving cancels an offer".into());
        }
        for list in self.access.waitlists.iter_mut().filter(|list| list.product == *product) {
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
        let entries = self.access.waitlists.iter_mut().flat_map(|list| &mut list.entries);
        for entry in entries.filter(|entry| entry.reservation == Some(id)) {
            (entry.status, entry.ended_at) = (status, Some(self.now));
            self.edge_cases.push(format!("offer ends as {status:?}"));
        }
    }

    pub(super) fn advance_waitlists(&mut self) {
        for list_index in 0..self.access.waitlists.len() {
            let product = self.access.waitlists[list_index].product.clone();
            let is_drawing = self.draw(product.group()).is_some_and(|draw| draw.phase < DrawPhase::Done);
            while let Some(entry_index) =
                self.access.waitlists[list_index].first_that_fits(self.available_units(&product))
            {
                if is_drawing || !self.is_on_sale(&product) {
                    self.edge_cases.push(match self.is_paused {
                        true => "offer waits while the shard is paused".into(),
                        false => format!("offer waits while {:?}", self.product_status(&product)),
                    });
                    break;
                }
                self.make_offer(list_index, entry_index);
            }
            self.purge_waitlist_entries(list_index);
        }
    }

    fn make_offer(&mut self, list_index: usize, entry_index: usize) {
        let list = &self.access.waitlists[list_index];
        let WaitlistEntry { buyer, quantity, .. } = &list.entries[entry_index];
        let (product, buyer, quantity) = (list.product.clone(), buyer.clone(), *quantity);
        if list.waiting_entries().next().is_some_and(|first| first.buyer != buyer) {
            self.edge_cases.push("offer passes a larger entry".into());
        }
        if list.waiting_entries().last().is_some_and(|last| last.buyer != buyer) {
            self.edge_cases.push("offer precedes a later entry".into());
        }
        if self.check_can_buy(&product, &buyer, quantity).is_err() {
            let entry = &mut self.access.waitlists[list_index].entries[entry_index];
            (entry.status, entry.ended_at) = (EntryStatus::LimitReached, Some(self.now));
            return self.edge_cases.push("offer ends as LimitReached".into());
        }
        let id = self.reserve_for_entry((&product, quantity), &buyer, None);
        let entry = &mut self.access.waitlists[list_index].entries[entry_index];
        (entry.status, entry.reservation) = (Offered, Some(id));
        self.edge_cases.push(format!("offer is {:?}", self.reservations[&id].status));
        self.publish_entry_event(AccessListName::Waitlist(product.clone()), &buyer);
        self.finish_queue_entry(&product, &buyer, Waiting);
        self.finish_queue_entry(&product, &buyer, Admitted);
        self.end_offer(id);
    }

    fn purge_waitlist_entries(&mut self, list_index: usize) {
        let (now, sale_end) = (self.now, self.sale_ended_at(&self.access.waitlists[list_index].product));
        let should_purge = |entry: &mut WaitlistEntry| match entry.status {
            Waiting => sale_end.is_some_and(|at| add_millis(at, LIST_RETENTION_MS) <= now),
            _ => entry.ended_at.is_some_and(|at| add_millis(at, DAY_MS) <= now),
        };
        let purged = self.access.waitlists[list_index].entries.extract_if(.., should_purge);
        self.edge_cases.extend(purged.map(|entry| format!("entry is purged while {:?}", entry.status)));
    }
}
