//! Refuses a crowd's attempts without sending them through the leader's admission. This is the side of the node that
//! received them, and [`crate::replica::shard::refusals`] is the leader's. `ARCHITECTURE.md` has a diagram.
//!
//! | The node | Way | Module |
//! |---|---|---|
//! | Leads the shard | The leader's short path | [`short_path`] |
//! | Follows | A short-path round | [`short_path`] |
//! | Follows, and is about to forward the attempts | The forwarder's round | [`forwarder_round`] |
//! | Has no replica, and is about to forward them | A delegated round | [`delegated_round`] |
//! | Has no replica, and has not verified their buyers | A replica's short path | [`unverified`] |
//!
//! All three kinds of round are [`refuser::Refuser::run_round`] on a follower, and differ only in where the attempts come
//! from. None of these ways executes an attempt, so whatever is not refused can still go to the leader.

pub(super) mod counts;
pub(crate) mod delegated_round;
pub(super) mod forwarder_round;
pub mod refuser;
pub(super) mod short_path;
pub(crate) mod unverified;
