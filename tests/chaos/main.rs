//! Fault-injection tests on clusters of real processes under load. They cover node, network, disk, clock and
//! payment provider faults.
//!
//! The tests share one binary so that two clusters are always running. `tests/cluster/src/slot.rs` explains
//! that limit.

mod faults;
mod kills;
mod mix;
mod partitions;
mod payments;
