//! Kills nodes at a random time and restarts them after a random delay.

use std::time::{Duration, Instant};

use crate::invariants::recovery;
use crate::local::{Cluster, NODES};
use crate::probe::AvailabilityProbe;
use crate::rng::TestRng;

/// Upper bound of the random delay before a kill.
const DELAY_MS_MAX: u64 = 700;
/// Upper bound of the random downtime.
const DOWNTIME_MS_MAX: u64 = 1_500;

/// Result of one kill and restart.
#[derive(Clone, Debug)]
pub struct KillCycle {
    pub victims: Vec<u64>,
    /// Whether a victim led the targeted shard.
    pub killed_leader: bool,
    /// Time to recover, measured from when a quorum of nodes was running.
    pub outage: Duration,
}

impl KillCycle {
    /// Kills and restarts random nodes, biased toward the leader of the shard of `product`.
    pub async fn run_random(
        cluster: &mut Cluster,
        probe: &mut AvailabilityProbe,
        rng: &mut TestRng,
        product: &str,
    ) -> KillCycle {
        let leader = KillCycle::leader_after_delay(cluster, rng, product).await;
        let victims = pick_victims(cluster, rng, leader);
        KillCycle::kill_and_restart(cluster, probe, rng, leader, victims).await
    }

    /// Kills and restarts the leader of the shard of `product`.
    pub async fn run_on_leader(
        cluster: &mut Cluster,
        probe: &mut AvailabilityProbe,
        rng: &mut TestRng,
        product: &str,
    ) -> KillCycle {
        let leader = KillCycle::leader_after_delay(cluster, rng, product).await;
        KillCycle::kill_and_restart(cluster, probe, rng, leader, vec![leader]).await
    }

    /// Waits for a random delay, then returns the current leader.
    async fn leader_after_delay(cluster: &Cluster, rng: &mut TestRng, product: &str) -> u64 {
        // This sleep randomizes the time of the fault. It does not wait for a condition.
        tokio::time::sleep(Duration::from_millis(rng.below(DELAY_MS_MAX))).await;
        cluster.leader_of(product).await
    }

    async fn kill_and_restart(
        cluster: &mut Cluster,
        probe: &mut AvailabilityProbe,
        rng: &mut TestRng,
        leader: u64,
        victims: Vec<u64>,
    ) -> KillCycle {
        cluster.kill(&victims);
        let mut healed_at = Instant::now();
        tokio::time::sleep(Duration::from_millis(rng.below(DOWNTIME_MS_MAX))).await;
        for &victim in &victims {
            cluster.start_node(victim);
        }
        if victims.len() > 1 {
            healed_at = Instant::now();
        }
        let outage = recovery::measure(probe, healed_at).await;
        // One time in three, let the next kill happen before the victims are ready.
        if rng.below(3) > 0 {
            cluster.wait_until_ready().await;
        }
        KillCycle { killed_leader: victims.contains(&leader), victims, outage }
    }
}

/// Picks the victims: the leader (40%), any one node (30%), two nodes (20%) or all (10%).
fn pick_victims(cluster: &Cluster, rng: &mut TestRng, leader: u64) -> Vec<u64> {
    match rng.below(10) {
        0..4 => vec![leader],
        4..7 => vec![rng.pick(&NODES)],
        7..9 => cluster.others(rng.pick(&NODES)).to_vec(),
        _ => NODES.to_vec(),
    }
}
