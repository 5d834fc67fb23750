//! Measures availability by sending a reservation attempt to every shard.

use std::time::{Duration, Instant};

use crate::api::{Api, ReserveAttempt};
use crate::product::{Product, SHARDS};
use crate::stall_detector::StallDetector;

/// Timeout before trying the next node. A paused node never responds.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1_000);

/// Availability probe with one product per shard, stocked so that every attempt is granted.
#[derive(Debug)]
pub struct AvailabilityProbe {
    api: Api,
    products: Vec<String>,
    rounds: u64,
    stall_detector: StallDetector,
}

impl AvailabilityProbe {
    /// Creates the probe's products.
    pub async fn start(api: &Api) -> AvailabilityProbe {
        let mut products = Vec::new();
        for shard in 0..SHARDS {
            let product = Product::on_shard(shard, "pulse", 1_000_000);
            api.put_product(&product).await;
            products.push(product.id);
        }
        let api = Api { client: api.client.with_timeout(REQUEST_TIMEOUT) };
        AvailabilityProbe { api, products, rounds: 0, stall_detector: StallDetector::start() }
    }

    /// Waits until every shard grants an attempt through any node. Returns the time since `healed_at`,
    /// excluding machine stalls.
    pub async fn measure_recovery(&mut self, healed_at: Instant, timeout: Duration) -> Duration {
        self.rounds += 1;
        let round = self.rounds;
        let probes = self.products.iter().map(|product| probe_shard(&self.api, product, round, timeout));
        for granted in futures_util::future::join_all(probes).await {
            assert!(granted.is_ok(), "{}", granted.expect_err("probe failed"));
        }
        let now = Instant::now();
        (now - healed_at).saturating_sub(self.stall_detector.stalled_between(healed_at, now))
    }
}

/// Sends one attempt to all nodes at once with the same idempotency key, so that a hung node does not delay
/// the result.
async fn probe_shard(api: &Api, product: &str, round: u64, timeout: Duration) -> Result<(), String> {
    let attempt = ReserveAttempt {
        product: product.to_owned(),
        buyer: format!("pulse-{product}-{round}"),
        key: format!("beat-{round}"),
    };
    let request = attempt.request();
    let per_node = api.client.members().into_iter().map(|node| {
        let request = request.clone();
        Box::pin(async move {
            let result = api.client.send_with_retry(node, &request, timeout).await;
            match result.response {
                Some(response) if response.is_success() => Ok(()),
                other => Err(format!("no grant for {product}: {other:?} after {:?}", result.failures)),
            }
        })
    });
    let (first, _, _) = futures_util::future::select_all(per_node).await;
    first
}
