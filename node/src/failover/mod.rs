//! Leader placement: elections after a failure, and planned leadership transfers.

pub(crate) mod disk_space;
pub(crate) mod fast_failover;
pub(crate) mod leadership;
