//! Starts and stops the delivery tasks.

use std::sync::Arc;

use engine::ShardId;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::endpoint::{Endpoint, Patience};
use crate::metrics::Metrics;
use crate::outbox::Outbox;
use crate::post::Client;
use crate::round::{self, Shop};

/// Owner of the delivery tasks, which run until [`Dispatcher::shutdown`].
pub struct Couriers {
    client: Client,
    patience: Patience,
    metrics: Metrics,
    runtime: Handle,
    end: CancellationToken,
    tasks: TaskTracker,
}

impl Couriers {
    /// Creates a dispatcher without endpoints. Its tasks will run on `runtime`.
    pub fn new(client: Client, patience: Patience, metrics: Metrics, runtime: Handle) -> Couriers {
        let (end, tasks) = (CancellationToken::new(), TaskTracker::new());
        Couriers { client, patience, metrics, runtime, end, tasks }
    }

    /// Starts delivering to `endpoint`, with one task per shard.
    pub fn employ(&self, endpoint: Endpoint, outbox: impl Outbox, shards: u16) {
        self.metrics.begin(&endpoint.name, shards);
        let (client, patience, metrics) = (self.client.clone(), self.patience, self.metrics.clone());
        let shop = Arc::new(Shop { endpoint, client, outbox, patience, metrics });
        for shard in (0..shards).map(ShardId) {
            let (shop, end) = (Arc::clone(&shop), self.end.clone());
            let round = async move {
                tokio::select! {
                    () = end.cancelled() => {}
                    never = round::go(shop, shard) => match never {},
                }
            };
            self.tasks.spawn_on(round, &self.runtime);
        }
    }

    /// Cancels all deliveries. The next leader delivers any unacknowledged events.
    pub async fn dismiss(self) {
        self.end.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}
