//! The task that publishes state changes to the channels that feed the server-sent event streams.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::hub::StreamHub;
use super::queue_status;
use crate::backend::BackendServices;
use crate::backend_api::{ShardClient, StateChanges};
use crate::context::HandlerContext;

/// Minimum time between publishes, which limits a stream to ten updates per second.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(100);

/// Interface through which the HTTP server runs the publisher and closes the streams.
pub(crate) trait StreamPublisher: Send + Sync {
    /// Returns a future that publishes changes until it is dropped.
    fn run(&self) -> BoxFuture<'static, ()>;

    /// Closes all streams permanently.
    fn close(&self);
}

impl<B: BackendServices> StreamPublisher for HandlerContext<B> {
    fn run(&self) -> BoxFuture<'static, ()> {
        let context = self.clone();
        async move {
            let _publisher_lock = context.streams.publisher_lock.lock().await;
            tokio::join!(publish_changes(&context), queue_status::publish_queue_statuses(&context));
        }
        .boxed()
    }

    fn close(&self) {
        self.streams.stock_channels.close();
        self.streams.reservation_channels.close();
        self.streams.queue_channels.close();
    }
}

/// Publishes changes of stock and reservations, until the future is dropped.
async fn publish_changes<B: BackendServices>(context: &HandlerContext<B>) {
    loop {
        context.streams.slots.wait_until_any_in_use().await;
        let changes = context.backend.shard_client().next_changes().await;
        let next_publish_at = Instant::now() + PUBLISH_INTERVAL;
        publish(context, &changes);
        tokio::time::sleep_until(next_publish_at).await;
    }
}

fn publish<B: BackendServices>(context: &HandlerContext<B>, changes: &StateChanges) {
    let StreamHub { stock_channels, reservation_channels, .. } = &context.streams;
    let products_changed = match changes {
        StateChanges::Unknown => {
            reservation_channels.publish(|_, ()| Some(()));
            true
        }
        StateChanges::Known { products_changed, changed_reservations: ids } => {
            reservation_channels.publish_to(ids, || ());
            *products_changed
        }
    };
    if products_changed {
        let shard_client = context.backend.shard_client();
        stock_channels
            .publish(|id, previous| previous.encode_if_newer(shard_client.cached_product(id)?.stock));
    }
}
