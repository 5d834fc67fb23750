//! Queries for the current state of reservations, orders and refunds during reconciliation.

use engine::types::text::IntentId;
use engine::{Money, OrderId, ReservationId};

/// Progress of a reservation's payment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReservationProgress {
    /// The reservation ended without an order, is no longer stored, or never existed.
    Closed,
    /// A payment is being made, cancelled or refunded.
    InProgress {
        /// Number of the current payment attempt.
        attempt: u8,
    },
    /// The reservation became an order.
    Sold(PaidOrder),
}

/// Source of flashsale's current state. Reconciliation lists the orders before it reads the provider's
/// intents, so the list may be outdated. Suspected differences are therefore verified against this source.
pub trait OrderSource {
    type Error;

    /// Returns the progress of `reservation`. The id comes from the provider's metadata and may be invalid.
    fn reservation_progress(
        &self,
        reservation: &str,
    ) -> impl Future<Output = Result<ReservationProgress, Self::Error>> + Send;

    /// Returns the current record of a previously listed order, or `None` if it no longer counts as a sale
    /// (an order paid through the provider).
    fn paid_order(
        &self,
        order: OrderId,
    ) -> impl Future<Output = Result<Option<PaidOrder>, Self::Error>> + Send;

    /// Returns whether flashsale knows `refund` and has recorded it as neither succeeded nor failed. The id
    /// comes from the provider's metadata and may be invalid.
    fn is_refund_pending(&self, refund: &str) -> impl Future<Output = Result<bool, Self::Error>> + Send;
}

/// Capture state of an order according to the local records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CaptureState {
    /// The funds are authorized and will be captured.
    Pending,
    Captured,
    /// The capture failed and the order is cancelled.
    Failed,
}

/// An order that was paid through the provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PaidOrder {
    pub order: OrderId,
    /// Reservation that became the order.
    pub reservation: ReservationId,
    pub intent: IntentId,
    /// Amount paid: the order's total, or less after a recorded partial capture.
    pub price: Money,
    pub capture: CaptureState,
    /// Refunded amount, in minor units.
    pub refunded: u64,
    /// Whether the intent was certainly created within the period being reconciled. For an order early in the
    /// period, the payment may have started before the period.
    pub is_in_period: bool,
}
