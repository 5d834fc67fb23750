//! HTTP load generator that simulates buyers, shared by `flashsale demo` and `flashsale rehearse`.
//!
//! The [`generator`] runs on its own thread, and the caller decides when buyers arrive.
//! - [`schedule`] computes open-loop arrival times.
//! - [`reservation`] sends one reservation request, and [`reservation_batch`] sends many in one HTTP request.
//! - [`queue_or_draw`] simulates buyers who must first pass a queue or win a draw.
//! - [`browser`] sends the requests of the sale page.
//! - [`checkout`] follows a granted reservation until it is paid, cancelled or expired.
//! - [`verification`] checks after the run that the cluster's state matches the responses to buyers.
//! - [`report`] formats the figures, [`timeline`] tells what happened when, and [`verdict`] judges the run.

mod browser;
mod buyer;
mod checkout;
mod client_pool;
mod connection;
mod error;
mod failover_client;
mod generator;
mod http2;
mod http_request;
mod jwt_signer;
mod leader_outage;
mod options;
mod progress;
mod queue_or_draw;
mod ration;
mod report;
mod reservation;
mod reservation_batch;
mod schedule;
mod stats;
mod timeline;
mod verdict;
mod verification;
mod workload;

pub(crate) use browser::{BrowserPlan, check_page};
pub(crate) use buyer::BuyerAttempt;
pub(crate) use error::Error;
pub(crate) use generator::{LoadConfig, LoadGenerator, spawn_load_generator};
pub(crate) use http2::{HTTP2_REQUESTS_MAX, check_http2};
pub(crate) use jwt_signer::{BuyerTokens, JwtSigner};
pub(crate) use leader_outage::LeaderOutageTracker;
pub(crate) use options::{BatchArgs, parse_rate};
pub(crate) use progress::{LoadProgress, progress_bar, show_progress};
pub(crate) use queue_or_draw::{EntrantRecord, QueueOrDrawBuyer, QueueOrDrawStats};
pub(crate) use ration::BuyerRation;
pub(crate) use report::{LoadReport, RunConditions, SalesTotals};
pub(crate) use reservation::{reserve, start_reservation};
pub(crate) use reservation_batch::check_batch_route;
pub(crate) use schedule::{ArrivalSchedule, warn_if_behind_schedule};
pub(crate) use stats::ClientStats;
pub(crate) use timeline::{EventKind, TimelineRecorder};
pub(crate) use verdict::{Evidence, Findings, Guarantee, Verdict};
pub(crate) use verification::{
    NodeToVerify, VerificationReport, fetch_orders, fetch_stock, retry_until_no_violations, verify_nodes,
};
pub(crate) use workload::{BuyerBehavior, DEFAULT_THINK_TIME_MAX, Workload};
