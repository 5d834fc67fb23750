//! The hello exchange, which verifies that both ends reached the intended node.
//!
//! The dialler sends its own id and the id that it expects. The acceptor either welcomes it, or sends a
//! rejection and closes the connection.

use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::codec;
use rustls::pki_types::CertificateDer;
use smallvec::smallvec;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

use super::{Frame, FrameReader, Header, Kind, Outgoing, ReadError};
use crate::peer::acquaintances::Unacquainted;
use crate::peer::{Options, tls};
use crate::types::NodeId;

/// Identifies the peer protocol.
const MAGIC: [u8; 8] = *b"flashpee";
/// Version of the protocol after the hello. A newer release may fall back to it for older peers.
const PROTOCOL: u16 = 1;
/// Maximum size of a hello frame, in bytes.
const HELLO_BYTES_MAX: usize = 1024;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Hello {
    pub(crate) magic: [u8; 8],
    pub(crate) protocol: u16,
    pub(crate) cluster: String,
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    /// Data directory instance id of `from`.
    pub(crate) instance: u128,
}

/// Response to a hello that is not accepted.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Dismissal {
    pub(crate) reason: String,
    /// Whether the dialler must exit, because it is retired or registered with a different data directory.
    pub(crate) stranger: bool,
}

/// Error in the hello exchange.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HelloError {
    #[error("the hello timed out after {0:?}")]
    Silent(Duration),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("failed to write the hello: {0}")]
    Write(#[from] std::io::Error),
    #[error("the peer closed the connection before the hello")]
    Closed,
    #[error("the peer uses a different protocol: {0}")]
    Foreign(String),
    #[error("rejected by the peer: {0}")]
    TurnedAway(String),
    #[error("{0}")]
    Mismatch(String),
    #[error("the peer claims to be node {from} of cluster {cluster:?}, but its certificate does not match")]
    Impostor { from: NodeId, cluster: String },
    #[error(transparent)]
    Unproven(#[from] tls::Unproven),
    #[error(transparent)]
    Unacquainted(#[from] Unacquainted),
}

/// A connection that has completed the hello.
#[derive(Debug)]
pub(crate) struct Greeted<R, W> {
    /// The node at the other end.
    pub(crate) node: NodeId,
    pub(crate) reader: FrameReader<R>,
    pub(crate) writer: W,
}

/// Performs the hello with node `to` on an outgoing connection.
pub(crate) async fn greet<R, W>(
    mut reader: FrameReader<R>,
    mut writer: W,
    options: &Options,
    to: NodeId,
) -> Result<Greeted<R, W>, HelloError>
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    reader.limit(HELLO_BYTES_MAX);
    let hello = Hello {
        magic: MAGIC,
        protocol: PROTOCOL,
        cluster: options.cluster.clone(),
        from: options.node,
        to,
        instance: options.acquaintances.own(),
    };
    write(&mut writer, Kind::Hello, codec::encode(&hello)).await?;
    let answer = reader.next().await?.ok_or(HelloError::Closed)?;
    let welcome = match answer.header.kind {
        Kind::Welcome => welcomed(&answer, &hello)?,
        Kind::TurnedAway => return Err(turned_away(&answer, options)),
        kind => return Err(HelloError::Foreign(format!("unexpected first frame {kind:?}"))),
    };
    options.acquaintances.meet(welcome.from, welcome.instance).await?;
    let node = welcome.from;
    reader.limit(options.frame_bytes_max);
    Ok(Greeted { node, reader, writer })
}

/// Reads the hello on an incoming connection, then welcomes or rejects the peer. A peer whose certificate
/// does not name the node id that it claims gets no response.
pub(crate) async fn admit<R, W>(
    mut reader: FrameReader<R>,
    mut writer: W,
    options: &Options,
    certificate: Option<&CertificateDer<'_>>,
) -> Result<Greeted<R, W>, HelloError>
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    reader.limit(HELLO_BYTES_MAX);
    let first = reader.next().await?.ok_or(HelloError::Closed)?;
    let hello = heard(&first)?;
    if certificate.is_some_and(|shown| !tls::names(shown, &options.cluster, hello.from)) {
        return Err(HelloError::Impostor { from: hello.from, cluster: options.cluster.clone() });
    }
    if let Err(error) = agree(&hello, options).await {
        let stranger = matches!(&error, HelloError::Unacquainted(why) if why.is_final());
        let dismissal = Dismissal { reason: error.to_string(), stranger };
        write(&mut writer, Kind::TurnedAway, codec::encode(&dismissal)).await?;
        writer.shutdown().await?;
        return Err(error);
    }
    let instance = options.acquaintances.own();
    let welcome = Hello { from: hello.to, to: hello.from, instance, ..hello };
    write(&mut writer, Kind::Welcome, codec::encode(&welcome)).await?;
    reader.limit(options.frame_bytes_max);
    Ok(Greeted { node: welcome.to, reader, writer })
}

async fn agree(hello: &Hello, options: &Options) -> Result<(), HelloError> {
    match mismatch(hello, options) {
        Some(mismatch) => Err(HelloError::Mismatch(mismatch)),
        None => Ok(options.acquaintances.meet(hello.from, hello.instance).await?),
    }
}

fn heard(frame: &Frame) -> Result<Hello, HelloError> {
    if frame.header.kind != Kind::Hello {
        return Err(HelloError::Foreign(format!("unexpected first frame {:?}", frame.header.kind)));
    }
    let hello: Hello = codec::decode(&frame.body).map_err(|error| HelloError::Foreign(error.to_string()))?;
    match hello.magic {
        MAGIC => Ok(hello),
        magic => Err(HelloError::Foreign(format!("unexpected magic bytes {}", magic.escape_ascii()))),
    }
}

/// Describes a protocol, cluster or node id mismatch. Both sides log the message, so it names both nodes.
fn mismatch(hello: &Hello, options: &Options) -> Option<String> {
    let Options { cluster, node, .. } = options;
    let Hello { from, to, protocol, .. } = hello;
    if *protocol != PROTOCOL {
        return Some(format!(
            "node {from} speaks protocol {protocol}, node {node} speaks protocol {PROTOCOL}"
        ));
    }
    if hello.cluster != *cluster {
        let theirs = &hello.cluster;
        return Some(format!(
            "node {from} belongs to cluster {theirs:?}, node {node} to cluster {cluster:?}"
        ));
    }
    if to != node {
        return Some(format!(
            "node {from} dialled node {to} and reached node {node}: check the address of node {to}"
        ));
    }
    (from == node).then(|| format!("node {from} dialled itself, or another node has its id"))
}

fn welcomed(answer: &Frame, hello: &Hello) -> Result<Hello, HelloError> {
    let welcome: Hello =
        codec::decode(&answer.body).map_err(|error| HelloError::Foreign(error.to_string()))?;
    let expected = Hello { from: hello.to, to: hello.from, instance: welcome.instance, ..hello.clone() };
    if welcome == expected {
        return Ok(welcome);
    }
    Err(HelloError::Mismatch(format!("sent {hello:?} but received {welcome:?}")))
}

/// Converts a rejection into an error, and evicts this node if the rejection is permanent.
fn turned_away(answer: &Frame, options: &Options) -> HelloError {
    match codec::decode::<Dismissal>(&answer.body) {
        Ok(Dismissal { reason, stranger }) => {
            if stranger {
                options.acquaintances.disown(&reason);
            }
            HelloError::TurnedAway(reason)
        }
        Err(error) => HelloError::TurnedAway(format!("the reason cannot be decoded: {error}")),
    }
}

async fn write<W: AsyncWrite + Unpin>(writer: &mut W, kind: Kind, body: Vec<u8>) -> std::io::Result<()> {
    let (head, body) = Outgoing::new(Header::bare(kind, 0), smallvec![Bytes::from(body)]).into_parts();
    let bytes: Vec<u8> = head.into_iter().chain(body.into_iter().flatten()).collect();
    writer.write_all(&bytes).await?;
    writer.flush().await
}
