//! Reading a page.

use itertools::Itertools;

use super::filter::Filter;
use super::place::Place;
use super::record::Record;
use super::shard_lists::ShardLists;
use crate::state::order::Order;
use crate::state::reservation::Reservation;
use crate::vocabulary::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};

/// A page of a list, newest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    /// The items.
    pub items: Vec<T>,
    /// Whether there are more behind them; then the last one's place is where to go on.
    pub has_more: bool,
}

/// Reservations of some shards together, newest first, from behind `after`, at most `limit`. As places never change, pages
/// neither repeat nor miss what was there when the first of them was read, unless its status is asked for and changes.
///
/// Cost: a look-up for each status of the product or buyer, and one for each item. Without either it is one for each status of
/// all products that have records, and with both the buyer's other products are passed over.
pub fn reservations<'a>(
    shards: impl IntoIterator<Item = &'a ShardLists>,
    filter: &Filter<ReservationStatus>,
    after: Option<Place>,
    limit: usize,
) -> Page<ReservationView> {
    read::<Reservation>(shards, filter, after, limit)
}

/// Orders, likewise.
pub fn orders<'a>(
    shards: impl IntoIterator<Item = &'a ShardLists>,
    filter: &Filter<OrderStatus>,
    after: Option<Place>,
    limit: usize,
) -> Page<OrderView> {
    read::<Order>(shards, filter, after, limit)
}

fn read<'a, T: Record + 'a>(
    shards: impl IntoIterator<Item = &'a ShardLists>,
    filter: &Filter<T::Status>,
    after: Option<Place>,
    limit: usize,
) -> Page<T::View> {
    let groups = shards.into_iter().flat_map(|lists| {
        let groups = T::index(lists).groups::<T>(lists, filter, after);
        groups.map(move |group| group.map(move |entry| (entry, lists)))
    });
    let rows = groups.kmerge_by(|(one, _), (other, _)| one.place < other.place);
    let rows = rows.map(|(entry, lists)| (lists, T::all(lists.state()).at(entry.slot)));
    let mut rows = rows.filter(|(lists, record)| filter.takes(lists.state(), *record));
    let items = rows.by_ref().take(limit).map(|(lists, record)| record.view(lists)).collect();
    Page { items, has_more: rows.next().is_some() }
}
