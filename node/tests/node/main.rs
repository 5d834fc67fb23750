//! Tests of complete nodes in one process, with loopback networking and real disks.
#![allow(clippy::unwrap_used, reason = "tests may panic")]

mod cluster;
mod fast_failover;
mod metrics;
mod upgrade;
mod webhooks;
