//! What the nodes do together: they share a view, change members, fail over and check each other.

pub(crate) mod archive_calls;
pub(crate) mod audit;
pub(crate) mod failover;
pub mod healing;
pub mod health;
pub(crate) mod journal_repair;
pub(crate) mod log_doubt;
pub(crate) mod log_time;
pub(crate) mod membership;
pub(crate) mod memory_shortage;
pub mod payment_announcements;
pub(crate) mod replica_lifecycle;
pub mod reservation_attempt_counts;
pub(crate) mod view;
