//! The payment provider simulator, run in this thread under virtual time, and the network link to it.

#[expect(clippy::module_inception, reason = "the module is named after its main type")]
mod bank;
mod config;
mod counter;
mod line;
mod mishaps;

pub(crate) use bank::Bank;
pub(crate) use counter::Weather;
pub(crate) use mishaps::mishaps;
