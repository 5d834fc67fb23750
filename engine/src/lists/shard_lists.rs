//! The lists of one shard.

use std::collections::BTreeMap;

use super::index::Index;
use crate::snapshot::StateSnapshot;
use crate::state::Slot;
use crate::state::order::Order;
use crate::state::pages::PagesSnapshot;
use crate::state::reservation::Reservation;
use crate::state::saga::Saga;
use crate::types::id::ReservationId;
use crate::types::text::ProductId;

/// A snapshot of one shard's reservations and orders, with list indexes.
pub struct ShardLists {
    state: StateSnapshot,
    pub(super) reservations: Index,
    pub(super) orders: Index,
    products: BTreeMap<ProductId, Slot>,
    sagas: BTreeMap<ReservationId, Slot>,
}

impl ShardLists {
    /// Indexes a snapshot. Cost: up to a microsecond and 50 to 100 bytes per reservation or order. The lists
    /// keep the snapshot alive, so the shard copies each of its pages on the next write to it.
    pub fn new(state: StateSnapshot) -> ShardLists {
        let state = state.for_lists();
        let reservations = Index::new::<Reservation>(&state);
        let orders = Index::new::<Order>(&state);
        let products = state.products.enumerate().map(|(slot, product)| (product.id.clone(), slot)).collect();
        let sagas = state.sagas.enumerate().map(|(slot, saga)| (saga.reservation, slot)).collect();
        ShardLists { state, reservations, orders, products, sagas }
    }

    /// Updates the lists to a later snapshot. Cost: a few microseconds per changed record.
    pub fn update(&mut self, state: StateSnapshot) {
        let (old, new) = (&self.state, state.for_lists());
        self.reservations.update::<Reservation>(old, &new);
        self.orders.update::<Order>(old, &new);
        update_slots(&mut self.products, &old.products, &new.products, |product| &product.id);
        update_slots(&mut self.sagas, &old.sagas, &new.sagas, |saga| &saga.reservation);
        self.state = new;
    }

    pub(super) fn state(&self) -> &StateSnapshot {
        &self.state
    }

    pub(super) fn saga(&self, reservation: ReservationId) -> Option<&Saga> {
        self.sagas.get(&reservation).map(|&slot| self.state.sagas.at(slot))
    }

    pub(super) fn products(&self) -> &BTreeMap<ProductId, Slot> {
        &self.products
    }
}

/// Updates an id-to-slot map. Removes the ids of deleted records, but keeps those that moved to another slot.
fn update_slots<K: Ord + Clone, T>(
    slots: &mut BTreeMap<K, Slot>,
    old: &PagesSnapshot<T>,
    new: &PagesSnapshot<T>,
    id: fn(&T) -> &K,
) {
    for (slot, before, after) in new.changes(old) {
        let (before, after) = (before.map(id), after.map(id));
        if before == after {
            continue;
        }
        if let Some(removed) = before.filter(|&id| slots.get(id) == Some(&slot)) {
            slots.remove(removed);
        }
        slots.extend(after.map(|id| (id.clone(), slot)));
    }
}
