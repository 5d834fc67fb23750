//! Read-only queries to a shard, and the shard's responses to queries and commands.

use std::sync::Arc;

use bincode::{Decode, Encode};

use super::access::{AccessListName, AccessView, EntryCursor, EntryView, ListedEntry};
use super::access_code::{CodeChange, CodeHash, CodeSetView, CodeView};
use super::account::{Account, AccountLink};
use super::cancellation::{AttentionReason, CancellationView};
use super::command::CasRegister;
use super::feature::{Feature, INITIAL_STATE_MACHINE_VERSION};
use super::gate::{GatePlace, GateView};
use super::id::{OrderId, RefundId, ReservationId};
use super::idempotency::ScopedIdempotencyKey;
use super::lane::{LaneView, SharedProductState};
use super::operator::{Activity, ActivityQuery, Revocation, StaffToken};
use super::quota::QuotaView;
use super::recovery::Recovery;
use super::report::ReportView;
use super::saga::ShopId;
use super::sale::SaleView;
use super::sign_in::SignInOutcome;
use super::storefront::{ImageId, StorefrontView};
use super::text::{BuyerId, GroupId, OrderNote, ProductId, ProductName, state_machine_version_for_id};
use super::time::UnixMillis;
use super::view::{
    Adjustment, Grant, GroupSummary, OrderView, ProductView, RefundView, ReservationView, ReturnView,
};

/// A read-only request. If it names a buyer, other buyers' objects are reported as not found.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Query {
    Product(ProductId),
    Reservation(ReservationId, Option<BuyerId>),
    Order(OrderId, Option<BuyerId>),
    Refund(RefundId),
    /// A page of an order's refunds, newest first.
    Refunds {
        order: OrderId,
        /// The last refund of the previous page.
        after: Option<RefundId>,
        limit: u8,
    },
    /// The sequence number of the shard's newest event. Once a replica has reached that number, it has
    /// applied every change that was acknowledged before the query.
    EventSequence,
    /// The change counter of the order archive. Once a replica's counter has reached that value, the replica
    /// knows every order that was archived before the query.
    ArchiveGeneration,
    /// Whether the buyer's personal data can be erased now. If so, the response is empty. Otherwise it is the
    /// refusal that the erase command would get.
    CanErase(BuyerId),
    /// How a product group is sold (openly, through a queue or by draw), and the state of its queue,
    /// waitlists and draw.
    Access(GroupId),
    /// A buyer's entry in a queue, waitlist or draw.
    Entry(AccessListName, BuyerId),
    /// An opaque compare-and-set value that the shard stores on behalf of the `node` crate.
    CasRegister,
    /// This shard's lane of a product. A lane is one shard's share of the product's stock.
    Lane(ProductId),
    /// The product settings that this shard's lane holds. Every lane copies these settings from lane 0.
    LaneTerms(ProductId),
    /// Whether the shard is paused after a restore.
    Recovery,
    /// A group's settings.
    Sale(GroupId),
    /// The settings of the groups that are listed and have a product that is not archived.
    ListedSales,
    /// A page of the orders whose buyer asked to withdraw and that are not refunded yet, in id order.
    Withdrawals {
        after: Option<OrderId>,
        limit: u8,
    },
    /// The time until which the tokens from sign-ins are revoked.
    SignInRevocation,
    /// A group's quotas, by name.
    Quotas(GroupId),
    /// A group's sets of access codes, by name.
    CodeSets(GroupId),
    Code(GroupId, CodeHash),
    Cancellation(GroupId),
    /// A page of the orders of a cancelled sale that need an operator, in id order.
    OrdersNeedingAttention {
        group: GroupId,
        after: Option<OrderId>,
        limit: u8,
    },
    Activity(Box<ActivityQuery>),
    /// The operators' changes to an order, newest first.
    OrderActivity(OrderId),
    Revocations,
    /// A group's report, with a page of the products after the given one.
    Report(GroupId, Option<ProductId>),
    /// A page of the entries of a queue, waitlist or draw.
    Entries {
        list: AccessListName,
        after: Option<EntryCursor>,
        limit: u8,
    },
    /// Those of the buyers who have a reservation, an order or an entry on the shard.
    KnownBuyers(Vec<BuyerId>),
    Gates,
    /// A gate with its passes.
    Gate(GroupId),
    GatePlace(GroupId, BuyerId),
    /// The storefront if its revision is above this one. Otherwise the response is empty.
    Storefront(u64),
    ImagePart(ImageId, u32),
    /// A page of the staff tokens, after this many.
    StaffTokens(usize),
    OrderNote(OrderId),
    ShopId,
    /// A page of the groups that have a title, after the given one.
    SaleTitles(Option<GroupId>),
    /// The response is empty if a result is recorded for the key.
    UsedKey(Box<ScopedIdempotencyKey>),
    /// The account's link, or the one that it would get now.
    Account(Box<Account>),
}

impl Query {
    /// Returns the [state machine version](crate::MAX_STATE_MACHINE_VERSION) that a leader needs to decode
    /// this query.
    pub fn required_state_machine_version(&self) -> u16 {
        match self {
            Query::Product(_) | Query::Refund(_) => INITIAL_STATE_MACHINE_VERSION,
            Query::Reservation(_, buyer) | Query::Order(_, buyer) => {
                state_machine_version_for_id(buyer.as_deref())
            }
            Query::Refunds { .. } => Feature::PaymentSync.version(),
            Query::EventSequence => Feature::Journal.version(),
            Query::ArchiveGeneration => Feature::Archive.version(),
            Query::CanErase(_) => Feature::Erasure.version(),
            Query::CasRegister => Feature::ClusterLayout.version(),
            Query::Access(_) | Query::Entry(..) => Feature::FairAccess.version(),
            Query::Lane(_) | Query::LaneTerms(_) => Feature::Lanes.version(),
            Query::Recovery => Feature::Recovery.version(),
            Query::Entries { .. } => Feature::EntryLists.version(),
            Query::Sale(_) | Query::ListedSales => Feature::SaleSettings.version(),
            Query::Withdrawals { .. } => Feature::Withdrawals.version(),
            Query::Quotas(_) => Feature::Quotas.version(),
            Query::CodeSets(_) | Query::Code(..) => Feature::AccessCodes.version(),
            Query::Cancellation(_) | Query::OrdersNeedingAttention { .. } => {
                Feature::SaleCancellation.version()
            }
            Query::Activity(_) | Query::OrderActivity(_) => Feature::ActivityLog.version(),
            Query::Revocations => Feature::Revocations.version(),
            Query::Report(..) => Feature::Reports.version(),
            Query::SignInRevocation => Feature::SignIn.version(),
            Query::KnownBuyers(_) => Feature::CountryDomains.version(),
            Query::Gates | Query::Gate(_) | Query::GatePlace(..) => Feature::Gates.version(),
            Query::Storefront(_) | Query::ImagePart(..) => Feature::Storefront.version(),
            Query::StaffTokens(_) => Feature::StaffTokens.version(),
            Query::OrderNote(_) => Feature::OrderNotes.version(),
            Query::ShopId => Feature::ShopIds.version(),
            Query::SaleTitles(_) => Feature::WholeSales.version(),
            Query::UsedKey(_) => Feature::UsedKeys.version(),
            Query::Account(_) => Feature::AccountLinks.version(),
        }
    }
}

/// The response to a query or a successful command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ShardResponse {
    Empty,
    /// A product, and whether it was just created.
    Product(Box<ProductView>, bool),
    Adjustment(Box<Adjustment>),
    Reservation(Box<ReservationView>),
    Order(Box<OrderView>),
    Refund(Box<RefundView>),
    /// The result of a command that changes a whole product group.
    Group(GroupSummary),
    Refunds(Vec<RefundView>),
    /// The sequence number of the newest event.
    EventSequence(u64),
    Return(Box<ReturnView>),
    ArchiveGeneration(u64),
    Access(Box<AccessView>),
    Entry(Box<EntryView>),
    CasRegister(Box<CasRegister>),
    Lane(Box<LaneView>),
    LaneTerms(Box<SharedProductState>),
    Recovery(Box<Recovery>),
    Sale(Box<SaleView>),
    Sales(Vec<SaleView>),
    Orders(Vec<OrderView>),
    SignIn(Box<SignInOutcome>),
    Quotas(Vec<QuotaView>),
    CodeSets(Vec<CodeSetView>),
    Code(Box<CodeView>),
    CodeChange(Box<CodeChange>),
    Cancellation(Box<CancellationView>),
    OrdersNeedingAttention(Vec<(AttentionReason, OrderView)>),
    Activity(Vec<Activity>),
    Revocations(Vec<Revocation>),
    Report(Box<ReportView>),
    Entries(Vec<ListedEntry>),
    Buyers(Vec<BuyerId>),
    Grant(Grant),
    Gates(Vec<GateView>),
    /// A gate, each pass's number, and when it becomes idle, which is never if it ends first. A command lists no
    /// passes.
    Gate(Box<GateView>, Vec<(u32, UnixMillis)>),
    GatePlace(Box<GatePlace>),
    Storefront(Arc<StorefrontView>),
    ImagePart(Arc<[u8]>),
    /// Each token, and when it was revoked.
    StaffTokens(Vec<(StaffToken, Option<UnixMillis>)>),
    OrderNote(Option<OrderNote>),
    ShopId(ShopId),
    SaleTitles(Vec<(GroupId, ProductName)>),
    Account(Box<AccountLink>),
}
