//! Measures availability by sending a reservation request to every shard.

use std::time::{Duration, Instant};

use crate::api::{Api, ReservationRequest};
use crate::client::ApiResponse;
use crate::environment::time_limit;
use crate::failure_report::{Timeline, assert_no_violations};
use crate::invariants::recovery;
use crate::local_cluster::Cluster;
use crate::product::{DEFAULT_SHARD_COUNT, Product};
use crate::stall_detector::StallDetector;

/// How long to wait for a node before trying the next one. A suspended node process would never respond.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1_000);
/// How long to keep retrying. It is long enough to tell a slow recovery from a permanent outage.
const PROBE_TIMEOUT: Duration = Duration::from_secs(30);

/// Checks that every shard accepts reservations. It uses one product per shard, with ample stock.
#[derive(Debug)]
pub struct AvailabilityProbe {
    api: Api,
    timeline: Timeline,
    product_ids: Vec<String>,
    round_count: u64,
    stall_detector: StallDetector,
}

impl AvailabilityProbe {
    /// Creates the probe's products.
    pub async fn start(cluster: &Cluster) -> AvailabilityProbe {
        let mut product_ids = Vec::new();
        for shard in 0..DEFAULT_SHARD_COUNT {
            let product = Product::on_shard(shard, "probe", 1_000_000);
            cluster.api.put_product(&product).await;
            product_ids.push(product.id);
        }
        let (api, timeline) = (cluster.api.with_timeout(REQUEST_TIMEOUT), cluster.timeline.clone());
        AvailabilityProbe {
            api,
            timeline,
            product_ids,
            round_count: 0,
            stall_detector: StallDetector::start(),
        }
    }

    /// Like [`AvailabilityProbe::measure_recovery`], but asserts that the recovery was fast enough.
    pub async fn assert_recovers(&mut self, healed_at: Instant) -> Duration {
        let outage = self.measure_recovery(healed_at).await;
        assert_no_violations(&recovery::violations(&[outage], time_limit(recovery::RECOVERY_TIME_MAX)));
        outage
    }

    /// Waits until every shard accepts a reservation through any node. Returns the time since `healed_at`,
    /// when the injected fault ended. Periods in which the test machine itself stalled are not counted.
    pub async fn measure_recovery(&mut self, healed_at: Instant) -> Duration {
        self.round_count += 1;
        let probes = self.product_ids.iter().map(|product| probe_shard(&self.api, product, self.round_count));
        futures_util::future::join_all(probes).await;
        let now = Instant::now();
        let outage = (now - healed_at).saturating_sub(self.stall_detector.stall_time_between(healed_at, now));
        self.timeline.record(format!("recovered after {outage:?}"));
        outage
    }
}

/// Sends one reservation request to all nodes at once with the same idempotency key, so that a hung node does
/// not delay the result.
async fn probe_shard(api: &Api, product: &str, round: u64) {
    let request =
        ReservationRequest::new(product, format!("probe-{product}-{round}"), format!("round-{round}"))
            .to_api_request();
    let members = api.client.members().into_iter();
    let sends = members.map(|node| Box::pin(api.client.send_with_retry(node, &request, PROBE_TIMEOUT)));
    let (first, _, _) = futures_util::future::select_all(sends).await;
    assert!(
        first.response.as_ref().is_some_and(ApiResponse::is_success),
        "no grant for {product}: {first:?}"
    );
}
