//! Peer transport: one multiplexed, pipelined connection in each direction between two nodes.
//!
//! - `stream/`: framing, in-flight limits and the hello exchange, in which both nodes identify themselves.
//! - `wire/`: encoding of openraft's messages.
//! - `outgoing/`: [`PeerPool`] dials other nodes, sends requests and implements openraft's network.
//! - `incoming/`: [`PeerServer`] accepts connections and passes requests to a [`PeerRequestHandler`].
//! - `tls/`: [`Tls`] encrypts connections and authenticates both ends.
//!
//! A node sends requests only on connections that it dialled, and responses return on the same connection.
//! Frame size, send queues, in-flight requests and the number of connections are all bounded. Every request
//! has a deadline, and [`Error::is_outcome_unknown`] indicates whether a failed request may have taken
//! effect.
//!
//! A [`Transport`] provides the byte streams. If mutual TLS is enabled, it wraps those streams. The hello
//! exchange and all later traffic are generic over `AsyncRead` and `AsyncWrite`.

mod application;
mod disputes;
mod error;
mod incoming;
mod instance_registry;
mod name_cache;
mod options;
mod outgoing;
mod snapshot;
pub(crate) mod stream;
pub mod tls;
mod traffic_counters;
mod transport;
pub(crate) mod wire;

pub use application::{Applicant, ApplicationServer};
pub use disputes::Dispute;
pub use error::{Error, PeerRefusal};
pub use incoming::{CallResponder, IncomingCall, PeerRequestHandler, PeerServer};
pub(crate) use instance_registry::InstanceIds;
pub use instance_registry::{
    Eviction, EvictionCause, PeerRegistry, RecordReplacementError, RegistryData, RegistryReadError,
};
pub use options::Options;
pub use outgoing::{MatchIndex, NetworkFactory, PeerPool, RaftClient, RefusedDialTimes};
pub use snapshot::{SnapshotSink, SnapshotSource};
pub use stream::{FrameKind, OutdatedPeer};
pub use tls::{Credentials, Tls};
pub use traffic_counters::{Direction, ReadCounts, TrafficCounters};
pub use transport::{Listener, SplitStream, TcpTransport, Transport};

/// Identifies the kind of an application-level RPC (a "call"). The application defines the values,
/// except for the constants here.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallKind(pub u8);

impl CallKind {
    /// Sends a follower the data directory ids of a shard's voters. The transport handles it.
    pub const VOTER_INSTANCES: CallKind = CallKind(255);
    /// Asks for the newest rules that the node supports. The application responds with a `u16`.
    pub const SUPPORTED_RULES: CallKind = CallKind(8);
}
