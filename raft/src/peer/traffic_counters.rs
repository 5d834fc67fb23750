//! Counts the traffic on connections between nodes, for metrics.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use tokio::sync::watch;

use super::{CallKind, FrameKind};
use crate::blocking::lock;
use crate::types::NodeId;

/// Exclusive upper bound of frame kind numbers.
const FRAME_KIND_COUNTER_COUNT: usize = 128;
const CALL_KIND_COUNTER_COUNT: usize = 256;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// From another node to this one.
    In,
    /// From this node to another.
    Out,
}

/// Counts the reads from each peer, on all of its connections in both directions. Clones share the counts.
#[derive(Debug, Clone, Default)]
pub struct ReadCounts(Arc<Mutex<BTreeMap<NodeId, Weak<ReadCount>>>>);

/// Shared by the readers of one peer's connections, and dropped with the last of them.
#[derive(Debug, Default)]
pub(crate) struct ReadCount {
    pub(crate) reads: AtomicU64,
    /// Never sends. Its receivers wait for it to be dropped.
    alive: watch::Sender<()>,
}

impl ReadCounts {
    /// Returns a number that changes whenever bytes arrive from `node`, or `None` if it is not connected.
    pub fn get(&self, node: NodeId) -> Option<u64> {
        Some(self.existing_counter(node)?.reads.load(Ordering::Relaxed))
    }

    /// Waits until no connection with `node` is open, in either direction.
    pub(crate) async fn wait_until_disconnected(&self, node: NodeId) {
        while let Some(mut alive) = self.existing_counter(node).map(|count| count.alive.subscribe()) {
            let _dropped = alive.changed().await;
        }
    }

    fn existing_counter(&self, node: NodeId) -> Option<Arc<ReadCount>> {
        lock(&self.0).get(&node)?.upgrade()
    }

    pub(crate) fn counter(&self, node: NodeId) -> Arc<ReadCount> {
        let mut counts = lock(&self.0);
        counts.retain(|_, count| count.strong_count() > 0);
        let count = counts.get(&node).and_then(Weak::upgrade).unwrap_or_default();
        counts.insert(node, Arc::downgrade(&count));
        count
    }
}

/// Monotonic counters for either the outgoing or the incoming connections of a node.
#[derive(Debug)]
pub struct TrafficCounters {
    bytes_by_direction: [AtomicU64; 2],
    frames_by_direction_and_kind: [[AtomicU64; FRAME_KIND_COUNTER_COUNT]; 2],
    calls_by_kind: [AtomicU64; CALL_KIND_COUNTER_COUNT],
    pub(crate) connects: AtomicU64,
    pub(crate) disconnects: AtomicU64,
    pub(crate) connect_failures: AtomicU64,
    pub(crate) protocol_violations: AtomicU64,
    pub(crate) refusals: AtomicU64,
}

impl Default for TrafficCounters {
    fn default() -> Self {
        Self {
            bytes_by_direction: Default::default(),
            frames_by_direction_and_kind: std::array::from_fn(|_| zeroed_counters()),
            calls_by_kind: zeroed_counters(),
            connects: AtomicU64::new(0),
            disconnects: AtomicU64::new(0),
            connect_failures: AtomicU64::new(0),
            protocol_violations: AtomicU64::new(0),
            refusals: AtomicU64::new(0),
        }
    }
}

fn zeroed_counters<const N: usize>() -> [AtomicU64; N] {
    std::array::from_fn(|_| AtomicU64::new(0))
}

impl TrafficCounters {
    /// Returns the bytes transferred, including frame headers but not TLS overhead.
    pub fn bytes(&self, direction: Direction) -> u64 {
        self.bytes_by_direction[direction as usize].load(Ordering::Relaxed)
    }

    pub fn frames(&self, direction: Direction, kind: FrameKind) -> u64 {
        self.frames_by_direction_and_kind[direction as usize][kind as usize].load(Ordering::Relaxed)
    }

    /// Returns the number of application-level RPCs of `kind` that outgoing connections sent, or that
    /// incoming connections received.
    pub fn calls(&self, kind: CallKind) -> u64 {
        self.calls_by_kind[usize::from(kind.0)].load(Ordering::Relaxed)
    }

    /// Returns the number of connections that completed the handshake.
    pub fn connects(&self) -> u64 {
        self.connects.load(Ordering::Relaxed)
    }

    /// Returns the number of established connections that have closed.
    pub fn disconnects(&self) -> u64 {
        self.disconnects.load(Ordering::Relaxed)
    }

    /// Returns the number of failed dials, or of incoming connections that were rejected before they were
    /// established.
    pub fn connect_failures(&self) -> u64 {
        self.connect_failures.load(Ordering::Relaxed)
    }

    /// Returns the number of connections closed because of malformed or unexpected frames.
    pub fn protocol_violations(&self) -> u64 {
        self.protocol_violations.load(Ordering::Relaxed)
    }

    /// Returns the number of refusals that incoming connections sent, or that outgoing connections received.
    pub fn refusals(&self) -> u64 {
        self.refusals.load(Ordering::Relaxed)
    }

    pub(crate) fn count_bytes(&self, direction: Direction, bytes: usize) {
        self.bytes_by_direction[direction as usize].fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn count_frame(&self, direction: Direction, kind: FrameKind) {
        increment(&self.frames_by_direction_and_kind[direction as usize][kind as usize]);
    }

    pub(crate) fn count_call(&self, kind: CallKind) {
        increment(&self.calls_by_kind[usize::from(kind.0)]);
    }
}

pub(crate) fn increment(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}
