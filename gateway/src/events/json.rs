//! The JSON form of events, used by the event feed (`GET /v1/events`) and by outgoing webhooks.

use std::str::FromStr;

use api_model::{AdjustmentJson, DisputeJson, OrderJson, ProductJson, RefundJson, ReturnJson, schemas};
use engine::access::{AccessEvent, AccessListName, EntryStatus};
use engine::{Event, EventPayload, ShardId, UnixMillis};
use serde::Serialize;
use utoipa::ToSchema;
use utoipa::openapi::Object;

use crate::handler::openapi::ResponseObject;
use crate::handler::stream_ticket::StreamUrlSigner;
use crate::http::identity::ResponseAudience;
use crate::http::json::Timestamp;
use crate::reservations::json::ReservationJson;

/// A change to a product, its stock, a reservation, an order, a refund or a dispute. An event can also report
/// returned units, or a buyer's result in a queue, a waitlist or a draw.
#[derive(Serialize, ToSchema)]
#[schema(as = Event)]
pub(crate) struct EventJson<'a> {
    /// Unique identifier of the event. It is the same on every node and in every delivery.
    #[schema(schema_with = schemas::uuid)]
    id: String,
    #[schema(schema_with = schemas::time)]
    created_at: Timestamp,
    #[serde(flatten)]
    payload: EventPayloadJson<'a>,
}

/// The affected object, as it was immediately after the event.
#[derive(Serialize, ToSchema)]
#[schema(as = Fact)]
#[serde(tag = "type", content = "data", rename_all = "snake_case")]
enum EventPayloadJson<'a> {
    Product(ProductJson),
    Adjustment(AdjustmentJson),
    Reservation(ReservationJson<'a>),
    Order(OrderJson),
    Refund(RefundJson),
    Dispute(DisputeJson),
    Return(ReturnJson),
    Admission(AccessEventJson<'a>),
    Offer(AccessEventJson<'a>),
    DrawWin(AccessEventJson<'a>),
    DrawLoss(AccessEventJson<'a>),
    Withdrawal(OrderJson),
    OrderCorrection(OrderJson),
    SaleCancellation(OrderJson),
}

/// A buyer was admitted from a queue, was offered units by a waitlist, or won or lost a draw. Fields that do
/// not apply are null.
#[derive(Serialize, ToSchema)]
#[schema(as = AccessResult)]
struct AccessEventJson<'a> {
    /// The event's id. The data of every event type has an `id` and a `created_at`.
    #[schema(schema_with = schemas::uuid)]
    id: String,
    #[schema(schema_with = schemas::time)]
    created_at: Timestamp,
    #[schema(schema_with = schemas::buyer_id)]
    buyer_id: &'a str,
    #[schema(schema_with = schemas::product_group_id)]
    group: &'a str,
    /// The product of a waitlist or draw entry.
    #[schema(required)]
    product_id: Option<&'a str>,
    /// The quantity of a waitlist or draw entry.
    #[schema(required)]
    quantity: Option<u32>,
    #[schema(schema_with = schemas::uuid_or_null, required)]
    reservation_id: Option<String>,
    /// The ticket of a draw entry, in hexadecimal.
    #[schema(required)]
    ticket: Option<String>,
    #[schema(schema_with = schemas::time_or_null, required)]
    expires_at: Option<Timestamp>,
}

impl<'a> AccessEventJson<'a> {
    fn new(
        shard: ShardId,
        event: &Event,
        AccessEvent { list, buyer, entry }: &'a AccessEvent,
    ) -> AccessEventJson<'a> {
        AccessEventJson {
            id: event.id(shard).to_string(),
            created_at: Timestamp(event.occurred_at),
            buyer_id: buyer,
            group: match list {
                AccessListName::Queue(group) | AccessListName::Draw(group) => group,
                AccessListName::Waitlist(product) => product.group(),
            },
            product_id: entry.product_and_quantity.as_ref().map(|(product, _)| &**product),
            quantity: entry.product_and_quantity.as_ref().map(|&(_, quantity)| quantity),
            reservation_id: entry.reservation.map(|id| id.to_string()),
            ticket: entry.ticket.map(hex::encode),
            expires_at: entry.expires_at.map(Timestamp),
        }
    }
}

impl<'a> EventJson<'a> {
    /// Renders an event with only the fields that operators may see. Every delivery of an event must be
    /// identical, so the signed URLs of server-sent event streams are omitted: their expiry time would vary.
    /// Returns `None` for an internal event, which is never published.
    pub(crate) fn new(shard: ShardId, event: &'a Event) -> Option<EventJson<'a>> {
        let signer = &StreamUrlSigner::NONE;
        let payload = match &event.payload {
            EventPayload::Product(product) => {
                EventPayloadJson::Product(ProductJson::new(product, signer.stock_url(product)))
            }
            EventPayload::Adjustment(adjustment) => EventPayloadJson::Adjustment((&**adjustment).into()),
            EventPayload::Reservation(reservation) => EventPayloadJson::Reservation(ReservationJson::new(
                reservation,
                ResponseAudience::Observer,
                signer,
            )),
            EventPayload::Order(order) => EventPayloadJson::Order((&**order).into()),
            EventPayload::Withdrawal(order) => EventPayloadJson::Withdrawal((&**order).into()),
            EventPayload::OrderCorrection(order) => EventPayloadJson::OrderCorrection((&**order).into()),
            EventPayload::SaleCancellation(order) => EventPayloadJson::SaleCancellation((&**order).into()),
            EventPayload::Refund(refund) => EventPayloadJson::Refund((&**refund).into()),
            EventPayload::Dispute(view) => {
                EventPayloadJson::Dispute(DisputeJson::new(&view.dispute, &view.order))
            }
            EventPayload::Return(returned) => EventPayloadJson::Return((&**returned).into()),
            EventPayload::Access(list_event) => {
                let data = AccessEventJson::new(shard, event, list_event);
                match EventType::from_access_event(list_event) {
                    EventType::Admission => EventPayloadJson::Admission(data),
                    EventType::Offer => EventPayloadJson::Offer(data),
                    EventType::DrawWin => EventPayloadJson::DrawWin(data),
                    _ => EventPayloadJson::DrawLoss(data),
                }
            }
            EventPayload::Erasure(_)
            | EventPayload::WaitCancellation(..)
            | EventPayload::ConfirmationRequest(_)
            | EventPayload::Loss(_) => return None,
        };
        Some(EventJson { id: event.id(shard).to_string(), created_at: Timestamp(event.occurred_at), payload })
    }
}

/// Serializes one event as the feed returns it, or returns `None` for an internal event.
pub fn event_body(shard: ShardId, event: &Event) -> Option<Vec<u8>> {
    Some(serde_json::to_vec(&EventJson::new(shard, event)?).expect("events always serialize to JSON"))
}

/// A batch of events in the Standard Webhooks envelope.
#[derive(Serialize)]
struct WebhookDeliveryJson<'a> {
    #[serde(rename = "type")]
    kind: &'static str,
    /// Time of the latest change that this delivery covers.
    timestamp: Timestamp,
    /// Number of events that the receiver missed before this batch.
    missed: u64,
    data: Vec<EventJson<'a>>,
}

/// Serializes a webhook body with `events` of `shard`, oldest first. `missed_count` is the number of earlier
/// events that the receiver will never get.
pub fn webhook_body(shard: ShardId, events: &[&Event], missed_count: u64, timestamp: UnixMillis) -> Vec<u8> {
    let data = events.iter().filter_map(|event| EventJson::new(shard, event)).collect();
    let delivery =
        WebhookDeliveryJson { kind: "events", timestamp: Timestamp(timestamp), missed: missed_count, data };
    serde_json::to_vec(&delivery).expect("events always serialize to JSON")
}

/// The `type` of an event: the kind of object that changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventType {
    /// A product was created, changed, paused, resumed, archived or frozen.
    Product,
    /// A product's stock was adjusted.
    Adjustment,
    /// A reservation was created or changed.
    Reservation,
    /// An order was created or changed.
    Order,
    /// A refund was created or changed.
    Refund,
    /// A dispute was opened or changed.
    Dispute,
    /// Units of an order were returned.
    Return,
    /// A buyer reached the front of a product group's queue and may now reserve.
    Admission,
    /// A buyer on a waitlist was offered units, which are now held for them.
    Offer,
    /// An entry in a draw won, and its units are now reserved for the buyer.
    DrawWin,
    /// An entry in a draw lost, and joined the waitlist.
    DrawLoss,
    /// A buyer asked to withdraw from an order.
    Withdrawal,
    /// An order's metadata, its units to ship or its reasons not to ship changed.
    OrderCorrection,
    /// An order's sale was cancelled.
    SaleCancellation,
}

impl EventType {
    pub const ALL: [EventType; 14] = [
        EventType::Product,
        EventType::Adjustment,
        EventType::Reservation,
        EventType::Order,
        EventType::Refund,
        EventType::Dispute,
        EventType::Return,
        EventType::Admission,
        EventType::Offer,
        EventType::DrawWin,
        EventType::DrawLoss,
        EventType::Withdrawal,
        EventType::OrderCorrection,
        EventType::SaleCancellation,
    ];

    /// The types that a consumer without a filter receives. They include all that change what or where to ship.
    pub const DEFAULT_FILTER: [EventType; 9] = [
        EventType::Product,
        EventType::Adjustment,
        EventType::Reservation,
        EventType::Order,
        EventType::Refund,
        EventType::Dispute,
        EventType::Return,
        EventType::OrderCorrection,
        EventType::SaleCancellation,
    ];

    /// Returns the value of the event's `type` field.
    pub fn as_str(self) -> &'static str {
        match self {
            EventType::Product => "product",
            EventType::Adjustment => "adjustment",
            EventType::Reservation => "reservation",
            EventType::Order => "order",
            EventType::Refund => "refund",
            EventType::Dispute => "dispute",
            EventType::Return => "return",
            EventType::Admission => "admission",
            EventType::Offer => "offer",
            EventType::DrawWin => "draw_win",
            EventType::DrawLoss => "draw_loss",
            EventType::Withdrawal => "withdrawal",
            EventType::OrderCorrection => "order_correction",
            EventType::SaleCancellation => "sale_cancellation",
        }
    }
}

impl EventType {
    /// Returns the type of an event, or `None` for an internal event.
    pub fn from_payload(payload: &EventPayload) -> Option<EventType> {
        Some(match payload {
            EventPayload::Product(_) => EventType::Product,
            EventPayload::Adjustment(_) => EventType::Adjustment,
            EventPayload::Reservation(_) => EventType::Reservation,
            EventPayload::Order(_) => EventType::Order,
            EventPayload::Withdrawal(_) => EventType::Withdrawal,
            EventPayload::OrderCorrection(_) => EventType::OrderCorrection,
            EventPayload::SaleCancellation(_) => EventType::SaleCancellation,
            EventPayload::Refund(_) => EventType::Refund,
            EventPayload::Dispute(_) => EventType::Dispute,
            EventPayload::Return(_) => EventType::Return,
            EventPayload::Access(list_event) => EventType::from_access_event(list_event),
            EventPayload::Erasure(_)
            | EventPayload::WaitCancellation(..)
            | EventPayload::ConfirmationRequest(_)
            | EventPayload::Loss(_) => return None,
        })
    }

    fn from_access_event(event: &AccessEvent) -> EventType {
        match (&event.list, event.entry.status) {
            (AccessListName::Queue(_), _) => EventType::Admission,
            (AccessListName::Waitlist(_), _) => EventType::Offer,
            (AccessListName::Draw(_), EntryStatus::Lost) => EventType::DrawLoss,
            (AccessListName::Draw(_), _) => EventType::DrawWin,
        }
    }

    /// A comma-separated list of event types.
    pub(crate) fn list_schema() -> Object {
        let names = EventType::ALL.map(EventType::as_str).join("|");
        schemas::string()
            .pattern(Some(format!("^({names})(,({names}))*$")))
            .examples(["order,dispute"])
            .build()
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown event type")]
pub struct UnknownEventType;

impl FromStr for EventType {
    type Err = UnknownEventType;

    fn from_str(text: &str) -> Result<EventType, UnknownEventType> {
        EventType::ALL.into_iter().find(|event_type| event_type.as_str() == text).ok_or(UnknownEventType)
    }
}

impl ResponseObject for EventJson<'_> {}
