//! Tests the archiving of orders after a sale has finished, and the erasure of a buyer's data.

pub(crate) mod backdated_sale;
mod erasure;
mod late_changes;
mod reads;
mod repair;
