//! A bounded sample of a potentially large result set.

use bincode::{Decode, Encode};

pub const CAPPED_LIST_MAX: usize = 100;

/// Counts all added items, but keeps only the smallest ones, up to [`CAPPED_LIST_MAX`] of them. The result
/// does not depend on the insertion order.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CappedList<T> {
    /// The total number of items added.
    pub count: u64,
    /// The smallest items, sorted.
    pub items: Vec<T>,
}

impl<T> Default for CappedList<T> {
    fn default() -> CappedList<T> {
        CappedList { count: 0, items: Vec::new() }
    }
}

impl<T: Ord> CappedList<T> {
    /// Counts `item`, and keeps it if it is among the smallest.
    pub fn add(&mut self, item: T) {
        self.count = self.count.saturating_add(1);
        self.insert(item);
    }

    /// Adds the items and the count of `other`.
    pub fn append(&mut self, other: CappedList<T>) {
        self.count = self.count.saturating_add(other.count);
        for item in other.items {
            self.insert(item);
        }
    }

    fn insert(&mut self, item: T) {
        let index = self.items.partition_point(|existing| *existing < item);
        if index < CAPPED_LIST_MAX {
            self.items.insert(index, item);
            self.items.truncate(CAPPED_LIST_MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_smallest_items_and_counts_all() {
        let collect = |items: &mut dyn Iterator<Item = u32>| {
            let mut list = CappedList::default();
            items.for_each(|item| list.add(item));
            list
        };
        let descending = collect(&mut (0..250).rev());
        assert_eq!((descending.count, &descending.items), (250, &(0..100).collect::<Vec<_>>()));
        let mut even = collect(&mut (0..250).filter(|number| number % 2 == 0));
        even.append(collect(&mut (0..250).filter(|number| number % 2 == 1)));
        assert_eq!(even, descending);
    }
}
