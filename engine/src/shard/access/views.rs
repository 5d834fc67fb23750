//! Read-only views of a shard's access lists: waiting-room queues, product waitlists and draws.

use std::collections::BTreeMap;

use super::lists::conflict_refusal;
use crate::codec::OmittedIfDefault;
use crate::containers::StorageSlot;
use crate::containers::paged_slab::SlabSnapshot;
use crate::shard::Shard;
use crate::shard::context::ApplyContext;
use crate::state::access::access_list::{AccessEntry, AccessKind, AccessList, EntryDetails};
use crate::state::products::product::Product;
use crate::types::access::{
    AccessConflict, AccessEvent, AccessListId, AccessListName, AccessTask, AccessView, DrawContents,
    DrawEntry, DrawView, EntryStatus, EntryView, QueueView,
};
use crate::types::{BuyerId, EventPayload, Feature, GroupId, ProductId, Refusal};

impl Shard {
    /// Returns a product group's access mode and access lists. The cost is linear in the number of the
    /// group's waitlists.
    ///
    /// # Errors
    /// Returns [`Refusal::NotFound`] if the group has no products.
    pub fn group_access(&self, group: &GroupId) -> Result<AccessView, Refusal> {
        self.access_view(self.any_product_of_group(group)?).ok_or(Refusal::NotFound)
    }

    /// Returns a view of each product group that has a queue, a draw or a waitlist, in no particular order.
    pub fn all_group_access(&self) -> Vec<AccessView> {
        let lists = self.access.groups.values().filter_map(|lists| {
            lists.queue.or(lists.draw).or_else(|| lists.waitlists.values().next().copied())
        });
        lists.filter_map(|id| self.access_view(self.access.list(id).product)).collect()
    }

    /// Returns a buyer's entry.
    ///
    /// # Errors
    /// Returns [`Refusal::NotFound`] if the buyer has no entry, and a conflict if the group has no such queue
    /// or draw.
    pub fn buyer_entry(&self, name: &AccessListName, buyer: &BuyerId) -> Result<EntryView, Refusal> {
        Ok(self.entry_view(self.access.entry(self.find_named_entry(name, buyer)?)))
    }

    /// Returns whether the buyer has an admission that did not come from their turn in the queue.
    pub fn is_admitted_by_operator(&self, name: &AccessListName, buyer: &BuyerId) -> bool {
        let entry = self.find_named_entry(name, buyer).map(|slot| self.access.entry(slot));
        entry.is_ok_and(|entry| entry.status == EntryStatus::Admitted && !entry.has_admission_slot())
    }

    /// Returns the tasks that the leader must do: seeding a queue's shuffle or advancing a draw. Does not
    /// allocate if there are no tasks.
    pub fn access_tasks(&self) -> Vec<AccessTask> {
        let task = |list: &AccessList| match &list.kind {
            AccessKind::Queue(queue) => {
                Some(AccessTask::Shuffle { queue: list.id, group: queue.group.clone() })
            }
            _ => self.draw_view(list).map(|view| AccessTask::Draw(Box::new(view))),
        };
        self.access.lists_awaiting_leader.iter().filter_map(|&id| task(self.access.list(id))).collect()
    }

    /// Takes a snapshot of a group's latest draw, to be read on another thread.
    pub fn draw_snapshot(&self, group: &GroupId) -> Option<DrawSnapshot> {
        let (id, draw) = self.draw_of(self.any_product_of_group(group).ok()?)?;
        let stock = draw.stock.iter().map(|(&slot, &(units, _))| (self.products.at(slot).id.clone(), units));
        Some(DrawSnapshot {
            view: self.draw_view(self.access.list(id))?,
            units_at_close: stock.collect(),
            entries: self.access.snapshot().entries,
            products: self.products.snapshot(),
        })
    }

    pub(super) fn find_named_entry(
        &self,
        name: &AccessListName,
        buyer: &BuyerId,
    ) -> Result<StorageSlot, Refusal> {
        let slot = self.find_named_list(name)?.and_then(|list| self.find_entry(list, buyer));
        // A buyer who could withdraw an excluded entry could enter again.
        slot.filter(|&slot| self.access.entry(slot).status != EntryStatus::Excluded).ok_or(Refusal::NotFound)
    }

    /// Returns `None` for a product that has no waitlist yet.
    pub(super) fn find_named_list(&self, name: &AccessListName) -> Result<Option<AccessListId>, Refusal> {
        let list = match name {
            AccessListName::Queue(group) => self.require_queue(self.any_product_of_group(group)?)?.0,
            AccessListName::Waitlist(product) => return Ok(self.waitlist_of(self.find_product(product)?)),
            AccessListName::Draw(group) => {
                let product = self.any_product_of_group(group)?;
                self.draw_of(product)
                    .ok_or_else(|| conflict_refusal(AccessConflict::Mode(self.access_mode_of(product))))?
                    .0
            }
        };
        Ok(Some(list))
    }

    /// Returns the access mode and access lists of the product's group. Returns `None` if the group's name,
    /// which is the part of the product id before the first dot, is empty.
    pub(super) fn access_view(&self, product: StorageSlot) -> Option<AccessView> {
        Some(AccessView {
            group: GroupId::new(self.products.at(product).id.group()).ok()?,
            mode: self.access_mode_of(product),
            queue: self.queue_of(product).and_then(|(id, _)| self.queue_view(self.access.list(id))),
            draw: self.draw_of(product).and_then(|(id, _)| self.draw_view(self.access.list(id))),
            waitlisted_count: self.waitlisted_count(product),
        })
    }

    pub(super) fn queue_view(&self, list: &AccessList) -> Option<QueueView> {
        let queue = list.queue()?;
        let index = self.access.index(list.id);
        let are_all_in_turn = index.admitted.len() as u64 == u64::from(queue.admission_slots.active_count);
        debug_assert!(list.next_entry_number >= index.waiting.len(), "every entry of a queue took a number");
        let departed_total = list.next_entry_number.saturating_sub(index.waiting.len());
        Some(QueueView {
            settings: queue.settings.clone(),
            state: self.queue_state(list, queue),
            waiting_count: index.waiting.len(),
            active_count: queue.admission_slots.active_count,
            admitted_total: queue.admitted_total,
            no_show_total: queue.no_show_total,
            departed_total: OmittedIfDefault(
                (self.has(Feature::QueueDepartures) && are_all_in_turn).then_some(departed_total),
            ),
            mean_slot_duration: match list.gate().filter(|_| self.has(Feature::GateOptions)) {
                Some(gate) => queue.smoothed_slot_duration(gate, self.now),
                None => queue.mean_slot_duration(self.now),
            },
            seed: queue.shuffle_seed,
        })
    }

    fn draw_view(&self, list: &AccessList) -> Option<DrawView> {
        let draw = list.draw()?;
        Some(DrawView {
            id: list.id,
            group: draw.group.clone(),
            settings: draw.settings.clone(),
            progress: draw.progress,
            earlier_closing_times: draw.earlier_closing_times.clone(),
            extension: draw.extension.clone(),
            entry_count: self.access.index(list.id).waiting.len().saturating_add(draw.progress.decided_count),
        })
    }

    fn list_name(&self, id: AccessListId) -> AccessListName {
        let list = self.access.list(id);
        match &list.kind {
            AccessKind::Queue(queue) => AccessListName::Queue(queue.group.clone()),
            AccessKind::Draw(draw) => AccessListName::Draw(draw.group.clone()),
            AccessKind::Waitlist | AccessKind::Dropped | AccessKind::Cancelled => {
                AccessListName::Waitlist(self.products.at(list.product).id.clone())
            }
        }
    }

    pub(super) fn entry_view(&self, entry: &AccessEntry) -> EntryView {
        let list = self.access.list(entry.list);
        let is_waiting = entry.status == EntryStatus::Waiting;
        let (has_ended, is_ordered) = match list.kind {
            AccessKind::Queue(_) => (false, !self.has_unshuffled_entries(list.id)),
            AccessKind::Waitlist => (is_waiting && self.sale_ended_at(entry.product).is_some(), true),
            AccessKind::Draw(_) | AccessKind::Dropped | AccessKind::Cancelled => (false, false),
        };
        let EntryDetails { ticket, reservation, .. } = entry.details();
        let hold =
            reservation.and_then(|id| self.reservations.find(id)).map(|slot| self.reservations.at(slot));
        let hold_end = hold.filter(|hold| hold.status.is_live()).map(|hold| hold.expires_at());
        let queue = self.queue_view(list);
        EntryView {
            status: if has_ended { EntryStatus::SaleEnded } else { entry.status },
            entries_ahead: (is_waiting && is_ordered && !has_ended)
                .then(|| self.access.index(entry.list).waiting.count_before(entry.sort_key)),
            expires_at: (entry.status == EntryStatus::Admitted).then_some(entry.deadline).or(hold_end),
            product_and_quantity: queue
                .is_none()
                .then(|| (self.products.at(entry.product).id.clone(), entry.quantity)),
            reservation,
            ticket,
            queue,
        }
    }
}

/// A point-in-time copy of a draw. It shares storage pages with the shard, so taking it copies only one
/// pointer per 2,048 list entries in the shard.
pub struct DrawSnapshot {
    pub view: DrawView,
    units_at_close: BTreeMap<ProductId, u64>,
    entries: SlabSnapshot<AccessEntry>,
    products: SlabSnapshot<Product>,
}

impl DrawSnapshot {
    /// Collects and sorts the draw's entries. This scans all access list entries of the shard, so do not
    /// call it on the shard's thread.
    pub fn into_contents(self) -> DrawContents {
        let entries = self
            .entries
            .iter()
            .filter(|entry| entry.list == self.view.id && entry.status != EntryStatus::Excluded);
        let mut entries: Vec<DrawEntry> = entries
            .map(|entry| DrawEntry {
                number: entry.number(),
                ticket: entry.details().ticket.unwrap_or_default(),
                product: self.products.at(entry.product).id.clone(),
                quantity: entry.quantity,
                has_won: entry.status == EntryStatus::Won,
            })
            .collect();
        entries.sort_unstable_by_key(|entry| (entry.ticket, entry.number));
        DrawContents { view: self.view, stock: self.units_at_close, entries }
    }
}

impl ApplyContext<'_> {
    pub(super) fn emit_entry_event(&mut self, slot: StorageSlot) {
        self.emit(|shard| {
            let entry = shard.access.entry(slot);
            EventPayload::Access(Box::new(AccessEvent {
                list: shard.list_name(entry.list),
                buyer: entry.buyer.clone(),
                entry: shard.entry_view(entry),
            }))
        });
    }
}
