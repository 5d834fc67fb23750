//! Refuses attempts without sending them to the leader.

pub(super) mod counts;
pub mod refuser;
pub(super) mod short_path;
