//! Owns all connections between nodes and delivers their data.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft::peer::Stream;
use tokio::sync::mpsc::UnboundedSender;

use super::connection::{Break, Connection};
use super::link::{Links, Weather};
use super::pipe::Pipe;
use crate::chance::Chance;

/// Ranges in milliseconds for a one-sided reset: how long the first side's data is held back, how late it
/// then arrives, and how much later the other side sees the reset.
const STALLED: (u64, u64) = (0, 400);
const LATE: (u64, u64) = (0, 1_500);
const NOTICED: (u64, u64) = (20, 1_000);

/// The simulated network. Clones share its state.
#[derive(Clone, Debug)]
pub(crate) struct Network(Arc<Mutex<Inner>>);

/// The sender of a node's accept queue.
pub(super) type Incoming = UnboundedSender<(Stream, SocketAddr)>;

struct Inner {
    now: u64,
    links: Links,
    chance: Chance,
    listening: BTreeMap<u64, Incoming>,
    connections: Vec<Connection>,
}

/// Data delivered through one pipe in one step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Delivered {
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) bytes: usize,
    /// Whether the data came over a half-open connection that a newer one had already replaced.
    pub(crate) is_belated: bool,
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Inner").field("connections", &self.connections.len()).finish_non_exhaustive()
    }
}

impl Network {
    pub(crate) fn new(chance: Chance) -> Network {
        let (links, listening, connections) = (Links::default(), BTreeMap::new(), Vec::new());
        Network(Arc::new(Mutex::new(Inner { now: 0, links, chance, listening, connections })))
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Advances to `now` and delivers the data that is due on links that are not cut.
    pub(crate) fn advance(&self, now: u64) -> Vec<Delivered> {
        let open = {
            let mut inner = self.inner();
            inner.now = now;
            inner.connections.retain_mut(|connection| connection.goes_on(now));
            let mut open = Vec::new();
            for (place, connection) in inner.connections.iter().enumerate() {
                let newer = &inner.connections[place + 1..];
                let is_belated = connection.is_breaking()
                    && newer.iter().any(|newer| newer.ends() == connection.ends() && !newer.is_breaking());
                for pipe in connection.pipes.iter().filter(|pipe| !connection.holds(pipe)) {
                    if !inner.links.is_cut(pipe.from, pipe.to) {
                        open.push((Arc::clone(pipe), is_belated));
                    } else if pipe.is_due(now) {
                        inner.links.held(pipe.from, pipe.to);
                    }
                }
            }
            open
        };
        let delivered = open.iter().map(|(pipe, is_belated)| Delivered {
            from: pipe.from,
            to: pipe.to,
            bytes: pipe.deliver(now),
            is_belated: *is_belated,
        });
        delivered.filter(|delivered| delivered.bytes > 0).collect()
    }

    /// Returns the arrival time of a segment that is sent now.
    pub(super) fn arrival(&self, from: u64, to: u64) -> u64 {
        let inner = self.inner();
        inner.now + inner.links.delay(from, to, &inner.chance)
    }

    /// Changes the conditions of one direction of a link.
    pub(crate) fn change(&self, from: u64, to: u64, change: impl FnOnce(&mut Weather)) {
        self.inner().links.change(from, to, change);
    }

    /// Restores all links to health.
    pub(crate) fn clear(&self) {
        self.inner().links.clear();
    }

    /// Returns whether either direction between two nodes is cut, which blocks a handshake.
    pub(super) fn is_cut(&self, from: u64, to: u64) -> bool {
        let inner = self.inner();
        let cut = [(from, to), (to, from)].into_iter().find(|&(from, to)| inner.links.is_cut(from, to));
        cut.inspect(|&(from, to)| inner.links.held(from, to)).is_some()
    }

    /// Breaks all connections of `node` and returns whether there were any.
    ///
    /// About half reset for one side first. That side's recent data then reaches the peer late, interleaved
    /// with or after the data of a newer connection.
    pub(crate) fn tear(&self, node: u64) -> bool {
        let mut inner = self.inner();
        let Inner { now, chance, connections, .. } = &mut *inner;
        let its = connections
            .iter_mut()
            .filter(|connection| connection.concerns(node) && !connection.is_breaking());
        let mut any = false;
        for connection in its {
            any = true;
            if chance.percent(50) {
                connection.reset();
            } else {
                let first = if chance.percent(50) { node } else { connection.other(node) };
                let until = *now + chance.within(STALLED.0..=STALLED.1);
                connection.stall(until, drawn(chance, first));
            }
        }
        any
    }

    /// Breaks the connections of a killed process. About half reset for its side first.
    pub(crate) fn abandon(&self, node: u64) {
        let mut inner = self.inner();
        let Inner { now, chance, connections, .. } = &mut *inner;
        let its = connections
            .iter_mut()
            .filter(|connection| connection.concerns(node) && !connection.is_breaking());
        for connection in its {
            if chance.percent(50) {
                connection.reset();
            } else {
                connection.break_for(*now, drawn(chance, node));
            }
        }
    }

    /// Resets all connections of `node` for both sides, except half-open ones, whose late data still arrives.
    pub(crate) fn reset(&self, node: u64) {
        let mut inner = self.inner();
        let its = inner
            .connections
            .iter_mut()
            .filter(|connection| connection.concerns(node) && !connection.is_breaking());
        its.for_each(|connection| connection.reset());
    }

    /// Resets all stalled and half-open connections, discarding their late data.
    pub(crate) fn forget_broken(&self) {
        let mut inner = self.inner();
        inner.connections.iter_mut().filter(|connection| connection.is_torn()).for_each(Connection::reset);
    }

    /// Registers the accept queue of `node`.
    pub(super) fn listen(&self, node: u64, incoming: Incoming) {
        self.inner().listening.insert(node, incoming);
    }

    pub(crate) fn deafen(&self, node: u64) {
        self.inner().listening.remove(&node);
    }

    /// Returns the accept queue of `node` if it is listening.
    pub(super) fn listener(&self, node: u64) -> Option<Incoming> {
        self.inner().listening.get(&node).cloned()
    }

    pub(super) fn add(&self, pipes: [Arc<Pipe>; 2]) {
        self.inner().connections.push(Connection::new(pipes));
    }
}

/// Returns a reset with random delays that `first_node` sees first.
fn drawn(chance: &Chance, first: u64) -> Break {
    Break {
        first,
        late_by: chance.within(LATE.0..=LATE.1),
        noticed_after: chance.within(NOTICED.0..=NOTICED.1),
    }
}
