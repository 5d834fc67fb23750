//! Buyers that send every request to one node and never fail over.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use cluster::{
    Api, AttemptRecord, Cluster, ClusterClient, LoadProfile, ReserveAttempt, TestRng, run_attempt,
};
use tokio::task::JoinSet;

const BUYERS: u64 = 8;

/// Running buyers that are pinned to one node.
pub(crate) struct PinnedBuyers {
    tasks: JoinSet<AttemptRecord>,
}

impl PinnedBuyers {
    /// Starts the buyers. Each retries one attempt on `node` with the same idempotency key and keeps any hold
    /// it gets.
    pub(crate) fn start(cluster: &Cluster, node: u64, product: &str, round: u64) -> PinnedBuyers {
        let address: SocketAddr = cluster.ports.http(node);
        let client = ClusterClient::new(vec![(node, address)]).with_timeout(Duration::from_secs(2));
        let profile = LoadProfile { cancel_percent: 0, pay_percent: 0, ..LoadProfile::default() };
        let mut tasks = JoinSet::new();
        for number in 0..BUYERS {
            let attempt = ReserveAttempt {
                product: product.to_owned(),
                buyer: format!("stubborn-{round}-{number}"),
                key: format!("stubborn-{round}-{number}"),
            };
            let (api, mut rng) =
                (Api { client: client.clone() }, TestRng::new(cluster.seed, 1_000_000 + number));
            tasks.spawn(async move { run_attempt(&api, attempt, profile, &mut rng).await });
        }
        PinnedBuyers { tasks }
    }

    /// Waits for all buyers and asserts that none finished before `healed_at`, since an isolated node cannot
    /// know the outcome.
    pub(crate) async fn finish_after(self, healed_at: Instant) -> Vec<AttemptRecord> {
        let records = self.tasks.join_all().await;
        for record in &records {
            assert!(record.finished_at > healed_at, "isolated node gave a definite response: {record:?}");
        }
        records
    }
}
