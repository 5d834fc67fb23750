//! Numbers payment intents in sequence, so that a fault injection script can select an intent by number.
//!
//! A request that creates an intent reserves its number before it executes, so that a fault for that number
//! applies to this request and not to a concurrent one.

use std::collections::BTreeSet;

/// An allocator of payment intent numbers, starting at 1.
#[derive(Clone, Debug, Default)]
pub(crate) struct IntentNumberAllocator {
    highest_reserved: u64,
    reserved: BTreeSet<u64>,
    /// Numbers up to `highest_reserved` that can be reused, because the reserving request created no intent.
    /// The set's size is bounded by the number of concurrent requests.
    reusable: BTreeSet<u64>,
}

impl IntentNumberAllocator {
    /// Creates an allocator that continues after `highest_reserved`.
    pub(crate) fn starting_after(highest_reserved: u64) -> IntentNumberAllocator {
        IntentNumberAllocator { highest_reserved, ..IntentNumberAllocator::default() }
    }

    /// Returns the highest number ever reserved.
    pub(crate) fn highest_reserved(&self) -> u64 {
        self.highest_reserved
    }

    /// Reserves the lowest available number.
    pub(crate) fn reserve(&mut self) -> u64 {
        let number = self.reusable.pop_first().unwrap_or_else(|| {
            self.highest_reserved += 1;
            self.highest_reserved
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
            self.reusable.insert(number);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unassigned_number_is_reused() {
        let mut allocator = IntentNumberAllocator::starting_after(4);
        assert_eq!([allocator.reserve(), allocator.reserve(), allocator.reserve()], [5, 6, 7]);
        allocator.assign(7);
        [6, 7].into_iter().for_each(|number| allocator.release(number));
        assert_eq!([allocator.reserve(), allocator.reserve()], [6, 8]);
        assert_eq!(allocator.highest_reserved(), 8);
    }
}
