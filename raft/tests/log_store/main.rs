//! Write-ahead log tests, on the real disk and on a simulated disk with fault injection.
#![allow(clippy::unwrap_used, reason = "tests may panic")]

mod basics;
mod clean_shutdown;
mod cleaning;
mod corruption;
mod cost;
mod crash;
mod data_dir;
mod disk;
mod faults;
mod sample;
mod suite;
mod support;
