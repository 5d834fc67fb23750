//! Options of the transport between nodes, shared by incoming and outgoing connections.

use std::sync::Arc;
use std::time::Duration;

use super::{PeerRegistry, ReadCounts, TcpTransport, Tls, Transport};
use crate::types::NodeId;

/// Options of one node's peer connections. The size limits must be the same on all nodes of a cluster.
#[derive(Debug, Clone)]
pub struct Options {
    /// Cluster name, at most 256 bytes. Peers from a different cluster are rejected.
    pub cluster_name: String,
    pub node: NodeId,
    /// Records which data directory each peer uses, to reject a peer that has lost its data.
    pub peer_registry: PeerRegistry,
    pub read_counts: ReadCounts,
    /// Source of connections. Defaults to TCP.
    pub transport: Arc<dyn Transport>,
    /// Mutual TLS. Disabled by default.
    pub tls: Option<Tls>,
    /// Maximum frame size in bytes, checked before allocating. At least 64 KiB.
    pub frame_bytes_max: usize,
    /// Timeout for connection setup in either direction, including the TLS and protocol handshakes.
    pub connect_timeout: Duration,
    /// Maximum delay between attempts to connect to a peer.
    pub backoff_max: Duration,
    pub ping_interval: Duration,
    /// Number of ping intervals without a byte from the peer after which the connection is closed.
    pub silent_intervals_max: u32,
    /// Timeout for a write that makes no progress. The connection is closed when it expires.
    pub write_timeout: Duration,
    /// Timeout for the response to an append (`AppendEntries` request). It is independent of openraft's
    /// heartbeat interval, so that a slow disk does not cause entries to be resent. It starts again while a slow link
    /// is moving a backlog.
    pub append_timeout: Duration,
    /// Maximum in-flight appends per shard and follower.
    pub appends_in_flight_max: usize,
    /// Maximum in-flight appends and snapshot chunks per connection.
    pub raft_requests_max: usize,
    /// Maximum bytes of in-flight appends and snapshot chunks per connection. At least `frame_bytes_max`.
    pub raft_bytes_max: usize,
    /// Maximum in-flight calls (application-level RPCs) per connection.
    pub calls_in_flight_max: usize,
    /// Maximum bytes of in-flight calls per connection. At least `frame_bytes_max`.
    pub call_bytes_max: usize,
    /// Maximum in-flight votes, pre-votes, heartbeats and leadership transfers per connection.
    pub urgent_requests_max: usize,
    /// Maximum size of a snapshot chunk in bytes. Snapshots are sent in chunks so that heartbeats can pass in
    /// between.
    pub snapshot_chunk_bytes: usize,
    /// Timeout for the response to one snapshot chunk.
    pub snapshot_chunk_timeout: Duration,
    pub snapshot_install_timeout: Duration,
    /// Maximum concurrent snapshot transfers per connection.
    pub snapshot_transfers_max: usize,
    /// Maximum incoming connections in total.
    pub incoming_connections_max: usize,
    /// Maximum incoming connections from one source address that may be in the handshake at the same time.
    pub pending_handshakes_max: usize,
}

impl Options {
    /// Returns the default options for `node` of `cluster`, with an in-memory peer registry.
    pub fn new(cluster: impl Into<String>, node: NodeId) -> Self {
        const MIB: usize = 1 << 20;
        Self {
            cluster_name: cluster.into(),
            node,
            peer_registry: PeerRegistry::in_memory(node),
            read_counts: ReadCounts::default(),
            transport: Arc::new(TcpTransport::default()),
            tls: None,
            frame_bytes_max: 8 * MIB,
            connect_timeout: Duration::from_secs(1),
            backoff_max: Duration::from_millis(100),
            ping_interval: Duration::from_millis(500),
            silent_intervals_max: 4,
            write_timeout: Duration::from_secs(10),
            append_timeout: Duration::from_secs(2),
            appends_in_flight_max: 64,
            raft_requests_max: 4096,
            raft_bytes_max: 64 * MIB,
            calls_in_flight_max: 1024,
            call_bytes_max: 16 * MIB,
            urgent_requests_max: 4096,
            snapshot_chunk_bytes: MIB / 4,
            snapshot_chunk_timeout: Duration::from_secs(5),
            snapshot_install_timeout: Duration::from_secs(60),
            snapshot_transfers_max: 4,
            incoming_connections_max: 256,
            pending_handshakes_max: 32,
        }
    }
}
