//! Scripted fault injection. Rules select requests by order number, step, count and probability.
//!
//! A [`FaultScript`] is parsed from TOML, and [`FaultInjector`] holds its rules and their counters. The same
//! seed and the same sequence of requests produce the same faults.

mod dice;
mod error;
mod fault;
mod rule;
mod script;

pub use error::ScriptError;
pub use script::Script;

pub(crate) use fault::{Fault, Notice, Twist};
pub(crate) use rule::{Faults, Point, Verb};
