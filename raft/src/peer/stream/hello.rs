//! The hello exchange: the handshake that verifies that a peer connection links the intended nodes.
//!
//! The dialler sends its own node id and the id of the node that it wants to reach. The acceptor either
//! replies with a welcome, or sends a rejection and closes the connection.
//!
//! Both nodes also send their instance id, the random id of their data directory. Each node keeps a registry
//! of its peers' instance ids. The dialler registers the acceptor immediately. The acceptor only checks the
//! dialler against its registry, and registers the dialler later; see [`UnregisteredPeer`].
//!
//! A rejection evicts the dialler only if it comes from a voter whose data directory the dialler has
//! registered. Any other peer may be left over from an earlier cluster of the same name, so its rejection is
//! only recorded, as a [`Dispute`].

use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use primitives::codec;
use rustls::pki_types::CertificateDer;
use smallvec::SmallVec;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

use super::{Frame, FrameHeader, FrameKind, FrameReader, OutdatedPeer, OutgoingFrame, ReadError};
use crate::peer::instance_registry::RegisterError;
use crate::peer::{Dispute, Eviction, Options, tls};
use crate::types::NodeId;

/// Identifies the peer protocol.
const MAGIC: [u8; 8] = *b"flashpee";
const PROTOCOL_VERSION: u16 = 1;
const HELLO_BYTES_MAX: usize = 1024;
/// Request id that marks a hello frame as opening a probe: a temporary connection that only inspects the
/// remote node.
const PROBE_REQUEST_ID: u64 = 1;
/// The shard in the header of a rejection that concerns only the data directory, and not the node id.
const MAY_REJOIN_SHARD: u16 = 1;
/// The shard in the header of a hello or a welcome. Releases up to 0.7.0 send 0 there and ignore it, but cannot decode
/// a longer [`Hello`].
const RELEASE_MARK: u16 = 8;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Hello {
    pub(crate) magic: [u8; 8],
    pub(crate) protocol_version: u16,
    pub(crate) cluster_name: String,
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    /// Random id of the data directory of node `from`.
    pub(crate) instance_id: u128,
}

/// Response to a hello that is not accepted.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct HelloRejection {
    pub(crate) reason: String,
    /// Whether the acceptor demands that the dialler exits, because another node has replaced it or its node
    /// id is registered with a different data directory.
    pub(crate) is_permanent: bool,
}

impl Hello {
    fn new(options: &Options, to: NodeId) -> Hello {
        Hello {
            magic: MAGIC,
            protocol_version: PROTOCOL_VERSION,
            cluster_name: options.cluster_name.clone(),
            from: options.node,
            to,
            instance_id: options.peer_registry.own_instance_id(),
        }
    }
}

/// A hello whose sender has the certificate of the node that it claims to be.
pub(crate) struct ReceivedHello {
    hello: Hello,
    is_probe: bool,
    is_release_known: bool,
}

impl ReceivedHello {
    /// Fails unless the hello is meant for this node of this cluster.
    pub(crate) fn check_addressee(&self, options: &Options) -> Result<(), HelloError> {
        describe_mismatch(&self.hello, options).map_or(Ok(()), |mismatch| Err(HelloError::Mismatch(mismatch)))
    }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum HelloError {
    #[error("the hello timed out after {0:?}")]
    Timeout(Duration),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("failed to write the hello: {0}")]
    Write(#[from] std::io::Error),
    #[error("the peer closed the connection before the hello")]
    Closed,
    #[error("the peer uses a different protocol: {0}")]
    WrongProtocol(String),
    #[error("rejected by the peer: {0}")]
    Rejected(String),
    #[error("rejected by a peer that may itself be stale: {reason}")]
    Disputed { reason: String, demands_exit: bool, may_rejoin: bool },
    #[error("the peer waits to rejoin the cluster")]
    Applying,
    #[error("{0}")]
    Mismatch(String),
    #[error("the peer claims to be node {from} of cluster {cluster:?}, but its certificate does not match")]
    CertificateMismatch { from: NodeId, cluster: String },
    #[error("node {from} of another cluster of the same name checked whether it can add this node")]
    ForeignProbe { from: NodeId },
    #[error(transparent)]
    Outdated(OutdatedPeer),
    #[error(transparent)]
    Tls(#[from] tls::HandshakeError),
    #[error(transparent)]
    Registry(#[from] RegisterError),
}

impl HelloError {
    pub(crate) fn dispute(&self) -> Option<Dispute> {
        match self {
            &HelloError::Disputed { ref reason, demands_exit, may_rejoin } => {
                Some(Dispute::Rejected { reason: reason.clone(), demands_exit, may_rejoin })
            }
            HelloError::Outdated(_) => Some(Dispute::PeerOutdated),
            HelloError::Applying => Some(Dispute::PeerApplies),
            HelloError::Registry(RegisterError::InstanceMismatch { .. }) => Some(Dispute::PeerChanged),
            _ => None,
        }
    }
}

/// A dialler that this node may not have registered yet. Registration is postponed because it permanently
/// ties a node id to one data directory. That would be wrong for a dialler that is still waiting to join or
/// belongs to another cluster. Registration must still happen before the dialler's first Raft message is
/// handled.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UnregisteredPeer {
    /// Whether the dialler only inspects this node, and may belong to another cluster of the same name.
    pub(crate) is_probe: bool,
}

/// A connection that has completed the hello exchange.
#[derive(Debug)]
pub(crate) struct EstablishedConnection<R, W> {
    /// The node at the other end.
    pub(crate) node: NodeId,
    pub(crate) instance_id: u128,
    /// `None` on an outgoing connection.
    pub(crate) unregistered_peer: Option<UnregisteredPeer>,
    /// Whether the hello shows that the peer's release is recent enough.
    pub(crate) is_release_known: bool,
    pub(crate) reader: FrameReader<R>,
    pub(crate) writer: W,
}

/// Performs the hello exchange with node `to` on an outgoing connection.
pub(crate) async fn send_hello<R, W>(
    mut reader: FrameReader<R>,
    mut writer: W,
    options: &Options,
    to: NodeId,
) -> Result<EstablishedConnection<R, W>, HelloError>
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    reader.set_frame_bytes_max(HELLO_BYTES_MAX);
    let hello = Hello::new(options, to);

    let request_id = if options.peer_registry.is_detached() { PROBE_REQUEST_ID } else { 0 };
    write_hello_frame(&mut writer, marked_header(FrameKind::Hello, request_id), codec::encode(&hello))
        .await?;

    let response = reader.next().await?.ok_or(HelloError::Closed)?;
    let welcome = match response.header.kind {
        FrameKind::Welcome => decode_welcome(&response, &hello)?,
        FrameKind::Reject => return Err(handle_rejection(&response, options, to)),
        FrameKind::Application => return Err(HelloError::Applying),
        kind => return Err(HelloError::WrongProtocol(format!("unexpected first frame {kind:?}"))),
    };
    options.peer_registry.register(welcome.from, welcome.instance_id).await?;

    let node = welcome.from;
    reader.set_frame_bytes_max(options.frame_bytes_max);
    reader.read_count = options.read_counts.counter(node);
    Ok(EstablishedConnection {
        node,
        instance_id: welcome.instance_id,
        unregistered_peer: None,
        is_release_known: response.header.shard >= RELEASE_MARK,
        reader,
        writer,
    })
}

/// Writes a hello on which node `to` does not register this node.
pub(crate) async fn write_probe<W: AsyncWrite + Unpin>(
    writer: &mut W,
    options: &Options,
    to: NodeId,
) -> std::io::Result<()> {
    let header = marked_header(FrameKind::Hello, PROBE_REQUEST_ID);
    write_hello_frame(writer, header, codec::encode(&Hello::new(options, to))).await
}

/// Reads the hello on an incoming connection.
pub(crate) async fn read_hello<R: AsyncRead + Unpin>(
    reader: &mut FrameReader<R>,
    options: &Options,
    certificate: Option<&CertificateDer<'_>>,
) -> Result<ReceivedHello, HelloError> {
    reader.set_frame_bytes_max(HELLO_BYTES_MAX);
    let first_frame = reader.next().await?.ok_or(HelloError::Closed)?;
    let hello = decode_hello(&first_frame)?;

    if certificate.is_some_and(|certificate| {
        !tls::certificate_identifies_node(certificate, &options.cluster_name, hello.from)
    }) {
        return Err(HelloError::CertificateMismatch {
            from: hello.from,
            cluster: options.cluster_name.clone(),
        });
    }
    Ok(ReceivedHello {
        hello,
        is_probe: first_frame.header.request_id == PROBE_REQUEST_ID,
        is_release_known: first_frame.header.shard >= RELEASE_MARK,
    })
}

/// Reads the hello on an incoming connection, then welcomes or rejects the peer. A peer whose certificate
/// does not name the node id that it claims gets no response.
pub(crate) async fn accept_hello<R, W>(
    mut reader: FrameReader<R>,
    mut writer: W,
    options: &Options,
    certificate: Option<&CertificateDer<'_>>,
) -> Result<EstablishedConnection<R, W>, HelloError>
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    let received = read_hello(&mut reader, options, certificate).await?;
    let validation = validate_hello(&received, options);
    let ReceivedHello { hello, is_probe, is_release_known } = received;

    if let Err(error) = validation {
        let registry = &options.peer_registry;
        let is_excluded = matches!(&error, HelloError::Registry(cause) if cause.is_permanent());
        let is_permanent = is_excluded && (is_probe || registry.is_voter());
        let sender = if is_excluded { fingerprint(registry.own_instance_id()) } else { 0 };
        let rejection = HelloRejection { reason: error.to_string(), is_permanent };
        let mut header = FrameHeader::without_shard_or_deadline(FrameKind::Reject, sender);
        if matches!(&error, HelloError::Registry(cause) if cause.concerns_directory()) {
            header.shard = MAY_REJOIN_SHARD;
        }
        write_hello_frame(&mut writer, header, codec::encode(&rejection)).await?;
        writer.shutdown().await?;

        // If the registry rejects a probe permanently, report that the probe came from another cluster. The
        // registry's own error would wrongly blame the node of this cluster that has the same id.
        return Err(if is_probe && is_permanent {
            HelloError::ForeignProbe { from: hello.from }
        } else {
            error
        });
    }

    let unregistered_peer = Some(UnregisteredPeer { is_probe });
    let welcome = Hello::new(options, hello.from);
    write_hello_frame(&mut writer, marked_header(FrameKind::Welcome, 0), codec::encode(&welcome)).await?;

    reader.set_frame_bytes_max(options.frame_bytes_max);
    reader.read_count = options.read_counts.counter(welcome.to);
    Ok(EstablishedConnection {
        node: hello.from,
        instance_id: hello.instance_id,
        unregistered_peer,
        is_release_known,
        reader,
        writer,
    })
}

fn validate_hello(received: &ReceivedHello, options: &Options) -> Result<(), HelloError> {
    received.check_addressee(options)?;
    if !received.is_release_known && options.peer_registry.is_outdated(received.hello.from) {
        return Err(HelloError::Outdated(OutdatedPeer(received.hello.from)));
    }
    Ok(options.peer_registry.verify(received.hello.from, received.hello.instance_id)?)
}

fn marked_header(kind: FrameKind, request_id: u64) -> FrameHeader {
    FrameHeader { shard: RELEASE_MARK, ..FrameHeader::without_shard_or_deadline(kind, request_id) }
}

fn decode_hello(frame: &Frame) -> Result<Hello, HelloError> {
    if frame.header.kind != FrameKind::Hello {
        return Err(HelloError::WrongProtocol(format!("unexpected first frame {:?}", frame.header.kind)));
    }
    let hello: Hello =
        codec::decode(&frame.body).map_err(|error| HelloError::WrongProtocol(error.to_string()))?;
    match hello.magic {
        MAGIC => Ok(hello),
        magic => Err(HelloError::WrongProtocol(format!("unexpected magic bytes {}", magic.escape_ascii()))),
    }
}

/// Describes a protocol, cluster or node id mismatch. Both sides log the message, so it names both nodes.
fn describe_mismatch(hello: &Hello, options: &Options) -> Option<String> {
    let Options { cluster_name, node, .. } = options;
    let Hello { from, to, protocol_version, .. } = hello;
    if *protocol_version != PROTOCOL_VERSION {
        return Some(format!(
            "node {from} speaks protocol {protocol_version}, node {node} speaks protocol {PROTOCOL_VERSION}"
        ));
    }
    if hello.cluster_name != *cluster_name {
        let peer_cluster = &hello.cluster_name;
        return Some(format!(
            "node {from} belongs to cluster {peer_cluster:?}, node {node} to cluster {cluster_name:?}"
        ));
    }
    if to != node {
        return Some(format!(
            "node {from} dialled node {to} and reached node {node}: check the address of node {to}"
        ));
    }
    (from == node).then(|| format!("node {from} dialled itself, or another node has its id"))
}

fn decode_welcome(response: &Frame, hello: &Hello) -> Result<Hello, HelloError> {
    let welcome: Hello =
        codec::decode(&response.body).map_err(|error| HelloError::WrongProtocol(error.to_string()))?;
    let expected =
        Hello { from: hello.to, to: hello.from, instance_id: welcome.instance_id, ..hello.clone() };
    if welcome == expected {
        return Ok(welcome);
    }
    Err(HelloError::Mismatch(format!("sent {hello:?} but received {welcome:?}")))
}

/// Returns the part of an instance id that a rejection by the registry has as its request id.
fn fingerprint(instance_id: u128) -> u64 {
    uuid::Uuid::from_u128(instance_id).as_u64_pair().1
}

/// Converts a rejection by `peer` into an error, and evicts this node if the peer has that authority.
fn handle_rejection(response: &Frame, options: &Options, peer: NodeId) -> HelloError {
    let registry = &options.peer_registry;
    let sender = response.header.request_id;
    let is_registered = registry.instance_ids(&[peer]).into_values().any(|id| fingerprint(id) == sender);
    let may_rejoin = response.header.shard == MAY_REJOIN_SHARD;

    match codec::decode::<HelloRejection>(&response.body) {
        Ok(HelloRejection { reason, is_permanent }) => {
            if is_permanent && (is_registered || registry.is_detached()) {
                registry.evict_with(Eviction::demanded(reason.clone(), may_rejoin));
            } else if is_permanent || sender != 0 {
                return HelloError::Disputed { reason, demands_exit: is_permanent, may_rejoin };
            }
            HelloError::Rejected(reason)
        }
        Err(error) => HelloError::Rejected(format!("the reason cannot be decoded: {error}")),
    }
}

pub(crate) async fn write_hello_frame<W: AsyncWrite + Unpin>(
    writer: &mut W,
    header: FrameHeader,
    body: Vec<u8>,
) -> std::io::Result<()> {
    let (head, body) = OutgoingFrame::new(header, SmallVec::from([Bytes::from(body)])).into_parts();
    let bytes: Vec<u8> = head.into_iter().chain(body.into_iter().flatten()).collect();
    writer.write_all(&bytes).await?;
    writer.flush().await
}
