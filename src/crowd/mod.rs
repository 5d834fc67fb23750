//! HTTP load generator that simulates buyers, shared by `flashsale demo` and `flashsale rehearse`.
//!
//! The [`generator`] runs on its own thread, and the caller supplies the arrival schedule. [`attempt`]
//! requests a reservation, [`checkout`] follows a granted hold to its end, and [`payment`] pays for it.
//! Afterwards, [`verification`] compares the acknowledged results with the cluster's state, and [`report`]
//! formats the outcome.

mod books;
mod buyer;
mod connection;
#[expect(clippy::module_inception, reason = "holds the module's main type")]
mod crowd;
mod desk;
mod display;
mod errand;
mod error;
mod hold;
mod lines;
mod orders;
mod outage;
mod payment;
mod progress;
mod random;
mod reckoning;
mod report;
mod sale;
mod shop;
mod visit;
mod wallet;

pub(crate) use books::Books;
pub(crate) use buyer::Visit;
pub(crate) use crowd::{Crowd, Invitation, send_in};
pub(crate) use display::show;
pub(crate) use error::Error;
pub(crate) use orders::all as orders;
pub(crate) use outage::Outage;
pub(crate) use progress::Progress;
#[cfg(test)]
pub(crate) use reckoning::Reckoning;
pub(crate) use reckoning::{Node, patiently, reckon, stock};
pub(crate) use report::{Money, Report, Setting};
pub(crate) use sale::{Manners, Sale};
pub(crate) use visit::{enter, turn_away};
