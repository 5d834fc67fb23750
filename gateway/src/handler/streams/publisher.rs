//! The task that publishes state changes to the channels that feed the server-sent event streams.

use std::time::Duration;

use tokio::time::Instant;

use super::hub::StreamHub;
use super::queue_status;
use crate::backend_api::StateChanges;
use crate::handler::context::HandlerContext;

/// Minimum time between publishes, which limits a stream to ten updates per second.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(100);

impl HandlerContext {
    /// Publishes changes until the future is dropped.
    pub(crate) async fn publish_to_streams(&self) {
        let _publisher_lock = self.streams.publisher_lock.lock().await;
        tokio::join!(publish_changes(self), queue_status::publish_queue_statuses(self));
    }

    /// Closes all streams permanently.
    pub(crate) fn close_streams(&self) {
        self.streams.stock_channels.close();
        self.streams.reservation_channels.close();
        self.streams.queue_channels.close();
    }
}

/// Publishes changes of stock and reservations, until the future is dropped.
async fn publish_changes(context: &HandlerContext) {
    loop {
        context.streams.slots.wait_until_any_in_use().await;
        let changes = context.backend.shard_client.next_changes().await;
        let next_publish_at = Instant::now() + PUBLISH_INTERVAL;
        publish(context, &changes);
        tokio::time::sleep_until(next_publish_at).await;
    }
}

fn publish(context: &HandlerContext, changes: &StateChanges) {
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
        let shard_client = &*context.backend.shard_client;
        stock_channels
            .publish(|id, previous| previous.encode_if_newer((&*shard_client.cached_product(id)?).into()));
    }
}
