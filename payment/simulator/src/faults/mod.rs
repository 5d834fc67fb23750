//! Scripted fault injection. A rule selects requests by payment intent (`order` is its sequence number), kind
//! of API call (`step`), count and probability.
//!
//! A [`FaultScript`] is parsed from TOML, and [`FaultInjector`] holds its rules and their counters. The same
//! seed and the same sequence of requests produce the same faults.

mod fault;
mod rule;
mod script;

pub(crate) use fault::{OutcomeOverride, RequestFault, WebhookFault};
pub(crate) use rule::{ApiCallKind, FaultInjector, RequestInfo};
pub use script::{FaultScript, ScriptError};
