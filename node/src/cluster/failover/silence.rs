//! Finds the leaders that have fallen silent on every connection, as after a freeze, a partition or a power loss.
//!
//! Overload looks the same, but it rarely starts with a long silence. After a shorter one, or after this node itself
//! has run late, only the election timeout applies for a while.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft::peer::PeerPool;
use raft::types::NodeId;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::replica::departure::DepartureCause;
use crate::replica::replicas::Replicas;

/// Silence is counted in ticks, so the time in which this node could not read counts for little.
const TICKS_PER_HEARTBEAT: u32 = 4;
const SILENT_TICKS_MIN: u32 = 4 * TICKS_PER_HEARTBEAT;
/// A silence of this length that ends is a sign of overload.
const LATE_TICKS_MIN: u32 = 2 * TICKS_PER_HEARTBEAT;
/// How long a sign of overload suspends the detection.
const WARY_TICKS: u32 = 100 * TICKS_PER_HEARTBEAT;

/// Changes at every tick while it is not empty.
pub(crate) type SilentLeaders = watch::Sender<BTreeSet<NodeId>>;

/// Watches the leaders that `node` follows, until `stop` is cancelled.
pub(crate) async fn run(
    node: NodeId,
    heartbeat: Duration,
    replicas: Replicas,
    peers: PeerPool,
    silent_leaders: SilentLeaders,
    stop: CancellationToken,
) {
    let mut detector = Detector::default();
    let mut ticked_at = Instant::now();
    while stop.run_until_cancelled(sleep(heartbeat / TICKS_PER_HEARTBEAT)).await.is_some() {
        let is_late = ticked_at.elapsed() > heartbeat;
        ticked_at = Instant::now();
        let serving = replicas.slots().iter().filter(|slot| slot.is_serving());
        let mut leaders: BTreeSet<NodeId> = serving.filter_map(|slot| *slot.leader.borrow()).collect();
        leaders.remove(&node);
        let silent =
            detector.tick(is_late, leaders.into_iter().map(|leader| (leader, peers.read_count(leader))));
        if !silent.is_empty() || !silent_leaders.borrow().is_empty() {
            silent_leaders.send_replace(silent);
        }

        // While the detection is suspended, the silence still causes the election, only later.
        for leader in detector.unheard_leaders() {
            note_silence(&replicas, leader);
        }
    }
}

fn note_silence(replicas: &Replicas, leader: NodeId) {
    for replica in replicas.open_replicas() {
        if *replica.leader_id_sender.borrow() == Some(leader) {
            replica.expected_departure.note(leader, DepartureCause::Silent);
        }
    }
}

#[derive(Default)]
struct Detector {
    /// Each leader's read count, and the ticks since it changed.
    leaders: BTreeMap<NodeId, (Option<u64>, u32)>,
    wary_ticks: u32,
}

impl Detector {
    /// Returns the silent leaders.
    fn tick(
        &mut self,
        mut is_late: bool,
        read_counts: impl Iterator<Item = (NodeId, Option<u64>)>,
    ) -> BTreeSet<NodeId> {
        let before = std::mem::take(&mut self.leaders);
        for (leader, read_count) in read_counts {
            let silent_ticks = match before.get(&leader) {
                Some(&(known, ticks)) if read_count.is_none() || read_count == known => {
                    ticks.saturating_add(1)
                }
                Some(&(_, ticks)) => {
                    is_late |= ticks >= LATE_TICKS_MIN;
                    0
                }
                None => 0,
            };
            self.leaders.insert(leader, (read_count, silent_ticks));
        }
        self.wary_ticks = if is_late { WARY_TICKS } else { self.wary_ticks.saturating_sub(1) };
        self.unheard_leaders().filter(|_| self.wary_ticks == 0).collect()
    }

    fn unheard_leaders(&self) -> impl Iterator<Item = NodeId> {
        self.leaders.iter().filter(|(_, (_, ticks))| *ticks >= SILENT_TICKS_MIN).map(|(&leader, _)| leader)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Hears from a leader once, and returns whether it counts as silent `ticks` later.
    fn is_silent_after(detector: &mut Detector, read_count: u64, ticks: u32) -> bool {
        let mut silent = BTreeSet::new();
        for _ in 0..=ticks {
            silent = detector.tick(false, [(1, Some(read_count))].into_iter());
        }
        silent.contains(&1)
    }

    #[test]
    fn punctual_leader_is_silent_after_four_heartbeats() {
        assert!(!is_silent_after(&mut Detector::default(), 1, SILENT_TICKS_MIN - 1));
        let mut detector = Detector::default();
        assert!(!is_silent_after(&mut detector, 1, LATE_TICKS_MIN - 1));
        assert!(is_silent_after(&mut detector, 2, SILENT_TICKS_MIN));
    }

    #[test]
    fn lateness_of_either_node_suspends_the_detection() {
        let mut late_leader = Detector::default();
        assert!(!is_silent_after(&mut late_leader, 1, LATE_TICKS_MIN));
        let mut late_follower = Detector::default();
        late_follower.tick(true, std::iter::empty());
        for mut detector in [late_leader, late_follower] {
            assert!(!is_silent_after(&mut detector, 2, 2 * SILENT_TICKS_MIN));
            for read_count in 0..WARY_TICKS {
                assert!(!is_silent_after(&mut detector, read_count.into(), 0));
            }
            assert!(is_silent_after(&mut detector, 0, SILENT_TICKS_MIN));
        }
    }
}
