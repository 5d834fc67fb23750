//! Allocates order numbers, the sequence numbers by which fault scripts select intents.
//!
//! A create request reserves its number on admission, so a fault for that number hits that request and not a
//! concurrent one.

use std::collections::BTreeSet;

/// An allocator of order numbers, starting at 1.
#[derive(Clone, Debug, Default)]
pub(crate) struct Orders {
    last: u64,
    promised: BTreeSet<u64>,
    /// Numbers up to `last` that were reserved by a request that created no intent. The size is bounded by
    /// the number of concurrent requests.
    free: BTreeSet<u64>,
}

impl Orders {
    /// Creates an allocator that continues after `last`.
    pub(crate) fn after(last: u64) -> Orders {
        Orders { last, ..Orders::default() }
    }

    /// Returns the highest number ever reserved.
    pub(crate) fn last(&self) -> u64 {
        self.last
    }

    /// Reserves the lowest available number.
    pub(crate) fn promise(&mut self) -> u64 {
        let number = self.free.pop_first().unwrap_or_else(|| {
            self.last += 1;
            self.last
        });
        self.promised.insert(number);
        number
    }

    /// Permanently assigns a reserved number to an intent.
    pub(crate) fn give(&mut self, number: u64) {
        self.promised.remove(&number);
    }

    /// Ends a reservation. The number becomes available again unless it was assigned.
    pub(crate) fn take_back(&mut self, number: u64) {
        if self.promised.remove(&number) {
            self.free.insert(number);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_promised_again_if_no_intent_got_it() {
        let mut orders = Orders::after(4);
        assert_eq!([orders.promise(), orders.promise(), orders.promise()], [5, 6, 7]);
        orders.give(7);
        [6, 7].into_iter().for_each(|number| orders.take_back(number));
        assert_eq!([orders.promise(), orders.promise()], [6, 8]);
        assert_eq!(orders.last(), 8);
    }
}
