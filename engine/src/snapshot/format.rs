//! The format of a shard's snapshot: a header, the records grouped by kind, and a footer with record counts
//! and the state hash. Data that can be derived from the records is not written.
//!
//! A row refers to another row by that row's zero-based index among the rows of its kind. The `u32` fields
//! `product`, `buyer`, `order`, `refund`, `subject` and `owner` are such indexes.
//!
//! Each section is encoded separately by [`crate::codec`]. See that module before changing a layout.
//!
//! To add state, put a field in a row's extension block (ADR 3), or add a section as `Recovery` does: a
//! variant and its write order here, a `chain` in `encode.rs`, an arm in `load.rs`, and a digest in
//! `state_snapshot.rs`. State at its default value must write no section and have the digest 0.

use std::sync::Arc;

use bincode::{Decode, Encode};

use crate::codec::OmittedIfDefault;
use crate::state::access::access_codes::{Code, CodeSetId};
use crate::state::access::access_list::{AccessEntry, AccessList};
use crate::state::buyers::buyer_erasures::Tombstone;
use crate::state::buyers::sign_ins::SignIn;
use crate::state::idempotency::ResultKind;
use crate::state::optional_fields::PurchaseDetails;
use crate::state::orders::order::ProviderPayment;
use crate::state::orders::refund::ProviderRefund;
use crate::state::orders::saga::Saga;
use crate::state::outbox::{JournalState, OutboxPage};
use crate::state::products::cancellations::Cancellation;
use crate::state::products::quotas::Quota;
use crate::state::products::reports::{Demand, Report};
use crate::state::products::stock_lane::Lane;
use crate::types::access::AccessListId;
use crate::types::access_code::CodeSetView;
use crate::types::account::AccountLink;
use crate::types::archive::ArchiveFile;
use crate::types::command::{CasRegister, RestockOptions};
use crate::types::operator::{Activity, Revocation, StaffToken};
use crate::types::sale::SaleView;
use crate::types::storefront::{ImagePart, StorefrontView};
use crate::types::view::{OrderStatus, ReservationStatus};
use crate::types::{
    AccountName, BuyerId, CommandSuccess, ConsumerName, IdempotencyFingerprint, MerchantReference, Metadata,
    Money, OrderId, OwnTerms, PaymentReference, ProductDetails, ProductId, Recovery, RefundId, ReservationId,
    SaleTerms, ShardId, Sku, Stock, UnixMillis,
};

/// One section of a snapshot. [`SnapshotSection::write_order`] puts each record before the records that refer
/// to it. Add new variants at the end and omit empty sections, so that existing snapshots encode as before.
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
    /// Each event consumer (such as a webhook), with the sequence number of the last event that it
    /// acknowledged.
    Consumers(Vec<(ConsumerName, u64)>),
    /// Events that a consumer has not acknowledged yet. Only state machine version 1 stores them here.
    Outbox(Vec<OutboxPage>),
    /// For each payment provider account, the time up to which its events have been handled.
    ProviderCursors(Vec<(AccountName, UnixMillis)>),
    /// The start of the stored event history, and how often each consumer's position was reset to replay
    /// events.
    Journal(JournalState),
    ArchiveGeneration(u64),
    ArchiveFiles(Vec<ArchiveFile>),
    ArchivedUnits(Vec<ArchivedUnitsRow>),
    /// Records of the buyers whose personal data was erased.
    Tombstones(Vec<Tombstone>),
    /// The id that the next access list will get. An access list is a queue, a waitlist or a draw.
    NextAccessList(AccessListId),
    Access(Vec<AccessList>),
    /// The buyers' entries in the access lists.
    AccessEntries(Vec<AccessEntry>),
    /// An opaque compare-and-set value, which the nodes use to coordinate changes to the cluster's
    /// membership.
    CasValue(CasRegister),
    /// Precedes the reservations, whose timers depend on it.
    Recovery(Recovery),
    Sale(Box<SaleView>),
    SignIns(Vec<SignIn>),
    SignInRevocation(UnixMillis),
    Quotas(Vec<Quota>),
    NextCodeSet(CodeSetId),
    CodeSets(Vec<(CodeSetId, CodeSetView)>),
    Codes(Vec<Code>),
    Cancellations(Vec<Cancellation>),
    Activity(Vec<Activity>),
    Revocations(Vec<Revocation>),
    /// Follows the orders, so that loading them counts no tax.
    Report(Box<Report>),
    Storefront(Arc<StorefrontView>),
    ImagePart(ImagePart),
    StaffTokens(Vec<StaffToken>),
    AccountLinks(Vec<AccountLink>),
}

/// The shard's scalar fields.
#[derive(Encode, Decode)]
pub(super) struct Header {
    pub(super) shard: ShardId,
    pub(super) now: UnixMillis,
    pub(super) state_machine_version: u16,
    pub(super) hash_key: Option<[u8; 16]>,
    pub(super) event_sequence: u64,
}

#[derive(Encode, Decode)]
pub(super) struct ProductRow {
    pub(super) id: ProductId,
    pub(super) terms: SaleTerms,
    pub(super) details: OmittedIfDefault<ProductDetails>,
    pub(super) revision: u64,
    pub(super) archived_at: OmittedIfDefault<Option<UnixMillis>>,
    pub(super) stock: Stock,
    pub(super) demand: OmittedIfDefault<Demand>,
    pub(super) created_at: UnixMillis,
    pub(super) own_terms: OwnTerms,
    pub(super) paused: bool,
    pub(super) frozen: bool,
    pub(super) archived: bool,
}

/// This shard's share (lane) of a product's stock, if that stock is split across shards.
#[derive(Encode, Decode)]
pub(super) struct LaneRow {
    pub(super) product: u32,
    pub(super) lane: Lane,
}

#[derive(Encode)]
pub(super) struct ReservationRow {
    pub(super) id: ReservationId,
    /// For an unfinished reservation, the sequence number of its creation event. Otherwise, its deletion
    /// time.
    pub(super) sequence_or_purge_time: u64,
    pub(super) created_at: UnixMillis,
    pub(super) price: Money,
    pub(super) metadata: OmittedIfDefault<Metadata>,
    pub(super) reference: Option<MerchantReference>,
    pub(super) details: OmittedIfDefault<PurchaseDetails>,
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
    pub(super) metadata: OmittedIfDefault<Metadata>,
    pub(super) reference: Option<MerchantReference>,
    pub(super) sku: OmittedIfDefault<Option<Sku>>,
    pub(super) payment: Option<PaymentReference>,
    pub(super) created_at: UnixMillis,
    pub(super) price: Money,
    pub(super) refunded_amount: u64,
    pub(super) details: OmittedIfDefault<PurchaseDetails>,
    pub(super) product: u32,
    pub(super) buyer: u32,
    pub(super) quantity: u32,
    pub(super) returned_units: OmittedIfDefault<u32>,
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
    pub(super) lines: OmittedIfDefault<Vec<(ProductId, u32)>>,
    pub(super) extension: RestockOptions,
    pub(super) restock: bool,
}

/// The state of a refund at the payment provider.
#[derive(Encode, Decode)]
pub(super) struct ProviderRefundRow {
    pub(super) refund: u32,
    pub(super) provider_refund: ProviderRefund,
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
    /// The index of the reservation, refund or stored result that the original request produced. `kind` says
    /// which of the three it is.
    pub(super) subject: u32,
    /// The buyer who sent the idempotency key, or `None` if an operator sent it.
    pub(super) owner: Option<u32>,
    pub(super) kind: ResultKind,
}

/// Lets a reader verify the snapshot. `counts` covers only some kinds of records. The other kinds are
/// verified only by `hash`, the hash of the shard's state.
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
    /// Returns the position of this kind of section in a snapshot. The numbers are not stored, and the gaps
    /// leave room for new kinds.
    pub(super) fn write_order(&self) -> u16 {
        match self {
            SnapshotSection::Header(_) => 0,
            SnapshotSection::Recovery(_) => 50,
            SnapshotSection::Products(_) => 100,
            SnapshotSection::Lanes(_) => 200,
            SnapshotSection::Buyers(_) => 300,
            SnapshotSection::Sagas(_) => 400,
            SnapshotSection::Reservations(_) => 500,
            SnapshotSection::Orders(_) => 600,
            SnapshotSection::ProviderPayments(_) => 700,
            SnapshotSection::Refunds(_) => 800,
            SnapshotSection::ProviderRefunds(_) => 900,
            SnapshotSection::StoredResults(_) => 1000,
            SnapshotSection::IdempotencyRecords(_) => 1100,
            SnapshotSection::Consumers(_) => 1200,
            SnapshotSection::Outbox(_) => 1300,
            SnapshotSection::ProviderCursors(_) => 1400,
            SnapshotSection::Journal(_) => 1500,
            SnapshotSection::ArchiveGeneration(_) => 1600,
            SnapshotSection::ArchiveFiles(_) => 1700,
            SnapshotSection::ArchivedUnits(_) => 1800,
            SnapshotSection::Tombstones(_) => 1900,
            SnapshotSection::NextAccessList(_) => 2000,
            SnapshotSection::Access(_) => 2100,
            SnapshotSection::AccessEntries(_) => 2200,
            SnapshotSection::CasValue(_) => 2300,
            SnapshotSection::Sale(_) => 2400,
            SnapshotSection::SignIns(_) => 2500,
            SnapshotSection::SignInRevocation(_) => 2600,
            SnapshotSection::Quotas(_) => 2700,
            SnapshotSection::NextCodeSet(_) => 2800,
            SnapshotSection::CodeSets(_) => 2900,
            SnapshotSection::Codes(_) => 3000,
            SnapshotSection::Cancellations(_) => 3100,
            SnapshotSection::Activity(_) => 3200,
            SnapshotSection::Revocations(_) => 3300,
            SnapshotSection::Report(_) => 3400,
            SnapshotSection::Storefront(_) => 3500,
            SnapshotSection::ImagePart(_) => 3600,
            SnapshotSection::StaffTokens(_) => 3700,
            SnapshotSection::AccountLinks(_) => 3800,
            SnapshotSection::Footer(_) => u16::MAX,
        }
    }
}
