//! Tracks, per product, how many units count against a buyer's purchase limits, and which of the buyer's
//! reservations are live (awaiting or undergoing payment).

use std::collections::BTreeMap;

use crate::containers::{NO_SLOT, StorageSlot};
use crate::state::has_injected_bug;

/// Identifies a product by its product group and its storage slot. Sorts by group first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UsageKey {
    pub(crate) group: u32,
    pub(crate) product: StorageSlot,
}

/// A buyer's unit count and live reservations for one product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProductUsage {
    pub(crate) key: UsageKey,
    /// The units in live reservations and in orders, except units that were put back on sale.
    pub(crate) units: u32,
    /// The head of the list of the buyer's live reservations of this product.
    pub(crate) live_reservations_head: StorageSlot,
}

/// Maximum number of entries that are kept in a vector and searched linearly. More entries are kept in a
/// tree.
const LINEAR_SEARCH_MAX: usize = 8;

/// A buyer's usage of all products. Most buyers have one or two entries, so small sizes are stored compactly.
/// Large sizes use a tree, so that a buyer with very many entries cannot slow down the shard.
#[derive(Default)]
pub(crate) enum BuyerUsage {
    #[default]
    None,
    One(ProductUsage),
    /// Sorted by key.
    Few(Vec<ProductUsage>),
    Many(Box<UsageTree>),
}

#[derive(Default)]
pub(crate) struct UsageTree {
    entries: BTreeMap<UsageKey, ProductUsage>,
    units_by_group: BTreeMap<u32, u64>,
}

impl BuyerUsage {
    pub(crate) fn get(&self, key: UsageKey) -> Option<&ProductUsage> {
        match self {
            BuyerUsage::None => None,
            BuyerUsage::One(entry) => Some(entry).filter(|entry| entry.key == key),
            BuyerUsage::Few(entries) => entries.iter().find(|entry| entry.key == key),
            BuyerUsage::Many(tree) => tree.entries.get(&key),
        }
    }

    pub(crate) fn to_vec(&self) -> Vec<ProductUsage> {
        match self {
            BuyerUsage::None => Vec::new(),
            BuyerUsage::One(entry) => vec![*entry],
            BuyerUsage::Few(entries) => entries.clone(),
            BuyerUsage::Many(tree) => tree.entries.values().copied().collect(),
        }
    }

    pub(crate) fn units_of_group(&self, group: u32) -> u64 {
        match self {
            BuyerUsage::Many(tree) => tree.units_by_group.get(&group).copied().unwrap_or(0),
            _ => self.iter_group(group).map(|entry| u64::from(entry.units)).sum(),
        }
    }

    /// Iterates over the entries of a group's products, in product creation order.
    pub(crate) fn iter_group(&self, group: u32) -> impl Iterator<Item = &ProductUsage> {
        let (few, many) = match self {
            BuyerUsage::None => (&[][..], None),
            BuyerUsage::One(entry) => (std::slice::from_ref(entry), None),
            BuyerUsage::Few(entries) => (&entries[..], None),
            BuyerUsage::Many(tree) => {
                let bounds = UsageKey { group, product: 0 }..=UsageKey { group, product: NO_SLOT };
                (&[][..], Some(tree.entries.range(bounds)))
            }
        };
        let many = many.into_iter().flatten().map(|(_, entry)| entry);
        few.iter().filter(move |entry| entry.key.group == group).chain(many)
    }

    /// Returns an entry so that the caller can change its list of live reservations. Use `add` and `subtract`
    /// to change its units.
    pub(crate) fn get_mut(&mut self, key: UsageKey) -> Option<&mut ProductUsage> {
        match self {
            BuyerUsage::None => None,
            BuyerUsage::One(entry) => Some(entry).filter(|entry| entry.key == key),
            BuyerUsage::Few(entries) => entries.iter_mut().find(|entry| entry.key == key),
            BuyerUsage::Many(tree) => tree.entries.get_mut(&key),
        }
    }

    pub(crate) fn add(&mut self, key: UsageKey, units: u32) {
        if let BuyerUsage::Many(tree) = self {
            let sum = tree.units_by_group.entry(key.group).or_default();
            *sum = sum.saturating_add(u64::from(units));
        }
        match self.get_mut(key) {
            Some(entry) => entry.units = entry.units.saturating_add(units),
            None => self.insert(ProductUsage { key, units, live_reservations_head: NO_SLOT }),
        }
    }

    /// Subtracts `units`, and removes the entry if it becomes empty.
    pub(crate) fn subtract(&mut self, key: UsageKey, units: u32) {
        let Some(entry) = self.get_mut(key) else { return };
        entry.units = entry.units.saturating_sub(units);
        let is_empty = entry.units == 0 && entry.live_reservations_head == NO_SLOT;
        if let BuyerUsage::Many(tree) = self {
            let sum = tree.units_by_group.entry(key.group).or_default();
            debug_assert!(
                *sum >= u64::from(units) || has_injected_bug(),
                "a group's sum includes all of its products"
            );
            *sum = sum.saturating_sub(u64::from(units));
            if *sum == 0 {
                tree.units_by_group.remove(&key.group);
            }
        }
        if is_empty {
            self.remove(key);
        }
    }

    fn insert(&mut self, entry: ProductUsage) {
        match self {
            BuyerUsage::None => *self = BuyerUsage::One(entry),
            BuyerUsage::One(existing) => {
                let mut entries = vec![*existing, entry];
                entries.sort_by_key(|entry| entry.key);
                *self = BuyerUsage::Few(entries);
            }
            BuyerUsage::Few(entries) if entries.len() < LINEAR_SEARCH_MAX => {
                let index = entries.partition_point(|other| other.key < entry.key);
                entries.insert(index, entry);
            }
            BuyerUsage::Few(entries) => {
                *self = BuyerUsage::Many(Box::new(UsageTree::from_entries_plus(entries, entry)))
            }
            BuyerUsage::Many(tree) => {
                tree.entries.insert(entry.key, entry);
            }
        }
    }

    fn remove(&mut self, key: UsageKey) {
        match self {
            BuyerUsage::None => {}
            BuyerUsage::One(_) => *self = BuyerUsage::None,
            BuyerUsage::Few(entries) => {
                entries.retain(|entry| entry.key != key);
                if let [entry] = entries[..] {
                    *self = BuyerUsage::One(entry);
                }
            }
            BuyerUsage::Many(tree) => {
                tree.entries.remove(&key);
                if tree.entries.len() <= LINEAR_SEARCH_MAX / 2 {
                    *self = BuyerUsage::Few(tree.entries.values().copied().collect());
                }
            }
        }
    }
}

impl UsageTree {
    fn from_entries_plus(entries: &[ProductUsage], added_entry: ProductUsage) -> UsageTree {
        let mut tree = UsageTree::default();
        for entry in entries.iter().chain([&added_entry]) {
            *tree.units_by_group.entry(entry.key.group).or_default() += u64::from(entry.units);
            tree.entries.insert(entry.key, *entry);
        }
        tree
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u32) -> UsageKey {
        UsageKey { group: number % 3, product: number }
    }

    fn totals(usage: &BuyerUsage) -> (u32, u64, usize) {
        let units = (0..40).filter_map(|number| usage.get(key(number))).map(|entry| entry.units).sum();
        let groups = [0, 1, 2];
        let group_units = groups.iter().map(|&group| usage.units_of_group(group)).sum();
        (units, group_units, groups.iter().map(|&group| usage.iter_group(group).count()).sum())
    }

    #[test]
    fn unit_totals_stay_correct_as_entries_are_added_and_removed() {
        let mut usage = BuyerUsage::default();
        for number in (0..40).rev() {
            usage.add(key(number), 1);
            usage.add(key(number), 1);
            assert_eq!(totals(&usage), (80 - 2 * number, u64::from(80 - 2 * number), 40 - number as usize));
        }
        for number in 0..40 {
            usage.subtract(key(number), 2);
            assert_eq!(totals(&usage), (78 - 2 * number, u64::from(78 - 2 * number), 39 - number as usize));
        }
        assert!(matches!(usage, BuyerUsage::None));
    }

    #[test]
    fn entries_of_a_product_group_are_sorted_for_any_entry_count() {
        for size in [1, 2, 8, 9, 30] {
            let mut usage = BuyerUsage::default();
            (0..size).rev().for_each(|number| usage.add(UsageKey { group: 7, product: number }, 1));
            let products = usage.iter_group(7).map(|entry| entry.key.product).collect::<Vec<_>>();
            assert_eq!(products, (0..size).collect::<Vec<_>>());
        }
    }

    #[test]
    fn subtract_saturates_at_zero() {
        let mut usage = BuyerUsage::default();
        usage.subtract(key(1), 5);
        usage.add(key(1), 3);
        usage.subtract(key(1), 5);
        assert!(matches!(usage, BuyerUsage::None));
    }
}
