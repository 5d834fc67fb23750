//! Starts the tasks that deliver events to the configured webhooks, sinks and mail. [`node::jobs::delivery`]
//! implements the delivery itself.

#[cfg(feature = "kafka")]
mod kafka;
mod mail;
mod postgres;
mod sink_admin;
mod webhook;

use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use config::{Config, SinkConfig, SinkKind, outbound_http};
use engine::ShardId;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use gateway::backend_api::SinkAdmin;
use node::Node;
use node::jobs::delivery::{
    self, Consumer, ConsumerKind, ConsumerPosition, DeliveryError, DeliveryTiming, EventBatch,
    EventDestination,
};
use node::storage::event_journal::EVENT_FEED_CONSUMER;
use prometheus_client::registry::Registry;
use reqwest::Client;
use sink_admin::NodeSinkAdmin;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::error;
use webhook::WebhookDestination;

use super::{Error, metrics};

/// The longest delay between a sink's retries. A sink is the operator's own server, so it is retried more
/// often than a webhook.
const SINK_BACKOFF_MAX: Duration = Duration::from_secs(15);

pub(super) fn webhook_client(config: &Config) -> Result<Client, Error> {
    let urls = config.webhooks.iter().map(|webhook| &webhook.endpoint.url);
    outbound_http::external_client(urls, config.outbound_http.proxy.as_ref()).map_err(Error::WebhookClient)
}

/// One delivery task per webhook or sink, and one task that subscribes them to each shard's events. Stop the
/// tasks with [`EventDeliveryTasks::shutdown`].
pub(super) struct EventDeliveryTasks {
    node: Arc<Node>,
    consumers: Vec<Consumer>,
    runtime: Handle,
    stop_token: CancellationToken,
    tasks: TaskTracker,
}

impl EventDeliveryTasks {
    /// Starts the tasks. Deliveries run on `runtime`, and webhooks use `webhook_http_client`.
    pub(super) fn start(
        config: &Config,
        node: &Arc<Node>,
        registry: &mut Registry,
        runtime: Handle,
        webhook_http_client: Client,
    ) -> EventDeliveryTasks {
        metrics::event_delivery::register(registry, node);
        let stop_token = CancellationToken::new();
        let tasks = TaskTracker::new();
        let mut delivery_tasks =
            EventDeliveryTasks { node: Arc::clone(node), consumers: Vec::new(), runtime, stop_token, tasks };

        for webhook in &config.webhooks {
            let name = webhook.endpoint.name.clone();
            let host = Some(webhook.endpoint.host_and_port().to_owned());
            let destination = WebhookDestination {
                config: webhook.clone(),
                client: webhook_http_client.clone(),
                node: Arc::downgrade(node),
            };
            let consumer = Consumer { name, kind: ConsumerKind::Webhook, host };
            delivery_tasks.spawn_delivery(consumer, destination, DeliveryTiming::default());
        }
        for sink in config.event_sinks.iter() {
            delivery_tasks.start_sink(sink);
        }
        mail::start(config, &mut delivery_tasks, registry);

        let event_feed_consumer =
            config.cluster.keep_events.then(|| EVENT_FEED_CONSUMER.parse().expect("a valid name"));
        let consumer_names: BTreeSet<_> =
            delivery_tasks.consumers.iter().map(Consumer::cursor_name).chain(event_feed_consumer).collect();
        let node = Arc::clone(node);
        let stop = delivery_tasks.stop_token.clone();
        delivery_tasks.tasks.spawn(async move {
            stop.run_until_cancelled(delivery::sync_subscriptions(&node.delivery, &consumer_names)).await
        });
        delivery_tasks
    }

    fn start_sink(&mut self, SinkConfig { name, kind }: &SinkConfig) {
        let node = Arc::downgrade(&self.node);
        // Enter the runtime, because a destination's constructor may create timers or tasks.
        let runtime = self.runtime.clone();
        let _context = runtime.enter();
        match kind {
            SinkKind::Postgres(options) => {
                let destination_result = postgres::PostgresDestination::new(name, options, node);
                self.spawn_sink(name, ConsumerKind::Postgres, destination_result);
            }
            #[cfg(feature = "kafka")]
            SinkKind::Kafka(options) => {
                let destination_result =
                    kafka::KafkaDestination::new(name, options, &self.node.config.cluster_name, node);
                self.spawn_sink(name, ConsumerKind::Kafka, destination_result);
            }
            #[cfg(not(feature = "kafka"))]
            SinkKind::Kafka(_) => unreachable!("a build without Kafka refuses this configuration"),
        }
    }

    fn spawn_sink(
        &mut self,
        name: &str,
        kind: ConsumerKind,
        destination_result: Result<impl EventDestination, String>,
    ) {
        let consumer = Consumer { name: name.to_owned(), kind, host: None };
        let policy = DeliveryTiming { backoff_max: SINK_BACKOFF_MAX, ..DeliveryTiming::default() };
        match destination_result {
            Ok(destination) => self.spawn_delivery(consumer, destination, policy),
            Err(reason) => {
                let error =
                    DeliveryError::Refused(format!("{reason}; correct the [[sink]] and restart the node"));
                self.spawn_delivery(consumer, UnusableSink(error), policy);
            }
        }
    }

    fn spawn_delivery(
        &mut self,
        consumer: Consumer,
        destination: impl EventDestination,
        policy: DeliveryTiming,
    ) {
        self.consumers.push(consumer.clone());
        let node = Arc::clone(&self.node);
        let run = async move {
            // A panic in a destination's client library must not stop the node, so catch it and restart the
            // delivery after a delay.
            let deliver =
                || AssertUnwindSafe(delivery::deliver(&node.delivery, &consumer, &destination, policy));
            while deliver().catch_unwind().await.is_err() {
                error!(sink = consumer.name, "delivery panicked and will restart; report this bug");
                tokio::time::sleep(policy.backoff_max).await;
            }
        };
        self.spawn(run);
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let task: BoxFuture<'static, ()> = Box::pin(task);
        self.tasks.spawn_on(self.stop_token.clone().run_until_cancelled_owned(task), &self.runtime);
    }

    /// Returns the handle through which the gateway reads the delivery status and starts replays.
    pub(super) fn sink_admin(&self) -> Arc<dyn SinkAdmin> {
        Arc::new(NodeSinkAdmin { node: Arc::downgrade(&self.node), consumers: self.consumers.clone() })
    }

    /// Stops all tasks and waits for them. Each shard's next leader delivers any unacknowledged events.
    pub(super) async fn shutdown(self) {
        self.stop_token.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

/// A sink whose client could not be created. It behaves like an unreachable sink: the node keeps selling, the
/// events stay on disk, and the error is reported as a failed delivery.
struct UnusableSink(DeliveryError);

#[async_trait]
impl EventDestination for UnusableSink {
    fn batch_events_max(&self) -> usize {
        1
    }

    async fn resume_cursor(&self, _: ShardId, _: ConsumerPosition) -> Result<u64, DeliveryError> {
        Err(self.0.clone())
    }

    async fn deliver(&self, _: &EventBatch) -> Result<(), DeliveryError> {
        Err(self.0.clone())
    }
}
