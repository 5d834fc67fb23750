//! Checks of the replicas: stock audits, comparison of state hashes and journals, and detection of lost log entries.

pub(crate) mod consistency_check;
pub(crate) mod hash_comparison;
pub(crate) mod journal_comparison;
pub(crate) mod log_loss_check;
pub(crate) mod replica_report;
