//! Delivers batches of events to a webhook.

use std::sync::Weak;
use std::time::Duration;

use async_trait::async_trait;
use engine::{Event, ShardId, UnixMillis};
use gateway::EventType;
use node::Node;
use node::jobs::delivery::{ConsumerPosition, DeliveryError, EventBatch, EventDestination, Oversize};
use reqwest::Client;

use config::WebhookConfig;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct WebhookDestination {
    pub(super) config: WebhookConfig,
    pub(super) client: Client,
    pub(super) node: Weak<Node>,
}

#[async_trait]
impl EventDestination for WebhookDestination {
    fn batch_events_max(&self) -> usize {
        self.config.batch_size
    }

    fn wants(&self, event: &Event) -> bool {
        EventType::from_payload(&event.payload)
            .is_some_and(|event_type| self.config.event_types.contains(&event_type))
    }

    async fn deliver(&self, batch: &EventBatch) -> Result<(), DeliveryError> {
        let Some(last_event) = batch.events.last() else { return Ok(()) };
        let subscribed_events: Vec<&Event> = batch.events.iter().filter(|event| self.wants(event)).collect();
        // Build the delivery id from the last event's id and the number of events. Two deliveries then share
        // an id only if they have the same events, even if a batch is split or another leader forms other batches.
        let id = delivery_id(
            format!("{}_{}", last_event.id(batch.shard), subscribed_events.len()),
            batch.start_position,
            batch.missed_count,
        );
        let body = gateway::webhook_body(
            batch.shard,
            &subscribed_events,
            batch.missed_count,
            last_event.occurred_at,
        );
        let body_bytes = body.len();

        let mut result = self.config.endpoint.post(&self.client, &id, body, RESPONSE_TIMEOUT).await;
        // Splitting cannot help here, so the operator needs to know which size the receiver must take.
        if let (Err(DeliveryError::Request(request)), [event]) = (&mut result, &*subscribed_events)
            && request.oversize != Oversize::No
        {
            let event_id = event.id(batch.shard);
            request.reason += &format!(" (the event {event_id} alone needs {body_bytes} bytes)");
        }
        result
    }

    async fn report_missed(
        &self,
        shard: ShardId,
        start_position: ConsumerPosition,
        missed_count: u64,
    ) -> Result<bool, DeliveryError> {
        // A re-created or restored cluster reuses positions, and so does a shard after a loss.
        let history = self.node.upgrade().and_then(|node| match node.product_cache.last_loss_id(shard) {
            0 => node.history_id(),
            loss_id => Some(format!("{}-{loss_id:x}", node.history_id()?)),
        });
        let history = history
            .ok_or_else(|| DeliveryError::Unreachable("this node is waiting for shard 0".to_owned()))?;
        let id = delivery_id(
            format!("gap_{history}_{shard}_{}", start_position.cursor),
            start_position,
            missed_count,
        );
        let now = UnixMillis(u64::try_from(telemetry::wall_clock::now().as_millis()).unwrap_or(u64::MAX));
        let body = gateway::webhook_body(shard, &[], missed_count, now);
        self.config.endpoint.post(&self.client, &id, body, RESPONSE_TIMEOUT).await.map(|()| true)
    }
}

/// Extends `id` so that a receiver that deduplicates by id does not discard a replayed batch or a notice of
/// missed events. Each of two counts is appended if it is not zero: how often an operator has replayed this
/// webhook's events, and how many events were deleted before they could be delivered.
fn delivery_id(mut id: String, start_position: ConsumerPosition, missed_count: u64) -> String {
    if start_position.replay_count > 0 {
        id += &format!("_r{}", start_position.replay_count);
    }
    if missed_count > 0 {
        id += &format!("_m{missed_count}");
    }
    id
}
