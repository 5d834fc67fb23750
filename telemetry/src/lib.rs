//! Histograms, sampled traces and the wall clock, shared by all crates that do I/O.

pub mod metrics;
pub mod traces;
pub mod wall_clock;
