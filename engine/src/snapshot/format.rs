//! The snapshot format: a header, the records grouped by kind, and an end section with counts and the state
//! hash.
//!
//! Rows refer to each other by rank: a row's zero-based index among the rows of its kind. The `u32` fields
//! `product`, `buyer`, `order`, `refund`, `subject` and `owner` are ranks. Derived data is not written. Each
//! section is one chunk, encoded by [`crate::codec`], which describes how a layout may change.

use bincode::{Decode, Encode};

use crate::codec::Extension;
use crate::state::access_list::{Entry, List};
use crate::state::annotations::Edits;
use crate::state::erasures::Tombstone;
use crate::state::idempotency::ResultKind;
use crate::state::lane::Lane;
use crate::state::order::Charge;
use crate::state::outbox::{JournalState, Page};
use crate::state::refund::ProviderRefund;
use crate::state::saga::Saga;
use crate::types::access::ListId;
use crate::types::archive::ArchiveFile;
use crate::types::command::Register;
use crate::types::view::{OrderStatus, ReservationStatus};
use crate::types::{
    AccountName, BuyerId, ConsumerName, Details, Done, Fingerprint, LogTime, Metadata, Money, OrderId,
    PaymentReference, ProductId, Reference, RefundId, ReservationId, SaleTerms, ShardId, Sku, Stock,
};

/// One chunk. [`Section::position`] defines the write order, which puts referenced records first. Add new
/// kinds at the end of the enum and omit them when empty, so that existing snapshots encode as before.
#[derive(Encode, Decode)]
pub(super) enum Section {
    Header(Header),
    Products(Vec<ProductRow>),
    Buyers(Vec<BuyerId>),
    Reservations(Vec<ReservationRow>),
    Orders(Vec<OrderRow>),
    Refunds(Vec<RefundRow>),
    StoredResults(Vec<Done>),
    IdempotencyRecords(Vec<IdempotencyRow>),
    End(End),
    Sagas(Vec<Saga>),
    Charges(Vec<ChargeRow>),
    ProviderRefunds(Vec<ProviderRefundRow>),
    Lanes(Vec<LaneRow>),
    Consumers(Vec<(ConsumerName, u64)>),
    /// Unacknowledged events. Only rules (state machine) version 1 keeps them in the state.
    Outbox(Vec<Page>),
    ProviderCursors(Vec<(AccountName, LogTime)>),
    /// Where the stored event history starts, and how often each event consumer was replayed.
    Journal(JournalState),
    ArchiveGeneration(u64),
    ArchiveFiles(Vec<ArchiveFile>),
    ArchivedUnits(Vec<ArchivedUnitsRow>),
    /// Records of the buyers whose personal data was erased.
    Tombstones(Vec<Tombstone>),
    /// The id that the next access list will get. An access list is a queue, waitlist or draw (lottery).
    NextAccessList(ListId),
    AccessLists(Vec<List>),
    /// The buyers' entries in the access lists.
    AccessEntries(Vec<Entry>),
    /// The opaque compare-and-set value that the shard stores for the node.
    Register(Register),
}

/// The shard's scalar fields.
#[derive(Encode, Decode)]
pub(super) struct Header {
    pub(super) shard: ShardId,
    pub(super) now: LogTime,
    pub(super) rules_version: u16,
    pub(super) secret: Option<[u8; 16]>,
    pub(super) event_sequence: u64,
}

#[derive(Encode, Decode)]
pub(super) struct ProductRow {
    pub(super) id: ProductId,
    pub(super) terms: SaleTerms,
    pub(super) details: Extension<Details>,
    pub(super) revision: u64,
    pub(super) archived_at: Extension<Option<LogTime>>,
    pub(super) stock: Stock,
    pub(super) created_at: LogTime,
    pub(super) paused: bool,
    pub(super) frozen: bool,
    pub(super) archived: bool,
}

/// This shard's share (lane) of a product whose stock is split across shards.
#[derive(Encode, Decode)]
pub(super) struct LaneRow {
    pub(super) product: u32,
    pub(super) lane: Lane,
}

#[derive(Encode)]
pub(super) struct ReservationRow {
    pub(super) id: ReservationId,
    pub(super) sequence_or_purge_time: u64,
    pub(super) created_at: LogTime,
    pub(super) price: Money,
    pub(super) metadata: Extension<Metadata>,
    pub(super) reference: Option<Reference>,
    pub(super) edits: Extension<Edits>,
    pub(super) product: u32,
    pub(super) buyer: u32,
    pub(super) quantity: u32,
    pub(super) hold_ms: u32,
    pub(super) status: ReservationStatus,
}

#[derive(Encode)]
pub(super) struct OrderRow {
    pub(super) id: OrderId,
    pub(super) reservation: ReservationId,
    pub(super) metadata: Extension<Metadata>,
    pub(super) reference: Option<Reference>,
    pub(super) sku: Extension<Option<Sku>>,
    pub(super) payment: Option<PaymentReference>,
    pub(super) created_at: LogTime,
    pub(super) price: Money,
    pub(super) refunded: u64,
    pub(super) edits: Extension<Edits>,
    pub(super) product: u32,
    pub(super) buyer: u32,
    pub(super) quantity: u32,
    pub(super) returned: Extension<u32>,
    pub(super) status: OrderStatus,
    pub(super) restocked: bool,
}

/// An order's payment through the payment provider.
#[derive(Encode, Decode)]
pub(super) struct ChargeRow {
    pub(super) order: u32,
    pub(super) charge: Charge,
}

#[derive(Encode, Decode)]
pub(super) struct RefundRow {
    pub(super) id: RefundId,
    pub(super) created_at: LogTime,
    pub(super) amount: u64,
    pub(super) order: u32,
    pub(super) restock: bool,
}

/// The state of a refund at the payment provider.
#[derive(Encode, Decode)]
pub(super) struct ProviderRefundRow {
    pub(super) refund: u32,
    pub(super) provider: ProviderRefund,
}

/// A buyer's units of one product in archived orders. They still count against purchase limits.
#[derive(Encode, Decode)]
pub(super) struct ArchivedUnitsRow {
    pub(super) buyer: u32,
    pub(super) product: u32,
    pub(super) units: u32,
}

#[derive(Encode)]
pub(super) struct IdempotencyRow {
    pub(super) key: Fingerprint,
    pub(super) created_at: LogTime,
    pub(super) subject: u32,
    /// The buyer who sent the key, or `None` for an operator.
    pub(super) owner: Option<u32>,
    pub(super) kind: ResultKind,
}

/// The record counts and the state hash. Record kinds missing from [`Counts`] are verified only by the hash.
#[derive(Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct End {
    pub(super) counts: Counts,
    pub(super) hash: u64,
}

#[derive(Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(super) struct Counts {
    pub(super) products: u64,
    pub(super) buyers: u64,
    pub(super) reservations: u64,
    pub(super) orders: u64,
    pub(super) refunds: u64,
    pub(super) stored_results: u64,
    pub(super) idempotency_records: u64,
}

impl Section {
    /// Returns the position of this kind of section in a snapshot.
    pub(super) fn position(&self) -> u8 {
        match self {
            Section::Header(_) => 0,
            Section::Products(_) => 1,
            Section::Lanes(_) => 2,
            Section::Buyers(_) => 3,
            Section::Sagas(_) => 4,
            Section::Reservations(_) => 5,
            Section::Orders(_) => 6,
            Section::Charges(_) => 7,
            Section::Refunds(_) => 8,
            Section::ProviderRefunds(_) => 9,
            Section::StoredResults(_) => 10,
            Section::IdempotencyRecords(_) => 11,
            Section::Consumers(_) => 12,
            Section::Outbox(_) => 13,
            Section::ProviderCursors(_) => 14,
            Section::Journal(_) => 15,
            Section::ArchiveGeneration(_) => 16,
            Section::ArchiveFiles(_) => 17,
            Section::ArchivedUnits(_) => 18,
            Section::Tombstones(_) => 19,
            Section::NextAccessList(_) => 20,
            Section::AccessLists(_) => 21,
            Section::AccessEntries(_) => 22,
            Section::Register(_) => 23,
            Section::End(_) => 24,
        }
    }
}
