//! Loopback proxies that delay TCP traffic by a fixed time, without limiting its rate.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

const CHUNK_BYTES: usize = 64 << 10;
/// Maximum chunks in flight in one direction of a connection. The cluster nodes that use the proxies send far
/// fewer chunks during one delay, so this limit does not slow them down.
const IN_FLIGHT_CHUNKS_MAX: usize = 8_192;

/// Running proxies, which stop on drop.
pub(super) struct DelayProxies {
    /// The address of each target's proxy.
    pub(super) addresses: Vec<SocketAddr>,
    _runtime: Runtime,
}

impl DelayProxies {
    /// Starts a proxy for each of `targets` that delays both directions by `delay`.
    pub(super) fn start(targets: impl Iterator<Item = SocketAddr>, delay: Duration) -> DelayProxies {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let start_proxy = |target| {
            let listener = runtime.block_on(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))).unwrap();
            let address = listener.local_addr().unwrap();
            runtime.spawn(async move {
                loop {
                    // Ignore errors. Proxying fails if the target has not started yet, but the client then
                    // reconnects.
                    tokio::spawn(proxy(listener.accept().await.unwrap().0, target, delay));
                }
            });
            address
        };
        DelayProxies { addresses: targets.map(start_proxy).collect(), _runtime: runtime }
    }
}

async fn proxy(client: TcpStream, target: SocketAddr, delay: Duration) -> io::Result<()> {
    let server = TcpStream::connect(target).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((from_client, to_client), (from_server, to_server)) = (client.into_split(), server.into_split());
    tokio::try_join!(relay(from_client, to_server, delay), relay(from_server, to_client, delay)).map(drop)
}

/// Forwards one direction until it closes. Dropping `to` then closes that direction for the receiver too.
async fn relay(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration) -> io::Result<()> {
    let (sender, mut chunks) = mpsc::channel(IN_FLIGHT_CHUNKS_MAX);
    let read = async move {
        let mut buffer = vec![0; CHUNK_BYTES];
        loop {
            let len = from.read(&mut buffer).await?;
            if len == 0 || sender.send((Instant::now() + delay, buffer[..len].to_vec())).await.is_err() {
                return io::Result::Ok(());
            }
        }
    };
    let write = async move {
        while let Some((due, bytes)) = chunks.recv().await {
            // Skip the sleep if the chunk is already due: a tokio timer rounds up to a millisecond, even for
            // a time that has passed.
            if due > Instant::now() {
                sleep_until(due).await;
            }
            to.write_all(&bytes).await?;
        }
        Ok(())
    };
    tokio::try_join!(read, write).map(drop)
}
