//! Acknowledged holds and their outcomes, as observed by the clients.

/// An acknowledged hold.
#[derive(Clone, Debug)]
pub(super) struct Hold {
    pub(super) reservation: String,
    pub(super) buyer: String,
    pub(super) end: End,
}

/// The outcome of a hold, as observed by its client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum End {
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

impl End {
    /// Returns whether the `status` and `order` reported by the cluster are consistent with this outcome.
    pub(super) fn agrees(&self, status: &str, order: Option<&str>) -> bool {
        match self {
            End::Expired | End::TooLate => status == "expired" && order.is_none(),
            End::Cancelled => status == "cancelled" && order.is_none(),
            End::Paid { order: known } => status == "paid" && order == Some(known),
            End::Unknown => true,
        }
    }
}
