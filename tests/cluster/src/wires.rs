//! Network fault injection. Each ordered pair of nodes has its own TCP proxy, so each link can be
//! disconnected, blocked, delayed or made lossy independently.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

use crate::chance::Chance;
use crate::local::NODES;
use crate::settings::Ports;

/// Maximum size of a forwarded chunk.
const PIECE_BYTES: usize = 16 << 10;
/// Chunks buffered per connection and direction. A full buffer applies backpressure to the sender.
const PIECES: usize = 256;
/// Minimum extra delay of a lost chunk, to which jitter is added. This models TCP retransmission, so later
/// chunks wait too.
const RESENT_AFTER_MS: u64 = 40;
const RESENT_WITHIN_MS: u64 = 160;

/// Simulated condition of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Weather {
    /// Data is forwarded immediately.
    #[default]
    Fair,
    /// Existing and new connections are closed.
    Cut,
    /// Connections stay open but no data flows. Buffered data is delivered when the link heals.
    Silent,
    /// Data from the connecting node is forwarded, but responses are blocked.
    Deaf,
    /// Data is forwarded after a fixed delay.
    Slow(Duration),
    /// Each chunk is retransmitted late with probability `lost_percent` / 100, or closes the connection with
    /// probability `reset_permille` / 1000.
    Rough { lost_percent: u64, reset_permille: u64 },
}

/// Direction of data within a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    /// From the connecting node.
    There,
    /// To the connecting node.
    Back,
}

impl Weather {
    fn passes(self, way: Way) -> bool {
        match self {
            Weather::Cut | Weather::Silent => false,
            Weather::Deaf => way == Way::There,
            Weather::Fair | Weather::Slow(_) | Weather::Rough { .. } => true,
        }
    }
}

/// The proxies of all links in a cluster.
#[derive(Debug)]
pub(crate) struct Wires {
    wires: Vec<Wire>,
    harm: Arc<Harm>,
}

/// Counts of the faults injected by lossy links.
#[derive(Debug, Default)]
struct Harm {
    late: AtomicU64,
    broken: AtomicU64,
}

/// The proxy through which `from` connects to `to`.
#[derive(Debug)]
struct Wire {
    from: u64,
    to: u64,
    address: SocketAddr,
    weather: watch::Sender<Weather>,
    carrying: JoinHandle<()>,
}

impl Wires {
    /// Starts a healthy proxy for each ordered pair of nodes.
    pub(crate) async fn string(ports: Ports, seed: u64) -> Wires {
        let (mut wires, harm) = (Vec::new(), Arc::<Harm>::default());
        for from in NODES {
            for to in NODES.into_iter().filter(|&to| to != from) {
                let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port");
                let address = listener.local_addr().expect("listener is bound");
                let weather = watch::Sender::new(Weather::Fair);
                let chance = Chance::new(seed, 100 * from + to);
                let wind = Wind { weather: weather.subscribe(), chance, harm: Arc::clone(&harm) };
                let run = run(listener, ports.peer(to), wind);
                wires.push(Wire { from, to, address, weather, carrying: tokio::spawn(run) });
            }
        }
        Wires { wires, harm }
    }

    /// Returns the environment variables that make `node` connect to its peers through the proxies.
    pub(crate) fn environment(&self, node: u64) -> Vec<(String, String)> {
        let own = self.wires.iter().filter(|wire| wire.from == node);
        own.map(|wire| (format!("FLASHSALE__NODE__{}__PEER__ADVERTISE", wire.to), wire.address.to_string()))
            .collect()
    }

    /// Returns the numbers of chunks delayed by simulated loss and of connections reset.
    pub(crate) fn harm(&self) -> (u64, u64) {
        (self.harm.late.load(Relaxed), self.harm.broken.load(Relaxed))
    }

    /// Sets the state of the link from `from` to `to`.
    pub(crate) fn set(&self, from: u64, to: u64, weather: Weather) {
        let wire = self.wires.iter().find(|wire| (wire.from, wire.to) == (from, to)).expect("link exists");
        wire.weather.send_replace(weather);
    }
}

impl Drop for Wires {
    fn drop(&mut self) {
        self.wires.iter().for_each(|wire| wire.carrying.abort());
    }
}

/// Applies a link's state to its traffic.
#[derive(Clone, Debug)]
struct Wind {
    weather: watch::Receiver<Weather>,
    chance: Chance,
    harm: Arc<Harm>,
}

impl Wind {
    /// Returns a copy with its own random stream.
    fn apart(&mut self) -> Wind {
        let chance = Chance::new(self.chance.below(u64::MAX), 0);
        Wind { chance, ..self.clone() }
    }

    async fn is_cut(&mut self) {
        // An error means that the network was dropped at the end of the test, which also counts as
        // disconnected.
        drop(self.weather.wait_for(|weather| *weather == Weather::Cut).await);
    }

    /// Waits until data may flow in `direction` or the link is disconnected. Returns false if the network was
    /// dropped.
    async fn lets_pass(&mut self, way: Way) -> bool {
        self.weather.wait_for(|weather| weather.passes(way) || *weather == Weather::Cut).await.is_ok()
    }

    /// Returns when the next chunk should be delivered, or `None` to reset the connection.
    fn due(&mut self) -> Option<Instant> {
        let (now, weather) = (Instant::now(), *self.weather.borrow());
        match weather {
            Weather::Slow(delay) => Some(now + delay),
            Weather::Rough { reset_permille, .. } if self.chance.below(1_000) < reset_permille => {
                self.harm.broken.fetch_add(1, Relaxed);
                None
            }
            Weather::Rough { lost_percent, .. } if self.chance.below(100) < lost_percent => {
                self.harm.late.fetch_add(1, Relaxed);
                Some(now + Duration::from_millis(RESENT_AFTER_MS + self.chance.below(RESENT_WITHIN_MS)))
            }
            _ => Some(now),
        }
    }
}

/// Accepts connections. Aborting this task also aborts them.
async fn run(listener: TcpListener, to: SocketAddr, mut wind: Wind) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        let Ok((near, _)) = listener.accept().await else { continue };
        if *wind.weather.borrow() != Weather::Cut {
            connections.spawn(connect(near, to, wind.apart()));
        }
    }
}

async fn connect(near: TcpStream, to: SocketAddr, mut wind: Wind) {
    let Ok(far) = TcpStream::connect(to).await else { return };
    if near.set_nodelay(true).is_err() || far.set_nodelay(true).is_err() {
        return;
    }
    let (near_read, near_write) = near.into_split();
    let (far_read, far_write) = far.into_split();
    let there = carry(near_read, far_write, Way::There, wind.apart());
    let back = carry(far_read, near_write, Way::Back, wind.apart());
    tokio::select! {
        () = there => {}
        () = back => {}
        () = wind.is_cut() => {}
    }
}

/// Forwards one direction of a connection until it closes.
async fn carry(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, way: Way, mut wind: Wind) {
    let (sender, mut pieces) = mpsc::channel::<(Instant, Vec<u8>)>(PIECES);
    let mut passing = wind.clone();
    let read = async {
        let mut buffer = vec![0; PIECE_BYTES];
        while let Ok(bytes) = from.read(&mut buffer).await {
            let Some(due) = wind.due().filter(|_| bytes > 0) else { return };
            if sender.send((due, buffer[..bytes].to_vec())).await.is_err() {
                return;
            }
        }
    };
    let write = async {
        while let Some((due, bytes)) = pieces.recv().await {
            tokio::time::sleep_until(due).await;
            if !passing.lets_pass(way).await || to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = read => {}
        () = write => {}
    }
}
