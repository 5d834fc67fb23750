//! Tests the archive of finished sales, and the erasure of buyers.

mod erasure;
mod late_changes;
pub(crate) mod past_sale;
mod reads;
mod repair;
