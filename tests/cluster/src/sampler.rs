//! Background task that samples the current product's stock on every node.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::task::JoinHandle;

use crate::api::Api;
use crate::invariants::conservation::StockSample;
use crate::load::BuyerLoad;
use crate::local::Cluster;
use crate::product::ProductRotation;

/// Delay between rounds of samples.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// A running stock sampler.
#[derive(Debug)]
pub struct StockSampler {
    stopping: Arc<AtomicBool>,
    task: JoinHandle<Vec<StockSample>>,
}

impl StockSampler {
    /// Starts sampling the products that `load` buys.
    pub fn for_load(cluster: &Cluster, load: &BuyerLoad) -> StockSampler {
        StockSampler::start(cluster, load.rotation())
    }

    /// Starts sampling the current product of `rotation`.
    pub fn start(cluster: &Cluster, rotation: ProductRotation) -> StockSampler {
        let stopping = Arc::new(AtomicBool::new(false));
        let task = sample_until_stopped(cluster.api.clone(), rotation, Arc::clone(&stopping));
        StockSampler { stopping, task: tokio::spawn(task) }
    }

    /// Stops sampling and returns the samples.
    pub async fn stop(self) -> Vec<StockSample> {
        self.stopping.store(true, Relaxed);
        self.task.await.expect("sampler task does not panic")
    }
}

async fn sample_until_stopped(
    api: Api,
    rotation: ProductRotation,
    stopping: Arc<AtomicBool>,
) -> Vec<StockSample> {
    let api = Api { client: api.client.with_timeout(Duration::from_millis(500)) };
    let mut samples = Vec::new();
    while !stopping.load(Relaxed) {
        let product = rotation.current();
        for node in api.client.members() {
            let stock = api.stock(node, &product).await;
            samples.extend(stock.map(|stock| StockSample::from_json(node, &product, &stock)));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    samples
}
