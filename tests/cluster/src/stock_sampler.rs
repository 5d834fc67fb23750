//! Background task that samples a product's stock on every node.

use std::time::Duration;

use crate::api::Api;
use crate::failure_report::assert_no_violations;
use crate::invariants::conservation::{self, StockSample};
use crate::wait::BackgroundTask;

/// Delay between rounds of samples.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub struct StockSampler {
    total_units: u64,
    task: BackgroundTask<Vec<StockSample>>,
}

impl StockSampler {
    /// Starts sampling the product whose id `current_product_id` returns. Its total stock must be
    /// `total_units`.
    pub fn start(
        api: &Api,
        total_units: u64,
        current_product_id: impl Fn() -> String + Send + Sync + 'static,
    ) -> StockSampler {
        let api = api.with_timeout(REQUEST_TIMEOUT);
        let task = BackgroundTask::spawn(|stop| async move {
            let mut samples = Vec::new();
            while !stop.is_set() {
                let product = current_product_id();
                for node in api.client.members() {
                    let stock = api.fetch_stock(node, &product).await;
                    samples.extend(stock.map(|stock| StockSample::from_json(node, &product, &stock)));
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            samples
        });
        StockSampler { total_units, task }
    }

    /// Stops sampling. Asserts that no sample is oversold, and that each sample's units add up to the total.
    pub async fn stop_and_check(self) {
        let samples = self.task.stop().await;
        assert!(!samples.is_empty(), "no stock samples were taken");
        assert_no_violations(&conservation::violations(&samples, self.total_units));
    }
}
