//! Paginated reads.

use itertools::Itertools;

use super::cursor::ListCursor;
use super::filter::Filter;
use super::record::Record;
use super::shard_lists::ShardLists;
use crate::state::order::Order;
use crate::state::reservation::Reservation;
use crate::types::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};

/// A page of a list, newest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    /// The items.
    pub items: Vec<T>,
    /// Whether more items follow. The last item's cursor starts the next page.
    pub has_more: bool,
}

/// Returns up to `limit` reservations from `shards`, newest first, starting after `after`. Cursors never
/// change, so pagination neither repeats nor skips a record that existed at the first page, unless the filter
/// has a status and the record's status changes.
///
/// Cost: one lookup per status of the filtered product or buyer, plus one per item. Without either filter,
/// one per status of every product that has records. With both, the buyer's records of other products are
/// scanned and skipped.
pub fn reservations<'a>(
    shards: impl IntoIterator<Item = &'a ShardLists>,
    filter: &Filter<ReservationStatus>,
    after: Option<ListCursor>,
    limit: usize,
) -> Page<ReservationView> {
    read::<Reservation>(shards, filter, after, limit)
}

/// Like [`reservations`], for orders.
pub fn orders<'a>(
    shards: impl IntoIterator<Item = &'a ShardLists>,
    filter: &Filter<OrderStatus>,
    after: Option<ListCursor>,
    limit: usize,
) -> Page<OrderView> {
    read::<Order>(shards, filter, after, limit)
}

fn read<'a, T: Record + 'a>(
    shards: impl IntoIterator<Item = &'a ShardLists>,
    filter: &Filter<T::Status>,
    after: Option<ListCursor>,
    limit: usize,
) -> Page<T::View> {
    let scans = shards.into_iter().flat_map(|lists| {
        let scans = T::index(lists).scans::<T>(lists, filter, after);
        scans.map(move |scan| scan.map(move |entry| (entry, lists)))
    });
    let rows = scans.kmerge_by(|(a, _), (b, _)| a.cursor < b.cursor);
    let rows = rows.map(|(entry, lists)| (lists, T::all(lists.state()).at(entry.slot)));
    let mut rows = rows.filter(|(lists, record)| filter.matches(lists.state(), *record));
    let items = rows.by_ref().take(limit).map(|(lists, record)| record.view(lists)).collect();
    Page { items, has_more: rows.next().is_some() }
}
