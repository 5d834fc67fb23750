//! The state and logic of one shard replica. Each replica has one actor that runs this code.
//!
//! [`core`] applies committed Raft entries. While this node is the leader, it also decides which requests to
//! propose. It is synchronous and uses no threads, clocks or I/O. [`state_machine`] passes committed entries
//! from openraft to the actor's [`inbox`].

pub(crate) mod admission;
mod batch_completion;
pub mod clock;
pub mod clock_poller;
pub mod core;
pub mod idempotency_key_fence;
pub mod inbox;
mod inflight_batches;
mod inflight_keys;
mod late_payment_fence;
mod leader_clock;
pub mod leader_info;
mod leader_state;
pub mod leadership_check;
mod leadership_confirm_queue;
pub mod message;
mod parked_request_retry;
mod parked_requests;
pub mod payment_admission;
pub(crate) mod prehashed_map;
pub(crate) mod proposer;
pub mod refusal_round;
pub mod reply;
pub mod request;
pub mod short_path;
pub(crate) mod snapshot_postponement;
pub mod snapshot_trigger;
pub mod state_hash_history;
pub mod state_machine;
pub mod stats;
mod stock_claims;
mod stock_lane_shortage;
