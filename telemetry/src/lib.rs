//! Histograms, sampled traces, the queue and rate limit of log lines and the wall clock, shared by all crates that do I/O.

pub mod log_limiter;
pub mod log_queue;
pub mod metrics;
pub mod traces;
pub mod wall_clock;
