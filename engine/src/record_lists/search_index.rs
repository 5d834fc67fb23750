//! Indexes a shard's in-memory orders by the keyed hashes of their search terms.

use std::collections::BTreeSet;

use itertools::Either;

use super::index::{BucketKey, IndexEntry, scan_bucket, short_hash};
use super::record::ListedRecord;
use super::search::{OrderSearch, SearchedFields};
use crate::containers::{StorageSlot, hashing};
use crate::snapshot::StateSnapshot;
use crate::state::orders::order::Order;
use crate::types::list_cursor::ListCursor;

pub(super) struct SearchIndex {
    /// Order numbers and payment ids. Every order has them, so the entries omit the sort key.
    by_id: IdIndex,
    /// Names and email addresses, in list order, because one of them can have any number of orders.
    by_contact: BTreeSet<IndexEntry>,
}

/// Maps hashes to orders' slots. Sorted vectors take less memory than a tree, and are short enough to insert into.
struct IdIndex(Vec<Vec<IdEntry>>);

const ID_BUCKETS: usize = 4_096;

/// The high 16 bits of a hash, whose low bits select the bucket, and a slot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(C, packed)]
struct IdEntry(u16, StorageSlot);

impl IdIndex {
    fn locate((hash, slot): (u32, StorageSlot)) -> (usize, IdEntry) {
        (hash as usize % ID_BUCKETS, IdEntry((hash >> 16) as u16, slot))
    }

    fn insert(&mut self, id: (u32, StorageSlot)) {
        let (bucket, entry) = IdIndex::locate(id);
        let entries = &mut self.0[bucket];
        if entries.len() == entries.capacity() {
            entries.reserve_exact(entries.len() / 8 + 4);
        }
        if let Err(position) = entries.binary_search(&entry) {
            entries.insert(position, entry);
        }
    }

    fn remove(&mut self, id: (u32, StorageSlot)) {
        let (bucket, entry) = IdIndex::locate(id);
        if let Ok(position) = self.0[bucket].binary_search(&entry) {
            self.0[bucket].remove(position);
        }
    }

    fn slots(&self, hash: u32) -> impl Iterator<Item = StorageSlot> {
        let (bucket, first) = IdIndex::locate((hash, 0));
        let entries = &self.0[bucket];
        let from_first = entries[entries.partition_point(|entry| *entry < first)..].iter().copied();
        from_first.take_while(move |entry| entry.0 == first.0).map(|entry| entry.1)
    }
}

impl SearchIndex {
    pub(super) fn new(state: &StateSnapshot) -> SearchIndex {
        let mut by_id = IdIndex(vec![Vec::new(); ID_BUCKETS]);
        let mut by_contact = Vec::new();
        for (slot, order) in state.orders.enumerate() {
            let fields = searched_fields(state, order);
            for (bucket, entry) in id_entries(state, slot, &fields).map(IdIndex::locate) {
                by_id.0[bucket].push(entry);
            }
            by_contact.extend(contact_entries(state, slot, order, &fields));
        }
        for entries in &mut by_id.0 {
            entries.sort_unstable();
            entries.dedup();
            // Shrinking in place can keep the whole allocation.
            *entries = entries.to_vec();
        }
        SearchIndex { by_id, by_contact: by_contact.into_iter().collect() }
    }

    /// Updates the index to snapshot `new`. The index must currently reflect snapshot `old`.
    pub(super) fn update(&mut self, old: &StateSnapshot, new: &StateSnapshot) {
        for (slot, before, after) in new.orders.diff(&old.orders) {
            let before = before.map(|order| (order, searched_fields(old, order)));
            let after = after.map(|order| (order, searched_fields(new, order)));
            if before.as_ref().map(|(_, fields)| fields) == after.as_ref().map(|(_, fields)| fields) {
                continue;
            }
            if let Some((order, fields)) = before {
                for entry in id_entries(old, slot, &fields) {
                    self.by_id.remove(entry);
                }
                for entry in contact_entries(old, slot, order, &fields) {
                    self.by_contact.remove(&entry);
                }
            }
            if let Some((order, fields)) = after {
                for entry in id_entries(new, slot, &fields) {
                    self.by_id.insert(entry);
                }
                self.by_contact.extend(contact_entries(new, slot, order, &fields));
            }
        }
    }

    /// Like [`RecordIndex::scans`](super::index::RecordIndex::scans), for a search.
    pub(super) fn scans(
        &self,
        state: &StateSnapshot,
        search: &OrderSearch,
        after: Option<ListCursor>,
    ) -> impl Iterator<Item = impl Iterator<Item = IndexEntry>> {
        search.index_terms().flat_map(move |term| {
            let hash = hash_term(state, &term);
            let mut by_id =
                Vec::from_iter(self.by_id.slots(hash).map(|slot| entry(hash, slot, state.orders.at(slot))));
            by_id.retain(|entry| after.is_none_or(|after| entry.sort_key >= after.sort_key()));
            by_id.sort_unstable();
            let by_contact = scan_bucket(&self.by_contact, BucketKey::new(hash, 0), after);
            [Either::Left(by_id.into_iter()), Either::Right(by_contact)]
        })
    }
}

fn searched_fields<'a>(state: &'a StateSnapshot, order: &'a Order) -> SearchedFields<'a> {
    let intent = order.provider_payment.as_ref().map(|payment| &*payment.intent);
    SearchedFields {
        id: order.id,
        payment: intent.or(order.payment_reference.as_deref()),
        buyer: state.buyers.at(order.buyer),
        metadata: order.optional.metadata(),
    }
}

fn id_entries(
    state: &StateSnapshot,
    slot: StorageSlot,
    fields: &SearchedFields<'_>,
) -> impl Iterator<Item = (u32, StorageSlot)> {
    fields.id_terms().map(move |term| (hash_term(state, &term), slot))
}

fn contact_entries(
    state: &StateSnapshot,
    slot: StorageSlot,
    order: &Order,
    fields: &SearchedFields<'_>,
) -> impl Iterator<Item = IndexEntry> {
    fields.contact_terms().map(move |term| entry(hash_term(state, &term), slot, order))
}

fn entry(hash: u32, slot: StorageSlot, order: &Order) -> IndexEntry {
    IndexEntry::new(BucketKey::new(hash, 0), order.index_keys().cursor, slot)
}

fn hash_term(state: &StateSnapshot, term: &str) -> u32 {
    short_hash(hashing::hash_text(&state.hash_key_or_zero(), term))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::codec::OmittedIfDefault;
    use crate::shard::Shard;
    use crate::types::command::{InitShard, PutProduct, Reserve, UpgradeStateMachine};
    use crate::types::{
        Batch, Command, DurationMillis, MAX_STATE_MACHINE_VERSION, Metadata, Money, OrderId, PaymentMode,
        Proposal, ReservationId, SaleTerms, ShardId, UnixMillis,
    };

    fn apply(shard: &mut Shard, command: Command) -> StateSnapshot {
        let (state_machine_version, proposals) =
            (shard.state_machine_version(), vec![Proposal::new(command)]);
        shard.apply_without_events(
            &Batch { now: UnixMillis(1), state_machine_version, proposals },
            &mut Vec::new(),
        );
        shard.snapshot()
    }

    fn parse<T: std::str::FromStr>(text: &str) -> T {
        text.parse().ok().expect("valid text")
    }

    /// A search cannot show this, because it checks every order that the index names.
    #[test]
    fn erasure_leaves_no_entry_for_a_name_or_address() {
        let terms = SaleTerms {
            name: parse("Ticket"),
            price: Money { amount: 0, currency: parse("usd") },
            stock: 1,
            max_per_buyer: 1,
            max_per_buyer_in_group: None,
            hold_duration: DurationMillis::from_secs(600),
            opens_at: UnixMillis(0),
            closes_at: None,
            payment_mode: PaymentMode::None,
            lane_count: 1,
        };
        let reserve = Reserve {
            reservation: ReservationId::new(ShardId(0), 1, 1),
            order: OrderId::new(ShardId(0), 1, 1),
            product: parse("ticket"),
            buyer: parse("email:ann@example.org"),
            quantity: 1,
            metadata: OmittedIfDefault(
                Metadata::new(BTreeMap::from([(parse("name"), parse("Ann"))])).expect("valid metadata"),
            ),
            reference: None,
            order_immediately: true,
            extras: Default::default(),
        };
        let mut shard = Shard::new(ShardId(0));
        let [.., before, after] = [
            Command::InitShard(InitShard { secret: [1; 16] }),
            Command::UpgradeStateMachine(UpgradeStateMachine { version: MAX_STATE_MACHINE_VERSION }),
            Command::PutProduct(Box::new(PutProduct { product: parse("ticket"), terms, if_revision: None })),
            Command::Reserve(reserve),
            Command::ArchiveProduct(parse("ticket")),
            Command::EraseBuyer(parse("email:ann@example.org")),
        ]
        .map(|command| apply(&mut shard, command));
        let mut index = SearchIndex::new(&before);
        assert_eq!((index.by_id.0.concat().len(), index.by_contact.len()), (1, 2));
        index.update(&before, &after);
        assert_eq!((index.by_id.0.concat().len(), index.by_contact.len()), (1, 0));
    }
}
