//! Checks that a new connection carries full packets.
//!
//! A link with a wrong MTU passes handshakes, pings and heartbeats, and stalls at the first large message. Without this
//! check it would look healthy again after each reconnection.

use bytes::Bytes;
use smallvec::SmallVec;
use tokio::io::{AsyncRead, AsyncWrite};

use super::hello::write_hello_frame;
use super::{EstablishedConnection, FrameBody, FrameHeader, FrameKind, HelloError};

/// More than a jumbo frame of Ethernet holds.
static PADDING: [u8; 9_216] = [0; _];
/// The id of the padded ping. Other pings have the connection's age as their id.
const PING_ID: u64 = u64::MAX;

/// Sends a padded ping and waits for its pong.
pub(crate) async fn check_full_packets<R, W>(
    connection: &mut EstablishedConnection<R, W>,
) -> Result<(), HelloError>
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    let ping = FrameHeader::without_shard_or_deadline(FrameKind::Ping, PING_ID);
    write_hello_frame(&mut connection.writer, ping, PADDING.to_vec()).await?;

    // The peer sends other pongs while it has only a part of the ping.
    while connection.reader.next().await?.ok_or(HelloError::Closed)?.header.request_id != PING_ID {}
    Ok(())
}

/// Returns the body of the pong for a ping, so that the way back is checked too.
pub(crate) fn pong_body(ping_body: &[u8]) -> FrameBody {
    if ping_body.is_empty() { FrameBody::new() } else { SmallVec::from([Bytes::from_static(&PADDING)]) }
}
