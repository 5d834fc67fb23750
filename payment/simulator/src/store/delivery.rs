//! Pending webhook deliveries.

use serde::{Deserialize, Serialize};

/// An event that an endpoint has not acknowledged yet.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PendingDelivery {
    pub(crate) serial: u64,
    pub(crate) event: String,
    pub(crate) endpoint: String,
    /// Number of failed attempts.
    pub(crate) failures: u32,
    /// Due time of the first attempt, in milliseconds.
    pub(crate) since: i64,
    /// Due time of the next attempt, in milliseconds.
    pub(crate) due: i64,
}
