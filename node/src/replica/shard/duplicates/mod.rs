//! Keeps the copies of one request from getting different results.
//!
//! A client that gets no response sends its request again with the same idempotency key, possibly to another node.
//! Either copy can reach the leader first. What happens to the second depends on what became of the first:
//!
//! | The first copy | The second copy | Where |
//! |---|---|---|
//! | Was granted | Gets the stored result | The engine's idempotency table |
//! | Is queued, parked or proposed | Waits for it and shares its result | [`inflight_keys`] |
//! | Was refused | Is never granted, if it was sent before that refusal | [`key_fence`] |
//!
//! A key goes from one row to another within one step of the actor, so a copy always finds it. Only the first row
//! survives an election. A new leader replaces the second by applying all earlier entries before it serves, and the
//! third by fencing the requests that were sent before its term, except the attempts that no state has refused since.
//! Such an attempt passes even if another body with its key was refused, because that body is not a copy of it.
//!
//! The keys of a lost batch that may still commit are in no row. Raft reports such a loss when this node has been
//! deposed or is stopping. For the rest of the term, the short path and rounds refuse nothing. Admission's refusals
//! wait for a confirmation that a deposed leader cannot get, and apply replays a copy that is proposed again.

pub(super) mod inflight_keys;
pub mod key_fence;
pub(super) mod late_payment_fence;
