//! A model of the entries that a shard should have in one queue, waitlist or draw. The simulation compares
//! the real shard with this model.

use std::collections::BTreeMap;

use engine::access::{DrawTicket, EntryStatus, EntryView};
use engine::limits::{ACCESS_RETENTION, RECORD_RETENTION};
use engine::{BuyerId, ProductId, ReservationId, UnixMillis};

/// An entry's priority: lower ranks are served first. The `u64` in a variant increases in the order in which
/// the entries appear in the Raft log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum EntryRank {
    /// An operator admitted the buyer directly.
    AdmittedByOperator(u64),
    /// The buyer joined a queue before it opened, or entered a draw. Entries with this rank may be served in
    /// any order.
    Random,
    /// The buyer joined a queue after it opened.
    InOrder(u64),
    /// The buyer joined a waitlist without a current place in a queue.
    WithoutQueueEntry(u64),
}

#[derive(Clone, Debug)]
pub(super) struct ExpectedEntry {
    pub(super) rank: EntryRank,
    pub(super) status: EntryStatus,
    pub(super) joined_at: UnixMillis,
    pub(super) product_and_quantity: Option<(ProductId, u32)>,
    pub(super) draw_ticket: Option<DrawTicket>,
    pub(super) reservation: Option<ReservationId>,
    /// When the buyer's admission expires.
    pub(super) admission_expires_at: Option<UnixMillis>,
    /// The rank with which the buyer was waiting when an operator admitted them.
    pub(super) kept_rank: Option<EntryRank>,
}

impl ExpectedEntry {
    pub(super) fn waiting(
        rank: EntryRank,
        joined_at: UnixMillis,
        product_and_quantity: Option<(ProductId, u32)>,
    ) -> ExpectedEntry {
        let status = EntryStatus::Waiting;
        ExpectedEntry {
            rank,
            status,
            joined_at,
            product_and_quantity,
            draw_ticket: None,
            reservation: None,
            admission_expires_at: None,
            kept_rank: None,
        }
    }

    pub(super) fn quantity(&self) -> u64 {
        self.product_and_quantity.as_ref().map_or(1, |(_, quantity)| u64::from(*quantity))
    }

    fn may_be_purged(&self, now: UnixMillis) -> bool {
        let is_kept_long = self.status == EntryStatus::Waiting || self.draw_ticket.is_some();
        now >= self.joined_at.after(if is_kept_long { ACCESS_RETENTION } else { RECORD_RETENTION })
    }
}

#[derive(Debug, Default)]
pub(super) struct ExpectedAccessList {
    pub(super) entries: BTreeMap<BuyerId, ExpectedEntry>,
}

impl ExpectedAccessList {
    pub(super) fn status_of(&self, buyer: &BuyerId) -> Option<EntryStatus> {
        self.entries.get(buyer).map(|entry| entry.status)
    }

    pub(super) fn entries_with_status(
        &self,
        status: EntryStatus,
    ) -> impl Iterator<Item = (&BuyerId, &ExpectedEntry)> {
        self.entries.iter().filter(move |(_, entry)| entry.status == status)
    }

    pub(super) fn waiting_entries(&self) -> impl Iterator<Item = (&BuyerId, &ExpectedEntry)> {
        self.entries_with_status(EntryStatus::Waiting)
    }

    /// Sets the buyer's entry to `status`. Fails if the entry is not waiting. Also fails if the buyer
    /// overtakes a waiting entry that has a lower rank and needs at most `available_units` units.
    pub(super) fn serve(
        &mut self,
        buyer: &BuyerId,
        status: EntryStatus,
        available_units: u64,
    ) -> Result<&mut ExpectedEntry, String> {
        let entry = self.entries.get(buyer);
        let Some(&ExpectedEntry { rank, status: EntryStatus::Waiting, .. }) = entry else {
            return Err(format!("{buyer} became {status:?} without waiting: {entry:?}"));
        };
        let is_overtaken =
            |(_, other): &(_, &ExpectedEntry)| other.rank < rank && other.quantity() <= available_units;
        if let Some((other, entry)) = self.waiting_entries().find(is_overtaken) {
            return Err(format!("{buyer} ({rank:?}) overtook {other}: {entry:?}"));
        }
        let entry = self.entries.get_mut(buyer).expect("the entry was just found");
        entry.status = status;
        Ok(entry)
    }

    /// Checks that the shard has a matching entry for each expected entry. `find_in_shard` looks up a buyer's
    /// entry in the shard. Forgets the entries that the shard has purged after their retention period.
    pub(super) fn compare_with_shard(
        &mut self,
        now: UnixMillis,
        find_in_shard: impl Fn(&BuyerId) -> Option<EntryView>,
    ) -> Result<(), String> {
        self.entries.retain(|buyer, entry| !entry.may_be_purged(now) || find_in_shard(buyer).is_some());
        for (buyer, entry) in &self.entries {
            let found = find_in_shard(buyer);
            if !found.as_ref().is_some_and(|view| self.entry_matches_view(entry, view)) {
                return Err(format!("expected {entry:?} for {buyer}, found {found:?}"));
            }
        }
        Ok(())
    }

    fn entry_matches_view(&self, entry: &ExpectedEntry, view: &EntryView) -> bool {
        let status = if view.status == EntryStatus::SaleEnded { EntryStatus::Waiting } else { view.status };
        let ranks = || self.waiting_entries().map(|(_, other)| other.rank);
        let is_position_valid = |ahead: u32| {
            let before = ranks().filter(|rank| *rank < entry.rank).count();
            (before..ranks().filter(|rank| *rank <= entry.rank).count()).contains(&(ahead as usize))
        };
        (status, &view.product_and_quantity, view.ticket)
            == (entry.status, &entry.product_and_quantity, entry.draw_ticket)
            && view.reservation == entry.reservation
            && (status != EntryStatus::Admitted || view.expires_at == entry.admission_expires_at)
            && view.entries_ahead.is_none_or(is_position_valid)
    }
}
