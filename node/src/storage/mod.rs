//! The files that a node keeps beside its Raft log.

pub mod event_journal;
pub mod order_archive;
