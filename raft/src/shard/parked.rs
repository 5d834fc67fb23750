//! Parked attempts, which can succeed only if an uncommitted attempt fails. They wait in arrival order.

use std::collections::BTreeMap;

use engine::{LogTime, ProductId};

use super::flights::Item;

/// Maximum number of parked attempts per shard.
pub(super) const PARKED_MAX: usize = 100_000;

/// Per-product FIFO queues of parked attempts, with a deadline index. Only heads are reevaluated.
#[derive(Debug)]
pub(super) struct Parked<R> {
    /// Each queue is keyed by ticket, which increases with arrival order.
    queues: BTreeMap<ProductId, BTreeMap<u64, Item<R>>>,
    /// One entry per parked attempt.
    deadlines: BTreeMap<(LogTime, u64), ProductId>,
    next_ticket: u64,
}

impl<R> Default for Parked<R> {
    fn default() -> Parked<R> {
        Parked { queues: BTreeMap::new(), deadlines: BTreeMap::new(), next_ticket: 0 }
    }
}

impl<R> Parked<R> {
    pub(super) fn holds(&self, product: &ProductId) -> bool {
        self.queues.contains_key(product)
    }

    pub(super) fn is_full(&self) -> bool {
        self.len() >= PARKED_MAX
    }

    pub(super) fn len(&self) -> usize {
        self.deadlines.len()
    }

    /// Appends an attempt to its product's queue in O(log n).
    pub(super) fn park(&mut self, product: ProductId, item: Item<R>) {
        let ticket = self.next_ticket;
        self.next_ticket += 1;
        self.deadlines.insert((item.proposal.not_after, ticket), product.clone());
        self.queues.entry(product).or_default().insert(ticket, item);
    }

    /// Returns the products that have parked attempts.
    pub(super) fn products(&self) -> Vec<ProductId> {
        self.queues.keys().cloned().collect()
    }

    pub(super) fn head(&self, product: &ProductId) -> Option<&Item<R>> {
        self.queues.get(product)?.first_key_value().map(|(_, item)| item)
    }

    /// Removes the head of the product's queue in O(log n).
    pub(super) fn pop(&mut self, product: &ProductId) -> Option<Item<R>> {
        let ticket = *self.queues.get(product)?.first_key_value()?.0;
        let item = self.take(product, ticket)?;
        self.deadlines.remove(&(item.proposal.not_after, ticket));
        Some(item)
    }

    /// Removes the attempts whose deadline has passed, in O(log n) each.
    pub(super) fn overdue(&mut self, now: LogTime) -> Vec<Item<R>> {
        let mut late = Vec::new();
        while let Some(first) = self.deadlines.first_entry().filter(|first| first.key().0 < now) {
            let ((_, ticket), product) = first.remove_entry();
            late.extend(self.take(&product, ticket));
        }
        late
    }

    pub(super) fn drain(&mut self) -> Vec<Item<R>> {
        self.deadlines.clear();
        std::mem::take(&mut self.queues).into_values().flat_map(BTreeMap::into_values).collect()
    }

    fn take(&mut self, product: &ProductId, ticket: u64) -> Option<Item<R>> {
        let queue = self.queues.get_mut(product)?;
        let item = queue.remove(&ticket);
        if queue.is_empty() {
            self.queues.remove(product);
        }
        item
    }
}

#[cfg(test)]
mod tests {
    use engine::command::Cancel;
    use engine::{Command, Proposal, ReservationId};

    use super::super::flights::Stake;
    use super::*;

    fn product(name: &str) -> ProductId {
        name.parse().expect("valid id")
    }

    fn item(number: u8, not_after: u64) -> Item<()> {
        let command = Command::Cancel(Cancel { reservation: ReservationId([number; 16]), buyer: None });
        Item {
            proposal: Proposal { command, key: None, not_after: LogTime(not_after) },
            stake: Stake { waiter: None, claim: None, arrived: 0, pays: false },
        }
    }

    fn numbers(items: &[Item<()>]) -> Vec<u64> {
        items.iter().map(|item| item.proposal.not_after.0).collect()
    }

    #[test]
    fn the_overdue_leave_and_the_others_keep_their_order() {
        let mut parked = Parked::default();
        for (name, number, not_after) in
            [("b", 1, 50), ("a", 2, 10), ("a", 3, 40), ("a", 4, 20), ("b", 5, 20), ("a", 6, 30)]
        {
            parked.park(product(name), item(number, not_after));
        }
        assert_eq!(
            numbers(&parked.overdue(LogTime(20))),
            [10],
            "at its deadline an attempt may still be admitted"
        );
        assert_eq!(numbers(&parked.overdue(LogTime(21))), [20, 20]);
        assert_eq!((parked.len(), numbers(&parked.overdue(LogTime(21)))), (3, vec![]));
        let order: Vec<u64> =
            std::iter::from_fn(|| parked.pop(&product("a")).map(|item| item.proposal.not_after.0)).collect();
        assert_eq!(order, [40, 30], "arrival order");
        assert!(!parked.holds(&product("a")) && parked.holds(&product("b")));
        assert_eq!(
            (parked.len(), numbers(&parked.overdue(LogTime(41)))),
            (1, vec![]),
            "popped attempts do not expire"
        );
        assert_eq!(numbers(&parked.drain()), [50]);
        assert_eq!((parked.len(), parked.overdue(LogTime(u64::MAX)).len()), (0, 0));
    }
}
