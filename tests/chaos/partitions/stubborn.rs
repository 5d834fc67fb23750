//! Buyers that send every request to one node and never fail over.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use cluster::{Api, Chance, Cluster, Deal, Door, Manners, Placing, visit};

const BUYERS: u64 = 8;

/// Running buyers that are pinned to one node.
pub(crate) struct Stubborn {
    asking: JoinSet<Deal>,
}

impl Stubborn {
    /// Starts the buyers. Each retries one attempt on `node` with the same idempotency key and keeps any hold
    /// it gets.
    pub(crate) fn ask(cluster: &Cluster, node: u64, product: &str, visit_number: u64) -> Stubborn {
        let address: SocketAddr = cluster.ports.http(node);
        let door = Door::new(vec![(node, address)]).answering_within(Duration::from_secs(2));
        let manners = Manners { cancel_percent: 0, pay_percent: 0, ..Manners::default() };
        let mut asking = JoinSet::new();
        for number in 0..BUYERS {
            let placing = Placing {
                product: product.to_owned(),
                buyer: format!("stubborn-{visit_number}-{number}"),
                key: format!("stubborn-{visit_number}-{number}"),
            };
            let (api, mut chance) =
                (Api { door: door.clone() }, Chance::new(cluster.seed, 1_000_000 + number));
            asking.spawn(async move { visit(&api, placing, manners, &mut chance).await });
        }
        Stubborn { asking }
    }

    /// Waits for all buyers and asserts that none finished before `healed_at`, since an isolated node cannot
    /// know the outcome.
    pub(crate) async fn answered_after(self, healed: Instant) -> Vec<Deal> {
        let deals = self.asking.join_all().await;
        for deal in &deals {
            assert!(deal.ended > healed, "isolated node gave a definite response: {deal:?}");
        }
        deals
    }
}
