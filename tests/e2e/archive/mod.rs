//! Tests the archiving of orders after a sale has finished, and the erasure of a buyer's data.

pub(crate) mod backdated_sale;
mod erasure;
mod reads;
mod refunds_and_disputes;
mod repair;
mod search;
