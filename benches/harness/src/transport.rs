//! The load generator's connections: HTTP/1.1 over TCP or TLS.

use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};

use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::ring::default_provider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// A TLS client that does a full handshake every time, as a new buyer would.
static TLS_CONNECTOR: LazyLock<TlsConnector> = LazyLock::new(|| {
    let mut config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AcceptAnyCertificate))
        .with_no_client_auth();
    config.resumption = Resumption::disabled();
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    TlsConnector::from(Arc::new(config))
});

pub(crate) enum Connection {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl Connection {
    pub(crate) async fn open(address: SocketAddr, uses_tls: bool) -> Connection {
        let stream = TcpStream::connect(address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        if !uses_tls {
            return Connection::Plain(stream);
        }
        Connection::Tls(Box::new(Box::pin(TLS_CONNECTOR.connect(address.ip().into(), stream)).await.unwrap()))
    }

    /// Sends `request` and reads the reply into `response`, overwriting its contents.
    pub(crate) async fn exchange(&mut self, request: &[u8], response: &mut Vec<u8>) {
        match self {
            Connection::Plain(stream) => exchange(stream, request, response).await,
            Connection::Tls(stream) => exchange(stream, request, response).await,
        }
    }

    /// Waits for the server to close the connection.
    pub(crate) async fn wait_for_close(self) {
        let mut stream = match self {
            Connection::Plain(stream) => stream,
            Connection::Tls(stream) => stream.into_inner().0,
        };
        while stream.read(&mut [0; 64]).await.is_ok_and(|len| len > 0) {}
    }
}

async fn exchange(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: &[u8],
    response: &mut Vec<u8>,
) {
    stream.write_all(request).await.unwrap();
    stream.flush().await.unwrap();
    read_response(stream, response).await;
}

/// Reads the next HTTP response into `response`, overwriting its contents. Returns the offset of the body.
pub async fn read_response(stream: &mut (impl AsyncRead + Unpin), response: &mut Vec<u8>) -> usize {
    response.clear();
    loop {
        assert!(stream.read_buf(response).await.unwrap() > 0, "the server closed the connection");
        let mut headers = [httparse::EMPTY_HEADER; 32];
        let mut parsed = httparse::Response::new(&mut headers);
        if let httparse::Status::Complete(head_len) = parsed.parse(response).unwrap() {
            let length =
                parsed.headers.iter().find(|header| header.name.eq_ignore_ascii_case("content-length"));
            let length: usize = str::from_utf8(length.unwrap().value).unwrap().parse().unwrap();
            if response.len() == head_len + length {
                return head_len;
            }
        }
    }
}

/// Accepts any certificate, which is safe because the server is a child process on loopback. Verifying
/// signatures would cost the client more CPU time than the handshake costs the server.
#[derive(Debug)]
struct AcceptAnyCertificate;

impl ServerCertVerifier for AcceptAnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        default_provider().signature_verification_algorithms.supported_schemes()
    }
}
