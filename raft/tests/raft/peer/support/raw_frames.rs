//! Byte-level access to the peer protocol.

use std::time::Duration;

use raft::peer::{CallKind, PeerPool};
use raft::types::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, timeout};

use super::{TEST_TIMEOUT, peer_options};

/// Captures the handshake frame (`Hello`) that node `from` sends to node `to`, using a plain TCP listener.
pub(crate) async fn capture_hello_bytes(from: NodeId, to: NodeId) -> Vec<u8> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let peers = PeerPool::new(peer_options(from), [(to, address)]);
    let peer_call =
        peers.call(to, 0, CallKind(0), bytes::Bytes::new(), Instant::now() + Duration::from_millis(400));
    let hello_capture = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        let length = stream.read_u32_le().await.unwrap();
        let mut hello = length.to_le_bytes().to_vec();
        hello.resize(4 + length as usize, 0);
        stream.read_exact(&mut hello[4..]).await.unwrap();
        hello
    };
    let (_, hello) = tokio::join!(peer_call, hello_capture);
    peers.shutdown().await;
    hello
}

/// Encodes a frame in the format described in `raft/src/peer/stream/frame.rs`.
pub(crate) fn encode_frame(kind: u8, shard: u16, request_id: u64, time_left_ms: u32, body: &[u8]) -> Vec<u8> {
    let mut bytes = (15 + u32::try_from(body.len()).unwrap()).to_le_bytes().to_vec();
    bytes.push(kind);
    bytes.extend_from_slice(&shard.to_le_bytes());
    bytes.extend_from_slice(&request_id.to_le_bytes());
    bytes.extend_from_slice(&time_left_ms.to_le_bytes());
    bytes.extend_from_slice(body);
    bytes
}

/// Reads one frame and returns its kind, request id and body.
pub(crate) async fn read_frame(stream: &mut TcpStream) -> (u8, u64, Vec<u8>) {
    let reading = async {
        let length = stream.read_u32_le().await.unwrap();
        let mut frame = vec![0; length as usize];
        stream.read_exact(&mut frame).await.unwrap();
        (frame[0], u64::from_le_bytes(frame[3..11].try_into().unwrap()), frame[15..].to_vec())
    };
    timeout(TEST_TIMEOUT, reading).await.expect("a frame arrives before the timeout")
}

/// Writes `bytes`, waits until the peer closes the connection and returns everything that it sent.
pub(crate) async fn write_and_await_close(stream: &mut TcpStream, bytes: &[u8]) -> Vec<u8> {
    // The write may fail partway, because the peer closes as soon as it detects an error.
    let written = stream.write_all(bytes).await;
    let mut received = Vec::new();
    let closed = timeout(TEST_TIMEOUT, stream.read_to_end(&mut received)).await;
    assert!(closed.is_ok(), "the peer left the connection open after {} bytes ({written:?})", bytes.len());
    received
}
