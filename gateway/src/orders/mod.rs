//! Orders, with their refunds, returns, withdrawals and exports.

pub(crate) mod changes;
pub(crate) mod exports;
pub(crate) mod notes;
pub(crate) mod refund_body;
pub(crate) mod refund_preview;
pub(crate) mod routes;
pub(crate) mod shop_ids;
pub(crate) mod withdrawals;
