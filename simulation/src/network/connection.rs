//! A bidirectional connection and the ways in which it can break.

use std::sync::Arc;

use super::pipe::Pipe;

/// A pair of pipes between two nodes.
#[derive(Debug)]
pub(super) struct Connection {
    pub(super) pipes: [Arc<Pipe>; 2],
    phase: Phase,
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    Whole,
    /// Data from one side is held back until `until`, when the connection resets for that side.
    Stalled {
        until: u64,
        break_: Break,
    },
    /// One side has seen the reset. The other sees it at `noticed_at`.
    Broken {
        noticed_at: u64,
    },
}

/// A reset that one side sees before the other.
#[derive(Clone, Copy, Debug)]
pub(super) struct Break {
    /// The node that sees the reset first.
    pub(super) first: u64,
    /// Delay until that node's in-flight data reaches its peer, in milliseconds.
    pub(super) late_by: u64,
    /// Further delay until the peer sees the reset.
    pub(super) noticed_after: u64,
}

impl Connection {
    pub(super) fn new(pipes: [Arc<Pipe>; 2]) -> Connection {
        Connection { pipes, phase: Phase::Whole }
    }

    /// Returns the node that dialed and the node that accepted.
    pub(super) fn ends(&self) -> (u64, u64) {
        let [there, _] = &self.pipes;
        (there.from, there.to)
    }

    pub(super) fn concerns(&self, node: u64) -> bool {
        let (one, other) = self.ends();
        node == one || node == other
    }

    pub(super) fn other(&self, node: u64) -> u64 {
        let (one, other) = self.ends();
        if node == one { other } else { one }
    }

    /// Returns whether only one side has seen a reset.
    pub(super) fn is_breaking(&self) -> bool {
        matches!(self.phase, Phase::Broken { .. })
    }

    /// Returns whether the connection is stalled or half-open.
    pub(super) fn is_torn(&self) -> bool {
        !matches!(self.phase, Phase::Whole)
    }

    /// Returns whether data in `pipe` is being held back.
    pub(super) fn holds(&self, pipe: &Pipe) -> bool {
        matches!(self.phase, Phase::Stalled { break_, .. } if break_.first == pipe.from)
    }

    /// Resets the connection for both sides.
    pub(super) fn reset(&mut self) {
        self.phase = Phase::Whole;
        self.pipes.iter().for_each(|pipe| pipe.reset());
    }

    /// Holds back data from `reset.first_node` until `until`, then resets the connection for that node.
    pub(super) fn stall(&mut self, until: u64, break_: Break) {
        self.phase = Phase::Stalled { until, break_ };
    }

    /// Resets the connection for `reset.first_node` only, leaving it half-open.
    pub(super) fn break_for(&mut self, now: u64, break_: Break) {
        let arrives = now + break_.late_by;
        self.phase = Phase::Broken { noticed_at: arrives + break_.noticed_after };
        for pipe in &self.pipes {
            if pipe.from == break_.first {
                pipe.break_behind_reader(arrives);
            } else {
                pipe.break_behind_writer();
            }
        }
    }

    /// Applies the state changes that are due at `now`. Returns `false` once the connection can be discarded.
    pub(super) fn goes_on(&mut self, now: u64) -> bool {
        match self.phase {
            Phase::Broken { noticed_at } if noticed_at <= now => {
                self.reset();
                return false;
            }
            Phase::Broken { .. } => return true,
            Phase::Stalled { until, break_ } if until <= now => self.break_for(now, break_),
            Phase::Stalled { .. } | Phase::Whole => {}
        }
        self.is_breaking() || self.pipes.iter().any(|pipe| !pipe.is_over())
    }
}
