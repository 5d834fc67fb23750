//! What reservations, changes of products and erasures need from the lists.

use super::lists::{conflict_refusal, has_presale, is_running};
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::state::access::access_list::{AccessEntry, AccessKind};
use crate::state::access::access_store::StockSupply;
use crate::state::access::admitted_filter::AdmittedFilter;
use crate::state::products::product::Product;
use crate::types::access::{AccessConflict, AccessModeKind, DrawPhase, EntryStatus};
use crate::types::{BuyerId, ConflictingStatus, Refusal};

impl Shard {
    /// Refuses a reservation if the product is sold through a queue or a draw, unless the queue has admitted
    /// the buyer.
    pub(in crate::shard) fn check_admitted(
        &self,
        product: StorageSlot,
        buyer: &BuyerId,
    ) -> Result<(), Refusal> {
        let is_admitted =
            |entry: &AccessEntry| entry.status == EntryStatus::Admitted && self.now < entry.deadline;
        match (self.access_mode_of(product), self.queue_of(product)) {
            (AccessModeKind::Open, _) => Ok(()),
            (_, Some((id, _))) if self.entry_of(id, buyer).is_some_and(is_admitted) => Ok(()),
            (mode, _) => Err(Refusal::NotAdmitted(mode)),
        }
    }

    pub fn admitted_buyers(&self) -> &AdmittedFilter {
        &self.access.admitted_buyers
    }

    /// Returns the groups whose access mode may have changed since the last call, or since the shard was loaded.
    pub fn take_changed_access_modes(&mut self) -> impl Iterator<Item = (&str, AccessModeKind)> {
        let products = std::mem::take(&mut self.access.unreported_groups);
        products.into_iter().map(|slot| (self.products.at(slot).id.group(), self.access_mode_of(slot)))
    }

    /// Refuses to change a product's stock, price or limits while its draw is closed but not yet finished.
    pub(in crate::shard) fn check_no_draw_in_progress(&self, product: StorageSlot) -> Result<(), Refusal> {
        let phase = self.draw_of(product).map(|(_, draw)| {
            // The step that closes a draw waits for overdue holds.
            let is_closing = self.has_overdue_holds() && draw.settings.closes_at <= self.now;
            if is_closing { draw.progress.phase.max(DrawPhase::Closed) } else { draw.progress.phase }
        });
        phase
            .filter(|phase| phase.freezes_products())
            .map_or(Ok(()), |phase| Err(conflict_refusal(AccessConflict::DrawPhase(phase))))
    }

    pub(in crate::shard) fn has_undecided_draw(&self, product: StorageSlot) -> bool {
        self.draw_of(product).is_some_and(|(_, draw)| draw.progress.phase < DrawPhase::Done)
    }

    /// Refuses to make a product a draft while buyers wait for a draw. They may have entered for it, and the proof
    /// names no draft.
    pub(in crate::shard) fn check_may_become_draft(&self, product: StorageSlot) -> Result<(), Refusal> {
        match self.draw_of(product) {
            Some((id, _)) if self.access.index(id).waiting.len() > 0 => {
                Err(Refusal::Conflict(ConflictingStatus::DraftInDraw))
            }
            _ => Ok(()),
        }
    }

    /// Returns whether no buyer can buy from the product's sale yet, or has a turn, so that a trial code passes nobody.
    /// A draw that takes entries has opened, whatever its products' times are.
    pub(in crate::shard) fn is_unopened(&self, product: StorageSlot) -> bool {
        if let Some((_, draw)) = self.draw_of(product).filter(|(_, draw)| draw.is_current_access_mode) {
            return draw.settings.opens_at > Some(self.now);
        }

        let queue = self.queue_of(product);
        if queue.is_some_and(|(id, queue)| is_running(self, id, queue)) {
            return false;
        }
        let is_behind_queue = queue.is_some_and(|(id, queue)| {
            queue.settings.opens_at > Some(self.now)
                && !has_presale(self, id, self.products.at(product).id.group())
        });
        let is_open = |it: &Product| {
            let has_opened = it.terms.opens_at <= self.now && (*it.details.requires_code || !is_behind_queue);
            has_opened && it.is_editable() && !it.details.extension.is_draft
        };
        !self.products.iter_same_group(product).any(is_open)
    }

    /// Refuses to split a product's stock across shards ("lanes") if the product group has a queue or a draw.
    /// A queue or a draw controls only the units on its own shard.
    pub(in crate::shard) fn check_lanes_allowed(&self, group: &str) -> Result<(), Refusal> {
        let is_open = self
            .sales
            .find(group)
            .is_none_or(|sale| self.access_mode_of(sale.first_product) == AccessModeKind::Open);
        if is_open { Ok(()) } else { Err(conflict_refusal(AccessConflict::Lanes)) }
    }

    /// Returns whether the buyer waits in a list, has been admitted by a queue, or has an entry in an
    /// undecided draw.
    pub(in crate::shard) fn has_open_entry(&self, buyer: &BuyerId) -> bool {
        let is_open = |id| {
            let list = self.access.list(id);
            self.entry_of(id, buyer).is_some_and(|entry| match (&list.kind, entry.status) {
                (AccessKind::Dropped | AccessKind::Cancelled, _) => false,
                (AccessKind::Queue(_), EntryStatus::Waiting) => {
                    self.supply_of_queue(list) != StockSupply::SaleEnded
                }
                (AccessKind::Waitlist, EntryStatus::Waiting) => self.sale_ended_at(list.product).is_none(),
                (_, status) => matches!(status, EntryStatus::Waiting | EntryStatus::Admitted),
            })
        };
        self.access.non_empty_lists().any(is_open)
    }

    /// Returns whether the buyer has a reservation, an order, a stored key or an entry on this shard.
    pub(in crate::shard) fn knows_buyer(&self, buyer: &BuyerId) -> bool {
        self.find_buyer(buyer).is_some()
            || self.access.non_empty_lists().any(|id| self.find_entry(id, buyer).is_some())
    }

    pub(in crate::shard) fn has_entry_in_sale(&self, sale: u32, buyer: &BuyerId) -> bool {
        self.access.groups.get(&sale).is_some_and(|lists| {
            let mut ids = lists.queue.iter().chain(&lists.draw).chain(lists.waitlists.values());
            ids.any(|&id| self.access.index(id).len() > 0 && self.find_entry(id, buyer).is_some())
        })
    }

    /// Removes a buyer's entries. A draw keeps the entry but erases the buyer's id, because the public proof
    /// of the draw's result needs every entry.
    pub(in crate::shard) fn erase_entries(&mut self, buyer: &BuyerId) {
        let entries = self.access.non_empty_lists().filter_map(|id| self.find_entry(id, buyer));
        for slot in entries.collect::<Vec<_>>() {
            let entry = self.remove_entry(slot);
            if self.access.list(entry.list).draw().is_some() {
                self.add_entry(AccessEntry { buyer: BuyerId::erased(), ..entry });
            }
        }
    }
}
