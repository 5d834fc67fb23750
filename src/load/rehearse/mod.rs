//! `flashsale rehearse`: an open-loop load test of a running cluster.
//!
//! [`run`](mod@run) sets up the test, and [`report`] judges it. The [load generator](crate::loadgen) starts
//! simulated buyers at a fixed rate.

mod browsers;
mod error;
mod product_copy;
mod report;
mod run;

pub use error::Error;
pub use run::{Args, run};
