//! HTTP load generator that simulates buyers, shared by `flashsale demo` and `flashsale rehearse`.
//!
//! The [`generator`] runs on its own thread, and the caller decides when buyers arrive.
//! - [`schedule`] computes open-loop arrival times.
//! - [`attempt`] sends one reservation request, and [`batch`] sends many in one HTTP request.
//! - [`queue_or_draw`] simulates buyers who must first pass a queue (waiting room) or win a lottery draw.
//! - [`checkout`] follows a granted reservation until it is paid, cancelled or expired.
//! - [`verification`] checks after the run that the cluster's state matches the responses to buyers.
//! - [`report`] formats the results.

mod attempt;
mod batch;
mod buyer;
mod checkout;
mod connection;
mod error;
mod failover;
mod generator;
mod options;
mod outage;
mod pool;
mod progress;
mod queue_or_draw;
mod report;
mod request;
mod schedule;
mod stats;
mod verification;
mod workload;

pub(crate) use attempt::{reserve, start_reservation};
pub(crate) use batch::check_batch_route;
pub(crate) use buyer::BuyerAttempt;
pub(crate) use error::Error;
pub(crate) use generator::{LoadConfig, LoadGenerator, spawn};
pub(crate) use options::{BatchArgs, parse_rate};
pub(crate) use outage::LeaderOutage;
pub(crate) use progress::{LoadProgress, show_progress};
pub(crate) use queue_or_draw::{EntrantRecord, QueueOrDrawBuyer, QueueOrDrawStats};
pub(crate) use report::{LoadReport, RunConditions, SalesTotals};
pub(crate) use schedule::{ArrivalSchedule, warn_if_behind_schedule};
pub(crate) use stats::ClientStats;
pub(crate) use verification::{NodeToVerify, fetch_orders, fetch_stock, retry_until_no_violations, verify};
pub(crate) use workload::{BuyerBehavior, THINK_TIME_MAX, Workload};
