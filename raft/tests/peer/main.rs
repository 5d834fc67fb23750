//! Tests of the network transport between nodes: calls, openraft integration, hostile peers and TLS.
//!
//! They share one binary because each binary that uses openraft is slow to compile.
#![allow(clippy::unwrap_used, reason = "tests may panic")]

mod appends;
mod calls;
mod cluster;
mod hostile_peers;
mod replication;
mod support;
mod tls;
mod voter_instances;
