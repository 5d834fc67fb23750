//! Finds the leaders that have fallen silent on every connection, as after a freeze, a partition or a power loss.
//!
//! Overload looks the same, but it rarely starts with a long silence. After a shorter one, or after this node itself
//! has run late, only the election timeout applies for a while.
//!
//! A heartbeat that is shorter than the shards' own is only a ping from the follower. Its cost thus does not grow with
//! the shards, and it does not depend on the leader's setting or release. After a stall, such a node falls back to a
//! multiple of its heartbeat, so it is never slower than with the shards' own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft::peer::PeerPool;
use raft::types::NodeId;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use crate::base::config::RaftTiming;
use crate::replica::departure::DepartureCause;
use crate::replica::replicas::Replicas;

/// Silence is counted in ticks, so the time in which this node could not read counts for little.
const TICKS_PER_HEARTBEAT: u32 = 4;
const SILENT_TICKS_MIN: u32 = 4 * TICKS_PER_HEARTBEAT;
/// The pong then arrives about one heartbeat after the leader was last heard.
const PING_TICKS: u32 = TICKS_PER_HEARTBEAT - 1;
/// A silence of this length that ends is a sign of overload.
const LATE_TICKS_MIN: u32 = 2 * TICKS_PER_HEARTBEAT;
/// How long a sign of overload suspends the detection.
const WARY_TICKS: u32 = 100 * TICKS_PER_HEARTBEAT;

/// Changes at every tick while it is not empty.
pub(crate) type SilentLeaders = watch::Sender<BTreeSet<NodeId>>;

/// Watches the leaders that `node` follows, until `stop` is cancelled.
pub(crate) async fn run(
    node: NodeId,
    timing: RaftTiming,
    replicas: Replicas,
    peers: PeerPool,
    silent_leaders: SilentLeaders,
    stop: CancellationToken,
) {
    let mut detector = Detector::new(timing.heartbeat, timing.shard_heartbeat());
    let needs_pings = timing.heartbeat < timing.shard_heartbeat();
    let mut ticks = interval(timing.heartbeat / TICKS_PER_HEARTBEAT);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

    let mut ticked_at = Instant::now();
    while stop.run_until_cancelled(ticks.tick()).await.is_some() {
        let since_tick = ticked_at.elapsed();
        ticked_at = Instant::now();
        let serving = replicas.slots().iter().filter(|slot| slot.is_serving());
        let mut leaders: BTreeSet<NodeId> = serving.filter_map(|slot| *slot.leader.borrow()).collect();
        leaders.remove(&node);
        let silent =
            detector.tick(since_tick, leaders.into_iter().map(|leader| (leader, peers.read_count(leader))));
        if !silent.is_empty() || !silent_leaders.borrow().is_empty() {
            silent_leaders.send_replace(silent);
        }

        // While the detection is suspended, the silence still causes the election, only later.
        for leader in detector.unheard_leaders() {
            note_silence(&replicas, leader);
        }
        if needs_pings {
            for leader in detector.leaders_to_ping() {
                peers.ping(leader);
            }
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

struct Detector {
    heartbeat: Duration,
    /// Each leader's read count, and the ticks since it changed.
    leaders: BTreeMap<NodeId, (Option<u64>, u32)>,
    /// From the shortest to the longest, which is no shorter than the shards' heartbeat.
    scales: Vec<Scale>,
}

/// The detection's rules for a heartbeat that is `factor` times as long as this node's.
struct Scale {
    factor: u32,
    wary_ticks: u32,
}

impl Detector {
    fn new(heartbeat: Duration, shard_heartbeat: Duration) -> Detector {
        let factor_max = shard_heartbeat.as_micros().div_ceil(heartbeat.as_micros());
        let factor_max = u32::try_from(factor_max).expect("both heartbeats are bounded");
        let factors = (0..).map(|doublings| 1 << doublings).take_while(|&factor| factor < factor_max);

        let scales = factors.chain([factor_max]).map(|factor| Scale { factor, wary_ticks: 0 }).collect();
        Detector { heartbeat, leaders: BTreeMap::new(), scales }
    }

    /// Returns the silent leaders.
    fn tick(
        &mut self,
        since_tick: Duration,
        read_counts: impl Iterator<Item = (NodeId, Option<u64>)>,
    ) -> BTreeSet<NodeId> {
        let before = std::mem::take(&mut self.leaders);
        let mut ended_silence_ticks = 0;
        for (leader, read_count) in read_counts {
            let silent_ticks = match before.get(&leader) {
                Some(&(known, ticks)) if read_count.is_none() || read_count == known => {
                    ticks.saturating_add(1)
                }
                Some(&(_, ticks)) => {
                    ended_silence_ticks = ended_silence_ticks.max(ticks);
                    0
                }
                None => 0,
            };
            self.leaders.insert(leader, (read_count, silent_ticks));
        }

        for Scale { factor, wary_ticks } in &mut self.scales {
            let is_late =
                since_tick > self.heartbeat * *factor || ended_silence_ticks >= LATE_TICKS_MIN * *factor;
            *wary_ticks = if is_late { WARY_TICKS * *factor } else { wary_ticks.saturating_sub(1) };
        }

        self.unheard_leaders().filter(|_| self.trusted_scale().is_some()).collect()
    }

    /// Returns the shortest scale that no recent stall has suspended.
    fn trusted_scale(&self) -> Option<&Scale> {
        self.scales.iter().find(|scale| scale.wary_ticks == 0)
    }

    fn unheard_leaders(&self) -> impl Iterator<Item = NodeId> {
        let scale = self.trusted_scale().or(self.scales.last()).expect("there is a scale");
        self.leaders_whose_silence(move |ticks| ticks >= SILENT_TICKS_MIN * scale.factor)
    }

    /// One ping per silence is enough, because a connection loses nothing.
    fn leaders_to_ping(&self) -> impl Iterator<Item = NodeId> {
        self.leaders_whose_silence(|ticks| ticks == PING_TICKS)
    }

    fn leaders_whose_silence(&self, matches: impl Fn(u32) -> bool) -> impl Iterator<Item = NodeId> {
        self.leaders.iter().filter(move |(_, (_, ticks))| matches(*ticks)).map(|(&leader, _)| leader)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEFAULT: Duration = Duration::from_millis(100);
    const SHORT: Duration = Duration::from_millis(20);

    /// Hears from a leader once, and returns whether it counts as silent `ticks` later.
    fn is_silent_after(detector: &mut Detector, read_count: u64, ticks: u32) -> bool {
        let mut silent = BTreeSet::new();
        for _ in 0..=ticks {
            silent = detector.tick(Duration::ZERO, [(1, Some(read_count))].into_iter());
        }
        silent.contains(&1)
    }

    /// Hears from a leader once, and returns after how long it counts as silent, if within a second.
    fn patience(detector: &mut Detector, read_count: u64) -> Option<u128> {
        let tick = detector.heartbeat / TICKS_PER_HEARTBEAT;
        let mut times = (0..).map(|ticks| (tick * ticks).as_millis()).take_while(|&millis| millis < 1_000);
        times.find(|_| is_silent_after(detector, read_count, 0))
    }

    #[test]
    fn punctual_leader_is_silent_after_four_heartbeats() {
        assert_eq!(patience(&mut Detector::new(SHORT, DEFAULT), 1), Some(80));

        let mut detector = Detector::new(DEFAULT, DEFAULT);
        assert!(!is_silent_after(&mut detector, 1, LATE_TICKS_MIN - 1));
        assert_eq!(patience(&mut detector, 2), Some(400));
    }

    #[test]
    fn lateness_of_either_node_suspends_the_detection() {
        let mut late_leader = Detector::new(DEFAULT, DEFAULT);
        assert!(!is_silent_after(&mut late_leader, 1, LATE_TICKS_MIN));
        let mut late_follower = Detector::new(DEFAULT, DEFAULT);
        late_follower.tick(DEFAULT * 2, std::iter::empty());
        for mut detector in [late_leader, late_follower] {
            assert!(!is_silent_after(&mut detector, 2, 2 * SILENT_TICKS_MIN));
            for read_count in 0..WARY_TICKS {
                assert!(!is_silent_after(&mut detector, read_count.into(), 0));
            }
            assert!(is_silent_after(&mut detector, 0, SILENT_TICKS_MIN));
        }
    }

    #[test]
    fn stall_makes_a_short_heartbeat_no_slower_than_the_default() {
        for (stall_ms, expected) in
            [(20, Some(80)), (30, Some(160)), (70, Some(320)), (100, Some(400)), (101, None)]
        {
            let mut late_follower = Detector::new(SHORT, DEFAULT);
            late_follower.tick(Duration::from_millis(stall_ms), std::iter::empty());
            assert_eq!(patience(&mut late_follower, 1), expected, "after a stall of {stall_ms} ms");
        }

        let mut late_leader = Detector::new(SHORT, DEFAULT);
        assert!(!is_silent_after(&mut late_leader, 1, LATE_TICKS_MIN));
        assert_eq!(patience(&mut late_leader, 2), Some(160));
    }
}
