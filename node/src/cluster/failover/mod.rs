//! Changes which node leads a shard, by an election after a failure or by a planned leadership transfer.

pub(crate) mod balancing;
pub(crate) mod exit_poll;
pub(crate) mod fast_failover;
pub(crate) mod leadership;
pub(crate) mod silence;
