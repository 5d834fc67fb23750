//! Raw TCP or TLS connections to a node, used by the load generator.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use http::Uri;
use http::uri::Scheme;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

/// A plain or TLS connection to a node.
pub type NodeStream = Either<TcpStream, TlsStream<TcpStream>>;

/// A node's resolved address and TLS settings.
#[derive(Clone, Debug)]
pub struct NodeEndpoint {
    address: SocketAddr,
    /// The `Host` header value, which a proxy in front of the node may route by.
    host_header: String,
    tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
}

impl NodeEndpoint {
    /// Resolves `url`. `tls_config` is used only if the scheme is `https`.
    pub(super) async fn resolve(url: &Uri, tls_config: &Arc<ClientConfig>) -> io::Result<NodeEndpoint> {
        let uses_tls = url.scheme() == Some(&Scheme::HTTPS);
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let port = url.port_u16().unwrap_or(if uses_tls { 443 } else { 80 });
        let authority = url.authority().map_or_else(String::new, ToString::to_string);
        let address = tokio::net::lookup_host((host, port)).await?.next();
        let address = address.ok_or_else(|| io::Error::other("the host has no address"))?;
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        Ok(NodeEndpoint {
            address,
            host_header: authority,
            tls: uses_tls.then(|| (Arc::clone(tls_config), name)),
        })
    }

    /// Returns a copy that resumes only the TLS sessions of its own connections.
    pub fn with_own_sessions(&self) -> NodeEndpoint {
        let mut copy = self.clone();
        if let Some((config, _)) = &mut copy.tls {
            // rustls keeps eight sessions per server, and no server at all in a cache for one.
            Arc::make_mut(config).resumption = rustls::client::Resumption::in_memory_sessions(16);
        }
        copy
    }

    /// Returns a copy whose TLS handshakes ask for HTTP/2.
    pub fn with_http2(&self) -> NodeEndpoint {
        let mut copy = self.clone();
        if let Some((config, _)) = &mut copy.tls {
            Arc::make_mut(config).alpn_protocols = vec![b"h2".to_vec()];
        }
        copy
    }

    /// Returns the `Host` header value.
    pub fn host_header(&self) -> &str {
        &self.host_header
    }

    /// Opens a connection with `TCP_NODELAY` set.
    pub async fn connect(&self) -> io::Result<NodeStream> {
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        let Some((config, name)) = &self.tls else { return Ok(Either::Left(stream)) };
        let connector = TlsConnector::from(Arc::clone(config));
        Ok(Either::Right(connector.connect(name.clone(), stream).await?))
    }
}

impl From<SocketAddr> for NodeEndpoint {
    /// Creates a plain HTTP endpoint.
    fn from(address: SocketAddr) -> NodeEndpoint {
        NodeEndpoint { address, host_header: address.to_string(), tls: None }
    }
}
