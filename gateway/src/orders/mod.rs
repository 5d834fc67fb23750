//! Orders, with their refunds, returns, exchanges, withdrawals and exports.

pub(crate) mod changes;
pub(crate) mod exchanges;
pub(crate) mod exports;
pub(crate) mod notes;
pub(crate) mod refund_body;
pub(crate) mod refund_exports;
pub(crate) mod refund_preview;
pub(crate) mod routes;
pub(crate) mod shop_ids;
pub(crate) mod withdrawals;
