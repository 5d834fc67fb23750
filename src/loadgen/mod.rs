//! HTTP load generator that simulates buyers, shared by `flashsale demo` and `flashsale rehearse`.
//!
//! The [`generator`] runs on its own thread, and the caller supplies the arrival schedule. [`attempt`]
//! requests a reservation, [`checkout`] follows a granted hold to its end, and [`payment`] pays for it.
//! Afterwards, [`verification`] compares the acknowledged results with the cluster's state, and [`report`]
//! formats the outcome.

mod attempt;
mod buyer;
mod checkout;
mod connection;
mod display;
mod error;
mod failover;
mod generator;
mod hold;
mod outage;
mod payment;
mod pool;
mod progress;
mod random;
mod report;
mod request;
mod stats;
mod verification;
mod wallet;
mod workload;

pub(crate) use attempt::{record_not_sent, spawn_attempt};
pub(crate) use buyer::Visit;
pub(crate) use display::show_progress;
pub(crate) use error::Error;
pub(crate) use generator::{LoadConfig, LoadGenerator, spawn};
pub(crate) use outage::Outage;
pub(crate) use progress::LoadProgress;
pub(crate) use report::{LoadReport, RunConditions, SalesTotals};
pub(crate) use stats::ClientStats;
#[cfg(test)]
pub(crate) use verification::VerificationReport;
pub(crate) use verification::{VerifiedNode, list_all as orders, retry_check, stock, verify};
pub(crate) use workload::{BuyerBehavior, Workload};
