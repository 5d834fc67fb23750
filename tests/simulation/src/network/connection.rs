//! A bidirectional connection and the ways in which it can break.

use std::sync::Arc;

use super::pipe::Pipe;

/// A simulated TCP connection between two nodes, with one pipe (byte stream) for each direction.
#[derive(Debug)]
pub(super) struct SimConnection {
    pub(super) pipes: [Arc<Pipe>; 2],
    state: ConnectionState,
}

#[derive(Clone, Copy, Debug)]
enum ConnectionState {
    Open,
    /// Data from `reset.first_node` is held back until the time `until`. Then the connection resets for that
    /// node.
    Stalled {
        until: u64,
        reset: OneSidedReset,
    },
    /// One side has seen the reset. The other sees it at `noticed_at`.
    HalfOpen {
        noticed_at: u64,
    },
}

/// A reset that one side sees before the other.
#[derive(Clone, Copy, Debug)]
pub(super) struct OneSidedReset {
    /// The node that sees the reset first.
    pub(super) first_node: u64,
    /// Delay until that node's in-flight data reaches its peer, in milliseconds.
    pub(super) delivery_delay_ms: u64,
    /// Delay between the arrival of that data and the moment when the peer sees the reset.
    pub(super) notice_delay_ms: u64,
}

impl SimConnection {
    pub(super) fn new(pipes: [Arc<Pipe>; 2]) -> SimConnection {
        SimConnection { pipes, state: ConnectionState::Open }
    }

    /// Returns the node that dialed and the node that accepted.
    pub(super) fn endpoints(&self) -> (u64, u64) {
        let [outbound, _] = &self.pipes;
        (outbound.from_node, outbound.to_node)
    }

    pub(super) fn involves(&self, node: u64) -> bool {
        let (dialer, acceptor) = self.endpoints();
        node == dialer || node == acceptor
    }

    pub(super) fn peer_of(&self, node: u64) -> u64 {
        let (dialer, acceptor) = self.endpoints();
        if node == dialer { acceptor } else { dialer }
    }

    /// Returns whether only one side has seen a reset.
    pub(super) fn is_half_open(&self) -> bool {
        matches!(self.state, ConnectionState::HalfOpen { .. })
    }

    /// Returns whether the connection is stalled or half-open.
    pub(super) fn is_faulted(&self) -> bool {
        !matches!(self.state, ConnectionState::Open)
    }

    /// Returns whether data in `pipe` is being held back.
    pub(super) fn is_stalled(&self, pipe: &Pipe) -> bool {
        matches!(self.state, ConnectionState::Stalled { reset, .. } if reset.first_node == pipe.from_node)
    }

    /// Resets the connection for both sides.
    pub(super) fn reset(&mut self) {
        self.state = ConnectionState::Open;
        self.pipes.iter().for_each(|pipe| pipe.reset());
    }

    /// Holds back data from `reset.first_node` until `until`, then resets the connection for that node.
    pub(super) fn stall(&mut self, until: u64, reset: OneSidedReset) {
        self.state = ConnectionState::Stalled { until, reset };
    }

    /// Resets the connection for `reset.first_node` only, leaving it half-open.
    pub(super) fn reset_one_side(&mut self, now: u64, reset: OneSidedReset) {
        let arrives_at = now + reset.delivery_delay_ms;
        self.state = ConnectionState::HalfOpen { noticed_at: arrives_at + reset.notice_delay_ms };
        for pipe in &self.pipes {
            if pipe.from_node == reset.first_node {
                pipe.reset_for_writer(arrives_at);
            } else {
                pipe.reset_for_reader();
            }
        }
    }

    /// Applies the state changes that are due at `now`. Returns `false` once the connection can be discarded.
    pub(super) fn advance(&mut self, now: u64) -> bool {
        match self.state {
            ConnectionState::HalfOpen { noticed_at } if noticed_at <= now => {
                self.reset();
                return false;
            }
            ConnectionState::HalfOpen { .. } => return true,
            ConnectionState::Stalled { until, reset } if until <= now => self.reset_one_side(now, reset),
            ConnectionState::Stalled { .. } | ConnectionState::Open => {}
        }
        self.is_half_open() || self.pipes.iter().any(|pipe| !pipe.is_closed())
    }
}
