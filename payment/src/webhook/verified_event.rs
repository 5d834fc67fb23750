//! Parsed form of a verified webhook event.

use engine::types::text::{AccountName, IntentId, ProviderEventId, ProviderRefundId};
use engine::{RefundId, ReservationId};

/// A verified webhook event, reduced to the ids of the objects to fetch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedEvent {
    /// Event id, for deduplication. The provider resends an event until it gets a success response.
    pub event: ProviderEventId,
    /// Account whose secret signed the event, if the secret belongs to one account.
    pub account: Option<AccountName>,
    /// Intent that the event refers to.
    pub intent: Option<IntentId>,
    /// The provider's id of the refund that the event refers to.
    pub refund: Option<ProviderRefundId>,
    /// Id of the operator's refund, from the object's metadata.
    pub operator_refund: Option<RefundId>,
    /// Reservation id, from the object's metadata.
    pub reservation: Option<ReservationId>,
    /// Category of the event.
    pub kind: ProviderEventKind,
}

/// Category of a webhook event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProviderEventKind {
    /// An intent or its charge changed.
    Intent,
    /// A refund changed, or a charge was refunded.
    Refund,
    /// A buyer disputed a charge with their bank.
    Dispute,
    /// Any event that does not concern the saga.
    Other,
}
