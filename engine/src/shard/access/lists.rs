//! Finds, creates and drops the lists of a product, and says which stock they can count on.

use crate::containers::{NO_SLOT, StorageSlot, hashing};
use crate::shard::Shard;
use crate::state::access::access_list::{AccessKind, AccessList, DrawRecord, GateRecord, QueueRecord};
use crate::state::access::access_store::{ProductGroupLists, StockSupply};
use crate::types::access::{AccessConflict, AccessListId, AccessModeKind, DrawPhase};
use crate::types::{BuyerId, ConflictingStatus, Feature, GroupId, ProductId, Refusal, UnixMillis};

/// The time of a step that is due regardless of the clock.
pub(super) const IMMEDIATELY: UnixMillis = UnixMillis(0);

pub(super) fn conflict_refusal(conflict: AccessConflict) -> Refusal {
    Refusal::Conflict(ConflictingStatus::Access(conflict))
}

pub(super) fn has_presale(shard: &Shard, queue: AccessListId, group: &str) -> bool {
    !shard.access.index(queue).admitted.is_empty()
        || shard.codes.sets_of_group(group).any(|set| set.terms.skips_queue && !set.terms.extension.is_trial)
}

/// Returns whether the queue has opened and has given buyers their places, which a new opening would take from them.
pub(super) fn is_running(shard: &Shard, id: AccessListId, queue: &QueueRecord) -> bool {
    let has_places = shard.access.index(id).waiting.len() > 0 || queue.admission_slots.active_count > 0;
    has_places && queue.settings.opens_at <= Some(shard.now)
}

impl Shard {
    /// Stores a list as the current queue or draw of its group, or as the current waitlist of its product.
    /// Returns the list that it replaces.
    pub(crate) fn register_list(&mut self, list: AccessList) -> Option<AccessListId> {
        let id = list.id;
        let product = list.product;
        if product == NO_SLOT {
            let replaced = list.queue().and_then(|queue| self.access.gates.insert(queue.group.clone(), id));
            self.access.add_list(list);
            return replaced;
        }
        self.products.enable_access_checks(product);
        let group = self.access.groups.entry(self.products.at(product).group_number).or_default();
        let replaced = match list.kind {
            AccessKind::Queue(_) => group.queue.replace(id),
            AccessKind::Waitlist => group.waitlists.insert(product, id),
            AccessKind::Draw(_) => group.draw.replace(id),
            AccessKind::Dropped | AccessKind::Cancelled => None,
        };
        self.access.add_list(list);
        replaced
    }

    /// Creates a list, and drops the list that it replaces.
    pub(super) fn create_list(&mut self, product: StorageSlot, kind: AccessKind) -> AccessListId {
        let id = self.access.next_list_id();
        self.access.set_next_list_id(id.wrapping_add(1), &mut self.digest);
        if let Some(replaced) = self.register_list(AccessList { id, product, next_entry_number: 0, kind }) {
            self.access.change_list(replaced).kind = AccessKind::Dropped;
        }
        id
    }

    pub(super) fn drop_list(&mut self, id: AccessListId) {
        let list = self.access.change_list(id);
        let product = list.product;
        list.kind = AccessKind::Dropped;
        if let Some(group) = self.access.groups.get_mut(&self.products.at(product).group_number) {
            group.queue.take_if(|queue| *queue == id);
            group.draw.take_if(|draw| *draw == id);
            if group.waitlists.get(&product) == Some(&id) {
                group.waitlists.remove(&product);
            }
        }
        self.update_supply(product);
    }

    pub(super) fn group_lists_of(&self, product: StorageSlot) -> Option<&ProductGroupLists> {
        self.access.groups.get(&self.products.at(product).group_number)
    }

    pub(super) fn queue_of(&self, product: StorageSlot) -> Option<(AccessListId, &QueueRecord)> {
        let id = self.group_lists_of(product)?.queue?;
        Some((id, self.access.list(id).queue()?))
    }

    pub(super) fn draw_of(&self, product: StorageSlot) -> Option<(AccessListId, &DrawRecord)> {
        let id = self.group_lists_of(product)?.draw?;
        Some((id, self.access.list(id).draw()?))
    }

    pub(super) fn waitlist_of(&self, product: StorageSlot) -> Option<AccessListId> {
        self.group_lists_of(product)?.waitlists.get(&product).copied()
    }

    pub(in crate::shard) fn access_mode_of(&self, product: StorageSlot) -> AccessModeKind {
        if self.queue_of(product).is_some() {
            AccessModeKind::Queue
        } else if self.draw_of(product).is_some_and(|(_, draw)| draw.is_current_access_mode) {
            AccessModeKind::Draw
        } else {
            AccessModeKind::Open
        }
    }

    pub(in crate::shard) fn is_sold_by_draw(&self, product: StorageSlot) -> bool {
        self.access_mode_of(product) == AccessModeKind::Draw
    }

    pub(super) fn any_product_of_group(&self, group: &GroupId) -> Result<StorageSlot, Refusal> {
        self.sales.find(group).map(|sale| sale.first_product).ok_or(Refusal::NotFound)
    }

    /// Returns when the product was archived or closed, if it was.
    pub(super) fn sale_ended_at(&self, product: StorageSlot) -> Option<UnixMillis> {
        let product = self.products.at(product);
        let archived_at = product.archived.then(|| product.archived_at.unwrap_or_default());
        archived_at.or(product.terms.closes_at.filter(|&closes_at| closes_at <= self.now))
    }

    pub(super) fn update_supply(&mut self, slot: StorageSlot) {
        let product = self.products.at(slot);
        let is_on_sale = self.now >= product.terms.opens_at && !product.is_paused() && !product.frozen;
        let is_quota_sold =
            self.has(Feature::QuotaSellOut) && product.quota_room.is_some_and(|room| room.unsold == 0);
        let units_owed = self.units_owed(slot);
        let supply = if self.sale_ended_at(slot).is_some() {
            StockSupply::SaleEnded
        } else if !product.details.is_public() {
            StockSupply::SoldOut
        } else if is_on_sale && !self.is_paused() && product.room().available > units_owed {
            StockSupply::Available
        } else if (self.now < product.terms.opens_at && !is_quota_sold) || product.room().unsold > 0 {
            StockSupply::AvailableLater
        } else {
            StockSupply::SoldOut
        };
        let Some(group) = self.access.groups.get_mut(&product.group_number) else { return };
        if units_owed > 0 {
            group.owing_products.insert(slot);
        } else {
            group.owing_products.remove(&slot);
        }
        if group.set_supply(slot, supply)
            && let Some(queue) = group.queue
        {
            self.access.reschedule(queue);
        }
    }

    pub(super) fn supply_of_group(&self, product: StorageSlot) -> StockSupply {
        self.group_lists_of(product).map_or(StockSupply::SaleEnded, ProductGroupLists::best_supply)
    }

    pub(super) fn supply_of_queue(&self, list: &AccessList) -> StockSupply {
        list.gate().map_or_else(|| self.supply_of_group(list.product), supply_of_gate)
    }

    /// Returns the units that the product's own waitlist is about to be offered.
    pub(super) fn units_owed(&self, product: StorageSlot) -> u64 {
        let available = self.products.at(product).room().available;
        let waiters = self.waitlist_of(product).map(|id| &self.access.index(id).waiting);
        waiters
            .filter(|waiting| waiting.first_that_fits(available).is_some())
            .map_or(0, |it| it.total_units())
    }

    pub(super) fn waitlists_of_group(&self, product: StorageSlot) -> Vec<AccessListId> {
        self.group_lists_of(product).into_iter().flat_map(|lists| lists.waitlists.values().copied()).collect()
    }

    /// Counts the waiting entries on all waitlists of the product group. Skips products whose sale has ended.
    pub(in crate::shard) fn waitlisted_count(&self, product: StorageSlot) -> u64 {
        self.waitlist_lengths(product).sum()
    }

    pub(in crate::shard) fn has_waitlisted(&self, product: StorageSlot) -> bool {
        self.waitlist_lengths(product).any(|length| length > 0)
    }

    fn waitlist_lengths(&self, product: StorageSlot) -> impl Iterator<Item = u64> {
        let lists = self.group_lists_of(product).into_iter().flat_map(|lists| &lists.waitlists);
        let still_on_sale = lists.filter(|&(&product, _)| self.sale_ended_at(product).is_none());
        still_on_sale.map(|(_, &id)| self.access.index(id).waiting.len().into())
    }

    pub(super) fn find_product(&self, product: &ProductId) -> Result<StorageSlot, Refusal> {
        self.products.find(self.hash_key.as_ref().ok_or(Refusal::NotReady)?, product).ok_or(Refusal::NotFound)
    }

    pub(in crate::shard) fn find_buyer(&self, buyer: &BuyerId) -> Option<StorageSlot> {
        self.buyers.find(hashing::hash_text(self.hash_key.as_ref()?, buyer), buyer)
    }
}

/// A step of a list, and the time from which the list has work to do.
#[derive(Clone, Copy)]
pub(super) struct Scheduled<S> {
    pub(super) due_at: UnixMillis,
    pub(super) step: S,
}

impl<S> Scheduled<S> {
    pub(super) fn at(due_at: UnixMillis, step: S) -> Scheduled<S> {
        Scheduled { due_at, step }
    }

    pub(super) fn immediately(step: S) -> Scheduled<S> {
        Scheduled::at(IMMEDIATELY, step)
    }
}

/// Returns the earliest time among `steps`, and the first step that is due then or `now`.
pub(super) fn first_due<S: Copy>(steps: &[Option<Scheduled<S>>], now: UnixMillis) -> Option<Scheduled<S>> {
    let earliest = steps.iter().flatten().map(|next| next.due_at).min()?;
    let first = steps.iter().flatten().find(|next| next.due_at <= earliest.max(now))?;
    Some(Scheduled::at(earliest, first.step))
}

fn supply_of_gate(gate: &GateRecord) -> StockSupply {
    match &gate.stock {
        Some((stock, _)) if stock.is_sold_out => StockSupply::SoldOut,
        Some((stock, _)) if stock.units > 0 => StockSupply::Available,
        None if gate.settings.group.is_none() => StockSupply::Available,
        _ => StockSupply::AvailableLater,
    }
}

/// Returns the draw that sells the product.
pub(super) fn require_current_draw(
    shard: &Shard,
    product: StorageSlot,
) -> Result<(AccessListId, &DrawRecord), Refusal> {
    let draw = shard.draw_of(product).filter(|(_, draw)| draw.is_current_access_mode);
    draw.ok_or_else(|| conflict_refusal(AccessConflict::Mode(shard.access_mode_of(product))))
}

/// Refuses unless the draw accepts entries now. It checks the clock, because the draw's stored phase can be
/// out of date. A phase change is scheduled work, and each batch of commands does only a limited amount of
/// that work.
pub(super) fn check_draw_open(shard: &Shard, draw: &DrawRecord) -> Result<(), Refusal> {
    match draw.settings.opens_at {
        Some(opens_at) if shard.now < opens_at => Err(Refusal::SaleNotStarted { opens_at }),
        _ if shard.now < draw.settings.closes_at => Ok(()),
        _ => Err(conflict_refusal(AccessConflict::DrawPhase(draw.progress.phase.max(DrawPhase::Closed)))),
    }
}
