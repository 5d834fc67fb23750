//! Runs a sale over TLS while leaders are killed and the CA is rotated, and checks that untrusted peers
//! receive no data.

use std::path::Path;
use std::time::{Duration, Instant};

use cluster::{
    AvailabilityProbe, BuyerLoad, Cluster, ClusterSettings, LoadProfile, NODE_IDS, Product,
    run_certs_command, tls_connector,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

const STOCK: u64 = 400;
const TIMEOUT: Duration = Duration::from_secs(20);

/// Connects to node 2's peer port, with `client_cert_and_key` as the client certificate and key. Returns all
/// bytes that the node sends.
async fn probe_peer_port(cluster: &Cluster, client_cert_and_key: Option<[&Path; 2]>) -> Vec<u8> {
    let connector =
        tls_connector(&cluster.certificate_path("ca.crt"), client_cert_and_key, &[b"flashsale-peer"]);
    let peer_address = cluster.ports.peer_address(2);
    let stream = TcpStream::connect(peer_address).await.expect("node is listening");
    let mut stream =
        connector.connect(peer_address.ip().into(), stream).await.expect("node certificate is trusted");
    let mut received = Vec::new();
    // Send only the start of a frame. A node that trusts the certificate waits for the rest until the peer
    // protocol's handshake times out.
    stream.write_all(&[100, 0, 0, 0, 1]).await.ok();
    timeout(TIMEOUT, stream.read_to_end(&mut received)).await.expect("node closes the connection").ok();
    received
}

async fn assert_untrusted_peers_rejected(cluster: &Cluster, untrusted_cert_and_key: [&Path; 2]) {
    assert_eq!(
        probe_peer_port(cluster, None).await,
        b"",
        "a peer without a certificate must receive nothing"
    );
    assert_eq!(
        probe_peer_port(cluster, Some(untrusted_cert_and_key)).await,
        b"",
        "a peer with an untrusted certificate must receive nothing"
    );
    let mut plaintext_stream =
        TcpStream::connect(cluster.ports.peer_address(2)).await.expect("node is listening");
    plaintext_stream
        .write_all(b"\x64\0\0\0\x01 a plaintext frame instead of a TLS hello")
        .await
        .expect("write to peer port");
    let mut received = Vec::new();
    timeout(TIMEOUT, plaintext_stream.read_to_end(&mut received))
        .await
        .expect("node closes the connection")
        .ok();
    assert!(received.len() <= 7, "expected at most a TLS alert: {received:?}");
    cluster.nodes[1].wait_for_log("rejected a connection").await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn sale_survives_leader_kills_and_ca_rotation() {
    let mut cluster = Cluster::start(ClusterSettings { has_tls: true, ..ClusterSettings::default() }).await;
    let other_ca_dir = cluster.file_path("other");
    run_certs_command(&cluster.config_path(), &["--out", other_ca_dir.to_str().expect("valid UTF-8")]);
    let [certificate, key] = ["node-1.crt", "node-1.key"].map(|name| other_ca_dir.join(name));
    assert_untrusted_peers_rejected(&cluster, [&certificate, &key]).await;

    let (old_certificate, old_key) = (cluster.file_path("old.crt"), cluster.file_path("old.key"));
    std::fs::copy(cluster.certificate_path("node-1.crt"), &old_certificate).expect("copy file");
    std::fs::copy(cluster.certificate_path("node-1.key"), &old_key).expect("copy file");

    let mut availability_probe = AvailabilityProbe::start(&cluster).await;
    let load =
        BuyerLoad::start_with_stock_sampling(&cluster, Product::new("shoe", STOCK), LoadProfile::default())
            .await;
    for certificate_flag in ["--new-ca", "--renew", "--drop-old-ca"] {
        load.wait_for_reserved_units(50).await;
        cluster.change_certificates(&[certificate_flag]).await;
        let leader = cluster.leader_of(&load.current_product()).await;
        cluster.kill(&[leader]);
        availability_probe.assert_recovers(Instant::now()).await;
        load.wait_for_reserved_units(1).await;
        cluster.start_and_wait(&[leader]).await;
    }
    load.wait_for_reserved_units(50).await;
    assert_untrusted_peers_rejected(&cluster, [&old_certificate, &old_key]).await;
    assert_eq!(cluster.running_nodes(), NODE_IDS);
    load.stop_and_check(&cluster).await;
}
