//! Turns events into Kafka messages: CloudEvents in binary content mode, keyed by product or product group.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, Weak};
use std::time::Duration;

use async_trait::async_trait;
use engine::access::AccessListName;
use engine::view::ReservationStatus;
use engine::{
    CommandResult, Event, EventPayload, OrderId, ProductId, Query, ReservationId, ShardId, ShardResponse,
};
use futures_util::{StreamExt, TryStreamExt, stream};
use gateway::EventType;
use node::Node;
use node::jobs::delivery::{ConsumerPosition, DeliveryError, EventBatch, EventDestination};
use node::replica::shard::request::ShardOp;
use sinks::kafka::{EVENT_TYPES, INVENTORY_RESERVED, Message, Options, Producer, SendError};
use tokio::time::Instant;

const BATCH_EVENTS_MAX: usize = 2_000;
const CONCURRENT_LOOKUPS_MAX: usize = 64;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct KafkaDestination {
    producer: Producer,
    /// The topic for each event type that is sent to Kafka.
    topics: BTreeMap<&'static str, String>,
    /// The CloudEvents `source`.
    source: String,
    node: Weak<Node>,
    failed_batches: Mutex<HashMap<ShardId, FailedBatch>>,
}

/// A batch that Kafka stored only in part. A retry skips the stored messages, so that they are not
/// duplicated.
struct FailedBatch {
    start_position: ConsumerPosition,
    /// The number of events just before the batch that were deleted before they could be delivered.
    missed_event_count: u64,
    /// Indexes of the stored messages within the batch's messages.
    stored_indexes: BTreeSet<usize>,
}

impl KafkaDestination {
    pub(super) fn new(
        sink_name: &str,
        options: &Options,
        cluster_name: &str,
        node: Weak<Node>,
    ) -> Result<Self, String> {
        options.validate().map_err(|error| error.to_string())?;
        Ok(KafkaDestination {
            producer: Producer::new(format!("flashsale-{sink_name}"), options.clone()),
            topics: EVENT_TYPES.into_iter().filter_map(|kind| Some((kind, options.topic(kind)?))).collect(),
            source: format!("/flashsale/{cluster_name}"),
            node,
            failed_batches: Mutex::default(),
        })
    }

    fn failed_batches(&self) -> MutexGuard<'_, HashMap<ShardId, FailedBatch>> {
        self.failed_batches.lock().expect("no holder of the lock panics")
    }

    /// Looks up the product of each order that is refunded in `batch`. The product is the message's key, but
    /// a refund event does not contain it.
    async fn fetch_refunded_products(
        &self,
        batch: &EventBatch,
    ) -> Result<HashMap<OrderId, ProductId>, DeliveryError> {
        let mut orders = HashSet::new();
        if self.topics.contains_key(EventType::Refund.as_str()) {
            orders.extend(batch.events.iter().filter_map(|event| match &event.payload {
                EventPayload::Refund(refund) => Some(refund.order),
                _ => None,
            }));
        }
        let deadline = Instant::now() + LOOKUP_TIMEOUT;
        stream::iter(orders)
            .map(|order| async move { Ok((order, self.fetch_order_product(batch.shard, order, deadline).await?)) })
            .buffer_unordered(CONCURRENT_LOOKUPS_MAX)
            .try_collect()
            .await
    }

    async fn fetch_order_product(
        &self,
        shard: ShardId,
        order: OrderId,
        deadline: Instant,
    ) -> Result<ProductId, DeliveryError> {
        let lookup_error = |cause: &str| {
            DeliveryError::Unreachable(format!(
                "cannot read order {order} to find its refund's product ({cause}); check `flashsale cluster status`"
            ))
        };
        let node = self.node.upgrade().ok_or_else(|| lookup_error("the node is stopping"))?;
        match node
            .orders
            .request_with_archive(shard, ShardOp::Query(Query::Order(order, None)), None, deadline)
            .await
        {
            Ok(CommandResult::Done { response: ShardResponse::Order(order), .. }) => {
                Ok(order.original_product().clone())
            }
            Ok(_) => Err(lookup_error("it was not found")),
            Err(error) => Err(lookup_error(&error.to_string())),
        }
    }

    /// Builds the messages of `batch`. A retried batch may have more events at its end. Their messages come
    /// last, so the indexes in a [`FailedBatch`] stay valid.
    fn build_messages<'a>(
        &'a self,
        batch: &'a EventBatch,
        product_by_order: &'a HashMap<OrderId, ProductId>,
    ) -> Vec<Message<'a>> {
        let mut messages = Vec::new();
        let mut seen_hold_ids = HashSet::new();
        for event in &batch.events {
            if let Some(kind) = EventType::from_payload(&event.payload) {
                let id = event.id(batch.shard).to_string();
                messages.extend(self.build_message(kind.as_str(), id, batch.shard, event, product_by_order));
            }
            if let Some(hold) = created_hold_id(event).filter(|&hold| seen_hold_ids.insert(hold)) {
                messages.extend(self.build_message(
                    INVENTORY_RESERVED,
                    hold.to_string(),
                    batch.shard,
                    event,
                    product_by_order,
                ));
            }
        }
        messages
    }

    /// Returns the message of type `kind` for `event`, or `None` if it is not sent.
    fn build_message<'a>(
        &'a self,
        kind: &str,
        id: String,
        shard: ShardId,
        event: &'a Event,
        product_by_order: &'a HashMap<OrderId, ProductId>,
    ) -> Option<Message<'a>> {
        let topic = self.topics.get(kind)?;
        let key: &str = match &event.payload {
            EventPayload::Product(product) => &product.id,
            EventPayload::Adjustment(adjustment) => &adjustment.product,
            EventPayload::Reservation(reservation) => &reservation.product,
            // An exchange must not move an order to another partition, where its events could pass each other.
            EventPayload::Order(order)
            | EventPayload::Withdrawal(order)
            | EventPayload::OrderCorrection(order)
            | EventPayload::SaleCancellation(order) => order.original_product(),
            EventPayload::Refund(refund) => &product_by_order[&refund.order],
            EventPayload::Dispute(dispute) => dispute.order.original_product(),
            EventPayload::Return(returned) => returned.order.original_product(),
            EventPayload::Access(change) => match (&change.entry.product_and_quantity, &change.list) {
                (Some((product, _)), _) | (None, AccessListName::Waitlist(product)) => product,
                // An event without a product, such as a buyer's admission from a queue, applies to a whole
                // product group.
                (None, AccessListName::Queue(group) | AccessListName::Draw(group)) => group,
            },
            EventPayload::Erasure(_)
            | EventPayload::WaitCancellation(..)
            | EventPayload::ConfirmationRequest(_)
            | EventPayload::Loss(_) => return None,
        };

        let time = api_model::time_text(event.occurred_at);
        let headers = vec![
            ("ce_specversion", "1.0".to_owned()),
            ("ce_id", id),
            ("ce_source", self.source.clone()),
            ("ce_type", format!("flashsale.{kind}")),
            ("ce_time", time),
            ("content-type", "application/json".to_owned()),
        ];
        Some(Message { topic, key, headers, value: gateway::event_body(shard, event)? })
    }
}

/// Returns the reservation's id if `event` is the creation of a hold.
///
/// A creation is recognized by its timestamp, so an edit of the hold in the same millisecond looks like a
/// second creation. Within a batch, `messages` drops such a duplicate. Across batches, the Kafka consumer can
/// drop it, because both messages use the reservation's id as their CloudEvents id.
fn created_hold_id(event: &Event) -> Option<ReservationId> {
    let EventPayload::Reservation(hold) = &event.payload else { return None };
    let is_new = hold.status == ReservationStatus::Held
        && hold.created_at == event.occurred_at
        && hold.payment.is_none();
    is_new.then_some(hold.id)
}

#[async_trait]
impl EventDestination for KafkaDestination {
    fn batch_events_max(&self) -> usize {
        BATCH_EVENTS_MAX
    }

    fn wants(&self, event: &Event) -> bool {
        let kinds = [
            EventType::from_payload(&event.payload).map(EventType::as_str),
            created_hold_id(event).map(|_| INVENTORY_RESERVED),
        ];
        kinds.into_iter().flatten().any(|kind| self.topics.contains_key(kind))
    }

    /// Connects to Kafka, so that wrong settings are reported before the first event.
    async fn resume_cursor(&self, _: ShardId, position: ConsumerPosition) -> Result<u64, DeliveryError> {
        self.producer.check_connection().await.map(|()| position.cursor).map_err(delivery_error)
    }

    async fn deliver(&self, batch: &EventBatch) -> Result<(), DeliveryError> {
        let product_by_order = self.fetch_refunded_products(batch).await?;
        let EventBatch { shard, start_position, missed_count: missed_event_count, .. } = *batch;
        let failed_batch = self.failed_batches().remove(&shard);
        let retried_batch = failed_batch.filter(|failed| {
            (failed.start_position, failed.missed_event_count) == (start_position, missed_event_count)
        });
        let mut stored_indexes = retried_batch.map(|failed| failed.stored_indexes).unwrap_or_default();
        let Err(error) =
            self.producer.send(&self.build_messages(batch, &product_by_order), &mut stored_indexes).await
        else {
            return Ok(());
        };
        self.failed_batches()
            .insert(shard, FailedBatch { start_position, missed_event_count, stored_indexes });
        Err(delivery_error(error))
    }

    /// Called when events were deleted before delivery. Kafka is not told about them, so this returns `true`
    /// to skip them at once.
    async fn report_missed(
        &self,
        _: ShardId,
        _: ConsumerPosition,
        _missed_event_count: u64,
    ) -> Result<bool, DeliveryError> {
        Ok(true)
    }
}

fn delivery_error(error: SendError) -> DeliveryError {
    match error {
        SendError::Refused(text) => DeliveryError::Refused(text),
        SendError::Unreachable(text) => DeliveryError::Unreachable(text),
    }
}
