//! The reference model of a product group's draw, against which the engine is tested.
//!
//! Commands from the shard's leader supply the commitment, the randomness beacon's signature and the ranking
//! of the entries. The engine does not verify them, so the model accepts any values.

use std::collections::BTreeMap;

use engine::access::EntryStatus::{self, Lost, Waiting, Won};
use engine::access::{
    AccessConflict, AccessListId, AccessListName, AccessModeKind, DrawContents, DrawEntry, DrawPhase,
    DrawProgress, DrawSettings, DrawTicket, DrawView, EntryView,
};
use engine::{BuyerId, GroupId, ProductId, Refusal, ReservationId, UnixMillis};

use super::{LIST_RETENTION_MS, RefusalOr, count_u32, entry_view_with_status, list_conflict, require};
use crate::model::reference::model_shard::ModelShard;
use crate::model::reference::records::add_millis;
use crate::model::reference::refusals::Refusals;

pub(crate) struct Draw {
    pub(crate) id: AccessListId,
    pub(super) group: GroupId,
    pub(crate) settings: DrawSettings,
    pub(crate) phase: DrawPhase,
    pub(super) earlier_closing_times: Vec<UnixMillis>,
    /// False once the product group has switched to another way of selling, such as a queue.
    pub(super) is_current_mode: bool,
    /// The model keeps the entries even after the draw is purged, because [`Draw::view`] still counts them.
    entries: Vec<ModelDrawEntry>,
    /// The number of entries ever added.
    join_count: u32,
    /// The available units of each product when the draw stopped accepting entries.
    stock: BTreeMap<ProductId, u64>,
    commitment: Option<([u8; 32], UnixMillis)>,
    signature: Option<[u8; 48]>,
    done_at: Option<UnixMillis>,
}

#[derive(Clone)]
struct ModelDrawEntry {
    number: u32,
    buyer: BuyerId,
    ticket: DrawTicket,
    product: ProductId,
    quantity: u32,
    status: EntryStatus,
    reservation: Option<ReservationId>,
}

impl Draw {
    pub(super) fn new(id: AccessListId, group: GroupId, settings: DrawSettings) -> Draw {
        Draw {
            id,
            group,
            settings,
            phase: DrawPhase::Scheduled,
            earlier_closing_times: Vec::new(),
            is_current_mode: true,
            entries: Vec::new(),
            join_count: 0,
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
            decided_count: count_u32(self.entries.iter().filter(|entry| entry.status != Waiting)),
            winner_count: count_u32(self.entries.iter().filter(|entry| entry.status == Won)),
        };
        let (group, settings) = (self.group.clone(), self.settings.clone());
        let earlier_closing_times = engine::codec::OmittedIfDefault(self.earlier_closing_times.clone());
        DrawView {
            id: self.id,
            group,
            settings,
            progress,
            earlier_closing_times,
            extension: Default::default(),
            entry_count: count_u32(self.entries.iter()),
        }
    }

    pub(crate) fn contents(&self) -> DrawContents {
        let entries = self.retained_entries().cloned().map(
            |ModelDrawEntry { number, ticket, product, quantity, status, .. }| DrawEntry {
                number,
                ticket,
                product,
                quantity,
                has_won: status == Won,
            },
        );
        let mut entries: Vec<_> = entries.collect();
        entries.sort_by_key(|entry| entry.ticket);
        DrawContents { view: self.view(), stock: self.stock.clone(), entries }
    }

    /// Returns the numbers of the entries that have neither won nor lost.
    pub(crate) fn undecided_entry_numbers(&self) -> Vec<u32> {
        self.entries.iter().filter(|entry| entry.status == Waiting).map(|entry| entry.number).collect()
    }

    pub(super) fn buyers(&self) -> impl Iterator<Item = (AccessListName, BuyerId)> {
        self.retained_entries().map(|entry| (AccessListName::Draw(self.group.clone()), entry.buyer.clone()))
    }

    pub(super) fn deadlines(&self) -> impl Iterator<Item = UnixMillis> {
        self.settings.opens_at.into_iter().chain([self.settings.closes_at])
    }

    pub(super) fn freezes_products(&self) -> bool {
        matches!(self.phase, DrawPhase::Closed | DrawPhase::Committed | DrawPhase::Allocating)
    }

    pub(super) fn has_won(&self, buyer: &BuyerId) -> bool {
        self.entry(buyer).is_some_and(|entry| entry.status == Won)
    }

    fn retained_entries(&self) -> impl Iterator<Item = &ModelDrawEntry> {
        self.entries.iter().filter(|_| self.phase != DrawPhase::Purged)
    }

    fn entry(&self, buyer: &BuyerId) -> Option<&ModelDrawEntry> {
        self.retained_entries().find(|entry| entry.buyer == *buyer && !buyer.is_erased())
    }

    fn units_left(&self, product: &ProductId) -> u64 {
        let won = self.entries.iter().filter(|entry| entry.product == *product && entry.status == Won);
        self.stock[product] - won.map(|entry| u64::from(entry.quantity)).sum::<u64>()
    }
}

impl ModelShard {
    pub(crate) fn draw(&self, group: &str) -> Option<&Draw> {
        self.access.draws.iter().find(|draw| &*draw.group == group)
    }

    pub(super) fn draw_mut(&mut self, group: &str) -> &mut Draw {
        self.access.draws.iter_mut().find(|draw| &*draw.group == group).expect("the group has a draw")
    }

    fn draw_with_id_mut(&mut self, id: AccessListId) -> &mut Draw {
        self.access.draws.iter_mut().find(|draw| draw.id == id).expect("it was validated")
    }

    pub(super) fn draw_entry_view(&self, draw: &Draw, buyer: &BuyerId) -> Option<EntryView> {
        let entry = draw.entry(buyer)?;
        Some(EntryView {
            expires_at: self.hold_expires_at(entry.reservation),
            product_and_quantity: Some((entry.product.clone(), entry.quantity)),
            reservation: entry.reservation,
            ticket: Some(entry.ticket),
            ..entry_view_with_status(entry.status)
        })
    }

    /// Refuses a change to a product's stock or limits while its draw is closed but not yet decided.
    pub(crate) fn check_not_frozen(&self, product: &ProductId, refusals: &mut Refusals) {
        if let Some(draw) = self.draw(product.group()).filter(|draw| draw.freezes_products()) {
            refusals.add(list_conflict(AccessConflict::DrawPhase(draw.phase)));
        }
    }

    pub(super) fn check_enter_draw(&self, product: &ProductId, buyer: &BuyerId, quantity: u32) -> RefusalOr {
        let group = product.group();
        self.check_product_and_quantity(product, quantity)?;
        require(self.access_mode(group) == AccessModeKind::Draw, self.wrong_mode_refusal(group))?;
        if let Some(entry) = self.draw(group).and_then(|draw| draw.entry(buyer)) {
            let is_same = entry.product == *product && entry.quantity == quantity;
            return require(is_same, list_conflict(AccessConflict::EntryExists));
        }
        self.check_entries_open(group)?;
        self.check_can_buy(product, buyer, quantity)
    }

    pub(super) fn check_entries_open(&self, group: &str) -> RefusalOr {
        let draw = self.draw(group).expect("existence was checked earlier");
        // The phase stands still while the shard is paused, but entries open and close on time.
        match (draw.phase, draw.settings.opens_at) {
            (DrawPhase::Scheduled, Some(opens_at)) if self.now < opens_at => {
                Err(Refusal::SaleNotStarted { opens_at })
            }
            (DrawPhase::Scheduled | DrawPhase::Open, _) => require(
                self.now < draw.settings.closes_at,
                list_conflict(AccessConflict::DrawPhase(DrawPhase::Closed)),
            ),
            (phase, _) => Err(list_conflict(AccessConflict::DrawPhase(phase))),
        }
    }

    pub(super) fn enter_draw(
        &mut self,
        product: &ProductId,
        buyer: &BuyerId,
        quantity: u32,
        ticket: DrawTicket,
    ) {
        let draw = self.draw_mut(product.group());
        if draw.entry(buyer).is_none() {
            let (number, buyer, product) = (draw.join_count, buyer.clone(), product.clone());
            draw.entries.push(ModelDrawEntry {
                number,
                buyer,
                ticket,
                product,
                quantity,
                status: Waiting,
                reservation: None,
            });
            draw.join_count += 1;
        }
    }

    pub(super) fn leave_draw(&mut self, group: &str, buyer: &BuyerId) {
        self.draw_mut(group).entries.retain(|entry| entry.buyer != *buyer);
    }

    /// Removes the buyer's id but keeps the entry, which is needed to verify the draw's result.
    pub(super) fn anonymize_draw_entry(&mut self, group: &str, buyer: &BuyerId) {
        for entry in self.draw_mut(group).entries.iter_mut().filter(|entry| entry.buyer == *buyer) {
            entry.buyer = BuyerId::erased();
        }
        self.edge_cases.push("erasure changes a draw".into());
    }

    fn draw_in_phase(&self, id: AccessListId, phase: DrawPhase) -> RefusalOr<&Draw> {
        let draw = self
            .access
            .draws
            .iter()
            .find(|draw| draw.id == id)
            .ok_or(list_conflict(AccessConflict::Stale))?;
        require(draw.phase == phase, list_conflict(AccessConflict::DrawPhase(draw.phase))).map(|()| draw)
    }

    pub(super) fn check_commit_draw(&self, id: AccessListId) -> RefusalOr {
        self.draw_in_phase(id, DrawPhase::Closed).map(drop)
    }

    pub(super) fn commit_draw(&mut self, id: AccessListId, commitment: [u8; 32]) -> GroupId {
        let (now, draw) = (self.now, self.draw_with_id_mut(id));
        (draw.phase, draw.commitment) = (DrawPhase::Committed, Some((commitment, now)));
        draw.group.clone()
    }

    pub(super) fn check_reveal_draw(&self, id: AccessListId) -> RefusalOr {
        self.draw_in_phase(id, DrawPhase::Committed).map(drop)
    }

    pub(super) fn reveal_draw(&mut self, id: AccessListId, signature: [u8; 48]) -> GroupId {
        let draw = self.draw_with_id_mut(id);
        (draw.phase, draw.signature) = (DrawPhase::Allocating, Some(signature));
        self.allocate_draw(id, &[])
    }

    /// Accepts only undecided entries that continue the ranking at position `start_rank`, so that no entry is
    /// decided twice. `start_rank` must equal the number of entries decided so far.
    pub(super) fn check_allocate_draw(
        &self,
        id: AccessListId,
        start_rank: u32,
        entry_numbers: &[u32],
    ) -> RefusalOr {
        let draw = self.draw_in_phase(id, DrawPhase::Allocating)?;
        let listed_undecided =
            draw.undecided_entry_numbers().into_iter().filter(|number| entry_numbers.contains(number));
        let is_valid_next_batch = start_rank == draw.view().progress.decided_count
            && listed_undecided.count() == entry_numbers.len();
        require(is_valid_next_batch, list_conflict(AccessConflict::Stale))
    }

    pub(super) fn allocate_draw(&mut self, id: AccessListId, entry_numbers: &[u32]) -> GroupId {
        entry_numbers.iter().for_each(|&number| self.decide_entry(id, number));
        let (now, draw) = (self.now, self.draw_with_id_mut(id));
        if draw.undecided_entry_numbers().is_empty() {
            (draw.phase, draw.done_at) = (DrawPhase::Done, Some(now));
        }
        draw.group.clone()
    }

    /// Decides one entry, which wins if enough units are left for its quantity. A loser joins the waitlist.
    fn decide_entry(&mut self, id: AccessListId, number: u32) {
        let draw = self.draw_with_id_mut(id);
        let index = draw.entries.iter().position(|entry| entry.number == number).expect("it was validated");
        let ModelDrawEntry { buyer, product, quantity, .. } = draw.entries[index].clone();
        let (group, offer_duration, units_left) =
            (draw.group.clone(), draw.settings.offer_duration, draw.units_left(&product));
        let follows_loss = draw.entries.iter().any(|other| other.product == product && other.status == Lost);
        let (status, reservation) = if u64::from(quantity) <= units_left {
            (Won, Some(self.reserve_for_entry((&product, quantity), &buyer, offer_duration)))
        } else {
            self.add_to_waitlist((&product, quantity), &buyer, None);
            (Lost, None)
        };
        let entry = &mut self.draw_with_id_mut(id).entries[index];
        (entry.status, entry.reservation) = (status, reservation);
        self.edge_cases
            .push(format!("entry is {status:?}{}", if follows_loss { " after a loss" } else { "" }));
        self.publish_entry_event(AccessListName::Draw(group), &buyer);
    }

    pub(super) fn advance_draws(&mut self) {
        for index in 0..self.access.draws.len() {
            let (now, draw) = (self.now, &mut self.access.draws[index]);
            if draw.phase == DrawPhase::Scheduled && draw.settings.opens_at <= Some(now) {
                draw.phase = DrawPhase::Open;
            }
            if draw.phase == DrawPhase::Done
                && draw.done_at.is_some_and(|at| add_millis(at, LIST_RETENTION_MS) <= now)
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
        let group_products =
            self.products.iter().filter(|(id, _)| id.group() == &*self.access.draws[index].group);
        let stock = group_products.map(|(id, product)| {
            (id.clone(), if product.is_archived { 0 } else { self.available_units(id) })
        });
        self.access.draws[index].stock = stock.collect();
        self.access.draws[index].phase = DrawPhase::Closed;
    }
}
