//! Allocates order numbers, the sequence numbers by which fault scripts select payment intents.
//!
//! A request that creates an intent reserves its number before it executes, so that a fault for that number
//! applies to this request and not to a concurrent one.

use std::collections::BTreeSet;

/// An allocator of order numbers, starting at 1.
#[derive(Clone, Debug, Default)]
pub(crate) struct OrderNumbers {
    last: u64,
    reserved: BTreeSet<u64>,
    /// Numbers up to `last` that can be reused, because the reserving request created no intent. The set's
    /// size is bounded by the number of concurrent requests.
    free: BTreeSet<u64>,
}

impl OrderNumbers {
    /// Creates an allocator that continues after `last`.
    pub(crate) fn after(last: u64) -> OrderNumbers {
        OrderNumbers { last, ..OrderNumbers::default() }
    }

    /// Returns the highest number ever reserved.
    pub(crate) fn last(&self) -> u64 {
        self.last
    }

    /// Reserves the lowest available number.
    pub(crate) fn reserve(&mut self) -> u64 {
        let number = self.free.pop_first().unwrap_or_else(|| {
            self.last += 1;
            self.last
        });
        self.reserved.insert(number);
        number
    }

    /// Permanently assigns a reserved number to an intent.
    pub(crate) fn assign(&mut self, number: u64) {
        self.reserved.remove(&number);
    }

    /// Releases a reserved number. It becomes available again unless it was assigned.
    pub(crate) fn release(&mut self, number: u64) {
        if self.reserved.remove(&number) {
            self.free.insert(number);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unassigned_number_is_reused() {
        let mut orders = OrderNumbers::after(4);
        assert_eq!([orders.reserve(), orders.reserve(), orders.reserve()], [5, 6, 7]);
        orders.assign(7);
        [6, 7].into_iter().for_each(|number| orders.release(number));
        assert_eq!([orders.reserve(), orders.reserve()], [6, 8]);
        assert_eq!(orders.last(), 8);
    }
}
