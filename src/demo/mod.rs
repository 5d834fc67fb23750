//! `flashsale demo`: an end-to-end sale on a local cluster, with a leader failure and a final verification.
//!
//! [`run`](mod@run) sequences the steps. [`arrivals`] schedules the buyers of the [load
//! generator](crate::loadgen), [`leader_kill`] kills the leader during the sale, and [`provider_ledger`] compares the
//! orders with the provider's charges. With `--access`, [`queue_or_draw`] schedules the buyers instead, and
//! [`fairness`] checks who got the units. With `--watch`, [`watch_pace`] slows the sale down, and [`watch_prompts`]
//! waits for the user.

mod arrivals;
mod error;
mod fairness;
mod leader_kill;
mod plan;
mod provider_ledger;
mod queue_or_draw;
mod run;
mod watch_pace;
mod watch_prompts;

pub(crate) use error::Error;
pub(crate) use plan::Args;
pub(crate) use run::run;
