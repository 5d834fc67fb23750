//! End-to-end tests against clusters of real processes.

mod injected_bug;
mod membership;
mod metrics;
mod observability;
mod payments;
mod streams;
