//! Refuses peers of releases before 0.7.0. Nodes no longer work around the calls that those lack.
//!
//! A hello of 0.7.0 looks like an older one, so the dialler asks such a peer for its rules before it uses the connection.
//! The acceptor cannot ask, and goes by the result of its own last dial.

use std::time::Duration;

use primitives::codec;
use tokio::io::{AsyncRead, AsyncWrite};

use super::hello::write_hello_frame;
use super::{EstablishedConnection, FrameHeader, FrameKind, HelloError};
use crate::peer::{CallKind, PeerRefusal};

/// The rules of 0.7.0.
const RULES_MIN: u16 = 7;

/// Fails if the peer's release is too old. The connection must have no other request in flight.
pub(crate) async fn check_release<R, W>(
    connection: &mut EstablishedConnection<R, W>,
    timeout: Duration,
) -> Result<(), HelloError>
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    if connection.is_release_known {
        return Ok(());
    }

    let call = FrameHeader::new(FrameKind::Call, 0, u64::MAX, timeout);
    write_hello_frame(&mut connection.writer, call, vec![CallKind::SUPPORTED_RULES.0]).await?;

    let rules: u16 = loop {
        let frame = connection.reader.next().await?.ok_or(HelloError::Closed)?;
        let invalid = |error: codec::Error| HelloError::WrongProtocol(error.to_string());
        match frame.header.kind {
            FrameKind::Response => break codec::decode(&frame.body).map_err(invalid)?,
            FrameKind::Refusal => match codec::decode(&frame.body).map_err(invalid)? {
                // Release 0.1.0 lacks the call.
                PeerRefusal::UnknownCallKind => break 1,
                refusal => return Err(HelloError::Rejected(refusal.to_string())),
            },
            _ => {}
        }
    };
    if rules < RULES_MIN { Err(HelloError::Outdated(OutdatedPeer(connection.node))) } else { Ok(()) }
}

/// Both nodes log this, so it must make sense on either.
#[derive(Debug, thiserror::Error)]
#[error(
    "node {0} runs a release before 0.7.0, which later releases refuse; upgrade every node to 0.7.0 first, or stop all \
     nodes and start them with the new release"
)]
pub struct OutdatedPeer(pub crate::types::NodeId);
