//! One shard's lists of reservations and orders, and paginated reads across shards.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use itertools::Itertools;

use super::cursor::ListCursor;
use super::index::Index;
use super::record::{Filter, Record};
use crate::snapshot::StateSnapshot;
use crate::state::Slot;
use crate::state::order::Order;
use crate::state::pages::PagesSnapshot;
use crate::state::reservation::Reservation;
use crate::types::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use crate::types::{ProductId, ReservationId};

/// A snapshot of one shard's reservations and orders, with list indexes.
pub struct ShardLists {
    state: StateSnapshot,
    reservations: Index,
    orders: Index,
    products: BTreeMap<ProductId, Slot>,
    /// The storage position of each reservation's saga (its payment attempts).
    sagas: BTreeMap<ReservationId, Slot>,
}

impl ShardLists {
    /// Indexes a snapshot. Cost: up to a microsecond and 50 to 100 bytes per reservation or order. The lists
    /// keep the snapshot alive, so the shard must copy each shared page the next time it writes to it.
    pub fn new(state: StateSnapshot) -> ShardLists {
        let state = state.for_lists();
        let reservations = Index::new::<Reservation>(&state);
        let orders = Index::new::<Order>(&state);
        let products = state.products.enumerate().map(|(slot, product)| (product.id.clone(), slot)).collect();
        let sagas = state.sagas.enumerate().map(|(slot, saga)| (saga.reservation, slot)).collect();
        ShardLists { state, reservations, orders, products, sagas }
    }

    /// Returns the snapshot that the lists reflect. It has no refunds or idempotency records.
    pub fn state(&self) -> &StateSnapshot {
        &self.state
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
}

/// Updates a map from record id to slot (position in storage) with the changes from `old` to `new`.
fn update_slots<K: Ord + Clone, T>(
    slots: &mut BTreeMap<K, Slot>,
    old: &PagesSnapshot<T>,
    new: &PagesSnapshot<T>,
    id_of: fn(&T) -> &K,
) {
    for (slot, before, after) in new.diff(old) {
        let (before, after) = (before.map(id_of), after.map(id_of));
        if before == after {
            continue;
        }
        if let Some(removed) = before.filter(|&id| slots.get(id) == Some(&slot)) {
            slots.remove(removed);
        }
        slots.extend(after.map(|id| (id.clone(), slot)));
    }
}

/// A page of a list, newest first.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Page<T> {
    pub items: Vec<T>,
    /// Whether more items follow. The last item's cursor starts the next page.
    pub has_more: bool,
}

impl<T> Page<T> {
    /// Merges the pages of several shards into one page of up to `limit` items. All pages must start at the
    /// same cursor.
    pub fn merge(pages: Vec<Page<T>>, limit: usize, cursor_of: fn(&T) -> ListCursor) -> Page<T> {
        let has_more = pages.iter().any(|page| page.has_more);
        let mut merged =
            pages.into_iter().map(|page| page.items).kmerge_by(|a, b| cursor_of(a) < cursor_of(b));
        let items = merged.by_ref().take(limit).collect();
        Page { items, has_more: has_more || merged.next().is_some() }
    }
}

/// Returns up to `limit` reservations from `shards`, newest first, starting after the cursor `after`.
/// Pagination neither repeats nor skips a record that existed at the first page, because cursors never
/// change. The exception is a record whose status changes while the list is filtered by status.
///
/// Cost: one index scan per status, plus one step per item. Without a product or buyer filter, the scans are
/// repeated for every product that has records. With both filters, the buyer's records of other products are
/// read and skipped.
pub fn reservations<'a>(
    shards: impl IntoIterator<Item = &'a ShardLists>,
    filter: &Filter<ReservationStatus>,
    after: Option<ListCursor>,
    limit: usize,
) -> Page<ReservationView> {
    let view = |lists: &ShardLists, reservation: &Reservation| {
        let saga = lists.sagas.get(&reservation.id).map(|&slot| lists.state.sagas.at(slot));
        lists.state.reservation_view(reservation, saga)
    };
    read_page::<Reservation, _>(shards, filter, after, limit, |lists| &lists.reservations, view)
}

/// Like [`reservations`], for orders.
pub fn orders<'a>(
    shards: impl IntoIterator<Item = &'a ShardLists>,
    filter: &Filter<OrderStatus>,
    after: Option<ListCursor>,
    limit: usize,
) -> Page<OrderView> {
    let view = |lists: &ShardLists, order: &Order| lists.state.order_view(order);
    read_page::<Order, _>(shards, filter, after, limit, |lists| &lists.orders, view)
}

fn read_page<'a, T: Record + 'a, View>(
    shards: impl IntoIterator<Item = &'a ShardLists>,
    filter: &Filter<T::Status>,
    after: Option<ListCursor>,
    limit: usize,
    index_of: impl Fn(&ShardLists) -> &Index,
    make_view: impl Fn(&ShardLists, &T) -> View,
) -> Page<View> {
    let scans = shards.into_iter().flat_map(|lists| {
        let scans = index_of(lists).scans::<T>(&lists.state, &lists.products, filter, after);
        scans.map(move |scan| scan.map(move |entry| (entry, lists)))
    });
    let rows = scans.kmerge_by(|(a, _), (b, _)| a.cursor < b.cursor);
    let rows = rows.map(|(entry, lists)| (lists, T::all(&lists.state).at(entry.slot)));
    let mut rows = rows.filter(|(lists, record)| filter.matches(&lists.state, *record));
    let items = rows.by_ref().take(limit).map(|(lists, record)| make_view(lists, record)).collect();
    Page { items, has_more: rows.next().is_some() }
}
