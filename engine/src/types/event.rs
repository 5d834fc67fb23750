//! Domain events, which a shard emits as it applies commands. They are sent to clients' live update streams
//! and to external consumers.

use bincode::{Decode, Encode};
use primitives::codec::OmittedIfDefault;

use super::access::AccessEvent;
use super::id::{EventId, OrderId, ShardId};
use super::text::{BuyerId, ProductId};
use super::time::UnixMillis;
use super::view::{Adjustment, DisputeView, OrderView, ProductView, RefundView, ReservationView, ReturnView};

/// A domain event in a shard's history.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Event {
    /// The position among the shard's events, starting at 1 and without gaps.
    pub sequence: u64,
    /// The time of the change, according to the shard's replicated clock.
    pub occurred_at: UnixMillis,
    /// The shard's [restore id](crate::Shard::restore_id) at that time, plus the id of its last
    /// [loss](super::recovery::Loss).
    pub restore_id: OmittedIfDefault<u64>,
    pub payload: EventPayload,
}

impl Event {
    /// Returns the event's unique id, which is the same on every node. After a restore or a loss, a shard reuses
    /// sequence numbers, and also times if its clock is behind, so the id includes both.
    pub fn id(&self, shard: ShardId) -> EventId {
        EventId::new(shard, self.occurred_at.0, self.sequence.wrapping_add(*self.restore_id))
    }

    /// Returns whether the event comes from a backup, given the shard's current `restore_id`.
    pub fn predates_restore(&self, restore_id: u64) -> bool {
        let loss_id = self.restore_id.wrapping_sub(restore_id);
        u32::try_from(loss_id).is_err()
    }
}

/// The state of an object after a change.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum EventPayload {
    /// A product was created, changed, paused, resumed, archived or frozen, or its sale opened or closed.
    Product(Box<ProductView>),
    /// A product's stock was adjusted.
    Adjustment(Box<Adjustment>),
    /// A reservation was created or changed.
    Reservation(Box<ReservationView>),
    /// An order was created or changed.
    Order(Box<OrderView>),
    /// A refund was created or changed.
    Refund(Box<RefundView>),
    /// A dispute was opened or changed. A consumer may ship the goods on every `Order` event of a confirmed
    /// order. Disputes have their own event so that they cause no second shipment.
    Dispute(Box<DisputeView>),
    /// Units of an order were returned. As with `Dispute`, a separate event avoids a second shipment.
    Return(Box<ReturnView>),
    /// A buyer's personal data was erased. The event contains the buyer's id, so it is never published. It
    /// may be used only to erase the buyer's rows from an export target, such as a database.
    Erasure(BuyerId),
    /// A buyer was admitted from a waiting room, was offered units from a waitlist, or won or lost a draw.
    Access(Box<AccessEvent>),
    /// A buyer asked to withdraw from an order. As with `Dispute`, a separate event avoids a second shipment.
    Withdrawal(Box<OrderView>),
    /// An order's metadata, units to ship or marks changed. As with `Dispute`, a separate event avoids a second
    /// shipment.
    OrderCorrection(Box<OrderView>),
    /// The order's sale was cancelled before the order was refunded. It is emitted once per order.
    SaleCancellation(Box<OrderView>),
    /// The sale of this product's group was cancelled while a buyer who signed in by email waited for it. It is
    /// emitted once per entry, only for mail, and never published.
    WaitCancellation(ProductId, BuyerId),
    /// An operator wants the order's confirmation mailed again. It is never published.
    ConfirmationRequest(OrderId),
    /// The shard recorded the [loss](super::recovery::Loss) with this id. It is never published, and is reported to
    /// webhooks and sinks as a missed event.
    Loss(u32),
}
