//! `flashsale demo`: an end-to-end sale on a local cluster, with a leader failure and a final verification.
//!
//! [`run`](mod@run) sequences the steps. [`arrivals`] schedules the buyers of the [load
//! generator](crate::loadgen), [`leader_kill`] kills the leader during the sale, and [`ledger`] compares the
//! orders with the provider's charges. With `--access`, [`access`] schedules the buyers instead, and
//! [`fairness`] checks who got the units. With `--watch`, [`pace`] slows the sale down, and [`spectator`]
//! waits for the user.

mod access;
mod arrivals;
mod error;
mod fairness;
mod leader_kill;
mod ledger;
mod pace;
mod plan;
mod run;
mod spectator;

pub(crate) use error::Error;
pub(crate) use plan::Args;
pub(crate) use run::run;
