//! The snapshot format: a header, the records grouped by kind, and an end section with counts and the state
//! hash.
//!
//! Rows refer to each other by rank: a row's zero-based index among the rows of its kind. The `u32` fields
//! `product`, `buyer`, `order`, `refund`, `subject` and `owner` are ranks. Derived data is not written. Each
//! section is one chunk, encoded by [`crate::codec`], which describes how a layout may change.

use bincode::{Decode, Encode};

use crate::codec::Extension;
use crate::state::annotations::ReservationEdits;
use crate::state::erasures::Tombstone;
use crate::state::idempotency::ResultKind;
use crate::state::lane::Lane;
use crate::state::order::ProviderPayment;
use crate::state::outbox::{JournalState, OutboxPage};
use crate::state::refund::ProviderRefund;
use crate::state::saga::Saga;
use crate::state::waiting_list::{WaitingList, WaitingListEntry};
use crate::types::archive::ArchiveFile;
use crate::types::command::CasRegister;
use crate::types::view::{OrderStatus, ReservationStatus};
use crate::types::waiting_lists::WaitingListId;
use crate::types::{
    AccountName, BuyerId, CommandSuccess, ConsumerName, IdempotencyFingerprint, Metadata, Money, OrderId,
    PaymentReference, ProductDetails, ProductId, RefundId, ReservationId, SaleTerms, ShardId, ShopReference,
    Sku, Stock, UnixMillis,
};

/// One chunk. [`SnapshotSection::write_order`] defines the write order, which puts referenced records first. Add new
/// kinds at the end of the enum and omit them when empty, so that existing snapshots encode as before.
#[derive(Encode, Decode)]
pub(super) enum SnapshotSection {
    Header(Header),
    Products(Vec<ProductRow>),
    Buyers(Vec<BuyerId>),
    Reservations(Vec<ReservationRow>),
    Orders(Vec<OrderRow>),
    Refunds(Vec<RefundRow>),
    StoredResults(Vec<CommandSuccess>),
    IdempotencyRecords(Vec<IdempotencyRow>),
    Footer(Footer),
    Sagas(Vec<Saga>),
    ProviderPayments(Vec<ProviderPaymentRow>),
    ProviderRefunds(Vec<ProviderRefundRow>),
    Lanes(Vec<LaneRow>),
    Consumers(Vec<(ConsumerName, u64)>),
    /// Unacknowledged events. Only state machine version 1 keeps them in the state.
    Outbox(Vec<OutboxPage>),
    ProviderCursors(Vec<(AccountName, UnixMillis)>),
    /// Where the stored event history starts, and how often each event consumer was replayed.
    Journal(JournalState),
    ArchiveGeneration(u64),
    ArchiveFiles(Vec<ArchiveFile>),
    ArchivedUnits(Vec<ArchivedUnitsRow>),
    /// Records of the buyers whose personal data was erased.
    Tombstones(Vec<Tombstone>),
    /// The id that the next access list will get. An access list is a queue, waitlist or draw (lottery).
    NextWaitingList(WaitingListId),
    WaitingLists(Vec<WaitingList>),
    /// The buyers' entries in the access lists.
    WaitingListEntries(Vec<WaitingListEntry>),
    /// The opaque compare-and-set value that the shard stores for the node.
    CasValue(CasRegister),
}

/// The shard's scalar fields.
#[derive(Encode, Decode)]
pub(super) struct Header {
    pub(super) shard: ShardId,
    pub(super) now: UnixMillis,
    pub(super) state_machine_version: u16,
    pub(super) secret: Option<[u8; 16]>,
    pub(super) event_sequence: u64,
}

#[derive(Encode, Decode)]
pub(super) struct ProductRow {
    pub(super) id: ProductId,
    pub(super) terms: SaleTerms,
    pub(super) details: Extension<ProductDetails>,
    pub(super) revision: u64,
    pub(super) archived_at: Extension<Option<UnixMillis>>,
    pub(super) stock: Stock,
    pub(super) created_at: UnixMillis,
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
    pub(super) created_at: UnixMillis,
    pub(super) price: Money,
    pub(super) metadata: Extension<Metadata>,
    pub(super) reference: Option<ShopReference>,
    pub(super) edits: Extension<ReservationEdits>,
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
    pub(super) reference: Option<ShopReference>,
    pub(super) sku: Extension<Option<Sku>>,
    pub(super) payment: Option<PaymentReference>,
    pub(super) created_at: UnixMillis,
    pub(super) price: Money,
    pub(super) refunded: u64,
    pub(super) edits: Extension<ReservationEdits>,
    pub(super) product: u32,
    pub(super) buyer: u32,
    pub(super) quantity: u32,
    pub(super) returned: Extension<u32>,
    pub(super) status: OrderStatus,
    pub(super) restocked: bool,
}

/// An order's payment through the payment provider.
#[derive(Encode, Decode)]
pub(super) struct ProviderPaymentRow {
    pub(super) order: u32,
    pub(super) payment: ProviderPayment,
}

#[derive(Encode, Decode)]
pub(super) struct RefundRow {
    pub(super) id: RefundId,
    pub(super) created_at: UnixMillis,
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
    pub(super) key: IdempotencyFingerprint,
    pub(super) created_at: UnixMillis,
    pub(super) subject: u32,
    /// The buyer who sent the key, or `None` for an operator.
    pub(super) owner: Option<u32>,
    pub(super) kind: ResultKind,
}

/// The record counts and the state hash. Record kinds missing from [`RecordCounts`] are verified only by the hash.
#[derive(Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct Footer {
    pub(super) counts: RecordCounts,
    pub(super) hash: u64,
}

#[derive(Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(super) struct RecordCounts {
    pub(super) products: u64,
    pub(super) buyers: u64,
    pub(super) reservations: u64,
    pub(super) orders: u64,
    pub(super) refunds: u64,
    pub(super) stored_results: u64,
    pub(super) idempotency_records: u64,
}

impl SnapshotSection {
    /// Returns the position of this kind of section in a snapshot.
    pub(super) fn write_order(&self) -> u8 {
        match self {
            SnapshotSection::Header(_) => 0,
            SnapshotSection::Products(_) => 1,
            SnapshotSection::Lanes(_) => 2,
            SnapshotSection::Buyers(_) => 3,
            SnapshotSection::Sagas(_) => 4,
            SnapshotSection::Reservations(_) => 5,
            SnapshotSection::Orders(_) => 6,
            SnapshotSection::ProviderPayments(_) => 7,
            SnapshotSection::Refunds(_) => 8,
            SnapshotSection::ProviderRefunds(_) => 9,
            SnapshotSection::StoredResults(_) => 10,
            SnapshotSection::IdempotencyRecords(_) => 11,
            SnapshotSection::Consumers(_) => 12,
            SnapshotSection::Outbox(_) => 13,
            SnapshotSection::ProviderCursors(_) => 14,
            SnapshotSection::Journal(_) => 15,
            SnapshotSection::ArchiveGeneration(_) => 16,
            SnapshotSection::ArchiveFiles(_) => 17,
            SnapshotSection::ArchivedUnits(_) => 18,
            SnapshotSection::Tombstones(_) => 19,
            SnapshotSection::NextWaitingList(_) => 20,
            SnapshotSection::WaitingLists(_) => 21,
            SnapshotSection::WaitingListEntries(_) => 22,
            SnapshotSection::CasValue(_) => 23,
            SnapshotSection::Footer(_) => 24,
        }
    }
}
