//! Kills nodes at a random time and restarts them after a random delay.

use std::time::{Duration, Instant};

use crate::availability_probe::AvailabilityProbe;
use crate::local_cluster::Cluster;
use crate::rng::TestRng;
use crate::settings::NODE_IDS;
use crate::wait::let_time_pass;

/// Upper bound of the random delay before a kill.
const KILL_DELAY_MS_MAX: u64 = 700;
/// Upper bound of the random downtime.
const DOWNTIME_MS_MAX: u64 = 1_500;

#[derive(Clone, Copy, Debug)]
pub enum KillTarget {
    Leader,
    /// The leader (40%), any one node (30%), two nodes (20%) or all (10%).
    Random,
}

/// Result of one kill and restart.
#[derive(Clone, Debug)]
pub struct KillCycle {
    pub victims: Vec<u64>,
    /// Whether one of the killed nodes was the leader of the product's shard.
    pub killed_leader: bool,
    /// Time to recover, measured from when a quorum of nodes was running.
    pub recovery_time: Duration,
}

impl KillCycle {
    /// Kills and restarts `target`, and asserts that the cluster recovers in time. `product` selects the
    /// shard whose leader is targeted.
    pub async fn run(
        cluster: &mut Cluster,
        probe: &mut AvailabilityProbe,
        rng: &mut TestRng,
        product: &str,
        target: KillTarget,
    ) -> KillCycle {
        let_time_pass(Duration::from_millis(rng.next_below(KILL_DELAY_MS_MAX))).await;
        let leader = cluster.leader_of(product).await;
        let victims = match (target, rng.next_below(10)) {
            (KillTarget::Leader, _) | (_, 0..4) => vec![leader],
            (_, 4..7) => vec![rng.pick(&NODE_IDS)],
            (_, 7..9) => cluster.other_nodes(rng.pick(&NODE_IDS)).to_vec(),
            _ => NODE_IDS.to_vec(),
        };
        cluster.kill(&victims);
        let mut quorum_running_at = Instant::now();
        let_time_pass(Duration::from_millis(rng.next_below(DOWNTIME_MS_MAX))).await;
        for &victim in &victims {
            cluster.start_node(victim);
        }
        if victims.len() > 1 {
            quorum_running_at = Instant::now();
        }
        let recovery_time = probe.assert_recovers(quorum_running_at).await;
        // One time in three, let the next kill happen before the victims are ready.
        if rng.next_below(3) > 0 {
            cluster.wait_until_ready().await;
        }
        KillCycle { killed_leader: victims.contains(&leader), victims, recovery_time }
    }
}
