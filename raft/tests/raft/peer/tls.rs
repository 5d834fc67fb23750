//! Tests mutual TLS between nodes. An unauthenticated peer must receive no protocol data.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use raft::peer::{Credentials, Options, PeerPool, Tls, tls};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::watch;

use crate::peer::support::certificate_authority::TestCa;
use crate::peer::support::node::{ANY_PORT, client_for_node, listen, start_server};
use crate::peer::support::raw_frames::{capture_hello_bytes, write_and_await_close};
use crate::peer::support::request_handler::ECHO_CALL;
use crate::peer::support::tls_probe::{probe_as_client, probe_as_server};
use crate::peer::support::{CALL_TIMEOUT_MS, deadline_in_ms, peer_options, wait_until};

/// Bytes that appear in every hello, the message with which a node identifies itself on a new connection.
const HELLO_MAGIC: &[u8] = b"flashpee";

fn contains_bytes(bytes: &[u8], needle: &[u8]) -> bool {
    bytes.windows(needle.len()).any(|window| window == needle)
}

async fn call_echo(peers: &PeerPool, node: u64) -> Result<(), String> {
    let result =
        peers.call(node, 0, ECHO_CALL, Bytes::from_static(b"secret"), deadline_in_ms(CALL_TIMEOUT_MS)).await;
    result.map(drop).map_err(|error| error.to_string())
}

/// Copies bytes in one direction and records them in `captured`.
async fn relay(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, captured: &Mutex<Vec<u8>>) {
    let mut bytes = [0; 4096];
    while let Ok(read @ 1..) = from.read(&mut bytes).await {
        captured.lock().unwrap().extend_from_slice(&bytes[..read]);
        if to.write_all(&bytes[..read]).await.is_err() {
            break;
        }
    }
}

/// One step of a CA rotation. Returns a node's credentials given the old CA, the new CA and the node id.
type RotationStep = fn(&TestCa, &TestCa, u64) -> Arc<Credentials>;

#[tokio::test]
async fn traffic_between_nodes_is_encrypted() {
    let ca = TestCa::new("ours");
    let (server, _) = start_server(ca.tls_peer_options(2), ANY_PORT).await;
    let (listener, target) = (listen(ANY_PORT).await, server.address());
    let (relay_address, captured) = (listener.local_addr().unwrap(), Arc::<Mutex<Vec<u8>>>::default());
    let relay_capture = Arc::clone(&captured);
    let relay_task = tokio::spawn(async move {
        let (client_stream, _) = listener.accept().await.unwrap();
        let server_stream = TcpStream::connect(target).await.unwrap();
        let ((from_client, to_client), (from_server, to_server)) =
            (client_stream.into_split(), server_stream.into_split());
        tokio::join!(
            relay(from_client, to_server, &relay_capture),
            relay(from_server, to_client, &relay_capture)
        );
    });
    let peers = client_for_node(ca.tls_peer_options(1), 2, relay_address);
    assert_eq!(call_echo(&peers, 2).await, Ok(()));
    let captured = captured.lock().unwrap().clone();
    assert!(
        captured.len() > 1_000
            && !contains_bytes(&captured, HELLO_MAGIC)
            && !contains_bytes(&captured, b"secret")
    );
    peers.shutdown().await;
    server.shutdown().await;
    relay_task.await.unwrap();
}

#[tokio::test]
async fn client_with_wrong_certificate_receives_nothing() {
    let (ca, other_ca) = (TestCa::new("ours"), TestCa::new("another"));
    let (server, _) = start_server(ca.tls_peer_options(2), ANY_PORT).await;
    let hello = capture_hello_bytes(1, 2).await;
    let cases = [
        ("no certificate", None),
        ("untrusted CA", Some(other_ca.issue_for_node(1))),
        ("expired", Some(ca.issue(&tls::node_uri("test", 1), 2020))),
        ("another node", Some(ca.issue_for_node(3))),
        ("another cluster", Some(ca.issue(&tls::node_uri("stage", 1), 4000))),
        ("not a node URI", Some(ca.issue("https://node-1.test", 4000))),
    ];
    let case_count = cases.len() as u64;
    for (case, identity) in cases {
        assert_eq!(probe_as_client(server.address(), identity, &hello).await, b"", "{case}");
    }
    let mut plaintext_stream = TcpStream::connect(server.address()).await.unwrap();
    let received = write_and_await_close(&mut plaintext_stream, &hello).await;
    assert!(
        received.len() <= 7 && !received.starts_with(&hello[..1]),
        "expected at most a TLS alert: {received:?}"
    );
    wait_until("all connections are rejected", async || {
        server.counters().connect_failures() == case_count + 1
    })
    .await;
    assert_eq!(server.counters().connects(), 0);
    // The same hello is accepted with the right certificate.
    let welcome = probe_as_client(server.address(), Some(ca.issue_for_node(1)), &hello).await;
    assert!(contains_bytes(&welcome, HELLO_MAGIC));
    server.shutdown().await;
}

#[tokio::test]
async fn server_with_wrong_certificate_receives_nothing() {
    let (ca, other_ca) = (TestCa::new("ours"), TestCa::new("another"));
    let impostors = [
        (other_ca.issue_for_node(2), "not signed by a trusted CA"),
        (ca.issue(&tls::node_uri("test", 2), 2020), "has expired"),
        (ca.issue_for_node(3), "names another node"),
        (ca.issue(&tls::node_uri("stage", 2), 4000), "names another node"),
    ];
    for (identity, reason) in impostors {
        let listener = listen(ANY_PORT).await;
        let peers = client_for_node(ca.tls_peer_options(1), 2, listener.local_addr().unwrap());
        let (received, result) = tokio::join!(probe_as_server(&listener, identity), call_echo(&peers, 2));
        let error = result.unwrap_err();
        assert!(received.is_empty() && error.contains(reason), "{reason}: {error}; {received:?}");
        peers.shutdown().await;
    }
    let listener = listen(ANY_PORT).await;
    let peers = client_for_node(ca.tls_peer_options(1), 2, listener.local_addr().unwrap());
    let read_without_tls = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut received = vec![0; 64];
        stream.read_exact(&mut received).await.unwrap();
        received
    };
    let (received, result) = tokio::join!(read_without_tls, call_echo(&peers, 2));
    assert!(!contains_bytes(&received, HELLO_MAGIC) && result.unwrap_err().contains("TLS"));
    peers.shutdown().await;
}

#[tokio::test]
async fn rejected_certificate_is_reported_to_client() {
    let (ca, other_ca) = (TestCa::new("ours"), TestCa::new("another"));
    let (server, _) = start_server(ca.tls_peer_options(2), ANY_PORT).await;
    // Node 1 trusts node 2, but node 2 does not trust node 1.
    let credentials = watch::Sender::new(other_ca.credentials(1, &[&ca]));
    let untrusted_options = Options { tls: Some(Tls::new(credentials.subscribe())), ..peer_options(1) };
    let peers = client_for_node(untrusted_options, 2, server.address());
    let error = call_echo(&peers, 2).await.unwrap_err();
    assert!(error.contains("rejected this node's certificate"), "{error}");
    peers.shutdown().await;
    server.shutdown().await;
}

/// Connects from 127.0.0.2, so that the server sees a different source address than for the other clients.
async fn connect_from_other_ip(server: SocketAddr) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
    socket.connect(server).await.unwrap()
}

#[tokio::test]
async fn stalled_handshakes_do_not_block_other_sources() {
    let ca = TestCa::new("ours");
    let long_timeout = Duration::from_secs(600);
    let server_options =
        Options { pending_handshakes_max: 2, connect_timeout: long_timeout, ..ca.tls_peer_options(2) };
    let (server, _) = start_server(server_options, ANY_PORT).await;
    let address = server.address();
    let silent_connections = [connect_from_other_ip(address).await, connect_from_other_ip(address).await];
    let mut excess_connection = connect_from_other_ip(address).await;
    assert_eq!(write_and_await_close(&mut excess_connection, &[]).await, b"");
    let peers = client_for_node(ca.tls_peer_options(1), 2, address);
    assert_eq!(call_echo(&peers, 2).await, Ok(()));
    drop(silent_connections);
    wait_until("all three handshakes have failed", async || server.counters().connect_failures() == 3).await;
    peers.shutdown().await;
    server.shutdown().await;
}

#[tokio::test]
async fn ca_is_rotated_without_downtime() {
    let (old_ca, new_ca) = (TestCa::new("old"), TestCa::new("new"));
    let credential_senders = [1, 2].map(|node| watch::Sender::new(old_ca.credentials(node, &[])));
    let options_for_node = |node: usize| Options {
        tls: Some(Tls::new(credential_senders[node - 1].subscribe())),
        ..peer_options(node as u64)
    };
    let (server, _) = start_server(options_for_node(2), ANY_PORT).await;
    let long_lived_client = client_for_node(options_for_node(1), 2, server.address());
    let steps: [RotationStep; 3] = [
        |old, new, node| old.credentials(node, &[new]),
        |old, new, node| new.credentials(node, &[old]),
        |_, new, node| new.credentials(node, &[]),
    ];
    for (step, credentials_for_step) in steps.into_iter().enumerate() {
        for node in [2, 1] {
            credential_senders[node - 1].send_replace(credentials_for_step(&old_ca, &new_ca, node as u64));
            let fresh_client = client_for_node(options_for_node(1), 2, server.address());
            assert_eq!(call_echo(&fresh_client, 2).await, Ok(()), "step {step}, node {node}");
            assert_eq!(call_echo(&long_lived_client, 2).await, Ok(()), "step {step}, node {node}");
            fresh_client.shutdown().await;
        }
    }
    credential_senders[0].send_replace(old_ca.credentials(1, &[&new_ca]));
    let old_ca_client = client_for_node(options_for_node(1), 2, server.address());
    assert!(call_echo(&old_ca_client, 2).await.is_err(), "the old CA is no longer trusted");
    assert_eq!(server.counters().connects(), 7, "the first connection stayed open");
    old_ca_client.shutdown().await;
    long_lived_client.shutdown().await;
    server.shutdown().await;
}
