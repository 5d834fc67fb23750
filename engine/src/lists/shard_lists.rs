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

/// The reservations and orders of one shard, as they were at one moment, in the order of their lists.
pub struct ShardLists {
    state: Capture,
    pub(super) reservations: Index,
    pub(super) orders: Index,
    products: BTreeMap<ProductId, Slot>,
    sagas: BTreeMap<ReservationId, Slot>,
}

impl ShardLists {
    /// Puts in order what a shard had when it was captured. Cost: up to a microsecond for each reservation and order, and 50 to
    /// 100 bytes; and each page that the shard changes from now on is copied once, until the lists are renewed or dropped.
    pub fn of(state: Capture) -> ShardLists {
        let state = state.for_lists();
        let reservations = Index::of::<Reservation>(&state);
        let orders = Index::of::<Order>(&state);
        let products = state.products.numbered().map(|(slot, product)| (product.id.clone(), slot)).collect();
        let sagas = state.sagas.numbered().map(|(slot, saga)| (saga.reservation, slot)).collect();
        ShardLists { state, reservations, orders, products, sagas }
    }

    /// Makes them those of a later capture. Cost: some microseconds for each record that changed in between.
    pub fn renew(&mut self, state: Capture) {
        let (old, new) = (&self.state, state.for_lists());
        self.reservations.renew::<Reservation>(old, &new);
        self.orders.renew::<Order>(old, &new);
        renew(&mut self.products, &old.products, &new.products, |product| &product.id);
        renew(&mut self.sagas, &old.sagas, &new.sagas, |saga| &saga.reservation);
        self.state = new;
    }

    /// The state that they show.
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

/// Takes in where records lie that came or moved. What went is forgotten, unless it lies elsewhere by now.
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
