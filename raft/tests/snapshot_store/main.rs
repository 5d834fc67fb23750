//! Snapshot store tests: corruption detection, atomic replacement and reads of superseded files.
#![allow(clippy::unwrap_used, reason = "tests may panic")]

mod corruption;
mod crash;
mod sample;
mod store;
mod support;
