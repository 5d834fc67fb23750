//! Event retention for `GET /v1/events`, and webhook delivery.

mod consumers;
mod outbox;

use std::sync::Arc;

use engine::ConsumerName;
use prometheus_client::registry::Registry;
use raft::node::Node;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use webhooks::{Couriers, Metrics, Patience};

use super::Error;
use crate::config::{Config, Webhook};
use crate::https::{self, Client};
use consumers::Consumers;
use outbox::NodeOutbox;

/// The consumer that retains events for readers of `/v1/events`, which never acknowledge them.
const READERS: &str = "readers";

/// Builds the HTTP client for the configured webhooks.
pub(super) fn client(config: &Config) -> Result<Client, Error> {
    https::client(config.webhooks.iter().map(|webhook| &webhook.endpoint.url)).map_err(Error::Webhooks)
}

/// The node's event retention and delivery tasks. Stop them with [`EventFeed::shutdown`].
pub(super) struct Feed {
    couriers: Couriers,
    end: CancellationToken,
    tasks: TaskTracker,
}

impl Feed {
    /// Starts the tasks. Webhooks are delivered with `client` on `runtime`.
    pub(super) fn begin(
        config: &Config,
        node: &Arc<Node>,
        registry: &mut Registry,
        runtime: Handle,
        client: Client,
    ) -> Feed {
        let metrics = Metrics::register(registry);
        let couriers = Couriers::new(client, Patience::default(), metrics, runtime);
        let shards = config.cluster.shards;
        for webhook in &config.webhooks {
            let consumer = consumer(webhook);
            let outbox = NodeOutbox { node: Arc::downgrade(node), consumer, events: webhook.events.clone() };
            couriers.employ(webhook.endpoint.clone(), outbox, shards);
        }
        let readers = config.cluster.keep_events.then(|| READERS.parse().expect("a name"));
        let wanted = Arc::new(readers.into_iter().chain(config.webhooks.iter().map(consumer)).collect());
        let (end, tasks) = (CancellationToken::new(), TaskTracker::new());
        for shard in (0..shards).map(engine::ShardId) {
            let keeping = Consumers::new(Arc::clone(&wanted)).keep(Arc::downgrade(node), shard);
            let end = end.clone();
            tasks.spawn(async move { end.run_until_cancelled(keeping).await });
        }
        Feed { couriers, end, tasks }
    }

    /// Stops all tasks and waits for them.
    pub(super) async fn end(self) {
        self.end.cancel();
        self.tasks.close();
        tokio::join!(self.couriers.dismiss(), self.tasks.wait());
    }
}

/// Returns a webhook's consumer name in the replicated state.
fn consumer(webhook: &Webhook) -> ConsumerName {
    let name = format!("webhook-{}", webhook.endpoint.name);
    name.parse().expect("configuration validation accepts only valid webhook names")
}
