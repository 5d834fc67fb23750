//! Saga executor: runs the payment tasks of the shards that this node leads.
//!
//! [`SagaCore`] makes all decisions from tasks, call outcomes and time, so tests can drive it without a
//! runtime. [`SagaExecutor`] does the I/O: it calls the provider and submits reports to the [`Journal`].

mod actor;
mod alarm;
mod backoff;
mod core;
mod course;
mod entries;
mod entry;
mod inbox;
mod intent;
mod job;
mod journal;
mod judge;
mod leg;
mod plan;
mod refund;
mod rhythm;
mod ruling;
#[cfg(test)]
mod stories;
mod word;
mod work;

pub use self::core::{Action, Core, Ticket};
pub use actor::{Clock, Saga};
pub use alarm::{Alarm, Trouble};
pub use journal::{Applied, Journal, Unrecorded};
pub use leg::Leg;
pub use rhythm::Rhythm;
