//! The stored form of API objects. [`crate::render`] converts them to API JSON.

pub(crate) mod charge;
pub(crate) mod endpoint;
pub(crate) mod error;
pub(crate) mod event;
pub(crate) mod intent;
pub(crate) mod method;
pub(crate) mod refund;

pub use charge::ChargeStatus;
pub use intent::IntentStatus;
pub use refund::RefundStatus;
