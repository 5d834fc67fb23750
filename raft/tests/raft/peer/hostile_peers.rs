//! Tests that a node closes a connection that sends invalid or abusive input, and keeps serving other peers.

use std::time::Duration;

use raft::peer::{Error, FrameKind, Options, PeerServer};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use crate::peer::support::node::{
    ANY_PORT, PersistentState, TestNode, call_node_2, client_for_node, listen, start_server,
};
use crate::peer::support::random::SeededRng;
use crate::peer::support::raw_frames::{
    capture_hello_bytes, encode_frame, read_frame, write_and_await_close,
};
use crate::peer::support::request_handler::{ECHO_CALL, HOSTED_SHARD, NEVER_ANSWERED_CALL};
use crate::peer::support::{TEST_TIMEOUT, peer_options, wait_until};

async fn connect(server: &PeerServer) -> TcpStream {
    TcpStream::connect(server.address()).await.unwrap()
}

/// Connects, sends `hello` and waits for the welcome frame.
async fn connect_with_hello(server: &PeerServer, hello: &[u8]) -> TcpStream {
    let mut stream = connect(server).await;
    stream.write_all(hello).await.unwrap();
    let (kind, _, _) = read_frame(&mut stream).await;
    assert_eq!(kind, FrameKind::Welcome as u8);
    stream
}

/// Reads to the end of the stream. Returns `false` if the peer leaves it open.
async fn is_closed_by_peer(stream: &mut TcpStream) -> bool {
    timeout(TEST_TIMEOUT, stream.read_to_end(&mut Vec::new())).await.is_ok()
}

/// Asserts that the server responds to a well-behaved peer.
async fn assert_serves(server: &PeerServer) {
    let peers = client_for_node(peer_options(1), 2, server.address());
    let response = call_node_2(&peers, ECHO_CALL).await;
    assert!(response.is_ok(), "{response:?}");
    peers.shutdown().await;
}

#[tokio::test]
async fn random_bytes_instead_of_hello_are_rejected() {
    let (server, _) = start_server(peer_options(2), ANY_PORT).await;
    for seed in 0..200 {
        let bytes = SeededRng(seed).next_bytes(400);
        let mut stream = connect(&server).await;
        // If the bytes look like the start of a frame, the server waits for the rest until its handshake
        // timeout. Shutting down the write side ends that wait early.
        stream.write_all(&bytes).await.ok();
        stream.shutdown().await.ok();
        assert!(is_closed_by_peer(&mut stream).await, "seed {seed}: {bytes:?}");
    }
    assert_eq!(server.counters().connects(), 0);
    assert_serves(&server).await;
    server.shutdown().await;
}

#[tokio::test]
async fn random_frames_are_answered_or_close_connection() {
    let node = TestNode::start(2, ANY_PORT, PersistentState::default(), &[].into()).await;
    let server = &node.server;
    let hello = capture_hello_bytes(1, 2).await;
    let frame_kinds = [1, 2, 3, 4, 5, 16, 17, 18, 19, 20, 21, 22, 23, 24, 32, 64, 65, 0, 99, 255];
    for seed in 0..400 {
        let mut random = SeededRng(seed);
        let mut stream = connect_with_hello(server, &hello).await;
        for _ in 0..4 {
            let kind = frame_kinds[usize::try_from(random.next()).unwrap() % frame_kinds.len()];
            let body = random.next_bytes(200);
            stream.write_all(&encode_frame(kind, HOSTED_SHARD, random.next(), 50, &body)).await.ok();
        }
        // End with a truncated frame.
        stream.write_all(&encode_frame(32, HOSTED_SHARD, 1, 50, &[0; 100])[..30]).await.ok();
        stream.shutdown().await.ok();
        assert!(is_closed_by_peer(&mut stream).await, "seed {seed}");
    }
    assert_eq!(server.counters().connects(), 400);
    assert!(
        server.counters().protocol_violations() > 300,
        "{} of 400",
        server.counters().protocol_violations()
    );
    assert!(node.storage.log.entries().is_empty());
    assert_serves(server).await;
    node.stop().await;
}

#[tokio::test]
async fn corrupt_hello_does_not_break_server() {
    let (server, _) = start_server(peer_options(2), ANY_PORT).await;
    let hello = capture_hello_bytes(1, 2).await;
    for offset in 4..hello.len() {
        let mut corrupted = hello.clone();
        corrupted[offset] ^= 0x41;
        let mut stream = connect(&server).await;
        stream.write_all(&corrupted).await.unwrap();
        stream.shutdown().await.unwrap();
        assert!(is_closed_by_peer(&mut stream).await, "byte {offset}");
    }
    assert_serves(&server).await;
    server.shutdown().await;
}

#[tokio::test]
async fn invalid_frame_length_closes_connection_immediately() {
    let (server, _) = start_server(peer_options(2), ANY_PORT).await;
    let hello = capture_hello_bytes(1, 2).await;
    for length in [0_u32, 14, (8 << 20) + 1, u32::MAX] {
        let mut stream = connect_with_hello(&server, &hello).await;
        let received = write_and_await_close(&mut stream, &length.to_le_bytes()).await;
        assert!(received.is_empty());
    }
    assert_eq!(server.counters().protocol_violations(), 4);
    assert_serves(&server).await;
    server.shutdown().await;
}

#[tokio::test]
async fn silent_peer_is_closed_at_hello_timeout() {
    let options = Options { connect_timeout: Duration::from_millis(500), ..peer_options(2) };
    let (server, _) = start_server(options, ANY_PORT).await;
    let started_at = Instant::now();
    let mut silent = connect(&server).await;
    write_and_await_close(&mut silent, &[]).await;
    assert!(started_at.elapsed() >= Duration::from_millis(400), "{:?}", started_at.elapsed());
    let mut slow = connect(&server).await;
    write_and_await_close(&mut slow, &[40, 0, 0]).await;
    assert_eq!(server.counters().connect_failures(), 2);
    server.shutdown().await;
}

#[tokio::test]
async fn idle_peer_is_closed_after_hello() {
    let (server, _) = start_server(peer_options(2), ANY_PORT).await;
    let mut stream = connect_with_hello(&server, &capture_hello_bytes(1, 2).await).await;
    write_and_await_close(&mut stream, &[]).await;
    assert_eq!(server.counters().disconnects(), 1);
    server.shutdown().await;
}

#[tokio::test]
async fn connection_limit_is_enforced_and_released() {
    let (server, _) =
        start_server(Options { incoming_connections_max: 3, ..peer_options(2) }, ANY_PORT).await;
    let hello = capture_hello_bytes(1, 2).await;
    let mut open_connections = Vec::new();
    for _ in 0..3 {
        open_connections.push(connect_with_hello(&server, &hello).await);
    }
    let mut fourth = connect(&server).await;
    assert!(write_and_await_close(&mut fourth, &[]).await.is_empty());
    assert_eq!(server.counters().connect_failures(), 1);
    drop(open_connections);
    wait_until("all slots are released", async || server.counters().disconnects() == 3).await;
    assert_serves(&server).await;
    server.shutdown().await;
}

#[tokio::test]
async fn peer_that_never_reads_is_throttled_and_closed() {
    let options =
        Options { calls_in_flight_max: 4, write_timeout: Duration::from_millis(500), ..peer_options(2) };
    let (server, handler) = start_server(options, ANY_PORT).await;
    let mut stream = connect_with_hello(&server, &capture_hello_bytes(1, 2).await).await;
    let request = encode_frame(32, 0, 1, 60_000, &[&[ECHO_CALL.0][..], &[7; 1 << 20]].concat());
    let flood = async { while stream.write_all(&request).await.is_ok() {} };
    let flood_result = timeout(TEST_TIMEOUT, flood).await;
    assert!(flood_result.is_ok(), "the server closes a connection that it cannot write to");
    assert!(handler.peak_running_call_count() <= 4);
    assert_serves(&server).await;
    server.shutdown().await;
}

#[tokio::test]
async fn invalid_response_closes_client_connection() {
    let listener = listen(ANY_PORT).await;
    let address = listener.local_addr().unwrap();
    let hello = capture_hello_bytes(1, 2).await;
    let welcome = {
        let (server, _) = start_server(peer_options(2), ANY_PORT).await;
        let mut stream = connect(&server).await;
        stream.write_all(&hello).await.unwrap();
        let (_, _, body) = read_frame(&mut stream).await;
        server.shutdown().await;
        let release_mark = 8;
        encode_frame(FrameKind::Welcome as u8, release_mark, 0, 0, &body)
    };
    let responses = [
        encode_frame(32, 0, 1, 0, b"a call"),
        encode_frame(65, 0, 1, 0, b"\x01\xff"),
        vec![255; 30],
        vec![1, 2, 3],
    ];
    let fake_server = tokio::spawn(async move {
        for response in responses {
            let (mut stream, _) = listener.accept().await.unwrap();
            read_frame(&mut stream).await;
            stream.write_all(&welcome).await.unwrap();
            while let (kind, id, _) = read_frame(&mut stream).await
                && kind == FrameKind::Ping as u8
            {
                stream.write_all(&encode_frame(FrameKind::Pong as u8, 0, id, 0, &[])).await.unwrap();
            }
            stream.write_all(&response).await.unwrap();
            stream.shutdown().await.unwrap();
        }
    });
    let peers = client_for_node(peer_options(1), 2, address);
    for _ in 0..4 {
        let mut outcome = None;
        wait_until("a call reaches the server", async || {
            outcome = call_node_2(&peers, NEVER_ANSWERED_CALL).await.err();
            !matches!(outcome, Some(Error::Unreachable { .. }))
        })
        .await;
        let error = outcome.unwrap();
        assert!(matches!(error, Error::ConnectionLost { .. }) && error.is_outcome_unknown(), "{error}");
    }
    assert_eq!(peers.counters().protocol_violations(), 3, "the last response is truncated, not malformed");
    peers.shutdown().await;
    fake_server.await.unwrap();
}
