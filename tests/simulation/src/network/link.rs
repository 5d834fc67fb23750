//! Latency, loss and partitions on the directed links between nodes.

use std::collections::BTreeMap;

use crate::fault_stats::FaultHandle;
use crate::rng::SimRng;

/// The current behavior of a link, with the faults that caused it.
#[derive(Clone, Debug)]
pub(crate) struct LinkConditions {
    /// Set while the link is cut. Data is held rather than dropped, because TCP would retransmit it.
    pub(crate) partition_fault: Option<FaultHandle>,
    /// Whether a new connection fails at once, as if a router reported the peer as unreachable.
    pub(crate) rejects_dials: bool,
    /// Minimum and maximum latency in milliseconds.
    pub(crate) latency_range_ms: (u64, u64),
    pub(crate) delay_fault: Option<FaultHandle>,
    /// Percentage of TCP segments that are lost and arrive only after retransmission.
    pub(crate) loss_percent: u64,
    pub(crate) loss_fault: Option<FaultHandle>,
    pub(crate) capacity: Capacity,
}

/// What each connection on a link can carry.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Capacity {
    /// A larger segment is lost again and again, and blocks those behind it.
    pub(crate) segment_bytes_max: usize,
    pub(crate) bytes_per_ms: usize,
}

const HEALTHY_LINK: LinkConditions = LinkConditions {
    partition_fault: None,
    rejects_dials: false,
    latency_range_ms: (1, 2),
    delay_fault: None,
    loss_percent: 0,
    loss_fault: None,
    capacity: Capacity { segment_bytes_max: usize::MAX, bytes_per_ms: usize::MAX },
};
/// Minimum and maximum delay before a lost segment is retransmitted.
pub(crate) const RETRANSMIT_DELAY_MS: (u64, u64) = (200, 600);

fn mark_effective(fault: Option<&FaultHandle>) {
    fault.into_iter().for_each(FaultHandle::mark_effective);
}

/// The conditions of all links, keyed by sender and receiver.
#[derive(Debug, Default)]
pub(crate) struct Links(BTreeMap<(u64, u64), LinkConditions>);

impl Links {
    fn conditions(&self, from: u64, to: u64) -> &LinkConditions {
        self.0.get(&(from, to)).unwrap_or(&HEALTHY_LINK)
    }

    pub(crate) fn capacity(&self, from: u64, to: u64) -> Capacity {
        self.conditions(from, to).capacity
    }

    pub(crate) fn is_cut(&self, from: u64, to: u64) -> bool {
        self.conditions(from, to).partition_fault.is_some()
    }

    pub(crate) fn rejects_dials(&self, from: u64, to: u64) -> bool {
        self.conditions(from, to).rejects_dials
    }

    /// Records that the link's partition blocked traffic. The simulation's statistics count which injected
    /// faults had an effect.
    pub(crate) fn record_blocked(&self, from: u64, to: u64) {
        mark_effective(self.conditions(from, to).partition_fault.as_ref());
    }

    pub(crate) fn update(&mut self, from: u64, to: u64, update: impl FnOnce(&mut LinkConditions)) {
        update(self.0.entry((from, to)).or_insert(HEALTHY_LINK));
    }

    pub(crate) fn heal_all(&mut self) {
        self.0.clear();
    }

    /// Returns a random delay for a segment that is sent now.
    pub(crate) fn random_delay_ms(&self, from: u64, to: u64, rng: &SimRng) -> u64 {
        let conditions = self.conditions(from, to);
        let (min, max) = conditions.latency_range_ms;
        let is_lost = conditions.loss_percent > 0 && rng.percent_chance(conditions.loss_percent);
        let retransmit_delay =
            if is_lost { rng.in_range(RETRANSMIT_DELAY_MS.0..=RETRANSMIT_DELAY_MS.1) } else { 0 };
        let latency = rng.in_range(min..=max);
        mark_effective(conditions.loss_fault.as_ref().filter(|_| is_lost));
        mark_effective(conditions.delay_fault.as_ref().filter(|_| latency > HEALTHY_LINK.latency_range_ms.1));
        latency + retransmit_delay
    }
}
