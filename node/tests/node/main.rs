//! Tests of the shard core, and of complete nodes in one process, with loopback networking and real disks.
#![allow(clippy::unwrap_used, reason = "tests may panic")]

mod cluster;
mod delayed_requests;
mod fast_failover;
// Payment test data, shared with the payment crate's tests.
#[path = "../../../payment/tests/provider/fixtures.rs"]
mod fixtures;
mod journal;
mod metrics;
mod payment_saga;
mod queues_and_draws;
// A mock of the payment provider's HTTP server.
#[allow(dead_code, reason = "the payment crate's tests use the rest")]
#[path = "../../../payment/tests/provider/server.rs"]
mod server;
mod shard_core;
mod short_path;
mod upgrade;
mod webhooks;
