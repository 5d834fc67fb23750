//! Tests the archive of finished sales, and the erasure of buyers.

pub(crate) mod backdated_sale;
mod erasure;
mod late_changes;
mod reads;
mod repair;
