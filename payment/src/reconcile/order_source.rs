//! Queries for the current state of reservations, orders and refunds. Reconciliation uses them when it
//! compares flashsale's orders with the payment provider's records.

use engine::types::text::IntentId;
use engine::{Money, OrderId, ReservationId};

/// Progress of a reservation's payment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReservationProgress {
    /// The reservation is no longer stored, or never existed.
    Unknown,
    /// The reservation has neither an order nor a payment in progress.
    Closed,
    /// A payment is being made, cancelled or refunded.
    InProgress {
        /// Number of the current payment attempt.
        attempt: u8,
    },
    /// The reservation became an order.
    Sold(PaidOrder),
}

/// Provides flashsale's current state, so that reconciliation can recheck each suspected difference. The
/// recheck is needed because an order may change after it is listed and before its payment intent is read.
pub trait OrderSource {
    type Error;

    /// Returns the id that each shard's payments carry.
    fn shop_ids(&self) -> impl Future<Output = Result<Vec<String>, Self::Error>> + Send;

    /// Returns the progress of `reservation`. The id comes from the provider's metadata and may be invalid.
    fn reservation_progress(
        &self,
        reservation: &str,
    ) -> impl Future<Output = Result<ReservationProgress, Self::Error>> + Send;

    /// Returns the current record of a previously listed order, or `None` if the order no longer counts as
    /// paid through the provider.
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
    pub paid_amount: Money,
    pub capture: CaptureState,
    /// Refunded amount, in minor units.
    pub refunded_amount: u64,
    /// Whether the payment intent is known to have been created within the period being reconciled. An intent
    /// is created before its order, so an order from the start of the period may have an intent outside it.
    pub is_in_period: bool,
}
