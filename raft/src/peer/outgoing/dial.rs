//! Opens a connection to another node: connects, runs the TLS handshake if TLS is configured, and exchanges
//! the hello messages in which both nodes identify themselves.

use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use crate::peer::stream::{
    EstablishedConnection, FrameReader, HelloError, ReadError, check_full_packets, check_release, send_hello,
};
use crate::peer::tls::HandshakeError;
use crate::peer::{Options, SplitStream, TrafficCounters};
use crate::types::NodeId;

#[derive(Debug, thiserror::Error)]
pub(crate) enum DialError {
    #[error("connecting to {address} failed: {error}")]
    Connect { address: Arc<str>, error: std::io::Error },
    #[error("connecting to {address} timed out after {after:?}")]
    Timeout { address: Arc<str>, after: std::time::Duration },
    #[error("cannot authenticate the peer at {address}: {error}")]
    Tls { address: Arc<str>, error: HandshakeError },
    #[error("hello with the peer at {address} failed: {error}")]
    Hello { address: Arc<str>, error: HelloError },
    #[error(
        "the peer at {address} answered a small message but not a large one; check the link's MTU and packet loss"
    )]
    LargeMessageLost { address: Arc<str> },
}

impl DialError {
    pub(super) fn is_timeout(&self) -> bool {
        matches!(self, DialError::Timeout { .. } | DialError::LargeMessageLost { .. })
    }

    /// Returns whether the host refused the connection, meaning that no process listens there.
    pub(super) fn is_connection_refused(&self) -> bool {
        matches!(self, DialError::Connect { error, .. } if error.kind() == std::io::ErrorKind::ConnectionRefused)
    }
}

/// An outgoing connection that has completed the hello exchange.
pub(super) type DialledConnection =
    EstablishedConnection<Box<dyn AsyncRead + Send + Unpin>, Box<dyn AsyncWrite + Send + Unpin>>;

/// Connects to `node`, and runs the TLS handshake. The caller must apply a timeout.
pub(crate) async fn open_stream(
    options: &Options,
    node: NodeId,
    address: &Arc<str>,
) -> Result<SplitStream, DialError> {
    let stream = options.transport.dial(address).await;
    let stream = stream.map_err(|error| DialError::Connect { address: address.clone(), error })?;

    let Some(tls) = &options.tls else { return Ok(stream) };
    let secured = tls.connect(stream, &options.cluster_name, node).await;
    secured.map_err(|error| DialError::Tls { address: address.clone(), error })
}

/// Connects to `node` at `address` within `Options::connect_timeout`.
pub(super) async fn dial(
    options: &Options,
    node: NodeId,
    address: &Arc<str>,
    counters: Arc<TrafficCounters>,
) -> Result<DialledConnection, DialError> {
    let connect_timeout = options.connect_timeout;
    let dialling = async {
        let SplitStream { reader, writer } = open_stream(options, node, address).await?;

        let reader = FrameReader::new(reader, options.frame_bytes_max, counters);
        let greeting = async {
            let mut established = send_hello(reader, writer, options, node).await?;
            check_release(&mut established, connect_timeout).await?;
            Ok(established)
        };
        greeting.await.map_err(|error| match &error {
            HelloError::Read(ReadError::Io(io_error))
                if let Some(rejection) = HandshakeError::from_alert(io_error) =>
            {
                DialError::Tls { address: address.clone(), error: rejection }
            }
            _ => DialError::Hello { address: address.clone(), error },
        })
    };

    let result = timeout(connect_timeout, dialling)
        .await
        .unwrap_or_else(|_| Err(DialError::Timeout { address: address.clone(), after: connect_timeout }));

    let dispute = if let Err(DialError::Hello { error, .. }) = &result { error.dispute() } else { None };
    options.peer_registry.set_dispute(node, dispute);
    result
}

/// Like [`dial`], after a connection was lost. The new one is used only if the link carries full packets.
pub(super) async fn redial(
    options: &Options,
    node: NodeId,
    address: &Arc<str>,
    counters: Arc<TrafficCounters>,
) -> Result<DialledConnection, DialError> {
    let mut connection = dial(options, node, address, counters).await?;

    let silence_max = options.ping_interval * options.silent_intervals_max;
    match timeout(silence_max, check_full_packets(&mut connection)).await {
        Ok(Ok(())) => Ok(connection),
        Ok(Err(error)) => Err(DialError::Hello { address: address.clone(), error }),
        Err(_) => Err(DialError::LargeMessageLost { address: address.clone() }),
    }
}
