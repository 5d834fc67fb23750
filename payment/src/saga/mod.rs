//! The payment saga: decides how to run the payment tasks of the shards that this node leads.
//!
//! A task is an operation, such as a capture or a refund, that a shard needs the payment provider to perform.
//! [`SagaCore`] makes every decision but does no I/O, so tests can drive it without a runtime. An actor in
//! the `node` crate calls the provider, and uses [`ReportWriter`] to write each result to the shard's Raft
//! log.

mod core;
mod dispatch;
mod intent;
mod order_sync;
mod outcome_handler;
mod phase;
mod plan;
mod progress;
mod refund;
mod report_writer;
mod retry_policy;
mod sanitize;
#[cfg(test)]
mod scenarios;
mod task_entry;
mod task_table;

pub use outcome_handler::{Alarm, AlarmCause};
pub use phase::PaymentPhase;
pub use report_writer::{ReportError, ReportStatus, ReportWriter};
pub use retry_policy::RetryPolicy;

pub use self::core::{OperationId, SagaAction, SagaCore};
