//! Changes which node leads a shard, by an election after a failure or by a planned leadership transfer.

pub(crate) mod disk_problem_handover;
pub(crate) mod fast_failover;
pub(crate) mod leadership;
pub(crate) mod silence;
