//! Scripted fault injection for the payment provider simulator. Each rule of a script names a fault and
//! selects the requests that get it, for example by payment intent, by kind of API call or at random.
//!
//! A [`FaultScript`] is parsed from TOML, and [`FaultInjector`] holds its rules and their counters. The same
//! seed and the same sequence of requests produce the same faults.

mod fault;
mod rule;
mod script;

pub(crate) use fault::{OutcomeOverride, RequestFault, WebhookFault};
pub(crate) use rule::{ApiCallKind, FaultInjector, RequestProperties};
pub use script::{FaultScript, ScriptError};
