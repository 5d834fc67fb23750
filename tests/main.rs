//! The tests that run the real binary.
//!
//! They share one test binary, so that they are compiled once and their waits overlap.
//! `cluster/src/machine_share.rs` limits how many clusters run at once.

mod chaos;
mod cli;
mod compatibility;
mod e2e;
mod overload;
mod tls;
