//! Mutual TLS between nodes. An unauthenticated peer receives no protocol data.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::support::authority::Authority;
use crate::support::handler::ECHO;
use crate::support::node::{ANYWHERE, listen, peers, server};
use crate::support::raw::{recorded_hello, write_until_closed};
use crate::support::stranger::{heard, overheard};
use crate::support::{options, until, within_ms};
use bytes::Bytes;
use raft::peer::{Credentials, Options, Peers, Tls, tls};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::watch;
use tokio::time::Instant;

const SOON: u64 = 5_000;
/// Bytes that every hello contains.
const MAGIC: &[u8] = b"flashpee";

fn has(bytes: &[u8], what: &[u8]) -> bool {
    bytes.windows(what.len()).any(|window| window == what)
}

async fn answers(peers: &Peers, node: u64) -> Result<(), String> {
    let answer = peers.call(node, 0, ECHO, Bytes::from_static(b"secret"), within_ms(SOON)).await;
    answer.map(drop).map_err(|error| error.to_string())
}

/// Copies bytes in one direction and records them in `captured`.
async fn carry(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, seen: &Mutex<Vec<u8>>) {
    let mut bytes = [0; 4096];
    while let Ok(read @ 1..) = from.read(&mut bytes).await {
        seen.lock().unwrap().extend_from_slice(&bytes[..read]);
        if to.write_all(&bytes[..read]).await.is_err() {
            break;
        }
    }
}

/// One step of a CA rotation. Returns a node's credentials given the old CA, the new CA and the node id.
type Step = fn(&Authority, &Authority, u64) -> Arc<Credentials>;

#[tokio::test]
async fn nodes_that_know_each_other_talk_and_who_listens_understands_nothing() {
    let authority = Authority::new("ours");
    let (server, _) = server(authority.options(2), ANYWHERE).await;
    let (listener, target) = (listen(ANYWHERE).await, server.address());
    let (wire, seen) = (listener.local_addr().unwrap(), Arc::<Mutex<Vec<u8>>>::default());
    let noted = Arc::clone(&seen);
    let carrying = tokio::spawn(async move {
        let (near, _) = listener.accept().await.unwrap();
        let far = TcpStream::connect(target).await.unwrap();
        let ((near_in, near_out), (far_in, far_out)) = (near.into_split(), far.into_split());
        tokio::join!(carry(near_in, far_out, &noted), carry(far_in, near_out, &noted));
    });
    let peers = peers(authority.options(1), 2, wire);
    assert_eq!(answers(&peers, 2).await, Ok(()));
    let seen = seen.lock().unwrap().clone();
    assert!(seen.len() > 1_000 && !has(&seen, MAGIC) && !has(&seen, b"secret"));
    peers.shutdown().await;
    server.shutdown().await;
    carrying.await.unwrap();
}

#[tokio::test]
async fn who_is_not_the_node_that_it_says_hears_nothing() {
    let (authority, other) = (Authority::new("ours"), Authority::new("another"));
    let (server, _) = server(authority.options(2), ANYWHERE).await;
    let hello = recorded_hello(1, 2).await;
    let strangers = [
        ("no certificate", None),
        ("untrusted CA", Some(other.of_node(1))),
        ("expired", Some(authority.certify(&tls::name("test", 1), 2020))),
        ("another node", Some(authority.of_node(3))),
        ("another cluster", Some(authority.certify(&tls::name("stage", 1), 4000))),
        ("not a node URI", Some(authority.certify("https://node-1.test", 4000))),
    ];
    let count = strangers.len() as u64;
    for (who, shown) in strangers {
        assert_eq!(heard(server.address(), shown, &hello).await, b"", "{who}");
    }
    let mut plain = TcpStream::connect(server.address()).await.unwrap();
    let said = write_until_closed(&mut plain, &hello).await;
    assert!(said.len() <= 7 && !said.starts_with(&hello[..1]), "expected at most a TLS alert: {said:?}");
    until("all connections are rejected", async || server.counters().turned_away() == count + 1).await;
    assert_eq!(server.counters().connected(), 0);
    // The same hello is accepted with the right certificate.
    let welcome = heard(server.address(), Some(authority.of_node(1)), &hello).await;
    assert!(has(&welcome, MAGIC));
    server.shutdown().await;
}

#[tokio::test]
async fn who_is_not_the_node_that_was_dialled_is_told_nothing() {
    let (authority, other) = (Authority::new("ours"), Authority::new("another"));
    let impostors = [
        (other.of_node(2), "not signed by a trusted CA"),
        (authority.certify(&tls::name("test", 2), 2020), "has expired"),
        (authority.of_node(3), "names another node"),
        (authority.certify(&tls::name("stage", 2), 4000), "names another node"),
    ];
    for (shown, why) in impostors {
        let listener = listen(ANYWHERE).await;
        let peers = peers(authority.options(1), 2, listener.local_addr().unwrap());
        let (said, answer) = tokio::join!(overheard(&listener, shown), answers(&peers, 2));
        let error = answer.unwrap_err();
        assert!(said.is_empty() && error.contains(why), "{why}: {error}; {said:?}");
        peers.shutdown().await;
    }
    let listener = listen(ANYWHERE).await;
    let peers = peers(authority.options(1), 2, listener.local_addr().unwrap());
    let plain = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut said = vec![0; 64];
        stream.read_exact(&mut said).await.unwrap();
        said
    };
    let (said, answer) = tokio::join!(plain, answers(&peers, 2));
    assert!(!has(&said, MAGIC) && answer.unwrap_err().contains("TLS"));
    peers.shutdown().await;
}

#[tokio::test]
async fn a_node_that_is_not_believed_is_told_so() {
    let (authority, other) = (Authority::new("ours"), Authority::new("another"));
    let (server, _) = server(authority.options(2), ANYWHERE).await;
    // Node 1 trusts node 2, but node 2 does not trust node 1.
    let credentials = watch::Sender::new(other.credentials(1, &[&authority]));
    let mistaken = Options { tls: Some(Tls::new(credentials.subscribe())), ..options(1) };
    let peers = peers(mistaken, 2, server.address());
    let error = answers(&peers, 2).await.unwrap_err();
    assert!(error.contains("rejected this node's certificate"), "{error}");
    peers.shutdown().await;
    server.shutdown().await;
}

/// Connects from a second loopback address.
async fn from_elsewhere(server: SocketAddr) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
    socket.connect(server).await.unwrap()
}

#[tokio::test]
async fn who_does_not_finish_the_handshake_holds_up_nobody_else() {
    let authority = Authority::new("ours");
    let slow = Duration::from_secs(600);
    let limits = Options { newcomers_max: 2, connect_timeout: slow, ..authority.options(2) };
    let (server, _) = server(limits, ANYWHERE).await;
    let address = server.address();
    let silent = [from_elsewhere(address).await, from_elsewhere(address).await];
    let mut third = from_elsewhere(address).await;
    assert_eq!(write_until_closed(&mut third, &[]).await, b"");
    let (began, peers) = (Instant::now(), peers(authority.options(1), 2, address));
    assert_eq!(answers(&peers, 2).await, Ok(()));
    assert!(began.elapsed() < Duration::from_secs(SOON / 1000));
    drop(silent);
    until("all three handshakes have failed", async || server.counters().turned_away() == 3).await;
    peers.shutdown().await;
    server.shutdown().await;
}

#[tokio::test]
async fn another_ca_takes_over_while_nodes_talk() {
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let shown = [1, 2].map(|node| watch::Sender::new(old.credentials(node, &[])));
    let options =
        |node: usize| Options { tls: Some(Tls::new(shown[node - 1].subscribe())), ..options(node as u64) };
    let (server, _) = server(options(2), ANYWHERE).await;
    let lasting = peers(options(1), 2, server.address());
    let steps: [Step; 3] = [
        |old, new, node| old.credentials(node, &[new]),
        |old, new, node| new.credentials(node, &[old]),
        |_, new, node| new.credentials(node, &[]),
    ];
    for (step, credentials) in steps.into_iter().enumerate() {
        for node in [2, 1] {
            shown[node - 1].send_replace(credentials(&old, &new, node as u64));
            let fresh = peers(options(1), 2, server.address());
            assert_eq!(answers(&fresh, 2).await, Ok(()), "step {step}, node {node}");
            assert_eq!(answers(&lasting, 2).await, Ok(()), "step {step}, node {node}");
            fresh.shutdown().await;
        }
    }
    shown[0].send_replace(old.credentials(1, &[&new]));
    let late = peers(options(1), 2, server.address());
    assert!(answers(&late, 2).await.is_err(), "the old CA is no longer trusted");
    assert_eq!(server.counters().connected(), 7, "the first connection stayed open");
    late.shutdown().await;
    lasting.shutdown().await;
    server.shutdown().await;
}
