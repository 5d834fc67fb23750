//! Measures queues, waitlists and draws on a three-node cluster.

pub(super) mod cpu;
mod fixture;
pub(super) mod stall;
