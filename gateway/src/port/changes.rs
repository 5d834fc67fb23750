//! Change notifications that drive the event streams.

use engine::ReservationId;

/// The objects that changed on this node since the previous notification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StateChanges {
    /// The changes were not tracked, so anything may have changed.
    Unknown,
    /// Only these objects changed.
    Known {
        /// Whether any product changed.
        products: bool,
        /// The changed reservations, possibly with duplicates.
        reservations: Vec<ReservationId>,
    },
}
