//! Client and server sides of the TLS handshake between nodes.

use std::sync::Arc;
use std::time::Duration;

use rustls::client::Resumption;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::sign::SingleCertAndKey;
use rustls::time_provider::TimeProvider;
use rustls::version::TLS13;
use rustls::{ClientConfig, ServerConfig};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy, join, sink, split};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::credentials::crypto_provider;
use super::verifier::NodeCertVerifier;
use super::{Credentials, HandshakeError};
use crate::peer::SplitStream;
use crate::types::NodeId;

/// ALPN protocol id of connections between nodes. A node's HTTP listener may use the same certificate as its
/// peer listener, so an attacker could redirect a connection from one to the other. With this id, the
/// handshake of a redirected connection fails.
const ALPN_PROTOCOL: &[u8] = b"flashsale-peer";
/// Time and byte limits for draining a connection after a failed handshake.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(100);
const DRAIN_BYTES_MAX: u64 = 4_096;

/// Mutual TLS for peer connections.
///
/// Credentials are read for each new connection, so a rotation does not affect existing connections. Session
/// resumption is disabled: nodes reconnect rarely, and a session ticket could admit a peer whose credentials
/// are no longer trusted.
#[derive(Clone, Debug)]
pub struct Tls {
    credentials: watch::Receiver<Arc<Credentials>>,
}

impl Tls {
    /// Creates a handle that always uses the latest value of `credentials`.
    pub fn new(credentials: watch::Receiver<Arc<Credentials>>) -> Tls {
        Tls { credentials }
    }

    /// Performs the client handshake and verifies that the peer is `node` of `cluster`. An unverified peer
    /// receives only the start of the handshake. The caller must apply a timeout.
    pub(crate) async fn connect(
        &self,
        stream: SplitStream,
        cluster: &str,
        node: NodeId,
    ) -> Result<SplitStream, HandshakeError> {
        let connector = TlsConnector::from(Arc::new(self.client_config(cluster, node)));
        // rustls requires a server name. It is not sent, and `NodeCertVerifier` ignores it.
        let name = ServerName::try_from("node").expect("valid DNS name");
        let SplitStream { reader, writer } = stream;
        Ok(split_stream(connector.connect(name, join(reader, writer)).await?))
    }

    /// Performs the server handshake and returns the stream with the peer's CA-verified certificate. An
    /// unverified peer receives only handshake messages. The caller must apply a timeout.
    pub(crate) async fn accept(
        &self,
        stream: SplitStream,
    ) -> Result<(SplitStream, CertificateDer<'static>), HandshakeError> {
        let acceptor = TlsAcceptor::from(Arc::new(self.server_config()));
        let SplitStream { reader, writer } = stream;
        let encrypted = match acceptor.accept(join(reader, writer)).into_fallible().await {
            Ok(encrypted) => encrypted,
            Err((error, stream)) => {
                drain_and_close(stream).await;
                return Err(error.into());
            }
        };
        let (_, connection) = encrypted.get_ref();
        let certificate =
            connection.peer_certificates().and_then(<[_]>::first).ok_or(HandshakeError::NoCertificate)?;
        let certificate = certificate.clone();
        Ok((split_stream(encrypted), certificate))
    }

    fn client_config(&self, cluster: &str, node: NodeId) -> ClientConfig {
        let credentials = Arc::clone(&self.credentials.borrow());
        let Credentials { certified_key, authorities, .. } = &*credentials;
        let cluster = cluster.to_owned();
        let trusted_roots = Arc::clone(authorities);
        let provider = crypto_provider();
        let verifier =
            NodeCertVerifier { cluster, node, trusted_roots, crypto_provider: Arc::clone(&provider) };
        let mut config = ClientConfig::builder_with_details(provider, Arc::new(WallClock))
            .with_protocol_versions(&[&TLS13])
            .expect("ring supports TLS 1.3")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(certified_key))));
        config.alpn_protocols = vec![ALPN_PROTOCOL.to_vec()];
        config.enable_sni = false;
        config.resumption = Resumption::disabled();
        config
    }

    fn server_config(&self) -> ServerConfig {
        let credentials = Arc::clone(&self.credentials.borrow());
        let Credentials { certified_key, client_verifier, .. } = &*credentials;
        let mut config = ServerConfig::builder_with_details(crypto_provider(), Arc::new(WallClock))
            .with_protocol_versions(&[&TLS13])
            .expect("ring supports TLS 1.3")
            .with_client_cert_verifier(Arc::clone(client_verifier))
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(certified_key))));
        config.alpn_protocols = vec![ALPN_PROTOCOL.to_vec()];
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        config
    }
}

/// Briefly drains the stream before closing it. Closing with unread data resets the connection, which could
/// discard the alert that explains the rejection to the peer.
async fn drain_and_close(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    let drain = async {
        stream.shutdown().await?;
        copy(&mut stream.take(DRAIN_BYTES_MAX), &mut sink()).await
    };
    // Best effort: the peer may never close its side.
    drop(timeout(DRAIN_TIMEOUT, drain).await);
}

fn split_stream(encrypted: impl AsyncRead + AsyncWrite + Send + 'static) -> SplitStream {
    let (reader, writer) = split(encrypted);
    SplitStream { reader: Box::new(reader), writer: Box::new(writer) }
}

/// Checks certificate validity against the same wall clock as the rest of the node.
#[derive(Debug)]
struct WallClock;

impl TimeProvider for WallClock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(telemetry::wall_clock::now()))
    }
}
