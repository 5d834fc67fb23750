//! Orders, the payments that lead to them, their refunds and their archive.

pub(crate) mod archive;
pub(crate) mod archived_order;
pub(crate) mod order;
pub(crate) mod order_store;
pub(crate) mod payment_provider_events;
pub(crate) mod pending_tasks;
pub(crate) mod refund;
pub(crate) mod saga;
