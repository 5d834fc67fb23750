//! The payment saga: decides how to run the payment tasks of the shards that this node leads.
//!
//! A task is a provider operation that the replicated state requires. A report carries its result back
//! through the Raft log. [`SagaCore`] makes all decisions from tasks, call outcomes and time, so tests can
//! drive it without a runtime. The node's saga actor does the I/O: it calls the provider and submits reports
//! to the Raft log through [`ReportWriter`].

mod core;
mod dispatch;
mod intent;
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
mod sync;
mod task_entry;
mod task_table;

pub use outcome_handler::{Alarm, AlarmCause};
pub use phase::PaymentPhase;
pub use report_writer::{ReportError, ReportStatus, ReportWriter};
pub use retry_policy::RetryPolicy;

pub use self::core::{OperationId, SagaAction, SagaCore};
