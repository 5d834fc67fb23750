//! Queries by id, and the responses to queries and commands.

use bincode::{Decode, Encode};

use super::command::CasRegister;
use super::id::{OrderId, RefundId, ReservationId};
use super::lane::{LaneTerms, LaneView};
use super::text::{BuyerId, GroupId, ProductId, state_machine_version_for_id};
use super::view::{
    Adjustment, GroupSummary, OrderView, ProductView, RefundView, ReservationView, ReturnView,
};
use super::waiting_lists::{EntryView, WaitingListName, WaitingListsView};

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
    /// The sequence number of the newest event. A replica that has reached it has applied every change that
    /// was acknowledged before the query.
    EventSequence,
    /// The generation (change counter) of the order archive. A replica that has reached it knows every order
    /// that was archived before the query.
    ArchiveGeneration,
    /// Whether the buyer can be erased now. The response is empty, or the refusal that the command would get.
    CanErase(BuyerId),
    /// A product group's sale mode and the state of its queue, waitlists and draw (lottery).
    WaitingLists(GroupId),
    /// A buyer's entry in a queue, waitlist or draw.
    Entry(WaitingListName, BuyerId),
    /// The shard's register: the compare-and-set value that it stores for the node.
    CasRegister,
    /// This shard's lane of a product: its share of a stock that is split across shards.
    Lane(ProductId),
    /// The terms of this shard's lane of a product.
    LaneTerms(ProductId),
}

impl Query {
    /// Returns the [state machine version](crate::MAX_STATE_MACHINE_VERSION) (state machine version) that a leader needs to
    /// decode this query.
    pub fn required_state_machine_version(&self) -> u16 {
        match self {
            Query::Product(_) | Query::Refund(_) => 1,
            Query::Reservation(_, buyer) | Query::Order(_, buyer) => {
                state_machine_version_for_id(buyer.as_deref())
            }
            Query::Refunds { .. }
            | Query::EventSequence
            | Query::ArchiveGeneration
            | Query::CanErase(_)
            | Query::CasRegister
            | Query::WaitingLists(_)
            | Query::Lane(_)
            | Query::LaneTerms(_)
            | Query::Entry(..) => 2,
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
    /// The result of a group change.
    Group(GroupSummary),
    Refunds(Vec<RefundView>),
    /// The sequence number of the newest event.
    EventSequence(u64),
    Return(Box<ReturnView>),
    ArchiveGeneration(u64),
    WaitingLists(Box<WaitingListsView>),
    Entry(Box<EntryView>),
    CasRegister(Box<CasRegister>),
    Lane(Box<LaneView>),
    LaneTerms(Box<LaneTerms>),
}
