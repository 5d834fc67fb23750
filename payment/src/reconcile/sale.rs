//! Local record of a paid order.

use engine::types::text::IntentId;
use engine::{Money, OrderId, ReservationId};

/// Capture state of an order according to the local records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CaptureState {
    /// The funds are authorized and will be captured.
    Pending,
    /// The funds were captured.
    Captured,
    /// The capture failed and the order is cancelled.
    Failed,
}

/// An order that was paid through the provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SaleRecord {
    /// Order id.
    pub order: OrderId,
    /// Reservation that became the order.
    pub reservation: ReservationId,
    /// Intent that paid for the order.
    pub intent: IntentId,
    /// Total price.
    pub price: Money,
    /// Capture state.
    pub capture: CaptureState,
    /// Refunded amount, in minor units.
    pub refunded: u64,
    /// Whether the intent is certain to be in the compared period. The payment for an order early in the
    /// period may have started before it.
    pub is_in_period: bool,
}
