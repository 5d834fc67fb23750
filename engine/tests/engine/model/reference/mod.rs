//! The reference model: the documented behaviour, implemented with plain maps and lists.
//!
//! It follows `docs/api.md` and the documentation of the engine's public types, and shares only those types
//! with the engine. It caches nothing: stock, per-buyer limits and refunded amounts are recounted on every
//! use, deadlines are found by a full scan, and every refusal that applies is collected before one is chosen.
//! The model trades speed for obvious correctness.

mod archive;
mod attempts;
mod dispatch;
mod edits;
mod erasure;
mod holds;
mod idempotency;
mod model_shard;
mod products;
mod records;
mod refunds;
mod refusals;
mod reports;
mod returns;
mod syncs;
mod time;
mod transitions;
mod views;
mod waiting_lists;

pub(crate) use dispatch::{Request, needs_state_machine_v2};
pub(crate) use model_shard::ModelShard;
pub(crate) use records::{Order, OrderPayment, PaymentAttempt, PaymentStage, Reservation};
pub(crate) use transitions::Transition;
