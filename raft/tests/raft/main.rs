//! Tests of storage and transport. They share one binary because each that uses openraft is slow to compile.
#![allow(clippy::unwrap_used, reason = "tests may panic")]

mod log_store;
mod peer;
mod snapshot_store;
