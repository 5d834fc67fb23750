//! Measures queues, waitlists and draws on a three-node cluster.

pub(super) mod cpu;
pub(super) mod crowd;
mod fixture;
pub(super) mod stall;
