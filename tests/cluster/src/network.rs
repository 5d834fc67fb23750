//! Network fault injection. Each ordered pair of nodes has its own TCP proxy, so each link can be
//! disconnected, blocked, delayed, throttled or made lossy independently.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

use crate::rng::TestRng;
use crate::settings::ClusterPorts;

/// Maximum size of a forwarded chunk.
const CHUNK_BYTES: usize = 16 << 10;
/// Chunks buffered per connection and direction. A full buffer applies backpressure to the sender.
const BUFFERED_CHUNKS_MAX: usize = 256;
/// Minimum extra delay of a chunk that counts as lost. Random jitter is added to it. The delay models TCP
/// retransmission, so later chunks wait too.
const RETRANSMIT_MS_MIN: u64 = 40;
const RETRANSMIT_JITTER_MS: u64 = 160;
const SMALL_PACKET_BYTES_MAX: usize = 1_400;

/// Simulated condition of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LinkState {
    /// Data is forwarded immediately.
    #[default]
    Healthy,
    /// Existing and new connections are closed.
    Disconnected,
    /// Connections stay open but no data flows. Buffered data is delivered when the link heals.
    Blackhole,
    /// Data from the connecting node is forwarded, but responses are blocked.
    OneWay,
    /// Data is forwarded after a fixed delay.
    Delayed(Duration),
    /// Each chunk is retransmitted late with probability `lost_percent` / 100, or closes the connection with
    /// probability `reset_permille` / 1000.
    Lossy { lost_percent: u64, reset_permille: u64 },
    /// Each direction of a connection forwards at most this much.
    Throttled { bytes_per_second: u32 },
    /// A connection stalls at its first chunk that needs a full packet, as with a wrong MTU.
    DropsFullPackets,
}

/// Direction of data within a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Direction {
    /// From the connecting node.
    Forward,
    /// To the connecting node.
    Reverse,
}

impl LinkState {
    fn allows(self, direction: Direction) -> bool {
        match self {
            LinkState::Disconnected | LinkState::Blackhole => false,
            LinkState::OneWay => direction == Direction::Forward,
            _ => true,
        }
    }
}

/// The proxies of all links in a cluster.
#[derive(Debug)]
pub(crate) struct ProxyNetwork {
    links: Vec<LinkProxy>,
    fault_counts: Arc<LinkFaultCounts>,
}

/// Counts of the faults injected by lossy links.
#[derive(Debug, Default)]
struct LinkFaultCounts {
    delayed_chunks: AtomicU64,
    resets: AtomicU64,
}

/// The proxy through which `from` connects to `to`.
#[derive(Debug)]
struct LinkProxy {
    from: u64,
    to: u64,
    address: SocketAddr,
    state: watch::Sender<LinkState>,
    task: JoinHandle<()>,
}

impl ProxyNetwork {
    /// Starts a healthy proxy for each ordered pair of nodes.
    pub(crate) async fn start(node_ids: &[u64], ports: ClusterPorts, seed: u64) -> ProxyNetwork {
        let (mut links, fault_counts) = (Vec::new(), Arc::<LinkFaultCounts>::default());
        for &from in node_ids {
            for &to in node_ids.iter().filter(|&&to| to != from) {
                let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port");
                let address = listener.local_addr().expect("listener is bound");
                let state = watch::Sender::new(LinkState::Healthy);
                let rng = TestRng::new(seed, 100 * from + to);
                let shaper =
                    TrafficShaper { state: state.subscribe(), rng, fault_counts: Arc::clone(&fault_counts) };
                let accept_loop = accept_connections(listener, ports.peer_address(to), shaper);
                links.push(LinkProxy { from, to, address, state, task: tokio::spawn(accept_loop) });
            }
        }
        ProxyNetwork { links, fault_counts }
    }

    /// Returns the environment variables that make `node` connect to its peers through the proxies.
    pub(crate) fn proxy_env_vars(&self, node: u64) -> Vec<(String, String)> {
        let outgoing = self.links.iter().filter(|link| link.from == node);
        outgoing
            .map(|link| (format!("FLASHSALE__NODE__{}__PEER__ADVERTISE", link.to), link.address.to_string()))
            .collect()
    }

    /// Returns how many chunks simulated loss has delayed, and how many connections were reset.
    pub(crate) fn fault_counts(&self) -> (u64, u64) {
        (self.fault_counts.delayed_chunks.load(Relaxed), self.fault_counts.resets.load(Relaxed))
    }

    pub(crate) fn set_link_state(&self, from: u64, to: u64, state: LinkState) {
        let link = self.links.iter().find(|link| (link.from, link.to) == (from, to)).expect("link exists");
        link.state.send_replace(state);
    }
}

impl Drop for ProxyNetwork {
    fn drop(&mut self) {
        self.links.iter().for_each(|link| link.task.abort());
    }
}

/// Applies a link's state to its traffic.
#[derive(Clone, Debug)]
struct TrafficShaper {
    state: watch::Receiver<LinkState>,
    rng: TestRng,
    fault_counts: Arc<LinkFaultCounts>,
}

impl TrafficShaper {
    /// Returns a copy with its own random stream.
    fn fork(&mut self) -> TrafficShaper {
        let rng = TestRng::new(self.rng.next_below(u64::MAX), 0);
        TrafficShaper { rng, ..self.clone() }
    }

    async fn wait_until_disconnected(&mut self) {
        // An error means that the test has dropped the `ProxyNetwork`. Treat that as a disconnection too.
        drop(self.state.wait_for(|state| *state == LinkState::Disconnected).await);
    }

    /// Waits until data may flow in `direction` or the link is disconnected. Returns false if the
    /// `ProxyNetwork` was dropped.
    async fn wait_until_allowed(&mut self, direction: Direction) -> bool {
        self.state
            .wait_for(|state| state.allows(direction) || *state == LinkState::Disconnected)
            .await
            .is_ok()
    }

    async fn wait_for_delivery(&self, deliver_at: Instant) {
        // tokio's timers count whole milliseconds.
        let is_fine = matches!(*self.state.borrow(), LinkState::Delayed(delay) if delay.as_millis() == 0);
        if !is_fine {
            tokio::time::sleep_until(deliver_at).await;
        } else if deliver_at > Instant::now() {
            drop(tokio::task::spawn_blocking(move || std::thread::sleep(deliver_at - Instant::now())).await);
        }
    }

    /// Waits for as long as a chunk occupies the link.
    async fn transmit(&mut self, bytes: usize) {
        if bytes > SMALL_PACKET_BYTES_MAX {
            drop(self.state.wait_for(|state| *state != LinkState::DropsFullPackets).await);
        }

        let state = *self.state.borrow();
        if let LinkState::Throttled { bytes_per_second } = state {
            tokio::time::sleep(Duration::from_secs(bytes as u64) / bytes_per_second).await;
        }
    }

    /// Returns when the next chunk should be delivered, or `None` to reset the connection.
    fn delivery_time(&mut self) -> Option<Instant> {
        let (now, state) = (Instant::now(), *self.state.borrow());
        match state {
            LinkState::Delayed(delay) => Some(now + delay),
            LinkState::Lossy { reset_permille, .. } if self.rng.next_below(1_000) < reset_permille => {
                self.fault_counts.resets.fetch_add(1, Relaxed);
                None
            }
            LinkState::Lossy { lost_percent, .. } if self.rng.next_below(100) < lost_percent => {
                self.fault_counts.delayed_chunks.fetch_add(1, Relaxed);
                Some(
                    now + Duration::from_millis(
                        RETRANSMIT_MS_MIN + self.rng.next_below(RETRANSMIT_JITTER_MS),
                    ),
                )
            }
            _ => Some(now),
        }
    }
}

/// Proxies every accepted connection to `target_address`. Aborting this task also closes the connections.
async fn accept_connections(listener: TcpListener, target_address: SocketAddr, mut shaper: TrafficShaper) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        let Ok((client, _)) = listener.accept().await else { continue };
        if *shaper.state.borrow() != LinkState::Disconnected {
            connections.spawn(proxy_connection(client, target_address, shaper.fork()));
        }
    }
}

async fn proxy_connection(client: TcpStream, target_address: SocketAddr, mut shaper: TrafficShaper) {
    let Ok(upstream) = TcpStream::connect(target_address).await else { return };
    if client.set_nodelay(true).is_err() || upstream.set_nodelay(true).is_err() {
        return;
    }
    let (client_read, client_write) = client.into_split();
    let (upstream_read, upstream_write) = upstream.into_split();
    let forward = relay(client_read, upstream_write, Direction::Forward, shaper.fork());
    let reverse = relay(upstream_read, client_write, Direction::Reverse, shaper.fork());
    tokio::select! {
        () = forward => {}
        () = reverse => {}
        () = shaper.wait_until_disconnected() => {}
    }
}

/// Forwards one direction of a connection until it closes.
async fn relay(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    direction: Direction,
    mut shaper: TrafficShaper,
) {
    let (sender, mut chunks) = mpsc::channel::<(Instant, Vec<u8>)>(BUFFERED_CHUNKS_MAX);
    let mut write_shaper = shaper.clone();
    let read = async {
        let mut buffer = vec![0; CHUNK_BYTES];
        while let Ok(bytes_read) = from.read(&mut buffer).await {
            let Some(deliver_at) = shaper.delivery_time().filter(|_| bytes_read > 0) else { return };
            if sender.send((deliver_at, buffer[..bytes_read].to_vec())).await.is_err() {
                return;
            }
        }
    };
    let write = async {
        while let Some((deliver_at, bytes)) = chunks.recv().await {
            write_shaper.wait_for_delivery(deliver_at).await;
            write_shaper.transmit(bytes.len()).await;
            if !write_shaper.wait_until_allowed(direction).await || to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = read => {}
        () = write => {}
    }
}
