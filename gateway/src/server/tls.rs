//! TLS handshake for client connections.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::crypto::ring::{self, Ticketer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{InvalidMessage, ServerConfig};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// Upper bound on the handshake timeout.
const HANDSHAKE_MAX: Duration = Duration::from_secs(5);
/// ALPN protocol ids, in order of preference.
const HTTP2: &[u8] = b"h2";
const HTTP1: &[u8] = b"http/1.1";

/// Response to a client that sends plain HTTP to a TLS port.
const PLAIN: &[u8] = b"HTTP/1.1 400 Bad Request\r\ncontent-type: application/problem+json\r\nconnection: \
     close\r\ncontent-length: 179\r\n\r\n{\"type\":\"/problems/invalid_request\",\"title\":\"The request is malformed\",\"status\":400,\"detail\":\"this port requires HTTPS; use a URL starting with https://\",\"code\":\"invalid_request\"}";

/// TLS 1.2 and 1.3 acceptor for client connections. Clones share their state.
#[derive(Clone)]
pub struct Tls(TlsAcceptor);

impl Tls {
    /// Creates an acceptor that presents the latest value of `certificates` in each handshake.
    ///
    /// Clients can resume sessions for several hours with stateless tickets that only this node can decrypt.
    /// Mobile clients reconnect often, and signing is expensive with some key types.
    pub fn new(certificates: watch::Receiver<Arc<CertifiedKey>>) -> Tls {
        let mut config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()
            .expect("ring supports the default protocol versions")
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(Newest(certificates)));
        config.alpn_protocols = vec![HTTP2.to_vec(), HTTP1.to_vec()];
        config.ticketer = Ticketer::new().expect("the system RNG is available");
        config.send_tls13_tickets = 1;
        Tls(TlsAcceptor::from(Arc::new(config)))
    }

    /// Performs the server handshake within `max_wait`, capped at five seconds.
    pub(super) async fn answer(
        &self,
        stream: TcpStream,
        patience: Duration,
    ) -> Result<TlsStream<TcpStream>, NoHandshake> {
        let within = patience.min(HANDSHAKE_MAX);
        timeout(within, self.shake_hands(stream)).await.unwrap_or(Err(NoHandshake::Slow(within)))
    }

    async fn shake_hands(&self, stream: TcpStream) -> Result<TlsStream<TcpStream>, NoHandshake> {
        let mut first = [0];
        // A TLS handshake starts with byte 22; an HTTP request starts with an uppercase letter.
        if stream.peek(&mut first).await? > 0 && first[0].is_ascii_uppercase() {
            tell(stream).await?;
            return Err(NoHandshake::Plain);
        }
        Ok(self.0.accept(stream).await?)
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpsAcceptor").finish_non_exhaustive()
    }
}

/// Returns whether ALPN negotiated HTTP/2.
pub(super) fn is_http2(stream: &TlsStream<TcpStream>) -> bool {
    stream.get_ref().1.alpn_protocol() == Some(HTTP2)
}

/// Sends the error response, then reads until EOF. Closing with unread data would reset the connection before
/// the client reads the response.
async fn tell(mut stream: TcpStream) -> io::Result<()> {
    stream.write_all(PLAIN).await?;
    stream.shutdown().await?;
    let mut rest = [0; 512];
    while stream.read(&mut rest).await? > 0 {}
    Ok(())
}

/// Resolver that returns the most recently loaded certificate.
#[derive(Debug)]
struct Newest(watch::Receiver<Arc<CertifiedKey>>);

impl ResolvesServerCert for Newest {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.0.borrow()))
    }
}

/// TLS handshake failure.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoHandshake {
    #[error("timed out after {0:?}")]
    Slow(Duration),
    #[error("the client sent plain HTTP")]
    Plain,
    #[error(transparent)]
    Failed(#[from] io::Error),
}

impl NoHandshake {
    /// Returns the `reason` metric label.
    pub(super) fn reason(&self) -> &'static str {
        let NoHandshake::Failed(error) = self else {
            return if matches!(self, NoHandshake::Slow(_)) { "slow" } else { "plain" };
        };
        match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
            None => "closed",
            Some(rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)) => "plain",
            Some(_) => "failed",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_plain_clients_are_told_is_as_long_as_it_says() {
        let text = std::str::from_utf8(PLAIN).expect("text");
        let (head, body) = text.split_once("\r\n\r\n").expect("a head and a body");
        assert!(head.contains(&format!("content-length: {}", body.len())), "{}", body.len());
        assert!(serde_json::from_str::<serde_json::Value>(body).is_ok());
    }
}
