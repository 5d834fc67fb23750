//! Runs a sale over TLS while leaders are killed and the CA is rotated, and checks that untrusted peers
//! receive no data.

use std::path::Path;
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use cluster::invariants::{back, check_all};
use cluster::{Cluster, Crowd, Manners, NODES, Product, Pulse, Settings, Watcher, certify, connector};

const STOCK: u64 = 400;
const PATIENCE: Duration = Duration::from_secs(20);

/// Connects to node 2's peer port with the given client certificate and key, and returns all that it sends.
async fn said_to(cluster: &Cluster, own: Option<[&Path; 2]>) -> Vec<u8> {
    let connector = connector(&cluster.certificate("ca.crt"), own, &[b"flashsale-peer"]);
    let node = cluster.ports.peer(2);
    let stream = TcpStream::connect(node).await.expect("node is listening");
    let mut stream = connector.connect(node.ip().into(), stream).await.expect("node certificate is trusted");
    let mut said = Vec::new();
    // Send the start of a frame only. If the certificate is trusted, the node waits for the rest until the
    // hello times out.
    stream.write_all(&[100, 0, 0, 0, 1]).await.ok();
    timeout(PATIENCE, stream.read_to_end(&mut said)).await.expect("node closes the connection").ok();
    said
}

async fn assert_strangers_hear_nothing(cluster: &Cluster, old: [&Path; 2]) {
    let turned_away = |cluster: &Cluster| cluster.nodes[1].said("rejected a connection");
    assert_eq!(said_to(cluster, None).await, b"", "a peer without a certificate must receive nothing");
    assert_eq!(
        said_to(cluster, Some(old)).await,
        b"",
        "a peer with an untrusted certificate must receive nothing"
    );
    let mut plain = TcpStream::connect(cluster.ports.peer(2)).await.expect("node is listening");
    plain.write_all(b"\x64\0\0\0\x01 who is there, and what is on sale?").await.expect("write to peer port");
    let mut said = Vec::new();
    timeout(PATIENCE, plain.read_to_end(&mut said)).await.expect("node closes the connection").ok();
    assert!(said.len() <= 7, "expected at most a TLS alert: {said:?}");
    assert!(turned_away(cluster) > 0);
}

#[tokio::test]
async fn a_sale_over_tls_outlives_its_leaders_and_its_ca() {
    let mut cluster = Cluster::start(Settings { tls: true, ..Settings::default() }).await;
    let other = cluster.file("other");
    certify(&cluster.config(), &["--out", other.to_str().expect("valid UTF-8")]);
    let [certificate, key] = ["node-1.crt", "node-1.key"].map(|name| other.join(name));
    assert_strangers_hear_nothing(&cluster, [&certificate, &key]).await;

    let (old, old_key) = (cluster.file("old.crt"), cluster.file("old.key"));
    std::fs::copy(cluster.certificate("node-1.crt"), &old).expect("copy file");
    std::fs::copy(cluster.certificate("node-1.key"), &old_key).expect("copy file");

    let mut pulse = Pulse::begin(&cluster.api).await;
    let crowd = Crowd::enter(&cluster, Product::new("shoe", STOCK), Manners::default()).await;
    let watcher = Watcher::begin(&cluster, &crowd);
    let mut outages = Vec::new();
    for change in ["--new-ca", "--renew", "--drop-old-ca"] {
        crowd.buys(50).await;
        cluster.change_certificates(&[change]).await;
        let leader = cluster.leader_of(&crowd.product()).await;
        cluster.kill(&[leader]);
        let killed = Instant::now();
        outages.push(back::look(&mut pulse, killed).await);
        crowd.buys(1).await;
        cluster.start_node(leader);
        cluster.ready().await;
    }
    crowd.buys(50).await;
    assert_strangers_hear_nothing(&cluster, [&old, &old_key]).await;
    assert_eq!(cluster.up(), NODES);
    let (deals, samples) = (crowd.leave().await, watcher.end().await);
    check_all(&cluster, &deals, &samples, STOCK, &outages).await;
}
