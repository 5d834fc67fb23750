//! Acknowledged holds and their outcomes, as observed by the clients.

/// An acknowledged hold.
#[derive(Clone, Debug)]
pub(super) struct HoldRecord {
    pub(super) reservation: String,
    pub(super) buyer: String,
    pub(super) outcome: HoldOutcome,
}

/// The outcome of a hold, as observed by its client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum HoldOutcome {
    /// The buyer abandoned the hold, and it expired.
    Expired,
    /// The buyer cancelled the hold.
    Cancelled,
    /// The hold became this order.
    Paid { order: String },
    /// The hold expired before the buyer could pay or cancel.
    TooLate,
    /// The last request got no definite response.
    Unknown,
}

impl HoldOutcome {
    /// Returns whether the `status` and `order` reported by the cluster are consistent with this outcome.
    pub(super) fn is_consistent_with(&self, status: &str, order: Option<&str>) -> bool {
        match self {
            HoldOutcome::Expired | HoldOutcome::TooLate => status == "expired" && order.is_none(),
            HoldOutcome::Cancelled => status == "cancelled" && order.is_none(),
            HoldOutcome::Paid { order: expected } => status == "paid" && order == Some(expected),
            HoldOutcome::Unknown => true,
        }
    }
}
