//! Fault-injection tests on clusters of real processes under load. They cover node, network, disk, clock and
//! payment provider faults.
//!
//! Tests that repeat a fault or run for a set time are shortened unless `FLASHSALE_FULL=1` is set.

mod carts;
pub(crate) mod fair_access;
pub(crate) mod faults;
mod growth;
mod kills;
mod mix;
mod partitions;
mod payments;
