//! Byte streams between nodes: TCP or a simulated network.

use std::net::SocketAddr;
use std::{fmt, io};

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};

use super::name_cache::{NameCache, Resolution};

/// One end of a connection, split into read and write halves.
pub struct SplitStream {
    pub reader: Box<dyn AsyncRead + Send + Unpin>,
    pub writer: Box<dyn AsyncWrite + Send + Unpin>,
}

pub trait Transport: fmt::Debug + Send + Sync {
    /// Connects to `host:port`. The caller must apply a timeout.
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<SplitStream>>;
}

pub trait Listener: Send + 'static {
    /// Returns the next connection and its remote address. Cancel safe.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(SplitStream, SocketAddr)>>;

    /// Returns the local address.
    ///
    /// # Errors
    /// Fails if the listener is not bound.
    fn address(&self) -> io::Result<SocketAddr>;
}

#[derive(Debug, Default)]
pub struct TcpTransport {
    names: NameCache,
}

impl Transport for TcpTransport {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<SplitStream>> {
        Box::pin(async move {
            let stream = match address.parse::<SocketAddr>() {
                Ok(address) => TcpStream::connect(address).await?,
                Err(_) => self.connect_by_name(address).await?,
            };
            split_stream(stream)
        })
    }
}

impl TcpTransport {
    /// Connects to the last known addresses of `name`, while it is looked up again.
    async fn connect_by_name(&self, name: &str) -> io::Result<TcpStream> {
        let mut resolution = self.names.refresh(name);
        loop {
            let has_result = |known: &Resolution| !known.addresses.is_empty() || !known.is_pending;
            let addresses = match &*resolution.wait_for(has_result).await.map_err(io::Error::other)? {
                Resolution { addresses, error: Some(error), .. } if addresses.is_empty() => {
                    return Err(io::Error::other(error.clone()));
                }
                known => known.addresses.clone(),
            };

            // A peer's former address often does not answer at all, and would use up the dial's time.
            let has_moved = |known: &Resolution| known.addresses.iter().any(|new| !addresses.contains(new));
            tokio::select! {
                stream = TcpStream::connect(&*addresses) => return stream,
                Ok(_) = resolution.wait_for(has_moved) => {}
            }
        }
    }
}

impl Listener for TcpListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(SplitStream, SocketAddr)>> {
        Box::pin(async {
            let (stream, from) = TcpListener::accept(self).await?;
            Ok((split_stream(stream)?, from))
        })
    }

    fn address(&self) -> io::Result<SocketAddr> {
        self.local_addr()
    }
}

/// `None` never accepts a connection. A single-node cluster uses it, because such a cluster has no peers.
impl<L: Listener> Listener for Option<L> {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(SplitStream, SocketAddr)>> {
        match self {
            Some(listener) => listener.accept(),
            None => Box::pin(std::future::pending()),
        }
    }

    fn address(&self) -> io::Result<SocketAddr> {
        self.as_ref().map_or(Ok(([0, 0, 0, 0], 0).into()), L::address)
    }
}

/// Splits a TCP stream and disables Nagle's algorithm, which would only delay messages that are written
/// whole.
fn split_stream(stream: TcpStream) -> io::Result<SplitStream> {
    stream.set_nodelay(true)?;
    let (reader, writer) = stream.into_split();
    Ok(SplitStream { reader: Box::new(reader), writer: Box::new(writer) })
}
