//! `flashsale rehearse`: an open-loop load test of a running cluster.
//!
//! [`run`](mod@run) sequences the steps, and the [load generator](crate::loadgen) sends buyers at a fixed rate.

mod error;
mod product_copy;
mod run;

pub(crate) use error::Error;
pub(crate) use run::{Args, run};
