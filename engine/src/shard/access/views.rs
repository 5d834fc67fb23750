//! Reads of queues, waitlists and draws (lotteries).

use std::collections::BTreeMap;

use super::conflict;
use crate::shard::Shard;
use crate::state::Slot;
use crate::state::access_list::{Entry, EntryIds, List, ListKind};
use crate::state::pages::PagesSnapshot;
use crate::state::product::Product;
use crate::types::access::{
    AccessConflict, AccessTask, AccessView, DrawContents, DrawEntry, DrawView, EntryStatus, EntryView,
    ListId, ListName, QueueView,
};
use crate::types::{BuyerId, GroupId, ProductId, Refusal};

impl Shard {
    /// Returns a group's mode and lists. Cost: O(the group's waitlists).
    ///
    /// # Errors
    /// Returns [`Refusal::NotFound`] if the group has no products.
    pub fn access(&self, group: &GroupId) -> Result<AccessView, Refusal> {
        self.access_view(self.find_group(group)?).ok_or(Refusal::NotFound)
    }

    /// Returns every group that has a queue, a draw or a waitlist, in no particular order.
    pub fn access_views(&self) -> Vec<AccessView> {
        let lists = self.access.groups.values().filter_map(|lists| {
            lists.queue.or(lists.draw).or_else(|| lists.waitlists.values().next().copied())
        });
        lists.filter_map(|id| self.access_view(self.access.list(id).product)).collect()
    }

    /// Returns a buyer's entry.
    ///
    /// # Errors
    /// Returns [`Refusal::NotFound`] if there is none, and a conflict if the group has no such queue or draw.
    pub fn entry(&self, name: &ListName, buyer: &BuyerId) -> Result<EntryView, Refusal> {
        Ok(self.entry_view(self.access.entry(self.find_named_entry(name, buyer)?)))
    }

    /// Returns the tasks that the leader must do: seeding a queue's shuffle or advancing a draw. Does not
    /// allocate if there are no tasks.
    pub fn access_tasks(&self) -> Vec<AccessTask> {
        let task = |list: &List| match &list.kind {
            ListKind::Queue(queue) => {
                Some(AccessTask::Shuffle { queue: list.id, group: queue.group.clone() })
            }
            _ => self.draw_view(list).map(|view| AccessTask::Draw(Box::new(view))),
        };
        self.access.leader_tasks.iter().filter_map(|&id| task(self.access.list(id))).collect()
    }

    /// Takes a snapshot of a group's latest draw, to be read on another thread.
    pub fn draw_snapshot(&self, group: &GroupId) -> Option<DrawSnapshot> {
        let (id, draw) = self.draw_of(self.find_group(group).ok()?)?;
        let stock = draw.stock.iter().map(|(&slot, &(units, _))| (self.products.at(slot).id.clone(), units));
        Some(DrawSnapshot {
            view: self.draw_view(self.access.list(id))?,
            stock: stock.collect(),
            entries: self.access.snapshot().entries,
            products: self.products.snapshot(),
        })
    }

    pub(super) fn find_named_entry(&self, name: &ListName, buyer: &BuyerId) -> Result<Slot, Refusal> {
        let list = match name {
            ListName::Queue(group) => self.require_queue(self.find_group(group)?)?.0,
            ListName::Waitlist(product) => {
                self.waitlist_of(self.find_product(product)?).ok_or(Refusal::NotFound)?
            }
            ListName::Draw(group) => {
                let product = self.find_group(group)?;
                self.draw_of(product).ok_or_else(|| conflict(AccessConflict::Mode(self.mode_of(product))))?.0
            }
        };
        self.find_entry(list, buyer).ok_or(Refusal::NotFound)
    }

    /// Returns the mode and lists of the product's group. Returns `None` if the product's id starts with a
    /// dot, because the group's name is then empty.
    pub(super) fn access_view(&self, product: Slot) -> Option<AccessView> {
        Some(AccessView {
            group: GroupId::new(self.products.at(product).id.group()).ok()?,
            mode: self.mode_of(product),
            queue: self.queue_of(product).and_then(|(id, _)| self.queue_view(self.access.list(id))),
            draw: self.draw_of(product).and_then(|(id, _)| self.draw_view(self.access.list(id))),
            waitlisted: self.waitlisted(product),
        })
    }

    fn queue_view(&self, list: &List) -> Option<QueueView> {
        let queue = list.queue()?;
        Some(QueueView {
            settings: queue.settings.clone(),
            state: self.queue_state(list, queue),
            waiting: self.access.index(list.id).waiting.len(),
            active: queue.slots.active,
            admitted_total: queue.admitted_total,
            no_show_total: queue.no_show_total,
            slot_time: queue.slots.mean_time(self.now, queue.settings.admission),
            seed: queue.seed,
        })
    }

    fn draw_view(&self, list: &List) -> Option<DrawView> {
        let draw = list.draw()?;
        Some(DrawView {
            id: list.id,
            group: draw.group.clone(),
            settings: draw.settings.clone(),
            progress: draw.progress,
            entries: self.access.index(list.id).waiting.len().saturating_add(draw.progress.decided),
        })
    }

    pub(super) fn list_name(&self, id: ListId) -> ListName {
        let list = self.access.list(id);
        match &list.kind {
            ListKind::Queue(queue) => ListName::Queue(queue.group.clone()),
            ListKind::Draw(draw) => ListName::Draw(draw.group.clone()),
            ListKind::Waitlist | ListKind::Dropped => {
                ListName::Waitlist(self.products.at(list.product).id.clone())
            }
        }
    }

    pub(super) fn entry_view(&self, entry: &Entry) -> EntryView {
        let list = self.access.list(entry.list);
        let is_waiting = entry.status == EntryStatus::Waiting;
        let (has_ended, is_ordered) = match list.kind {
            ListKind::Queue(_) => (false, !self.has_unshuffled(list.id)),
            ListKind::Waitlist => (is_waiting && self.sale_end(entry.product).is_some(), true),
            ListKind::Draw(_) | ListKind::Dropped => (false, false),
        };
        let EntryIds { ticket, reservation } = entry.ids();
        let hold =
            reservation.and_then(|id| self.reservations.find(id)).map(|slot| self.reservations.at(slot));
        let hold_end = hold.filter(|hold| hold.status.is_live()).map(|hold| hold.expires_at());
        let queue = self.queue_view(list);
        EntryView {
            status: if has_ended { EntryStatus::SaleEnded } else { entry.status },
            ahead: (is_waiting && is_ordered && !has_ended)
                .then(|| self.access.index(entry.list).waiting.count_before(entry.key)),
            expires_at: (entry.status == EntryStatus::Admitted).then_some(entry.deadline).or(hold_end),
            units: queue.is_none().then(|| (self.products.at(entry.product).id.clone(), entry.quantity)),
            reservation,
            ticket,
            queue,
        }
    }
}

/// A point-in-time copy of a draw. Taking it costs one pointer per 2,048 entries of the shard.
pub struct DrawSnapshot {
    pub view: DrawView,
    stock: BTreeMap<ProductId, u64>,
    entries: PagesSnapshot<Entry>,
    products: PagesSnapshot<Product>,
}

impl DrawSnapshot {
    /// Collects and sorts the entries. Cost: O(entries of the shard), so do not call it on the shard's
    /// thread.
    pub fn read(self) -> DrawContents {
        let entries = self.entries.iter().filter(|entry| entry.list == self.view.id);
        let mut entries: Vec<DrawEntry> = entries
            .map(|entry| DrawEntry {
                number: entry.number(),
                ticket: entry.ids().ticket.unwrap_or_default(),
                product: self.products.at(entry.product).id.clone(),
                quantity: entry.quantity,
                has_won: entry.status == EntryStatus::Won,
            })
            .collect();
        entries.sort_unstable_by_key(|entry| (entry.ticket, entry.number));
        DrawContents { view: self.view, stock: self.stock, entries }
    }
}
