//! Sorted indexes over the records of one kind.

use std::collections::BTreeSet;
use std::ops::Bound;

use super::entry::{Entry, Group};
use super::filter::Filter;
use super::place::Place;
use super::record::{Line, Record};
use super::shard_lists::ShardLists;
use crate::snapshot::Capture;
use crate::state::{Slot, keyed};

/// Indexes each record by product, by buyer and, if it has one, by reference.
pub(super) struct Index {
    of_products: BTreeSet<Entry>,
    of_buyers: BTreeSet<Entry>,
    of_references: BTreeSet<Entry>,
}

impl Index {
    pub(super) fn of<T: Record>(state: &Capture) -> Index {
        let numbered = || T::all(state).numbered();
        Index {
            of_products: numbered().map(|(slot, record)| of_product(state, slot, record)).collect(),
            of_buyers: numbered().map(|(slot, record)| of_buyer(state, slot, record)).collect(),
            of_references: numbered()
                .filter_map(|(slot, record)| of_reference(state, slot, record))
                .collect(),
        }
    }

    /// Updates the index from snapshot `old`, which it must currently reflect, to `new`.
    pub(super) fn renew<T: Record>(&mut self, old: &Capture, new: &Capture) {
        for (slot, before, after) in T::all(new).changes(T::all(old)) {
            let entries = |of: fn(&Capture, Slot, &T) -> Entry| {
                (before.map(|record| of(old, slot, record)), after.map(|record| of(new, slot, record)))
            };
            replace(&mut self.of_products, entries(of_product));
            replace(&mut self.of_buyers, entries(of_buyer));
            let entry = |state, record: Option<&T>| of_reference(state, slot, record?);
            replace(&mut self.of_references, (entry(old, before), entry(new, after)));
        }
    }

    /// Returns sorted scans, each starting after `after`, that together cover all matches of `filter`. Hash
    /// collisions may add records that do not match.
    pub(super) fn groups<'a, T: Record>(
        &'a self,
        lists: &ShardLists,
        filter: &Filter<T::Status>,
        after: Option<Place>,
    ) -> impl Iterator<Item = impl Iterator<Item = Entry> + use<'a, T>> + use<'a, T> {
        let hashed = |text: &str| vec![short(keyed::of_text(&lists.state().key(), text))];
        let (entries, owners) = match filter {
            // The buyer comes first, so that a buyer's request never scans the records of others.
            Filter { buyer: Some(buyer), .. } => (&self.of_buyers, hashed(buyer)),
            Filter { reference: Some(reference), .. } => (&self.of_references, hashed(reference)),
            Filter { product: Some(id), .. } => {
                (&self.of_products, lists.products().get(id).copied().into_iter().collect())
            }
            Filter { group: Some(group), .. } => {
                (&self.of_products, group.members(lists.products(), None).copied().collect())
            }
            _ => (&self.of_products, self.products()),
        };
        let status = filter.status.map(T::code);
        let groups = owners.into_iter().flat_map(move |owner| Group::of(owner, status));
        groups.map(move |group| walk(entries, group, after))
    }

    /// Returns the products that have records. In a large catalog most have none.
    fn products(&self) -> Vec<Slot> {
        let first_from = |product| {
            let start = Entry { group: Group::new(product, 0), place: Place::FIRST, slot: 0 };
            self.of_products.range(start..).next().map(|entry| entry.group.owner())
        };
        std::iter::successors(first_from(0), |product| first_from(product + 1)).collect()
    }
}

fn of_product<T: Record>(_: &Capture, slot: Slot, record: &T) -> Entry {
    let Line { product, status, place, .. } = record.line();
    Entry { group: Group::new(product, status), place, slot }
}

fn of_buyer<T: Record>(state: &Capture, slot: Slot, record: &T) -> Entry {
    let Line { buyer, status, place, .. } = record.line();
    Entry { group: Group::new(short(state.buyer_hash(buyer)), status), place, slot }
}

fn of_reference<T: Record>(state: &Capture, slot: Slot, record: &T) -> Option<Entry> {
    let hash = keyed::of_text(&state.key(), record.reference()?);
    let Line { status, place, .. } = record.line();
    Some(Entry { group: Group::new(short(hash), status), place, slot })
}

fn replace(entries: &mut BTreeSet<Entry>, (old, new): (Option<Entry>, Option<Entry>)) {
    if old != new {
        if let Some(old) = old {
            entries.remove(&old);
        }
        entries.extend(new);
    }
}

fn walk(entries: &BTreeSet<Entry>, group: Group, after: Option<Place>) -> impl Iterator<Item = Entry> {
    let from = match after {
        Some(place) => Bound::Excluded(Entry { group, place, slot: Slot::MAX }),
        None => Bound::Included(Entry { group, place: Place::FIRST, slot: 0 }),
    };
    entries.range((from, Bound::Unbounded)).copied().take_while(move |entry| entry.group == group)
}

/// Truncates a hash to 32 bits.
fn short(hash: u64) -> u32 {
    (hash >> 32) as u32
}
