//! The simulated Stripe customer object, which owns saved payment methods.

use serde::{Deserialize, Serialize};

use super::intent::Metadata;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Customer {
    pub(crate) id: String,
    /// The number from which `id` is derived. Each new object in the simulator gets the next number.
    pub(crate) serial: u64,
    /// The creation time, in Unix seconds.
    pub(crate) created: i64,
    pub(crate) email: Option<String>,
    pub(crate) name: Option<String>,
    pub(crate) description: Option<String>,
    pub(crate) metadata: Metadata,
}
