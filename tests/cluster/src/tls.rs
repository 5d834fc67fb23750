//! TLS helpers for tests: running `flashsale certs`, and a proxy that lets plain HTTP clients reach an HTTPS
//! node.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use rustls::crypto::ring;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};
use tokio_rustls::TlsConnector;

use crate::environment::flashsale_binary;

pub fn run_certs_command(config: &Path, args: &[&str]) {
    let output = Command::new(flashsale_binary())
        .arg("certs")
        .arg("--config")
        .arg(config)
        .args(args)
        .env_clear()
        .output();
    let output = output.expect("binary starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// A plain-to-TLS proxy, stopped on drop.
#[derive(Debug)]
pub(super) struct TlsProxy {
    pub(super) address: SocketAddr,
    task: JoinHandle<()>,
}

impl TlsProxy {
    /// Starts a proxy to `node`. The trusted certificates are read from `ca` for each connection.
    pub(super) fn start(node: SocketAddr, ca: PathBuf) -> TlsProxy {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
        let address = listener.local_addr().expect("listener is bound");
        listener.set_nonblocking(true).expect("socket supports non-blocking mode");
        let listener = TcpListener::from_std(listener).expect("a runtime");
        TlsProxy { address, task: tokio::spawn(accept_connections(listener, node, ca)) }
    }
}

impl Drop for TlsProxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept_connections(listener: TcpListener, node: SocketAddr, ca: PathBuf) {
    let mut connections = JoinSet::new();
    loop {
        let (client, _) = listener.accept().await.expect("accept succeeds");
        while connections.try_join_next().is_some() {}
        let ca = ca.clone();
        // If the upstream connection fails, the client connection is closed too.
        connections.spawn(async move { forward(client, node, &ca).await.ok() });
    }
}

async fn forward(mut client: TcpStream, node: SocketAddr, ca: &Path) -> io::Result<()> {
    client.set_nodelay(true)?;
    let upstream = TcpStream::connect(node).await?;
    upstream.set_nodelay(true)?;
    let connector = tls_connector(ca, None, &[b"http/1.1"]);
    let mut upstream = connector.connect(node.ip().into(), upstream).await?;
    copy_bidirectional(&mut client, &mut upstream).await.map(drop)
}

/// Returns a TLS connector that trusts the certificates in `ca` and offers the ALPN `protocols`. `identity`
/// is an optional client certificate and key.
pub fn tls_connector(ca: &Path, identity: Option<[&Path; 2]>, protocols: &[&[u8]]) -> TlsConnector {
    let certificates = |path: &Path| {
        let parsed = CertificateDer::pem_file_iter(path).expect("file exists");
        parsed.map(|certificate| certificate.expect("a certificate")).collect::<Vec<_>>()
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates(ca));
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions")
        .with_root_certificates(roots);
    let mut config = match identity {
        None => config.with_no_client_auth(),
        Some([certificate, key]) => {
            let key = PemObject::from_pem_file(key).expect("a key");
            config.with_client_auth_cert(certificates(certificate), key).expect("key matches the certificate")
        }
    };
    config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
    TlsConnector::from(Arc::new(config))
}
