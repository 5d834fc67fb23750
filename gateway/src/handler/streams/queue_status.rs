//! Streams the status of a product group's waiting queue as server-sent events. Each event is encoded once
//! for all subscribers.

use std::time::{Duration, Instant};

use bytes::Bytes;
use engine::GroupId;
use futures_util::{StreamExt, stream};

use super::channels::Subscription;
use super::subscriber::{SseSource, encode_event_from_json};
use crate::handler::context::HandlerContext;
use crate::http::problem::Problem;
use crate::http::stream_metrics::StreamKind;

/// Interval between reads of a queue's status. The status must be polled, because it changes without any
/// notification when buyers join or time passes.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const CONCURRENT_READS_MAX: usize = 64;

pub(crate) struct QueueEventSource(Subscription<GroupId, Bytes>);

impl QueueEventSource {
    /// Subscribes to the status of the group's queue. Fails if the group does not exist.
    pub(crate) async fn open(
        context: &HandlerContext,
        group: GroupId,
        deadline: Instant,
    ) -> Result<QueueEventSource, Problem> {
        let group_status = context.public_group_status(&group, deadline).await?;
        let subscription = context
            .streams
            .queue_channels
            .subscribe(group, || encode_status_event(&group_status.queue_status_json))?;
        context.streams.queue_subscriber_added.notify_one();
        Ok(QueueEventSource(subscription))
    }

    pub(crate) fn latest_event(&mut self) -> Bytes {
        self.0.latest()
    }
}

impl SseSource for QueueEventSource {
    async fn next(&mut self) -> Option<Bytes> {
        self.0.changed().await.ok()?;
        Some(self.latest_event())
    }
}

/// Publishes the status of each group that has subscribers, until the future is dropped.
pub(super) async fn publish_queue_statuses(context: &HandlerContext) {
    loop {
        let groups = context.streams.queue_channels.keys();
        if groups.is_empty() {
            context.streams.queue_subscriber_added.notified().await;
            continue;
        }
        let next_poll_at = tokio::time::Instant::now() + POLL_INTERVAL;
        stream::iter(groups)
            .for_each_concurrent(CONCURRENT_READS_MAX, |group| publish_group_status(context, group))
            .await;
        tokio::time::sleep_until(next_poll_at).await;
    }
}

/// Publishes a group's status if it has changed. A failed or slow read is dropped and retried at the next
/// poll, so that one slow shard does not delay the groups on other shards.
async fn publish_group_status(context: &HandlerContext, group: GroupId) {
    let reading = context.public_group_status(&group, Instant::now() + context.request_timeout);
    if let Ok(Ok(group_status)) = tokio::time::timeout(POLL_INTERVAL, reading).await {
        context
            .streams
            .queue_channels
            .publish_if_changed(&group, encode_status_event(&group_status.queue_status_json));
    }
}

fn encode_status_event(status_json: &[u8]) -> Bytes {
    encode_event_from_json(StreamKind::Queue.as_str(), status_json)
}
