//! Measures availability by sending a reservation attempt to every shard.

use std::time::{Duration, Instant};

use crate::api::{Api, Placing};
use crate::metronome::Metronome;
use crate::shelf::{Product, SHARDS};

/// Timeout before trying the next node. A paused node never responds.
const ANSWER_WITHIN: Duration = Duration::from_millis(1_000);

/// Availability probe with one product per shard, stocked so that every attempt is granted.
#[derive(Debug)]
pub struct Pulse {
    api: Api,
    products: Vec<String>,
    beats: u64,
    metronome: Metronome,
}

impl Pulse {
    /// Creates the probe's products.
    pub async fn begin(api: &Api) -> Pulse {
        let mut products = Vec::new();
        for shard in 0..SHARDS {
            let product = Product::on_shard(shard, "pulse", 1_000_000);
            api.put(&product).await;
            products.push(product.id);
        }
        let api = Api { door: api.door.answering_within(ANSWER_WITHIN) };
        Pulse { api, products, beats: 0, metronome: Metronome::start() }
    }

    /// Waits until every shard grants an attempt through any node. Returns the time since `healed_at`,
    /// excluding machine stalls.
    pub async fn is_back(&mut self, healed: Instant, within: Duration) -> Duration {
        self.beats += 1;
        let beat = self.beats;
        let probes = self.products.iter().map(|product| probe(&self.api, product, beat, within));
        for granted in futures_util::future::join_all(probes).await {
            assert!(granted.is_ok(), "{}", granted.expect_err("probe failed"));
        }
        let now = Instant::now();
        (now - healed).saturating_sub(self.metronome.stalled(healed, now))
    }
}

/// Sends one attempt to all nodes at once with the same idempotency key, so that a hung node does not delay
/// the result.
async fn probe(api: &Api, product: &str, beat: u64, within: Duration) -> Result<(), String> {
    let placing = Placing {
        product: product.to_owned(),
        buyer: format!("pulse-{product}-{beat}"),
        key: format!("beat-{beat}"),
    };
    let errand = placing.errand();
    let at_nodes = api.door.members().into_iter().map(|node| {
        let errand = errand.clone();
        Box::pin(async move {
            let sent = api.door.settle(node, &errand, within).await;
            match sent.answer {
                Some(answer) if answer.is_done() => Ok(()),
                other => Err(format!("no grant for {product}: {other:?} after {:?}", sent.heard)),
            }
        })
    });
    let (first, _, _) = futures_util::future::select_all(at_nodes).await;
    first
}
