//! The simulated network, which owns all connections between nodes and delivers their data.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft::peer::SplitStream;
use tokio::sync::mpsc::UnboundedSender;

use super::connection::{OneSidedReset, SimConnection};
use super::link::{LinkConditions, Links};
use super::pipe::Pipe;
use crate::rng::SimRng;

/// Delay ranges for a connection reset that one side sees before the other. First, that side's data is held
/// back (`STALL_MS`). The data then arrives late (`DELIVERY_DELAY_MS`), and the other side sees the reset
/// late (`NOTICE_DELAY_MS`).
const STALL_MS: RangeInclusive<u64> = 0..=400;
const DELIVERY_DELAY_MS: RangeInclusive<u64> = 0..=1_500;
const NOTICE_DELAY_MS: RangeInclusive<u64> = 20..=1_000;

/// The simulated network. Clones share its state.
#[derive(Clone, Debug)]
pub(crate) struct SimNetwork(Arc<Mutex<NetworkState>>);

/// The sender of a node's accept queue.
pub(super) type AcceptSender = UnboundedSender<(SplitStream, SocketAddr)>;

#[derive(Debug)]
struct NetworkState {
    now: u64,
    links: Links,
    rng: SimRng,
    listeners: BTreeMap<u64, AcceptSender>,
    connections: Vec<SimConnection>,
}

/// Data delivered in one direction of one connection by one call to [`SimNetwork::advance`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct DataDelivery {
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) bytes: usize,
    /// Whether the data came over a half-open connection that a newer connection had already replaced.
    pub(crate) is_stale: bool,
}

impl SimNetwork {
    pub(crate) fn new(rng: SimRng) -> SimNetwork {
        let (links, listeners, connections) = (Links::default(), BTreeMap::new(), Vec::new());
        SimNetwork(Arc::new(Mutex::new(NetworkState { now: 0, links, rng, listeners, connections })))
    }

    fn lock_state(&self) -> MutexGuard<'_, NetworkState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Advances to `now` and delivers the data that is due on links that are not cut.
    pub(crate) fn advance(&self, now: u64) -> Vec<DataDelivery> {
        let open_pipes = {
            let mut state = self.lock_state();
            state.now = now;
            state.connections.retain_mut(|connection| connection.advance(now));
            let mut open_pipes = Vec::new();
            for (index, connection) in state.connections.iter().enumerate() {
                let newer = &state.connections[index + 1..];
                let is_stale = connection.is_half_open()
                    && newer
                        .iter()
                        .any(|newer| newer.endpoints() == connection.endpoints() && !newer.is_half_open());
                for pipe in connection.pipes.iter().filter(|pipe| !connection.is_stalled(pipe)) {
                    if !state.links.is_cut(pipe.from_node, pipe.to_node) {
                        let capacity = state.links.capacity(pipe.from_node, pipe.to_node);
                        open_pipes.push((Arc::clone(pipe), capacity, is_stale));
                    } else if pipe.has_due_segment(now) {
                        state.links.record_blocked(pipe.from_node, pipe.to_node);
                    }
                }
            }
            open_pipes
        };
        let delivered = open_pipes.iter().map(|(pipe, capacity, is_stale)| DataDelivery {
            from: pipe.from_node,
            to: pipe.to_node,
            bytes: pipe.deliver(now, *capacity),
            is_stale: *is_stale,
        });
        delivered.filter(|delivered| delivered.bytes > 0).collect()
    }

    /// Returns the arrival time of data that is sent now.
    pub(super) fn arrival_time(&self, from: u64, to: u64) -> u64 {
        let state = self.lock_state();
        state.now + state.links.random_delay_ms(from, to, &state.rng)
    }

    /// Changes the conditions of one direction of a link.
    pub(crate) fn update_link(&self, from: u64, to: u64, update: impl FnOnce(&mut LinkConditions)) {
        self.lock_state().links.update(from, to, update);
    }

    pub(crate) fn heal_links(&self) {
        self.lock_state().links.heal_all();
    }

    /// Returns whether either direction between two nodes is cut, which blocks a handshake.
    pub(super) fn is_cut(&self, from: u64, to: u64) -> bool {
        let state = self.lock_state();
        let cut = [(from, to), (to, from)].into_iter().find(|&(from, to)| state.links.is_cut(from, to));
        cut.inspect(|&(from, to)| state.links.record_blocked(from, to)).is_some()
    }

    pub(super) fn rejects_dials(&self, from: u64, to: u64) -> bool {
        self.lock_state().links.rejects_dials(from, to)
    }

    /// Breaks all connections of `node` and returns whether there were any.
    ///
    /// For about half of the connections, one side sees the reset first. That side's recent data then reaches
    /// the peer late, interleaved with or after the data of a newer connection.
    pub(crate) fn break_connections(&self, node: u64) -> bool {
        let mut state = self.lock_state();
        let NetworkState { now, rng, connections, .. } = &mut *state;
        let mut has_connections = false;
        for connection in connections_of(connections, node) {
            has_connections = true;
            if rng.percent_chance(50) {
                connection.reset();
            } else {
                let first_node = if rng.percent_chance(50) { node } else { connection.peer_of(node) };
                let until = *now + rng.in_range(STALL_MS);
                connection.stall(until, random_reset(rng, first_node));
            }
        }
        has_connections
    }

    /// Breaks the connections of a killed process. For about half of them, the peer sees the reset only
    /// later.
    pub(crate) fn on_process_killed(&self, node: u64) {
        let mut state = self.lock_state();
        let NetworkState { now, rng, connections, .. } = &mut *state;
        for connection in connections_of(connections, node) {
            if rng.percent_chance(50) {
                connection.reset();
            } else {
                connection.reset_one_side(*now, random_reset(rng, node));
            }
        }
    }

    /// Resets the connections of `node` on both sides. Skips half-open connections, so their late data still
    /// arrives.
    pub(crate) fn reset_connections(&self, node: u64) {
        connections_of(&mut self.lock_state().connections, node).for_each(SimConnection::reset);
    }

    /// Resets all stalled and half-open connections, discarding their late data.
    pub(crate) fn reset_faulted_connections(&self) {
        let connections = &mut self.lock_state().connections;
        connections.iter_mut().filter(|connection| connection.is_faulted()).for_each(SimConnection::reset);
    }

    /// Registers the accept queue of `node`.
    pub(super) fn listen(&self, node: u64, incoming: AcceptSender) {
        self.lock_state().listeners.insert(node, incoming);
    }

    pub(crate) fn stop_listening(&self, node: u64) {
        self.lock_state().listeners.remove(&node);
    }

    /// Returns the accept queue of `node` if it is listening.
    pub(super) fn listener(&self, node: u64) -> Option<AcceptSender> {
        self.lock_state().listeners.get(&node).cloned()
    }

    pub(super) fn add_connection(&self, pipes: [Arc<Pipe>; 2]) {
        self.lock_state().connections.push(SimConnection::new(pipes));
    }
}

/// Returns the connections of `node` that are not half-open.
fn connections_of(connections: &mut [SimConnection], node: u64) -> impl Iterator<Item = &mut SimConnection> {
    connections.iter_mut().filter(move |connection| connection.involves(node) && !connection.is_half_open())
}

/// Returns a reset that `first_node` sees first. Its delays are random.
fn random_reset(rng: &SimRng, first_node: u64) -> OneSidedReset {
    OneSidedReset {
        first_node,
        delivery_delay_ms: rng.in_range(DELIVERY_DELAY_MS),
        notice_delay_ms: rng.in_range(NOTICE_DELAY_MS),
    }
}
