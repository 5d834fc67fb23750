//! A simple implementation of the engine's documented behaviour, which tests compare with the real engine.
//!
//! This model follows `docs/reference/api.md` and the documentation of the engine's public types, and shares only those
//! types with the engine. It uses plain maps and lists, and trades speed for obvious correctness. Stock,
//! per-buyer limits and refunded amounts are recounted on every use. Deadlines are found by a full scan. To
//! refuse a command, the model collects every reason that applies and then chooses one.

mod access;
mod buyer_erasure;
mod dispatch;
mod holds;
mod idempotency;
mod model_shard;
mod order_archiving;
mod payment_reports;
mod payment_syncs;
mod payment_transitions;
mod products;
mod records;
mod recovery;
mod refunds;
mod refusals;
mod reservation_edits;
mod reservation_requests;
mod returns;
mod time_advance;
mod views;

pub(crate) use dispatch::{Request, needs_state_machine_v2};
pub(crate) use model_shard::ModelShard;
pub(crate) use payment_transitions::Transition;
pub(crate) use records::{Order, OrderPayment, PaymentAttempt, PaymentStage, Reservation};
