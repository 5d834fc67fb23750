//! Live queries for reservations, orders and refunds during reconciliation.

use engine::OrderId;

use super::sale::SaleRecord;

/// Progress of a reservation's payment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReservationProgress {
    /// The reservation ended without an order, is no longer stored, or never existed.
    Closed,
    /// A payment is being made or reversed.
    InProgress {
        /// Number of the current payment attempt.
        attempt: u8,
    },
    /// The reservation became an order.
    Sold(SaleRecord),
}

/// Source of the current local state. The list of sales is older than the ledger, so suspected differences
/// are checked against this.
pub trait OrderSource {
    /// Error from a failed query.
    type Error;

    /// Returns the progress of `reservation`. The id comes from the ledger and may not be a flashsale id.
    ///
    /// # Errors
    /// Returns an error if the query fails.
    fn reservation_progress(
        &self,
        reservation: &str,
    ) -> impl Future<Output = Result<ReservationProgress, Self::Error>> + Send;

    /// Returns the current record of a previously listed order, or `None` if it no longer counts as a sale.
    ///
    /// # Errors
    /// Returns an error if the query fails.
    fn sale(&self, order: OrderId) -> impl Future<Output = Result<Option<SaleRecord>, Self::Error>> + Send;

    /// Returns whether `refund` is known locally and has neither succeeded nor failed. The id comes from the
    /// ledger and may not be a flashsale id.
    ///
    /// # Errors
    /// Returns an error if the query fails.
    fn is_refund_pending(&self, refund: &str) -> impl Future<Output = Result<bool, Self::Error>> + Send;
}
