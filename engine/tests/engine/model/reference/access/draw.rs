//! The model of a product group's draw (lottery). The leader supplies the commitment (a hash of the entries),
//! the randomness beacon's signature and the ranking. The engine does not verify them, so the model accepts
//! any values.

use std::collections::BTreeMap;

use engine::access::EntryStatus::{self, Lost, Waiting, Won};
use engine::access::{
    AccessConflict, DrawContents, DrawEntry, DrawPhase, DrawProgress, DrawSettings, DrawView, EntryView,
    ListId, ListName, ModeKind, Ticket,
};
use engine::{BuyerId, GroupId, LogTime, ProductId, Refusal, ReservationId};

use super::{Checked, LIST_RETENTION, conflict, count, entry_view, require};
use crate::model::reference::records::add_millis;
use crate::model::reference::refusals::Refusals;
use crate::model::reference::shop::Shop;

pub(crate) struct Draw {
    pub(crate) id: ListId,
    pub(super) group: GroupId,
    pub(crate) settings: DrawSettings,
    pub(crate) phase: DrawPhase,
    /// False once the group has left draw mode.
    pub(super) is_enforced: bool,
    /// The entries stay here after the draw is purged, because the view still counts them.
    entries: Vec<Entry>,
    /// The number of entries ever added.
    joins: u32,
    /// The available units when entries closed.
    stock: BTreeMap<ProductId, u64>,
    commitment: Option<([u8; 32], LogTime)>,
    signature: Option<[u8; 48]>,
    done_at: Option<LogTime>,
}

#[derive(Clone)]
struct Entry {
    number: u32,
    buyer: BuyerId,
    ticket: Ticket,
    product: ProductId,
    quantity: u32,
    status: EntryStatus,
    reservation: Option<ReservationId>,
}

impl Draw {
    pub(super) fn new(id: ListId, group: GroupId, settings: DrawSettings) -> Draw {
        Draw {
            id,
            group,
            settings,
            phase: DrawPhase::Scheduled,
            is_enforced: true,
            entries: Vec::new(),
            joins: 0,
            stock: BTreeMap::new(),
            commitment: None,
            signature: None,
            done_at: None,
        }
    }

    pub(crate) fn view(&self) -> DrawView {
        let progress = DrawProgress {
            phase: self.phase,
            commitment: self.commitment.map(|(commitment, _)| commitment),
            committed_at: self.commitment.map(|(_, at)| at),
            signature: self.signature,
            decided: count(self.entries.iter().filter(|entry| entry.status != Waiting)),
            winners: count(self.entries.iter().filter(|entry| entry.status == Won)),
        };
        let (group, settings) = (self.group.clone(), self.settings.clone());
        DrawView { id: self.id, group, settings, progress, entries: count(self.entries.iter()) }
    }

    pub(crate) fn contents(&self) -> DrawContents {
        let entries =
            self.retained().cloned().map(|Entry { number, ticket, product, quantity, status, .. }| {
                DrawEntry { number, ticket, product, quantity, has_won: status == Won }
            });
        let mut entries: Vec<_> = entries.collect();
        entries.sort_by_key(|entry| entry.ticket);
        DrawContents { view: self.view(), stock: self.stock.clone(), entries }
    }

    /// Returns the numbers of the entries that have neither won nor lost.
    pub(crate) fn undecided(&self) -> Vec<u32> {
        self.entries.iter().filter(|entry| entry.status == Waiting).map(|entry| entry.number).collect()
    }

    pub(super) fn buyers(&self) -> impl Iterator<Item = (ListName, BuyerId)> {
        self.retained().map(|entry| (ListName::Draw(self.group.clone()), entry.buyer.clone()))
    }

    pub(super) fn deadlines(&self) -> impl Iterator<Item = LogTime> {
        self.settings.opens_at.into_iter().chain([self.settings.closes_at])
    }

    pub(super) fn is_frozen(&self) -> bool {
        matches!(self.phase, DrawPhase::Closed | DrawPhase::Committed | DrawPhase::Allocating)
    }

    pub(super) fn has_won(&self, buyer: &BuyerId) -> bool {
        self.entry(buyer).is_some_and(|entry| entry.status == Won)
    }

    fn retained(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|_| self.phase != DrawPhase::Purged)
    }

    fn entry(&self, buyer: &BuyerId) -> Option<&Entry> {
        self.retained().find(|entry| entry.buyer == *buyer && !buyer.is_erased())
    }

    fn units_left(&self, product: &ProductId) -> u64 {
        let won = self.entries.iter().filter(|entry| entry.product == *product && entry.status == Won);
        self.stock[product] - won.map(|entry| u64::from(entry.quantity)).sum::<u64>()
    }
}

impl Shop {
    pub(crate) fn draw(&self, group: &str) -> Option<&Draw> {
        self.lists.draws.iter().find(|draw| &*draw.group == group)
    }

    pub(super) fn draw_mut(&mut self, group: &str) -> &mut Draw {
        self.lists.draws.iter_mut().find(|draw| &*draw.group == group).expect("the group has a draw")
    }

    fn draw_with_id(&mut self, id: ListId) -> &mut Draw {
        self.lists.draws.iter_mut().find(|draw| draw.id == id).expect("it was validated")
    }

    pub(super) fn draw_entry_view(&self, draw: &Draw, buyer: &BuyerId) -> Option<EntryView> {
        let entry = draw.entry(buyer)?;
        Some(EntryView {
            expires_at: self.hold_end(entry.reservation),
            units: Some((entry.product.clone(), entry.quantity)),
            reservation: entry.reservation,
            ticket: Some(entry.ticket),
            ..entry_view(entry.status)
        })
    }

    /// Refuses a change of the stock or the limits that a draw depends on.
    pub(crate) fn check_not_frozen(&self, product: &ProductId, refusals: &mut Refusals) {
        if let Some(draw) = self.draw(product.group()).filter(|draw| draw.is_frozen()) {
            refusals.add(conflict(AccessConflict::DrawPhase(draw.phase)));
        }
    }

    pub(super) fn check_enter_draw(&self, product: &ProductId, buyer: &BuyerId, quantity: u32) -> Checked {
        let group = product.group();
        self.check_wanted_units(product, quantity)?;
        require(self.mode(group) == ModeKind::Draw, self.wrong_mode(group))?;
        if let Some(entry) = self.draw(group).and_then(|draw| draw.entry(buyer)) {
            let is_same = entry.product == *product && entry.quantity == quantity;
            return require(is_same, conflict(AccessConflict::EntryExists));
        }
        self.check_entries_open(group)?;
        self.check_can_buy(product, buyer, quantity)
    }

    pub(super) fn check_entries_open(&self, group: &str) -> Checked {
        let draw = self.draw(group).expect("existence was checked earlier");
        match (draw.phase, draw.settings.opens_at) {
            (DrawPhase::Open, _) => Ok(()),
            (DrawPhase::Scheduled, Some(opens_at)) => Err(Refusal::SaleNotStarted { opens_at }),
            (phase, _) => Err(conflict(AccessConflict::DrawPhase(phase))),
        }
    }

    pub(super) fn enter_draw(&mut self, product: &ProductId, buyer: &BuyerId, quantity: u32, ticket: Ticket) {
        let draw = self.draw_mut(product.group());
        if draw.entry(buyer).is_none() {
            let (number, buyer, product) = (draw.joins, buyer.clone(), product.clone());
            draw.entries.push(Entry {
                number,
                buyer,
                ticket,
                product,
                quantity,
                status: Waiting,
                reservation: None,
            });
            draw.joins += 1;
        }
    }

    pub(super) fn withdraw(&mut self, group: &str, buyer: &BuyerId) {
        self.draw_mut(group).entries.retain(|entry| entry.buyer != *buyer);
    }

    /// Removes the buyer's id but keeps the entry, which is needed to verify the draw's result.
    pub(super) fn anonymize_draw_entry(&mut self, group: &str, buyer: &BuyerId) {
        for entry in self.draw_mut(group).entries.iter_mut().filter(|entry| entry.buyer == *buyer) {
            entry.buyer = BuyerId::erased();
        }
        self.edge_cases.push("erasure changes a draw".into());
    }

    fn draw_in_phase(&self, id: ListId, phase: DrawPhase) -> Checked<&Draw> {
        let draw =
            self.lists.draws.iter().find(|draw| draw.id == id).ok_or(conflict(AccessConflict::Stale))?;
        require(draw.phase == phase, conflict(AccessConflict::DrawPhase(draw.phase))).map(|()| draw)
    }

    pub(super) fn check_commit(&self, id: ListId) -> Checked {
        self.draw_in_phase(id, DrawPhase::Closed).map(drop)
    }

    pub(super) fn commit(&mut self, id: ListId, commitment: [u8; 32]) -> GroupId {
        let (now, draw) = (self.now, self.draw_with_id(id));
        (draw.phase, draw.commitment) = (DrawPhase::Committed, Some((commitment, now)));
        draw.group.clone()
    }

    pub(super) fn check_reveal(&self, id: ListId) -> Checked {
        self.draw_in_phase(id, DrawPhase::Committed).map(drop)
    }

    pub(super) fn reveal(&mut self, id: ListId, signature: [u8; 48]) -> GroupId {
        let draw = self.draw_with_id(id);
        (draw.phase, draw.signature) = (DrawPhase::Allocating, Some(signature));
        self.allocate(id, &[])
    }

    /// Accepts only the next part of a ranking, so that no entry is decided twice.
    pub(super) fn check_allocate(&self, id: ListId, start: u32, numbers: &[u32]) -> Checked {
        let draw = self.draw_in_phase(id, DrawPhase::Allocating)?;
        let named = draw.undecided().into_iter().filter(|number| numbers.contains(number));
        let is_next = start == draw.view().progress.decided && named.count() == numbers.len();
        require(is_next, conflict(AccessConflict::Stale))
    }

    pub(super) fn allocate(&mut self, id: ListId, numbers: &[u32]) -> GroupId {
        numbers.iter().for_each(|&number| self.decide(id, number));
        let (now, draw) = (self.now, self.draw_with_id(id));
        if draw.undecided().is_empty() {
            (draw.phase, draw.done_at) = (DrawPhase::Done, Some(now));
        }
        draw.group.clone()
    }

    /// Decides one entry, which wins if enough units are left for its quantity. A loser joins the waitlist.
    fn decide(&mut self, id: ListId, number: u32) {
        let draw = self.draw_with_id(id);
        let index = draw.entries.iter().position(|entry| entry.number == number).expect("it was validated");
        let Entry { buyer, product, quantity, .. } = draw.entries[index].clone();
        let (group, offer, left) = (draw.group.clone(), draw.settings.offer, draw.units_left(&product));
        let follows_loss = draw.entries.iter().any(|other| other.product == product && other.status == Lost);
        let (status, reservation) = if u64::from(quantity) <= left {
            (Won, Some(self.grant((&product, quantity), &buyer, offer)))
        } else {
            self.add_to_waitlist((&product, quantity), &buyer, None);
            (Lost, None)
        };
        let entry = &mut self.draw_with_id(id).entries[index];
        (entry.status, entry.reservation) = (status, reservation);
        self.edge_cases
            .push(format!("entry is {status:?}{}", if follows_loss { " after a loss" } else { "" }));
        self.publish(ListName::Draw(group), &buyer);
    }

    pub(super) fn advance_draws(&mut self) {
        for index in 0..self.lists.draws.len() {
            let (now, draw) = (self.now, &mut self.lists.draws[index]);
            if draw.phase == DrawPhase::Scheduled && draw.settings.opens_at <= Some(now) {
                draw.phase = DrawPhase::Open;
            }
            if draw.phase == DrawPhase::Done
                && draw.done_at.is_some_and(|at| add_millis(at, LIST_RETENTION) <= now)
            {
                draw.phase = DrawPhase::Purged;
                self.edge_cases.push("draw is purged".into());
            }
            if draw.phase == DrawPhase::Open && draw.settings.closes_at <= now {
                self.close_draw(index);
            }
        }
    }

    fn close_draw(&mut self, index: usize) {
        let members = self.products.iter().filter(|(id, _)| id.group() == &*self.lists.draws[index].group);
        let stock = members
            .map(|(id, product)| (id.clone(), if product.is_archived { 0 } else { self.available(id) }));
        self.lists.draws[index].stock = stock.collect();
        self.lists.draws[index].phase = DrawPhase::Closed;
    }
}
