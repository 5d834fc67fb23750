//! One shard's lists of reservations and orders, and paginated reads across shards.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use bincode::{Decode, Encode};
use itertools::Itertools;
use smallvec::SmallVec;

use super::index::{IndexEntry, RecordIndex};
use super::record::{ListFilter, ListedRecord};
use super::search_index::SearchIndex;
use crate::containers::StorageSlot;
use crate::containers::paged_slab::SlabSnapshot;
use crate::snapshot::StateSnapshot;
use crate::state::orders::order::Order;
use crate::state::reservation::Reservation;
use crate::types::list_cursor::ListCursor;
use crate::types::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use crate::types::{ProductId, ReservationId};

/// Each kind of list has an index of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListKind {
    Reservations,
    Orders,
    OrderSearch,
}

impl ListKind {
    pub const ALL: [ListKind; 3] = [ListKind::Reservations, ListKind::Orders, ListKind::OrderSearch];

    pub fn of_orders(filter: &ListFilter<OrderStatus>) -> ListKind {
        if filter.search.is_some() { ListKind::OrderSearch } else { ListKind::Orders }
    }
}

/// A snapshot of one shard's reservations and orders, with the indexes that list queries need. An index is built when
/// it is first used, so that a list waits for no other.
pub struct ShardListIndex {
    state: StateSnapshot,
    reservation_index: OnceLock<RecordIndex>,
    order_index: OnceLock<RecordIndex>,
    search_index: OnceLock<SearchIndex>,
    product_slots: BTreeMap<ProductId, StorageSlot>,
    /// The storage position of each reservation's saga.
    saga_slots: BTreeMap<ReservationId, StorageSlot>,
}

impl ShardListIndex {
    /// The snapshot shares copy-on-write memory pages with the live shard. While the lists keep the snapshot
    /// alive, the shard must copy a shared page before writing to it.
    pub fn new(state: StateSnapshot) -> ShardListIndex {
        let state = state.trim_for_listing();
        let product_slots =
            state.products.enumerate().map(|(slot, product)| (product.id.clone(), slot)).collect();
        let saga_slots = state.sagas.enumerate().map(|(slot, saga)| (saga.reservation, slot)).collect();
        ShardListIndex {
            state,
            reservation_index: OnceLock::new(),
            order_index: OnceLock::new(),
            search_index: OnceLock::new(),
            product_slots,
            saga_slots,
        }
    }

    /// Returns the snapshot that the lists reflect. It has no refunds or idempotency records.
    pub fn state(&self) -> &StateSnapshot {
        &self.state
    }

    /// Builds an index before its first use. Except for a search's, this takes up to a microsecond and about 50 to 90 bytes
    /// per reservation or order.
    pub fn build(&self, kind: ListKind) {
        match kind {
            ListKind::Reservations => _ = self.reservation_index(),
            ListKind::Orders => _ = self.order_index(),
            ListKind::OrderSearch => _ = self.search_index(),
        }
    }

    pub fn is_built(&self, kind: ListKind) -> bool {
        match kind {
            ListKind::Reservations => self.reservation_index.get().is_some(),
            ListKind::Orders => self.order_index.get().is_some(),
            ListKind::OrderSearch => self.search_index.get().is_some(),
        }
    }

    fn reservation_index(&self) -> &RecordIndex {
        self.reservation_index.get_or_init(|| RecordIndex::new::<Reservation>(&self.state))
    }

    fn order_index(&self) -> &RecordIndex {
        self.order_index.get_or_init(|| RecordIndex::new::<Order>(&self.state))
    }

    fn search_index(&self) -> &SearchIndex {
        self.search_index.get_or_init(|| SearchIndex::new(&self.state))
    }

    /// Updates the lists to a later snapshot. This takes a few microseconds per changed record.
    pub fn update(&mut self, state: StateSnapshot) {
        let old = &self.state;
        let new = state.trim_for_listing();
        if let Some(reservation_index) = self.reservation_index.get_mut() {
            reservation_index.update::<Reservation>(old, &new);
        }
        if let Some(order_index) = self.order_index.get_mut() {
            order_index.update::<Order>(old, &new);
        }
        if let Some(search_index) = self.search_index.get_mut() {
            search_index.update(old, &new);
        }
        update_slots(&mut self.product_slots, &old.products, &new.products, |product| &product.id);
        update_slots(&mut self.saga_slots, &old.sagas, &new.sagas, |saga| &saga.reservation);
        self.state = new;
    }
}

/// Updates a map from record id to slot (position in storage) with the changes from `old` to `new`.
fn update_slots<K: Ord + Clone, T>(
    slots: &mut BTreeMap<K, StorageSlot>,
    old: &SlabSnapshot<T>,
    new: &SlabSnapshot<T>,
    id_of: fn(&T) -> &K,
) {
    for (slot, before, after) in new.diff(old) {
        let before = before.map(id_of);
        let after = after.map(id_of);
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
pub struct ListPage<T> {
    pub items: Vec<T>,
    /// Whether more items follow. The last item's cursor starts the next page.
    pub has_more: bool,
}

impl<T> ListPage<T> {
    /// Merges the pages of several shards into one page of up to `limit` items. All pages must start at the
    /// same cursor.
    pub fn merge(pages: Vec<ListPage<T>>, limit: usize, cursor_of: fn(&T) -> ListCursor) -> ListPage<T> {
        let has_more = pages.iter().any(|page| page.has_more);
        let mut merged =
            pages.into_iter().map(|page| page.items).kmerge_by(|a, b| cursor_of(a) < cursor_of(b));
        let items = merged.by_ref().take(limit).collect();
        ListPage { items, has_more: has_more || merged.next().is_some() }
    }
}

/// Returns up to `limit` reservations from `shards`, newest first, starting after the cursor `after`.
/// Pagination neither repeats nor skips a record that existed when the first page was read, because a
/// record's cursor never changes. The exception is a record whose status changes while the list is filtered
/// by status.
///
/// Cost: one index scan per status, plus one step per item. Without a filter, the scans are repeated for every
/// group that has records. With both a product and a buyer, the buyer's records of other products are
/// read and skipped.
pub fn list_reservations<'a>(
    shards: impl IntoIterator<Item = &'a ShardListIndex>,
    filter: &ListFilter<ReservationStatus>,
    after: Option<ListCursor>,
    limit: usize,
) -> ListPage<ReservationView> {
    let view = |lists: &ShardListIndex, reservation: &Reservation| {
        let saga = lists.saga_slots.get(&reservation.id).map(|&slot| lists.state.sagas.at(slot));
        lists.state.reservation_view(reservation, saga)
    };
    read_page::<Reservation, _>(shards, filter, after, limit, ShardListIndex::reservation_index, view)
}

/// Like [`list_reservations`], for orders. A search reads and skips its matches that fail another filter.
pub fn list_orders<'a>(
    shards: impl IntoIterator<Item = &'a ShardListIndex>,
    filter: &ListFilter<OrderStatus>,
    after: Option<ListCursor>,
    limit: usize,
) -> ListPage<OrderView> {
    let view = |lists: &ShardListIndex, order: &Order| lists.state.order_view(order);
    if let Some(search) = &*filter.search {
        let scans = shards.into_iter().flat_map(|lists| {
            lists.search_index().scans(&lists.state, search, after).map(move |scan| (lists, scan))
        });
        let orders = merge_scans(scans, after).map(|(lists, order)| view(lists, order));
        let mut orders = orders.filter(|order| filter.matches_order(order));
        return ListPage { items: orders.by_ref().take(limit).collect(), has_more: orders.next().is_some() };
    }
    read_page::<Order, _>(shards, filter, after, limit, ShardListIndex::order_index, view)
}

fn read_page<'a, T: ListedRecord + 'a, View>(
    shards: impl IntoIterator<Item = &'a ShardListIndex>,
    filter: &ListFilter<T::Status>,
    after: Option<ListCursor>,
    limit: usize,
    index_of: impl Fn(&ShardListIndex) -> &RecordIndex,
    make_view: impl Fn(&ShardListIndex, &T) -> View,
) -> ListPage<View> {
    let scans = shards.into_iter().flat_map(|lists| {
        let scans = index_of(lists).scans::<T>(&lists.state, &lists.product_slots, filter, after);
        scans.map(move |scan| (lists, scan))
    });
    let rows = merge_scans::<T>(scans, after);
    let mut rows = rows.filter(|(lists, record)| filter.matches_ignoring_status(&lists.state, *record));
    let items = rows.by_ref().take(limit).map(|(lists, record)| make_view(lists, record)).collect();
    ListPage { items, has_more: rows.next().is_some() }
}

/// Returns each record of `scans` that comes after the cursor `after` once, in list order.
fn merge_scans<'a, T: ListedRecord + 'a>(
    scans: impl Iterator<Item = (&'a ShardListIndex, impl Iterator<Item = IndexEntry>)>,
    after: Option<ListCursor>,
) -> impl Iterator<Item = (&'a ShardListIndex, &'a T)> {
    let scans = scans.map(|(lists, scan)| scan.map(move |entry| (entry, lists)));
    let entries = scans.kmerge_by(|(a, _), (b, _)| a.sort_key < b.sort_key).peekable();
    // The records decide the order of entries with the same sort key.
    let ties = entries.batching(|entries| {
        let sort_key = entries.peek()?.0.sort_key;
        let tied =
            entries.peeking_take_while(|(entry, _)| entry.sort_key == sort_key).map(|(entry, lists)| {
                let record = T::records_in(&lists.state).at(entry.slot);
                ((record.index_keys().cursor, entry.slot), (lists, record))
            });
        let mut tied: SmallVec<_, 2> = tied.collect();
        tied.sort_by_key(|&(position, _)| position);
        // A cart can be in two scans after a hash collision, and an order can match two terms of a search.
        tied.dedup_by_key(|&mut (position, _)| position);
        Some(tied)
    });
    ties.flatten()
        .filter(move |((cursor, _), _)| after.is_none_or(|after| *cursor > after))
        .map(|(_, row)| row)
}
