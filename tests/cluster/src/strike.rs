//! Kills nodes at a random time and restarts them after a random delay.

use std::time::{Duration, Instant};

use crate::chance::Chance;
use crate::invariants::back;
use crate::local::{Cluster, NODES};
use crate::pulse::Pulse;

/// Upper bound of the random delay before a kill.
const LATE_MS: u64 = 700;
/// Upper bound of the random downtime.
const DOWN_MS: u64 = 1_500;

/// Result of one kill and restart.
#[derive(Clone, Debug)]
pub struct Strike {
    pub victims: Vec<u64>,
    /// Whether a victim led the targeted shard.
    pub is_at_leader: bool,
    /// Time to recover, measured from when a quorum of nodes was running.
    pub outage: Duration,
}

impl Strike {
    /// Kills and restarts random nodes, biased toward the leader of the shard of `product`.
    pub async fn make(
        cluster: &mut Cluster,
        pulse: &mut Pulse,
        chance: &mut Chance,
        product: &str,
    ) -> Strike {
        let leader = Strike::aim(cluster, chance, product).await;
        let victims = victims(cluster, chance, leader);
        Strike::fall(cluster, pulse, chance, leader, victims).await
    }

    /// Kills and restarts the leader of the shard of `product`.
    pub async fn at_leader(
        cluster: &mut Cluster,
        pulse: &mut Pulse,
        chance: &mut Chance,
        product: &str,
    ) -> Strike {
        let leader = Strike::aim(cluster, chance, product).await;
        Strike::fall(cluster, pulse, chance, leader, vec![leader]).await
    }

    /// Waits for a random delay, then returns the current leader.
    async fn aim(cluster: &Cluster, chance: &mut Chance, product: &str) -> u64 {
        // This sleep randomizes the time of the fault. It does not wait for a condition.
        tokio::time::sleep(Duration::from_millis(chance.below(LATE_MS))).await;
        cluster.leader_of(product).await
    }

    async fn fall(
        cluster: &mut Cluster,
        pulse: &mut Pulse,
        chance: &mut Chance,
        leader: u64,
        victims: Vec<u64>,
    ) -> Strike {
        cluster.kill(&victims);
        let mut healed = Instant::now();
        tokio::time::sleep(Duration::from_millis(chance.below(DOWN_MS))).await;
        for &victim in &victims {
            cluster.start_node(victim);
        }
        if victims.len() > 1 {
            healed = Instant::now();
        }
        let outage = back::look(pulse, healed).await;
        // One time in three, let the next kill happen before the victims are ready.
        if chance.below(3) > 0 {
            cluster.ready().await;
        }
        Strike { is_at_leader: victims.contains(&leader), victims, outage }
    }
}

/// Picks the victims: the leader (40%), any one node (30%), two nodes (20%) or all (10%).
fn victims(cluster: &Cluster, chance: &mut Chance, leader: u64) -> Vec<u64> {
    match chance.below(10) {
        0..4 => vec![leader],
        4..7 => vec![chance.pick(&NODES)],
        7..9 => cluster.others(chance.pick(&NODES)).to_vec(),
        _ => NODES.to_vec(),
    }
}
