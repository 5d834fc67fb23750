//! HTTP load generator that simulates buyers, shared by `flashsale demo` and `flashsale rehearse`.
//!
//! An attempt is one reservation request, including its retries. A hold is an unpaid reservation.
//!
//! The [`generator`] runs on its own thread, and the caller supplies the arrival schedule. [`attempt`]
//! requests a reservation, and [`checkout`] follows a granted hold to its end. Afterwards, [`verification`]
//! compares the acknowledged results with the cluster's state, and [`report`] formats the outcome. If buyers
//! must first pass a queue (waiting room) or win a draw (lottery), [`queue_or_draw`] simulates each buyer until they
//! have a hold. [`schedule`] is the open-loop arrival schedule, and [`batch`] sends many attempts per
//! request.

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
