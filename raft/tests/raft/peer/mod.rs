//! Tests of the network transport between nodes: calls, openraft integration, hostile peers and TLS.

mod appends;
mod calls;
mod cluster;
mod hostile_peers;
mod replication;
mod support;
mod tls;
mod voter_instances;
