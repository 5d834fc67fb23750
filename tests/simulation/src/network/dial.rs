//! Opens and accepts simulated connections.

use std::future::pending;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use raft::peer::{Listener, SplitStream, Transport};
use tokio::io::AsyncWrite;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::pipe::{Pipe, PipeReader};
use super::sim_network::SimNetwork;
use crate::machine::{LiveProcesses, ProcessLiveness};

const PEER_PORT: u16 = 9_000;

pub(crate) fn peer_address(node: u64) -> SocketAddr {
    let last_octet = u8::try_from(node).expect("node ids fit in u8");
    SocketAddr::from((Ipv4Addr::new(10, 0, 0, last_octet), PEER_PORT))
}

/// Opens simulated connections from one node's process to other nodes.
#[derive(Clone)]
pub(crate) struct Dialer {
    node: u64,
    liveness: Arc<ProcessLiveness>,
    processes: LiveProcesses,
    network: SimNetwork,
}

impl std::fmt::Debug for Dialer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Dialer").field("node", &self.node).finish_non_exhaustive()
    }
}

impl Dialer {
    pub(crate) fn new(
        node: u64,
        liveness: Arc<ProcessLiveness>,
        processes: LiveProcesses,
        network: SimNetwork,
    ) -> Dialer {
        Dialer { node, liveness, processes, network }
    }

    pub(crate) fn listen(&self) -> SimListener {
        let (connection_sender, connections) = unbounded_channel();
        self.network.listen(self.node, connection_sender);
        SimListener { node: self.node, connections }
    }

    async fn connect(&self, to: u64) -> io::Result<SplitStream> {
        if self.network.rejects_dials(self.node, to) {
            return Err(io::ErrorKind::HostUnreachable.into());
        }
        if self.network.is_cut(self.node, to) {
            // A network partition drops the handshake, so wait until the caller times out.
            pending::<()>().await;
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
        let refused_error = || io::Error::from(io::ErrorKind::ConnectionRefused);
        let connection_sender = self.network.listener(to).ok_or_else(refused_error)?;
        let peer_liveness = self.processes.get(to).ok_or_else(refused_error)?;
        if !self.liveness.try_count_send() {
            pending::<()>().await;
        }
        let (outbound, inbound) = (Pipe::new(self.node, to), Pipe::new(to, self.node));
        self.network.add_connection([Arc::clone(&outbound), Arc::clone(&inbound)]);
        let peer_stream = self.new_stream(&inbound, &outbound, &peer_liveness);
        connection_sender.send((peer_stream, peer_address(self.node))).map_err(|_| refused_error())?;
        Ok(self.new_stream(&outbound, &inbound, &self.liveness))
    }

    fn new_stream(
        &self,
        outbound: &Arc<Pipe>,
        inbound: &Arc<Pipe>,
        liveness: &Arc<ProcessLiveness>,
    ) -> SplitStream {
        let writer = PipeWriter {
            pipe: Arc::clone(outbound),
            network: self.network.clone(),
            liveness: Arc::clone(liveness),
        };
        SplitStream { reader: Box::new(PipeReader(Arc::clone(inbound))), writer: Box::new(writer) }
    }
}

impl Transport for Dialer {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<SplitStream>> {
        Box::pin(async move {
            let address: SocketAddr = address.parse().map_err(io::Error::other)?;
            let SocketAddr::V4(v4) = address else { return Err(io::ErrorKind::HostUnreachable.into()) };
            self.connect(u64::from(v4.ip().octets()[3])).await
        })
    }
}

/// Accepts simulated connections from other nodes.
pub(crate) struct SimListener {
    node: u64,
    connections: UnboundedReceiver<(SplitStream, SocketAddr)>,
}

impl Listener for SimListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(SplitStream, SocketAddr)>> {
        Box::pin(async {
            match self.connections.recv().await {
                Some(connection) => Ok(connection),
                None => pending().await,
            }
        })
    }

    fn address(&self) -> io::Result<SocketAddr> {
        Ok(peer_address(self.node))
    }
}

/// The write half of a pipe. Writes are discarded once the owning process has crashed.
struct PipeWriter {
    pipe: Arc<Pipe>,
    network: SimNetwork,
    liveness: Arc<ProcessLiveness>,
}

impl AsyncWrite for PipeWriter {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if !self.liveness.try_count_send() {
            return Poll::Ready(Ok(bytes.len()));
        }
        let arrives_at = self.network.arrival_time(self.pipe.from_node, self.pipe.to_node);
        self.pipe.poll_write(cx, bytes, arrives_at)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.close();
        Poll::Ready(Ok(()))
    }
}

impl PipeWriter {
    /// Closes the pipe, unless the process has crashed. After a crash, the other end must see a connection
    /// reset or silence instead of a clean close.
    fn close(&self) {
        if self.liveness.is_alive() {
            self.pipe.close_write();
        }
    }
}

impl Drop for PipeWriter {
    fn drop(&mut self) {
        self.close();
    }
}
