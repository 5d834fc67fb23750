//! The lists of one shard.

use std::collections::BTreeMap;

use super::index::Index;
use crate::snapshot::Capture;
use crate::state::Slot;
use crate::state::order::Order;
use crate::state::pages::Frozen;
use crate::state::reservation::Reservation;
use crate::state::saga::Saga;
use crate::vocabulary::id::ReservationId;
use crate::vocabulary::text::ProductId;

/// A snapshot of one shard's reservations and orders, with list indexes.
pub struct ShardLists {
    state: Capture,
    pub(super) reservations: Index,
    pub(super) orders: Index,
    products: BTreeMap<ProductId, Slot>,
    sagas: BTreeMap<ReservationId, Slot>,
}

impl ShardLists {
    /// Indexes a snapshot. Cost: up to a microsecond and 50 to 100 bytes per reservation or order. Until the
    /// lists are updated or dropped, the shard also copies each page once when it first changes it.
    pub fn of(state: Capture) -> ShardLists {
        let state = state.for_lists();
        let reservations = Index::of::<Reservation>(&state);
        let orders = Index::of::<Order>(&state);
        let products = state.products.numbered().map(|(slot, product)| (product.id.clone(), slot)).collect();
        let sagas = state.sagas.numbered().map(|(slot, saga)| (saga.reservation, slot)).collect();
        ShardLists { state, reservations, orders, products, sagas }
    }

    /// Updates the lists to a later snapshot. Cost: a few microseconds per changed record.
    pub fn renew(&mut self, state: Capture) {
        let (old, new) = (&self.state, state.for_lists());
        self.reservations.renew::<Reservation>(old, &new);
        self.orders.renew::<Order>(old, &new);
        renew(&mut self.products, &old.products, &new.products, |product| &product.id);
        renew(&mut self.sagas, &old.sagas, &new.sagas, |saga| &saga.reservation);
        self.state = new;
    }

    pub(super) fn state(&self) -> &Capture {
        &self.state
    }

    pub(super) fn saga(&self, reservation: ReservationId) -> Option<&Saga> {
        self.sagas.get(&reservation).map(|&slot| self.state.sagas.at(slot))
    }

    pub(super) fn products(&self) -> &BTreeMap<ProductId, Slot> {
        &self.products
    }
}

/// Updates an id-to-slot map. An id that left its slot is removed unless it already maps to another.
fn renew<K: Ord + Clone, T>(
    places: &mut BTreeMap<K, Slot>,
    old: &Frozen<T>,
    new: &Frozen<T>,
    id: fn(&T) -> &K,
) {
    for (slot, before, after) in new.changes(old) {
        let (before, after) = (before.map(id), after.map(id));
        if before == after {
            continue;
        }
        if let Some(gone) = before.filter(|&id| places.get(id) == Some(&slot)) {
            places.remove(gone);
        }
        places.extend(after.map(|id| (id.clone(), slot)));
    }
}
